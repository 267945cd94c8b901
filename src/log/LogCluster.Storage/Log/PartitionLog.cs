using LogCluster.Storage.Journals;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// The log of one partition: segments in one directory. Changes are synchronous and take one lock. Reads take no lock: they use the latest
/// <see cref="View"/> and lease segments, so they never wait for an append or see a partial one. The log reads no clock; callers pass the
/// time, in milliseconds since 1970.
/// <para>
/// If an append's write throws an IOException, its batches are not in the log. If only its flush throws, they are in the log and may be
/// committed. A log fails (<see cref="IsFailed"/>) when a flush fails, or when its files may differ from its in-memory state. A failed log
/// remains readable, but appends return KAFKA_STORAGE_ERROR and other changes throw. Reopening repairs it. A failed flush is never retried.
/// </para>
/// This type implements appends, reads and moves. Its components flush, truncate and delete, and share a <see cref="LocalLog"/>. The owner
/// must call <see cref="Close"/>, or the next open runs crash recovery.
/// </summary>
public sealed class PartitionLog : IDisposable
{
    private readonly LocalLog _local;
    private readonly Action<CompletedTransaction, long> _addAborted;

    private PartitionLog(LocalLog local, CompactionMarks marks, LogRecoveryReport report, long checkpointedStartOffset)
    {
        (_local, Marks, RecoveryReport) = (local, marks, report);
        Journal = new JournalLink(this, local);
        Flusher = new LogFlusher(local, Journal);
        DurableStart = new DurableStart(local, checkpointedStartOffset);
        Truncation = new LogTruncation(local, Journal, DurableStart);
        Retention = new LogRetention(local, DurableStart);
        Swaps = new SegmentSwaps(local, marks);
        Tier = new LogTier(this, local);
        _addAborted = (transaction, lastStableOffset) =>
        {
            ProducerReplay.AddAborted(local.Active, transaction, lastStableOffset);
            local.Active.Transactions.WriteUnlessFull();
        };
    }

    /// <summary>
    /// Opens the log in an existing directory. In an empty directory the log starts at the log start offset of the options.
    /// </summary>
    public static PartitionLog Open(IDisk disk, string directory, TopicPartition partition, LogConfig config, LogOpenOptions options)
    {
        var loaded = LogLoader.Load(disk, directory, config, options);
        // Recovery may have truncated compacted records. New records at those offsets are not compacted.
        var compactedOffset = options.CompactedOffset is { } offset ? Math.Min(offset, loaded.LogEndOffset) : (long?)null;
        var local = new LocalLog(disk, directory, partition, config, loaded) { CompactedOffset = compactedOffset };
        var marks = new CompactionMarks(local, loaded.HasCompactionMark, options.MarkIdBase);
        return new PartitionLog(local, marks, loaded.Report, options.LogStartOffset);
    }

    public JournalLink Journal { get; }

    public LogRetention Retention { get; }

    public DurableStart DurableStart { get; }

    public LogTier Tier { get; }

    public CompactionMarks Marks { get; }

    internal LogFlusher Flusher { get; }

    internal LogTruncation Truncation { get; }

    internal SegmentSwaps Swaps { get; }

    internal GaplessRange Gapless => _local.Files.Gapless;

    public TopicPartition Partition => _local.Partition;

    public string Directory => _local.Files.Directory;

    internal IDisk Disk => _local.Files.Disk;

    public LeaderEpochHistory LeaderEpochs => _local.Files.Epochs;

    /// <summary>The latest leader epoch by which this log may win an election: not one that recovery could not confirm.</summary>
    public LeaderEpoch ConfirmedEpoch =>
        RecoveryReport.UnconfirmedEpoch is { Before.Value: >= 0 } last
        && (last.Batch.NextOffset, last.Batch.LeaderEpoch) == (LogEndOffset, LeaderEpochs.Latest)
            ? last.Before
            : LeaderEpochs.Latest;

    /// <inheritdoc cref="LocalLog.CompactedOffset"/>
    public long? CompactedOffset => _local.CompactedOffset;

    /// <inheritdoc cref="SegmentSwaps.IsMoving"/>
    public bool IsMoving => Swaps.IsMoving;

    internal bool IsUsable => _local.IsUsable;

    /// <summary>The id of the topic that the log belongs to (KIP-516); null when it is not known.</summary>
    public Uuid? TopicId
    {
        get => _local.TopicId;
        set => _local.TopicId = value;
    }

    /// <summary>The settings of the log. They may be replaced at any time.</summary>
    public LogConfig Config
    {
        get => _local.Config;
        set
        {
            lock (_local.Sync)
            {
                var joins = value.FlushesInGroups && !_local.Config.FlushesInGroups;
                var startsFiltering = value.FlushFilter is not null && _local.Config.FlushFilter is null;
                _local.Config = value;
                _local.Active.Configure(value.Indexes);
                if (joins)
                    Journal.Join();
                if (startsFiltering)
                    Journal.FlushSkipped();
                _local.Files.Epochs.IsDurable = value.IsTiered;
                if (!value.IsTiered)
                    Retention.ForgetRemotePart();
            }
        }
    }

    public LogRecoveryReport RecoveryReport { get; }

    /// <summary>The transactions whose outcome this replica has lost; null if there are none, or their records have been deleted.</summary>
    public UnknownOutcomes? UnknownOutcomes =>
        RecoveryReport.UnknownOutcomes is { } unknown && unknown.DamagedOffset > LogStartOffset ? unknown : null;

    /// <summary>A consistent snapshot of the log's current offsets and segments.</summary>
    public LogView View => _local.View;

    public long LogStartOffset => _local.View.LogStartOffset;

    /// <inheritdoc cref="LogView.LocalStartOffset"/>
    public long LocalStartOffset => _local.View.LocalStartOffset;

    /// <summary>The tiered storage sizes and errors of this log; null unless it is tiered.</summary>
    public RemoteStatus? RemoteStatus => Config.IsTiered ? Tier.Remote?.Status : null;

    /// <summary>The local start offset while remote reads are failing, which makes earlier records unreadable; otherwise 0.</summary>
    public long UnreadableEndOffset => Config.IsTiered && Tier.Remote is { IsUnreadable: true } ? LocalStartOffset : 0;

    public long LogEndOffset => _local.View.LogEndOffset;

    /// <summary>The offset below which all records are durable.</summary>
    public long RecoveryPoint => _local.Files.Unflushed.RecoveryPoint;

    /// <summary>The total size of the local segments.</summary>
    public long SizeBytes => RetentionPolicy.SizeBytes(_local.View);

    public int SegmentCount => _local.View.Segments.Length;

    public bool IsFailed => _local.IsFailed;

    internal bool IsClosed => _local.IsClosed;

    /// <summary>
    /// Appends validated batches, and writes their base offsets and <paramref name="epoch"/> in place into <paramref name="batches"/>,
    /// which the log does not retain. Rejects batches that conflict with the producer state, and returns the original offsets for a
    /// duplicate. With <c>flush.messages=1</c>, the batches are durable on return.
    /// </summary>
    public AppendResult AppendAsLeader(
        Memory<byte> batches,
        LeaderEpoch epoch,
        AppendOrigin origin,
        long wallClockMs,
        DeferredValues? deferred = null
    )
    {
        lock (_local.Sync)
        {
            if (!IsUsable)
                return AppendResult.Refused(ErrorCode.KafkaStorageError);
            if (batches.Length > Config.SegmentBytes)
                return AppendResult.Refused(ErrorCode.RecordListTooLarge);
            var staged = StagedAppend.AsLeader(batches, _local.View.LogEndOffset, epoch, origin, _local.Producers);
            if (staged.Result.Error == ErrorCode.OutOfOrderSequenceNumber)
            {
                var hasFound = ProducerHistory.TryFindEarlierBatches(_local.Producers, _local.View.Segments, batches.Span);
                if (hasFound)
                    staged = StagedAppend.AsLeader(batches, _local.View.LogEndOffset, epoch, origin, _local.Producers);
            }

            return AppendStaged(batches, staged, wallClockMs, deferred);
        }
    }

    /// <summary>
    /// Appends another replica's batches with their original offsets and epochs, up to the first corrupt batch. Returns CORRUPT_MESSAGE if
    /// the first batch is corrupt, and OFFSET_OUT_OF_RANGE for batches below the log end offset.
    /// </summary>
    public AppendResult AppendAsFollower(ReadOnlyMemory<byte> batches, long wallClockMs)
    {
        lock (_local.Sync)
        {
            if (!IsUsable)
                return AppendResult.Refused(ErrorCode.KafkaStorageError);
            var staged = StagedAppend.AsFollower(batches, _local.View.LogEndOffset, _local.Producers);
            return AppendStaged(batches, staged, wallClockMs);
        }
    }

    private AppendResult AppendStaged(ReadOnlyMemory<byte> batches, StagedAppend staged, long wallClockMs, DeferredValues? deferred = null)
    {
        var end = _local.View.LogEndOffset;
        if (staged.MustBeWritten && !batches.IsEmpty)
        {
            Write(batches[..staged.SizeBytes], staged.Result, staged.LastEpoch, wallClockMs, deferred);
            Journal.Append(end, batches[..staged.SizeBytes], deferred);
        }
        else
        {
            _local.Producers.Discard();
        }

        // A duplicate flushes too: a crash may have prevented the flush of the original.
        if (_local.View.LogEndOffset - RecoveryPoint >= Config.FlushMessages)
            Flush();
        return staged.Result;
    }

    private void Write(
        ReadOnlyMemory<byte> batches,
        in AppendResult result,
        LeaderEpoch lastEpoch,
        long wallClockMs,
        DeferredValues? deferred
    )
    {
        try
        {
            if (Config.FlushesInGroups && Journal.Shortage is { } shortage)
                throw shortage;
            if (RollPolicy.ShouldRoll(_local.Active, Config, Partition, batches.Length, result, wallClockMs))
                _local.RollAt(RollPolicy.BaseOffset(_local.View.LogEndOffset, result), wallClockMs);
            LeaderEpochs.AssignFrom(batches.Span, lastEpoch);
            _local.Active.LoadIndexes();
            _local.Active.Write(batches.Span, deferred);
        }
        catch (Exception fault)
        {
            if (fault is SegmentDamagedException)
                _local.Fail();
            _local.Producers.Discard();
            throw;
        }

        var position = _local.Active.SizeBytes;
        _local.Active.LastAppendMs = wallClockMs;
        if (position == 0 && Config.RetainsByAppendTime)
            _local.Active.CreatedMs = wallClockMs;
        try
        {
            _local.Active.AddToIndexes(batches.Span);
            _local.Producers.Commit(result.LastOffset + 1, _addAborted, wallClockMs);
        }
        catch
        {
            // The file already holds the batches, but the indexes or the producer state may lack them.
            _local.Fail();
            throw;
        }

        _local.Publish(_local.View.Segments, _local.View.LogStartOffset, result.LastOffset + 1, result.BaseOffset, position);
    }

    /// <summary>Records that a new leader's epoch starts at the log end offset, before the leader appends anything (KIP-101).</summary>
    public void AssignLeaderEpoch(LeaderEpoch epoch)
    {
        lock (_local.Sync)
        {
            _local.CheckUsable();
            LeaderEpochs.AssignAtEnd(epoch, _local.View.LogEndOffset);
            Marks.OnElected();
        }
    }

    /// <summary>Starts a new segment at the log end offset, unless the active one is empty.</summary>
    public void Roll(long wallClockMs)
    {
        lock (_local.Sync)
        {
            _local.CheckUsable();
            if (_local.Active.SizeBytes > 0)
                _local.RollAt(_local.View.LogEndOffset, wallClockMs);
        }
    }

    /// <summary>
    /// Reads whole batches from one segment, starting with the batch that contains <paramref name="offset"/>: as many as fit into
    /// <paramref name="maxBytes"/> and end below <paramref name="upToOffset"/>. With <paramref name="minOneBatch"/> the first batch may be
    /// larger (KIP-74). With <paramref name="committedOnly"/> the result lists the aborted transactions in that range; the caller limits
    /// <paramref name="upToOffset"/> to <see cref="LogView.LastStableOffset"/>. Errors: OFFSET_OUT_OF_RANGE, CORRUPT_MESSAGE for damaged
    /// data, and KAFKA_STORAGE_ERROR when the log is closed meanwhile. Below the local start offset the result may be
    /// <see cref="ReadResult.IsPending"/>, and KAFKA_STORAGE_ERROR says that the object store does not respond.
    /// </summary>
    public ReadResult Read(
        long offset,
        int maxBytes,
        long upToOffset = long.MaxValue,
        bool minOneBatch = true,
        bool committedOnly = false
    ) => LogReader.Read(this, new(offset, maxBytes, upToOffset, minOneBatch, committedOnly, User: null), usesBucket: true);

    /// <summary>
    /// Finds the first record at or after a timestamp (ListOffsets); null if there is none. It decodes batches, so it costs more than a
    /// read. It searches only local segments; <see cref="Tier"/> also searches the object store.
    /// </summary>
    public FoundRecord? FindByTimestamp(long timestampMs) =>
        TimestampLookup.Find(this, view => TimestampLookup.TryFindByTimestamp(view, timestampMs));

    /// <summary>The first record with the largest timestamp of the log (KIP-734); null in an empty log.</summary>
    public FoundRecord? FindMaxTimestamp() => TimestampLookup.Find(this, TimestampLookup.TryFindMaxTimestamp);

    /// <summary>Returns the last stable offset, below which read_committed consumers may read (KIP-98).</summary>
    public long LastStableOffset(long highWatermark) => _local.View.LastStableOffset(highWatermark);

    /// <summary>Lets the last stable offset advance past the transactions whose markers are below the high watermark.</summary>
    public void OnHighWatermarkAdvanced(long highWatermark)
    {
        if (_local.View.FirstUnstableOffset == LogView.NoOffset)
            return;
        lock (_local.Sync)
            _local.ForgetTransactionsBelow(highWatermark);
    }

    /// <inheritdoc cref="RemovalNotes.Last"/>
    public RecordRemoval? LastRemoval => Retention.Removals.Last;

    /// <summary>
    /// Returns the unexpired producers (DescribeProducers). After startup, the log retains expired producers for up to an hour, only to
    /// detect their retries.
    /// </summary>
    public IEnumerable<ProducerState> GetActiveProducers(long wallClockMs) =>
        GetProducers().Where(producer => !producer.IsExpired(wallClockMs, Config.ProducerIdExpirationMs));

    /// <summary>The state of all known producers, by producer id.</summary>
    public IReadOnlyList<ProducerState> GetProducers()
    {
        lock (_local.Sync)
            return _local.Producers.Producers;
    }

    /// <summary>The number of idempotent producers that the log remembers.</summary>
    public int CountProducers()
    {
        lock (_local.Sync)
            return _local.Producers.Count;
    }

    /// <summary>Returns the state of an idempotent producer; null when the log does not know it.</summary>
    public ProducerState? FindProducer(long producerId)
    {
        lock (_local.Sync)
            return _local.Producers.Find(producerId);
    }

    /// <inheritdoc cref="GaplessRange.Adopt"/>
    internal void AdoptGapless(long from, long to)
    {
        lock (_local.Sync)
            Gapless.Adopt(from, to);
    }

    /// <summary>Adds lost entries to a sealed segment's transaction index. Returns false if it changes nothing.</summary>
    /// <param name="truncations">The log's truncation count before its batches were read.</param>
    internal bool TryRestoreAborts(LogSegment segment, List<AbortedTransaction> lost, int truncations)
    {
        lock (_local.Sync)
        {
            if (lost is [] || !IsUsable || IsMoving || Swaps.Truncations != truncations || !Swaps.Contains(segment))
                return false;
            segment.Transactions.Restore(lost);
            _local.Files.Checksums.Write(View.Segments, hasTransactions: true);
            return true;
        }
    }

    /// <summary>Makes the next compaction read the keys of the whole log.</summary>
    internal void ClearCompactedOffset() => _local.CompactedOffset = null;

    /// <summary>Removes producers that were idle for producer.id.expiration.ms; returns how many.</summary>
    /// <param name="retainedUpToMs">Retains the producers whose last append was at or before this time.</param>
    public int RemoveExpiredProducers(long wallClockMs, long retainedUpToMs = long.MinValue)
    {
        lock (_local.Sync)
            return _local.Producers.RemoveExpired(wallClockMs, Config.ProducerIdExpirationMs, retainedUpToMs);
    }

    /// <summary>Returns the log's next maintenance deadlines. A failed or closed log has none.</summary>
    public MaintenanceDeadlines NextMaintenance(long monotonicMs)
    {
        lock (_local.Sync)
        {
            return !IsUsable
                ? MaintenanceDeadlines.None
                : new MaintenanceDeadlines(
                    _local.Files.Unflushed.DueMs(_local.View.LogEndOffset, Config.FlushMs, monotonicMs),
                    RetentionPolicy.DueMs(_local.View, Config),
                    _local.Files.Segments.NextPurgeMs(monotonicMs),
                    _local.Producers.Count > 0
                );
        }
    }

    /// <summary>
    /// Switches the log to a copy in another directory. Reads continue, and changes wait. Returns the old files, or null if the log cannot
    /// move now.
    /// </summary>
    /// <param name="complete">Appends the remaining records to the copy while this log is locked. Returns false if it cannot.</param>
    /// <param name="promote">
    /// Gives the copy its final name and opens it. If that throws, this log fails: the next startup may use either copy, so neither may get
    /// more records.
    /// </param>
    internal FormerFiles? TryMove(Func<bool> complete, Func<PartitionLog> promote, LogJournal journal)
    {
        lock (_local.Sync)
        {
            // A flush that is in progress uses the files.
            if (!IsUsable || !Flusher.Flushing.TryEnter())
                return null;
            try
            {
                var isComplete = complete();
                if (!isComplete)
                    return null;
                var former = new FormerFiles(Directory, _local.View.Segments, Journal.Tail);
                _local.ChangeOrFail(() => ContinueWith(promote()));
                Swaps.IsMoving = false;
                Journal.Attach(journal);
                return former;
            }
            finally
            {
                Flusher.Flushing.Exit();
            }
        }
    }

    private void ContinueWith(PartitionLog copy)
    {
        _local.ContinueWith(copy._local);
        (Truncation.CheckpointStale, StartCheckpoint) = (copy.Truncation.CheckpointStale, copy.StartCheckpoint);
    }

    /// <inheritdoc cref="LogTruncation.TruncateTo"/>
    public long TruncateTo(long offset, long wallClockMs) => Truncation.TruncateTo(offset, wallClockMs);

    /// <inheritdoc cref="LogTruncation.TruncateFullyAndStartAt"/>
    public void TruncateFullyAndStartAt(long offset, long wallClockMs) => Truncation.TruncateFullyAndStartAt(offset, wallClockMs);

    /// <inheritdoc cref="LogTruncation.StartBehindRemotePart"/>
    public void StartBehindRemotePart(long logStartOffset, ReplicaStart start, long wallClockMs) =>
        Truncation.StartBehindRemotePart(logStartOffset, start, wallClockMs);

    /// <inheritdoc cref="LogFlusher.Flush"/>
    public void Flush() => Flusher.Flush();

    /// <summary>The log directory's callback that checkpoints the start offset of a log.</summary>
    internal Func<PartitionLog, long, bool>? StartCheckpoint { get; set; }

    /// <summary>
    /// Makes the log start offset durable. One checkpoint covers all logs of the directory, so advance them all first. Returns false after
    /// an I/O error. On a full disk, retry once maintenance has deleted the segments below that offset.
    /// </summary>
    public bool TryCheckpointStart(long monotonicMs)
    {
        try
        {
            return DurableStart.TryStore(() =>
            {
                // Recovery reports a log that ends below its start offset as damaged.
                if (RecoveryPoint < LogStartOffset)
                    Flush();
                return StartCheckpoint?.Invoke(this, monotonicMs) ?? true;
            });
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            return false;
        }
    }

    /// <inheritdoc cref="LogFlusher.FlushIfDue"/>
    public bool FlushIfDue(long monotonicMs) => Flusher.FlushIfDue(monotonicMs);

    /// <inheritdoc cref="LogFlusher.Close"/>
    public void Close() => Flusher.Close();

    /// <inheritdoc cref="LocalLog.Close"/>
    public void Dispose() => _local.Close();
}

/// <summary>The files that remain in a log's old directory after a move.</summary>
internal sealed record FormerFiles(string Directory, LogSegment[] Segments, JournaledTail? Tail)
{
    /// <summary>
    /// Retires the old segments, so that the directory can be renamed and deleted. Readers with open files can still finish.
    /// </summary>
    public void Release()
    {
        foreach (var segment in Segments)
            segment.Retire();
        // Otherwise a crash could give old records to a log that comes back to this directory.
        Tail?.Truncate(0);
    }
}
