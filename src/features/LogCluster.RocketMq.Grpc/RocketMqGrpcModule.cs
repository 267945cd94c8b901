using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.Http;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Handlers;
using LogCluster.RocketMq.Grpc.Leases;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Handlers;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using RouteHandler = LogCluster.RocketMq.Grpc.Handlers.RouteHandler;

namespace LogCluster.RocketMq.Grpc;

/// <summary>The module for RocketMQ 5 clients, which use gRPC. It requires <see cref="RocketMqModule"/>, and stores nothing.</summary>
public sealed class RocketMqGrpcModule : INodeModule
{
    public static ListenerKind Listener { get; } = new("rocketmq.grpc.listeners", DefaultPort: 9886, "RocketMQ gRPC clients");

    public IReadOnlyList<ListenerKind> Listeners { get; } = [Listener];

    public void Install(ModuleHost host)
    {
        // Every message of a request or a delivery passes through this pool, so it is as large as both of their pools.
        var buffers = new MemoryBudget("gRPC buffers", host.Budgets.HeapBytes / 6);
        if (host.Node.Config.RocketmqGrpcListeners is [_, ..])
            host.Budgets.Add(buffers);
        var part = host.Parts.Add(new GrpcPart(host, buffers));
        host.Services.BrokerCalls.Add(GrpcContext.Carrier, request => new() { IsAccepted = part.Grpc.Links.Receive(request.Frame) });
        host.Listen(Listener, RocketMqContext.ClientId, () => part.Server, part.OnListening);
    }
}

/// <summary>Wires the protocol. A node builds it only if it has a listener, or serves the clients of another node. Thread-safe.</summary>
internal sealed class GrpcPart(ModuleHost host, MemoryBudget buffers) : INodePart
{
    private readonly Lock _lock = new();
    private readonly RocketMqPart _remoting = host.Parts.Require<RocketMqPart>();
    private readonly ShareGroupPart _queues = host.Parts.Require<ShareGroupPart>();
    private volatile GrpcContext? _built;

    public GrpcContext Grpc
    {
        get
        {
            lock (_lock)
                return _built ??= BuildContext();
        }
    }

    /// <summary>The server of all gRPC listeners. Only the node's startup accesses it.</summary>
    public Http2Server Server => field ??= host.Own(BuildServer());

    public void OnListening(string listener) => Grpc.Node.Logger.LogRocketMqListening($"{listener} with gRPC");

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched) => _built?.Links.FollowMetadata();

    private GrpcContext BuildContext()
    {
        var grpc = new GrpcContext(host, _remoting.Protocol.Node);
        new LeaderLeases(_queues.Leases).Register(grpc);
        new CoordinatorMembers(grpc, _queues).Register();
        new RecentDecisions(grpc).Register();
        return grpc;
    }

    private Http2Server BuildServer()
    {
        var clients = new GrpcClients(Grpc);
        var gate = new CallGate(Grpc, clients);
        return new(
            buffers,
            services =>
                services
                    .AddSingleton(BuildApi(clients))
                    .AddGrpc(options =>
                    {
                        options.MaxReceiveMessageSize = CallGate.SendBytesMax;
                        options.CompressionProviders.Clear();
                        options.IgnoreUnknownServices = true;
                    }),
            app =>
            {
                app.Use(gate.ServeAsync);
                app.MapGrpcService<MessagingApi>();
            },
            gate.OnOpened,
            Grpc.Node.Report
        );
    }

    private MessagingApi BuildApi(GrpcClients clients)
    {
        var (grpc, node) = (Grpc, Grpc.Node);
        var (topics, reader, coordinator) = (new TopicDirectory(node), new QueueReader(node), new GroupCommands(node));
        var provisioner = new TopicProvisioner(node, topics);
        var store = new MessageStore(node, topics, provisioner);
        var transactions = (TransactionHandler)_remoting.Protocol.CheckBacks;
        var messages = new LeasedMessages(
            reader,
            new RetryHandler(topics, provisioner, reader, store, coordinator, new(node, coordinator))
        );
        var (routes, telemetry) = (new RouteHandler(node, topics), new TelemetryHandler(grpc, clients));
        transactions.OfferToGrpc = telemetry.TryCheckBack;
        return new(
            grpc,
            routes,
            telemetry,
            new(grpc, topics, provisioner, store, transactions),
            new(grpc, routes, messages),
            new(grpc, topics, messages)
        );
    }
}
