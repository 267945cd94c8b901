using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Simulation.Disk;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;

namespace LogCluster.Simulation.InjectedBugs;

/// <summary>The journal keeps only its newest file, although the logs are not flushed.</summary>
internal sealed class JournalTrimmedTooEarly : StorageBug
{
    public override void BeforeStart(SimulatedDisk disk)
    {
        if (!disk.DirectoryExists(SimulatedBroker.DataDirectory))
            return;
        foreach (var name in disk.ListFiles(SimulatedBroker.DataDirectory).Where(DataFiles.IsJournal).SkipLast(1))
            disk.DeleteFile($"{SimulatedBroker.DataDirectory}/{name}");
    }
}

/// <summary>Recovery points pass unflushed records, so recovery does not check sealed segments.</summary>
internal sealed class RecoveryPointTooFar : StorageBug
{
    public override void BeforeStart(SimulatedDisk disk)
    {
        var points = new SortedDictionary<TopicPartition, long>();
        foreach (var directory in DataFiles.PartitionDirectories(disk))
        {
            var segments = DataFiles.Files(disk, directory, ".log");
            if (segments.Count > 1 && PartitionDirectoryName.TryParse(Path.GetFileName(directory), out var name))
                points[name.Partition] = DataFiles.BaseOffset(segments[^1]) + 1;
        }

        if (points.Count > 0)
            OffsetCheckpoint.Write(disk, $"{SimulatedBroker.DataDirectory}/{OffsetCheckpoint.RecoveryPointFile}", points);
    }
}

/// <summary>The marker of a clean shutdown also exists after a crash, so the start checks nothing.</summary>
internal sealed class CleanMarkerLeftBehind : StorageBug
{
    public override void BeforeStart(SimulatedDisk disk)
    {
        if (DataFiles.PartitionDirectories(disk).Any())
            CleanShutdownMarker.Write(disk, SimulatedBroker.DataDirectory, CleanShutdownMarker.NoBrokerEpoch);
    }
}

/// <summary>
/// Recovery checks the sizes of batches, but not their checksums. To get this effect, all damaged batches with a valid size get a new
/// checksum. With <paramref name="onlySealed"/> recovery is right, but old segments are never checked again.
/// </summary>
internal sealed class NoCrcCheckInRecovery(bool onlySealed = false) : StorageBug
{
    public override void BeforeStart(SimulatedDisk disk)
    {
        var logs = DataFiles.PartitionDirectories(disk).Select(directory => DataFiles.Files(disk, directory, ".log"));
        foreach (var path in logs.SelectMany(files => onlySealed ? files.SkipLast(1) : files))
        {
            using var file = disk.Open(path, DiskOpen.Existing);
            var bytes = new byte[file.Length];
            file.Read(0, bytes);
            for (var at = 0; RecordBatchView.TryRead(bytes.AsSpan(at), out var batch) == BatchReadStatus.Complete; at += batch.SizeBytes)
            {
                if (batch.IsCrcValid())
                    continue;
                RecordBatchHeaderWriter.WriteCrc(bytes.AsSpan(at, batch.SizeBytes));
                file.Write(at, bytes.AsSpan(at, RecordBatchLayout.HeaderSizeBytes));
            }
        }
    }
}

/// <summary>A directory on a new disk gets the id of the old one, so the controller counts on empty replicas.</summary>
internal sealed class NewDiskWithOldId : StorageBug
{
    private const string File = $"{SimulatedBroker.DataDirectory}/{MetaProperties.FileName}";

    private MetaProperties? _first;

    public override void BeforeStart(SimulatedDisk disk)
    {
        if (_first is not null)
            _first.Write(disk, SimulatedBroker.DataDirectory);
        else if (disk.FileExists(File))
            _first = MetaProperties.Read(disk, SimulatedBroker.DataDirectory);
    }
}
