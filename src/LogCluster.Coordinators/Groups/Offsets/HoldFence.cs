using LogCluster.Core;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>
/// Keeps the members of a group from overwriting what an operator sets under a hold. Many applications remember their offsets in a map,
/// and commit all of it again and again, whichever partitions they own. Such a commit is stale:
/// <code>
/// while the hold is in effect                always: no member owns a partition
/// afterwards, for an offset that was set     if the member does not own the partition
///                                            if it repeats the replaced offset, unless it may have read up to there again
/// </code>
/// The first commit that is not stale ends the fence of its partition. Used for one request.
/// </summary>
internal sealed class HoldFence(GroupEntry? entry, string memberId, GroupDecisionBuilder decision)
{
    private readonly bool _holdsMembers = entry?.Group is { IsEmpty: false } group && group.IsHoldEffective(decision);
    private HashSet<TopicPartition>? _owned;

    /// <summary>The offset that members may still remember, to store with an operator's commit; null unless members are held.</summary>
    public long? ReplacedIn(TopicPartition id) => _holdsMembers && Find(id) is { } old ? old.ReplacedUnderHold ?? old.Offset : null;

    /// <summary>Whether the member's commit of this offset must not count.</summary>
    public bool IsStale(TopicPartition id, long offset)
    {
        if (_holdsMembers)
            return true;
        if (Find(id) is not { ReplacedUnderHold: { } replaced } set || offset == set.Offset)
            return false;
        var mayHaveReadAgain = set.IsFetched && set.Offset < replaced;
        return !MayOwn(id) || (offset == replaced && !mayHaveReadAgain);
    }

    private CommittedOffset? Find(TopicPartition id) => entry?.Offsets.Find(id.Topic, id.Partition);

    /// <summary>An old transactional producer does not say for which member it commits.</summary>
    private bool MayOwn(TopicPartition id)
    {
        _owned ??=
        [
            .. entry!.Group!.Summarize(decision.Image).Where(member => member.Id == memberId).SelectMany(member => member.Partitions),
        ];
        return memberId.Length == 0 || _owned.Contains(id);
    }
}
