using LogCluster.Core.Buffers;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Replays the journal during crash recovery, before the logs are in use: appends the journaled batches beyond each log's end offset. If a
/// truncation left several entries for an offset, the latest one applies. Single use.
/// <para>
/// A log has a <em>gap</em> if the journal shows that it has reached an offset, but earlier records are in neither its segments nor the
/// journal. Such a log fails, because another replica may have those records. If none does, <see cref="SkipGaps"/> continues the replay.
/// </para>
/// </summary>
/// <param name="unopened">Logs that could not be opened: their entries stay for the next startup.</param>
internal sealed class JournalReplay(
    IDisk disk,
    string directory,
    IReadOnlyDictionary<TopicPartition, PartitionLog> logs,
    IReadOnlyCollection<TopicPartition> unopened,
    long wallClockMs
)
{
    private readonly List<JournalFile> _files = [];
    private readonly List<IDiskFile> _handles = [];
    private readonly Dictionary<PartitionLog, List<Piece>> _pieces = [];

    /// <summary>The end offsets of the logs whose last entry is lost.</summary>
    private readonly Dictionary<PartitionLog, long> _lostEnds = [];

    /// <summary>The offset of each log's last flush mark, unless a truncation has voided it.</summary>
    private readonly Dictionary<PartitionLog, long> _flushedEnds = [];

    /// <summary>The logs with valid entries whose partitions have no log in this directory.</summary>
    private readonly HashSet<ClosedLog> _removed = [];
    private long _nextFrame = 1;
    private long _bytes;

    /// <summary>The logs whose replay failed, with the error. They must be closed, and their journal files are retained.</summary>
    public SortedDictionary<TopicPartition, Exception> Failed { get; } = [];

    private bool SkipsGaps { get; init; }

    public bool HasEntriesOf(PartitionLog log) => _pieces.ContainsKey(log);

    public JournalReport Run(LogJournal journal)
    {
        journal.Spares.DeleteAll();
        var found = JournalFile.FindAll(disk, directory);
        if (found.Count == 0)
            return JournalReport.Empty;
        Replay(found, lastPath: found[^1].Path);
        foreach (var (log, end) in _flushedEnds)
            log.RecoveryReport.FlushedEndOffset = Math.Max(log.RecoveryReport.FlushedEndOffset, end);
        journal.Adopt(_files, _nextFrame, _removed.OrderBy(log => log.Partition).ThenBy(log => log.TopicId));
        return new JournalReport(
            _pieces.Values.Count(pieces => pieces.Exists(piece => piece.IsRestored)),
            _bytes,
            [.. _files.Where(file => file.IsDamaged).Select(file => file.Path)],
            [.. Failed.Where(failed => failed.Value is CorruptLogException).Select(failed => failed.Key)]
        );
    }

    /// <summary>Replays one log's entries from its retained files, and fills its gaps with empty batches. Throws IOException.</summary>
    public static void SkipGaps(IDisk disk, string directory, PartitionLog log, HashSet<string> paths, long wallClockMs)
    {
        var logs = new Dictionary<TopicPartition, PartitionLog> { [log.Partition] = log };
        var replay = new JournalReplay(disk, directory, logs, [], wallClockMs) { SkipsGaps = true };
        replay.Replay(JournalFile.FindAll(disk, directory).FindAll(file => paths.Contains(file.Path)), lastPath: null);
        if (replay.Failed.TryGetValue(log.Partition, out var fault))
            throw fault;
    }

    /// <summary>Reads the files, and restores the logs.</summary>
    /// <param name="lastPath">The file that may end in a torn write.</param>
    private void Replay(List<(string Path, long FirstFrame, int SyncMarker)> files, string? lastPath)
    {
        try
        {
            foreach (var (path, firstFrame, syncMarker) in files)
                Read(path, firstFrame, syncMarker, isLast: path == lastPath);
            foreach (var (log, pieces) in _pieces)
                Restore(log, pieces);
        }
        finally
        {
            _handles.ForEach(handle => handle.Dispose());
        }
    }

    /// <summary>Collects the entries of one journal file.</summary>
    private void Read(string path, long firstFrame, int syncMarker, bool isLast)
    {
        var handle = disk.Open(path, DiskOpen.Existing);
        _handles.Add(handle);
        var file = new JournalFile(path) { IsOld = true };
        _files.Add(file);
        var reader = new JournalReader(handle, firstFrame, syncMarker, isLast);
        foreach (var entry in reader.Read())
            Add(file, handle, entry);
        file.IsDamaged = reader.IsDamaged;
        if (reader.HasTornEnd)
            RemoveTornEnd(handle, reader.EndPosition);
        _nextFrame = Math.Max(reader.NextFrame, firstFrame + 1);
    }

    /// <summary>
    /// Truncates a torn write at the end of a file. Once newer files exist, the next startup would mistake it for corruption.
    /// </summary>
    private static void RemoveTornEnd(IDiskFile handle, long position)
    {
        handle.SetLength(position);
        handle.Flush();
    }

    private void Add(JournalFile file, IDiskFile handle, in JournalEntry entry)
    {
        if (!logs.TryGetValue(entry.Partition, out var log))
        {
            var closed = new ClosedLog(entry.Partition, entry.TopicId);
            if (unopened.Contains(entry.Partition))
                file.Unopened.Add(closed);
            else if (entry is { End: 0, IsFlushMark: false })
                _removed.Remove(closed);
            else if (!entry.IsLost)
                _removed.Add(closed);
            file.Note(closed, new JournaledEnd(entry.End, entry is { LengthBytes: 0, IsFlushMark: false }));
            return;
        }

        // A log without an id has lost its partition.metadata. Other logs with this name belong to a later topic.
        if (log.TopicId is { } id && id != entry.TopicId && !PartitionMetadata.IsDamaged(id, entry.TopicId))
            return;
        if (!_pieces.TryGetValue(log, out var pieces))
            _pieces[log] = pieces = [];
        if (entry.IsFlushMark)
        {
            _flushedEnds[log] = entry.End;
            return;
        }

        if (entry.LengthBytes == 0 && _flushedEnds.GetValueOrDefault(log) > entry.From)
            _flushedEnds.Remove(log);
        file.Note(log.Journal, new JournaledEnd(entry.End, entry.LengthBytes == 0));
        if (entry.IsLost)
        {
            _lostEnds[log] = entry.End;
            return;
        }

        _lostEnds.Remove(log);
        while (pieces.Count > 0 && pieces[^1].End > entry.From)
        {
            pieces[^1].End = entry.From;
            if (pieces[^1].From >= entry.From)
                pieces.RemoveAt(pieces.Count - 1);
        }

        if (entry.LengthBytes > 0 && entry.End > (log.RecoveryReport.UnconfirmedEpoch?.Batch.BaseOffset ?? log.LogEndOffset))
            pieces.Add(new Piece(handle, entry));
    }

    private void Restore(PartitionLog log, List<Piece> pieces)
    {
        var startOffset = log.LogStartOffset;
        // A checkpoint that is written before the log has its start offset again would undo the deletion of records.
        var writeCheckpoints = log.Truncation.CheckpointStale;
        log.Truncation.CheckpointStale = null;
        try
        {
            ConfirmLastEpoch(log, pieces);
            RestoreAll(log, pieces);
            if (log.LogStartOffset < startOffset)
            {
                log.Retention.AdvanceLogStartOffset(Math.Min(startOffset, log.LogEndOffset));
                writeCheckpoints?.Invoke();
            }

            if (Failed.ContainsKey(log.Partition))
                log.Flush();
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The disk may be full.
            Fail(log, fault);
        }
        finally
        {
            log.Truncation.CheckpointStale = writeCheckpoints;
        }
    }

    /// <summary>
    /// Compares an unconfirmed last batch with its journal entry, whose checksum covers the leader epoch. If the epochs differ, the batch
    /// is truncated, and then replayed.
    /// </summary>
    private void ConfirmLastEpoch(PartitionLog log, List<Piece> pieces)
    {
        if (
            log.RecoveryReport.UnconfirmedEpoch is not { Batch: var last }
            || pieces.Find(piece => piece.From <= last.BaseOffset && piece.End >= last.NextOffset) is not { } covering
            || FindMissing(covering.Read(new byte[covering.LengthBytes]).Span, last.BaseOffset, covering.End) is not var (copy, _)
            || (copy.BaseOffset, copy.Crc) != (last.BaseOffset, last.Crc)
        )
            return;
        log.RecoveryReport.UnconfirmedEpoch = null;
        if (copy.LeaderEpoch == last.LeaderEpoch)
            return;
        log.TruncateTo(last.BaseOffset, wallClockMs);
        log.RecoveryReport.HeadersCorrected++;
    }

    private void RestoreAll(PartitionLog log, List<Piece> pieces)
    {
        foreach (var piece in pieces.Where(piece => piece.End > log.LogEndOffset))
        {
            if (!TryRestore(log, piece))
                return;
        }

        if (_lostEnds.TryGetValue(log, out var end) && end > log.LogEndOffset)
            OnGap(log, end, new(Math.Max(0, log.LeaderEpochs.Latest.Value)));
    }

    /// <summary>
    /// Handles records that are lost between the log end offset and <paramref name="end"/>: skips them, or fails the log.
    /// </summary>
    private void OnGap(PartitionLog log, long end, LeaderEpoch epoch)
    {
        var file = _files.Find(file => file.IsDamaged)?.Path ?? log.Directory;
        if (SkipsGaps)
        {
            log.RecoveryReport.JournalGap ??= (log.LogEndOffset, file);
            log.RecoveryReport.HasSkippedOffsets = true;
            log.SkipTo(end, epoch, wallClockMs);
            return;
        }

        var last = _pieces[log] is [.., var piece] ? new OffsetAndEpoch(piece.End, piece.Epoch) : new(end, epoch);
        var gap = CorruptLogException.InJournal(
            file,
            log.LogEndOffset,
            last with
            {
                Offset = Math.Max(last.Offset, _lostEnds.GetValueOrDefault(log)),
            }
        );
        gap.TopicId = log.TopicId;
        Fail(log, gap);
    }

    private void Fail(PartitionLog log, Exception fault)
    {
        Failed[log.Partition] = fault;
        foreach (var file in _files.Where(file => file.Logs.Contains(log.Journal)))
            file.Unopened.Add(new(log.Partition, log.TopicId));
    }

    /// <summary>Appends the batches of an entry that the log lacks. Returns false if the replay of this log must stop.</summary>
    private bool TryRestore(PartitionLog log, Piece piece)
    {
        var buffer = BytePool.Rent(piece.LengthBytes);
        try
        {
            var bytes = piece.Read(buffer);
            if (FindMissing(bytes.Span, log.LogEndOffset, piece.End) is not var (first, missing))
                return true;
            // The log continued in a later leader epoch. Kafka may have used the directory meanwhile.
            if (first.LeaderEpoch < log.LeaderEpochs.Latest)
                return false;
            // An empty log may start in the middle of a batch, after its records were deleted.
            if (first.BaseOffset < log.LogEndOffset && log.LogStartOffset == log.LogEndOffset)
                log.TruncateFullyAndStartAt(first.BaseOffset, wallClockMs);
            if (piece.From > log.LogEndOffset)
                OnGap(log, piece.From, first.LeaderEpoch);
            if (Failed.ContainsKey(log.Partition))
                return false;
            if (!log.AppendAsFollower(bytes[missing], wallClockMs).Succeeded)
            {
                OnGap(log, piece.End, first.LeaderEpoch);
                return SkipsGaps;
            }

            _bytes += bytes[missing].Length;
            piece.IsRestored = true;
            return true;
        }
        finally
        {
            BytePool.Return(buffer);
        }
    }

    /// <summary>Finds the batches that end between two offsets; null if there are none.</summary>
    private static (RecordBatchHeader First, Range Bytes)? FindMissing(ReadOnlySpan<byte> bytes, long from, long end)
    {
        (RecordBatchHeader First, Range Bytes)? missing = null;
        var batches = new RecordBatchEnumerator(bytes);
        while (batches.MoveNext() && batches.Current.Header.NextOffset <= end)
        {
            if (batches.Current.Header.NextOffset <= from)
                continue;
            missing ??= (batches.Current.Header, (batches.Position - batches.Current.SizeBytes)..);
            missing = missing.Value with { Bytes = missing.Value.Bytes.Start..batches.Position };
        }

        return missing;
    }

    /// <summary>The file location and replay status of one journal entry's batches.</summary>
    /// <param name="entry">A journal entry with at least one batch.</param>
    private sealed class Piece(IDiskFile file, JournalEntry entry)
    {
        public LeaderEpoch Epoch => entry.Epoch;

        public int LengthBytes => entry.LengthBytes;

        public long From => entry.From;

        /// <summary>The offset up to which this entry is valid. Batches beyond it were later truncated.</summary>
        public long End { get; set; } = entry.End;

        public bool IsRestored { get; set; }

        public ReadOnlyMemory<byte> Read(byte[] buffer) =>
            entry.Repaired ?? buffer.AsMemory(0, file.Read(entry.Position, buffer.AsSpan(0, entry.LengthBytes)));
    }
}

/// <summary>The result of the journal replay at startup. Empty after a clean shutdown.</summary>
/// <param name="LogCount">The number of logs to which batches were restored.</param>
/// <param name="Bytes">The total size of the restored batches.</param>
/// <param name="DamagedFiles">Files with a frame that is beyond repair, and not a torn write.</param>
/// <param name="Incomplete">Logs that stay closed because they lack acknowledged batches.</param>
public sealed record JournalReport(int LogCount, long Bytes, IReadOnlyList<string> DamagedFiles, IReadOnlyList<TopicPartition> Incomplete)
{
    public static JournalReport Empty { get; } = new(0, 0, [], []);
}
