using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Links;
using LogCluster.Node.Partitions;
using LogCluster.Node.Quotas;
using LogCluster.Node.Records;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.QueueService.Runtime;

/// <summary>The node services that the queue service depends on. Thread-safe.</summary>
public sealed class AmqpContext(NodeId self, NodeRuntime runtime, NodeReplication replication, LiveConfig live) : ILinkHost
{
    /// <summary>The client id of all AMQP clients for quota purposes.</summary>
    public const string ClientId = QueueResources.ClientId;

    private static readonly TimeSpan ShortStepMax = TimeSpan.FromMicroseconds(200);

    private readonly Random _random = runtime.OwnRandom();
    private volatile bool _isStopped;

    /// <summary>The message size above which reads and writes run outside the event loop, because they take milliseconds.</summary>
    internal int BulkBytes { get; } = Knob.Of(1_200 << 10);

    public NodeId Self => self;

    public NodeRuntime Runtime => runtime;

    public NodeReplication Replication => replication;

    /// <summary>The network event loop, which runs connections and queues.</summary>
    public required SynchronizationContext Loop { get; init; }

    public required PartitionTable Partitions { get; init; }

    public required Queueing Queues { get; init; }

    public required ExchangeTable Exchanges { get; init; }

    public required GroupCoordinator Groups { get; init; }

    public required Authorizer Authorizer { get; init; }

    public required ClientQuotas Quotas { get; init; }

    public required TrafficHistory Traffic { get; init; }

    public required FencingGate Gate { get; init; }

    public required ControllerClient Controller { get; init; }

    public required MetadataCache Metadata { get; init; }

    public required TopicService Topics { get; init; }

    public required CoordinatorTopic TopologyTopic { get; init; }

    public required CoordinatorTopic TransactionTopic { get; init; }

    public required TransactionCoordinator Transactions { get; init; }

    public required CoordinatorTopic OffsetsTopic { get; init; }

    public required CoordinatorTopic ShareStateTopic { get; init; }

    public required ProducerIdPool ProducerIds { get; init; }

    public required ProduceRouter Writes { get; init; }

    /// <summary>The AMQP metrics; null if metrics are disabled.</summary>
    public AmqpMetrics? Metrics { get; init; }

    public AmqpFailpoints Failpoints { get; init; } = AmqpFailpoints.None;

    /// <summary>The deliveries, redeliveries and acknowledgements of all queues that this node has led.</summary>
    internal EventMeter<QueueEvent> QueueEvents { get; } = new(runtime.StartedMs);

    /// <summary>Throttles routing work per publishing user or dead-letter owner.</summary>
    internal RoutingThrottle RoutingThrottle { get; } = new(runtime.Time);

    /// <summary>
    /// Tracks each user's spill file bytes. The budget itself is unlimited, because the actual limit depends on free disk space.
    /// </summary>
    internal MemoryBudget SpilledBytes { get; } = new("AMQP spill files", long.MaxValue);

    public MetadataImage Image => replication.Image;

    public NodeConfig Config => live.Current;

    public TimeProvider Time => runtime.Time;

    public required AmqpBudgets Budgets { get; init; }

    public long MonotonicMs => Time.MonotonicMs();

    /// <summary>Whether the node has stopped, which terminates all loops and retries.</summary>
    public bool IsStopped
    {
        get => _isStopped;
        set => _isStopped = value;
    }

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

    /// <summary>Returns whether a new durable queue in this virtual host is a quorum queue, unless its declaration names a type.</summary>
    internal bool DefaultsToQuorum(string virtualHost) =>
        Config.AmqpQuorumVirtualHosts.Contains(virtualHost, StringComparer.Ordinal)
        || (Config.AmqpDefaultQueueType == "quorum" && !Config.AmqpClassicVirtualHosts.Contains(virtualHost, StringComparer.Ordinal));

    public bool IsLive(NodeId broker) => Image.Brokers.GetValueOrDefault(broker) is { IsFenced: false };

    /// <summary>Returns the live leader of a partition, or <see cref="NodeId.None"/>.</summary>
    public NodeId LeaderOf(TopicImage? topic, int partition) =>
        topic?.Partitions.GetValueOrDefault(partition)?.Leader is { } leader && IsLive(leader) ? leader : NodeId.None;

    public Task PauseAsync(long ms) => Task.Delay(TimeSpan.FromMilliseconds(ms), Time);

    /// <summary>Starts background work on the event loop after the caller's turn. A failure is reported, and has no other effect.</summary>
    public void Spawn(Func<Task> work) => Loop.Post(unused => _ = RunAsync(work), null);

    /// <summary>Runs a step immediately or, for bulk messages, on another thread. Never call it on a strand.</summary>
    internal ValueTask<TResult> RunStepAsync<TState, TResult>(bool isBulk, TState state, Func<TState, TResult> step) =>
        isBulk ? new(OffloadAsync(state, step)) : new(step(state));

    private Task<TResult> OffloadAsync<TState, TResult>(TState state, Func<TState, TResult> step) =>
        runtime.Network.OffloadAsync(() => step(state));

    /// <summary>
    /// Yields at low priority if a background step was slow. With an ordinary yield, each of a message's roughly ten loop turns would wait
    /// for another slow step.
    /// </summary>
    /// <param name="startedAt">The timestamp at which the step began.</param>
    internal Task GiveWayIfSlowAsync(long startedAt) =>
        Time.GetElapsedTime(startedAt) > ShortStepMax ? runtime.Network.GiveWayAsync() : Task.CompletedTask;

    public void Report(Exception failure)
    {
        if (!IsStopped)
            runtime.Failures.Report(FailureDomain.Request, "of AMQP", failure);
    }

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
