namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>The part of a member that consumer, streams and share groups have in common. Immutable; all of it is in the log.</summary>
internal abstract record ModernMember
{
    public const int JoinEpoch = 0;

    public const int LeaveEpoch = -1;

    /// <summary>
    /// The epoch with which a static member leaves temporarily. Its instance retains the assignment until the session expires (KIP-345).
    /// </summary>
    public const int StaticLeaveEpoch = -2;

    public string Id { get; init; } = "";

    public string? InstanceId { get; init; }

    public string? RackId { get; init; }

    public ClientIdentity Client { get; init; } = new("", "");

    public int RebalanceTimeoutMs { get; init; } = -1;

    public int Epoch { get; init; }

    /// <summary>The member's previous epoch, which it still sends if it missed the last response.</summary>
    public int PreviousEpoch { get; init; } = -1;

    public MemberState State { get; init; }

    public bool IsReconciledTo(int assignmentEpoch) => State == MemberState.Stable && Epoch == assignmentEpoch;
}

/// <summary>A member's progress toward its target assignment. The numeric values are those stored in consumer group records.</summary>
internal enum MemberState : sbyte
{
    Stable,

    /// <summary>The member has to revoke partitions before it gets the next epoch.</summary>
    Unrevoked,

    /// <summary>The member has the next epoch, and waits for partitions that others still own.</summary>
    Unreleased,
}
