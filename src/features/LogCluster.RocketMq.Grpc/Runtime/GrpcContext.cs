using System.Diagnostics.Metrics;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Links;
using LogCluster.Node.Modules;
using LogCluster.Protocol.Rpc;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Grpc.Runtime;

/// <summary>Extends the runtime of the RocketMQ components with the links and metrics of the gRPC protocol. Thread-safe.</summary>
internal sealed class GrpcContext
{
    private readonly Counter<long>? _requests;

    public GrpcContext(ModuleHost host, RocketMqContext node)
    {
        Node = node;
        // All messages are calls, which a break fails by itself.
        var protocol = new LinkProtocol(Carrier, new Codec(), TimeSpan.FromMilliseconds(RocketMqContext.WaitMsMax) + Carrier.Timeout)
        {
            OnBreak = (_, _) => { },
            OnKafkaPeer = _ => { },
        };
        Links = new(protocol, node, host.OpenRouter("rocketmq-leases", Carrier.Timeout));
        host.Stopping.Register(Links.Stop);
        _requests = host.Node.Meter?.CreateCounter<long>(
            "logcluster.rocketmq.grpc.requests",
            description: "Calls of RocketMQ gRPC clients, by request and result."
        );
    }

    /// <summary>
    /// The internal call that carries the frames of <see cref="Links"/>. It is not a row of <see cref="RpcCalls"/>, because every broker
    /// must serve those, and only the node binary has this module.
    /// </summary>
    public static RpcCall<LinkFrameRequest, LinkFrameResponse> Carrier { get; } =
        new((RpcId)125, RpcPermission.ClusterAction, int.MaxValue, 3, RpcRetry.Idempotent);

    public RocketMqContext Node { get; }

    public NodeLinks Links { get; }

    public GroupConfig ConfigOf(string group) => new(Node.Config, Node.Image.ConfigsOf(new(ConfigResource.GroupType, group)));

    public void OnRequest(string method, V2.Code result) => _requests?.Add(1, new("request", method), new("result", Enum.GetName(result)));

    /// <summary>Encodes the messages between nodes. A message's kind is its index in the list, so the list is append-only.</summary>
    private sealed class Codec : ILinkCodec
    {
        private static readonly (Type Type, Func<ReadOnlyMemory<byte>, IMessage?> Decode)[] Kinds =
        [
            Kind<EmptyMessage>(),
            Kind<ReportLeaseMember>(),
            Kind<LeaseMembership>(),
            Kind<AcquireLease>(),
            Kind<AcquiredLease>(),
            Kind<AwaitLeasable>(),
            Kind<SettleLeases>(),
            Kind<SettledLeases>(),
            Kind<RenewLeases>(),
            Kind<RenewedLeases>(),
            Kind<ListLeaseFilters>(),
            Kind<LeaseFilters>(),
            Kind<TransactionDecision>(),
        ];

        public (sbyte Kind, ReadOnlyMemory<byte> Bytes) Encode(IMessage message) =>
            ((sbyte)Array.FindIndex(Kinds, known => known.Type == message.GetType()), VersionPrefix.Encode(message));

        public IMessage? Decode(sbyte kind, ReadOnlyMemory<byte> bytes) => kind < Kinds.Length ? Kinds[kind].Decode(bytes.ToArray()) : null;

        public void Release(IMessage message) { }

        private static (Type, Func<ReadOnlyMemory<byte>, IMessage?>) Kind<T>()
            where T : class, IMessage<T> => (typeof(T), VersionPrefix.Decode<T>);
    }
}
