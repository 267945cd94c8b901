using LogCluster.Metadata.Configuration;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>What the coordinator takes from the configuration of its node. Immutable.</summary>
public sealed record GroupSettings
{
    public int SizeMax { get; init; } = int.MaxValue;

    public int SessionTimeoutMinMs { get; init; } = 6_000;

    public int SessionTimeoutMaxMs { get; init; } = 1_800_000;

    /// <summary>How long the first rebalance of a group waits for more members.</summary>
    public int InitialRebalanceDelayMs { get; init; }

    /// <summary>
    /// A new member does not know its id yet and cannot send heartbeats. If its client is gone, the member is removed after this time.
    /// Kafka has the same value.
    /// </summary>
    public int NewMemberTimeoutMs { get; init; } = 300_000;

    /// <summary>The longest metadata that a client may store with an offset, in UTF-16 units as in Kafka.</summary>
    public int OffsetMetadataLengthMax { get; init; } = 4_096;

    public long OffsetsRetentionMs { get; init; } = 7L * 24 * 60 * 60 * 1_000;

    public long RetentionCheckIntervalMs { get; init; } = 600_000;

    /// <summary>How long a response waits for its records to be committed.</summary>
    public TimeSpan CommitTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>Called when a rebalance ends, on the thread of the shard.</summary>
    public Action<GroupRebalance>? Rebalanced { get; init; }

    /// <summary>Called in the same way once during a rebalance that waits long for some members.</summary>
    public Action<GroupWait>? Waiting { get; init; }

    internal GroupRules Rules { get; init; } = GroupRules.Right;

    /// <summary>The rules of the hosts that run the shards.</summary>
    internal HostRules HostRules { get; init; } = HostRules.Right;

    public static GroupSettings From(NodeConfig config) =>
        new()
        {
            SizeMax = config.Int("group.max.size"),
            SessionTimeoutMinMs = config.Int("group.min.session.timeout.ms"),
            SessionTimeoutMaxMs = config.Int("group.max.session.timeout.ms"),
            InitialRebalanceDelayMs = config.Int("group.initial.rebalance.delay.ms"),
            OffsetMetadataLengthMax = config.Int("offset.metadata.max.bytes"),
            OffsetsRetentionMs = config.Int("offsets.retention.minutes") * 60_000L,
            RetentionCheckIntervalMs = config.Long("offsets.retention.check.interval.ms"),
            CommitTimeout = config.Milliseconds("offsets.commit.timeout.ms"),
        };
}

/// <summary>A rebalance that has ended: the members know their assignments, or the last one has left.</summary>
/// <param name="Missing">The members that did not join again, and are removed.</param>
public readonly record struct GroupRebalance(
    string GroupId,
    int Generation,
    int MemberCount,
    RebalanceReason Reason,
    TimeSpan Duration,
    IReadOnlyList<string> Missing
);

/// <summary>A rebalance that waits for members to join again.</summary>
/// <param name="Missing">Each with its client and address.</param>
public readonly record struct GroupWait(string GroupId, IReadOnlyList<string> Missing, TimeSpan Duration);

/// <summary>The start of a rebalance that has not ended.</summary>
/// <param name="AtMs">On the clock of <see cref="StateMachines.HostTimers.ElapsedMs"/>.</param>
internal sealed record RebalanceStart(RebalanceReason Reason, long AtMs)
{
    /// <summary>Members that were removed because they did not join again.</summary>
    public List<string> Missing { get; } = [];
}

/// <summary>Why a rebalance began.</summary>
/// <param name="Text">Names the member, for the log.</param>
public readonly record struct RebalanceReason(RebalanceCause Cause, string Text);

/// <summary>The kinds of reasons, for metrics.</summary>
public enum RebalanceCause
{
    MemberJoined,

    /// <summary>Usually with other topics, or after it found that its topics have more partitions.</summary>
    MemberJoinedAgain,

    StaticMemberReturned,
    MemberLeft,
    SessionExpired,

    /// <summary>A member joined, but did not ask for its assignment in time.</summary>
    AssignmentNotFetched,

    GroupTooLarge,
}
