using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// The log of one partition: segments in one directory. Changes take one lock, are synchronous and are in effect when the call returns.
/// Reads take no lock: they use the newest <see cref="View"/> and lease segments, so they neither wait for appends nor see half of one.
/// The log reads no clock: callers pass the time, in milliseconds since 1970.
/// <para>
/// When the write of an append throws an IOException, the log does not contain its batches; when only its flush does, it does, and they may
/// be committed. A log fails (<see cref="IsFailed"/>) when a flush fails, or when its files may differ from its state in memory. A failed
/// log can be read but refuses changes: appends return KAFKA_STORAGE_ERROR, other changes throw. Opening the log again repairs it. A failed
/// flush is never retried.
/// </para>
/// The owner calls <see cref="Close"/>; otherwise the next open treats the log as crashed.
/// </summary>
public sealed partial class PartitionLog : IDisposable
{
    private readonly Lock _sync = new();
    private readonly Lock _flushing = new(); // May be taken while _sync is held, never the other way round.
    private readonly ProducerStateTable _producers;
    private readonly Action<CompletedTransaction, long> _addAborted;
    private ProducerSnapshotFiles _snapshots;
    private TransactionIndexChecksums _transactionIndexChecksums;
    private UnflushedParts _unflushed;
    private SegmentChanges _segmentChanges;
    private volatile LogView _view;
    private volatile bool _failed;
    private volatile bool _closed;
    private bool _changed;

    private PartitionLog(IDisk disk, string directory, TopicPartition partition, LogConfig config, LoadedLog loaded, long nowMs)
    {
        Disk = disk;
        Directory = directory;
        Partition = partition;
        _config = config;
        _producers = loaded.Producers;
        _snapshots = loaded.Snapshots;
        _transactionIndexChecksums = loaded.Checksums;
        _addAborted = (transaction, lastStableOffset) =>
        {
            ProducerReplay.AddAborted(Active, transaction, lastStableOffset);
            Active.Transactions.WriteUnlessFull();
        };
        LeaderEpochs = loaded.Epochs;
        RecoveryReport = loaded.Report;
        _changed = loaded.Report.HasChanges || loaded.LogEndOffset == loaded.Segments[0].BaseOffset;
        _unflushed = UnflushedParts.Of(disk, directory, loaded, _changed, nowMs);
        _segmentChanges = new SegmentChanges(disk, directory, _producers, _snapshots, _unflushed);
        _view = new LogView(
            [.. loaded.Segments],
            loaded.LogStartOffset,
            loaded.LogEndOffset,
            _producers.FirstUnstableOffset ?? LogView.NoOffset,
            -1,
            0
        );
    }

    /// <summary>
    /// Opens the log in an existing directory. In an empty directory the log starts at the log start offset of the options.
    /// </summary>
    public static PartitionLog Open(IDisk disk, string directory, TopicPartition partition, LogConfig config, LogOpenOptions options)
    {
        var loaded = LogLoader.Load(disk, directory, config, options);
        // Recovery may have truncated compacted records. Those that come into their place are not compacted.
        var compactedOffset = options.CompactedOffset is { } offset ? Math.Min(offset, loaded.LogEndOffset) : (long?)null;
        return new(disk, directory, partition, config, loaded, options.NowMs) { CompactedOffset = compactedOffset };
    }

    public TopicPartition Partition { get; }

    public string Directory { get; private set; }

    /// <summary>The id of the topic that the log belongs to (KIP-516); null when it is not known.</summary>
    public Uuid? TopicId { get; set; }

    public LogRecoveryReport RecoveryReport { get; }

    public LeaderEpochHistory LeaderEpochs { get; private set; }

    /// <summary>The part of the log that can be read now. All its offsets are from the same moment.</summary>
    public LogView View => _view;

    public long LogStartOffset => _view.LogStartOffset;
    public long LogEndOffset => _view.LogEndOffset;

    /// <summary>Everything below this offset is durable.</summary>
    public long RecoveryPoint => _unflushed.RecoveryPoint;

    /// <summary>Bytes of all segments.</summary>
    public long SizeBytes => Retention.SizeBytes(_view);

    public int SegmentCount => _view.Segments.Length;

    public bool IsFailed => _failed;

    internal bool IsClosed => _closed;

    internal IDisk Disk { get; private set; }

    internal bool IsUsable => !_closed && !_failed;

    /// <summary>
    /// Appends validated batches at the end of the log, and writes their base offsets and <paramref name="epoch"/> into
    /// <paramref name="batches"/>, which the log does not keep. Refuses batches that contradict the producer state, and answers a duplicate
    /// with its first offsets. With flush.messages at 1 the batches are durable on return.
    /// </summary>
    public AppendResult AppendAsLeader(Memory<byte> batches, LeaderEpoch epoch, AppendOrigin origin, long nowMs)
    {
        lock (_sync)
        {
            if (!IsUsable)
                return AppendResult.Refused(ErrorCode.KafkaStorageError);
            if (batches.Length > Config.SegmentBytes)
                return AppendResult.Refused(ErrorCode.RecordListTooLarge);
            var staged = StagedAppend.AsLeader(batches, _view.LogEndOffset, epoch, origin, _producers);
            if (
                staged.Result.Error == ErrorCode.OutOfOrderSequenceNumber
                && ProducerHistory.TryFindEarlierBatches(_producers, _view.Segments, batches.Span)
            )
                staged = StagedAppend.AsLeader(batches, _view.LogEndOffset, epoch, origin, _producers);
            return Append(batches, staged, nowMs);
        }
    }

    /// <summary>
    /// Appends batches from another replica's log and keeps their offsets and epochs. Ends before the first damaged batch, and refuses it
    /// if nothing precedes it (CORRUPT_MESSAGE). Refuses batches below the log end offset (OFFSET_OUT_OF_RANGE).
    /// </summary>
    public AppendResult AppendAsFollower(ReadOnlyMemory<byte> batches, long nowMs)
    {
        lock (_sync)
        {
            if (!IsUsable)
                return AppendResult.Refused(ErrorCode.KafkaStorageError);
            var staged = StagedAppend.AsFollower(batches, _view.LogEndOffset, _producers);
            return Append(batches, staged, nowMs);
        }
    }

    private AppendResult Append(ReadOnlyMemory<byte> batches, StagedAppend staged, long nowMs)
    {
        var end = _view.LogEndOffset;
        if (staged.MustBeWritten && !batches.IsEmpty)
        {
            Write(batches[..staged.SizeBytes], staged.Result, staged.LastEpoch, nowMs);
            AddToJournal(end, batches[..staged.SizeBytes]);
        }
        else
        {
            _producers.Discard();
        }

        // A duplicate flushes too: a crash may have prevented the flush of the original.
        if (_view.LogEndOffset - RecoveryPoint >= Config.FlushMessages)
            Flush(nowMs);
        return staged.Result;
    }

    private void Write(ReadOnlyMemory<byte> batches, in AppendResult result, LeaderEpoch lastEpoch, long nowMs)
    {
        try
        {
            if (Config.FlushesInGroups && JournalShortage is { } shortage)
                throw shortage;
            if (RollPolicy.ShouldRoll(Active, Config, Partition, batches.Length, result, nowMs))
                RollAt(RollPolicy.BaseOffset(_view.LogEndOffset, result), nowMs);
            LeaderEpochs.AssignFrom(batches.Span, lastEpoch);
            Active.LoadIndexes();
            Active.Write(batches.Span);
        }
        catch (Exception fault)
        {
            _failed |= fault is SegmentDamagedException;
            _producers.Discard();
            throw;
        }

        var position = Active.SizeBytes;
        Active.LastAppendMs = nowMs;
        try
        {
            Active.AddToIndexes(batches.Span);
            _producers.Commit(result.LastOffset + 1, _addAborted, nowMs);
        }
        catch
        {
            // The file already holds the batches, but the indexes or the producer state may lack them.
            _failed = true;
            throw;
        }

        Publish(_view.Segments, _view.LogStartOffset, result.LastOffset + 1, result.BaseOffset, position);
    }

    private LogSegment Active => _view.Segments[^1];

    /// <summary>Runs a change that cannot be undone: when it throws, the log has failed.</summary>
    private void ChangeOrFail(Action change)
    {
        try
        {
            change();
        }
        catch
        {
            _failed = true;
            throw;
        }
    }

    /// <summary>Records that a new leader's epoch starts at the log end offset, before the leader appends anything (KIP-101).</summary>
    public void AssignLeaderEpoch(LeaderEpoch epoch)
    {
        lock (_sync)
        {
            CheckUsable();
            LeaderEpochs.AssignAtEnd(epoch, _view.LogEndOffset);
        }
    }

    /// <summary>Starts a new segment at the log end offset, unless the active one is empty.</summary>
    public void Roll(long nowMs)
    {
        lock (_sync)
        {
            CheckUsable();
            if (Active.SizeBytes > 0)
                RollAt(_view.LogEndOffset, nowMs);
        }
    }

    private void RollAt(long baseOffset, long nowMs, bool keepsActive = true) =>
        Publish(_segmentChanges.Roll(_view, baseOffset, Config, nowMs, keepsActive), _view.LogStartOffset, _view.LogEndOffset, -1, 0);

    /// <summary>Rolls before the active segment is deleted. False on a full disk without room for even the smallest file.</summary>
    private bool TryRoll(long nowMs)
    {
        try
        {
            RollAt(_view.LogEndOffset, nowMs, keepsActive: false);
            return true;
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            return false;
        }
    }

    private void Publish(LogSegment[] segments, long logStartOffset, long logEndOffset, long lastAppendOffset, int lastAppendPosition)
    {
        _changed = true;
        _view = new LogView(
            segments,
            logStartOffset,
            logEndOffset,
            _producers.FirstUnstableOffset ?? LogView.NoOffset,
            lastAppendOffset,
            lastAppendPosition
        );
    }

    private void PublishWith(long logStartOffset, LogSegment[]? segments = null) =>
        Publish(segments ?? _view.Segments, logStartOffset, _view.LogEndOffset, _view.LastAppendOffset, _view.LastAppendPosition);

    /// <summary>
    /// Reads whole batches from one segment, starting with the batch that contains <paramref name="offset"/>: as many as fit into
    /// <paramref name="maxBytes"/> and end below <paramref name="upToOffset"/>. With <paramref name="minOneBatch"/> the first batch may be
    /// larger (KIP-74). With <paramref name="committedOnly"/> the result lists the aborted transactions in that range; the caller limits
    /// <paramref name="upToOffset"/> to <see cref="LogView.LastStableOffset"/>. Errors: OFFSET_OUT_OF_RANGE, CORRUPT_MESSAGE for damaged
    /// data, and KAFKA_STORAGE_ERROR when the log is closed meanwhile.
    /// </summary>
    public ReadResult Read(
        long offset,
        int maxBytes,
        long upToOffset = long.MaxValue,
        bool minOneBatch = true,
        bool committedOnly = false
    ) => LogReader.Read(this, offset, maxBytes, upToOffset, minOneBatch, committedOnly);

    /// <summary>
    /// The first record with this timestamp or a larger one (ListOffsets by time); null when there is none. Looks into batches, so it costs
    /// more than a read.
    /// </summary>
    public FoundRecord? FindByTimestamp(long timestampMs) =>
        TimestampLookup.Find(this, view => TimestampLookup.TryFindByTimestamp(view, timestampMs));

    /// <summary>The first record with the largest timestamp of the log (KIP-734); null in an empty log.</summary>
    public FoundRecord? FindMaxTimestamp() => TimestampLookup.Find(this, TimestampLookup.TryFindMaxTimestamp);

    /// <summary>The first offset that read_committed may not pass (KIP-98).</summary>
    public long LastStableOffset(long highWatermark) => _view.LastStableOffset(highWatermark);

    /// <summary>Transactions whose markers are below the high watermark no longer hold back the last stable offset.</summary>
    public void OnHighWatermarkAdvanced(long highWatermark)
    {
        if (_view.FirstUnstableOffset == LogView.NoOffset)
            return;
        lock (_sync)
        {
            if (_producers.RemoveTransactionsEndedBelow(highWatermark))
                PublishWith(_view.LogStartOffset);
        }
    }

    /// <summary>The state of all known producers, by producer id (DescribeProducers).</summary>
    public IReadOnlyList<ProducerState> GetProducers()
    {
        lock (_sync)
            return _producers.Producers;
    }

    /// <summary>Null when the log does not know the producer.</summary>
    public ProducerState? FindProducer(long producerId)
    {
        lock (_sync)
            return _producers.Find(producerId);
    }

    /// <summary>Removes producers that were idle for producer.id.expiration.ms; returns how many.</summary>
    public int RemoveExpiredProducers(long nowMs)
    {
        lock (_sync)
            return _producers.RemoveExpired(nowMs, Config.ProducerIdExpirationMs);
    }

    /// <summary>Which maintenance the log needs next, and when. None while it is failed or closed.</summary>
    public LogUpkeep NextUpkeep(long nowMs)
    {
        lock (_sync)
        {
            return !IsUsable
                ? LogUpkeep.None
                : new LogUpkeep(
                    _unflushed.DueMs(_view.LogEndOffset, Config.FlushMs, nowMs),
                    Retention.DueMs(_view, Config),
                    _segmentChanges.NextPurgeMs,
                    _producers.Count > 0
                );
        }
    }

    /// <summary>The log's directory is new: its name and its content are not durable yet.</summary>
    internal void OnDirectoryCreated()
    {
        lock (_sync)
            _unflushed.OnDirectoryCreated();
    }

    /// <summary>
    /// Deletes segments by retention and log start offset, but never beyond the high watermark; returns how many. Their files stay under
    /// another name until <see cref="PurgeDeleted"/>.
    /// </summary>
    public int DeleteOldSegments(long highWatermark, long nowMs)
    {
        for (var deleted = 0; ; )
        {
            var count = DeleteSomeOldSegments(highWatermark, nowMs);
            deleted += count;
            if (count < Retention.SegmentsPerStepMax)
                return deleted;
        }
    }

    private int DeleteSomeOldSegments(long highWatermark, long nowMs)
    {
        lock (_sync)
        {
            CheckUsable();
            var count = Retention.CountDeletable(_view, Config, highWatermark, nowMs);
            if (count == _view.Segments.Length && !TryRoll(nowMs))
                count--;
            var renamed = 0;
            try
            {
                // A rename may fail, so they come first: the log then keeps the other segments, and still accepts appends.
                for (; renamed < count; renamed++)
                    _segmentChanges.RenameFiles(_view.Segments[renamed]);
            }
            finally
            {
                if (renamed > 0)
                    ChangeOrFail(() => RemoveFirstSegments(renamed, nowMs));
            }

            return count;
        }
    }

    private void RemoveFirstSegments(int count, long nowMs)
    {
        var (deleted, kept) = (_view.Segments[..count], _view.Segments[count..]);
        PublishWith(Math.Max(_view.LogStartOffset, kept[0].BaseOffset), kept);
        _segmentChanges.Delete(deleted, Config, nowMs);
        OnLogStartAdvanced();
    }

    private void OnLogStartAdvanced()
    {
        LeaderEpochs.TruncateFromStart(_view.LogStartOffset);
        if (_producers.RemoveTransactionsEndedBelow(_view.LogStartOffset))
            PublishWith(_view.LogStartOffset);
    }

    /// <summary>
    /// Unlinks the files of segments that were deleted file.delete.delay.ms ago and have no readers; returns how many segments. Appends
    /// continue meanwhile, because the system takes long to free a large file.
    /// </summary>
    public int PurgeDeleted(long nowMs)
    {
        for (var purged = 0; ; purged++)
        {
            LogSegment? due;
            lock (_sync)
                due = _segmentChanges.TakePurgeable(nowMs);
            if (due is null)
                return purged;
            try
            {
                due.UnlinkDeletedFiles();
            }
            catch (DirectoryNotFoundException)
            {
                // The log was deleted or moved meanwhile. Its files go with the directory.
            }
        }
    }

    /// <summary>
    /// Hides all records below the offset (DeleteRecords, KIP-107); the next <see cref="DeleteOldSegments"/> deletes their segments. Only
    /// the log start checkpoint keeps them hidden after a crash. OFFSET_OUT_OF_RANGE above the log end offset; no effect below the log
    /// start offset.
    /// </summary>
    public ErrorCode AdvanceLogStartOffset(long offset)
    {
        lock (_sync)
        {
            CheckUsable();
            if (offset > _view.LogEndOffset)
                return ErrorCode.OffsetOutOfRange;
            if (offset > _view.LogStartOffset)
            {
                PublishWith(offset);
                ChangeOrFail(OnLogStartAdvanced);
            }

            return ErrorCode.None;
        }
    }

    /// <summary>
    /// Durably removes all records from the offset on, and returns the new log end offset. It may be lower than asked for, as a batch that
    /// contains the offset is removed as a whole. An offset below the first segment empties the log, which then starts there.
    /// </summary>
    public long TruncateTo(long offset, long nowMs)
    {
        Invariant.Check(offset >= 0);
        Truncate(() =>
        {
            if (offset < _view.BaseOffset)
                StartAt(offset, nowMs);
            else if (offset < _view.LogEndOffset)
                EndNear(offset, nowMs);
            else
                LeaderEpochs.TruncateFromEnd(_view.LogEndOffset); // The epoch of a leader that appended nothing.
        });
        return _view.LogEndOffset;
    }

    /// <summary>
    /// Removes all records and starts the log at the offset, as a follower does when its leader's log starts above its own end.
    /// </summary>
    public void TruncateFullyAndStartAt(long offset, long nowMs)
    {
        Invariant.Check(offset >= 0);
        Truncate(() => StartAt(offset, nowMs));
    }

    private void Truncate(Action change)
    {
        bool isCheckpointStale;
        lock (_sync)
        {
            CheckUsable();
            var (recoveryPoint, logStartOffset) = (RecoveryPoint, _view.LogStartOffset);
            _unflushed.OnTruncating();
            ChangeOrFail(change);
            isCheckpointStale = RecoveryPoint < recoveryPoint || _view.LogStartOffset < logStartOffset;
        }

        if (isCheckpointStale)
            CheckpointStale?.Invoke();
    }

    /// <summary>
    /// Set by the log directory; called without the lock after a truncation lowered the recovery point or the log start offset, before the
    /// caller can append. With the old checkpoint a recovery would skip the new records, or delete them.
    /// </summary>
    internal Action? CheckpointStale { get; set; }

    private void StartAt(long offset, long nowMs)
    {
        _tail?.Truncate(0);
        _segmentChanges.Delete(_view.Segments, Config, nowMs);
        _snapshots.DeleteAll();
        LeaderEpochs.Clear();
        var segment = LogSegment.Create(Disk, Directory, offset, Config.Indexes, nowMs);
        Disk.FlushDirectory(Directory);
        OnTruncated([segment], offset, offset, nowMs);
    }

    private void EndNear(long offset, long nowMs)
    {
        _tail?.Truncate(offset);
        var (segments, endOffset) = _segmentChanges.Truncate(_view, offset, Config, nowMs);
        OnTruncated(segments, Math.Min(_view.LogStartOffset, endOffset), endOffset, nowMs);
    }

    private void OnTruncated(LogSegment[] segments, long logStartOffset, long logEndOffset, long nowMs)
    {
        _unflushed.OnTruncated(logEndOffset);
        if (CompactedOffset > logEndOffset)
            CompactedOffset = logEndOffset;
        LeaderEpochs.TruncateFromEnd(logEndOffset);
        _snapshots.DeleteAbove(logEndOffset);
        ProducerReplay.Rebuild(_producers, _snapshots, [.. segments], logEndOffset, CompactedOffset > logStartOffset, nowMs);
        Publish(segments, logStartOffset, logEndOffset, -1, 0);
    }

    /// <summary>
    /// Writes and flushes everything, indexes and producer state included, and closes the log. The next open needs no recovery.
    /// </summary>
    public void Close(long nowMs)
    {
        lock (_sync)
        {
            if (_closed)
                return;
            Save();
            if (HasUnflushed)
                Flush(nowMs);
            Dispose();
        }
    }

    /// <summary>
    /// Writes what is only in memory. The caller then flushes and calls <see cref="CloseFlushed"/>, without an append in between.
    /// </summary>
    internal void Save()
    {
        lock (_sync)
        {
            CheckUsable();
            if (Active.SizeBytes > 0 && _changed)
            {
                ChangeOrFail(Active.Seal);
                _unflushed.OnSealed(Active);
                _unflushed.OnNamesChanged();
            }

            if (_changed)
                _transactionIndexChecksums.Write(_view.Segments);
            ChangeOrFail(() => _snapshots.WriteIfNewer(_producers, _view.BaseOffset));
        }
    }

    /// <summary>Whether closing must flush anything.</summary>
    internal bool HasUnflushed
    {
        get
        {
            lock (_sync)
                return _changed || _unflushed.HasNames;
        }
    }

    /// <summary>Closes a saved log after its whole disk was flushed.</summary>
    internal void CloseFlushed()
    {
        lock (_sync)
        {
            CheckUsable();
            _unflushed.OnFlushedElsewhere(_view.LogEndOffset);
            Dispose();
        }
    }

    /// <summary>Closes the files without saving anything: after a failure, or before the directory is deleted.</summary>
    public void Dispose()
    {
        lock (_sync)
        {
            _closed = true;
            foreach (var segment in _view.Segments)
                segment.Close();
        }
    }

    private void CheckUsable()
    {
        ObjectDisposedException.ThrowIf(_closed, this);
        if (_failed)
            throw new IOException($"the log {Partition} has failed and accepts no changes until it is opened again");
    }
}
