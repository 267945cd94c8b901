using LogCluster.Coordinators.Shards;
using LogCluster.Simulation;
using LogCluster.StateMachines.Tests;

namespace LogCluster.Coordinators.Tests;

/// <summary>A coordinator over an in-memory log, in virtual time. Each call runs as far as it can without time passing.</summary>
internal abstract class CoordinatorFixture<TCoordinator>
    where TCoordinator : class, ICoordinator
{
    private readonly SimulatedWorld _world;

    protected CoordinatorFixture(int seed)
    {
        _world = new SimulatedWorld(seed);
        Node = _world.AddNode("node");
    }

    protected SimulatedNode Node { get; }

    public TestLog Log { get; } = new();

    /// <summary>The failures from which the coordinator recovered. A test that causes failures sets <see cref="MayFail"/>.</summary>
    public List<Exception> Failures { get; } = [];

    public bool MayFail { get; init; }

    public TCoordinator Coordinator { get; private set; } = null!;

    public long NowMs => Node.Time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>A coordinator for one partition.</summary>
    protected abstract TCoordinator Create();

    /// <summary>The metadata names this node as the leader of the partition.</summary>
    public bool IsNamedLeader { get; set; }

    public bool IsAssigned(int partition) => IsNamedLeader;

    public void OnFailure(int partition, Exception reason) => Failures.Add(reason);

    protected void Begin()
    {
        Coordinator = Create();
        Coordinator.PartitionCount = 1;
        _ = Node.Run(() =>
        {
            Coordinator.Lead(0, Log);
            return Task.CompletedTask;
        });
        Pass(0);
    }

    /// <summary>Another node takes over the log.</summary>
    public void FailOver()
    {
        var stopped = Node.Run(Coordinator.StopAsync);
        Pass(0);
        Assert.True(stopped.IsCompletedSuccessfully);
        Log.LeaderEpoch = new(Log.LeaderEpoch.Value + 1);
        Begin();
    }

    public void Pass(int ms)
    {
        _world.RunFor(TimeSpan.FromMilliseconds(ms + 5));
        if (!MayFail)
            Assert.Empty(Failures);
    }

    /// <summary>Starts a call, which may remain pending.</summary>
    public Task<TReply> Begin<TReply>(Func<TCoordinator, Task<TReply>> call)
    {
        var done = new TaskCompletionSource<TReply>();
        _ = Node.Run(async () => done.SetResult(await call(Coordinator)));
        Pass(0);
        return done.Task;
    }

    public TReply Call<TReply>(Func<TCoordinator, Task<TReply>> call) => Replies.Result(Begin(call));
}

internal static class Replies
{
    public static TReply Result<TReply>(Task<TReply> task)
    {
        Assert.True(task.IsCompletedSuccessfully);
        return task.GetAwaiter().GetResult();
    }
}
