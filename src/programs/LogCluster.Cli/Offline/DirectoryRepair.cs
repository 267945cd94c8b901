using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>
/// Repairs the data directory of a stopped node. It corrects headers, and replaces damaged batches with empty batches, so that other
/// records retain their offsets. Files that startup can rebuild are renamed. Each original is retained as <c>NAME.damaged</c>. Single use.
/// </summary>
/// <param name="executes">Whether to apply the repairs; false for a preview.</param>
/// <param name="acceptsUnknownOutcomes">True to repair a log even if a transaction may end with the wrong outcome.</param>
internal sealed class DirectoryRepair(string directory, bool executes, bool acceptsUnknownOutcomes)
{
    private const string Suffix = ".damaged";

    private static readonly DataFileKind[] Indexes = [DataFileKind.OffsetIndex, DataFileKind.TimeIndex, DataFileKind.TransactionIndex];
    private static readonly DataFileKind[] Rebuilt = [.. Indexes, DataFileKind.ProducerSnapshot, DataFileKind.LeaderEpochs];

    private readonly List<RepairStep> _steps = [];
    private readonly HashSet<string> _aside = new(StringComparer.Ordinal);

    public IReadOnlyList<RepairStep> Steps => _steps;

    public void Run(IReadOnlyList<Finding> faults, CancellationToken cancellation)
    {
        foreach (var partition in faults.GroupBy(fault => Path.GetDirectoryName(fault.FilePath)!, StringComparer.Ordinal))
        {
            var files = partition
                .Select(fault => DataFile.Of(fault.FilePath))
                .DistinctBy(file => file.FilePath, StringComparer.Ordinal)
                .ToList();
            var isLog =
                PartitionDirectoryName.TryParse(Path.GetFileName(partition.Key), out var name)
                && name.Kind == PartitionDirectoryKind.Log
                && name.Partition.Topic != LogDirectory.MetadataTopic;
            if (isLog && OldMessageSets.Find(PosixDisk.Instance, partition.Key, PosixDisk.Instance.ListFiles(partition.Key)) is { } old)
            {
                _steps.Add(
                    new RepairStep(
                        Path.Combine(partition.Key, old),
                        null,
                        0,
                        "not damaged: it has messages of an old format (magic 0 or 1), which only Kafka can read"
                    )
                    {
                        IsLeft = true,
                    }
                );
                continue;
            }

            if (isLog && files.Exists(file => file.Kind == DataFileKind.Segment))
            {
                if (!TryRepairSegments(partition.Key, name.Partition, cancellation))
                    continue;
            }

            foreach (var file in files.Where(file => file.Kind != DataFileKind.Segment || !isLog))
            {
                // It lacked only the markers that the repaired segment has again.
                if (
                    file.Kind == DataFileKind.TransactionIndex
                    && IndexEntries.TransactionsOf(file.FilePath) is not null
                    && _steps.Exists(step => step.FilePath == Path.ChangeExtension(file.FilePath, SegmentFile.Log))
                )
                    continue;
                if (isLog && Rebuilt.Contains(file.Kind))
                    SetAside(
                        Indexes.Contains(file.Kind) ? [file.FilePath, .. IndexesOf(file)] : [file.FilePath],
                        "set aside; the next start rebuilds it"
                    );
                else
                    _steps.Add(
                        new RepairStep(
                            file.FilePath,
                            null,
                            0,
                            "cannot be repaired without a node: "
                                + "restore it from a backup, or remove the directory where other nodes have the same data"
                        )
                        {
                            IsLeft = true,
                        }
                    );
            }
        }
    }

    /// <summary>Reads the log once to infer its lost markers, and then repairs it. Returns false if it must remain unchanged.</summary>
    private bool TryRepairSegments(string path, TopicPartition partition, CancellationToken cancellation)
    {
        var surveyed = KnownLog.Read(directory, partition);
        ForEachSegment(path, surveyed, (_, _, _) => { }, cancellation);
        surveyed.Lost.Finish();
        if (surveyed.Lost.Unknown.Count > 0)
        {
            var problem = $"the outcome of a transaction of producer {string.Join(", ", surveyed.Lost.Unknown)} may be lost";
            var step = acceptsUnknownOutcomes
                ? $"accepted: {problem}, so it may end with the wrong outcome"
                : $"not repaired: {problem}. Use another replica or a backup, or add --accept-unknown-outcomes";
            _steps.Add(new(path, null, 0, step) { IsLeft = !acceptsUnknownOutcomes });
            if (!acceptsUnknownOutcomes)
                return false;
        }

        ForEachSegment(path, KnownLog.Read(directory, partition) with { InferredCommits = surveyed.Lost.Commits }, Apply, cancellation);
        return true;
    }

    private static void ForEachSegment(
        string path,
        KnownLog log,
        Action<DataFile, IDiskFile, RepairedSegment> use,
        CancellationToken cancellation
    )
    {
        var segments = PosixDisk
            .Instance.ListFiles(path)
            .Where(name => SegmentFile.TryParse(name, SegmentFile.Log, out _))
            .Select(name => DataFile.Of(Path.Combine(path, name)))
            .ToList();
        for (var i = 0; i < segments.Count; i++)
        {
            cancellation.ThrowIfCancellationRequested();
            using var file = PosixDisk.Instance.Open(segments[i].FilePath, DiskOpen.ReadOnly);
            use(segments[i], file, new(segments[i], file, i + 1 < segments.Count ? segments[i + 1].BaseOffset : null, log));
        }
    }

    private void Apply(DataFile file, IDiskFile damaged, RepairedSegment repaired)
    {
        _steps.AddRange(repaired.Steps);
        if (!executes || repaired.Steps.Count == 0)
            return;
        RemoveMarker();
        SetAside(IndexesOf(file));
        Create(NameAside(file.FilePath), original => damaged.CopyTo(0, damaged.Length, original));
        Create(file.FilePath, repaired.WriteTo);
    }

    /// <summary>
    /// Creates a file atomically, by renaming it once it is complete and durable. A kill or a full disk leaves the original unchanged.
    /// </summary>
    private static void Create(string path, Action<IDiskFile> write)
    {
        var temporary = path + ".tmp";
        try
        {
            using (var file = PosixDisk.Instance.Recreate(temporary))
            {
                write(file);
                file.Flush();
            }

            PosixDisk.Instance.Rename(temporary, path);
        }
        catch
        {
            PosixDisk.Instance.DeleteFile(temporary);
            throw;
        }

        PosixDisk.Instance.FlushDirectory(Path.GetDirectoryName(path)!);
    }

    /// <summary>
    /// Returns the index files that must be rebuilt at startup after repairing a file. Excludes a readable transaction index, which remains
    /// valid.
    /// </summary>
    private static IEnumerable<string> IndexesOf(DataFile file) =>
        SegmentFile
            .Extensions.Where(extension =>
                extension != SegmentFile.Log
                && (extension != SegmentFile.TransactionIndex || IndexEntries.TransactionsOf(file.FilePath) is null)
            )
            .Select(extension => Path.ChangeExtension(file.FilePath, extension));

    private void SetAside(IEnumerable<string> paths, string? what = null)
    {
        foreach (var path in paths.Where(path => PosixDisk.Instance.FileExists(path) && _aside.Add(path)))
        {
            if (what is not null)
                _steps.Add(new RepairStep(path, null, 0, what));
            if (!executes)
                continue;
            RemoveMarker();
            PosixDisk.Instance.Rename(path, NameAside(path));
        }
    }

    /// <summary>
    /// Deletes the clean shutdown marker, so that the node checks its logs at startup and is not assumed to have all records.
    /// </summary>
    private void RemoveMarker() => CleanShutdownMarker.Delete(PosixDisk.Instance, directory);

    private static string NameAside(string path) => PosixDisk.Instance.UnusedPath(path + Suffix);
}

/// <summary>One applied or previewed repair action.</summary>
/// <param name="LostCount">The number of offsets whose records are lost.</param>
internal sealed record RepairStep(string FilePath, long? Offset, long LostCount, string What)
{
    /// <summary>Whether the fault remains unrepaired.</summary>
    public bool IsLeft { get; init; }
}
