using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>The rules behind the guarantees of KIP-848. As with <see cref="GroupFailpoints"/>, only the simulator replaces them.</summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class MemberFailpoints
#pragma warning restore CA1852
{
    public static readonly MemberFailpoints None = new();

    /// <summary>A partition has one owner at a time.</summary>
    public virtual bool MayAssign(bool hasOtherOwner) => !hasOtherOwner;

    /// <summary>A heartbeat without a list of partitions (null) says that the member has revoked nothing.</summary>
    public virtual bool HasRevoked(bool? listsThem) => listsThem == false;

    /// <summary>A commit from before the assignment could overwrite the commits of the owners in between (KIP-1251).</summary>
    public virtual bool HasOwnedSince(int commitEpoch, int? assignmentEpoch) => assignmentEpoch <= commitEpoch;

    /// <summary>The partitions of a fenced member belong to others now.</summary>
    public virtual ErrorCode CommitOfStranger => ErrorCode.UnknownMemberId;

    /// <summary>A second client with the same instance id must not get partitions that the first one still reads.</summary>
    public virtual bool HasReleasedInstance(int memberEpoch) => memberEpoch == ModernMember.StaticLeaveEpoch;

    /// <summary>A member that died together with the last coordinator would otherwise keep its partitions forever.</summary>
    public virtual bool WatchesLoadedMembers => true;

    /// <summary>A member that hangs may still send heartbeats, so its session alone is not enough.</summary>
    public virtual bool IsFencedBy(MemberTimeout timeout) => true;

    /// <summary>Returns the group epoch after a change. Only a higher group epoch leads to a new target assignment.</summary>
    public virtual int NextEpoch(int epoch, RebalanceCause cause) => epoch + 1;

    /// <summary>A member that sends all its fields has had an error, and may have missed its assignment.</summary>
    public virtual bool RepeatsAssignment(bool isFullRequest) => isFullRequest;
}
