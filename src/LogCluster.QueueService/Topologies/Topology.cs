using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Messaging.Routing;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Messages;
using LogCluster.StateMachines;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The exchanges, queues and bindings of all virtual hosts: a function of the records of <c>__amqp_topology</c>. The key of a record is the
/// id of its object, and the value a kind and the object. Bindings name their ends by id, and one whose end is missing leads nowhere. So
/// compaction may leave the records in any order, and one tombstone deletes an object with any number of bindings. Not thread-safe.
/// </summary>
internal sealed class Topology
{
    private readonly Dictionary<Uuid, Destination> _destinations = [];
    private readonly Dictionary<(string VirtualHost, string Name), AmqpExchange> _exchanges = [];
    private readonly Dictionary<(string VirtualHost, string Name), AmqpQueue> _queues = [];
    private readonly Dictionary<Uuid, AmqpBinding> _bindings = [];
    private readonly Dictionary<(Uuid, Uuid, string, string), AmqpBinding> _byIdentity = [];
    private readonly Dictionary<Uuid, AmqpPolicy> _policies = [];

    /// <summary>By exchange. The first message builds an index, so a copy that routes nothing has none.</summary>
    private readonly Dictionary<Uuid, IBindingIndex> _indexes = [];

    private readonly Dictionary<Principal, long> _bytesByUser = [];

    public SetsByKey<Uuid, AmqpBinding> BindingsFrom { get; } = new();

    public SetsByKey<Uuid, AmqpBinding> BindingsTo { get; } = new();

    public int Count => _destinations.Count + _bindings.Count;

    public long MemoryBytes { get; private set; }

    public IEnumerable<AmqpExchange> Exchanges => _exchanges.Values;

    /// <summary>In every phase.</summary>
    public IEnumerable<AmqpQueue> Queues => _queues.Values;

    public IEnumerable<AmqpPolicy> Policies => _policies.Values;

    /// <summary>Rises with each change of a policy.</summary>
    public long PolicyChanges { get; private set; }

    /// <param name="value">Null deletes the object.</param>
    public static StateRecord RecordOf(Uuid id, IMessage? value)
    {
        var key = new byte[Uuid.SizeBytes];
        id.Write(key);
        if (value is null)
            return new(key, null);
        var (kind, bytes) = MessageKinds.Encode(value);
        return new(key, (byte[])[(byte)kind, .. bytes]);
    }

    /// <summary>
    /// Whether an owner may add something, within its share of so much memory. Without an authorizer there are no owners.
    /// </summary>
    public bool HasRoom(string owner, long limitBytes) =>
        Caller.TryParse(owner)?.Principal is { } user
            ? MemoryBudget.RoomOf(_bytesByUser.GetValueOrDefault(user), limitBytes - MemoryBytes) >= 0
            : MemoryBytes <= limitBytes;

    public Destination? Find(Uuid id) => _destinations.GetValueOrDefault(id);

    public AmqpExchange? FindExchange(string virtualHost, string name) => _exchanges.GetValueOrDefault((virtualHost, name));

    /// <summary>In any phase.</summary>
    public AmqpQueue? FindQueue(string virtualHost, string name) => _queues.GetValueOrDefault((virtualHost, name));

    public AmqpBinding? FindBinding(Uuid id) => _bindings.GetValueOrDefault(id);

    public AmqpBinding? FindBinding(BindingRecord like) => _byIdentity.GetValueOrDefault(new AmqpBinding(like).Identity);

    /// <summary>Returns the exchange or queue that the record replaces or deletes.</summary>
    /// <param name="value">Empty for a tombstone. A kind that this version does not know is skipped.</param>
    public Destination? Apply(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        if (key.Length != Uuid.SizeBytes)
            return null;
        var id = Uuid.Read(key);
        if (_bindings.Remove(id, out var binding))
            Unlink(binding);
        if (_destinations.Remove(id, out var former))
            Unlink(former);
        if (_policies.Remove(id, out var policy))
            Unlink(policy);
        switch (value.IsEmpty ? null : MessageKinds.Decode((sbyte)value[0], value[1..]))
        {
            case ExchangeRecord exchange:
                Link(new AmqpExchange(exchange), _exchanges);
                break;
            case QueueRecord queue:
                Link(new AmqpQueue(queue), _queues);
                break;
            case PolicyRecord record:
                Link(new AmqpPolicy(record));
                break;
            case BindingRecord record:
                Link(new AmqpBinding(record));
                break;
        }

        return former;
    }

    /// <summary>Adds the queues that a message reaches, each one once. Each exchange is visited once too, so circles end.</summary>
    /// <returns>A target whose way was closed because its maker has lost a right; null if there was none.</returns>
    public Destination? Route(
        AmqpExchange first,
        List<string> keys,
        MessageProperties properties,
        Authorizer authorizer,
        List<AmqpQueue> queues
    )
    {
        HashSet<Destination> visited = [first];
        List<AmqpExchange> exchanges = [first];
        List<AmqpBinding> matches = [];
        Destination? denied = null;
        for (var i = 0; i < exchanges.Count; i++)
        {
            var exchange = exchanges[i];
            if (exchange.DelayQueue is { } name && DelayedExchanges.DelayMsOf(properties) > 0)
            {
                if (FindQueue(exchange.VirtualHost, name) is { Phase: QueuePhase.Ready } delayQueue)
                    queues.Add(delayQueue);
                continue;
            }

            matches.Clear();
            IndexOf(exchange).Match(keys, properties, matches);
            var hasWay = false;
            foreach (var binding in matches)
                hasWay |= TryVisit(exchange, Find(binding.Record.Target), binding.Owner);
            if (!hasWay && exchange.Alternate is { } alternate)
                TryVisit(exchange, FindExchange(exchange.VirtualHost, alternate), exchange.Owner);
        }

        return denied;

        bool TryVisit(AmqpExchange source, Destination? target, RouteOwner owner)
        {
            if (target is null or AmqpQueue { Phase: not QueuePhase.Ready })
                return false;
            if (!owner.MayRoute(authorizer, source, target))
            {
                denied = target;
                return false;
            }

            if (!visited.Add(target))
                return true;
            if (target is AmqpQueue queue)
                queues.Add(queue);
            else
                exchanges.Add((AmqpExchange)target);
            return true;
        }
    }

    private IBindingIndex IndexOf(AmqpExchange exchange)
    {
        if (_indexes.TryGetValue(exchange.Id, out var index))
            return index;
        index = IBindingIndex.For(exchange.Record.Type, exchange.Arguments)
            ?? throw AmqpException.Precondition($"this node is too old for the type of {exchange}");
        foreach (var binding in BindingsFrom[exchange.Id])
            index.Add(binding);
        return _indexes[exchange.Id] = index;
    }

    private void Link<T>(T destination, Dictionary<(string, string), T> byName)
        where T : Destination
    {
        _destinations[destination.Id] = byName[(destination.VirtualHost, destination.Name)] = destination;
        Charge(destination.Declarer, destination.MemoryBytes);
        ChoosePolicy(destination);
    }

    private void Charge(string owner, long bytes)
    {
        MemoryBytes += bytes;
        if (Caller.TryParse(owner)?.Principal is not { } user)
            return;
        _bytesByUser.Remove(user, out var former);
        if (former + bytes != 0)
            _bytesByUser.Add(user, former + bytes);
    }

    private void ChoosePolicy(Destination destination)
    {
        foreach (var policy in Policies.Where(policy => policy.Claims(destination)))
            destination.Follow(policy);
    }

    private void Link(AmqpPolicy policy)
    {
        _policies.Add(policy.Record.Id, policy);
        foreach (var destination in _destinations.Values.Where(policy.Claims))
            destination.Follow(policy);
        Charge(policy.Record.Owner, policy.MemoryBytes);
        PolicyChanges++;
    }

    private void Unlink(AmqpPolicy policy)
    {
        foreach (var destination in _destinations.Values.Where(destination => destination.Policy == policy))
        {
            destination.Follow(null);
            ChoosePolicy(destination);
        }

        Charge(policy.Record.Owner, -policy.MemoryBytes);
        PolicyChanges++;
    }

    private void Unlink(Destination destination)
    {
        var name = (destination.VirtualHost, destination.Name);
        if (destination is AmqpQueue)
            _queues.Remove(name);
        else
            _exchanges.Remove(name);
        _indexes.Remove(destination.Id);
        Charge(destination.Declarer, -destination.MemoryBytes);
    }

    private void Link(AmqpBinding binding)
    {
        _bindings[binding.Record.Id] = _byIdentity[binding.Identity] = binding;
        BindingsFrom.Add(binding.Record.Source, binding);
        BindingsTo.Add(binding.Record.Target, binding);
        _indexes.GetValueOrDefault(binding.Record.Source)?.Add(binding);
        Charge(binding.Record.Owner, binding.MemoryBytes);
    }

    private void Unlink(AmqpBinding binding)
    {
        _byIdentity.Remove(binding.Identity);
        BindingsFrom.Remove(binding.Record.Source, binding);
        BindingsTo.Remove(binding.Record.Target, binding);
        _indexes.GetValueOrDefault(binding.Record.Source)?.Remove(binding);
        Charge(binding.Record.Owner, -binding.MemoryBytes);
    }
}
