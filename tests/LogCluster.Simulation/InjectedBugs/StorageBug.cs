using LogCluster.Simulation.Disk;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>
/// A bug that the node might have, injected to see whether the simulator catches it. The code of the node does not change. Instead, a
/// bug changes the writes to the disk, or the files before a start, like the wrong code would. Each run needs a new instance.
/// </summary>
public abstract class StorageBug
{
    /// <summary>Returns the disk for the node. Called at each start.</summary>
    public virtual IDisk Wrap(SimulatedDisk disk) => disk;

    /// <summary>Called before each start, to change the files.</summary>
    public virtual void BeforeStart(SimulatedDisk disk) { }
}

/// <summary>All bugs that can be injected into a single node, by name. A test asserts that the simulator catches each.</summary>
public static class StorageBugList
{
    public static IReadOnlyList<(string Name, Func<StorageBug> Make)> All { get; } =
    [
        ("log-not-flushed", OnDisk(disk => new UnflushedFiles(disk, DataFiles.IsLog))),
        (
            "metadata-log-not-flushed",
            OnDisk(disk => new UnflushedFiles(disk, path => DataFiles.IsMetadata(path) && DataFiles.Has(path, ".log")))
        ),
        ("small-files-not-flushed", OnDisk(disk => new UnflushedFiles(disk, path => DataFiles.Has(path, ".tmp")))),
        ("sealed-segments-not-flushed", OnDisk(disk => new UnflushedSealedSegments(disk))),
        ("names-of-segments-not-flushed", OnDisk(disk => new UnflushedDirectories(disk, path => Path.GetDirectoryName(path) != "/"))),
        ("names-of-partitions-not-flushed", OnDisk(disk => new UnflushedDirectories(disk, path => Path.GetDirectoryName(path) == "/"))),
        ("failed-flush-taken-for-done", OnDisk(disk => new IgnoredFaults(disk, ofWrites: false, ofFlushes: true))),
        ("failed-write-taken-for-done", OnDisk(disk => new IgnoredFaults(disk, ofWrites: true, ofFlushes: false))),
        ("acknowledged-from-memory", OnDisk(disk => new LateWrites(disk))),
        ("acknowledged-before-the-journal-is-flushed", OnDisk(disk => new UnflushedFiles(disk, DataFiles.IsJournal))),
        ("journal-trimmed-too-early", () => new JournalTrimmedTooEarly()),
        ("offset-index-ahead", OnDisk(disk => new WrongIndexEntries(disk, ".index"))),
        ("time-index-ahead", OnDisk(disk => new WrongIndexEntries(disk, ".timeindex"))),
        ("producer-snapshot-too-old", OnDisk(disk => new StaleContent(disk, path => DataFiles.Has(path, ".snapshot")))),
        ("producer-snapshot-from-after-the-tail", () => new SnapshotFromAfterTail()),
        ("no-crc-check-in-recovery", () => new NoCrcCheckInRecovery()),
        ("clean-marker-left-behind", () => new CleanMarkerLeftBehind()),
        ("recovery-point-beyond-the-flush", () => new RecoveryPointTooFar()),
    ];

    /// <summary>Null without a name. Throws if the list does not have it.</summary>
    public static StorageBug? Make(string? name) =>
        name is null
            ? null
            : All.FirstOrDefault(bug => bug.Name == name).Make?.Invoke()
                ?? throw new ArgumentException($"There is no bug {name}.", nameof(name));

    private static Func<StorageBug> OnDisk(Func<IDisk, DiskDecorator> wrap) => () => new DiskBug(wrap);
}
