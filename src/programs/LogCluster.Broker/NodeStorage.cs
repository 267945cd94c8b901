using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Logging;
using LogCluster.Node.Partitions;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker;

/// <summary>
/// The startup stage that opens and locks a node's log directories. Call <see cref="Format"/> next. At shutdown, call <see cref="Close"/>
/// or <see cref="Dispose"/> once.
/// </summary>
internal sealed partial class NodeStorage : ILogDirectoryObserver, IDisposable
{
    private readonly NodeRuntime _runtime;
    private readonly string _baseDirectory;
    private readonly bool _isBroker;
    private readonly ILogger _logger;
    private readonly DirectorySpace _space;
    private readonly Action<RecoveryProgress> _opening;
    private readonly List<JournalLoops> _journals;

    /// <summary>The queue of log directories whose device has failed. Each directory is queued at most once.</summary>
    private readonly Mailbox<LogDirectory> _failed = new();

    private NodeStorage(NodeRuntime runtime, NodeSettings settings, Action<RecoveryProgress> opening)
    {
        (_runtime, _baseDirectory, _isBroker) = (runtime, settings.BaseDirectory, settings.IsBroker);
        _logger = runtime.Logging.Of(LogArea.Storage);
        _opening = opening;
        _space = new DirectorySpace(runtime.Time, _logger);
        var startedAt = runtime.Time.GetTimestamp();
        Directories = LogDirectorySet.Open(
            runtime.Disk,
            settings.LogDirectories,
            new LogDirectoryOptions
            {
                WallClockMs = runtime.WallClockMs,
                Time = runtime.Time,
                Random = runtime.OwnRandom(),
                JournalBytesMax = settings.JournalBytesMax,
                RecoveryThreads = settings.RecoveryThreads,
                HasBucket = settings.Bucket is not null,
            },
            observer: this
        );
        Directories.KeepsMetadataApart = settings.KeepsMetadataApart;
        ReportRecovery(runtime.Time.GetElapsedTime(startedAt));
        _ = runtime.Loops.RunAsync("disk space", _space.RunAsync);
        _journals = [.. Directories.All.Select(directory => new JournalLoops(directory, runtime))];
        _journals.ForEach(journal => journal.Start(settings.UsesDirectIo));
    }

    public LogDirectorySet Directories { get; }

    /// <summary>The log directories whose disk is full.</summary>
    public IReadOnlyList<string> Full => _space.Full;

    /// <summary>The node and cluster identity, from <c>meta.properties</c> in the metadata log directory.</summary>
    public MetaProperties Meta => Directories.Metadata.Meta!;

    /// <summary>True if no directory is formatted or contains logs.</summary>
    public bool IsBlank => Directories.All.All(directory => directory.Meta is null && !directory.HasLogs);

    /// <summary>
    /// Checks, locks and recovers the log directories; call <see cref="Format"/> next. On failure, closes everything and throws
    /// <see cref="IOException"/> with a one-sentence message.
    /// </summary>
    /// <param name="opening">Called before each log is opened.</param>
    public static NodeStorage Open(NodeRuntime runtime, NodeSettings settings, Action<RecoveryProgress> opening)
    {
        CheckNeighbours(runtime.Disk, settings.DataDirectory);
        // A single node would start with empty metadata, and treat all these logs as strays.
        if (
            settings.Quorum.IsAlone
            && settings.LogDirectories.FirstOrDefault(path => MetaProperties.IsFromZooKeeper(runtime.Disk, path)) is { } foreign
        )
            throw new IOException(
                $"{foreign} belongs to a Kafka broker whose metadata is in ZooKeeper, and was not changed. Use an empty directory, "
                    + "or migrate that cluster to KRaft first."
            );
        var storage = new NodeStorage(runtime, settings, opening);
        foreach (var (path, reason) in storage.Directories.Unopened)
            storage.LogDirectoryUnopened(path, reason);
        return storage;
    }

    /// <summary>
    /// Throws if an empty node would start next to existing data. The default directory is <c>./data</c>, and a service runs inside its
    /// usual <c>log.dirs</c> directory. Adding or removing that setting therefore shifts the path by one level.
    /// </summary>
    private static void CheckNeighbours(IDisk disk, string directory)
    {
        const string DefaultName = "data";
        bool IsFormatted(string? path) => path is not null && disk.FileExists(Path.Combine(path, MetaProperties.FileName));

        if (IsFormatted(directory))
            return;
        string?[] neighbours =
        [
            Path.Combine(directory, DefaultName),
            Path.GetFileName(directory) == DefaultName ? Path.GetDirectoryName(directory) : null,
        ];
        if (Array.Find(neighbours, IsFormatted) is { } former)
            throw new IOException(
                $"{former} contains node data, but this configuration would start an empty node in {directory}. Set log.dirs="
                    + $"{former}, or move that data away."
            );
    }

    /// <summary>
    /// Formats new directories, and checks that the others belong to this node and to one cluster. Throws <see cref="IOException"/> or
    /// <see cref="InvalidDataException"/> with a one-sentence message.
    /// </summary>
    /// <param name="configuredId">The value of <c>logcluster.cluster.id</c>; null if it is not set.</param>
    /// <param name="discovered">The result of cluster discovery for an unformatted node; otherwise null.</param>
    public void Format(NodeSettings settings, string? configuredId, DiscoveredCluster? discovered)
    {
        foreach (var lost in Directories.All.Where(directory => directory.Meta is null && directory.HasLogs))
        {
            var reason =
                $"{lost.Path} contains data, but its {MetaProperties.FileName} is missing, so its node and cluster are unknown. "
                + "Restore that file. Alternatively, assign the data to this node by running \"logcluster format\" with the original "
                + "--cluster-id, which \"logctl cluster describe\" shows on another node.";
            if (Directories.Metadata.Meta is null)
                throw new InvalidDataException(reason);
            Exclude(lost, reason);
        }

        CheckPlaces(settings);
        var clusterId = Directories.All.Select(directory => directory.Meta?.ClusterId).FirstOrDefault(id => id is not null)
            ?? discovered?.ClusterId;
        var choosesId = discovered is not null || settings.MakesItsOwnCluster || settings.IsItsOwnBootstrapServer;
        if (clusterId is null && configuredId is null && !choosesId)
        {
            throw new InvalidDataException(
                settings.Quorum.StaticVoters.Count > 0
                    ? $"{settings.DataDirectory} is not formatted: set logcluster.cluster.id to the same value on every node. In a "
                        + "container, set CLUSTER_ID."
                    : $"{settings.DataDirectory} is not formatted: set controller.quorum.auto.join.enable=true on each controller to "
                        + "create the cluster automatically, or run \"logcluster format\" with this configuration."
            );
        }

        clusterId ??= configuredId ?? Uuid.Random(_runtime.Random).ToString();
        if (configuredId is not null && configuredId != clusterId)
            throw new InvalidDataException(
                $"{settings.DataDirectory} belongs to cluster {clusterId}, but logcluster.cluster.id is {configuredId}."
            );
        foreach (var directory in Directories.All)
        {
            if (directory.Meta is null)
                LogDirectoryFormatted(directory.Path, clusterId);
            else if (directory.Meta.NodeId != settings.Self)
                throw new InvalidDataException(
                    $"{directory.Path} belongs to node {directory.Meta.NodeId}, but node.id is {settings.Self}."
                );
            else if (directory.Meta.ClusterId != clusterId)
                throw new InvalidDataException(
                    $"{directory.Path} belongs to cluster {directory.Meta.ClusterId}, but {settings.DataDirectory} to {clusterId}."
                );
            if (!directory.Id.IsZero)
                continue;
            var id = Uuid.Random(_runtime.Random);
            if (
                directory.Meta is null
                && directory == Directories.Metadata
                && (settings.IsItsOwnBootstrapServer || discovered is { IsNew: true })
            )
                DirectoryFormatter.WriteOnlyVoter(_runtime.Disk, settings, id);
            try
            {
                directory.Format(new MetaProperties(clusterId, settings.Self, id));
            }
            catch (IOException e) when (directory != Directories.Metadata)
            {
                Exclude(directory, e.Message);
            }
        }

        if (settings.IsBroker && !Directories.OnlineForPartitions.Any())
            throw new IOException("No directory of log.dirs could be opened.");
    }

    private void Exclude(LogDirectory directory, string reason)
    {
        Directories.Exclude(directory, reason);
        LogDirectoryUnopened(directory.Path, reason);
    }

    /// <summary>
    /// Throws if a change to <c>metadata.log.dir</c> or <c>log.dirs</c> has left logs in a location that the node no longer uses for them.
    /// </summary>
    private void CheckPlaces(NodeSettings settings)
    {
        bool HasMetadataLog(LogDirectory directory) => LogDirectory.HasMetadataLog(_runtime.Disk, directory.Path);

        if (Directories.All.Count > 1 && Directories.Online.FirstOrDefault(HasMetadataLog) is { } former && former != Directories.Metadata)
        {
            throw new InvalidDataException(
                $"The metadata log is in {former.Path}, but this configuration expects it in {settings.DataDirectory}. Set "
                    + "metadata.log.dir to the existing location."
            );
        }

        if (settings.KeepsMetadataApart && Directories.Metadata.Logs is [var log, ..])
            throw new InvalidDataException($"{settings.DataDirectory} contains the log of {log.Partition}, but is not among log.dirs.");
    }

    /// <summary>Applies <c>cordoned.log.dirs</c>: these directories get no new partitions.</summary>
    public void Cordon(NodeConfig config)
    {
        var cordoned = CordonedDirectories.Of(config).Select(path => NodeSettings.FullPathOf(path, _baseDirectory)).ToList();
        foreach (var directory in Directories.All)
            directory.IsCordoned = cordoned.Contains(directory.Path);
    }

    /// <summary>
    /// Takes directories offline whose device fails (KIP-112, KIP-858): their partitions are no longer served, and the controller elects
    /// other leaders. Runs until the storage is closed.
    /// </summary>
    /// <param name="notifyController">Called after a directory went offline.</param>
    /// <param name="fail">
    /// Called when the metadata log directory or a broker's last log directory fails, so that the node cannot continue.
    /// </param>
    public async Task HandleFailuresAsync(PartitionTable partitions, Action notifyController, Action<Exception> fail)
    {
        while (await _failed.WaitAsync())
        {
            while (_failed.TryTake(out var directory))
            {
                _runtime.Failures.Count(FailureDomain.LogDirectory, directory.Path, directory.Fault!);
                LogDirectoryFailed(directory.Path, directory.Fault!.Message);
                if (directory == Directories.Metadata)
                {
                    fail(
                        new IOException(
                            $"The log directory {directory.Path}, which has the metadata log, has failed: {directory.Fault!.Message}",
                            directory.Fault
                        )
                    );
                    return;
                }

                if (_isBroker && !Directories.OnlineForPartitions.Any())
                {
                    fail(new IOException($"{directory.Path}, the last of log.dirs, has failed: {directory.Fault!.Message}"));
                    return;
                }

                partitions.TakeOffline(directory);
                notifyController();
            }
        }
    }

    /// <summary>Flushes and closes all logs, and marks the directories as cleanly closed.</summary>
    public void Close(long brokerEpoch)
    {
        StopLoops();
        Directories.Close(brokerEpoch);
    }

    /// <summary>Closes all logs without flushing. The next startup recovers them.</summary>
    public void Dispose()
    {
        StopLoops();
        Directories.Dispose();
    }

    private void StopLoops()
    {
        _failed.Close();
        _space.Stop();
        _journals.ForEach(journal => journal.Stop());
    }

    private void ReportRecovery(TimeSpan duration)
    {
        var logs = Directories.Logs.ToList();
        if (logs.Count > 0)
            LogReplicasRecovered(
                new Duration(duration),
                Directories.All.All(directory => directory.WasCleanlyClosed) ? "a clean" : "an unclean",
                logs.Count,
                logs.Sum(log => log.RecoveryReport.BytesTruncated)
            );
        foreach (var directory in Directories.All)
        {
            var report = directory.JournalReport;
            if (report.LogCount > 0)
                LogJournalReplayed(directory.Path, report.LogCount, report.Bytes);
            if (report.DamagedFiles.Count + report.Incomplete.Count > 0)
                LogJournalDamaged(directory.Path, string.Join(", ", report.DamagedFiles), string.Join(", ", report.Incomplete));
        }
    }

    public void OnOpening(RecoveryProgress progress) => _opening(progress);

    public void OnFailed(LogDirectory directory) => _failed.TryPost(directory);

    public void OnFull(LogDirectory directory) => _space.OnFull(directory);

    public void OnUnknownSetAside(string path) => LogUnknownDirectorySetAside(path);

    public void OnUnopened(TopicPartition partition, Exception fault)
    {
        // I/O errors and corruption have their own messages; any other exception is a bug.
        if (fault is IOException or InvalidDataException or CorruptLogException)
            LogReplicaUnopened(partition, fault.Message);
        else
            _runtime.Failures.Report(FailureDomain.Partition, partition.ToString(), fault);
    }

    public void OnCheckpointCorrupt(string path) => LogCheckpointCorrupt(path);

    public void OnDamaged(PartitionLog log)
    {
        var report = log.RecoveryReport;
        if (report.DamagedFiles.Count > 0)
            LogReplicaDamaged(
                log.Partition,
                log.LogEndOffset,
                report.BytesTruncated,
                string.Join(", ", report.DamagedFiles),
                log.Directory
            );
        else if (report.BytesTruncated > 0)
            LogRecoveryTruncated(log.Partition, log.LogEndOffset, report.BytesTruncated);
        if (report.HeadersCorrected > 0)
            LogHeadersCorrected(log.Partition, report.HeadersCorrected);
    }

    [LoggerMessage(
        EventId = EventIds.DirectoryFormatted,
        Level = LogLevel.Information,
        Message = "Formatted {Directory} for cluster {ClusterId}"
    )]
    private partial void LogDirectoryFormatted(string directory, string clusterId);

    [LoggerMessage(
        EventId = EventIds.DirectoryUnopened,
        Level = LogLevel.Error,
        Message = "The log directory {Directory} could not be opened and is offline: {Reason}"
    )]
    private partial void LogDirectoryUnopened(string directory, string reason);

    [LoggerMessage(
        EventId = EventIds.DirectoryFailed,
        Level = LogLevel.Error,
        Message = "The log directory {Directory} failed and is offline until the node restarts: {Reason}"
    )]
    private partial void LogDirectoryFailed(string directory, string reason);

    [LoggerMessage(
        EventId = EventIds.ReplicasRecovered,
        Level = LogLevel.Information,
        Message = "Opened the log directories in {Duration} after {Reason} stop. Logs: {Count}, bytes truncated by recovery: {Bytes}"
    )]
    private partial void LogReplicasRecovered(Duration duration, string reason, int count, long bytes);

    [LoggerMessage(
        EventId = EventIds.JournalReplayed,
        Level = LogLevel.Information,
        Message = "The journal of {Directory} restored records that the logs lost in a crash. Logs: {Count}, bytes: {Bytes}"
    )]
    private partial void LogJournalReplayed(string directory, int count, long bytes);

    [LoggerMessage(
        EventId = EventIds.JournalDamaged,
        Level = LogLevel.Error,
        Message = "The journal of {Directory} could not restore all records. Damaged files: {Files}. Partitions that lack records here: "
            + "{Partitions}. Other replicas, if any, still have them"
    )]
    private partial void LogJournalDamaged(string directory, string files, string partitions);

    [LoggerMessage(
        EventId = EventIds.ReplicaUnopened,
        Level = LogLevel.Error,
        Message = "The log of {Partition} could not be opened, and its replica here is offline: {Reason}"
    )]
    private partial void LogReplicaUnopened(TopicPartition partition, string reason);

    [LoggerMessage(
        EventId = EventIds.CheckpointCorrupt,
        Level = LogLevel.Warning,
        Message = "Ignored the corrupt checkpoint {Files}, and derived its offsets from the logs. Check the disk"
    )]
    private partial void LogCheckpointCorrupt(string files);

    [LoggerMessage(
        EventId = EventIds.RecoveryTruncated,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} now ends at offset {Offset}: "
            + "recovery removed its last {Bytes} bytes, which were an incomplete or damaged batch"
    )]
    private partial void LogRecoveryTruncated(TopicPartition partition, long offset, long bytes);

    [LoggerMessage(
        EventId = EventIds.HeadersCorrected,
        Level = LogLevel.Warning,
        Message = "Corrected the offset or the leader epoch of {Count} batches of {Partition}, which were corrupted on disk; "
            + "no record is lost"
    )]
    private partial void LogHeadersCorrected(TopicPartition partition, int count);

    [LoggerMessage(
        EventId = EventIds.ReplicaDamaged,
        Level = LogLevel.Warning,
        Message = "The log of {Partition} was damaged and now ends at offset {Offset}. {Bytes} bytes after the corruption contained valid "
            + "records, and were set aside as {Files} in {Directory}; other replicas, if any, still have them"
    )]
    private partial void LogReplicaDamaged(TopicPartition partition, long offset, long bytes, string files, string directory);

    [LoggerMessage(
        EventId = EventIds.UnknownDirectorySetAside,
        Level = LogLevel.Warning,
        Message = "A new log requires the name {Directory}, which had unknown files. They are now in a directory whose name ends in -stray"
    )]
    private partial void LogUnknownDirectorySetAside(string directory);
}
