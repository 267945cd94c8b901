using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Node.Runtime;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Handlers;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq;

/// <summary>Serves RocketMQ's Remoting protocol on one node, as both name server and broker. Thread-safe.</summary>
internal sealed class RocketMqNode : ISessionProtocol
{
    /// <summary>Exceeds the interval at which clients refresh their routes.</summary>
    private const int DrainMsMax = 35_000;

    private static readonly RetryPolicy DrainPolls = RetryPolicy.Every(250);

    private readonly RequestTable _handlers = new();
    private readonly ClientTable _clients;
    private readonly TopicDirectory _topics;
    private readonly TopicProvisioner _provisioner;
    private readonly QueueReader _reader;
    private readonly GroupCommands _coordinator;
    private readonly LocalGroups _groups;

    public RocketMqNode(RocketMqContext node)
    {
        (Node, Routes, _clients, _topics, _reader, _coordinator) = (node, new(node), new(node), new(node), new(node), new(node));
        (_provisioner, _groups) = (new(node, _topics), new(node, _coordinator));
        new LeaderReads(node).Register();
        _coordinator.Register();
        CheckBacks = AddProducerRequests();
        AddConsumerRequests();
        AddTopicRequests();
        AddToolRequests();
    }

    public RocketMqContext Node { get; }

    public BrokerRoutes Routes { get; }

    public ICheckBackSender CheckBacks { get; }

    public Framing Framing => CommandCodec.Framing;

    /// <summary>Fits a message of the default maximum size, which can be the first request on a connection.</summary>
    public int LoginFrameBytes => 5 << 20;

    public bool PrecedesLogin(PooledBuffer frame) => true;

    public IFrameSession Open(Connection connection)
    {
        var client = new RemotingClient(Node, connection) { StoreHost = Routes.StoreHostFor(connection) };
        _clients.Add(client);
        Node.Metrics.AddConnections(1);
        return new RemotingSession(Node, client, _handlers, onEnded: () =>
        {
            Node.Metrics.AddConnections(-1);
            _clients.Remove(client);
            _groups.All.ForEach(group => group.Leave(client));
        });
    }

    /// <summary>Leaves the routes, serves the clients until they have learned of another node, and stores their last commits.</summary>
    public async Task DrainAsync()
    {
        Routes.Leave();
        await Node.PollAsync(DrainPolls, Node.MonotonicMs + DrainMsMax, () => !HasClientThatCanMove());
        await _groups.All.Select(group => group.DemandReportAsync()).InOrderAsync();
    }

    private bool HasClientThatCanMove() =>
        _clients
            .Where(_ => true)
            .DistinctBy(client => client.Connection.Listener, StringComparer.Ordinal)
            .Any(client => Routes.For(client.Connection)[0].Node != Node.Self);

    private TransactionHandler AddProducerRequests()
    {
        var store = new MessageStore(Node, _topics, _provisioner);
        var retries = new RetryHandler(_topics, _provisioner, _reader, store, _coordinator, _groups);
        var transactions = new TransactionHandler(Node, _topics, store, _clients);
        var replies = new ReplyHandler(Node, _clients);
        var sends = new SendHandler(Node, _topics, _provisioner, store, retries, transactions, replies);
        _handlers.Add(sends.SendAsync, RequestCode.Send, RequestCode.SendV2, RequestCode.SendBatch);
        _handlers.Add(retries.SendBackAsync, RequestCode.SendBack);
        _handlers.Add(transactions.EndAsync, RequestCode.EndTransaction);
        _handlers.Add(replies.ReplyAsync, RequestCode.SendReply, RequestCode.SendReplyV2);
        Node.Links.Handle<OfferCheckBack, OfferResult>(transactions.AcceptAsync);
        Node.Links.Handle<OfferReply, OfferResult>(replies.AcceptAsync);
        return transactions;
    }

    private void AddConsumerRequests()
    {
        var members = new MemberHandler(_topics, _groups, _coordinator);
        var offsets = new OffsetHandler(Node, _topics, _reader, _groups, _coordinator);
        _handlers.Add(new PullHandler(Node, _topics, _reader, _groups, _coordinator).PullAsync, RequestCode.Pull, RequestCode.LitePull);
        _handlers.Add(MemberHandler.CheckSubscription, RequestCode.CheckSubscription);
        _handlers.Add(members.HeartbeatAsync, RequestCode.Heartbeat);
        _handlers.Add(members.UnregisterAsync, RequestCode.Unregister);
        _handlers.Add(members.ListAsync, RequestCode.GetConsumerList);
        _handlers.Add(members.LockAsync, RequestCode.LockQueues);
        _handlers.Add(members.UnlockAsync, RequestCode.UnlockQueues);
        _handlers.Add(offsets.QueryAsync, RequestCode.QueryOffset);
        _handlers.Add(offsets.CommitAsync, RequestCode.CommitOffset);
        _handlers.Add(offsets.SearchAsync, RequestCode.SearchOffset);
        _handlers.Add(offsets.GetMaxAsync, RequestCode.GetMaxOffset);
        _handlers.Add(offsets.GetMinAsync, RequestCode.GetMinOffset);
        _handlers.Add(offsets.GetEarliestTimeAsync, RequestCode.GetEarliestStoreTime);
    }

    private void AddTopicRequests()
    {
        var routes = new RouteHandler(Node, _topics, Routes);
        var topics = new TopicAdminHandler(Node, _topics, _provisioner, _reader, _coordinator);
        _handlers.Add(routes.GetRoute, RequestCode.GetRoute);
        _handlers.Add(routes.GetClusterInfo, RequestCode.GetClusterInfo);
        _handlers.Add(routes.GetBrokerConfig, RequestCode.GetBrokerConfig);
        _handlers.Add(routes.GetBrokerStatus, RequestCode.GetBrokerStatus);
        _handlers.Add(topics.UpdateAsync, RequestCode.UpdateTopic);
        _handlers.Add(topics.DeleteAsync, RequestCode.DeleteTopic, RequestCode.DeleteTopicRoute);
        _handlers.Add(topics.ListAsync, RequestCode.ListTopics, RequestCode.ListClusterTopics);
        _handlers.Add(topics.GetConfig, RequestCode.GetTopicConfig);
        _handlers.Add(topics.GetAllConfigs, RequestCode.GetAllTopicConfigs);
        _handlers.Add(topics.GetStatsAsync, RequestCode.GetTopicStats);
        _handlers.Add(_ => TopicAdminHandler.RespondWithList(routes.SystemTopics), RequestCode.ListSystemTopics);
        // Tools delete a topic's key-value setting with the topic. No such setting can exist.
        _handlers.Add(_ => Command.Success(), RequestCode.DeleteKeyValue);
        // rocketmq-exporter ignores only this code.
        _handlers.Add(
            _ => new Command(ResponseCode.SystemError) { Remark = "Throughput is available only as Prometheus metrics." },
            RequestCode.GetThroughput
        );
    }

    private void AddToolRequests()
    {
        var lookups = new LookupHandler(Node, _topics, Routes, _reader);
        var groups = new GroupAdminHandler(Node, _topics, _reader, _coordinator);
        var clients = new ClientAdminHandler(Node, _clients, _groups, _coordinator, lookups);
        _handlers.Add(lookups.QueryAsync, RequestCode.QueryMessage);
        _handlers.Add(lookups.ViewAsync, RequestCode.ViewMessage);
        _handlers.Add(groups.UpdateAsync, RequestCode.UpdateGroup);
        _handlers.Add(groups.DeleteAsync, RequestCode.DeleteGroup);
        _handlers.Add(groups.GetConfigAsync, RequestCode.GetGroupConfig);
        _handlers.Add(groups.GetAllConfigsAsync, RequestCode.GetAllGroupConfigs);
        _handlers.Add(groups.ListByTopicAsync, RequestCode.GetGroupsOfTopic);
        _handlers.Add(groups.GetProgressAsync, RequestCode.GetConsumeStats);
        _handlers.Add(groups.ResetAsync, RequestCode.ResetOffsets);
        _handlers.Add(clients.ListConsumersAsync, RequestCode.GetConsumerConnections);
        _handlers.Add(clients.ListProducersAsync, RequestCode.GetProducerConnections);
        _handlers.Add(clients.GetStatusAsync, RequestCode.GetConsumerStatus);
        _handlers.Add(clients.ConsumeDirectlyAsync, RequestCode.ConsumeDirectly);
        Node.Links.Handle<OfferToConsumer, OfferResult>(clients.AcceptAsync);
        Node.Links.Handle<ListProducers, RocketMqGroup>(clients.ListLocalAsync);
    }
}
