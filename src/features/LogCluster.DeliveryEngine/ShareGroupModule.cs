using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Logging;
using LogCluster.Node.Modules;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using Microsoft.Extensions.Logging;

namespace LogCluster.DeliveryEngine;

/// <summary>The module for share groups (KIP-932), on which all queues are built.</summary>
public sealed class ShareGroupModule : INodeModule
{
    public void Install(ModuleHost host)
    {
        var memory = host.Budgets.Add(new("queues", host.Budgets.HeapBytes / 6));
        var queues = host.Parts.Add(new ShareGroupPart(host, memory)).Engine;
        host.Services.ShareProgress.Register(queues);
        host.Services.BrokerCalls.Add(RpcCalls.LoadQueues, request => ForEachQueue(request, queues.Load));
        host.Services.BrokerCalls.Add(RpcCalls.VerifyQueues, request => ForEachQueue(request, queues.Verify));
        host.Services.BrokerCalls.Add(RpcCalls.DescribeRecordLocks, (request, context) =>
            Task.FromResult<RpcResult<RecordLocks>>(
                context.Access.CheckGroupDescription(request.GroupId) is { } denial
                    ? denial
                    : queues.Partitions.DescribeLocks(request.GroupId)
            )
        );
        var holds = new RetentionHolds(queues.Coordinator, host.Services.Groups, queues.Services);
        host.Node.Partitions.RetentionHolds.Register(holds);
        host.Services.BrokerCalls.Add(RpcCalls.ListQueueStarts, (request, _) => holds.ListStartsAsync(request));
    }

    private static EmptyMessage ForEachQueue(QueuePartitions request, Action<ShareKey> action)
    {
        request.Partitions.ForEach(index => action(new(request.GroupId, new(request.TopicId, index))));
        return new();
    }
}

/// <summary>Hosts a node's share coordinator, and the share partitions of the partitions that the node leads.</summary>
public sealed class ShareGroupPart : CoordinatorContext, IShareContext, INodePart
{
    private readonly PartEnvironment _node;
    private readonly ILogger _logger;
    private readonly CoordinatorLeadership _leadership;
    private readonly QueueStarter _starter;

    public ShareGroupPart(ModuleHost host, MemoryBudget memory)
        : base(SystemTopic.ShareState, host.Node.Self, host.Node.Replication, host.Node.Runtime)
    {
        var (node, runtime, shared) = (host.Node, host.Node.Runtime, host.Services);
        (_node, _logger) = (node, runtime.Logging.Of(LogArea.Groups));
        var (stateRouter, router) = (host.OpenRouter("share-state"), host.OpenRouter("queues"));
        var coordinator = new ShareCoordinator(this, runtime.Time);
        var states = new ShareStateRouter(coordinator, stateRouter, runtime.Time);
        var producer = new InternalProducer(
            shared.ProduceOver(router),
            shared.Owners,
            shared.Transactions.ProducerIds,
            node.Replication,
            runtime
        );
        var services = new QueueServices(
            node.Self,
            runtime,
            node.Replication,
            node.Live,
            states,
            new(shared.Groups, states),
            producer,
            router,
            shared.Topics,
            shared.ManagedTopics,
            memory,
            node.InjectedOr(QueueRules.Default)
        );
        var queues = new SharePartitionTable(node.Partitions, services);
        services.Metrics = node.Meter is null ? null : new(node.Meter, queues, node.Config.MetricsGroupsMax);
        Engine = new(services, coordinator, queues);
        Sessions = new(shared.Records, queues, shared.Metadata, node.Live);
        Leases = new(shared.Records, queues, services);
        StateTopic = shared.TopicOf(SystemTopic.ShareState, _logger.LogShareTopicMissing);
        _starter = new(coordinator, queues, services);
        coordinator.Observer.Register(_starter);
        _leadership = new CoordinatorLeadership(coordinator, this, node.Partitions, node.CoordinatorLog, runtime.Time);
    }

    public Queueing Engine { get; }

    public ShareSessions Sessions { get; }

    public ShareLeases Leases { get; }

    public CoordinatorTopic StateTopic { get; }

    public NodeConfig Config => _node.Config;

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _leadership.Apply(image, touched);
        if (image.Standby.Role != StandbyRole.None)
            Engine.Partitions.CloseOutOfService();
        if (touched.Count > 0 && Engine.Coordinator.PartitionCount > 0)
            _starter.Wake();
    }

    public void Start(ControllerClient controller) => _ = _node.Runtime.Loops.RunAsync("start of queues", _starter.RunAsync);

    public void OnLogRecovered() => _leadership.Refresh();

    public Task DrainAsync() => Engine.Services.Producer.Shippers.DrainAsync();

    public Task AbortWaitsAsync()
    {
        Engine.Partitions.Stop();
        _starter.Stop();
        return Engine.Coordinator.StopAsync();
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
}
