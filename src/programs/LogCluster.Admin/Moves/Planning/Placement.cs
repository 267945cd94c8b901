namespace LogCluster.Admin.Moves.Planning;

/// <summary>
/// The mutable replica assignment and broker loads used during planning. Partitions are identified by their index in the layout.
/// </summary>
internal sealed class Placement
{
    /// <summary>The minimum difference between two brokers that justifies a change, as a fraction of their average load.</summary>
    public const double UnevenShareMin = 0.2;

    /// <summary>The minimum difference in bytes between two disks that justifies moving replicas.</summary>
    private const long UnevenBytesMin = 1_000_000_000;

    private readonly ClusterLayout _layout;
    private readonly int[][] _replicas;
    private readonly SortedDictionary<int, BrokerLoad> _loads = [];

    /// <summary>Creates a mutable placement from the cluster layout.</summary>
    /// <param name="takesReplicas">The brokers that may get replicas.</param>
    public Placement(ClusterLayout layout, Func<BrokerPlace, bool> takesReplicas)
    {
        _layout = layout;
        _replicas = [.. layout.Partitions.Select(partition => partition.Replicas.ToArray())];
        foreach (var broker in layout.Brokers)
            _loads[broker.Id] = new BrokerLoad(broker);
        for (var partition = 0; partition < _replicas.Length; partition++)
        {
            foreach (var load in _replicas[partition].Where(_loads.ContainsKey).Select(id => _loads[id]))
                load.Add(partition, layout.Partitions[partition]);
        }

        Takers = [.. layout.Brokers.Where(takesReplicas).OrderBy(broker => broker.Id).Select(broker => _loads[broker.Id])];
    }

    /// <summary>The brokers that may get replicas, in the order of their ids.</summary>
    public IReadOnlyList<BrokerLoad> Takers { get; }

    public int PartitionCount => _replicas.Length;

    public PartitionReplicas Partition(int partition) => _layout.Partitions[partition];

    public IReadOnlyList<int> ReplicasOf(int partition) => _replicas[partition];

    /// <summary>Returns the load of a broker; null if it is not registered.</summary>
    public BrokerLoad? FindLoad(int broker) => _loads.GetValueOrDefault(broker);

    /// <summary>Counts a partition's replicas in a rack, excluding the broker <c>without</c>.</summary>
    public int CountInRack(int partition, string rack, int without) =>
        _replicas[partition].Count(id => id != without && _loads.TryGetValue(id, out var load) && load.Broker.Rack == rack);

    /// <summary>Returns whether a replica may move between two brokers. A partition without a leader cannot be copied.</summary>
    public bool MayMove(int partition, BrokerLoad from, BrokerLoad to) =>
        Partition(partition).HasLeader
        && !to.Partitions.Contains(partition)
        && (
            from.Broker.Rack == to.Broker.Rack
            || CountInRack(partition, to.Broker.Rack, from.Broker.Id) <= CountInRack(partition, from.Broker.Rack, from.Broker.Id)
        );

    /// <summary>Returns whether a difference in bytes between two disks justifies moving replicas.</summary>
    public bool IsUneven(long gapBytes) => gapBytes >= Math.Max(UnevenBytesMin, UnevenShareMin * Takers.Average(taker => taker.Bytes));

    /// <summary>Chooses the broker for a new replica: the least loaded one in the least used rack.</summary>
    /// <param name="leaving">A broker whose replica does not count.</param>
    public BrokerLoad BestTakerOf(int partition, int leaving) =>
        Takers
            .Where(taker => !taker.Partitions.Contains(partition))
            .MinBy(taker =>
                (
                    CountInRack(partition, taker.Broker.Rack, leaving),
                    taker.Partitions.Count,
                    taker.CountOf(Partition(partition).Id.Topic),
                    taker.Broker.Id
                )
            )!;

    public void Add(int partition, BrokerLoad to)
    {
        _replicas[partition] = [.. _replicas[partition], to.Broker.Id];
        to.Add(partition, _layout.Partitions[partition]);
    }

    public void Remove(int partition, int from)
    {
        _replicas[partition] = Array.FindAll(_replicas[partition], id => id != from);
        if (_loads.TryGetValue(from, out var load))
            load.Remove(partition, _layout.Partitions[partition]);
    }

    /// <summary>Moves a replica to another broker, which also inherits any preferred leadership.</summary>
    public void Replace(int partition, int from, BrokerLoad to)
    {
        var replicas = _replicas[partition];
        replicas[Array.IndexOf(replicas, from)] = to.Broker.Id;
        if (_loads.TryGetValue(from, out var load))
            load.Remove(partition, _layout.Partitions[partition]);
        to.Add(partition, _layout.Partitions[partition]);
    }

    /// <summary>Makes another replica the preferred leader.</summary>
    public void Promote(int partition, int leader)
    {
        var replicas = _replicas[partition];
        var place = Array.IndexOf(replicas, leader);
        (replicas[0], replicas[place]) = (replicas[place], replicas[0]);
    }

    public IReadOnlyList<ReplicaMove> Moves() =>
        [
            .. _layout
                .Partitions.Select((partition, at) => new ReplicaMove(partition, _replicas[at]))
                .Where(move => !move.Target.SequenceEqual(move.Partition.Replicas)),
        ];
}

/// <summary>The replicas of one broker in a <see cref="Placement"/>.</summary>
internal sealed class BrokerLoad(BrokerPlace broker)
{
    private readonly HashSet<int> _partitions = [];
    private readonly SortedDictionary<string, int> _countByTopic = new(StringComparer.Ordinal);

    public BrokerPlace Broker => broker;

    public IReadOnlySet<int> Partitions => _partitions;

    public long Bytes { get; private set; }

    /// <summary>The bytes/s that the broker writes, as a leader or as a follower.</summary>
    public long BytesPerSecond { get; private set; }

    public int CountOf(string topic) => _countByTopic.GetValueOrDefault(topic);

    public void Add(int partition, PartitionReplicas replicas)
    {
        _partitions.Add(partition);
        _countByTopic[replicas.Id.Topic] = CountOf(replicas.Id.Topic) + 1;
        Bytes += replicas.Bytes;
        BytesPerSecond += replicas.BytesPerSecond;
    }

    public void Remove(int partition, PartitionReplicas replicas)
    {
        _partitions.Remove(partition);
        _countByTopic[replicas.Id.Topic] = CountOf(replicas.Id.Topic) - 1;
        Bytes -= replicas.Bytes;
        BytesPerSecond -= replicas.BytesPerSecond;
    }
}
