using LogCluster.Core;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;

namespace LogCluster.Broker.Parts;

/// <summary>The exchanges of a node, wired to its metadata and to the leaders of their targets.</summary>
internal sealed class NodeExchanges : INodePart, IDisposable
{
    private readonly LeaderRouter _router;

    public NodeExchanges(PartEnvironment node, ProducerIdPool producerIds)
    {
        _router = new LeaderRouter(node.Self, "exchanges", NodeQueues.RequestTimeout, node.Replication, node.Runtime);
        Producer = new InternalProducer(_router, producerIds, node.Replication, node.Runtime);
        var services = new ExchangeServices(
            node.Runtime,
            node.Replication,
            node.Live,
            node.Partitions.Directories,
            Producer,
            new(node.Partitions, _router),
            node.Probe.Exchanges
        );
        Services = services;
        Led = new(node.Self, node.Partitions, services);
        services.Metrics = node.Metrics?.Observe(Led, node.Config.MetricsTopicsMax);
    }

    public InternalProducer Producer { get; }

    public ExchangeServices Services { get; }

    public ExchangeTable Led { get; }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched) => Led.Apply(image, touched);

    public void OnLogRecovered() => Led.Refresh();

    public Task DrainAsync() => Producer.Shippers.DrainAsync();

    public Task AbortWaitsAsync()
    {
        Dispose();
        return Led.StopAsync();
    }

    public void Dispose() => _router.Dispose();
}
