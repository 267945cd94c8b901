using LogCluster.Broker.Metrics;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;
using LogCluster.Node.Transactions;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Parts;

/// <summary>The group coordinator of a node, wired to its metadata, log and metrics.</summary>
internal sealed class NodeGroups : CoordinatorContext, IGroupContext, INodePart, IDisposable
{
    private readonly PartEnvironment _node;
    private readonly BrokerMetrics? _metrics;
    private readonly ILogger _logger;
    private readonly CoordinatorLeadership _leadership;
    private readonly LeaderRouter _router;
    private MetadataImage _applied = MetadataImage.Empty;

    public NodeGroups(PartEnvironment node, NodeProbe probe, BrokerMetrics? metrics)
        : base(SystemTopic.Offsets, node.Self, node.Replication, node.Runtime)
    {
        (_node, _metrics, _logger) = (node, metrics, node.Runtime.Logging.Of(LogArea.Groups));
        _router = new LeaderRouter(node.Self, "group-lag", EndOffsets.Timeout, node.Replication, node.Runtime);
        Logs = new LogRanges(node.Partitions, _router, node.Runtime.Time);
        var settings = probe.Groups(GroupSettings.From(node.Config));
        Coordinator = new GroupCoordinator(settings, this, node.Runtime.Time, node.Runtime.OwnRandom());
        Monitor = new(Coordinator, node.Config.DiagnosisWindowMs, node.Config.MetricsGroupsMax, node.Runtime.Time);
        _leadership = new CoordinatorLeadership(Coordinator, this, node.Partitions, node.CoordinatorLog, node.Runtime.Time);
    }

    public GroupCoordinator Coordinator { get; }

    public GroupMonitor Monitor { get; }

    /// <summary>Reaches the transaction coordinators, which are created after this part.</summary>
    public ExtensionPoint<PendingOffsetCalls> Transactions { get; } = new();

    public NodeConfig Config => _node.Live.Current;

    public MemoryBudget Memory => _node.Runtime.Budgets.Groups;

    public ILogRanges Logs { get; }

    public void OnEvicted(IReadOnlyList<IdleGroup> groups) => _logger.ReportEvicted(groups);

    public void OnMemoryShort(string groupId) => _node.Runtime.Limits.ReportGroupMemory(groupId);

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        var deleted = touched
            .Where(id => image.FindTopic(id) is null)
            .Select(_applied.FindTopic)
            .OfType<TopicImage>()
            .ToDictionary(topic => topic.Id, topic => topic.Name);
        if (deleted.Count > 0)
            Coordinator.OnTopicsDeleted(new DeletedTopics(deleted));
        _applied = image;
        _leadership.Apply(image, touched);
    }

    public void OnLogRecovered() => _leadership.Refresh();

    public Task AbortWaitsAsync() => Coordinator.StopAsync();

    public void Dispose() => _router.Dispose();

    public void CheckOrphans(int partition, TransactionIdentity transaction) =>
        Transactions.Required.CheckOrphansAsync(partition, transaction).OnFailure(failure => OnFailure(partition, failure));

    public void OnRebalanced(GroupRebalance rebalance)
    {
        _logger.Report(rebalance);
        Monitor.OnRebalanced(rebalance.GroupId);
        _metrics?.Rebalanced(rebalance);
    }

    public void OnOvertaken(string groupId) => Monitor.RecordLossesAsync(groupId).OnFailure(failure => OnFailure(partition: -1, failure));

    public void OnWaiting(GroupWait wait)
    {
        _logger.Report(wait);
        Monitor.OnWaiting(wait);
    }

    public void OnJoined(string groupId, ClientIdentity client) => Monitor.OnJoined(groupId, client);

    public override void OnMoved(PartitionList partitions) => _logger.LogGroupsMoved(partitions);

    public override void OnLoaded(PartitionList partitions, int count, Duration duration) =>
        _logger.LogGroupsLoaded(partitions, count, duration);
}
