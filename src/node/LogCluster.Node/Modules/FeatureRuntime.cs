using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Modules;

/// <summary>
/// A feature's access to its node: time, randomness, background work, retries, the cluster and the node's services. A feature derives its
/// context from this class, adds its own memory pools, metrics and failpoints, and creates the context on first use. It stops with the
/// feature's module. Thread-safe.
/// </summary>
public abstract class FeatureRuntime : ILinkHost
{
    private readonly string _name;
    private readonly Random _random;
    private readonly CancellationToken _stopping;

    /// <summary>Creates the runtime of one module.</summary>
    /// <param name="name">Names the feature in failure reports.</param>
    /// <param name="random">A generator of the feature's own, for frequent use; null to share the node's generator.</param>
    protected FeatureRuntime(ModuleHost host, string name, Random? random = null)
    {
        Host = host;
        Runtime = host.Node.Runtime;
        Time = Runtime.Time;
        Loop = Runtime.Network.LoopContext;
        Cluster = new(this);
        _name = name;
        _random = random ?? Runtime.Random;
        _stopping = host.Stopping;
    }

    public ModuleHost Host { get; }

    /// <summary>The node's disk, network, authentication, supervised loops and failure reports.</summary>
    public NodeRuntime Runtime { get; }

    public NodeServices Services => Host.Services;

    public ClusterLookup Cluster { get; }

    public NodeId Self => Host.Node.Self;

    /// <summary>The local partition replicas.</summary>
    public PartitionTable Partitions => Host.Node.Partitions;

    /// <summary>The current settings, including dynamic changes.</summary>
    public NodeConfig Config => Host.Node.Live.Current;

    /// <summary>
    /// The latest metadata that the partitions and all parts have applied. A feature that acts while it applies an image overrides this
    /// property with <see cref="IncomingImage"/>.
    /// </summary>
    public virtual MetadataImage Image => Services.Metadata.Current;

    /// <summary>The latest metadata, which the partitions and parts may still be applying.</summary>
    protected MetadataImage IncomingImage => Host.Node.Replication.Image;

    /// <summary>The network event loop, which runs connections and spawned work.</summary>
    public SynchronizationContext Loop { get; }

    public TimeProvider Time { get; }

    /// <summary>The monotonic time, which all deadlines use.</summary>
    public long MonotonicMs => Time.MonotonicMs();

    /// <inheritdoc cref="NodeRuntime.Clock"/>
    public ClusterClock Clock => Runtime.Clock;

    /// <summary>Whether the module has stopped, which ends all pauses and retries.</summary>
    public bool IsStopped => _stopping.IsCancellationRequested;

    public ILogger LogOf(LogArea area) => Runtime.Logging.Of(area);

    public Uuid NewId()
    {
        lock (_random)
            return Uuid.Random(_random);
    }

    /// <summary>Returns a non-negative random number.</summary>
    public int NextRandom()
    {
        lock (_random)
            return _random.Next();
    }

    /// <summary>Returns a non-negative random number below a limit.</summary>
    public int NextRandom(int limit)
    {
        lock (_random)
            return _random.Next(limit);
    }

    /// <summary>Starts background work on the event loop after the caller's turn. A failure is reported, and has no other effect.</summary>
    public void Spawn(Func<Task> work) => Loop.Post(unused => _ = RunAsync(work), null);

    /// <summary>Reports a bug, which fails only the request or the background task that encountered it.</summary>
    public void Report(Exception failure)
    {
        if (!IsStopped)
            Runtime.Failures.Report(FailureDomain.Request, $"of {_name}", failure);
    }

    /// <summary>
    /// Waits for a duration, and returns true. Returns false as soon as the module stops, so a loop must check the result or
    /// <see cref="IsStopped"/>.
    /// </summary>
    public async Task<bool> PauseAsync(long durationMs)
    {
        await PauseAsync(durationMs, _stopping)
            .ConfigureAwait(ConfigureAwaitOptions.ContinueOnCapturedContext | ConfigureAwaitOptions.SuppressThrowing);
        return !IsStopped;
    }

    /// <summary>Waits for a duration within a cancellable job. Throws <see cref="OperationCanceledException"/>.</summary>
    /// <param name="stop">The job's token, which its owner must also cancel when the module stops.</param>
    public Task PauseAsync(long durationMs, CancellationToken stop) => Task.Delay(TimeSpan.FromMilliseconds(durationMs), Time, stop);

    /// <summary>
    /// Repeats an attempt until its result is final, the deadline passes or the module stops. Returns the last result; there is always at
    /// least one attempt.
    /// </summary>
    /// <param name="deadlineMs">A monotonic time, or <see cref="RetryPolicy.NoDeadline"/>.</param>
    /// <param name="stop">If specified, the pauses throw <see cref="OperationCanceledException"/> once this token is cancelled.</param>
    public async Task<T> RetryAsync<T>(
        RetryPolicy policy,
        long deadlineMs,
        Func<Task<T>> attempt,
        Func<T, bool> isFinal,
        CancellationToken? stop = null
    )
    {
        for (var pauseMs = policy.FirstPauseMs; ; pauseMs = policy.PauseMsAfter(pauseMs))
        {
            var result = await attempt();
            if (isFinal(result) || !policy.AllowsRetry(pauseMs, MonotonicMs, deadlineMs))
                return result;
            if (stop is { } token)
                await PauseAsync(pauseMs, token);
            else if (!await PauseAsync(pauseMs))
                return result;
        }
    }

    /// <summary>Repeats an attempt until it returns true. Returns false if the deadline passes or the module stops first.</summary>
    /// <inheritdoc cref="RetryAsync{T}" path="/param"/>
    public Task<bool> RetryAsync(RetryPolicy policy, long deadlineMs, Func<Task<bool>> attempt, CancellationToken? stop = null) =>
        RetryAsync(policy, deadlineMs, attempt, static isDone => isDone, stop);

    /// <summary>Polls a condition until it is true. Returns false if the deadline passes or the module stops first.</summary>
    public Task<bool> PollAsync(RetryPolicy policy, long deadlineMs, Func<bool> condition) =>
        RetryAsync(policy, deadlineMs, () => Task.FromResult(condition()));

    private async Task RunAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception e)
        {
            Report(e);
        }
    }
}
