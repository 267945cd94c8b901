using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>
/// Handles routes and assignments. Both name one queue at the address that the client has used, and the node selects the partitions.
/// Clients could not do that: the Node.js client uses only queue 0, and the C# client hashes message groups differently in each process.
/// </summary>
internal sealed class RouteHandler(RocketMqContext node, TopicDirectory topics)
{
    private static readonly V2.MessageType[] AcceptedTypes =
    [
        V2.MessageType.Normal,
        V2.MessageType.Fifo,
        V2.MessageType.Delay,
        V2.MessageType.Transaction,
    ];

    public V2.QueryRouteResponse QueryRoute(GrpcCall call, V2.QueryRouteRequest query) =>
        new() { Status = StatusException.Ok, MessageQueues = { QueueOf(call, query.Topic, query.Endpoints) } };

    public V2.QueryAssignmentResponse QueryAssignment(GrpcCall call, V2.QueryAssignmentRequest query)
    {
        call.GroupOf(query.Group);
        var assignment = new V2.Assignment { MessageQueue = QueueOf(call, query.Topic, query.Endpoints) };
        return new() { Status = StatusException.Ok, Assignments = { assignment } };
    }

    /// <summary>Returns a topic; null if it is missing but will be created on first use. Clients cannot start without a route.</summary>
    public TopicImage? FindOrExpect(GrpcCall call, string name, AclOperation operation) =>
        topics.Find(call.Request, name, operation)
        ?? (node.Config.AutoCreateTopicsEnable || RocketMqTopics.GroupOf(name) is not null ? null : throw TopicDirectory.NotFound(name));

    private V2.MessageQueue QueueOf(GrpcCall call, V2.Resource topic, V2.Endpoints? endpoints)
    {
        FindOrExpect(call, Fields.TopicOf(topic), AclOperation.Describe);
        if (endpoints is not { Addresses.Count: > 0 })
            throw new StatusException(V2.Code.IllegalAccessPoint, "The request lacks the endpoints that the client has connected to.");
        return new()
        {
            Topic = topic,
            Permission = V2.Permission.ReadWrite,
            Broker = new() { Name = Names.Broker, Endpoints = endpoints },
            AcceptMessageTypes = { AcceptedTypes },
        };
    }
}
