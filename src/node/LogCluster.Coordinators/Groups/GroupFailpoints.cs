using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The rules behind the guarantees of a coordinator, each a pure function. Production uses this class alone. The simulator replaces single
/// rules with wrong ones, to prove that its checks notice.
/// </summary>
#pragma warning disable CA1852 // The simulator's mistakes derive from it.
internal class GroupFailpoints
#pragma warning restore CA1852
{
    public static readonly GroupFailpoints None = new();

    /// <summary>A member of another generation may have lost its partitions to another member.</summary>
    public virtual bool IsCurrent(int generation, int current) => generation == current;

    /// <summary>Every assignment of a group has its own generation.</summary>
    public virtual int NextGeneration(int current) => current + 1;

    /// <summary>
    /// A generation starts when every member has joined. A missing member would keep reading its partitions without belonging to the
    /// generation.
    /// </summary>
    public virtual bool MayStartGeneration(bool haveAllJoined) => haveAllJoined;

    /// <summary>A member waits for the leader's assignment, because its old partitions may belong to another member now.</summary>
    public virtual bool MayKeepAssignment => false;

    /// <summary>A static member that returns gets a new id, so that a client with the old id is fenced (KIP-345).</summary>
    public virtual string IdOfReplacement(string oldId, string newId) => newId;

    /// <summary>A member that waits for a reply cannot send heartbeats. Any other member is removed when its session expires.</summary>
    public virtual bool MayRemoveSilent(ClassicMember member) => !member.IsExcusedFromHeartbeat;

    /// <summary>The new coordinator heard no heartbeats while it loaded the log, so every member gets one full session.</summary>
    public virtual int SessionAfterLoadingMs(ClassicMember member) => member.SessionTimeoutMs;

    /// <summary>A non-member may commit offsets only while the group is empty.</summary>
    public virtual bool MayCommitAsNonMember(bool isEmpty) => isEmpty;

    public virtual bool MayDeleteGroup(bool isEmpty) => isEmpty;

    /// <summary>Offsets of subscribed topics cannot be deleted (KIP-496).</summary>
    public virtual bool MayDeleteOffset(bool isSubscribed) => !isSubscribed;

    /// <summary>Offsets of subscribed topics do not expire (KIP-211).</summary>
    public virtual bool MayExpire(bool isSubscribed) => !isSubscribed;

    /// <summary>The tombstone of an expired offset would also remove the one that an open transaction has committed since.</summary>
    public virtual bool MayExpireBeside(bool hasPending) => !hasPending;

    public virtual long RetentionMs(long configuredMs) => configuredMs;

    /// <summary>Deleting a topic deletes its committed offsets and no others.</summary>
    public virtual bool IsDeleted(string topic, Uuid topicId, DeletedTopics deleted) => deleted.Contains(topic, topicId);
}
