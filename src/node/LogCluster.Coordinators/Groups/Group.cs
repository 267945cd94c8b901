using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The base class of all group types, with the operations that offset handling, listing and deletion require. It belongs to its shard's
/// loop.
/// </summary>
internal abstract class Group(string id)
{
    public string Id { get; } = id;

    /// <summary>The type in ListGroups: classic, consumer, streams or share.</summary>
    public abstract string Type { get; }

    /// <summary>The protocol type in ListGroups.</summary>
    public virtual string ListedProtocolType => Type;

    public abstract string StateName { get; }

    public abstract bool IsEmpty { get; }

    /// <summary>Whether the group may be deleted once its last offset has expired.</summary>
    public virtual bool MayExpire => IsEmpty;

    /// <summary>The log offset after the group's last record. Replies about the group wait until this offset is committed.</summary>
    public long GroupEndOffset { get; set; }

    /// <summary>Why and when the current rebalance began; null between rebalances.</summary>
    public RebalanceStart? RebalanceStart { get; set; }

    /// <summary>
    /// The partitions whose offsets an operator recently reset during a pause, each with its progress; null before the first reset. Not
    /// persisted.
    /// </summary>
    public Dictionary<TopicPartition, ResetProgress>? RecentResets { get; set; }

    /// <summary>
    /// Returns whether the group subscribes to a topic, or true if that is unknown. Offsets of subscribed topics cannot expire or be
    /// deleted.
    /// </summary>
    public abstract bool IsSubscribed(string topic);

    /// <summary>
    /// The latest topics that were deleted while the members consumed them; null before the first. If one is recreated, the members start
    /// at its first record, which <c>auto.offset.reset=latest</c> would skip. Not persisted.
    /// </summary>
    public List<string>? LostTopics { get; set; }

    /// <summary>
    /// The wall-clock time of the first OffsetFetch after the latest membership change, with the <see cref="GroupEndOffset"/> at that time.
    /// Consumers apply their reset policy right after it. Not persisted.
    /// </summary>
    public (long WallClockMs, long GroupEndOffset)? FirstFetch { get; private set; }

    /// <summary>The pause that a restore has requested; null without one. Not persisted.</summary>
    public RestorePause? RestorePause { get; set; }

    /// <summary>Returns whether an operator or a restore has paused the group, so that its members should own no partitions.</summary>
    public bool IsHeldIn(MetadataImage image) =>
        image.IsHeld(Id) || (RestorePause is { IsOfWholeGroup: true } pause && pause.AppliesIn(image));

    /// <summary>Returns whether the whole group or any of its topics is paused.</summary>
    public bool HasPauseIn(MetadataImage image) => image.IsHeld(Id) || RestorePause?.AppliesIn(image) == true;

    /// <summary>Returns the topics whose partitions a restore withholds from the members.</summary>
    public IReadOnlyList<string> PausedTopicsIn(MetadataImage image) => RestorePause?.TopicsIn(image) ?? [];

    /// <summary>
    /// Returns whether the group is paused and all partitions are revoked. Its offsets may then be changed as if it had no members.
    /// </summary>
    public bool IsHoldEffective(GroupDecisionBuilder decision) => IsHeldIn(decision.Image) && (IsEmpty || HasRevokedAll(decision));

    protected abstract bool HasRevokedAll(GroupDecisionBuilder decision);

    public abstract ErrorCode ValidateCommit(CommitAttempt commit, GroupSettings settings);

    /// <summary>Called when a member commits offsets outside a transaction.</summary>
    public virtual void OnCommitted(string memberId, GroupDecisionBuilder decision) { }

    /// <summary>Called when a client fetches the offsets of particular partitions, as a consumer does after an assignment.</summary>
    public void OnOffsetsFetched(long wallClockMs)
    {
        if (FirstFetch?.GroupEndOffset != GroupEndOffset)
            FirstFetch = (wallClockMs, GroupEndOffset);
    }

    /// <summary>Validates the member id and epoch of an OffsetFetch request.</summary>
    /// <param name="memberId">Null, with a negative epoch, for a client that is not a member.</param>
    public virtual ErrorCode ValidateFetch(string? memberId, int epoch) => ErrorCode.None;

    public virtual ErrorCode ValidateOffsetDeletion() => ErrorCode.None;

    /// <summary>Returns the start of an offset's retention period (KIP-211); null while the group's offsets cannot expire.</summary>
    /// <param name="committedMs">The time of the offset's commit.</param>
    public abstract long? RetentionStartMs(long committedMs);

    public abstract IEnumerable<MemberSummary> Summarize(MetadataImage image);

    /// <summary>Estimates the memory used by the group's members and their assignments.</summary>
    public abstract long MeasureBytes();

    /// <summary>The records that delete the group but not its offsets, in the order in which Kafka accepts them.</summary>
    public abstract IEnumerable<StateRecord> Tombstones();

    /// <summary>Starts the group's timers when this node has become its coordinator. It writes nothing.</summary>
    public abstract void Resume(GroupDecisionBuilder decision);

    /// <summary>Cancels the group's timers when it is removed from the group table.</summary>
    public abstract void Delete(long wallClockMs);

    /// <summary>Ends the current rebalance, if there is one, and reports it to the log and the metrics.</summary>
    public void EndRebalance(int epoch, int memberCount, GroupDecisionBuilder decision)
    {
        if (RebalanceStart is not { } start)
            return;
        RebalanceStart = null;
        var duration = TimeSpan.FromMilliseconds(decision.Timers.ElapsedMs - start.AtMs);
        decision.Context.OnRebalanced(new GroupRebalance(Id, epoch, memberCount, start.Reason, duration, start.Missing));
    }
}

/// <summary>An immutable summary of a group of any type, for metrics and reports. Type and state names match ListGroups.</summary>
public sealed record GroupSummary(string Type, string State, IReadOnlyList<MemberSummary> Members)
{
    public bool IsHeld { get; init; }

    /// <inheritdoc cref="Group.IsHoldEffective"/>
    public bool IsHoldEffective { get; init; }

    public long ExpectedDelayMs { get; init; }

    /// <summary>The committed offsets, without those of deleted topics. A share group has none.</summary>
    public required IReadOnlyDictionary<TopicPartition, long> Offsets { get; init; }

    /// <summary>The offsets at the group's first read, of the partitions without a commit. Empty if it never had members.</summary>
    public required IReadOnlyDictionary<TopicPartition, LogRange> Uncommitted { get; init; }

    /// <summary>When the group first read one of its topics; null if that is unknown.</summary>
    public long? FirstReadAtMs { get; init; }

    /// <summary>The stored counts of <see cref="DeletedHoles"/> above the stored positions.</summary>
    public required IReadOnlyDictionary<TopicPartition, long> HoleCounts { get; init; }

    /// <summary>When the current members first fetched their offsets; null if that was not on this coordinator.</summary>
    public long? FetchedAtMs { get; init; }

    /// <summary>When an operator last reset or deleted offsets of the group; 0 if never.</summary>
    public long ResetAtMs { get; init; }
}

/// <summary>A member and the partitions that it reads now. Immutable.</summary>
public sealed record MemberSummary(string Id, string? InstanceId, ClientIdentity Client, IReadOnlyList<TopicPartition> Partitions);
