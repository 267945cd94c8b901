using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The group coordinator's safety rules, each a pure function. Production uses only this class. The simulator overrides individual rules to
/// inject bugs, and verifies that its checks detect them.
/// </summary>
#pragma warning disable CA1852 // The simulator's injected bugs derive from it.
internal class GroupRules
#pragma warning restore CA1852
{
    /// <summary>
    /// The lifetime of a RocketMQ queue lock. A client relies on its lock for 30 s, and may then finish one more message.
    /// </summary>
    public const int QueueLockMs = 60_000;

    public static readonly GroupRules Default = new();

    /// <summary>Returns whether a generation is current. A member of another generation may have lost its partitions.</summary>
    public virtual bool IsCurrent(int generation, int current) => generation == current;

    /// <summary>Returns the next generation. Every assignment must have its own.</summary>
    public virtual int NextGeneration(int current) => current + 1;

    /// <summary>
    /// Allows a generation to start only when every member has joined. A missing member would keep reading its partitions outside the
    /// generation.
    /// </summary>
    public virtual bool MayStartGeneration(bool haveAllJoined) => haveAllJoined;

    /// <summary>
    /// Whether a member may reuse its old assignment instead of waiting for the leader's. It may not, because its partitions may have
    /// moved.
    /// </summary>
    public virtual bool MayKeepAssignment => false;

    /// <summary>
    /// Returns the member id for a rejoining static member. It is new, so that a client with the old id is fenced (KIP-345).
    /// </summary>
    public virtual string IdOfReplacement(string oldId, string newId) => newId;

    /// <summary>
    /// Returns whether a member is removed when its session expires. A member that awaits a reply is exempt, because it cannot send
    /// heartbeats.
    /// </summary>
    public virtual bool MayRemoveSilent(ClassicMember member) => !member.IsExcusedFromHeartbeat;

    /// <summary>
    /// Returns a member's first session timeout after a failover. It is a full session, because no heartbeats were processed during
    /// loading.
    /// </summary>
    public virtual int SessionAfterLoadingMs(ClassicMember member) => member.SessionTimeoutMs;

    /// <summary>Returns whether a non-member may commit offsets, which requires an empty group.</summary>
    public virtual bool MayCommitAsNonMember(bool isEmpty) => isEmpty;

    public virtual bool MayDeleteGroup(bool isEmpty) => isEmpty;

    /// <summary>Returns whether an offset may be deleted. Offsets of subscribed topics may not (KIP-496).</summary>
    public virtual bool MayDeleteOffset(bool isSubscribed) => !isSubscribed;

    /// <summary>Returns whether an offset may expire. Offsets of subscribed topics may not (KIP-211).</summary>
    public virtual bool MayExpire(bool isSubscribed) => !isSubscribed;

    /// <summary>
    /// Prevents expiry while an open transaction has a pending offset for the partition, because the tombstone would remove that offset
    /// too.
    /// </summary>
    public virtual bool MayExpireBeside(bool hasPending) => !hasPending;

    public virtual long RetentionMs(long configuredMs) => configuredMs;

    /// <summary>Returns whether a commit lies below the log. A consumer would get OFFSET_OUT_OF_RANGE there, and jump to the end.</summary>
    public virtual bool IsOvertaken(long committed, long logStartOffset) => committed < logStartOffset;

    /// <summary>Returns whether a later owner of a partition without a commit may be told to begin at the log start offset.</summary>
    public virtual bool MayOfferLogStart(bool isFirstOwner) => !isFirstOwner;

    /// <summary>Returns whether a log lacks the records from before a group's first read, which its consumers may not want.</summary>
    public virtual bool HasOnlyNewRecords(long logStartOffset, long endAtFirstRead) => logStartOffset >= endAtFirstRead;

    /// <summary>Returns whether a committed offset belongs to a deleted topic, and so must be deleted too.</summary>
    public virtual bool IsDeleted(string topic, Uuid topicId, DeletedTopics deleted) => deleted.Contains(topic, topicId);

    /// <summary>
    /// The remaining lifetime of a queue lock after a failover. It is complete, because the lock may just have been renewed.
    /// </summary>
    public virtual int QueueLockAfterLoadingMs => QueueLockMs;

    /// <summary>Retains a disconnected RocketMQ member while it holds locks, because its client continues to process messages.</summary>
    public virtual bool MayRemoveDisconnected(bool holdsLocks) => !holdsLocks;

    /// <summary>Ignores a delayed unlock request if the client has acquired the lock again, for example through another node.</summary>
    public virtual bool MayUnlock(bool followsLastLock) => followsLastLock;

    /// <summary>Protects a reset offset from a RocketMQ consumer that still commits its old position.</summary>
    public virtual bool MayOverwriteReset(bool hasFollowed) => hasFollowed;
}
