using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Parts;

/// <summary>Hosts a node's share coordinator, and the share partitions of the partitions that the node leads.</summary>
internal sealed class NodeQueues : CoordinatorContext, IShareContext, INodePart, IDisposable
{
    /// <summary>
    /// The inter-broker request timeout. It exceeds the remote broker's replication timeout, so that the caller receives the actual result.
    /// </summary>
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly PartEnvironment _node;
    private readonly ILogger _logger;
    private readonly LeaderRouter _stateRouter;
    private readonly LeaderRouter _router;
    private readonly CoordinatorLeadership _leadership;
    private readonly QueueStarter _starter;

    public NodeQueues(PartEnvironment node, GroupCoordinator groups, ProducerIdPool producerIds, IQueueDeclarations declarations)
        : base(SystemTopic.ShareState, node.Self, node.Replication, node.Runtime)
    {
        var runtime = node.Runtime;
        (_node, _logger) = (node, runtime.Logging.Of(LogArea.Groups));
        _stateRouter = new LeaderRouter(node.Self, "share-state", RequestTimeout, node.Replication, runtime);
        _router = new LeaderRouter(node.Self, "queues", RequestTimeout, node.Replication, runtime);
        var coordinator = new ShareCoordinator(this, runtime.Time);
        var states = new ShareStateRouter(coordinator, _stateRouter, runtime.Time);
        var producer = new InternalProducer(_router, producerIds, node.Replication, runtime);
        var services = new QueueServices(
            node.Self,
            runtime,
            node.Replication,
            node.Live,
            states,
            new(groups, states),
            producer,
            _router,
            declarations,
            node.Probe.Queues
        );
        var queues = new SharePartitionTable(node.Partitions, services);
        services.Metrics = node.Metrics?.Observe(queues, node.Config.MetricsGroupsMax);
        Parts = new(services, coordinator, queues);
        _starter = new(coordinator, queues, services);
        coordinator.Observer.Register(_starter);
        _leadership = new CoordinatorLeadership(coordinator, this, node.Partitions, node.Probe.CoordinatorLog, runtime.Time);
    }

    public Queueing Parts { get; }

    public NodeConfig Config => _node.Config;

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _leadership.Apply(image, touched);
        if (touched.Count > 0 && Parts.Coordinator.PartitionCount > 0)
            _starter.Wake();
    }

    public void Start(ControllerClient controller) => _ = _node.Runtime.Loops.RunAsync("start of queues", _starter.RunAsync);

    public void OnLogRecovered() => _leadership.Refresh();

    public Task DrainAsync() => Parts.Services.Producer.Shippers.DrainAsync();

    public Task AbortWaitsAsync()
    {
        Parts.Partitions.Stop();
        Dispose();
        return Parts.Coordinator.StopAsync();
    }

    public void DeleteBelow(int partition, long offset)
    {
        if (_node.Partitions.Find(TopicName, partition) is not { } led || led.Log.LogStartOffset >= offset)
            return;
        try
        {
            led.Log.Flush();
            _ = led.DeleteBelow(offset);
        }
        catch (IOException)
        {
            // The log directory deals with its fault, and the next round retries.
        }
    }

    public override void OnMoved(PartitionList partitions) => _logger.LogShareStatesMoved(partitions);

    public override void OnLoaded(PartitionList partitions, int count, Duration duration) =>
        _logger.LogShareStatesLoaded(partitions, count, duration);

    public void Dispose()
    {
        _starter.Stop();
        _stateRouter.Dispose();
        _router.Dispose();
    }
}
