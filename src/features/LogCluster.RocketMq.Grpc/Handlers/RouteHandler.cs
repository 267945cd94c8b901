using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;
using Microsoft.AspNetCore.Http;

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

    /// <summary>Returns the endpoints for a client that names none, such as NewLife.RocketMQ.</summary>
    private static V2.Endpoints EndpointsOf(HostString authority) =>
        new()
        {
            // The values of the enum AddressScheme.
            Scheme = Uri.CheckHostName(authority.Host) switch
            {
                UriHostNameType.IPv4 => 1,
                UriHostNameType.IPv6 => 2,
                _ => 3,
            },
            Addresses =
            {
                new V2.Address
                {
                    Host = authority.Host.Trim('[', ']'),
                    Port = authority.Port ?? throw new StatusException(V2.Code.IllegalAccessPoint, "The request names no endpoints."),
                },
            },
        };

    private V2.MessageQueue QueueOf(GrpcCall call, V2.Resource topic, V2.Endpoints? endpoints)
    {
        FindOrExpect(call, Fields.TopicOf(topic), AclOperation.Describe);
        return new()
        {
            Topic = topic,
            Permission = V2.Permission.ReadWrite,
            Broker = new()
            {
                Name = Names.Broker,
                Endpoints = endpoints is { Addresses.Count: > 0 } ? endpoints : EndpointsOf(call.Authority),
            },
            AcceptMessageTypes = { AcceptedTypes },
        };
    }
}
