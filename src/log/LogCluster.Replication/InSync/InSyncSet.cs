using System.Collections.Immutable;
using System.Runtime.InteropServices;
using LogCluster.Core;

namespace LogCluster.Replication.InSync;

/// <summary>
/// The leader's view of a partition's in-sync replicas (ISR): the set that the controller committed, and at most one proposed change.
/// While a proposal is pending, either set may be in effect, so guarantees must cover the members of both (the "maximal" ISR of KIP-497).
/// Immutable; the leader replaces it as a whole.
/// <code>
/// Committed --propose--> Pending --accepted, or newer metadata--> Committed
///                        Pending --rejected for good--> Committed, as before
///                        Pending --outcome unknown--> Pending, until newer metadata
/// </code>
/// </summary>
internal sealed record InSyncSet(ImmutableArray<NodeId> Members, int PartitionEpoch, InSyncProposal? Pending = null)
{
    /// <summary>
    /// The size of the committed or the proposed ISR, whichever is larger. A proposal either adds or removes members, never both.
    /// </summary>
    public int MaximalCount => Math.Max(Members.Length, Pending?.Members.Length ?? 0);

    public InSyncSet Propose(InSyncProposal proposal)
    {
        Invariant.Check(Pending is null && proposal.PartitionEpoch == PartitionEpoch);
        return this with { Pending = proposal };
    }

    /// <summary>Returns the ISR that the controller has committed, as reported by an AlterPartition response or newer metadata.</summary>
    public InSyncSet Commit(ImmutableArray<NodeId> members, int partitionEpoch)
    {
        Invariant.Check(partitionEpoch >= PartitionEpoch);
        return new InSyncSet(members, partitionEpoch);
    }

    /// <summary>Returns this ISR without the pending proposal, which the controller has definitively rejected.</summary>
    public InSyncSet Revert() => this with { Pending = null };
}

/// <summary>
/// The ISR that a leader proposes to the controller (AlterPartition). Immutable; compared by reference, since each is proposed once.
/// </summary>
public sealed class InSyncProposal(
    Uuid topicId,
    int partition,
    LeaderEpoch leaderEpoch,
    int partitionEpoch,
    ImmutableArray<InSyncMember> members
)
{
    public Uuid TopicId => topicId;

    public int Partition => partition;

    public LeaderEpoch LeaderEpoch => leaderEpoch;

    /// <summary>The version that the change is based on: the controller rejects the proposal when another change came first.</summary>
    public int PartitionEpoch => partitionEpoch;

    /// <summary>The members in ascending order, the leader included.</summary>
    public ImmutableArray<InSyncMember> Members => members;

    public bool Contains(NodeId broker)
    {
        foreach (var member in members)
        {
            if (member.Broker == broker)
                return true;
        }

        return false;
    }
}

/// <summary>A member of a proposed ISR, with the broker epoch under which it caught up (KIP-903).</summary>
/// <param name="BrokerEpoch">-1 for a member that has not fetched from this leader yet: the controller knows its epoch.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct InSyncMember(NodeId Broker, long BrokerEpoch)
{
    public const long UnknownEpoch = -1;
}

/// <summary>The controller's response to an ISR proposal. If it contains an error, the other values are undefined.</summary>
/// <param name="PartitionEpoch">The new partition epoch, or the proposal's partition epoch if the ISR did not change.</param>
public sealed record AlterPartitionResult(
    ErrorCode Error,
    LeaderEpoch LeaderEpoch,
    int PartitionEpoch,
    ImmutableArray<NodeId> InSyncReplicas
)
{
    public static AlterPartitionResult Refused(ErrorCode error) => new(error, LeaderEpoch.None, -1, []);
}
