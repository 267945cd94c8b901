using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Opens a partition directory. After a clean shutdown it reads names, sizes and the tail of the last segment. After a crash it also
/// recovers the segments from the recovery point on: it checks every batch, truncates the log before the first torn one, removes all later
/// segments, and rebuilds indexes, producer state and leader epochs. It refuses to truncate at a batch that was corrupted after it had
/// reached the disk. Below the recovery point it only checks the indexes, and rebuilds those that contradict themselves or the log. Used
/// once, by one thread.
/// </summary>
internal sealed class LogLoader
{
    /// <summary>How much of a log without index checksums is verified at startup. <see cref="LogScrub"/> verifies the rest.</summary>
    private const int VerifiedBytesMax = 16 << 20;

    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly LogConfig _config;
    private readonly LogOpenOptions _options;
    private readonly LogRecoveryReport _report = new();
    private readonly PartitionFiles _files;
    private readonly ProducerStateTable _producers;
    private readonly ProducerSnapshotFiles _snapshots;
    private readonly TransactionIndexChecksums _transactionIndexChecksums;
    private readonly GaplessRange _gapless;
    private readonly LeaderEpochHistory _epochs;
    private readonly EpochEvidence _epochEvidence;
    private bool _epochsLost;

    /// <summary>The start of the oldest stored leader epoch, which follows the log start offset; null if the log has no epochs.</summary>
    private readonly long? _epochsStartOffset;
    private readonly bool _haveEpochsChecksum;
    private readonly List<LogSegment> _unflushed = [];
    private readonly DamagedData _damaged;

    /// <summary>The offset up to which the recovered segments were applied to the producer state; -1 before the first.</summary>
    private long _producersOffset = -1;

    /// <summary>The base offset of the first segment that was recovered after a crash; null if there is none.</summary>
    private long? _recoveredFrom;

    private LogLoader(IDisk disk, string directory, LogConfig config, LogOpenOptions options)
    {
        _disk = disk;
        _directory = directory;
        _config = config;
        _options = options;
        _damaged = new DamagedData(disk, directory);
        _files = PartitionFiles.CleanUp(disk, directory);
        _producers = new ProducerStateTable();
        _snapshots = new ProducerSnapshotFiles(disk, directory, _files.SnapshotOffsets);
        _transactionIndexChecksums = new TransactionIndexChecksums(disk, directory, _files.HasTransactionIndexChecksums);
        _gapless = new GaplessRange(disk, directory, _files.HasGaplessRange);
        var epochsText = disk.TryReadHint(Path.Combine(directory, LeaderEpochCheckpoint.FileName));
        var epochs = epochsText is null ? null : LeaderEpochCheckpoint.TryParse(epochsText);
        _epochsStartOffset = epochs is [var oldest, ..] ? oldest.StartOffset : null;
        _haveEpochsChecksum = epochs is not null && LeaderEpochCheckpoint.HasChecksum(epochsText!);
        if (options.IsLogStartOffsetLost && _haveEpochsChecksum && _epochsStartOffset is { } startOffset)
            _options = options with { LogStartOffset = startOffset, HasLogStartOffset = options.MayBeTiered };
        _epochs = new LeaderEpochHistory(disk, directory, epochs ?? [])
        {
            IsDurable = options.MayBeTiered,
            IsAlwaysDurable = options.HasDurableEpochs,
        };
        var completeEndOffset = options.HasDurableEpochs ? long.MaxValue : options.RecoveryPoint;
        _epochEvidence = new(_epochs.Latest, _haveEpochsChecksum ? completeEndOffset : 0);
        _epochsLost = epochs is null;
    }

    public static LoadedLog Load(IDisk disk, string directory, LogConfig config, LogOpenOptions options) =>
        new LogLoader(disk, directory, config, options).Load();

    private LoadedLog Load()
    {
        var segments = _files.LogOffsets.Select(OpenSegment).ToList();
        try
        {
            return Load(segments);
        }
        catch
        {
            segments.ForEach(segment => segment.Close());
            throw;
        }
    }

    private LoadedLog Load(List<LogSegment> segments)
    {
        (_report.FlushedEndOffset, _report.IsMarkedIncomplete) = (_options.RecoveryPoint, _files.HasIncompleteMark);
        var logEndOffset = CheckSegments(segments);
        if (!_files.HasTransactionIndexChecksums && segments.Count > 0)
            logEndOffset = VerifyTransactionIndexes(segments, logEndOffset);
        if (segments.Count > 0 && FindLostStart(segments[0].BaseOffset) is { } lostOffset)
            ReplaceLostSegments(segments, lostOffset);
        var firstOffset = segments.Count > 0 ? segments[0].BaseOffset : 0;
        // A crash may truncate the log below its start offset. After a clean shutdown that means a damaged checkpoint without a
        // checksum, as Kafka writes it.
        var isStartDamaged = _options.WasCleanlyClosed && segments.Count > 0 && _options.LogStartOffset > logEndOffset;
        var logStartOffset = isStartDamaged ? firstOffset : Math.Max(_options.LogStartOffset, firstOffset);
        if (segments.Count == 0 || logEndOffset < logStartOffset)
        {
            StartEmpty(segments, logStartOffset);
            logEndOffset = logStartOffset;
        }

        var localStartOffset = logStartOffset;
        if (_options.MayBeTiered && _files.LogOffsets.Count > 0)
            logStartOffset = FindTieredStart(localStartOffset);
        if (_epochsLost && logEndOffset > segments[0].BaseOffset)
            RebuildEpochs(segments);
        else if (!_options.WasCleanlyClosed && _epochs.Entries is [var oldest, ..] && oldest.StartOffset > localStartOffset)
            RestoreFirstEpochs(segments, oldest, localStartOffset);
        _epochs.TrimTo(logStartOffset, logEndOffset);
        if (_epochEvidence.Unconfirmed is { Batch: var last } && last.NextOffset == logEndOffset && last.BaseOffset >= logStartOffset)
            _report.UnconfirmedEpoch = _epochEvidence.Unconfirmed;
        // A crash may bring back snapshots that were deleted together with truncated records.
        _snapshots.DeleteAbove(_recoveredFrom is null ? logEndOffset : segments[^1].BaseOffset);
        ReplayProducers(segments, logEndOffset);
        _snapshots.DeleteStray(segments.Select(segment => segment.BaseOffset).ToHashSet());
        segments.ForEach(segment => segment.CloseIdleFiles());
        var recoveryPoint = Math.Min(_options.WasCleanlyClosed ? logEndOffset : _options.RecoveryPoint, logEndOffset);
        return new LoadedLog(
            segments,
            _unflushed,
            logStartOffset,
            logEndOffset,
            recoveryPoint,
            _producers,
            _snapshots,
            _transactionIndexChecksums,
            _gapless,
            _files.HasCompactionMark,
            _epochs,
            _report
        );
    }

    /// <summary>
    /// Returns the former log start offset if the segment files before the first one have vanished; otherwise null. Retention trims the
    /// leader epochs after it has deleted segments. Older epochs therefore prove a loss, unless a crash or tiered storage explains them.
    /// </summary>
    private long? FindLostStart(long firstOffset)
    {
        if (_epochsStartOffset is not { } epochsStart || _options.IsRestorable || _options.IsOnlyCopy || !_gapless.Contains(firstOffset))
            return null;
        var isUnexplained = _files.HasOrphanedFirstIndex
            ? !(_options.MayBeTiered && _options.HasLogStartOffset)
            : _options.WasCleanlyClosed && _haveEpochsChecksum && !_options.MayBeTiered;
        return isUnexplained && Math.Max(epochsStart, _options.LogStartOffset) is var start && start < firstOffset ? start : null;
    }

    /// <summary>
    /// Creates an empty segment for lost records, which reads and repairs treat as corrupt. Otherwise the log start offset would advance,
    /// and as the leader this replica would make its followers delete their copies.
    /// </summary>
    private void ReplaceLostSegments(List<LogSegment> segments, long startOffset)
    {
        segments.Insert(0, LogSegment.Create(_disk, _directory, startOffset, _config.Indexes, _options.WallClockMs));
        segments[0].Seal();
        _unflushed.Insert(0, segments[0]);
        _report.HasLostFirstSegments = true;
    }

    /// <summary>
    /// Returns a tiered log's start offset. Falls back to the oldest leader epoch, because after a crash the checkpoint may lack a new log.
    /// </summary>
    private long FindTieredStart(long localStartOffset) =>
        Math.Min(
            localStartOffset,
            _options.HasLogStartOffset ? _options.LogStartOffset
                : _epochs.Entries is [var oldest, ..] ? oldest.StartOffset
                : localStartOffset
        );

    private LogSegment OpenSegment(long baseOffset)
    {
        var path = new SegmentFile(_directory, baseOffset, SegmentFile.Log).Path;
        var info = _disk.Stat(path);
        if (info.LengthBytes > int.MaxValue)
            throw new InvalidDataException($"{path} has {info.LengthBytes} bytes, more than a segment may have");
        return new LogSegment(_disk, _directory, baseOffset, _config.Indexes, (int)info.LengthBytes, _files.HasTransactionIndex(baseOffset))
        {
            CreatedMs = info.LastModifiedMs,
            LastAppendMs = info.LastModifiedMs,
        };
    }

    private void StartEmpty(List<LogSegment> segments, long logStartOffset)
    {
        foreach (var segment in segments)
            Remove(segment);
        segments.Clear();
        segments.Add(LogSegment.Create(_disk, _directory, logStartOffset, _config.Indexes, _options.WallClockMs));
        _snapshots.DeleteAll();
        _epochs.Clear();
        _producersOffset = -1;
    }

    /// <summary>Checks and recovers the segments, prepares the last one for appends, and returns the log end offset.</summary>
    private long CheckSegments(List<LogSegment> segments)
    {
        var endOffset = 0L;
        for (var i = 0; i < segments.Count; i++)
        {
            var isActive = i == segments.Count - 1;
            var nextBase = isActive ? long.MaxValue : segments[i + 1].BaseOffset;
            var truncated = false;
            if (i > 0 && (_recoveredFrom is not null || !_snapshots.Has(segments[i].BaseOffset)))
                RebuildSnapshot(segments, segments[i].BaseOffset);
            if (!_options.WasCleanlyClosed && nextBase >= _options.RecoveryPoint)
                (endOffset, truncated) = Recover(segments, i, nextBase, mayTruncate: true);
            else if (!AreIndexesSound(segments[i], nextBase))
                (endOffset, truncated) = Recover(segments, i, nextBase, mayTruncate: isActive);
            else if (isActive)
                (endOffset, truncated) = FindTail(segments, i);
            else
                endOffset = nextBase;
            if (!truncated)
                continue;
            foreach (var behind in segments.Skip(i + 1))
                Remove(behind);
            _report.SegmentsDropped += segments.Count - i - 1;
            segments.RemoveRange(i + 1, segments.Count - i - 1);
        }

        return endOffset;
    }

    /// <summary>
    /// Rebuilds the transaction indexes that contradict their segments, stores their checksums, and returns the log end offset. It reads
    /// only the tail of the log, unless an index there has lost entries. A log without transactional producers costs nothing.
    /// </summary>
    private long VerifyTransactionIndexes(List<LogSegment> segments, long endOffset)
    {
        ReplayProducers(segments, endOffset);
        if (!_producers.HasTransactions)
            return endOffset;
        long leftBytes = VerifiedBytesMax;
        for (var i = segments.Count - 1; i >= 0 && leftBytes > 0; leftBytes -= segments[i--].SizeBytes)
        {
            var segment = segments[i];
            if (segment.BaseOffset >= _recoveredFrom || _unflushed.Contains(segment) || !MayLackAborts(segment, leftBytes))
                continue;
            var knownCount = segment.Transactions.Entries.Count;
            if (i == segments.Count - 1)
                (endOffset, _) = Recover(segments, i, long.MaxValue, mayTruncate: true);
            else
                Recover(segments, i, segments[i + 1].BaseOffset, mayTruncate: false);
            if (segment.Transactions.Entries.Count > knownCount)
                leftBytes = long.MaxValue;
        }

        _transactionIndexChecksums.Write([.. segments], hasTransactions: true);
        return endOffset;
    }

    private static bool MayLackAborts(LogSegment segment, long tailBytes)
    {
        try
        {
            var position = segment.SizeBytes > tailBytes ? segment.BatchPositionAtMost((int)(segment.SizeBytes - tailBytes)) : 0;
            return TransactionIndexCheck.MayLackEntries(segment, position);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The log must open with an old segment that cannot be read. The scrubber verifies it later.
            return false;
        }
    }

    private void ReplayProducers(List<LogSegment> segments, long endOffset)
    {
        if (_producersOffset == endOffset)
            return;
        var isStartCompacted = _options.CompactedOffset > Math.Max(_options.LogStartOffset, segments[0].BaseOffset);
        _producersOffset = -1;
        ProducerReplay.Rebuild(_producers, _snapshots, segments, endOffset, isStartCompacted, _options.WallClockMs);
        _producersOffset = endOffset;
    }

    /// <summary>
    /// Rebuilds the producer snapshot at a segment's base offset. After retention deletes the earlier segments, only this snapshot contains
    /// their producers.
    /// </summary>
    private void RebuildSnapshot(List<LogSegment> segments, long baseOffset)
    {
        _snapshots.Delete(baseOffset);
        try
        {
            ReplayProducers(segments, baseOffset);
            _snapshots.Write(_producers);
            _report.SnapshotsRebuilt++;
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The log must open on a full disk, and with an old segment that cannot be read. The next startup retries.
        }
    }

    private bool AreIndexesSound(LogSegment segment, long nextOffset)
    {
        try
        {
            // The transaction index is checked even after a clean shutdown: a lost entry would expose aborted records.
            return segment.SizeBytes == 0
                || (
                    _files.HasIndexes(segment.BaseOffset)
                    && _transactionIndexChecksums.MatchesOrIsUnknown(segment)
                    && (_options.WasCleanlyClosed || AreEntriesSound(segment, nextOffset))
                );
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // One of them is damaged, or the system refuses to read it: all are rebuilt.
            return false;
        }
    }

    private bool AreEntriesSound(LogSegment segment, long nextOffset) =>
        IsWhole(segment.Offsets.File, OffsetIndex.EntryBytes)
        && IsWhole(segment.Times.File, TimeIndex.EntryBytes)
        && segment.Offsets.AreEntriesSound(segment.SizeBytes)
        && segment.Times.AreEntriesSound(nextOffset);

    private bool IsWhole(IndexFile file, int entryBytes) => _disk.Stat(file.Path).LengthBytes % entryBytes == 0;

    /// <summary>
    /// Finds the end of a segment after a clean shutdown. It walks from the last index entry, which usually takes one read.
    /// </summary>
    private (long EndOffset, bool Truncated) FindTail(List<LogSegment> segments, int index)
    {
        var segment = segments[index];
        if (segment.SizeBytes == 0)
        {
            segment.StartIndexes();
            return (segment.BaseOffset, false);
        }

        var from = segment.Offsets.UnconfirmedEntryAtMost(int.MaxValue).Position;
        if (from >= 0 && from < segment.SizeBytes)
        {
            var endOffset = segment.BaseOffset;
            var largest = segment.Times.LastEntry;
            var walker = new BatchWalker(segment.File, from, segment.SizeBytes, stackalloc byte[BatchWalker.BufferBytes]);
            while (walker.MoveNext() && walker.Current.BaseOffset >= endOffset)
            {
                endOffset = walker.Current.NextOffset;
                if (walker.Current.MaxTimestampMs > largest.TimestampMs)
                    largest = new TimestampOffset(walker.Current.MaxTimestampMs, walker.Current.LastOffset);
            }

            // The node wrote the recovery point when it closed the log. Another end means that the disk has changed an offset.
            if (
                walker.NextPosition == segment.SizeBytes
                && largest.TimestampMs < long.MaxValue
                && (_options.RecoveryPoint == 0 || _options.RecoveryPoint == endOffset)
            )
            {
                segment.SetLargestTimestamp(largest);
                return (endOffset, false);
            }
        }

        // A clean shutdown leaves neither such an index nor such a tail.
        return Recover(segments, index, long.MaxValue, mayTruncate: true);
    }

    /// <summary>Reads the segment batch by batch and rebuilds everything that is derived from it.</summary>
    private (long EndOffset, bool Truncated) Recover(List<LogSegment> segments, int index, long nextBase, bool mayTruncate)
    {
        var segment = segments[index];
        var fileBytes = segment.SizeBytes;
        if (mayTruncate && !_options.WasCleanlyClosed)
            _recoveredFrom ??= segment.BaseOffset;
        ReplayProducers(segments, segment.BaseOffset);
        // The replay deletes a snapshot that is damaged.
        if (index > 0 && !_snapshots.Has(segment.BaseOffset))
            RebuildSnapshot(segments, segment.BaseOffset);
        var knownAborts = mayTruncate ? [] : KnownAborts(segment);
        var hasIntactIndex = knownAborts.Length > 0 && _transactionIndexChecksums.MatchesOrIsUnknown(segment);
        // The transaction index stays on the disk for now: a repair, or a startup that skips this segment, relies on it.
        var hadTransactionIndex = segment.Transactions.Exists;
        segment.Transactions.StartRebuild();
        segment.StartIndexes();
        var scan = new SegmentScan(segment, fileBytes, nextBase, Math.Max(_options.RecoveryPoint, _options.HighWatermark), mayTruncate)
        {
            EpochBound = _epochEvidence.BoundBefore(segments.ElementAtOrDefault(index + 1)),
        };
        var hasDamagedBatch = false;
        scan.Run(_epochs.Entries, reader =>
        {
            // Any damaged batch may have been a marker, because the damage can be in its flags. A scan that may truncate stops before it.
            if (!mayTruncate && !reader.IsCrcValid)
            {
                hasDamagedBatch = true;
                if (!hasIntactIndex)
                    OnMarkerMayBeLost(segment, reader.Header.BaseOffset);
            }

            segment.AddToIndexes(reader.Header);
            ProducerReplay.Apply(_producers, segment, reader, _options.WallClockMs);
            CheckEpoch(reader.Header.LeaderEpoch, reader.Header.BaseOffset);
            _epochEvidence.Add(reader.Header);
        });
        var endOffset = scan.EndOffset;
        var isShort = index < segments.Count - 1 && endOffset != nextBase && !MayHaveGapBefore(nextBase);
        var isDamaged = segment.SizeBytes < fileBytes || (mayTruncate && isShort);
        var truncated = isDamaged && mayTruncate;
        if (truncated)
        {
            var reached = DamagedData.FindEnd(segment, fileBytes, segments[^1], new(endOffset, _epochs.EpochAt(endOffset)));
            RefuseUnlessTorn(segment, fileBytes, endOffset, reached);
            _report.TruncatedEndOffset = reached.Offset;
        }

        if (mayTruncate && hadTransactionIndex)
            _disk.DeleteFile(segment.Transactions.Path);
        if (!mayTruncate && !hasIntactIndex && (isShort || segment.SizeBytes < fileBytes))
            OnMarkerMayBeLost(segment, endOffset);
        // Stored entries replace unreadable markers. Without them, aborted records would look committed.
        var unreadFrom = hasDamagedBatch ? segment.BaseOffset : endOffset;
        var keptAborts = knownAborts.Where(transaction => transaction.LastOffset >= unreadFrom && transaction.LastOffset < nextBase);
        if (mayTruncate)
            segment.Transactions.WriteUnlessFull();
        else
            segment.Transactions.FinishRebuild(knownAborts, keptAborts);
        _report.HeadersCorrected += scan.HeadersCorrected;
        if (truncated)
            Truncate(segment, fileBytes, endOffset);
        else if (isDamaged)
            segment.KeepUnreadTail(fileBytes);
        if (mayTruncate)
            segment.OnRecovered();
        // The gapless-range file lacks the rolls since the last flush.
        if (mayTruncate && endOffset == nextBase && !_gapless.Contains(nextBase))
            _gapless.Extend(segment.BaseOffset, nextBase);

        if (!truncated && index < segments.Count - 1)
        {
            endOffset = nextBase;
            segment.Seal();
            _unflushed.Add(segment);
        }

        _producers.EndOffset = _producersOffset = endOffset;
        // The next segment's snapshot includes the producer state changes of the unread part.
        if (!mayTruncate && (hasDamagedBatch || scan.EndOffset < nextBase))
            _producersOffset = -1;
        _report.SegmentsChecked++;
        _report.IndexesRebuilt++;
        return (endOffset, truncated);
    }

    /// <summary>
    /// Returns whether an offset gap before a segment may be legitimate. Above the recovery point, a crash may have truncated the preceding
    /// segment, whether Kafka or LogCluster wrote it.
    /// </summary>
    private bool MayHaveGapBefore(long baseOffset) =>
        baseOffset <= _options.CompactedOffset || (baseOffset <= _options.RecoveryPoint && !_gapless.Contains(baseOffset));

    /// <summary>Adds the transactions that are open at a corrupt batch to the <see cref="UnknownOutcomes"/>.</summary>
    private void OnMarkerMayBeLost(LogSegment segment, long offset)
    {
        if (_producers.Producers.Min(producer => producer.TransactionFirstOffset) is not { } firstOffset)
            return;
        _transactionIndexChecksums.Invalidate(segment.BaseOffset);
        var known = _report.UnknownOutcomes ?? new(firstOffset, offset);
        _report.UnknownOutcomes = new(Math.Min(known.FirstOffset, firstOffset), Math.Max(known.DamagedOffset, offset));
    }

    private static AbortedTransaction[] KnownAborts(LogSegment segment)
    {
        try
        {
            return segment.Transactions.Load() ?? [];
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            return [];
        }
    }

    /// <summary>Throws unless the log may be truncated after the valid batches of this segment, which end at the offset.</summary>
    private void RefuseUnlessTorn(LogSegment segment, int fileBytes, long endOffset, OffsetAndEpoch reached)
    {
        if (OldMessageSets.IsAt(segment.File, segment.SizeBytes))
            throw PartitionFiles.OldFormat(segment.Path);
        if (
            _options.IsOnlyCopy
            && (_options.WasCleanlyClosed || DamagedData.HasSoundBatch(segment, segment.SizeBytes, fileBytes, endOffset))
        )
        {
            throw new InvalidDataException(
                $"{segment.Path} is damaged at offset {endOffset}, and no other node has its records. "
                    + $"Restore the directory {_directory} from a backup."
            );
        }

        if (_options.IsOnlyCopy || _options.IsRestorable)
            return;
        var sound = DamagedData.FindSoundBatch(segment, segment.SizeBytes, fileBytes, endOffset);
        if (
            endOffset >= _options.RecoveryPoint
            && TornWrite.IsAt(segment.File, segment.SizeBytes, fileBytes, endOffset, sound, mayLackSectors: !_options.WasCleanlyClosed)
        )
            return;
        var reachedOffset = Math.Max(Math.Max(reached.Offset, endOffset + 1), _options.RecoveryPoint);
        throw CorruptLogException.InSegment(segment.Path, endOffset, reached with { Offset = reachedOffset });
    }

    private void Truncate(LogSegment segment, int fileBytes, long endOffset)
    {
        if (segment.SizeBytes < fileBytes && _damaged.SaveTail(segment, segment.SizeBytes, fileBytes, endOffset) is { } copy)
            _report.DamagedFiles = [.. _report.DamagedFiles, copy];
        _report.BytesTruncated += fileBytes - segment.SizeBytes;
        segment.File.SetLength(segment.SizeBytes);
        segment.File.Flush();
    }

    /// <summary>
    /// Checks a batch's epoch against the leader epoch checkpoint, which may be stale or lack a checksum. A mismatch triggers a rebuild;
    /// otherwise a follower could send its leader an epoch that never existed.
    /// </summary>
    private void CheckEpoch(LeaderEpoch epoch, long baseOffset)
    {
        // All epochs are rebuilt at the end. A crash before must not leave a file that has only some of them.
        if (_epochsLost)
            return;
        if (epoch > _epochs.Latest)
            _epochs.Assign(epoch, baseOffset);
        else if (epoch != LeaderEpoch.None && baseOffset >= _options.LogStartOffset && _epochs.EpochAt(baseOffset) != epoch)
            _epochsLost = !IsBeforeEpochs(epoch, baseOffset);
    }

    /// <summary>
    /// Returns whether a batch precedes the stored epochs because a crash undid its deletion. <see cref="RestoreFirstEpochs"/> recovers its
    /// epoch.
    /// </summary>
    private bool IsBeforeEpochs(LeaderEpoch epoch, long baseOffset) =>
        !_options.WasCleanlyClosed && _epochs.Entries is [var oldest, ..] && baseOffset < oldest.StartOffset && epoch <= oldest.Epoch;

    /// <summary>
    /// Recovers the epochs before the oldest stored entry. They are missing if a crash reverted the log start offset after the epochs were
    /// trimmed to it. Stored entries are retained, because a compacted log no longer shows where an epoch began. For the same reason, an
    /// epoch after a gap starts at the beginning of the gap. A later start would let a follower retain uncommitted records.
    /// </summary>
    private void RestoreFirstEpochs(List<LogSegment> segments, EpochStart oldest, long logStartOffset)
    {
        var found = new List<EpochStart>();
        var endOffset = Math.Min(segments[0].BaseOffset, logStartOffset);
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];
        foreach (var segment in segments.TakeWhile(segment => segment.BaseOffset < oldest.StartOffset))
        {
            var walker = new BatchWalker(segment.File, 0, segment.SizeBytes, buffer);
            while (walker.MoveNext() && walker.Current.BaseOffset < oldest.StartOffset)
            {
                var epoch = walker.Current.LeaderEpoch;
                if (epoch == LeaderEpoch.None || epoch > oldest.Epoch)
                    return;
                if (found.Count == 0 || epoch > found[^1].Epoch)
                    found.Add(new(epoch, endOffset));
                endOffset = walker.Current.NextOffset;
            }
        }

        if (found.Count == 0 || found[^1].Epoch < oldest.Epoch)
            found.Add(oldest with { StartOffset = Math.Min(endOffset, oldest.StartOffset) });
        _epochs.ReplaceOldest(found);
    }

    private void RebuildEpochs(List<LogSegment> segments)
    {
        var found = new List<EpochStart>();
        Span<byte> buffer = stackalloc byte[BatchWalker.BufferBytes];
        foreach (var segment in segments)
        {
            var walker = new BatchWalker(segment.File, 0, segment.SizeBytes, buffer);
            while (walker.MoveNext())
            {
                if (walker.Current.LeaderEpoch > (found.Count > 0 ? found[^1].Epoch : LeaderEpoch.None))
                    found.Add(new EpochStart(walker.Current.LeaderEpoch, walker.Current.BaseOffset));
            }
        }

        _epochs.Replace([.. found]);
        _report.LeaderEpochsRebuilt = true;
    }

    /// <summary>Removes a whole segment from the log, and preserves its batches in a <c>.damaged</c> file.</summary>
    private void Remove(LogSegment segment)
    {
        segment.Close();
        if (segment.SizeBytes > 0)
            _report.DamagedFiles = [.. _report.DamagedFiles, _damaged.SaveSegment(segment)];
        _snapshots.Delete(segment.BaseOffset);
        foreach (var extension in SegmentFile.Extensions)
            _disk.DeleteFile(segment.NameOf(extension).Path);
    }
}

/// <summary>The components of a loaded log, whose ownership passes to <see cref="PartitionLog"/>.</summary>
/// <param name="Unflushed">The sealed segments that were recovered or reindexed, and so may not be durable.</param>
internal sealed record LoadedLog(
    List<LogSegment> Segments,
    IReadOnlyList<LogSegment> Unflushed,
    long LogStartOffset,
    long LogEndOffset,
    long RecoveryPoint,
    ProducerStateTable Producers,
    ProducerSnapshotFiles Snapshots,
    TransactionIndexChecksums Checksums,
    GaplessRange Gapless,
    bool HasCompactionMark,
    LeaderEpochHistory Epochs,
    LogRecoveryReport Report
);
