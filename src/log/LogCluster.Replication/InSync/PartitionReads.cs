using System.Runtime.InteropServices;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Records;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Replication.InSync;

/// <summary>Serves a partition's reads and offset lookups for consumers and followers. Thread-safe; log reads take no lock.</summary>
public sealed class PartitionReads
{
    /// <summary>How long an offset lookup waits for the flush of the records that crash recovery found.</summary>
    private static readonly TimeSpan RecoveryFlushWaitMax = TimeSpan.FromSeconds(10);

    private readonly Partition _partition;
    private readonly ReplicationContext _context;
    private StandbyHold? _standbyHold;

    internal PartitionReads(Partition partition, ReplicationContext context) => (_partition, _context) = (partition, context);

    /// <summary>The progress of a standby cluster that copies this partition. Created on first use.</summary>
    public StandbyHold StandbyHold => _standbyHold ?? LazyInitializer.EnsureInitialized(ref _standbyHold, () => new(_context.Time));

    private PartitionLog Log => _partition.Log;

    /// <summary>
    /// Reads for a consumer: below the high watermark, or with <paramref name="readCommitted"/> below the last stable offset. A follower
    /// serves consumers only with <paramref name="alsoFromFollower"/> (KIP-392), up to the high watermark that it knows. Records in the
    /// object store may be <see cref="PartitionRead.IsPending"/>.
    /// </summary>
    /// <param name="user">The principal whose memory share is charged for remote reads; null for internal reads.</param>
    public PartitionRead Read(
        long offset,
        LeaderEpoch currentEpoch,
        int bytesMax,
        bool minOneBatch,
        bool readCommitted,
        bool alsoFromFollower = false,
        Principal? user = null
    )
    {
        if (Check(currentEpoch, alsoFromFollower) is var fault and not ErrorCode.None)
            return PartitionRead.Failed(fault);
        if (_partition.Settings.IsHidden)
            return PartitionRead.Failed(ErrorCode.NotLeaderOrFollower);
        var highWatermark = _partition.HighWatermark.Current;
        var lastStableOffset = Log.LastStableOffset(highWatermark);
        var end = _context.Rules.ReadEnd(readCommitted, highWatermark, lastStableOffset);
        _context.Interleave?.Invoke();
        try
        {
            var read = Log.ReadForConsumer(offset, bytesMax, end, minOneBatch, readCommitted, user);
            // kafkajs does not advance past a response that contains only an empty batch, such as the gap that a restore leaves.
            if (user is not null && read.Slice is { Length: RecordBatchLayout.HeaderSizeBytes } empty && read.NextOffset < end)
            {
                empty.Dispose();
                read = Log.ReadForConsumer(read.NextOffset, bytesMax, end, minOneBatch, readCommitted, user);
            }

            if (read.Error != ErrorCode.None && !read.IsPending && !read.IsRemote)
                return Fail(read, offset);
            return new PartitionRead(read.Error, highWatermark, lastStableOffset, Log.LogStartOffset, read.Slice)
            {
                AbortedTransactions = readCommitted ? read.AbortedTransactions ?? [] : null,
                HasMore = read.Error == ErrorCode.None && read.NextOffset < end,
                IsRemote = read.IsRemote,
                Loading = read.Loading,
                Mark = MarkOf(read),
            };
        }
        catch (IOException e)
        {
            return Fail(e, offset);
        }
    }

    /// <summary>
    /// Reads for a follower, up to the log end offset, or returns the diverging epoch (KIP-595). With <paramref name="noteProgress"/>, the
    /// fetch acknowledges the replica's flushed records. Besides the consumer errors, returns UNKNOWN_LEADER_EPOCH if the local metadata
    /// lacks the replica, NOT_LEADER_OR_FOLLOWER for a stale broker epoch, OFFSET_OUT_OF_RANGE for an unknown last fetched epoch, and
    /// OFFSET_MOVED_TO_TIERED_STORAGE below the local start offset.
    /// </summary>
    public PartitionRead ReadAsReplica(in ReplicaFetch fetch, int bytesMax, bool minOneBatch, bool noteProgress)
    {
        if (CheckLeader(fetch.CurrentEpoch) is var fault and not ErrorCode.None)
            return PartitionRead.Failed(fault);
        if (_partition.Leader is not { } leader)
            return PartitionRead.Failed(ErrorCode.NotLeaderOrFollower);
        if (leader.Find(fetch.Replica) is null)
            return PartitionRead.Failed(
                fetch.CurrentEpoch == LeaderEpoch.None ? ErrorCode.NotLeaderOrFollower : ErrorCode.UnknownLeaderEpoch
            );
        // Taken before the read, so that records appended meanwhile do not make the replica look as if it lagged.
        var (highWatermark, endOffset) = (_partition.HighWatermark.Current, Log.LogEndOffset);
        var found = new PartitionRead(ErrorCode.None, highWatermark, Log.LastStableOffset(highWatermark), Log.LogStartOffset, null)
        {
            LogEndOffset = endOffset,
            RequiresDurableStart = fetch.AcknowledgedStartOffset < _partition.Backup.TrimmedOffset,
        };
        try
        {
            if (WithDivergence(found, new(fetch.Offset, fetch.LastFetchedEpoch)) is { } diverged)
                return diverged;

            _context.Interleave?.Invoke();
            var read = Log.ReadChecked(fetch.Offset, bytesMax, long.MaxValue, minOneBatch);

            // A Kafka follower takes the log start offset from this response.
            if (read.IsPending)
                return found with { Error = read.Error };
            if (read.Error != ErrorCode.None)
                return Fail(read, fetch.Offset);
            // Another leader may have taken over meanwhile, and replaced the records.
            var isCurrent = _partition.Leader?.Epoch == leader.Epoch;
            if (isCurrent && noteProgress)
                isCurrent = _partition.TryNoteFetch(fetch, leader.Epoch, endOffset);
            if (isCurrent)
                return found with
                {
                    Slice = read.Slice,
                    HasMore = read.NextOffset < endOffset,
                    MayFetchAhead =
                        read.Slice is not null && (read.NextOffset < endOffset || leader.InSync.Members.Contains(fetch.Replica)),
                    Mark = _context.Rules.ReportedMark(MarkOf(read)),
                };
            read.Slice?.Dispose();
            return PartitionRead.Failed(ErrorCode.NotLeaderOrFollower);
        }
        catch (IOException e)
        {
            return Fail(e, fetch.Offset);
        }
    }

    private CompactionMark? MarkOf(in ReadResult read) => Log.Config.Compacts || read.Mark?.EndOffset > 0 ? read.Mark : null;

    /// <summary>
    /// Checks a consumer's position against the leader epochs of this log (KIP-595). Returns null if the consumer may <see cref="Read"/>.
    /// Otherwise the result has the diverging epoch, or OFFSET_OUT_OF_RANGE if the log does not know the consumer's last epoch.
    /// </summary>
    public PartitionRead? FindDivergence(OffsetAndEpoch position, LeaderEpoch currentEpoch, bool alsoFromFollower)
    {
        if (position.Epoch == LeaderEpoch.None || Check(currentEpoch, alsoFromFollower) != ErrorCode.None || _partition.Settings.IsHidden)
            return null;
        var highWatermark = _partition.HighWatermark.Current;
        return WithDivergence(new(ErrorCode.None, highWatermark, Log.LastStableOffset(highWatermark), Log.LogStartOffset, null), position);
    }

    private PartitionRead? WithDivergence(in PartitionRead empty, OffsetAndEpoch position)
    {
        // A standby leader does not begin its own epoch, so a follower may have a later one.
        var epoch =
            _partition.Settings.Standby != StandbyMode.None && Log.LeaderEpochs.Latest is var latest && latest < position.Epoch
                ? latest
                : position.Epoch;
        if (position.Epoch == LeaderEpoch.None || _context.Rules.DivergenceOf(EndOfEpoch(epoch), position) is not { } diverging)
            return null;
        var isKnown = diverging.Epoch != LeaderEpoch.None && position.Offset >= Log.LogStartOffset;
        return isKnown ? empty with { Diverging = diverging } : PartitionRead.Failed(ErrorCode.OffsetOutOfRange);
    }

    /// <summary>
    /// Builds the result of a failed read, and reports corruption. If another in-sync replica can take over, the retriable
    /// KAFKA_STORAGE_ERROR replaces CORRUPT_MESSAGE, which clients treat as final.
    /// </summary>
    private PartitionRead Fail(in ReadResult read, long offset)
    {
        if (read.Error != ErrorCode.CorruptMessage)
            return PartitionRead.Failed(read.Error);
        _partition.Faults.ReportDamage(offset);
        return PartitionRead.Failed(_partition.HasOtherInSync ? ErrorCode.KafkaStorageError : read.Error) with
        {
            OffsetAfterDamage = read.NextOffset,
        };
    }

    private PartitionRead Fail(IOException fault, long offset)
    {
        if (LostContent.Is(fault))
            _partition.Faults.ReportDamage(offset);
        // The file cannot be opened here, but another replica can serve its records.
        else if (_partition.LeadsOthers && _partition.HasOtherInSync)
            _partition.Faults.ReportFailure(fault);
        return PartitionRead.Failed(ErrorCode.KafkaStorageError);
    }

    /// <summary>Returns whether repeating an empty read would give the same result. This is much cheaper than reading.</summary>
    public bool IsUnchangedSince(in PartitionRead read) =>
        _partition.IsLeader
        && Log.LogEndOffset == read.LogEndOffset
        && Log.LogStartOffset == read.LogStartOffset
        && _partition.HighWatermark.Current == read.HighWatermark;

    /// <summary>
    /// Returns the leader, followed by the in-sync followers known to have the offset. Empty if this node is not the leader.
    /// </summary>
    public IReadOnlyList<ReplicaView> ReplicasWith(long offset) => _partition.ReplicasWith(offset);

    /// <summary>
    /// Redirects a consumer to a preferred read replica. The result contains this replica's offsets and no records, or an error of
    /// <see cref="CheckLeader"/>.
    /// </summary>
    public PartitionRead Redirect(LeaderEpoch currentEpoch, NodeId replica)
    {
        if (CheckLeader(currentEpoch) is var fault and not ErrorCode.None)
            return PartitionRead.Failed(fault);
        var highWatermark = _partition.HighWatermark.Current;
        return new PartitionRead(ErrorCode.None, highWatermark, Log.LastStableOffset(highWatermark), Log.LogStartOffset, null)
        {
            PreferredReplica = replica,
        };
    }

    /// <summary>True for a member of the ISR that the controller last committed; false while this node does not lead.</summary>
    public bool IsInSync(NodeId replica) => _partition.Leader is { } leader && leader.InSync.Members.Contains(replica);

    /// <summary>
    /// Returns the monitor on which a fetch waits: the high watermark for a consumer, or the log end offset for a follower. The latter is
    /// null if this node is no longer the leader.
    /// </summary>
    public OffsetMonitor? MonitorFor(bool isReplica) => isReplica ? _partition.LogEnd : _partition.HighWatermark;

    /// <summary>
    /// Finds the first record at or after a time, or an offset of <see cref="OffsetQuery"/>. A consumer sees records below the high
    /// watermark, with <paramref name="readCommitted"/> below the last stable offset; a replica sees the whole log. Null when there is no
    /// such record. OFFSET_NOT_AVAILABLE from a new leader that does not know yet how far the log is committed (KIP-207). Throws
    /// <see cref="IOException"/>. A search in the object store waits, and can be cancelled. After a crash, the only replica of a partition
    /// waits for the flush of its recovered records, because librdkafka does not retry OFFSET_NOT_AVAILABLE.
    /// </summary>
    public async ValueTask<(ErrorCode Error, FoundRecord? Found)> FindOffsetAsync(
        long timestamp,
        bool readCommitted,
        bool forReplica,
        LookupClient? user = null,
        CancellationToken cancellation = default
    )
    {
        if (_partition.Settings.IsHidden && !forReplica)
            return (ErrorCode.NotLeaderOrFollower, null);
        if (!forReplica && _partition.Leader is { ReplicaCount: 1 } sole && sole.EpochStartOffset > _partition.HighWatermark.Current)
        {
            if (!_partition.TryWaitForCommit(sole.Epoch, sole.EpochStartOffset, RecoveryFlushWaitMax, out var flushed))
                return (ErrorCode.NotLeaderOrFollower, null);
            await flushed;
            if (_partition.Leader?.Epoch != sole.Epoch)
                return (ErrorCode.NotLeaderOrFollower, null);
        }

        var highWatermark = _partition.HighWatermark.Current;
        var limit =
            forReplica ? Log.LogEndOffset
            : readCommitted ? Log.LastStableOffset(highWatermark)
            : highWatermark;
        var unknown =
            !forReplica && _partition.Leader is { } leader && leader.EpochStartOffset > highWatermark
                ? ErrorCode.OffsetNotAvailable
                : ErrorCode.None;
        var (view, copiedEnd) = (Log.View, Log.Tier.CopiedEndOffset);
        switch (timestamp)
        {
            case OffsetQuery.Latest:
                return (unknown, unknown == ErrorCode.None ? new FoundRecord(limit, -1, _partition.Leadership.Epoch) : null);
            case OffsetQuery.Earliest:
                return (ErrorCode.None, At(view.LogStartOffset));
            case OffsetQuery.EarliestLocal:
                return (ErrorCode.None, At(view.LocalStartOffset));
            case OffsetQuery.LatestTiered:
                return (ErrorCode.None, copiedEnd > view.LogStartOffset ? At(copiedEnd - 1) : null);
            case OffsetQuery.EarliestPendingUpload:
                return (ErrorCode.None, copiedEnd < 0 ? null : At(Math.Max(copiedEnd, view.LogStartOffset)));
        }

        var found =
            timestamp == OffsetQuery.MaxTimestamp
                ? await Log.Tier.FindMaxTimestampAsync(user, cancellation)
                : await Log.Tier.FindByTimestampAsync(timestamp, user, cancellation);
        return found?.Offset < limit ? (ErrorCode.None, found) : (unknown, null);

        FoundRecord At(long offset) => new(offset, -1, Log.LeaderEpochs.EpochAt(offset));
    }

    /// <summary>The high watermark of a leader that has too few in-sync replicas to advance it; -1 otherwise, or if it is hidden.</summary>
    public long StalledHighWatermark =>
        !_partition.Settings.IsHidden && _context.Rules.IsStalled(_partition.Producing.HasEnoughInSync)
            ? _partition.HighWatermark.Current
            : -1;

    /// <summary>
    /// Returns the end offset of a leader epoch in this log (KIP-101). Both offset and epoch are -1 if the epoch is unknown.
    /// </summary>
    public OffsetAndEpoch EndOfEpoch(LeaderEpoch epoch) => Log.LeaderEpochs.EndOffsetFor(epoch, Log.LogEndOffset);

    /// <summary>Checks that this node is the leader, and that the request's leader epoch, if present, is current (KIP-320).</summary>
    public ErrorCode CheckLeader(LeaderEpoch currentEpoch) => Check(currentEpoch, alsoFollower: false);

    /// <summary>Checks the epoch of a request as <see cref="CheckLeader"/> does, but may accept a follower as well.</summary>
    public ErrorCode Check(LeaderEpoch currentEpoch, bool alsoFollower)
    {
        var leadership = _partition.Leadership;
        if (_partition.IsClosed)
            return ErrorCode.UnknownTopicOrPartition;
        if (_partition.IsOffline)
            return ErrorCode.KafkaStorageError;
        if (_context.Rules.CheckEpoch(currentEpoch, leadership.Epoch) is var fault and not ErrorCode.None)
            return fault;
        return alsoFollower || leadership.Leader == _context.Self ? ErrorCode.None : ErrorCode.NotLeaderOrFollower;
    }
}

/// <summary>The result of fetching one partition. The receiver disposes the slice. Offsets that an error leaves unknown are -1.</summary>
public readonly record struct PartitionRead(
    ErrorCode Error,
    long HighWatermark,
    long LastStableOffset,
    long LogStartOffset,
    LogSlice? Slice
)
{
    /// <summary>The log end offset before this read, if a replica has fetched; otherwise -1.</summary>
    public long LogEndOffset { get; init; } = -1;

    /// <summary>Where the records of the replica or consumer diverge from this log (KIP-595). There is no slice then.</summary>
    public OffsetAndEpoch? Diverging { get; init; }

    /// <summary>The log's compaction mark. Null if there are no records, or the log is not compacted.</summary>
    public CompactionMark? Mark { get; init; }

    /// <summary>The aborted transactions in the slice, for read_committed; null for read_uncommitted.</summary>
    public IReadOnlyList<AbortedTransaction>? AbortedTransactions { get; init; }

    /// <summary>The next offset that may be readable after CORRUPT_MESSAGE; -1 if that is not known.</summary>
    public long OffsetAfterDamage { get; init; } = -1;

    /// <summary>The replica from which the consumer should read instead (KIP-392). There is no slice then.</summary>
    public NodeId? PreferredReplica { get; init; }

    /// <summary>True if more records are readable, because the slice stopped at the byte limit or the end of its segment.</summary>
    public bool HasMore { get; init; }

    /// <summary>
    /// Whether the follower may send its next fetch while it flushes these records. A follower that is about to join the ISR must not,
    /// because it joins only by acknowledging all records.
    /// </summary>
    public bool MayFetchAhead { get; init; }

    /// <summary>
    /// Whether the follower has yet to report a <see cref="RecordDeletion"/>. Retention and queues also advance the log start offset, but
    /// too often for a checkpoint.
    /// </summary>
    public bool RequiresDurableStart { get; init; }

    /// <inheritdoc cref="ReadResult.IsRemote"/>
    public bool IsRemote { get; init; }

    /// <inheritdoc cref="ReadResult.IsPending"/>
    public bool IsPending => IsRemote && Error == ErrorCode.OffsetMovedToTieredStorage;

    /// <inheritdoc cref="ReadResult.Loading"/>
    public OffsetMonitor? Loading { get; init; }

    /// <summary>Returns whether a batch in this read_committed result belongs to an aborted transaction.</summary>
    public bool IsAborted(RecordBatchHeader batch) =>
        batch.IsTransactional
        && AbortedTransactions?.Any(one =>
            one.ProducerId == batch.ProducerId && one.FirstOffset <= batch.LastOffset && batch.BaseOffset <= one.LastOffset
        ) == true;

    public int LengthBytes => Slice?.Length ?? 0;

    public static PartitionRead Failed(ErrorCode error) => new(error, -1, -1, -1, null);
}

/// <summary>An in-sync replica that a consumer might read from (KIP-392).</summary>
/// <param name="EndOffset">The end of its log, as the leader knows it.</param>
/// <param name="BehindMs">The time since the replica last had the whole log; 0 for the leader.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct ReplicaView(NodeId Broker, long EndOffset, long BehindMs);

/// <summary>The special timestamps of ListOffsets, with the request versions that introduced them.</summary>
public static class OffsetQuery
{
    public const long Latest = -1;
    public const long Earliest = -2;

    /// <summary>The record with the largest timestamp (KIP-734).</summary>
    public const long MaxTimestamp = -3;

    /// <summary>The first offset on local disk (KIP-405).</summary>
    public const long EarliestLocal = -4;

    /// <summary>The last offset in tiered storage (KIP-1005).</summary>
    public const long LatestTiered = -5;

    /// <summary>The first offset not yet in tiered storage (KIP-1023).</summary>
    public const long EarliestPendingUpload = -6;

    public static bool IsKnown(long timestamp, short version) =>
        timestamp switch
        {
            >= Earliest => true,
            MaxTimestamp => version >= 7,
            EarliestLocal => version >= 8,
            LatestTiered => version >= 9,
            EarliestPendingUpload => version >= 11,
            _ => false,
        };
}
