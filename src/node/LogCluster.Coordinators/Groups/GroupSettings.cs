using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Metadata.Configuration;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>The node's settings for its group coordinator. Immutable.</summary>
public sealed record GroupSettings
{
    /// <summary>The idle time within which memory pressure deletes no committed offset. It is Kafka's default retention.</summary>
    public const long ProtectedMs = 7L * 24 * 60 * 60 * 1_000;

    public int SizeMax { get; init; } = int.MaxValue;

    public int SessionTimeoutMinMs { get; init; } = 6_000;

    public int SessionTimeoutMaxMs { get; init; } = 1_800_000;

    /// <summary>How long the first rebalance of a group waits for more members.</summary>
    public int InitialRebalanceDelayMs { get; init; }

    /// <summary>
    /// The time after which a new member with an incomplete join is removed, as in Kafka. Such a member may not know its id, so it cannot
    /// send heartbeats.
    /// </summary>
    public int NewMemberTimeoutMs { get; init; } = 300_000;

    /// <summary>The longest metadata that a client may store with an offset, in UTF-16 units as in Kafka.</summary>
    public int OffsetMetadataLengthMax { get; init; } = 4_096;

    /// <summary>How long idle offsets are retained; null to retain them until memory is short (<see cref="GroupEviction"/>).</summary>
    public long? OffsetsRetentionMs { get; init; }

    public long RetentionCheckIntervalMs { get; init; } = 600_000;

    /// <summary>How long a response waits for its records to be committed.</summary>
    public TimeSpan CommitTimeout { get; init; } = TimeSpan.FromSeconds(5);

    internal GroupRules Rules { get; init; } = GroupRules.Default;

    internal MemberRules MemberRules { get; init; } = MemberRules.Default;

    /// <summary>The rules for the state machine hosts that run the shards.</summary>
    internal HostRules HostRules { get; init; } = HostRules.Default;

    public static GroupSettings From(NodeConfig config) =>
        new()
        {
            SizeMax = config.GroupMaxSize,
            SessionTimeoutMinMs = config.GroupMinSessionTimeoutMs,
            SessionTimeoutMaxMs = config.GroupMaxSessionTimeoutMs,
            InitialRebalanceDelayMs = config.GroupInitialRebalanceDelayMs,
            OffsetMetadataLengthMax = config.OffsetMetadataMaxBytes,
            OffsetsRetentionMs = config.OffsetsRetentionMinutes == int.MaxValue ? null : config.OffsetsRetentionMinutes * 60_000L,
            RetentionCheckIntervalMs = config.OffsetsRetentionCheckIntervalMs,
            CommitTimeout = config.OffsetsCommitTimeout,
        };
}
