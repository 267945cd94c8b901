using LogCluster.Broker.Parts;
using LogCluster.Core.Buffers;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Amqp;

/// <summary>The main program of a scenario with AMQP. At the end it deletes all its queues, and nothing of them may be left.</summary>
internal abstract class AmqpApplication(ClusterWorkload workload) : AmqpActor(workload, "application")
{
    /// <summary>The only topic that belongs to no queue.</summary>
    public const string ForeignTopic = "events";

    /// <summary>The memory of the exchanges that always exist.</summary>
    private long _standardBytes;

    /// <param name="trims">Queues remove their records as soon as those are done, also behind open ones.</param>
    public static ClusterWorkload CreateCluster(SimulatedWorld world, NodeProbe probe, AmqpWeather weather, bool trims, bool clocksJump)
    {
        var excluded = Enum.GetValues<ClusterFault>()
            .Where(fault => fault == ClusterFault.ClockJump ? !clocksJump : weather == AmqpWeather.Calm);
        var plan = MessageScenario.Plan(
            world.Random,
            [ForeignTopic],
            [.. excluded],
            ("amqp.listeners", $"PLAINTEXT://:{AmqpClient.Port}"),
            ("amqp.keep.ms", trims ? "0" : "-1"),
            // Only sealed segments lose the finished messages behind an open one.
            ("log.roll.ms", trims ? "300" : "604800000")
        );
        return MessageScenario.Create(world, probe, weather == AmqpWeather.Unflushed ? plan.WithAsyncNodes() : plan);
    }

    protected sealed override async Task RunAsync()
    {
        await RepeatAsync(channel => channel.Client.CloseAsync());
        _standardBytes = Cluster.Ids.Max(id => Cluster[id].Budgets?.All.FirstOrDefault(IsForObjects)?.UsedBytes ?? 0);
        await WorkAsync();
        await ExpectAsync(FindRemains);
    }

    protected abstract Task WorkAsync();

    /// <summary>Moves partitions until the faults are over.</summary>
    protected async Task MoveAsync(AmqpWeather weather)
    {
        for (; !Shared.IsEnding; await Delay(Random.Next(3_000)))
        {
            if (weather != AmqpWeather.Calm)
                await MoveAnyAsync();
        }
    }

    protected async Task ExpectAsync(Func<string?> findViolation)
    {
        for (var end = World.Now + ProgressMax; findViolation() is { } violation; await Delay(250))
        {
            if (World.Now > end)
                throw World.Fail(violation);
        }
    }

    private string? FindRemains()
    {
        var topics = Cluster.Truth.Newest.Topics.Keys.Where(name => name is not ['_', '_', ..]).ToList();
        if (topics is not [ForeignTopic])
            return $"the topics are [{string.Join(' ', topics)}] after the deletion of all queues";
        var remains =
            from id in Cluster.Ids
            let budgets = Cluster[id].Budgets!
            from budget in budgets.All
            where budget.UsedBytes != (IsForObjects(budget) ? _standardBytes : 0)
            select $"node {id} has {budget.UsedBytes} bytes in its budget for {budget.Name}, without clients and queues";
        var leases =
            from id in Cluster.Ids
            let bytes = Cluster[id].Budgets!.Bodies.LeasedBytes
            where bytes != 0
            select $"node {id} has not released {bytes} bytes of message bodies";
        return Cluster.FindProblem() ?? remains.Concat(leases).FirstOrDefault();
    }

    private static bool IsForObjects(MemoryBudget budget) => budget.Name == "AMQP objects";
}
