using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>Reads the last copies of deleted topics, which only earlier restore points contain.</summary>
public static class LastCopies
{
    /// <summary>Streams the last copy of each item, reading each restore point once. Throws <see cref="IOException"/>.</summary>
    public static async IAsyncEnumerable<LastCopy> ReadAsync(BackupArchive archive, List<DeletedItem> items)
    {
        if (items is [])
            yield break;
        var names = (await archive.ListPointsAsync()).ToLookup(name => name.TimeMs);
        foreach (var saved in items.GroupBy(item => item.TimeMs))
        {
            var point = (await archive.ReadFirstAsync(names[saved.Key].Reverse()))?.Point;
            var topics = (point?.Topics ?? []).ToLookup(topic => topic.Id);
            foreach (var item in saved)
                yield return new(item, HasRestorePoint: point is not null, topics[item.TopicId].FirstOrDefault());
        }
    }
}

/// <summary>The last copy of a deleted topic or queue.</summary>
/// <param name="HasRestorePoint">Whether its restore point is readable.</param>
/// <param name="Topic">Null if the restore point is unreadable, or if the backup excluded a queue's topic.</param>
public sealed record LastCopy(DeletedItem Item, bool HasRestorePoint, SavedTopic? Topic);
