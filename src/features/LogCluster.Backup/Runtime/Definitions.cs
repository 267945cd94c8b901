using LogCluster.Metadata.Controllers;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Backup.Runtime;

/// <summary>The exchanges, durable queues, bindings and policies of AMQP, in a cluster or in a restore point.</summary>
internal sealed class Definitions(List<IMessage> all)
{
    public IEnumerable<QueueRecord> Queues => all.OfType<QueueRecord>();

    public IEnumerable<ExchangeRecord> Exchanges => all.OfType<ExchangeRecord>();

    public IEnumerable<BindingRecord> Bindings => all.OfType<BindingRecord>();

    public IEnumerable<PolicyRecord> Policies => all.OfType<PolicyRecord>();

    /// <summary>Decodes the definitions of a restore point. The caller may change them.</summary>
    public static Definitions Of(RestorePoint point) =>
        new([.. point.Definitions.Select(value => MessageKinds.Decode((sbyte)value.Span[0], value.Span[1..])).OfType<IMessage>()]);

    /// <summary>Reads all definitions that the cluster has confirmed to clients. Throws <see cref="RetryLaterException"/>.</summary>
    public static async Task<Definitions> ReadAsync(BackupContext node)
    {
        if (await FindTopologyAsync(node) is not { } topology)
            return new([]);
        var queues = topology.Queues.FindAll(queue => queue is { IsInMemory: false, Record: { Node: < 0, Connection.IsZero: true } });
        var exchanges = topology.Destinations.OfType<AmqpExchange>().ToList();
        return new([
            .. exchanges.Select(exchange => exchange.Record),
            .. queues.Select(queue => queue.Record),
            .. queues.Concat<Destination>(exchanges).SelectMany(topology.BindingsTo, (_, binding) => binding.Record),
            .. topology.Policies.Select(policy => policy.Record),
        ]);
    }

    /// <summary>
    /// Returns the up-to-date topology cache, as <see cref="OpenTopologyAsync"/> does, or null if the cluster does not use AMQP.
    /// </summary>
    public static async Task<TopologyCache?> FindTopologyAsync(BackupContext node) =>
        node.Image.FindTopic(SystemTopic.AmqpTopology.Name) is null ? null : await OpenTopologyAsync(node);

    /// <summary>Returns this node's topology cache once it is up to date. Throws <see cref="RetryLaterException"/>.</summary>
    public static async Task<TopologyCache> OpenTopologyAsync(BackupContext node) =>
        (await node.RequireQueueService().OpenFrontendAsync())?.Topology is { HasLease: true } topology
            ? topology
            : throw new RetryLaterException($"the leader of {SystemTopic.AmqpTopology.Name} does not respond");

    public List<ReadOnlyMemory<byte>> Encode() => all.ConvertAll(one => Topology.RecordOf(Uuid.Zero, one).Value!.Value);
}
