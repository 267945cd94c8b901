using LogCluster.Broker.Metrics;
using LogCluster.Coordinators.Durability;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Node.Runtime;
using LogCluster.Node.Transactions;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Parts;

/// <summary>Hosts a node's transaction coordinator, marker writer, partition verifier and producer id pool.</summary>
internal sealed class NodeTransactions : CoordinatorContext, ITransactionContext, INodePart, IDisposable
{
    /// <summary>
    /// The inter-broker request timeout. It exceeds the remote broker's replication timeout, so that the caller receives the actual result.
    /// </summary>
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(10);

    private readonly BrokerMetrics? _metrics;
    private readonly ILogger _logger;
    private readonly DurableTopics _durable;
    private readonly NodeFailures _failures;
    private readonly LeaderRouter _markerRouter;
    private readonly LeaderRouter _verificationRouter;
    private readonly CoordinatorLeadership _leadership;

    public NodeTransactions(PartEnvironment node, NodeGroups groups, NodeProbe probe, BrokerMetrics? metrics)
        : base(SystemTopic.Transactions, node.Self, node.Replication, node.Runtime)
    {
        var runtime = node.Runtime;
        (_metrics, _logger) = (metrics, runtime.Logging.Of(LogArea.Transactions));
        _markerRouter = new LeaderRouter(node.Self, "markers", RequestTimeout, node.Replication, runtime);
        _verificationRouter = new LeaderRouter(node.Self, "transactions", RequestTimeout, node.Replication, runtime);
        ProducerIds = new ProducerIdPool(node.Self, node.Replication, runtime);
        Markers = new MarkerWriter(node.Partitions, groups.Coordinator);
        var sender = probe.Markers(new MarkerSender(Markers, _markerRouter, runtime.Failures));
        var settings = probe.Transactions(TransactionSettings.From(node.Config));
        Coordinator = new TransactionCoordinator(settings, this, sender, runtime.Time);
        Verifier = new PartitionVerifier(Coordinator, _verificationRouter, runtime.Time);
        (_durable, _failures) = (node.Partitions.Durable, runtime.Failures);
        PendingOffsets = new PendingOffsetCalls(groups.Coordinator, Coordinator, _markerRouter, _logger);
        groups.Transactions.Register(PendingOffsets);
        _leadership = new CoordinatorLeadership(Coordinator, this, node.Partitions, node.CoordinatorLog, runtime.Time);
    }

    public TransactionCoordinator Coordinator { get; }

    public MarkerWriter Markers { get; }

    public PartitionVerifier Verifier { get; }

    public PendingOffsetCalls PendingOffsets { get; }

    public ProducerIdPool ProducerIds { get; }

    public short TransactionVersion => Image.Features.GetValueOrDefault(FeatureLevels.TransactionVersionName);

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _leadership.Apply(image, touched);
        if (_durable is { HasChangedExisting: true, IsEmpty: false })
            Coordinator
                .FlushOpenAsync()
                .OnFailure(failure => _failures.Report(FailureDomain.Coordinator, "the flush of open transactions", failure));
    }

    public void Start(ControllerClient controller) => ProducerIds.Controller = controller;

    public void OnLogRecovered() => _leadership.Refresh();

    public Task AbortWaitsAsync()
    {
        Dispose();
        return Coordinator.StopAsync();
    }

    public ValueTask<long?> NextProducerIdAsync() => ProducerIds.TryNextAsync();

    public bool IsDurable(string topic) => _durable.MayReach(topic);

    public bool IsExplicitlyDurable(string topic) => _durable.IsExplicit(topic);

    public void OnOffsetsUnconfirmed(string transactionalId) => _logger.LogTransactionOffsetsUnconfirmed(Excerpt.Of(transactionalId));

    public void OnEnded(string transactionalId, TransactionResult result, TimeSpan duration, int partitionCount)
    {
        if (result == TransactionResult.TimedOut)
            _logger.LogTransactionTimedOut(Excerpt.Of(transactionalId), new Duration(duration), partitionCount);
        _metrics?.Ended(result);
    }

    public override void OnMoved(PartitionList partitions) => _logger.LogTransactionsMoved(partitions);

    public override void OnLoaded(PartitionList partitions, int count, Duration duration) =>
        _logger.LogTransactionsLoaded(partitions, count, duration);

    public void Dispose()
    {
        _verificationRouter.Dispose();
        _markerRouter.Dispose();
    }
}
