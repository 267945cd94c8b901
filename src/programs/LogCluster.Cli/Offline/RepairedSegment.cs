using System.Runtime.InteropServices;
using LogCluster.Records;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Disk;
using LogCluster.Storage.Segments;

namespace LogCluster.Cli.Offline;

/// <summary>
/// The repaired content of a segment: its intact batches, with empty batches replacing lost ranges. It stores file positions instead of
/// bytes, because segments can be gigabytes long. The damaged file must stay open.
/// </summary>
internal sealed class RepairedSegment
{
    /// <summary>The size of a transaction marker batch, in bytes.</summary>
    private const int MarkerBytes = 78;

    private readonly DataFile _file;
    private readonly IDiskFile _damaged;
    private readonly KnownLog _log;
    private readonly long _endOffset;

    /// <summary>The transaction markers that can be reconstructed if their batches are lost, by offset.</summary>
    private readonly SortedDictionary<long, (long ProducerId, bool IsCommit)> _markers = [];
    private readonly Dictionary<int, HeaderChange> _changes;
    private readonly List<HeaderChange> _corrected = [];
    private readonly List<SegmentPart> _parts = [];
    private int _sizeBytes;
    private long _nextOffset;
    private long _timestampMs = -1;

    /// <summary>Scans a damaged segment and plans its repair.</summary>
    /// <param name="endOffset">Where the next segment starts; null for the last one.</param>
    public RepairedSegment(DataFile file, IDiskFile damaged, long? endOffset, KnownLog log)
    {
        (_file, _damaged, _log, _nextOffset) = (file, damaged, log, file.BaseOffset);
        _endOffset = endOffset ?? file.BaseOffset + int.MaxValue + 1L;
        foreach (var transaction in IndexEntries.TransactionsOf(file.FilePath) ?? [])
            _markers[transaction.LastOffset] = (transaction.ProducerId, IsCommit: false);
        foreach (var (offset, producerId) in log.InferredCommits)
            _markers[offset] = (producerId, IsCommit: true);
        log.Lost.OnSegment(file);
        var fileBytes = (int)damaged.Length;
        _changes = HeaderRepair.Find(damaged, fileBytes, file.BaseOffset, endOffset, log.Epochs).ToDictionary(change => change.Position);
        var position = AddFrom(0);
        while (position < fileBytes && BatchSearch.Find(damaged, position, fileBytes, _nextOffset, _endOffset) is var found and >= 0)
            position = Math.Max(AddFrom(found), found + 1);
        // The offsets that the last segment had must not be used again.
        var end = endOffset ?? Math.Min(log.EndOffset, _endOffset);
        if (end > _nextOffset && (position < fileBytes || endOffset is null || (!log.MayHaveGaps && log.Gapless.Contains(end))))
            Replace(end);
        else if (position < fileBytes)
            AddStep(0, "removed: an incomplete batch at the end");
    }

    /// <summary>The steps that repair the segment; none if it is sound.</summary>
    public List<RepairStep> Steps { get; } = [];

    public void WriteTo(IDiskFile target)
    {
        var at = 0L;
        foreach (var part in _parts)
        {
            if (part.Added is { } added)
                target.Write(at, added);
            else
                _damaged.CopyTo(part.From, part.To, target, at);
            at += part.To - part.From;
        }

        HeaderRepair.Apply(target, _corrected);
    }

    /// <summary>Adds consecutive intact batches starting at a file position, and returns the position after them.</summary>
    private int AddFrom(int position)
    {
        var isBehindDamage = position > 0;
        using var reader = new BatchReader(_damaged, position, (int)_damaged.Length);
        while (reader.MoveNext())
        {
            var (batch, isChanged) = (reader.Header, _changes.TryGetValue(reader.Position, out var change));
            var offset = isChanged ? change.Offset : batch.BaseOffset;
            if (!reader.IsCrcValid || offset < _nextOffset || offset + batch.LastOffsetDelta >= _endOffset)
            {
                // A marker may begin the next epoch of its producer (KIP-890).
                if (batch.IsControl && _log.ProducerEpochs.TryGetValue(batch.ProducerId, out var epoch) && batch.ProducerEpoch == epoch + 1)
                    _log.ProducerEpochs[batch.ProducerId] = batch.ProducerEpoch;
                if (!isBehindDamage && CorrectMarker(reader.Batch.Span) is var (marker, isCommit))
                    (_markers[_nextOffset], _log.ProducerEpochs[marker.ProducerId]) = ((marker.ProducerId, isCommit), marker.ProducerEpoch);
                break;
            }

            if (isBehindDamage && offset == _nextOffset)
                AddStep(0, "removed: bytes between two batches");
            else if (isBehindDamage)
                Replace(offset);
            isBehindDamage = false;
            if (isChanged)
            {
                _corrected.Add(change with { Position = _sizeBytes });
                Steps.Add(
                    new RepairStep(
                        _file.FilePath,
                        offset,
                        0,
                        $"corrected: the batch had offset {change.FoundOffset} and epoch {change.FoundEpoch} instead of "
                            + $"{change.Offset} and {change.Epoch}"
                    )
                );
            }

            Add(new SegmentPart(reader.Position, reader.NextPosition, null));
            if (batch.HasProducerId)
                _log.ProducerEpochs[batch.ProducerId] = batch.ProducerEpoch;
            if (MarkerOf(reader.View) is { } end)
                _log.Lost.OnMarker(batch.ProducerId, offset, end.IsCommit);
            else if (batch.IsTransactional && !batch.IsControl)
                _log.Lost.OnTransactionalBatch(batch.ProducerId, offset);
            (_timestampMs, _nextOffset, position) = (batch.MaxTimestampMs, offset + batch.LastOffsetDelta + 1, reader.NextPosition);
        }

        return position;
    }

    /// <summary>
    /// Recovers a transaction marker with a single-bit error by finding the bit flip that satisfies its checksum; null if none does.
    /// Without a valid checksum, no field can be trusted.
    /// </summary>
    private static (RecordBatchHeader Header, bool IsCommit)? CorrectMarker(ReadOnlySpan<byte> damaged)
    {
        for (var bit = RecordBatchLayout.CrcAt * 8; damaged.Length == MarkerBytes && bit < MarkerBytes * 8; bit++)
        {
            var bytes = damaged.ToArray();
            bytes[bit / 8] ^= (byte)(1 << (bit % 8));
            var batches = new RecordBatchEnumerator(bytes);
            if (batches.MoveNext() && batches.Current.IsCrcValid() && MarkerOf(batches.Current) is { } marker)
                return (batches.Current.Header, marker.IsCommit);
        }

        return null;
    }

    private static EndTransactionMarker? MarkerOf(in RecordBatchView batch)
    {
        if (!batch.Header.IsControl)
            return null;
        using var records = new RecordReader(batch);
        return records.MoveNext() && EndTransactionMarker.TryRead(records.Current, out var marker) ? marker : null;
    }

    /// <summary>
    /// Fills the lost offsets below <c>until</c> with empty batches and reconstructed transaction markers. Without its marker, a
    /// transaction would share the outcome of its producer's next transaction.
    /// </summary>
    private void Replace(long until)
    {
        foreach (var (offset, (producerId, isCommit)) in _markers.Where(known => known.Key >= _nextOffset && known.Key < until).ToList())
        {
            AddEmpty(offset);
            AddStep(0, $"written again: the marker that {(isCommit ? "commits" : "aborts")} a transaction of producer {producerId}");
            using var marker = new RecordBatchBuilder { BaseOffset = _nextOffset, LeaderEpoch = EpochOfNext };
            new EndTransactionMarker(isCommit, CoordinatorEpoch: 0).AppendTo(
                marker,
                producerId,
                _log.ProducerEpochs.GetValueOrDefault(producerId),
                _timestampMs
            );
            _log.Lost.OnMarker(producerId, offset, isCommit);
            Add(SegmentPart.Of(marker));
            _nextOffset++;
        }

        AddEmpty(until);
    }

    private void AddEmpty(long until)
    {
        if (until <= _nextOffset)
            return;
        AddStep(until - _nextOffset, "replaced by an empty batch");
        _log.Lost.OnGap(_nextOffset, until);
        using var empty = new RecordBatchBuilder
        {
            BaseOffset = _nextOffset,
            LastOffset = until - 1,
            LeaderEpoch = EpochOfNext,
            MaxTimestampMs = _timestampMs,
        };
        Add(SegmentPart.Of(empty));
        _nextOffset = until;
    }

    private LeaderEpoch EpochOfNext =>
        _log.Epochs.LastOrDefault(epoch => epoch.StartOffset <= _nextOffset, new EpochStart(LeaderEpoch.None, 0)).Epoch;

    private void Add(SegmentPart part)
    {
        _sizeBytes += part.To - part.From;
        if (part.Added is null && _parts is [.., { Added: null } last] && last.To == part.From)
            _parts[^1] = last with { To = part.To };
        else
            _parts.Add(part);
    }

    private void AddStep(long lostCount, string what) => Steps.Add(new RepairStep(_file.FilePath, _nextOffset, lostCount, what));
}

/// <summary>A part of the damaged file, or a batch that the repair adds.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct SegmentPart(int From, int To, byte[]? Added)
{
    public static SegmentPart Of(RecordBatchBuilder added)
    {
        var bytes = added.Build().ToArray();
        return new SegmentPart(0, bytes.Length, bytes);
    }
}

/// <summary>The facts about a log that a repair takes from files other than its segments.</summary>
/// <param name="EndOffset">The minimum log end offset according to the checkpoints.</param>
/// <param name="MayHaveGaps">Whether the log was compacted.</param>
internal sealed record KnownLog(IReadOnlyList<EpochStart> Epochs, long EndOffset, bool MayHaveGaps, GaplessRange Gapless)
{
    /// <summary>The last epoch of each producer before the batch that is repaired.</summary>
    public Dictionary<long, short> ProducerEpochs { get; } = [];

    /// <summary>Collects the transactions that were open at lost offsets.</summary>
    public required LostMarkers Lost { get; init; }

    /// <summary>The <see cref="LostMarkers.Commits"/> of an earlier pass over the log.</summary>
    public SortedDictionary<long, long> InferredCommits { get; init; } = [];

    public static KnownLog Read(string directory, TopicPartition partition)
    {
        var epochs = LeaderEpochCheckpoint.Read(PosixDisk.Instance, Path.Combine(directory, partition.ToString())) ?? [];
        var endOffset = Math.Max(OffsetIn(OffsetCheckpoint.RecoveryPointFile) ?? 0, OffsetIn(OffsetCheckpoint.HighWatermarkFile) ?? 0);
        return new KnownLog(
            epochs,
            endOffset,
            OffsetIn(OffsetCheckpoint.CleanerFile) is not null || partition.Topic.StartsWith("__", StringComparison.Ordinal),
            new GaplessRange(PosixDisk.Instance, Path.Combine(directory, partition.ToString()))
        )
        {
            Lost = new(Path.Combine(directory, partition.ToString())),
        };

        long? OffsetIn(string file) =>
            OffsetCheckpoint.Read(PosixDisk.Instance, Path.Combine(directory, file)).TryGetValue(partition, out var offset) ? offset : null;
    }
}
