using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Maps message groups to the channels that own them. The leader has the table for its queue. Each channel records its own groups too, and
/// claims them from a new leader. Beyond <see cref="KeptCount"/> groups, the least recently used idle ones are released. Not thread-safe.
/// </summary>
internal sealed class MessageGroups
{
    private const int KeptCount = 10_000;
    private const int EntryBytes = 80;

    private readonly Dictionary<uint, (Uuid Owner, long LastOffset)> _byHash = [];
    private int _trimAtCount = 2 * KeptCount;

    public long SizeBytes => (long)_byHash.Count * EntryBytes;

    public bool IsOverfull => _byHash.Count >= _trimAtCount;

    /// <summary>Returns whether a channel may get a message of this group.</summary>
    public bool IsOpenTo(Uuid channel, uint hash) => !_byHash.TryGetValue(hash, out var group) || group.Owner == channel;

    /// <summary>
    /// Assigns a message group to the channel that received a delivery. If two channels claim a group, the later message wins.
    /// </summary>
    public void Assign(uint hash, Uuid channel, long offset)
    {
        if (!_byHash.TryGetValue(hash, out var group) || group.LastOffset < offset)
            _byHash[hash] = (channel, offset);
    }

    /// <summary>Releases the groups of a channel, and returns whether it had any.</summary>
    public bool Release(Uuid channel)
    {
        var count = _byHash.Count;
        foreach (var (hash, group) in _byHash)
        {
            if (group.Owner == channel)
                _byHash.Remove(hash);
        }

        return _byHash.Count < count;
    }

    /// <summary>Releases the oldest groups, except those whose last message is unacknowledged.</summary>
    public void Trim(Func<long, bool> isUnacknowledged)
    {
        foreach (var (hash, group) in _byHash.OrderByDescending(group => group.Value.LastOffset).Skip(KeptCount))
        {
            if (!isUnacknowledged(group.LastOffset))
                _byHash.Remove(hash);
        }

        _trimAtCount = 2 * _byHash.Count;
    }

    public List<QueueUpdate.OwnedGroup> Describe() =>
        [.. _byHash.Select(group => new QueueUpdate.OwnedGroup { Hash = (int)group.Key, LastOffset = group.Value.LastOffset })];
}
