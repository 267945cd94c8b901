using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>The files of a partition directory, after changes that a crash interrupted were completed or undone.</summary>
internal sealed class PartitionFiles
{
    private static readonly string[] NamesWithoutOffset =
    [
        AppendTimes.FileName,
        CompactionMarkFile.FileName,
        GaplessRange.FileName,
        LeaderEpochCheckpoint.FileName,
        LostRecords.IncompleteMarkName,
        PartitionMetadata.FileName,
        TransactionIndexChecksums.FileName,
    ];

    private readonly HashSet<string> _names;

    private PartitionFiles(IReadOnlyList<string> names)
    {
        _names = new HashSet<string>(names, StringComparer.Ordinal);
        LogOffsets = Offsets(names, SegmentFile.Log);
        SnapshotOffsets = Offsets(names, SegmentFile.Snapshot);
    }

    /// <summary>Base offsets of the segments, ascending.</summary>
    public IReadOnlyList<long> LogOffsets { get; }

    public IReadOnlyList<long> SnapshotOffsets { get; }

    public bool HasIndexes(long baseOffset) => Has(baseOffset, SegmentFile.OffsetIndex) && Has(baseOffset, SegmentFile.TimeIndex);

    public bool HasTransactionIndex(long baseOffset) => Has(baseOffset, SegmentFile.TransactionIndex);

    /// <summary>
    /// Whether a segment before the first one has left its index but no <c>.log</c> file. Deleting a segment never leaves that state.
    /// </summary>
    public bool HasOrphanedFirstIndex { get; private init; }

    public bool HasCompactionMark => _names.Contains(CompactionMarkFile.FileName);

    public bool HasIncompleteMark => _names.Contains(LostRecords.IncompleteMarkName);

    public bool HasGaplessRange => _names.Contains(GaplessRange.FileName);

    public bool HasTransactionIndexChecksums => _names.Contains(TransactionIndexChecksums.FileName);

    private bool Has(long baseOffset, string extension) => _names.Contains($"{baseOffset:D20}{extension}");

    private static List<long> Offsets(IEnumerable<string> names, string extension) =>
        [
            .. names
                .Where(name => SegmentFile.TryParse(name, extension, out _))
                .Select(name => long.Parse(name.AsSpan(0, SegmentFile.OffsetDigits)))
                .Order(),
        ];

    /// <summary>
    /// Completes interrupted swaps, deletes leftover files, and lists a partition directory. If the log contains legacy message sets,
    /// throws <see cref="IOException"/> and changes nothing. The replica then preserves the log, as after any failure to open a file.
    /// </summary>
    public static PartitionFiles CleanUp(IDisk disk, string directory)
    {
        var names = ListOwn(disk, directory);
        if (OldMessageSets.Find(disk, directory, names) is { } old)
            throw OldFormat(Path.Combine(directory, old));
        var firstLog = names.Where(name => name.Contains(SegmentFile.Log, StringComparison.Ordinal)).Min(name => (long?)OffsetOf(name));
        var hasOrphanedFirstIndex = Offsets(names, SegmentFile.OffsetIndex) is [var firstIndex, ..] && firstIndex < firstLog;
        if (FinishSwaps(disk, directory, names) || names.Exists(IsLeftover))
        {
            // Orphans are deleted first. Without its .deleted file, an orphan would look like a lost segment after a crash.
            var left = ListOwn(disk, directory).ToHashSet(StringComparer.Ordinal);
            foreach (var name in left.Where(name => IsOrphan(left, name)).Concat(left.Where(IsLeftover)))
                disk.DeleteFile(Path.Combine(directory, name));
            names = ListOwn(disk, directory);
        }

        return new PartitionFiles(names) { HasOrphanedFirstIndex = hasOrphanedFirstIndex };
    }

    public static IOException OldFormat(string path) =>
        new(
            $"{path} has messages of an old format (magic 0 or 1), which only Kafka can read. The log stays unchanged; "
                + "let Kafka copy its records to a new topic."
        );

    /// <summary>Lists the files that belong to the log. Ignores files from operators and other tools, whatever their suffix.</summary>
    private static List<string> ListOwn(IDisk disk, string directory) =>
        [
            .. disk.ListFiles(directory)
                .Where(name =>
                    OffsetOf(name) != long.MaxValue || NamesWithoutOffset.Any(own => name.StartsWith(own, StringComparison.Ordinal))
                ),
        ];

    private static bool IsLeftover(string name) =>
        name.EndsWith(SegmentFile.Deleted, StringComparison.Ordinal)
        || name.EndsWith(SegmentFile.Cleaned, StringComparison.Ordinal)
        || name.EndsWith(".tmp", StringComparison.Ordinal);

    /// <summary>Returns whether a file is an index whose log file is missing.</summary>
    private static bool IsOrphan(HashSet<string> names, string name) =>
        (
            name.EndsWith(SegmentFile.OffsetIndex, StringComparison.Ordinal)
            || name.EndsWith(SegmentFile.TimeIndex, StringComparison.Ordinal)
            || name.EndsWith(SegmentFile.TransactionIndex, StringComparison.Ordinal)
        ) && !names.Contains(Path.ChangeExtension(name, SegmentFile.Log));

    /// <summary>
    /// Completes or rolls back interrupted segment swaps. A <c>.log.swap</c> file is a complete compacted segment that replaces those in
    /// its offset range. If a <c>.cleaned</c> file exists at or below its offset, the swap had not started, and the swap file is deleted.
    /// </summary>
    private static bool FinishSwaps(IDisk disk, string directory, IReadOnlyList<string> names)
    {
        const string LogSwap = SegmentFile.Log + SegmentFile.Swap;
        var swaps = names.Where(name => name.EndsWith(SegmentFile.Swap, StringComparison.Ordinal)).ToList();
        if (swaps.Count == 0)
            return false;
        var cleaned = names
            .Where(name => name.EndsWith(SegmentFile.Cleaned, StringComparison.Ordinal))
            .Select(OffsetOf)
            .DefaultIfEmpty(long.MaxValue)
            .Min();
        foreach (var name in swaps.Where(name => OffsetOf(name) >= cleaned))
            disk.DeleteFile(Path.Combine(directory, name));
        foreach (var name in swaps.Where(name => OffsetOf(name) < cleaned && name.EndsWith(LogSwap, StringComparison.Ordinal)))
        {
            var from = OffsetOf(name);
            var end = EndOffsetOf(disk, Path.Combine(directory, name), from);
            var covered = names.Where(other => SegmentFile.Extensions.Any(extension => SegmentFile.TryParse(other, extension, out _)));
            foreach (var other in covered.Where(other => OffsetOf(other) >= from && OffsetOf(other) < end))
                disk.DeleteFile(Path.Combine(directory, other));
        }

        foreach (var name in swaps.Where(name => OffsetOf(name) < cleaned))
            disk.Rename(Path.Combine(directory, name), Path.Combine(directory, name[..^SegmentFile.Swap.Length]));
        disk.FlushDirectory(directory);
        return true;
    }

    private static long OffsetOf(string name) =>
        name.Length > SegmentFile.OffsetDigits && long.TryParse(name.AsSpan(0, SegmentFile.OffsetDigits), out var offset)
            ? offset
            : long.MaxValue;

    private static long EndOffsetOf(IDisk disk, string path, long baseOffset)
    {
        using var file = disk.Open(path, DiskOpen.ReadOnly);
        var walker = new BatchWalker(file, 0, (int)file.Length, stackalloc byte[BatchWalker.BufferBytes]);
        var end = baseOffset + 1;
        while (walker.MoveNext())
            end = walker.Current.NextOffset;
        return end;
    }
}
