using LogCluster.Core;
using LogCluster.Node.Partitions;
using LogCluster.Replication.InSync;
using LogCluster.Storage.Directories;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Refetches the logs of followers that may have missed a tombstone or transaction marker
/// (docs/internals/replication.md#refetch-after-compaction). The ordinary fetcher fills a replacement log, so replication throttles apply.
/// The old log remains available for an unclean election. <see cref="Add"/> is thread-safe; the repair loop calls the other methods.
/// <code>
/// Waiting --a leader exists, and the disk has space--> Fetching
/// Fetching --new leader epoch, new compaction mark, directory move or disk fault--> Waiting; the replacement is discarded
/// Fetching --the replacement reaches the high watermark--> installed
/// any state --the replica is elected, closed or offline--> cancelled
/// </code>
/// </summary>
internal sealed partial class ReplicaRefetches(NodeId self, TimeProvider time, ILogger logger)
{
    /// <summary>The pause after a disk fault. A retry repeats the whole transfer.</summary>
    private const long RetryMs = 30_000;

    private readonly Lock _lock = new();
    private readonly OrderedDictionary<Partition, Refetch> _refetches = [];

    /// <summary>Registers a partition whose log requires a refetch, unless it is already registered.</summary>
    public void Add(Partition partition)
    {
        lock (_lock)
            _refetches.TryAdd(partition, new(partition));
    }

    /// <summary>Performs the state transitions that are due.</summary>
    public void Advance(PartitionTable partitions)
    {
        foreach (var refetch in All())
        {
            try
            {
                Advance(refetch, partitions);
            }
            catch (IOException e)
            {
                refetch.NotBeforeMs = time.MonotonicMs() + RetryMs;
                refetch.RequiredBytes = refetch.Fetching?.Replacement.Log.SizeBytes * 5 / 4 ?? refetch.RequiredBytes;
                LogRefetchPostponed(refetch.Partition.TopicPartition, e.Message);
                Discard(refetch, partitions);
            }
        }
    }

    /// <summary>Closes all replacements, because the node is stopping.</summary>
    public void DiscardAll(PartitionTable partitions) => All().ForEach(refetch => Discard(refetch, partitions));

    private List<Refetch> All()
    {
        lock (_lock)
            return [.. _refetches.Values];
    }

    private void Advance(Refetch refetch, PartitionTable partitions)
    {
        var partition = refetch.Partition;
        if (refetch.Fetching is var (replacement, directory))
        {
            var isValid =
                partition.Following.Replacement == replacement
                && !replacement.Log.Marks.RequiresRefetch
                && !partition.Log.IsMoving
                && partitions.Directories.Of(partition.Log) == directory;
            if (isValid && !replacement.Following.IsCompleteReplacement)
            {
                Maintain(replacement, SettingsFor(partition), directory);
                return;
            }

            if (isValid)
                Install(partition, replacement, directory, partitions);
            Discard(refetch, partitions);
        }

        lock (_lock)
        {
            if (partition is not { IsClosed: false, IsOffline: false, Log.Marks.RequiresRefetch: true })
            {
                _refetches.Remove(partition);
                return;
            }
        }

        BeginIfPossible(refetch, partitions);
    }

    private void BeginIfPossible(Refetch refetch, PartitionTable partitions)
    {
        Invariant.Check(refetch.Fetching is null);
        var (partition, leadership) = (refetch.Partition, refetch.Partition.Leadership);
        if (
            leadership.Leader == self
            || leadership.Leader == NodeId.None
            || partition.Log.IsMoving
            || time.MonotonicMs() < refetch.NotBeforeMs
        )
            return;
        var (directory, settings) = (partitions.Directories.Of(partition.Log), SettingsFor(partition));
        if (directory.LacksHeadroom(refetch.RequiredBytes))
            throw LacksSpace(directory);
        // The running refetches will release the space of their old logs.
        var reservedBytes = All().Where(other => other.Fetching?.Directory == directory).Sum(other => other.ExpectedBytes);
        if (reservedBytes > 0 && directory.LacksHeadroom(reservedBytes + refetch.ExpectedBytes))
            return;
        var log = directory.Replacements.Create(partition.TopicPartition, partition.TopicId, settings.Log, time.WallClockMs());
        refetch.Fetching = (partition.Following.BeginRefetch(log, settings, leadership), directory);
        partitions.RefreshRole(partition);
        LogRefetchStarted(partition.TopicPartition, leadership.Leader);
    }

    /// <summary>
    /// Returns the settings for a replacement log, with the flush policy disabled. A replacement acknowledges nothing, and is flushed
    /// before it is installed.
    /// </summary>
    private static PartitionSettings SettingsFor(Partition partition) =>
        partition.Settings with
        {
            Log = partition.Settings.Log with { FlushesInGroups = false, FlushFilter = null, FlushMessages = long.MaxValue },
        };

    private void Maintain(Partition replacement, PartitionSettings settings, LogDirectory directory)
    {
        if (replacement.Faults.LacksSpace || directory.LacksHeadroom())
            throw LacksSpace(directory);
        if (replacement.Log.IsFailed)
            throw new IOException($"a write to {replacement.Log.Directory} failed");
        replacement.Configure(settings);
        replacement.Log.FlushIfDue(time.MonotonicMs());
    }

    private static IOException LacksSpace(LogDirectory directory) =>
        new($"{directory.Path} has no space for a second copy of the log. Free disk space, or reassign the replica");

    private void Install(Partition partition, Partition replacement, LogDirectory directory, PartitionTable partitions)
    {
        // The flush may take seconds, and must not block the partition table.
        replacement.Log.Close();
        if (partitions.TryInstall(partition, replacement, directory))
            LogRefetchCompleted(partition.TopicPartition, replacement.Leadership.Leader);
    }

    private static void Discard(Refetch refetch, PartitionTable partitions)
    {
        if (refetch.Fetching is not var (replacement, directory))
            return;
        refetch.Fetching = null;
        replacement.Close();
        partitions.RefreshRole(refetch.Partition);
        directory.Replacements.Discard(replacement.Log);
    }

    private sealed class Refetch(Partition partition)
    {
        public Partition Partition => partition;

        /// <summary>Estimates the size of the replacement from that of the old log.</summary>
        public long ExpectedBytes { get; } = partition.Log.SizeBytes;

        /// <summary>
        /// The free space that the next attempt requires: a quarter more than the last failed attempt used. The first attempt requires
        /// none, because the leader's log may be far smaller than the old log.
        /// </summary>
        public long RequiredBytes { get; set; }

        /// <summary>The replacement being fetched and its directory; null in the Waiting state.</summary>
        public (Partition Replacement, LogDirectory Directory)? Fetching { get; set; }

        /// <summary>The earliest time of the next attempt, on the monotonic clock.</summary>
        public long NotBeforeMs { get; set; } = long.MinValue;
    }

    [LoggerMessage(
        EventId = EventIds.RefetchStarted,
        Level = LogLevel.Warning,
        Message = "Refetching {Partition} from leader {Leader}, because compaction may have removed records that this replica requires. "
            + "The replica rejoins the ISR afterwards"
    )]
    private partial void LogRefetchStarted(TopicPartition partition, NodeId leader);

    [LoggerMessage(
        EventId = EventIds.RefetchCompleted,
        Level = LogLevel.Information,
        Message = "Refetched {Partition} from leader {Leader}, and replaced the old log"
    )]
    private partial void LogRefetchCompleted(TopicPartition partition, NodeId leader);

    [LoggerMessage(
        EventId = EventIds.RefetchPostponed,
        Level = LogLevel.Error,
        Message = "Cannot refetch {Partition}, so this replica stays out of the ISR until a retry succeeds: {Reason}"
    )]
    private partial void LogRefetchPostponed(TopicPartition partition, string reason);
}
