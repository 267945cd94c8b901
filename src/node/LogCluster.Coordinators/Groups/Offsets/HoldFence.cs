using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Prevents group members from overwriting offsets that an operator resets during a pause. Many applications cache their offsets and
/// repeatedly commit all of them, regardless of which partitions they own. Such a commit is stale in these cases:
/// <code>
/// while the pause is in effect                always: no member owns a partition
/// afterwards, for an offset that was set     if the member does not own the partition
///     ... forwards                           if it is below that offset
///     ... backwards                          if it is the replaced one, until a consumer fetches the new one
/// </code>
/// The first commit that moves the offset ends the fence of its partition. Used for one request.
/// </summary>
internal sealed class HoldFence(GroupEntry? entry, string memberId, GroupDecisionBuilder decision)
{
    /// <summary>The time that a new owner has to resolve its position; see <see cref="MustDelayResponse"/>.</summary>
    public const int ResponseDelayMs = 2_000;

    private readonly bool _holdsMembers = entry?.Group is { IsEmpty: false } group && group.IsHoldEffective(decision);
    private HashSet<TopicPartition>? _owned;

    /// <summary>
    /// Whether this is an owner's first commit of an old offset, either before or after it fetched the new one. kafkajs caches an
    /// acknowledged commit, so an immediate response could make it consume from the old offset.
    /// </summary>
    public bool MustDelayResponse { get; private set; }

    /// <summary>Restores the resets of a group that is still paused under a new coordinator. No member has fetched them.</summary>
    public static void Restore(GroupEntry entry, MetadataImage image)
    {
        if (entry.Group is not { IsEmpty: false } group || !group.IsHeldIn(image))
            return;
        group.RecentResets = entry
            .Offsets.All.Where(one => one.Offset.ReplacedUnderHold is not null)
            .ToDictionary(one => new TopicPartition(one.Topic, one.Partition), _ => ResetProgress.Unfetched);
    }

    /// <summary>
    /// Records an accepted commit, and returns the <see cref="CommittedOffset.ReplacedUnderHold"/> value to store with it.
    /// </summary>
    public long? OnCommit(TopicPartition id, long offset)
    {
        var old = Find(id);
        if (!_holdsMembers || old is null)
            return old?.Offset == offset ? old.ReplacedUnderHold : null;
        (entry!.Group!.RecentResets ??= [])[id] = ResetProgress.Unfetched;
        return old.ReplacedUnderHold ?? old.Offset;
    }

    /// <summary>Returns whether a member's commit is stale and must not be applied.</summary>
    public bool IsStale(TopicPartition id, long offset)
    {
        if (_holdsMembers)
            return true;
        if (Find(id) is not { ReplacedUnderHold: { } replaced } set || offset == set.Offset)
            return false;
        if (!MayOwn(id))
            return true;
        var isForward = set.Offset >= replaced;
        if (isForward ? offset > set.Offset : offset != replaced)
            return false;
        if (entry!.Group!.RecentResets is not { } resets || !resets.TryGetValue(id, out var progress))
            return isForward;
        MustDelayResponse |= progress != ResetProgress.Delayed;
        if (progress == ResetProgress.Fetched)
            resets.Remove(id);
        else
            resets[id] = ResetProgress.Delayed;
        return isForward || progress != ResetProgress.Fetched;
    }

    private CommittedOffset? Find(TopicPartition id) => entry?.Offsets.Find(id.Topic, id.Partition);

    /// <summary>
    /// Returns whether the committing member may own the partition. True without a member id, which old transactional producers omit.
    /// </summary>
    private bool MayOwn(TopicPartition id)
    {
        _owned ??=
        [
            .. entry!.Group!.Summarize(decision.Image).Where(member => member.Id == memberId).SelectMany(member => member.Partitions),
        ];
        return memberId.Length == 0 || _owned.Contains(id);
    }
}

/// <summary>Whether the owner of a partition has fetched its offset since a reset.</summary>
internal enum ResetProgress
{
    Unfetched,

    /// <summary>Still unfetched, although one response was delayed. Further delays would only block the connection.</summary>
    Delayed,

    Fetched,
}
