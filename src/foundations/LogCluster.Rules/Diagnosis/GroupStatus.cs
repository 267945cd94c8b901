namespace LogCluster.Rules.Diagnosis;

/// <summary>How a group is doing: the worst of its partitions, or a condition of its members. Immutable.</summary>
/// <param name="Partitions">Worst first.</param>
public sealed record GroupStatus(GroupSample Sample, Condition Condition, IReadOnlyList<PartitionStatus> Partitions)
{
    /// <summary>The client that keeps joining, or the members that a rebalance waits for; empty for none.</summary>
    public string Culprit { get; init; } = "";

    public int JoinCount { get; init; }

    /// <summary>The time of the first repeated join by <c>Culprit</c>, or the start of the rebalance that waits for it.</summary>
    public long SinceMs { get; init; }

    public bool IsProblem => Condition >= Condition.OpenTransaction;
}

/// <summary>How a group is doing in one partition. Immutable.</summary>
/// <param name="Member">Null if none reads it.</param>
public sealed record PartitionStatus(PartitionSample Sample, Condition Condition, MemberSample? Member)
{
    /// <summary>When the group was first seen at its position; null while it is not behind.</summary>
    public long? StillSinceMs { get; init; }

    /// <summary>The records that the group reads in a second; null unless it is behind and moves.</summary>
    public double? ReadPerSecond { get; init; }

    public double? WrittenPerSecond { get; init; }

    public long LostCount { get; init; }

    /// <summary>The time until the group will have caught up; null unless it gains on the producers.</summary>
    public double? SecondsLeft => ReadPerSecond > WrittenPerSecond ? Sample.Lag.Records / (ReadPerSecond - WrittenPerSecond) : null;
}

/// <summary>The statuses, by rising urgency. Their names appear in metrics and in JSON.</summary>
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

    /// <summary>A leader does not respond.</summary>
    Unknown,
    Held,

    /// <summary>An open transaction blocks the group. This is the least urgent condition that counts as a problem.</summary>
    OpenTransaction,
    TooSlow,

    /// <summary>Too slow in a partition that gets far more records than the others.</summary>
    Skewed,

    /// <summary>The lag grows, and no member is there.</summary>
    NoMembers,
    Stuck,

    /// <summary>The next record is only in tiered storage, which the leader cannot read.</summary>
    WaitsForBucket,

    /// <summary>The group rebalances repeatedly, or a rebalance does not finish.</summary>
    Rebalancing,

    /// <summary>Members keep joining, and none gets past one offset.</summary>
    Crashing,

    /// <summary>Retention is about to delete unread records.</summary>
    Expiring,
    BeyondEnd,
    LostRecords,
}
