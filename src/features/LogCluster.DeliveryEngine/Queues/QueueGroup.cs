using LogCluster.Coordinators.Groups.Share;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using Microsoft.Extensions.Logging;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>The settings, the rate limit and the reports that all share partitions of one group on this node use. Thread-safe.</summary>
public sealed partial class QueueGroup(string id, QueueServices services) : IQueueObserver
{
    private readonly ILogger _logger = services.Runtime.Logging.Of(LogArea.Groups);
    private volatile KnownSettings? _known;

    public string Id => id;

    public GroupRate Rate { get; } = new(id, services);

    /// <summary>The group's current settings, from the latest metadata and queue declaration.</summary>
    public QueueSettings Settings
    {
        get
        {
            var image = services.Image;
            var known = _known;
            var version = (image.NextOffset, services.Declarations.Version);
            if (known is null || known.Version != version)
            {
                // Most changes of the metadata concern other groups, and a comparison is cheaper than parsing.
                var group = new ConfigResource(ConfigResource.GroupType, id);
                var declaration = services.Declarations.Find(id) ?? (services.Declarations.IsDeclared(id) ? known?.Declaration : null);
                (object, object, object, object) inputs = (image.ConfigsOf(group), image.Owners.Of(group), image.Features, services.Config);
                var isSame = known is not null && inputs == known.Inputs && declaration == known.Declaration;
                var settings = isSame ? known!.Settings : QueueSettings.Of(id, services.Config, image, declaration);
                _known = known = new(version, inputs, declaration, settings);
            }
            return known.Settings;
        }
    }

    public void OnAccepted(int count) => services.Metrics?.Accepted(id, count);

    public void OnDead(DeathReason reason, bool hasDeadLetter) => services.Metrics?.Dead(id, reason, hasDeadLetter);

    public void OnLost(LossReason reason, long count)
    {
        services.Metrics?.Lost(id, reason, count);
        LogQueueRecordsLost(_logger, Excerpt.Of(id), count, reason);
    }

    public void OnStuck(TopicPartition partition, string reason) => LogQueueStuck(_logger, Excerpt.Of(id), partition, reason);

    public void OnTruncated(TopicPartition partition, long offset) => LogQueueTruncated(_logger, partition, offset, Excerpt.Of(id));

    [LoggerMessage(
        EventId = EventIds.QueueTruncated,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} has lost its records from offset {Offset} on, so share group {Group} rewinds to that offset"
    )]
    private static partial void LogQueueTruncated(ILogger logger, TopicPartition partition, long offset, string group);

    [LoggerMessage(
        EventId = EventIds.QueueRecordsLost,
        Level = LogLevel.Warning,
        Message = "Share group {Group} lost {Count} records before acknowledging them. Cause: {Reason}"
    )]
    private static partial void LogQueueRecordsLost(ILogger logger, string group, long count, LossReason reason);

    [LoggerMessage(
        EventId = EventIds.QueueStuck,
        Level = LogLevel.Warning,
        Message = "Records of {Partition} are blocked in share group {Group}, because {Reason}"
    )]
    private static partial void LogQueueStuck(ILogger logger, string group, TopicPartition partition, string reason);

    private sealed record KnownSettings(
        (long Image, long Declarations) Version,
        (object Group, object Owners, object Features, object Node) Inputs,
        QueueDeclaration? Declaration,
        QueueSettings Settings
    );
}

/// <summary>The node services that queues depend on. Thread-safe.</summary>
/// <param name="Router">Routes potentially slow calls, which must not delay share state writes.</param>
/// <param name="Memory">
/// The budget for loaded queues, open records and unpacked batches. Under memory pressure, queues reduce their read-ahead.
/// </param>
public sealed record QueueServices(
    NodeId Self,
    NodeRuntime Runtime,
    NodeReplication Replication,
    LiveConfig Live,
    IShareStates States,
    ShareGroupService Groups,
    InternalProducer Producer,
    LeaderRouter Router,
    TopicService Topics,
    ManagedTopics ManagedTopics,
    MemoryBudget Memory,
    QueueRules Rules
)
{
    public BatchExcerpts Excerpts { get; } = new(Memory, Runtime.Time);

    /// <summary>Supplies <see cref="Declarations"/>. The queue service registers it, because it depends on these services.</summary>
    public ExtensionPoint<IQueueDeclarations> DeclarationSource { get; } = new();

    public IQueueDeclarations Declarations => DeclarationSource.Required;

    /// <summary>The record outcome metrics; null if metrics are disabled.</summary>
    public QueueMetrics? Metrics { get; set; }

    public TimeProvider Time => Runtime.Time;

    public MetadataImage Image => Replication.Image;

    public NodeConfig Config => Live.Current;

    /// <summary>
    /// The backoff multiplier for queue retries. It grows with the topic count, so that retries do not overload the coordinator.
    /// </summary>
    public int PauseFactor => Math.Clamp(Image.Topics.Count / 500, 1, 15);
}
