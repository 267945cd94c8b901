using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// Reads and compacts a topic's extent list. A restore point contains only the newest extents, so that it does not grow with each round.
/// Older extents are in index objects, which merge like the runs of an LSM tree. A topic therefore has few indexes, and each extent is
/// rewritten only a few times.
/// </summary>
public sealed class ExtentIndex(BackupArchive archive, SavedTopic topic)
{
    private static int RecentCountMax => Knob.Of(32);

    /// <summary>The maximum number of extents in a merged index, which is about 100 KB.</summary>
    internal static int MergedCountMax => Knob.Of(8_192, min: 4);

    /// <summary>
    /// Streams the live extents, one page per index. The last page has a null index, and contains the extents stored directly in the
    /// restore point.
    /// </summary>
    public async IAsyncEnumerable<(IndexObject? Index, List<Extent> Extents)> ReadPagesAsync()
    {
        foreach (var index in topic.Indexes.Append(null))
            yield return (index, await ReadAsync(index));
    }

    /// <summary>
    /// Streams the live extents in pages, each partition's in offset order. Throws <see cref="InvalidDataException"/> at an offset gap.
    /// </summary>
    /// <param name="onGap">
    /// If set, receives each gap and its cause instead of an exception. The page then lists the gap as an extent without a pack.
    /// </param>
    public async IAsyncEnumerable<List<Extent>> ReadWholeAsync(Action<Extent, string>? onGap = null)
    {
        var reached = topic.Partitions.ConvertAll(partition => partition.StartOffset);
        string? damage = null;
        foreach (var index in topic.Indexes.Append(null))
        {
            List<Extent> stored = [];
            try
            {
                stored = await ReadAsync(index);
            }
            catch (InvalidDataException e)
            {
                damage = e.Message;
            }

            var page = new List<Extent>(stored.Count);
            foreach (var extent in stored)
            {
                AddGap(page, extent.Partition, extent.FromOffset);
                page.Add(extent);
                reached[extent.Partition] = extent.EndOffset;
            }

            if (index is null)
                topic.Partitions.ForEach(partition => AddGap(page, partition.Index, partition.CopiedOffset));
            yield return page;
        }

        void AddGap(List<Extent> page, int partition, long endOffset)
        {
            if (reached[partition] >= endOffset)
                return;
            var cause = damage ?? $"the backup lacks offset {reached[partition]} of {topic.Name}-{partition}";
            page.Add(
                new()
                {
                    Partition = partition,
                    FromOffset = reached[partition],
                    EndOffset = endOffset,
                }
            );
            (onGap ?? throw new InvalidDataException(cause))(page[^1], cause);
        }
    }

    /// <summary>
    /// Moves the extents stored directly in the restore point into a new index object, once they exceed a threshold. A failure loses no
    /// live extent.
    /// </summary>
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

    /// <summary>
    /// Reads the live extents of an index. If the index is null, returns the live extents stored directly in the restore point.
    /// </summary>
    internal async Task<List<Extent>> ReadAsync(IndexObject? index) =>
        (index is null ? topic.Extents : await archive.ReadIndexAsync(topic.Id, index)).FindAll(IsLive);

    /// <summary>
    /// Returns whether an extent is still needed. Generations and start offsets only increase, so an obsolete extent stays obsolete.
    /// </summary>
    private bool IsLive(Extent extent) =>
        topic.Partitions.ElementAtOrDefault(extent.Partition) is { } partition
        && extent.Generation == partition.Generation
        && extent.EndOffset > partition.StartOffset;
}
