namespace LogCluster.Admin.Moves.Planning;

/// <summary>
/// Evens out how many partitions each broker leads, by changing the order of their replicas. That copies nothing. If the busiest broker
/// shares no partition with an idle one, the leadership of other partitions shifts along a chain of brokers. Used once.
/// </summary>
internal sealed class LeaderBalance
{
    private readonly Placement _placement;
    private readonly SortedDictionary<int, int> _led = [];

    /// <summary>The partitions indexed by pair of leader and follower broker.</summary>
    private readonly SortedDictionary<(int Leader, int Other), HashSet<int>> _shared = [];

    /// <summary>Prepares leader balancing for a placement.</summary>
    /// <param name="partitions">Those whose leader may change.</param>
    public LeaderBalance(Placement placement, IEnumerable<int> partitions)
    {
        _placement = placement;
        foreach (var taker in placement.Takers)
            _led[taker.Broker.Id] = 0;
        for (var partition = 0; partition < placement.PartitionCount; partition++)
        {
            if (placement.ReplicasOf(partition) is [var leader, ..] && _led.TryGetValue(leader, out var count))
                _led[leader] = count + 1;
        }

        foreach (var partition in partitions)
        {
            foreach (var (key, shared) in SharedOf(partition))
                shared.Add(partition);
        }
    }

    public void Even()
    {
        while (FindChain() is { } chain)
        {
            for (var i = 1; i < chain.Count; i++)
                Shift(chain[i - 1], chain[i]);
        }
    }

    /// <summary>
    /// Finds the shortest chain of leadership transfers from a broker to another that leads at least two fewer partitions; null if none
    /// exists.
    /// </summary>
    private List<int>? FindChain() =>
        _led.OrderByDescending(broker => broker.Value).Select(broker => FindChain(broker.Key)).FirstOrDefault(chain => chain is not null);

    private List<int>? FindChain(int start)
    {
        var previous = new SortedDictionary<int, int> { [start] = start };
        var next = new Queue<int>([start]);
        while (next.TryDequeue(out var broker))
        {
            if (_led[broker] <= _led[start] - 2)
                return ChainTo(broker, previous);
            foreach (
                var other in _led.Keys.Where(other =>
                    !previous.ContainsKey(other) && _shared.TryGetValue((broker, other), out var shared) && shared.Count > 0
                )
            )
            {
                previous[other] = broker;
                next.Enqueue(other);
            }
        }

        return null;
    }

    private static List<int> ChainTo(int end, SortedDictionary<int, int> previous)
    {
        var chain = new List<int> { end };
        while (previous[chain[^1]] != chain[^1])
            chain.Add(previous[chain[^1]]);
        chain.Reverse();
        return chain;
    }

    private void Shift(int from, int to)
    {
        var partition = _shared[(from, to)].First();
        foreach (var (_, shared) in SharedOf(partition))
            shared.Remove(partition);
        _placement.Promote(partition, to);
        foreach (var (_, shared) in SharedOf(partition))
            shared.Add(partition);
        _led[from]--;
        _led[to]++;
    }

    /// <summary>
    /// Returns the <c>_shared</c> entries for a partition's leader and each follower. Skips brokers that may not receive replicas, because
    /// they may not become leaders either.
    /// </summary>
    private IEnumerable<((int Leader, int Other) Key, HashSet<int> Shared)> SharedOf(int partition)
    {
        var replicas = _placement.ReplicasOf(partition);
        foreach (var other in replicas.Skip(1).Where(_led.ContainsKey))
        {
            var key = (replicas[0], other);
            if (!_shared.TryGetValue(key, out var shared))
                _shared[key] = shared = [];
            yield return (key, shared);
        }
    }
}
