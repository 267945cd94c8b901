using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.StateMachines;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The exchanges, queues and bindings of all virtual hosts, built from <c>__amqp_topology</c>. A record's key is an object id, and its
/// value is a type id followed by the object. Bindings reference their source and destination by id, and are inactive if either is missing.
/// Record order after compaction therefore does not matter, and one tombstone deletes an object regardless of its bindings. Not
/// thread-safe.
/// </summary>
/// <param name="routes">Whether to maintain a <see cref="RoutingTable"/>, which the topology leader's state machine does not need.</param>
internal sealed class Topology(bool routes = false)
{
    private readonly Dictionary<Uuid, Destination> _destinations = [];
    private readonly Dictionary<(string VirtualHost, string Name), AmqpExchange> _exchanges = [];
    private readonly Dictionary<(string VirtualHost, string Name), AmqpQueue> _queues = [];
    private readonly Dictionary<Uuid, AmqpBinding> _bindings = [];
    private readonly Dictionary<(Uuid, Uuid, string, string), AmqpBinding> _byIdentity = [];
    private readonly Dictionary<Uuid, AmqpPolicy> _policies = [];
    private readonly Dictionary<Principal, long> _bytesByUser = [];

    /// <summary>The routing table under construction, which may reflect a partly applied record.</summary>
    private RoutingTable? _nextRoutes = routes ? RoutingTable.Empty : null;
    private volatile RoutingTable _routes = RoutingTable.Empty;
    private long _lastSerial;

    /// <summary>The routing table as of the last applied record. Readable from any thread.</summary>
    public RoutingTable Routes => _routes;

    public SetsByKey<Uuid, AmqpBinding> BindingsFrom { get; } = new();

    public SetsByKey<Uuid, AmqpBinding> BindingsTo { get; } = new();

    public int Count => _destinations.Count + _bindings.Count;

    public long MemoryBytes { get; private set; }

    public IEnumerable<AmqpExchange> Exchanges => _exchanges.Values;

    /// <summary>All queues, in any lifecycle phase.</summary>
    public IEnumerable<AmqpQueue> Queues => _queues.Values;

    public IEnumerable<AmqpPolicy> Policies => _policies.Values;

    /// <summary>The virtual hosts in which an operator policy limits queue lengths, with duplicates.</summary>
    public IEnumerable<string> LimitedHosts =>
        Policies
            .Where(policy => policy.Record.IsOperator && QueueOptions.LengthLimitOf(policy) is not null)
            .Select(policy => policy.Record.VirtualHost);

    /// <summary>A counter that increases with each policy change.</summary>
    public long PolicyChanges { get; private set; }

    /// <summary>Encodes a topology object as a state record.</summary>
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
    /// Returns whether an owner's share of the memory limit allows another object. Without an authorizer there are no owners.
    /// </summary>
    public bool HasRoom(string owner, long limitBytes) =>
        Caller.TryParse(owner)?.Principal is { } user
            ? MemoryBudget.RoomOf(_bytesByUser.GetValueOrDefault(user), limitBytes - MemoryBytes) >= 0
            : MemoryBytes <= limitBytes;

    /// <summary>Returns the part of a pool for definitions. The rest is for channels, without which no client could delete any.</summary>
    public static long ShareOf(long poolBytes) => poolBytes / 8 * 7;

    public Destination? Find(Uuid id) => _destinations.GetValueOrDefault(id);

    public AmqpExchange? FindExchange(string virtualHost, string name) => _exchanges.GetValueOrDefault((virtualHost, name));

    /// <summary>Returns a queue in any lifecycle phase, or null.</summary>
    public AmqpQueue? FindQueue(string virtualHost, string name) => _queues.GetValueOrDefault((virtualHost, name));

    public AmqpBinding? FindBinding(Uuid id) => _bindings.GetValueOrDefault(id);

    public AmqpBinding? FindBinding(BindingRecord like) => _byIdentity.GetValueOrDefault(new AmqpBinding(like).Identity);

    /// <summary>Applies a record, and returns the exchange or queue that it replaces or deletes, if any.</summary>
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
                Link(new AmqpBinding(record) { Serial = ++_lastSerial });
                break;
        }

        // An exchange that was only replaced keeps its index.
        if (former is not null && Find(id) is null)
            _nextRoutes = _nextRoutes?.Without(former);
        _routes = _nextRoutes ?? _routes;
        return former;
    }

    private void Link<T>(T destination, Dictionary<(string, string), T> byName)
        where T : Destination
    {
        _destinations[destination.Id] = byName[(destination.VirtualHost, destination.Name)] = destination;
        Charge(destination.Declarer, destination.MemoryBytes);
        if (_policies.Count > 0)
            destination.Follow([.. Policies.Where(policy => policy.Matches(destination))]);
        UpdateRoutes(destination);
    }

    private void UpdateRoutes(Destination destination) => _nextRoutes = _nextRoutes?.With(destination, BindingsFrom[destination.Id]);

    private void Charge(string owner, long bytes)
    {
        MemoryBytes += bytes;
        if (Caller.TryParse(owner)?.Principal is not { } user)
            return;
        _bytesByUser.Remove(user, out var former);
        if (former + bytes != 0)
            _bytesByUser.Add(user, former + bytes);
    }

    private void Link(AmqpPolicy policy)
    {
        _policies.Add(policy.Record.Id, policy);
        foreach (var destination in _destinations.Values.Where(policy.Matches))
        {
            destination.Follow([.. destination.MatchingPolicies, policy]);
            UpdateRoutes(destination);
        }

        Charge(policy.Record.Owner, policy.MemoryBytes);
        PolicyChanges++;
    }

    private void Unlink(AmqpPolicy policy)
    {
        foreach (var destination in _destinations.Values.Where(destination => destination.MatchingPolicies.Contains(policy)))
        {
            destination.Follow([.. destination.MatchingPolicies.Where(other => other != policy)]);
            UpdateRoutes(destination);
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
        Charge(destination.Declarer, -destination.MemoryBytes);
    }

    private void Link(AmqpBinding binding)
    {
        _bindings[binding.Record.Id] = _byIdentity[binding.Identity] = binding;
        BindingsFrom.Add(binding.Record.Source, binding);
        BindingsTo.Add(binding.Record.Target, binding);
        _nextRoutes = _nextRoutes?.With(binding);
        Charge(binding.Record.Owner, binding.MemoryBytes);
    }

    private void Unlink(AmqpBinding binding)
    {
        _byIdentity.Remove(binding.Identity);
        BindingsFrom.Remove(binding.Record.Source, binding);
        BindingsTo.Remove(binding.Record.Target, binding);
        _nextRoutes = _nextRoutes?.Without(binding);
        Charge(binding.Record.Owner, -binding.MemoryBytes);
    }
}
