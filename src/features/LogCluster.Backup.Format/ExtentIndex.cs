using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// The list of a topic's extents. A restore point has only the newest ones itself, or it would grow with each round. The others are in
/// index objects, which merge like the runs of a merge tree. So a topic has few of them, and an extent is written again only a few times.
/// </summary>
public sealed class ExtentIndex(BackupArchive archive, SavedTopic topic)
{
    private static int RecentCountMax => Knob.Of(32);

    /// <summary>The maximum number of extents in a merged index, which is about 100 KB.</summary>
    private static int MergedCountMax => Knob.Of(8_192, min: 4);

    /// <summary>Reads the live extents of the topic. Each partition's extents are in offset order.</summary>
    public async Task<List<Extent>> ReadAsync()
    {
        var extents = new List<Extent>();
        foreach (var index in topic.Indexes)
            extents.AddRange(await ReadAsync(index));
        return [.. extents, .. topic.Extents.Where(IsLive)];
    }

    /// <summary>Reads the live extents by partition. Throws <see cref="InvalidDataException"/> if they leave an offset gap.</summary>
    public async Task<ILookup<int, Extent>> ReadWholeAsync()
    {
        var extents = (await ReadAsync()).ToLookup(extent => extent.Partition);
        foreach (var partition in topic.Partitions)
        {
            var reached = extents[partition.Index]
                .Aggregate(partition.StartOffset, (end, next) => next.FromOffset <= end ? next.EndOffset : end);
            if (reached < partition.CopiedOffset)
                throw new InvalidDataException($"the backup lacks the offset {reached} of {topic.Name}-{partition.Index}");
        }

        return extents;
    }

    /// <summary>Moves the topic's own extents into an index of this name, if they are many. A failure changes nothing.</summary>
    public async Task CompactIndexAsync(string name)
    {
        topic.Extents = topic.Extents.FindAll(IsLive);
        if (topic.Extents.Count <= RecentCountMax)
            return;
        var (indexes, extents) = (topic.Indexes.ToList(), topic.Extents.ToList());
        while (indexes is [.., var last] && last.ExtentCount <= 2 * extents.Count && last.ExtentCount + extents.Count <= MergedCountMax)
        {
            extents.InsertRange(0, await ReadAsync(last));
            indexes.Remove(last);
        }

        while (indexes is [var first, ..] && await ReadAsync(first) is [])
            indexes.Remove(first);
        Invariant.Check(!topic.Indexes.Exists(index => index.Name == name));
        await archive.WriteIndexAsync(topic.Id, name, extents);
        topic.Indexes = [.. indexes, new() { Name = name, ExtentCount = extents.Count }];
        topic.Extents = [];
    }

    private async Task<List<Extent>> ReadAsync(IndexObject index) => (await archive.ReadIndexAsync(topic.Id, index)).FindAll(IsLive);

    /// <summary>
    /// Returns whether an extent is still needed. Generations and start offsets only increase, so an obsolete extent stays obsolete.
    /// </summary>
    private bool IsLive(Extent extent) =>
        topic.Partitions[extent.Partition] is var partition
        && extent.Generation == partition.Generation
        && extent.EndOffset > partition.StartOffset;
}
