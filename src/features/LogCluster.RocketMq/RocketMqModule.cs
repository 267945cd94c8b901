using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.Node.Modules;
using LogCluster.Node.Settings;
using LogCluster.Protocol.Rpc;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;

namespace LogCluster.RocketMq;

/// <summary>
/// The module for RocketMQ clients. It translates their requests, and stores nothing of its own (docs/internals/rocketmq.md).
/// </summary>
public sealed class RocketMqModule : INodeModule
{
    /// <summary>The listener kind whose address clients use as their name server.</summary>
    public static ListenerKind Listener => BrokerRoutes.NameServerListener;

    public IReadOnlyList<ListenerKind> Listeners { get; } = [Listener, BrokerRoutes.BrokerListener];

    public void Install(ModuleHost host)
    {
        var part = host.Parts.Add(new RocketMqPart(host, new(host.Budgets)));
        host.Parts.Require<ExchangePart>().Services.CheckBacks.Register(part);
        host.Services.BrokerCalls.Add(RpcCalls.SendRocketMqFrame, request =>
            new() { IsAccepted = part.Protocol.Node.Links.Receive(request.Frame) }
        );
        // The broker port opens first, so that the first route names it.
        host.Listen(BrokerRoutes.BrokerListener, RocketMqContext.ClientId, () => part.Protocol);
        host.Listen(Listener, RocketMqContext.ClientId, () => part.Protocol, part.OnListening);
    }
}

/// <summary>Hosts the protocol. A node builds it only if it has a listener, or serves the clients of another node. Thread-safe.</summary>
internal sealed class RocketMqPart(ModuleHost host, RocketMqBudgets budgets) : INodePart, ICheckBackSender
{
    private readonly Lock _lock = new();
    private volatile RocketMqNode? _built;
    private bool _isAnnouncing;

    public RocketMqNode Protocol
    {
        get
        {
            lock (_lock)
                return _built ??= new(new(host, budgets));
        }
    }

    public void OnListening(string listener)
    {
        var (node, routes, name) = (Protocol.Node, Protocol.Routes, ListenerSpec.TryParse(listener)!.Name);
        node.Logger.LogRocketMqListening(listener);
        if (routes.SharesPort(name))
            node.Logger.LogRocketMqPortShared(name);
        routes.OnChanged();
        if (!_isAnnouncing)
            node.Spawn(routes.AnnounceAsync);
        _isAnnouncing = true;
    }

    public void Send(string exchange, ExchangeMessage message) => Protocol.CheckBacks.Send(exchange, message);

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched)
    {
        _built?.Node.Links.FollowMetadata();
        _built?.Routes.OnChanged();
    }

    public Task PrepareDrainAsync() => _built?.DrainAsync() ?? Task.CompletedTask;
}
