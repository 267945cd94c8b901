namespace LogCluster.Simulation.Consumers;

/// <summary>Checks the guarantees of one group: a partition has one owner at a time, and no commit is lost or rewound.</summary>
internal sealed class OwnershipLedger(SimulatedWorld world)
{
    private readonly Dictionary<int, Incarnation> _owners = [];
    private readonly Dictionary<int, (long Offset, Incarnation By)> _committed = [];

    /// <summary>A commit without a clear response may take effect at any later time.</summary>
    private readonly HashSet<long> _inDoubt = [];
    private long _lastOffset;

    public int AssignmentCount { get; private set; }

    public int CommitCount { get; private set; }

    public void OnAssigned(Incarnation member, int partition)
    {
        if (
            _owners.GetValueOrDefault(partition) is { } other
            && other != member
            && other.Owned.Contains(partition)
            && world.Now < other.LeaseEnd
        )
            throw world.Fail($"{member.Id} got partition {partition}, which {other.Id} still owns");
        _owners[partition] = member;
        AssignmentCount++;
    }

    /// <summary>Returns an offset above all earlier ones.</summary>
    public long BeginCommit()
    {
        _inDoubt.Add(++_lastOffset);
        return _lastOffset;
    }

    public void OnCommitted(Incarnation member, int partition, long offset)
    {
        _inDoubt.Remove(offset);
        if (offset > CommittedOf(partition))
            _committed[partition] = (offset, member);
        CommitCount++;
    }

    public long CommittedOf(int partition) => _committed.TryGetValue(partition, out var last) ? last.Offset : -1;

    /// <summary>Another member has owned the partition and committed, since this offset was committed.</summary>
    public bool IsOvertaken(Incarnation member, int partition, long offset) =>
        _committed.TryGetValue(partition, out var last) && last.By != member && last.Offset > offset;

    /// <param name="committed">The committed offset when the fetch was sent.</param>
    public void OnFetched(int partition, long offset, long committed)
    {
        if (offset > _lastOffset || (offset < committed && !_inDoubt.Contains(offset)))
            throw world.Fail($"partition {partition} has the committed offset {offset} after {committed} was acknowledged");
    }
}

/// <summary>A consumer from one join until it stops or is fenced.</summary>
internal sealed class Incarnation(string id)
{
    public string Id { get; set; } = id;

    public int Epoch { get; set; }

    public SortedSet<int> Owned { get; } = [];

    /// <summary>No correct coordinator fences the member before this time.</summary>
    public TimeSpan LeaseEnd { get; set; }
}
