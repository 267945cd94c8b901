using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>The safety rules of the KIP-848 protocol. As with <see cref="GroupRules"/>, only the simulator overrides them.</summary>
#pragma warning disable CA1852 // The simulator's injected bugs derive from it.
internal class MemberRules
#pragma warning restore CA1852
{
    public static readonly MemberRules Default = new();

    /// <summary>Allows assigning a partition only if no other member owns it.</summary>
    public virtual bool MayAssign(bool hasOtherOwner) => !hasOtherOwner;

    /// <summary>
    /// Returns whether a heartbeat confirms a revocation by no longer listing the partitions. A heartbeat without a list (null) confirms
    /// nothing.
    /// </summary>
    public virtual bool HasRevoked(bool? listsThem) => listsThem == false;

    /// <summary>
    /// Returns whether the member has owned a partition since the commit's epoch. An older commit could overwrite those of intermediate
    /// owners (KIP-1251).
    /// </summary>
    public virtual bool HasOwnedSince(int commitEpoch, int? assignmentEpoch) => assignmentEpoch <= commitEpoch;

    /// <summary>The error for an offset commit from an unknown member. A fenced member's partitions now belong to others.</summary>
    public virtual ErrorCode CommitOfStranger => ErrorCode.UnknownMemberId;

    /// <summary>
    /// Returns whether a static member has left. Until then, a second client with its instance id must not receive its partitions.
    /// </summary>
    public virtual bool HasReleasedInstance(int memberEpoch) => memberEpoch == ModernMember.StaticLeaveEpoch;

    /// <summary>
    /// Whether session timers start for loaded members. Otherwise a member that died with the previous coordinator would retain its
    /// partitions forever.
    /// </summary>
    public virtual bool WatchesLoadedMembers => true;

    /// <summary>
    /// Returns whether a timeout fences its member. All do, because a hung member may still send heartbeats and renew its session.
    /// </summary>
    public virtual bool IsFencedBy(MemberTimeout timeout) => true;

    /// <summary>Returns the group epoch after a change. Only a higher group epoch leads to a new target assignment.</summary>
    public virtual int NextEpoch(int epoch, RebalanceCause cause) => epoch + 1;

    /// <summary>
    /// Returns whether to resend an unchanged assignment. A full request follows an error, so the member may have missed it.
    /// </summary>
    public virtual bool RepeatsAssignment(bool isFullRequest) => isFullRequest;

    /// <summary>
    /// Returns whether a heartbeat may use the member's previous epoch, because it claims only assigned partitions. An omitted list (null)
    /// is unchanged, and the member got its epoch only after it had revoked what it lost.
    /// </summary>
    public virtual bool MayRetryEpoch(bool? listsOnlyAssigned) => listsOnlyAssigned != false;
}
