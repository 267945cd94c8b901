using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Exchanges;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Modules;
using LogCluster.Node.Partitions;
using LogCluster.Node.Records;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine;

/// <summary>The module for exchanges: topics that route, delay and deduplicate their messages.</summary>
public sealed class ExchangeModule : INodeModule, IRecordRules
{
    public void Install(ModuleHost host)
    {
        var memory = host.Budgets.Add(new("exchanges", host.Budgets.HeapBytes / 8));
        var exchanges = host.Parts.Add(new ExchangePart(host, memory));
        var services = host.Services;
        host.Node.RecordRules.Register(this);
        services.ForwardingBacklog.Register(exchanges);
        var describer = new DescribeExchangeHandler(services.Partitions, exchanges.Led, services.InvalidRecords);
        services.BrokerCalls.Add(RpcCalls.DescribeExchange, describer.HandleAsync);
    }

    public IRecordRule? RuleOf(TopicImage topic, TopicConfigs configs, OwnerImage owners) => InstructionReader.For(topic, configs, owners);
}

/// <summary>The exchanges of a node, wired to its metadata and to the leaders of their targets.</summary>
public sealed class ExchangePart : INodePart, IForwardingBacklog
{
    public ExchangePart(ModuleHost host, MemoryBudget memory)
    {
        var (node, shared, router) = (host.Node, host.Services, host.OpenRouter("exchanges"));
        Producer = new(shared.ProduceOver(router), shared.Owners, shared.Transactions.ProducerIds, node.Replication, node.Runtime);
        var services = new ExchangeServices(
            node.Runtime,
            node.Replication,
            node.Live,
            node.Partitions.Directories,
            Producer,
            new(node.Partitions, router),
            memory,
            node.InjectedOr(ExchangeRules.Default)
        );
        Services = services;
        Led = new(node.Self, node.Partitions, services);
        services.Metrics = node.Meter is null ? null : new(node.Meter, Led, node.Config.MetricsTopicsMax);
    }

    public InternalProducer Producer { get; }

    public ExchangeServices Services { get; }

    public ExchangeTable Led { get; }

    public void Apply(MetadataImage image, IReadOnlyCollection<Uuid> touched) => Led.Apply(image, touched);

    public void OnLogRecovered() => Led.Refresh();

    public Task DrainAsync() => Producer.Shippers.DrainAsync();

    public Task AbortWaitsAsync() => Led.StopAsync();

    public long PendingBytesOf(Partition partition) => Led.Find(partition)?.PendingBytes ?? 0;
}
