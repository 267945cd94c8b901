using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// Decides which packs of a topic to merge, without any I/O. It merges only neighbouring packs, which preserves the offset order of each
/// partition. It splits the packs into runs that fit one pack, and merges each run except for its large leading packs.
/// </summary>
internal sealed class RepackPlanner(SavedTopic topic)
{
    /// <summary>
    /// The divisor of the maximum pack size that defines a small pack. Packs above an eighth of the maximum are efficient to read, and
    /// rewriting them would store their bytes twice.
    /// </summary>
    private const int SmallFraction = 8;

    /// <summary>Whether all obsolete bytes must be removed, because they may contain values that compaction has erased.</summary>
    private readonly bool _mustErase = topic.Partitions.Exists(saved => saved is { CompactedOffset: > 0, Generation: > 0 });

    /// <summary>Groups neighbouring extents by their pack.</summary>
    public static IEnumerable<List<Extent>> SplitByPack(List<Extent> extents)
    {
        for (var (start, end) = (0, 1); end <= extents.Count; end++)
        {
            if (end < extents.Count && extents[end].Pack == extents[start].Pack)
                continue;
            yield return extents[start..end];
            start = end;
        }
    }

    /// <summary>Plans the repack steps for the given live extents, preserving their order.</summary>
    public List<RepackStep> Plan(List<Extent> extents, int packBytesMax)
    {
        var (plan, run, runBytes) = (new List<RepackStep>(), new Queue<Pack>(), 0);
        foreach (var pack in SplitByPack(extents).Select(Measure))
        {
            var stays = !pack.IsWasteful && pack.UsedBytes >= packBytesMax / SmallFraction;
            if (stays || runBytes + pack.UsedBytes > packBytesMax)
                EndRun();
            run.Enqueue(pack);
            runBytes += pack.UsedBytes;
            if (stays)
                EndRun();
        }

        EndRun();
        return plan;

        void EndRun()
        {
            // A pack is rewritten only if it grows by half, so each byte is rewritten a logarithmic number of times.
            while (
                run.TryPeek(out var first) && !first.IsWasteful && (run.Count == 1 || first.UsedBytes > 2 * (runBytes - first.UsedBytes))
            )
            {
                plan.Add(new(RepackAction.Retain, run.Dequeue().Extents, first.UsedBytes));
                runBytes -= first.UsedBytes;
            }

            if (run.Count > 0)
                plan.Add(new(RepackAction.Merge, [.. run.SelectMany(pack => pack.Extents)], runBytes));
            (run, runBytes) = ([], 0);
        }
    }

    /// <summary>Returns the first live offset of an extent.</summary>
    public long StartOf(Extent extent) => Math.Max(extent.FromOffset, topic.Partitions[extent.Partition].StartOffset);

    private Pack Measure(List<Extent> extents)
    {
        var (usedBytes, sizeBytes) = (extents.Sum(extent => extent.LengthBytes), extents[0].PackBytes);
        var liveBytes = extents.Sum(extent =>
            (double)extent.LengthBytes * (extent.EndOffset - StartOf(extent)) / (extent.EndOffset - extent.FromOffset)
        );
        var isMostlyObsolete = 2 * liveBytes < Math.Max(sizeBytes, ExtentReader.EndOf(extents[^1]));
        return new(extents, usedBytes, usedBytes > 0 && (isMostlyObsolete || (_mustErase && usedBytes != sizeBytes)));
    }

    private sealed record Pack(List<Extent> Extents, int UsedBytes, bool IsWasteful);
}

/// <summary>The extents that form one pack after repacking, with their current size.</summary>
internal sealed record RepackStep(RepackAction Action, List<Extent> Extents, int UsedBytes);

internal enum RepackAction
{
    Retain,
    Merge,
}
