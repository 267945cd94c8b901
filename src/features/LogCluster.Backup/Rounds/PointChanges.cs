using LogCluster.Backup.Runtime;
using LogCluster.Node.Partitions;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Records the data that disappeared between two consecutive restore points, and pins the restore points that still contain that data.
/// </summary>
internal sealed class PointChanges(RestorePoint previous, RestorePoint next)
{
    private readonly Definitions _before = Definitions.Of(previous);
    private readonly Definitions _after = Definitions.Of(next);

    /// <summary>Records the deletions and losses in the new restore point.</summary>
    /// <param name="oldestMs">The cutoff time; entries for earlier restore points are dropped.</param>
    /// <param name="steadyMs">The steady time of the new restore point.</param>
    /// <param name="keepMs">The age at which a reference to another backup is dropped.</param>
    public void Record(long oldestMs, long steadyMs, long keepMs)
    {
        next.Losses.AddRange(previous.Losses);
        foreach (var (before, after) in previous.Topics.Join(next.Topics, one => one.Id, one => one.Id, (one, other) => (one, other)))
            Compare(before, after, steadyMs);
        if (previous.UserHashes.Except(next.UserHashes).Count() is > 0 and var count)
            next.Losses.Add(new() { Text = $"Deleted: {Plural.Of(count, "user")}", TimeMs = previous.TimeMs });
        var exchanges = _before
            .Exchanges.Where(one => one is { IsDurable: true, IsAutoDelete: false })
            .ExceptBy(_after.Exchanges.Select(one => one.Id), one => one.Id);
        if (exchanges.Select(one => one.Name).ToList() is [_, ..] names)
            next.Losses.Add(new() { Text = $"Deleted exchanges: {Excerpt.OfNames(names)}", TimeMs = previous.TimeMs });
        next.Deleted = [.. previous.Deleted.Concat(FindDeleted(steadyMs)).Where(item => item.TimeMs >= oldestMs)];
        var restorable = next.Deleted.Select(item => item.TopicId).ToHashSet();
        next.DeletedLogs =
        [
            .. previous
                .DeletedLogs.UnionBy(next.DeletedLogs, log => (log.TopicId, log.Partition))
                .Where(log => restorable.Contains(log.TopicId))
                .TakeLast(DeletedLogs.CountMax),
        ];
        next.Losses.RemoveAll(loss => loss.TimeMs < (loss.BackupId.Length == 0 ? oldestMs : steadyMs - keepMs));
        List<long> pinned =
        [
            .. previous.PinnedTimes,
            .. next.PinnedTimes,
            .. next.Deleted.Select(item => item.TimeMs),
            .. next.Losses.Select(loss => loss.TimeMs),
        ];
        // A restore of all topics needs a restore point in which none is behind.
        if (pinned.Contains(previous.TimeMs))
            pinned.Add(previous.CompleteMs);
        next.PinnedTimes = [.. pinned.Where(timeMs => timeMs >= oldestMs).Distinct()];
    }

    private void Compare(SavedTopic before, SavedTopic after, long steadyMs)
    {
        // A partition that could not be marked shares its entry with the previous restore point.
        var marked = before.Partitions.Zip(after.Partitions).Where(pair => !ReferenceEquals(pair.First, pair.Second)).ToList();
        if (marked.Exists(pair => pair.Second.IsTruncated || pair.Second.EndOffset < pair.First.EndOffset))
            next.Losses.Add(
                new()
                {
                    Text = $"The log of {after.Name} was truncated and has lost records",
                    Topic = after.Name,
                    TimeMs = before.TimeMs,
                    LostAtMs = steadyMs,
                }
            );
        // An application that trims in every round must not pin every restore point.
        if (after.Partitions.Exists(saved => saved.IsTrimmed) && !before.Partitions.Exists(saved => saved.IsTrimmed))
            next.PinnedTimes.Add(before.TimeMs);
        foreach (var (old, saved) in marked)
        {
            saved.ObsoleteSinceMs =
                saved.Generation != old.Generation ? -1
                : old.ObsoleteSinceMs > 0 || saved.CompactedOffset == 0 ? old.ObsoleteSinceMs
                : old.ObsoleteSinceMs == 0 || saved.CompactedOffset != old.CompactedOffset ? steadyMs
                : -1;
        }
    }

    private List<DeletedItem> FindDeleted(long steadyMs)
    {
        // Clients delete auto-delete queues routinely, which must not pin restore points.
        var temporary = _before.Queues.Where(queue => queue is { IsAutoDelete: true, OwnsTopic: true }).Select(queue => queue.TopicId);
        var topics = previous.Topics.ExceptBy(next.Topics.Select(topic => topic.Id).Concat(temporary), topic => topic.Id);
        var queues = _before
            .Queues.Where(queue => !queue.IsAutoDelete)
            .ExceptBy(_after.Queues.Select(queue => queue.Id), queue => queue.Id);
        return
        [
            .. topics.Select(topic => new DeletedItem
            {
                Name = topic.Name,
                TopicId = topic.Id,
                Topic = topic.Name,
                TimeMs = topic.TimeMs,
                LostAtMs = steadyMs,
                SizeBytes = topic.Partitions.Sum(one => one.SizeBytes),
            }),
            .. queues.Select(queue => new DeletedItem
            {
                Name = queue.Name,
                TopicId = queue.TopicId,
                VirtualHost = queue.VirtualHost,
                Topic = queue.Topic,
                TimeMs = previous.TimeMs,
                LostAtMs = steadyMs,
            }),
        ];
    }
}
