using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Quorum;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.Snapshots;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Tiering;

/// <summary>
/// Prevents a node without an object store from opening logs whose oldest segments are in tiered storage (KIP-405). It would serve only
/// their local segments, and delete the leader epochs needed to find the remote ones. Runs at startup, before any partition log is opened.
/// </summary>
internal sealed class TieredLogs(NodeRuntime runtime, NodeSettings settings, NodeConfig config)
{
    private const string SystemKey = "remote.log.storage.system.enable";

    /// <summary>
    /// The directory that shows that tiered storage was used. Like Kafka, a node creates it in its first log directory and never deletes
    /// it.
    /// </summary>
    private const string IndexCache = "remote-log-index-cache";

    private const int NamedLogsMax = 5;

    private readonly IDisk _disk = runtime.Disk;

    /// <summary>
    /// Throws <see cref="InvalidDataException"/> if logs have remote segments but the node has no object store. The message names the logs
    /// and the fix.
    /// </summary>
    public void Refuse()
    {
        if (settings.Bucket is not null)
            return;
        var isEnabled = bool.Parse(config.Text(SystemKey)!);
        if (!isEnabled && !settings.LogDirectories.Any(path => _disk.DirectoryExists(Path.Combine(path, IndexCache))))
            return;
        var logs = settings.LogDirectories.SelectMany(FindIncomplete).ToList();
        if (logs.Count == 0)
            return;
        // A crash during retention leaves the same traces in an ordinary log, so the metadata decides.
        var image = ReadMetadata();
        logs.RemoveAll(log => image is null ? !isEnabled : !TopicConfigs.IsTiered(image.ConfigsOf(ConfigResource.Topic(log.Topic))));
        if (logs.Count == 0)
            return;
        var others = logs.Count > NamedLogsMax ? $" and {logs.Count - NamedLogsMax} more" : "";
        throw new InvalidDataException(
            $"Older records of {string.Join(", ", logs.Take(NamedLogsMax))}{others} are in tiered storage, but "
                + $"{BucketSettings.ObstacleOf(config) ?? $"this node has no {BucketSettings.UrlKey}"}. No topic log was changed. "
                + "Configure the bucket on this node, or start Kafka on it again and move the replicas of topics with "
                + "remote.storage.enable to brokers that stay on Kafka; \"logctl migrate check\" lists what LogCluster cannot read."
        );
    }

    /// <summary>
    /// Creates the marker directory that makes a later startup without an object store check for tiered logs. Call it after formatting.
    /// </summary>
    public void Mark()
    {
        if (settings.Bucket is null)
            return;
        foreach (var path in settings.LogDirectories)
        {
            try
            {
                if (
                    _disk.DirectoryExists(path) && !settings.LogDirectories.Any(one => _disk.DirectoryExists(Path.Combine(one, IndexCache)))
                )
                    _disk.CreateDirectoryDurably(Path.Combine(path, IndexCache));
            }
            catch (IOException)
            {
                // The node must start with a disk that is full or has failed.
            }
        }
    }

    private List<TopicPartition> FindIncomplete(string path)
    {
        var found = new List<TopicPartition>();
        try
        {
            var starts = OffsetCheckpoint.Read(_disk, Path.Combine(path, OffsetCheckpoint.LogStartFile));
            foreach (var name in _disk.ListDirectories(path))
            {
                if (
                    PartitionDirectoryName.TryParse(name, out var parsed)
                    && parsed is { Kind: PartitionDirectoryKind.Log, Partition.Topic: not LogDirectory.MetadataTopic }
                    && StartsBeforeItsSegments(Path.Combine(path, name), starts.GetValueOrDefault(parsed.Partition, long.MaxValue))
                )
                    found.Add(parsed.Partition);
            }
        }
        catch (IOException)
        {
            // The directory is new, or opening it reports the fault.
        }

        return found;
    }

    /// <summary>
    /// Returns whether a log starts before its first local segment. Also checks the oldest leader epoch, because after a crash the
    /// checkpoint may lack a new log.
    /// </summary>
    private bool StartsBeforeItsSegments(string directory, long checkpointedStart)
    {
        try
        {
            var start = LeaderEpochCheckpoint.Read(_disk, directory) is [var oldest, ..]
                ? Math.Min(oldest.StartOffset, checkpointedStart)
                : checkpointedStart;
            var firstSegment = _disk
                .ListFiles(directory)
                .Min(name => SegmentFile.TryParse(name, SegmentFile.Log, out var offset) ? offset : (long?)null);
            return start < firstSegment;
        }
        catch (IOException)
        {
            // Such a log does not open either, and must not hide the others.
            return false;
        }
    }

    /// <summary>Reads the metadata image from the local metadata log; null if the log is missing or corrupt.</summary>
    private MetadataImage? ReadMetadata()
    {
        if (!LogDirectory.HasMetadataLog(_disk, settings.DataDirectory))
            return null;
        using var processLock = LogDirectory.TakeLock(_disk, settings.DataDirectory);
        var partition = new TopicPartition(LogDirectory.MetadataTopic, 0);
        var directory = Path.Combine(settings.DataDirectory, partition.ToString());
        try
        {
            // Opened as the only copy, so that damage is left to the regular recovery, which reports it.
            var options = new LogOpenOptions { IsOnlyCopy = true, WallClockMs = runtime.TimestampMs };
            using var log = PartitionLog.Open(_disk, directory, partition, LogConfig.Default, options);
            return StoppedMetadata.Read(log, SnapshotStore.Open(_disk, directory, new QuorumRecords()));
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }
}
