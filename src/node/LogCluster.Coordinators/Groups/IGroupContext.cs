using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Shards;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core.Buffers;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups;

/// <summary>The node services that the group coordinator uses. Each shard calls them from its own thread.</summary>
public interface IGroupContext : ICoordinatorContext
{
    /// <summary>The newest metadata.</summary>
    MetadataImage Image { get; }

    /// <summary>The node's effective configuration, including dynamic values.</summary>
    NodeConfig Config { get; }

    /// <summary>
    /// The memory pool for the groups of all shards, which must have a spare pool; see <see cref="GroupCharges"/>. Null for no limit.
    /// </summary>
    MemoryBudget? Memory => null;

    /// <summary>Looks up the offsets of partitions. If null, groups get their stored offsets unchanged.</summary>
    ILogRanges? Logs => null;

    /// <summary>Called after idle offsets were deleted under memory pressure. The longest idle group comes first.</summary>
    void OnEvicted(IReadOnlyList<IdleGroup> groups) { }

    /// <summary>Called when a group gets the log start offset in place of an overtaken commit, which its next commit will hide.</summary>
    void OnOvertaken(string groupId) { }

    /// <summary>Called when a request is rejected for lack of group memory.</summary>
    void OnMemoryShort(string groupId) { }

    /// <summary>
    /// Starts asking a transaction's coordinator whether a marker will follow, and otherwise discards its pending offsets in a partition.
    /// It need not retry, because the next sweep calls it again.
    /// </summary>
    void CheckOrphans(int partition, TransactionIdentity transaction) { }

    void OnRebalanced(GroupRebalance rebalance) { }

    /// <summary>Called once per rebalance if some members take a long time to rejoin.</summary>
    void OnWaiting(GroupWait wait) { }

    /// <summary>Called when a client joins a group or triggers a rebalance.</summary>
    void OnJoined(string groupId, ClientIdentity client) { }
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

/// <summary>The reason and start time of a rebalance in progress.</summary>
/// <param name="AtMs">On the clock of <see cref="StateMachines.HostTimers.ElapsedMs"/>.</param>
internal sealed record RebalanceStart(RebalanceReason Reason, long AtMs)
{
    /// <summary>Members that were removed because they did not join again.</summary>
    public List<string> Missing { get; } = [];
}

/// <summary>Why a rebalance began.</summary>
/// <param name="Text">Names the member, for the log.</param>
public readonly record struct RebalanceReason(RebalanceCause Cause, string Text);

/// <summary>The categories of rebalance reasons, for metrics.</summary>
public enum RebalanceCause
{
    MemberJoined,

    /// <summary>An existing member rejoined, usually because its subscription changed or its topics gained partitions.</summary>
    MemberJoinedAgain,

    StaticMemberReturned,
    MemberLeft,
    SessionExpired,

    /// <summary>A member joined, but did not ask for its assignment in time.</summary>
    AssignmentNotFetched,

    GroupTooLarge,

    /// <summary>A member changed its topics, its regular expression or its assignor.</summary>
    SubscriptionChanged,

    /// <summary>A subscribed topic was created, deleted or given more partitions.</summary>
    TopicsChanged,

    /// <summary>A member did not revoke its partitions, or join again, within its rebalance timeout.</summary>
    RebalanceTimedOut,

    /// <summary>The group went back to the classic protocol.</summary>
    Downgraded,

    /// <summary>An operator paused or resumed a classic group.</summary>
    HoldChanged,
}
