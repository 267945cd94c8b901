using LogCluster.Core;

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
    private readonly bool _holdsMembers = entry?.Group is { IsEmpty: false } group && group.IsHoldEffective(decision);
    private HashSet<TopicPartition>? _owned;

    /// <summary>
    /// Records an accepted commit, and returns the <see cref="CommittedOffset.ReplacedUnderHold"/> value to store with it.
    /// </summary>
    public long? OnCommit(TopicPartition id, long offset)
    {
        var old = Find(id);
        if (!_holdsMembers || old is null)
            return old?.Offset == offset ? old.ReplacedUnderHold : null;
        (entry!.Group!.UnfetchedResets ??= []).Add(id);
        return old.ReplacedUnderHold ?? old.Offset;
    }

    /// <summary>Returns whether a member's commit is stale and must not be applied.</summary>
    public bool IsStale(TopicPartition id, long offset)
    {
        if (_holdsMembers)
            return true;
        if (Find(id) is not { ReplacedUnderHold: { } replaced } set || offset == set.Offset)
            return false;
        return !MayOwn(id)
            || (set.Offset >= replaced ? offset < set.Offset : offset == replaced && entry!.Group!.UnfetchedResets?.Contains(id) == true);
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
