namespace LogCluster.Rules.Diagnosis;

/// <summary>The health of a group: its worst partition status, or a membership problem. Immutable.</summary>
/// <param name="Partitions">The status of each partition, worst first.</param>
public sealed record GroupStatus(GroupSample Sample, Condition Condition, IReadOnlyList<PartitionStatus> Partitions)
{
    /// <summary>The client that keeps joining, or the members that a rebalance waits for; empty for none.</summary>
    public string Culprit { get; init; } = "";

    public int JoinCount { get; init; }

    /// <summary>The time of the first repeated join by <c>Culprit</c>, or the start of the rebalance that waits for it.</summary>
    public long SinceMs { get; init; }

    public bool IsProblem => Condition >= Condition.OpenTransaction;
}

/// <summary>The health of a group in one partition. Immutable.</summary>
/// <param name="Member">The member assigned to the partition; null if there is none.</param>
public sealed record PartitionStatus(PartitionSample Sample, Condition Condition, MemberSample? Member)
{
    /// <summary>The time at which the group was first observed at its current position; null if it has no lag.</summary>
    public long? StillSinceMs { get; init; }

    /// <summary>The group's read throughput in records/s; null unless the group is lagging and making progress.</summary>
    public double? ReadPerSecond { get; init; }

    public double? WrittenPerSecond { get; init; }

    public long LostCount { get; init; }

    /// <summary>The estimated seconds until the group catches up; null unless it reads faster than producers write.</summary>
    public double? SecondsLeft => ReadPerSecond > WrittenPerSecond ? Sample.Lag.Records / (ReadPerSecond - WrittenPerSecond) : null;
}

/// <summary>The possible group statuses, in order of increasing urgency. Their names appear in metrics and in JSON.</summary>
public enum Condition
{
    /// <summary>No member reads, and the lag is not known to grow.</summary>
    Stopped,
    Healthy,

    /// <summary>The group has more members than partitions.</summary>
    IdleMembers,

    /// <summary>The group waits on purpose, as in a retry topic.</summary>
    Waiting,

    /// <summary>Old records are unread, but it is too early to say why.</summary>
    Behind,
    CatchingUp,

    /// <summary>The status cannot be determined, because a partition leader is not responding.</summary>
    Unknown,
    Held,

    /// <summary>An open transaction blocks the group. This is the least urgent condition that counts as a problem.</summary>
    OpenTransaction,
    TooSlow,

    /// <summary>The group cannot keep up with a partition that receives far more records than the others.</summary>
    Skewed,

    /// <summary>The lag is growing, and the group has no members.</summary>
    NoMembers,
    Stuck,

    /// <summary>The next record is only in tiered storage, which the leader cannot read.</summary>
    WaitsForBucket,

    /// <summary>The group rebalances repeatedly, or a rebalance does not finish.</summary>
    Rebalancing,

    /// <summary>Members rejoin repeatedly without advancing past the same offset.</summary>
    Crashing,

    /// <summary>Retention is about to delete unread records.</summary>
    Expiring,
    BeyondEnd,
    LostRecords,
}
