using LogCluster.Core;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// All bugs that can be injected into the journal, compaction and the checks for damage, by name. A test asserts that the simulator
/// catches each.
/// </summary>
public static class DurabilityBugList
{
    private static readonly SortedDictionary<string, ClusterBug> All = new(StringComparer.Ordinal)
    {
        ["journal-not-flushed"] = OnDisk(disk => new UnflushedFiles(disk, DataFiles.IsJournal)),
        ["name-of-a-journal-file-not-flushed"] = OnDisk(disk => new UnflushedJournalNames(disk)),
        ["failed-write-of-the-journal-taken-for-done"] = OnDisk(disk => new IgnoredJournalFaults(disk)),
        ["journal-trimmed-without-a-flush-of-the-logs"] = OnDisk(disk => new UnflushedFiles(disk, DataFiles.IsLog)),
        ["only-the-last-journal-file-replayed"] = new() { OnDisk = () => new JournalTrimmedTooEarly() },
        ["compacted-segment-not-flushed"] = OnDisk(disk => new UnflushedFiles(disk, DataFiles.IsCleanedLog)),
        ["interrupted-swap-not-completed"] = BeforeStart(DeleteSwaps),
        ["unfinished-compaction-completed"] = BeforeStart(SwapCleanedLogs),
        ["compacted-offset-too-high"] = BeforeStart(RaiseCompactedOffset),
        ["tombstones-go-too-early"] = new() { Settings = [("log.cleaner.delete.retention.ms", "0")] },
        ["compaction-lag-ignored"] = new() { Settings = [("log.cleaner.min.compaction.lag.ms", "0")] },
        ["damage-in-old-segments-served"] = new() { OnDisk = () => new NoCrcCheckInRecovery(onlySealed: true) },
    };

    public static IEnumerable<string> Names => All.Keys;

    internal static ClusterBug Find(string? name) =>
        name is null
            ? ClusterBug.None
            : All.GetValueOrDefault(name) ?? throw new ArgumentException($"There is no bug {name}.", nameof(name));

    private static ClusterBug OnDisk(Func<IDisk, DiskDecorator> wrap) => new() { OnDisk = () => new DiskBug(wrap) };

    private static ClusterBug BeforeStart(Action<SimulatedDisk, string> change) => new() { OnDisk = () => new ChangedPartitions(change) };

    private static void DeleteSwaps(SimulatedDisk disk, string directory)
    {
        foreach (var path in DataFiles.Files(disk, directory, SegmentFile.Swap))
            disk.DeleteFile(path);
    }

    private static void SwapCleanedLogs(SimulatedDisk disk, string directory)
    {
        foreach (var path in DataFiles.Files(disk, directory, SegmentFile.Cleaned).Where(DataFiles.IsCleanedLog))
            disk.Rename(path, $"{directory}/{Path.GetFileName(path)[..SegmentFile.OffsetDigits]}{SegmentFile.Log}{SegmentFile.Swap}");
    }

    private static void RaiseCompactedOffset(SimulatedDisk disk, string directory)
    {
        const string Checkpoint = $"{SimulatedBroker.DataDirectory}/{OffsetCheckpoint.CleanerFile}";
        var raised = OffsetCheckpoint
            .Read(disk, Checkpoint)
            .Select(entry => new KeyValuePair<TopicPartition, long>(entry.Key, long.MaxValue));
        OffsetCheckpoint.Write(disk, Checkpoint, raised);
    }

    private sealed class ChangedPartitions(Action<SimulatedDisk, string> change) : StorageBug
    {
        public override void BeforeStart(SimulatedDisk disk)
        {
            foreach (var directory in DataFiles.PartitionDirectories(disk))
                change(disk, directory);
        }
    }

    /// <summary>Omits the flush of the directory that follows the first write to a file of the journal.</summary>
    private sealed class UnflushedJournalNames(IDisk disk) : DiskDecorator(disk)
    {
        private bool _isNew;

        protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
        {
            _isNew = DataFiles.IsJournal(path) && (_isNew || offset == 0);
            file.Write(offset, source);
        }

        public override void FlushDirectory(string path)
        {
            if (!_isNew)
                Inner.FlushDirectory(path);
            _isNew = false;
        }
    }

    private sealed class IgnoredJournalFaults(IDisk disk) : DiskDecorator(disk)
    {
        protected override void Write(string path, IDiskFile file, long offset, ReadOnlySpan<byte> source)
        {
            try
            {
                file.Write(offset, source);
            }
            catch (IOException e) when (DataFiles.IsJournal(path) && e is not SimulatedDiskCrashException)
            {
                // Ignoring the error is the bug.
            }
        }
    }
}
