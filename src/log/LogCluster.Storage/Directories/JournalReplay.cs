using LogCluster.Core.Buffers;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Journals;

namespace LogCluster.Storage.Directories;

/// <summary>
/// Replays the journal during crash recovery, before the logs are in use: appends the journaled batches beyond each log's end offset. If a
/// truncation left several entries for an offset, the latest one applies. Single use.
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
    private readonly List<string> _damaged = [];
    private readonly List<TopicPartition> _incomplete = [];
    private long _bytes;

    /// <summary>The logs whose replay failed, with the error. They must not be used until the next startup.</summary>
    public SortedDictionary<TopicPartition, IOException> Failed { get; } = [];

    public bool HasEntriesOf(PartitionLog log) => _pieces.ContainsKey(log);

    public JournalReport Run(LogJournal journal)
    {
        journal.Spares.DeleteAll();
        var found = JournalFile.FindAll(disk, directory);
        if (found.Count == 0)
            return JournalReport.Empty;
        try
        {
            var nextFrame = 1L;
            foreach (var (path, firstFrame, syncMarker) in found)
                nextFrame = Read(path, firstFrame, syncMarker, isLast: path == found[^1].Path);
            foreach (var (log, pieces) in _pieces)
                Restore(log, pieces);
            if (_incomplete.Count > 0)
                _files.ForEach(file => file.HasUnusedEntries = true);
            journal.Adopt(_files, nextFrame);
            return new JournalReport(
                _pieces.Values.Count(pieces => pieces.Exists(piece => piece.IsRestored)),
                _bytes,
                _damaged,
                _incomplete
            );
        }
        finally
        {
            _handles.ForEach(handle => handle.Dispose());
        }
    }

    /// <summary>Collects the entries of one journal file, and returns the next frame number.</summary>
    private long Read(string path, long firstFrame, int syncMarker, bool isLast)
    {
        var handle = disk.Open(path, DiskOpen.Existing);
        _handles.Add(handle);
        var file = new JournalFile(path) { IsOld = true };
        _files.Add(file);
        var reader = new JournalReader(handle, firstFrame, syncMarker);
        foreach (var entry in reader.Read())
            Add(file, handle, entry);
        if (reader.IsDamaged || (reader.HasTornEnd && !isLast))
            _damaged.Add(path);
        if (reader.HasTornEnd)
            RemoveTornEnd(handle, reader.EndPosition);
        return Math.Max(reader.NextFrame, firstFrame + 1);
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
        file.IsKept |= unopened.Contains(entry.Partition);
        // A log without an id has lost its partition.metadata. Other logs with this name belong to a later topic.
        if (
            !logs.TryGetValue(entry.Partition, out var log)
            || (log.TopicId is { } id && id != entry.TopicId && !PartitionMetadata.IsDamaged(id, entry.TopicId))
        )
            return;
        if (!_pieces.TryGetValue(log, out var pieces))
            _pieces[log] = pieces = [];
        while (pieces.Count > 0 && pieces[^1].End > entry.From)
        {
            pieces[^1].End = entry.From;
            if (pieces[^1].From >= entry.From)
                pieces.RemoveAt(pieces.Count - 1);
        }

        if (entry.LengthBytes > 0 && entry.End > log.LogEndOffset)
            pieces.Add(new Piece(handle, entry));
        file.Note(log.Journal, new JournaledEnd(entry.End, entry.LengthBytes == 0));
    }

    private void Restore(PartitionLog log, List<Piece> pieces)
    {
        var startOffset = log.LogStartOffset;
        // A checkpoint that is written before the log has its start offset again would undo the deletion of records.
        var writeCheckpoints = log.Truncation.CheckpointStale;
        log.Truncation.CheckpointStale = null;
        try
        {
            foreach (var piece in pieces)
            {
                if (piece.End > log.LogEndOffset)
                {
                    var isRestored = TryRestore(log, piece);
                    if (!isRestored)
                        break;
                }
            }

            if (log.LogStartOffset < startOffset)
            {
                log.Retention.AdvanceLogStartOffset(Math.Min(startOffset, log.LogEndOffset));
                writeCheckpoints?.Invoke();
            }
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // The disk may be full.
            Failed.Add(log.Partition, fault);
            _files.ForEach(file => file.IsKept = true);
        }
        finally
        {
            log.Truncation.CheckpointStale = writeCheckpoints;
        }
    }

    /// <summary>Appends the batches of an entry that the log lacks. Returns false if the replay of this log must stop.</summary>
    private bool TryRestore(PartitionLog log, Piece piece)
    {
        var buffer = BytePool.Rent(piece.LengthBytes);
        try
        {
            var bytes = buffer.AsMemory(0, piece.File.Read(piece.Position, buffer.AsSpan(0, piece.LengthBytes)));
            if (FindMissing(bytes.Span, log.LogEndOffset, piece.End) is not var (first, missing))
                return true;
            // The log continued in a later leader epoch. Kafka may have used the directory meanwhile.
            if (first.LeaderEpoch < log.LeaderEpochs.Latest)
                return false;
            // An empty log may start in the middle of a batch, after its records were deleted.
            if (first.BaseOffset < log.LogEndOffset && log.LogStartOffset == log.LogEndOffset)
                log.TruncateFullyAndStartAt(first.BaseOffset, wallClockMs);
            AppendResult? appended = piece.From > log.LogEndOffset ? null : log.AppendAsFollower(bytes[missing], wallClockMs);
            if (appended is not { Succeeded: true })
            {
                _incomplete.Add(log.Partition);
                return false;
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
        public IDiskFile File => file;

        public long Position => entry.Position;

        public int LengthBytes => entry.LengthBytes;

        public long From => entry.From;

        /// <summary>The offset up to which this entry is valid. Batches beyond it were later truncated.</summary>
        public long End { get; set; } = entry.End;

        public bool IsRestored { get; set; }
    }
}

/// <summary>The result of the journal replay at startup. Empty after a clean shutdown.</summary>
/// <param name="LogCount">The number of logs to which batches were restored.</param>
/// <param name="Bytes">The total size of the restored batches.</param>
/// <param name="DamagedFiles">Files in which valid entries follow a damaged one.</param>
/// <param name="Incomplete">Logs that still lack acknowledged batches.</param>
public sealed record JournalReport(int LogCount, long Bytes, IReadOnlyList<string> DamagedFiles, IReadOnlyList<TopicPartition> Incomplete)
{
    public static JournalReport Empty { get; } = new(0, 0, [], []);
}
