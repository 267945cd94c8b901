using LogCluster.Backup.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.Backup.Restoring;

/// <summary>The AMQP definitions of a restore point as a graph, with the policies applied. Immutable.</summary>
internal sealed class SavedTopology
{
    private readonly Dictionary<Uuid, Destination> _byId;
    private readonly ILookup<(string VirtualHost, string? Name), Destination> _byName;
    private readonly ILookup<(string VirtualHost, string? Name), AmqpExchange> _byAlternate;

    public SavedTopology(Definitions definitions)
    {
        var policies = definitions.Policies.ToLookup(one => one.VirtualHost, one => new AmqpPolicy(one), StringComparer.Ordinal);
        Exchanges = [.. definitions.Exchanges.Select(one => new AmqpExchange(one))];
        _byId = Exchanges.Concat<Destination>(definitions.Queues.Select(one => new AmqpQueue(one))).ToDictionary(one => one.Id);
        foreach (var destination in _byId.Values)
            destination.Follow([.. policies[destination.VirtualHost].Where(policy => policy.Matches(destination))]);
        _byName = _byId.Values.ToLookup(one => (one.VirtualHost, (string?)one.Name));
        _byAlternate = Exchanges.ToLookup(one => (one.VirtualHost, one.Alternate));
        var bindings = definitions.Bindings.Where(one => _byId.ContainsKey(one.Source) && _byId.ContainsKey(one.Target)).ToList();
        (BindingsFrom, BindingsTo) = (bindings.ToLookup(one => one.Source), bindings.ToLookup(one => one.Target));
        DelayQueues = definitions.Queues.Where(one => one.DelayTopic.Length > 0).ToLookup(one => one.VirtualHost, StringComparer.Ordinal);
    }

    public List<AmqpExchange> Exchanges { get; }

    public ILookup<Uuid, BindingRecord> BindingsFrom { get; }

    public ILookup<Uuid, BindingRecord> BindingsTo { get; }

    /// <summary>The delay queues of each virtual host, including restored copies.</summary>
    public ILookup<string, QueueRecord> DelayQueues { get; }

    public Destination this[Uuid id] => _byId[id];

    public IEnumerable<T> Named<T>(string virtualHost, string? name)
        where T : Destination => _byName[(virtualHost, name)].OfType<T>();

    /// <summary>Returns a queue, and the exchanges from which bindings or alternate exchanges lead to it.</summary>
    public List<Destination> UpstreamOf(QueueRecord queue) =>
        Reach([this[queue.Id]], next =>
            BindingsTo[next.Id]
                .Select(binding => this[binding.Source])
                .Concat(next is AmqpExchange ? _byAlternate[(next.VirtualHost, next.Name)] : [])
        );

    /// <summary>Returns the exchanges and queues that the dead letters of a queue may reach, except its automatic NAME.DLQ.</summary>
    public List<Destination> DeadLetterRouteOf(QueueRecord queue)
    {
        var options = ((AmqpQueue)this[queue.Id]).Options;
        if (options.DeadLetterExchange is "")
            return options.OwnDeadLetterQueue is null ? [.. Named<AmqpQueue>(queue.VirtualHost, options.DeadLetterKey)] : [];
        return RouteFrom(queue.VirtualHost, options.DeadLetterExchange, options.DeadLetterKey);
    }

    /// <summary>Returns the exchanges and queues that receive the messages which an exchange cannot route.</summary>
    public List<Destination> AlternateRouteOf(AmqpExchange exchange) => RouteFrom(exchange.VirtualHost, exchange.Alternate, key: null);

    private List<Destination> RouteFrom(string virtualHost, string? exchange, string? key) =>
        Reach(Named<AmqpExchange>(virtualHost, exchange), next =>
            BindingsFrom[next.Id]
                .Where(binding => next is not AmqpExchange { Record.Type: "direct" } || (key ?? binding.Key) == binding.Key)
                .Select(binding => this[binding.Target])
                .Concat(Named<AmqpExchange>(next.VirtualHost, (next as AmqpExchange)?.Alternate))
        );

    private static List<Destination> Reach(IEnumerable<Destination> first, Func<Destination, IEnumerable<Destination>> neighborsOf)
    {
        var reached = first.ToList();
        var seen = reached.ToHashSet();
        for (var index = 0; index < reached.Count; index++)
            reached.AddRange(neighborsOf(reached[index]).Where(seen.Add));
        return reached;
    }
}
