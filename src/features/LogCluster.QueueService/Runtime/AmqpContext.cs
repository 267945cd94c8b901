using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Records;

namespace LogCluster.QueueService.Runtime;

/// <summary>The runtime of the queue service and its protocols. Thread-safe.</summary>
public sealed class AmqpContext : FeatureRuntime
{
    /// <summary>The client id of all AMQP clients for quota purposes.</summary>
    public const string ClientId = QueueResources.ClientId;

    private static readonly TimeSpan ShortStepMax = TimeSpan.FromMicroseconds(200);

    public AmqpContext(ModuleHost host, AmqpBudgets budgets)
        : base(host, "AMQP", host.Node.Runtime.OwnRandom())
    {
        var shareGroups = host.Parts.Require<ShareGroupPart>();
        Queues = shareGroups.Engine;
        ShareStateTopic = shareGroups.StateTopic;
        Exchanges = host.Parts.Require<ExchangePart>().Led;
        TopologyTopic = Services.TopicOf(SystemTopic.AmqpTopology, LogOf(LogArea.Groups).LogAmqpTopicMissing);
        Writes = Services.ProduceOver(host.OpenRouter("amqp-writes"));
        Budgets = budgets;
        Metrics = host.Node.Meter is { } meter ? new(meter) : null;
        Failpoints = host.Node.InjectedOr(AmqpFailpoints.None);
        QueueEvents = new(Runtime.StartedMs);
        RoutingThrottle = new(Time);
    }

    public override MetadataImage Image => IncomingImage;

    public Queueing Queues { get; }

    public CoordinatorTopic ShareStateTopic { get; }

    public ExchangeTable Exchanges { get; }

    public CoordinatorTopic TopologyTopic { get; }

    public ProduceRouter Writes { get; }

    public AmqpBudgets Budgets { get; }

    /// <summary>The AMQP metrics; null if metrics are disabled.</summary>
    public AmqpMetrics? Metrics { get; }

    public AmqpFailpoints Failpoints { get; }

    /// <summary>The message size above which reads and writes run outside the event loop, because they take milliseconds.</summary>
    internal int BulkBytes { get; } = Knob.Of(1_200 << 10);

    /// <summary>The deliveries, redeliveries and acknowledgements of all queues that this node has led.</summary>
    internal EventMeter<QueueEvent> QueueEvents { get; }

    /// <summary>Throttles routing work per publishing user or dead-letter owner.</summary>
    internal RoutingThrottle RoutingThrottle { get; }

    /// <summary>
    /// Tracks each user's spill file bytes. The budget itself is unlimited, because the actual limit depends on free disk space.
    /// </summary>
    internal MemoryBudget SpilledBytes { get; } = new("AMQP spill files", long.MaxValue);

    /// <summary>Returns whether a new durable queue in this virtual host is a quorum queue, unless its declaration names a type.</summary>
    internal bool DefaultsToQuorum(string virtualHost) =>
        Config.AmqpQuorumVirtualHosts.Contains(virtualHost, StringComparer.Ordinal)
        || (Config.AmqpDefaultQueueType == "quorum" && !Config.AmqpClassicVirtualHosts.Contains(virtualHost, StringComparer.Ordinal));

    /// <summary>Runs a step immediately or, for bulk messages, on another thread. Never call it on a strand.</summary>
    internal ValueTask<TResult> RunStepAsync<TState, TResult>(bool isBulk, TState state, Func<TState, TResult> step) =>
        isBulk ? new(OffloadAsync(state, step)) : new(step(state));

    private Task<TResult> OffloadAsync<TState, TResult>(TState state, Func<TState, TResult> step) =>
        Runtime.Network.OffloadAsync(() => step(state));

    /// <summary>
    /// Yields at low priority if a background step was slow. With an ordinary yield, each of a message's roughly ten loop turns would wait
    /// for another slow step.
    /// </summary>
    /// <param name="startedAt">The timestamp at which the step began.</param>
    internal Task GiveWayIfSlowAsync(long startedAt) =>
        Time.GetElapsedTime(startedAt) > ShortStepMax ? Runtime.Network.GiveWayAsync() : Task.CompletedTask;
}
