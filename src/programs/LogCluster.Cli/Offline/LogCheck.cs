using LogCluster.Records;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Directories;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>
/// Reads all segments of a partition, including each record, and compares them with the files beside them: indexes, producer snapshots,
/// leader epochs. Used once.
/// </summary>
internal sealed class LogCheck(string directory, TopicPartition partition, bool mayHaveGaps, long logStartOffset, VerifyReport report)
{
    private readonly LastProducerBatches _producers = new();
    private readonly SortedDictionary<long, string> _snapshots = [];
    private readonly HashSet<long> _snapshotOffsets = [];
    private readonly GaplessRange _gapless = new(PosixDisk.Instance, directory);
    private List<EpochStart>? _epochs;
    private bool _hasEpochFault;
    private bool _isCompacted = mayHaveGaps;
    private long _nextOffset = -1;

    /// <summary>The offset after the last valid batch; -1 if there is none.</summary>
    public long EndOffset => _nextOffset;

    /// <summary>The base offset of the first segment; -1 without segments.</summary>
    public long FirstOffset { get; private set; } = -1;

    /// <summary>The last segment; empty without segments.</summary>
    public string LastFile { get; private set; } = "";

    /// <summary>The leader epoch of the last batch; -1 if there is none.</summary>
    public int LastEpoch { get; private set; } = -1;

    /// <summary>
    /// Whether the log may be a replica of a compacted log. A replica that has copied a compacted log has its gaps, but no entry in the
    /// cleaner's checkpoint.
    /// </summary>
    private bool MayBeCopyOfCompacted => partition.Topic != LogDirectory.MetadataTopic;

    public void Run(CancellationToken cancellation)
    {
        var files = PosixDisk.Instance.ListFiles(directory).Select(name => DataFile.Of(Path.Combine(directory, name))).ToList();
        var segments = files
            .Where(file => file.Kind == DataFileKind.Segment && file.FilePath.EndsWith(SegmentFile.Log, StringComparison.Ordinal))
            .ToList();
        foreach (var snapshot in files.Where(file => file.FilePath.EndsWith(SegmentFile.Snapshot, StringComparison.Ordinal)))
        {
            _snapshots[snapshot.BaseOffset] = snapshot.FilePath;
            _snapshotOffsets.Add(snapshot.BaseOffset);
        }

        CheckOrphans(files, segments);
        ReadEpochs();
        if (segments.Count > 0)
            (FirstOffset, LastFile) = (segments[0].BaseOffset, segments[^1].FilePath);
        for (var i = 0; i < segments.Count; i++)
        {
            cancellation.ThrowIfCancellationRequested();
            var segment = CheckSegment(segments[i], i + 1 < segments.Count ? segments[i + 1].BaseOffset : long.MaxValue);
            new IndexCheck(segment, isActive: i + 1 == segments.Count, _isCompacted, report).Run();
            if (i + 1 < segments.Count)
                CheckSnapshotExists(segments[i + 1].BaseOffset);
        }

        CheckSnapshotsUpTo(long.MaxValue);
        if (_epochs is null && LastEpoch >= 0)
            report.Add(Path.Combine(directory, LeaderEpochCheckpoint.FileName), "is missing or damaged, and the log has leader epochs");
    }

    private void CheckOrphans(List<DataFile> files, List<DataFile> segments)
    {
        var bases = segments.Select(segment => segment.BaseOffset).ToHashSet();
        foreach (
            var file in files.Where(file =>
                file.Kind is DataFileKind.OffsetIndex or DataFileKind.TimeIndex or DataFileKind.TransactionIndex
            )
        )
        {
            if (
                !bases.Contains(file.BaseOffset)
                && SegmentFile.Extensions.Any(extension => file.FilePath.EndsWith(extension, StringComparison.Ordinal))
            )
                report.Add(file.FilePath, "has no segment");
        }
    }

    private void ReadEpochs()
    {
        _epochs = LeaderEpochCheckpoint.Read(PosixDisk.Instance, directory);
        report.Files++;
    }

    private CheckedSegment CheckSegment(DataFile file, long nextBase)
    {
        report.Files++;
        using var opened = PosixDisk.Instance.Open(file.FilePath, DiskOpen.ReadOnly);
        var segment = new CheckedSegment(file, opened.Length);
        if (opened.Length > int.MaxValue)
        {
            report.Add(file.FilePath, $"has {opened.Length} bytes, more than the limit of a segment");
            segment.IsWhole = false;
            return segment;
        }

        if (_nextOffset > file.BaseOffset)
            report.Add(
                file.FilePath,
                $"starts at offset {file.BaseOffset}, but the segment before ends at {_nextOffset - 1}",
                offset: file.BaseOffset
            );
        else if (_nextOffset >= 0 && _nextOffset < file.BaseOffset)
            CheckGapBefore(file);
        _nextOffset = Math.Max(_nextOffset, file.BaseOffset);
        using var reader = new BatchReader(opened, 0, (int)opened.Length);
        while (reader.MoveNext())
            CheckBatch(segment, reader, nextBase);
        if (reader.Status != BatchReadStatus.Complete)
        {
            report.Add(file.FilePath, BatchFaults.Describe(opened, reader), reader.NextPosition, _nextOffset);
            segment.IsWhole = false;
        }

        return segment;
    }

    private void CheckGapBefore(DataFile segment)
    {
        _isCompacted |= MayBeCopyOfCompacted && !_gapless.Contains(segment.BaseOffset);
        if (!_isCompacted)
            report.Add(segment.FilePath, $"offsets {_nextOffset} to {segment.BaseOffset - 1} are missing before it", offset: _nextOffset);
    }

    /// <summary>
    /// Returns whether the following data confirms a batch's offset. A corrupted offset also leaves a gap, but makes the batch overlap its
    /// successor.
    /// </summary>
    private static bool IsOffsetConfirmed(BatchReader reader, long nextBase) =>
        (reader.PeekNext()?.BaseOffset ?? nextBase) is var next and not long.MaxValue && next >= reader.Header.NextOffset;

    private void CheckBatch(CheckedSegment segment, BatchReader reader, long nextBase)
    {
        var (path, header) = (segment.File.FilePath, reader.Header);
        report.Batches++;
        report.Advance(header.SizeBytes);
        if (!reader.IsCrcValid)
        {
            report.Add(path, "the checksum of the batch is wrong", reader.Position, header.BaseOffset);
            // Its length led to the next batch, so its position is valid.
            segment.Batches.Add(BatchLocation.Of(reader.Position, header));
            _nextOffset = Math.Max(_nextOffset, Math.Min(header.NextOffset, nextBase));
            return;
        }

        if (header.BaseOffset < _nextOffset)
            report.Add(
                path,
                $"the batch starts at offset {header.BaseOffset}, but the one before ends at {_nextOffset - 1}",
                reader.Position,
                header.BaseOffset
            );
        if (header.LastOffset >= nextBase)
            report.Add(
                path,
                $"the batch ends at offset {header.LastOffset}, but the next segment starts at {nextBase}",
                reader.Position,
                header.BaseOffset
            );
        CheckSnapshotsUpTo(header.BaseOffset);
        CheckRecords(segment, reader);
        _isCompacted |= header.BaseOffset > _nextOffset && MayBeCopyOfCompacted && IsOffsetConfirmed(reader, nextBase);
        if (header.BaseOffset > _nextOffset && !_isCompacted)
            report.Add(
                path,
                $"offsets {_nextOffset} to {header.BaseOffset - 1} are missing before the batch",
                reader.Position,
                header.BaseOffset
            );
        CheckEpoch(header);
        _producers.Add(header);
        _nextOffset = Math.Max(_nextOffset, header.NextOffset);
        LastEpoch = header.LeaderEpoch.Value;
        segment.Batches.Add(BatchLocation.Of(reader.Position, header));
    }

    private void CheckRecords(CheckedSegment segment, BatchReader reader)
    {
        var (path, header) = (segment.File.FilePath, reader.Header);
        using var records = new RecordReader(reader.View);
        var previous = header.BaseOffset - 1;
        while (records.MoveNext())
        {
            var record = records.Current;
            report.Records++;
            if (record.Offset <= previous || record.Offset > header.LastOffset)
                report.Add(
                    path,
                    $"record {record.Offset} is out of order or outside its batch, which ends at {header.LastOffset}",
                    reader.Position,
                    record.Offset
                );
            previous = record.Offset;
            if (header.IsControl && EndTransactionMarker.TryRead(record, out var marker) && !marker.IsCommit)
                segment.Aborts[(header.ProducerId, record.Offset)] = _producers.HasOpenTransaction(header.ProducerId);
            if (DecodeFault(header, record) is { } fault)
                report.Add(path, fault, reader.Position, record.Offset);
        }

        if (records.Fault != RecordFault.None)
            report.Add(path, records.Fault.Describe(), reader.Position, header.BaseOffset);
        // Fewer records than offsets: the log has been compacted.
        _isCompacted |= header.RecordCount < header.LastOffsetDelta + 1;
    }

    private string? DecodeFault(in RecordBatchHeader header, in RecordView record)
    {
        if (header.IsControl)
            return RecordDecoder.DecodeControl(record.Key.ToArray(), record.Value.ToArray()).Fault;
        return RecordDecoder.Knows(partition.Topic)
            ? RecordDecoder.Decode(partition.Topic, record.Key.ToArray(), record.Value.ToArray()).Fault
            : null;
    }

    /// <summary>Checks that the leader epoch history contains the batch's epoch.</summary>
    private void CheckEpoch(in RecordBatchHeader header)
    {
        // The first difference is enough: all later batches would differ, too.
        if (_epochs is null || _hasEpochFault || header.LeaderEpoch.Value < 0 || header.LastOffset < logStartOffset)
            return;
        // No checkpoint holds the start of the metadata log. A snapshot has moved it, and the epoch history starts there.
        if (partition.Topic == LogDirectory.MetadataTopic && _epochs.Count > 0 && header.LastOffset < _epochs[0].StartOffset)
            return;
        // After a deletion, the epoch history may start in the middle of a batch.
        var at = Math.Max(header.BaseOffset, Math.Min(header.LastOffset, logStartOffset));
        var known = _epochs.LastOrDefault(entry => entry.StartOffset <= at, new EpochStart(LeaderEpoch.None, -1)).Epoch;
        if (known == header.LeaderEpoch)
            return;
        _hasEpochFault = true;
        report.Add(
            Path.Combine(directory, LeaderEpochCheckpoint.FileName),
            $"has epoch {known} where the batch has {header.LeaderEpoch}",
            offset: header.BaseOffset
        );
    }

    private void CheckSnapshotExists(long offset)
    {
        if (!_snapshotOffsets.Contains(offset))
            report.Add(
                Path.Combine(directory, $"{offset:D20}{SegmentFile.Snapshot}"),
                "is missing at the start of a segment",
                offset: offset
            );
    }

    /// <summary>Verifies the producer snapshots up to an offset against the batches read so far.</summary>
    private void CheckSnapshotsUpTo(long offset)
    {
        while (_snapshots.Count > 0 && _snapshots.First() is var (at, path) && at <= offset)
        {
            _snapshots.Remove(at);
            CheckSnapshot(at, path);
        }
    }

    private void CheckSnapshot(long offset, string path)
    {
        report.Files++;
        if (ProducerSnapshot.TryDecode(PosixDisk.Instance.ReadAllBytes(path)) is not { } producers)
        {
            report.Add(path, "is not a valid snapshot: its version, length or checksum is wrong");
            return;
        }

        foreach (var state in producers)
        {
            if (state.LastOffset >= offset)
                report.Add(
                    path,
                    $"producer {state.ProducerId} has offset {state.LastOffset}, which is not before the snapshot",
                    offset: state.LastOffset
                );
            else if (!_isCompacted && _producers.Difference(state) is { } difference)
                report.Add(path, difference, offset: state.LastOffset);
        }
    }
}

/// <summary>Tracks each producer's last batch, for comparison with producer snapshots.</summary>
internal sealed class LastProducerBatches
{
    private readonly SortedDictionary<long, (short Epoch, int LastSequence, long LastOffset, bool IsMarker, bool InTransaction)> _last = [];

    public void Add(in RecordBatchHeader batch)
    {
        // Coordinators write batches with a sequence but without a producer id.
        if (batch.HasProducerId)
            _last[batch.ProducerId] = (batch.ProducerEpoch, batch.LastSequence, batch.LastOffset, batch.IsControl, batch.IsTransactional);
    }

    public bool HasOpenTransaction(long producerId) => _last.GetValueOrDefault(producerId) is { InTransaction: true, IsMarker: false };

    /// <summary>
    /// Describes a difference between a snapshot and the log before it; null if they agree. It ignores producers whose batches were deleted
    /// or compacted, and idle producers that the snapshot omits.
    /// </summary>
    public string? Difference(ProducerState state)
    {
        if (!_last.TryGetValue(state.ProducerId, out var seen))
            return null;
        if (state.Epoch != seen.Epoch)
            return $"producer {state.ProducerId} has epoch {state.Epoch}, in the log {seen.Epoch}";
        if (
            !seen.IsMarker
            && state.LastBatch is not null
            && (state.LastOffset != seen.LastOffset || state.LastSequence != seen.LastSequence)
        )
            return $"producer {state.ProducerId} ends at offset {state.LastOffset} with sequence {state.LastSequence}, "
                + $"in the log at {seen.LastOffset} with {seen.LastSequence}";
        return null;
    }
}
