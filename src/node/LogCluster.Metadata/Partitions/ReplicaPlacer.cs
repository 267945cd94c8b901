using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Partitions;

/// <summary>
/// Places the replicas of new partitions (KIP-36), round-robin across racks and across each rack's brokers. Each partition starts one rack
/// and one broker later, which spreads leaders and replicas evenly. Unfenced brokers come first, and only they become leaders. After each
/// has led once, the order is shuffled to vary which brokers share partitions. A broker that is shutting down, or whose directories are all
/// cordoned, gets no replicas.
/// </summary>
internal sealed class ReplicaPlacer
{
    private readonly Random _random;
    private readonly List<RackBrokers> _racks;
    private readonly int _unfencedCount;
    private readonly int _brokerCount;
    private int _firstRack;
    private int _round;

    /// <param name="defaultFactor">
    /// A default replication factor. If it requires the brokers that are shutting down, they get replicas as fenced brokers do, so that a
    /// rolling restart does not fail a topic creation.
    /// </param>
    public ReplicaPlacer(ClusterView view, Random random, int defaultFactor = 0)
    {
        _random = random;
        var brokers = view.Image.Brokers.Values.Where(broker => !IsCordoned(broker)).ToList();
        if (brokers.FindAll(broker => broker.IsFenced || !broker.IsInControlledShutdown) is var staying && staying.Count >= defaultFactor)
            brokers = staying;
        _racks =
        [
            .. brokers
                .GroupBy(broker => broker.Rack ?? "", StringComparer.Ordinal)
                .OrderBy(rack => rack.Key, StringComparer.Ordinal)
                .Select(rack => new RackBrokers(rack, view, random)),
        ];
        _brokerCount = brokers.Count;
        _unfencedCount = brokers.Count(broker => view.IsActive(broker.Id));
        _firstRack = _racks.Count > 0 ? random.Next(_racks.Count) : 0;
    }

    /// <summary>The number of brokers that may get a replica.</summary>
    public int BrokerCount => _brokerCount;

    /// <summary>Returns a Kafka-style error message if the brokers cannot satisfy a replication factor; otherwise null.</summary>
    public string? FaultOf(int factor)
    {
        if (factor <= 0)
            return $"Invalid replication factor {factor}: the replication factor must be positive.";
        if (_unfencedCount == 0)
            return "All brokers are currently fenced or have all their log directories cordoned.";
        return factor > _brokerCount
            ? $"The target replication factor of {factor} cannot be reached because only {_brokerCount} broker(s) are registered or "
                + "some brokers have all their log directories cordoned."
            : null;
    }

    /// <summary>Chooses the replicas for the next partition, leader first. The caller must first check <see cref="FaultOf"/>.</summary>
    public NodeId[] Place(int factor)
    {
        Invariant.Check(FaultOf(factor) is null);
        if (_round > 0 && _round % _unfencedCount == 0 && _unfencedCount > 1)
            Shuffle();
        foreach (var rack in _racks)
            rack.BeginPartition();
        var replicas = new NodeId[factor];
        var leading = Enumerable
            .Range(0, _racks.Count)
            .Select(i => (_firstRack + i) % _racks.Count)
            .First(rack => _racks[rack].HasUnfenced);
        replicas[0] = _racks[leading].NextUnfenced()!.Value;
        var at = leading;
        for (var placed = 1; placed < factor; )
        {
            at = (at + 1) % _racks.Count;
            if (_racks[at].Next() is { } next)
                replicas[placed++] = next;
        }

        _firstRack = (_firstRack + 1) % _racks.Count;
        _round++;
        return replicas;
    }

    public static bool IsCordoned(BrokerImage broker) =>
        !broker.LogDirectories.IsEmpty && broker.LogDirectories.All(directory => broker.CordonedLogDirectories.Contains(directory));

    private void Shuffle()
    {
        var racks = _racks.ToArray();
        _random.Shuffle(racks);
        _racks.Clear();
        _racks.AddRange(racks);
        foreach (var rack in _racks)
            rack.Shuffle();
    }
}

/// <summary>
/// Selects the brokers of one rack in round-robin order. Each partition starts one broker later than the previous partition.
/// </summary>
internal sealed class RackBrokers
{
    private readonly NodeId[] _unfenced;
    private readonly NodeId[] _fenced;
    private readonly Random _random;
    private int _first;
    private int _used;

    public RackBrokers(IEnumerable<BrokerImage> brokers, ClusterView view, Random random)
    {
        _random = random;
        var all = brokers.ToList();
        _unfenced = [.. all.Where(broker => view.IsActive(broker.Id)).Select(broker => broker.Id)];
        _fenced = [.. all.Where(broker => !view.IsActive(broker.Id)).Select(broker => broker.Id)];
        _first = random.Next(all.Count);
    }

    public bool HasUnfenced => _unfenced.Length > 0;

    public void BeginPartition() => _used = 0;

    /// <summary>The next unfenced broker for this partition; null when there is none left.</summary>
    public NodeId? NextUnfenced() => _used < _unfenced.Length ? Next() : null;

    /// <summary>The next broker, fenced ones last; null when the partition has used all of them.</summary>
    public NodeId? Next()
    {
        // Advances only when a partition uses this rack: a rack that is skipped keeps its place.
        if (_used == 0)
            _first = (_first + 1) % (_unfenced.Length + _fenced.Length);
        var position = _used++;
        if (position < _unfenced.Length)
            return _unfenced[(_first + position) % _unfenced.Length];
        position -= _unfenced.Length;
        return position < _fenced.Length ? _fenced[(_first + position) % _fenced.Length] : null;
    }

    public void Shuffle()
    {
        _random.Shuffle(_unfenced);
        _random.Shuffle(_fenced);
    }
}
