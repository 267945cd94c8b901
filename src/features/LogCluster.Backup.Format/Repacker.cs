using LogCluster.Core.Buffers;
using LogCluster.Records;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Format;

/// <summary>
/// Merges the small and mostly obsolete packs of one topic into packs with one extent per partition. It only adds objects, which take
/// effect when a later restore point adopts them, so a crash leaves only garbage. Throws <see cref="IOException"/>, and
/// <see cref="InvalidDataException"/> for a damaged index. An instance serves one run.
/// </summary>
/// <param name="round">Names the new objects. No restore point uses this round.</param>
/// <param name="throttle">Waits before the given number of bytes is rewritten, or throws to stop the run.</param>
public sealed class Repacker(BackupArchive archive, SavedTopic topic, RoundId round, MemoryBudget budget, Func<long, Task> throttle)
{
    /// <summary>The number of full indexes whose extents are in memory together, which is about 6 MB.</summary>
    private const int IndexesPerChunk = 4;

    private readonly RepackPlanner _planner = new(topic);
    private readonly ExtentReader _reader = new(archive, topic.Id, budget);
    private readonly List<IndexObject> _indexes = [];

    private List<Extent> _recent = [];
    private int _objectCount;

    public required int PackBytesMax { get; init; }

    public Uuid TopicId => topic.Id;

    /// <summary>The partitions with a corrupt extent. Their packs are not rewritten.</summary>
    public HashSet<int> Damaged { get; } = [];

    /// <summary>
    /// Writes and verifies the new packs and indexes. Returns whether there are changes for a later restore point to include.
    /// </summary>
    public async Task<bool> RunAsync()
    {
        var (indexes, extents, hasChanged) = (new List<IndexObject>(), new List<Extent>(), false);
        await foreach (var (index, page) in new ExtentIndex(archive, topic).ReadPagesAsync())
        {
            extents.AddRange(page);
            if (index is not null)
                indexes.Add(index);
            if (index is not null && extents.Count < IndexesPerChunk * ExtentIndex.MergedCountMax)
                continue;
            var plan = _planner.Plan(extents, PackBytesMax);
            // The plan preserves every live offset: it contains each extent once, in the same order.
            Invariant.Check(plan.SelectMany(step => step.Extents).SequenceEqual(extents, ReferenceEqualityComparer.Instance));
            var repacked = await ExecuteAsync(plan);
            var isSparse =
                indexes.Count > IndexesPerChunk * IndexesPerChunk || indexes.Sum(one => (long)one.ExtentCount) > 2L * extents.Count;
            if (isSparse || !repacked.SequenceEqual(extents, ReferenceEqualityComparer.Instance))
            {
                await WriteIndexesAsync(repacked);
                hasChanged = true;
            }
            else
            {
                _indexes.AddRange(indexes);
                _recent = index is null ? page : [];
            }

            (indexes, extents) = ([], []);
        }

        return hasChanged;
    }

    /// <summary>Returns the extent list for a later version of the topic: the repacked extents, then those uploaded since.</summary>
    public async Task<(List<IndexObject> Indexes, List<Extent> Extents)> RebaseAsync(SavedTopic later)
    {
        var extents = _recent.ToList();
        foreach (
            var index in later.Indexes.ExceptBy(topic.Indexes.Select(one => one.Name), one => one.Name, StringComparer.Ordinal).Append(null)
        )
            extents.AddRange((await new ExtentIndex(archive, later).ReadAsync(index)).Where(IsNewer));
        return (_indexes, extents);

        bool IsNewer(Extent extent) =>
            topic.Partitions.ElementAtOrDefault(extent.Partition) is not { } saved
            || extent.Generation != saved.Generation
            || extent.FromOffset >= saved.CopiedOffset;
    }

    /// <summary>Executes a plan, and returns the extents that replace its sources.</summary>
    private async Task<List<Extent>> ExecuteAsync(List<RepackStep> plan)
    {
        var result = new List<Extent>();
        foreach (var step in plan)
            result.AddRange(step.Action == RepackAction.Merge ? await MergeAsync(step.Extents, step.UsedBytes) : step.Extents);
        return result;
    }

    private async Task<List<Extent>> MergeAsync(List<Extent> sources, int sizeBytes)
    {
        await throttle(sizeBytes);
        var (merged, name, position) = (new SortedDictionary<int, Extent>(), NextName("pack"), 0);
        foreach (var own in sources.GroupBy(extent => extent.Partition).OrderBy(own => own.Key))
        {
            var (generation, offset) = (own.First().Generation, _planner.StartOf(own.First()));
            merged[own.Key] = new()
            {
                Partition = own.Key,
                Generation = generation,
                FromOffset = offset,
                EndOffset = offset,
                Pack = name,
                Position = position,
            };
            position += own.Sum(extent => extent.LengthBytes);
        }

        await budget.AcquireAsync(sizeBytes, cancellation: CancellationToken.None);
        using (var buffer = new PooledBuffer(sizeBytes, budget))
        {
            await foreach (var loaded in _reader.ReadAsync(sources, heldBytes: sizeBytes))
            {
                if (!TryAppend(loaded, merged[loaded.Extent.Partition], buffer.Span))
                    Damaged.Add(loaded.Extent.Partition);
            }

            if (Damaged.Overlaps(merged.Keys))
                return sources;
            Invariant.Check(sources.TrueForAll(source => Covers(merged[source.Partition], source)));
            if (Seal([.. merged.Values], buffer.Span) is > 0 and var length)
                await archive.WritePackAsync(topic.Id, name, buffer.Memory[..length]);
        }

        // The sources will be deleted, so every byte of their replacement is read back.
        await foreach (var loaded in _reader.ReadAsync(merged.Values))
        {
            if (loaded.Damage is { } damage)
                throw new IOException($"after repacking, {damage}");
        }

        return [.. merged.Values];
    }

    private bool Covers(Extent merged, Extent source) =>
        merged.FromOffset <= _planner.StartOf(source) && source.EndOffset <= merged.EndOffset;

    /// <summary>Appends the batches from the log start offset on. Returns false for damage or a gap, which merging would hide.</summary>
    private bool TryAppend(LoadedExtent source, Extent target, Span<byte> pack)
    {
        if (source.Damage is not null || _planner.StartOf(source.Extent) != target.EndOffset)
            return false;
        var batches = source.Batches.Span;
        while (RecordBatchView.TryRead(batches, out var batch) == BatchReadStatus.Complete && batch.LastOffset < target.EndOffset)
            batches = batches[batch.SizeBytes..];
        batches.CopyTo(pack[ExtentReader.EndOf(target)..]);
        target.Checksum = (int)Crc32C.Append((uint)target.Checksum, batches);
        (target.EndOffset, target.LengthBytes) = (source.Extent.EndOffset, target.LengthBytes + batches.Length);
        return true;
    }

    /// <summary>Compacts the pack buffer to remove the gaps left by dropped batches, and returns the final size.</summary>
    private static int Seal(List<Extent> extents, Span<byte> pack)
    {
        var length = 0;
        foreach (var extent in extents)
        {
            pack.Slice(extent.Position, extent.LengthBytes).CopyTo(pack[length..]);
            (extent.Position, length) = (length, length + extent.LengthBytes);
        }

        extents.ForEach(extent => extent.PackBytes = length);
        return length;
    }

    /// <summary>
    /// Writes index objects for the extents. Each pack's extents stay in one index, so a single page shows how much of the pack is live.
    /// </summary>
    private async Task WriteIndexesAsync(List<Extent> extents)
    {
        var page = new List<Extent>();
        foreach (var pack in RepackPlanner.SplitByPack(extents))
        {
            page.AddRange(pack);
            if (page.Count < ExtentIndex.MergedCountMax && !ReferenceEquals(pack[^1], extents[^1]))
                continue;
            _indexes.Add(new() { Name = NextName("index"), ExtentCount = page.Count });
            await archive.WriteIndexAsync(topic.Id, _indexes[^1].Name, page);
            page = [];
        }
    }

    private string NextName(string ending) => $"{round}-{++_objectCount}.{ending}";
}
