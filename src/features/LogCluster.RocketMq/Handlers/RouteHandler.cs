using System.Text.Json.Nodes;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Handles the name server's routes, and the descriptions of the cluster and its one broker.</summary>
internal sealed class RouteHandler(RocketMqContext node, TopicDirectory topics, BrokerRoutes routes)
{
    public const int Writable = 2;
    public const int ReadWrite = 6;

    /// <summary>The topics that have a route without existing.</summary>
    public string[] SystemTopics => [Names.DefaultTopic, Names.TraceTopic, node.ClusterName, ReplyTopic];

    private string ReplyTopic => node.ClusterName + "_REPLY_TOPIC";

    /// <summary>Handles request 105. It never creates a topic.</summary>
    public Command GetRoute(Request request)
    {
        var name = request.Command["topic"];
        if (request.Client.IsUnauthenticated)
            topics.Find(request, Names.KafkaTopic(name), AclOperation.Describe);
        var (count, hasAliases) = name switch
        {
            Names.DefaultTopic when node.Config.AutoCreateTopicsEnable => (TopicProvisioner.DefaultQueuesMax, true),
            _ when name == node.ClusterName || name == ReplyTopic => (1, name == ReplyTopic),
            _ => Describe(request, Names.KafkaTopic(name)),
        };
        if (count == 0)
            return new(ResponseCode.TopicNotFound) { Remark = $"The topic {name} does not exist." };
        var all = routes.For(request.Client.Connection);
        var brokers = hasAliases ? all : all[..1];
        var queues = brokers.Select(broker => new JsonObject
        {
            ["brokerName"] = broker.Name,
            ["perm"] = broker.Name == Names.Broker ? ReadWrite : Writable,
            ["readQueueNums"] = count,
            ["topicSysFlag"] = 0,
            ["writeQueueNums"] = count,
        });
        return JsonBodies.Respond(
            new()
            {
                ["brokerDatas"] = brokers.Select(broker => ToJson(broker, replicas: broker.Name == Names.Broker ? all : [])).ToJson(),
                ["filterServerTable"] = new JsonObject(),
                ["queueDatas"] = queues.ToJson(),
            }
        );
    }

    /// <summary>Handles request 106. It lists one broker, so that tools apply each change once.</summary>
    public Command GetClusterInfo(Request request) =>
        JsonBodies.Respond(
            new()
            {
                ["brokerAddrTable"] = new JsonObject { [Names.Broker] = ToJson(routes.For(request.Client.Connection)[0], replicas: []) },
                ["clusterAddrTable"] = new JsonObject { [node.ClusterName] = new JsonArray((JsonNode)Names.Broker) },
            }
        );

    /// <summary>Handles request 26 with the settings that have an equivalent.</summary>
    public Command GetBrokerConfig(Request request)
    {
        request.Require(AclOperation.DescribeConfigs, Resource.Cluster);
        var creates = node.Config.AutoCreateTopicsEnable ? "true" : "false";
        return JsonBodies.RespondWithText(
            $"brokerClusterName={node.ClusterName}\nbrokerName={Names.Broker}\nautoCreateTopicEnable={creates}\n"
                + "brokerId=0\nautoCreateSubscriptionGroup=true\nenablePropertyFilter=true\ntraceTopicEnable=true\n"
                + $"messageDelayLevel={node.DelayLevels.Text}\n"
        );
    }

    /// <summary>Handles request 28 with this node's version, and its RocketMQ throughput since the previous request.</summary>
    public Command GetBrokerStatus(Request request)
    {
        request.Require(AclOperation.Describe, Resource.Cluster);
        var (received, delivered) = node.Metrics.SampleThroughput();
        var table = new JsonObject
        {
            ["brokerVersionDesc"] = $"LogCluster-{node.Runtime.Version}",
            ["brokerActive"] = "true",
            ["putTps"] = ThreeWindows(received),
            ["getTotalTps"] = ThreeWindows(delivered),
            ["getTransferredTps"] = ThreeWindows(delivered),
            // The spelling of RocketMQ 4.
            ["getTransferedTps"] = ThreeWindows(delivered),
        };
        return JsonBodies.Respond(new() { ["table"] = table });

        static string ThreeWindows(double perSecond) => FormattableString.Invariant($"{perSecond:F2} {perSecond:F2} {perSecond:F2}");
    }

    private (int QueueCount, bool HasAliases) Describe(Request request, string topic)
    {
        var isCreatedOnUse = RocketMqTopics.IsRetry(topic) || topic == Names.TraceTopic;
        return (
            topics.Find(request, topic, AclOperation.Describe)?.Partitions.Count ?? (isCreatedOnUse ? 1 : 0),
            RocketMqTopics.GroupOf(topic) is null
        );
    }

    /// <summary>Describes a broker. Consumers send their heartbeats to its replicas too, so they remain members if it fails.</summary>
    private JsonObject ToJson(RouteBroker broker, List<RouteBroker> replicas) =>
        new()
        {
            ["brokerAddrs"] = replicas
                .Prepend(broker)
                .Select(one => one.Address)
                .Distinct()
                .Index()
                .ToJson(one => $"{one.Index}", one => $"{one.Item}"),
            ["brokerName"] = broker.Name,
            ["cluster"] = node.ClusterName,
        };
}
