using System.Buffers;
using System.Buffers.Binary;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Producers;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Reads a sealed segment for upload to the object store. It verifies each batch, because the upload will become the only copy. It also
/// rebuilds the offset and time indexes: the local ones have no checksum, and may be too sparse for bounded downloads. Not thread-safe. It
/// leases the segment until it is disposed.
/// </summary>
public sealed class SegmentCopy : IDisposable
{
    /// <summary>The default of <c>index.interval.bytes</c>.</summary>
    private static int IndexIntervalBytes => Knob.Of(4096);

    private readonly LogSegment _segment;
    private readonly BatchChecker _checker;
    private readonly ArrayBufferWriter<byte> _offsets = new();
    private readonly ArrayBufferWriter<byte> _times = new();
    private ReadOnlyMemory<byte> _rest;
    private int _indexedPosition;
    private TimestampOffset _largest = new(-1, -1);
    private long _indexedMs = -1;
    private bool _hasGap;

    /// <summary>Creates the reader, which takes ownership of the caller's segment lease.</summary>
    internal SegmentCopy(PartitionLog log, LogView view, int index, IReadOnlyList<EpochStart> epochs)
    {
        _segment = view.Segments[index];
        EndOffset = view.EndOffsetOf(index);
        MaxTimestampMs = RetentionPolicy.ConfirmedLastUseMs(view, index);
        LastAppendMs = log.Retention.AppendTimes.LastOf(view, index);
        History = [.. epochs.Where(entry => entry.StartOffset < EndOffset)];
        Aborted = [.. _segment.Transactions.Entries];

        // Without the open transactions, a replica that begins behind this segment would not know which of its records are aborted.
        var snapshot = new SegmentFile(log.Directory, EndOffset, SegmentFile.Snapshot).Path;
        Producers = log.Disk.ReadAllBytes(snapshot);
        if (ProducerSnapshot.TryDecode(Producers) is null)
            throw new IOException($"{snapshot} is damaged; restart the node to rebuild it");
        _checker = new BatchChecker(view, index, 0, BaseOffset, log.LeaderEpochs);
    }

    public long BaseOffset => _segment.BaseOffset;

    /// <summary>The base offset of the next segment.</summary>
    public long EndOffset { get; }

    public int SizeBytes => _segment.SizeBytes;

    /// <summary>The segment's largest timestamp, or the time of its last append if no batch has one.</summary>
    public long MaxTimestampMs { get; }

    /// <summary>The wall clock time at which the segment's last record was first appended.</summary>
    public long LastAppendMs { get; }

    /// <summary>The leader epochs of the log up to the end of this segment.</summary>
    public IReadOnlyList<EpochStart> History { get; }

    /// <summary>The transactions whose abort markers are in this segment.</summary>
    public IReadOnlyList<AbortedTransaction> Aborted { get; }

    /// <summary>The producer snapshot at the end of the segment.</summary>
    public byte[] Producers { get; }

    /// <summary>True if the segment has no offset gaps. Valid after the last <see cref="Fill"/>.</summary>
    public bool IsGapless => !_hasGap && _checker.NextOffset == EndOffset;

    /// <summary>The offset at which <see cref="Fill"/> found corruption; null if it found none.</summary>
    public long? DamagedOffset => _checker.IsDamaged ? _checker.NextOffset : null;

    /// <summary>Fills the buffer with the next bytes of the segment. Throws <see cref="IOException"/>, also for a damaged batch.</summary>
    public void Fill(Span<byte> buffer)
    {
        while (!buffer.IsEmpty)
        {
            if (_rest.IsEmpty)
                _rest = NextBatch();
            var count = Math.Min(buffer.Length, _rest.Length);
            _rest.Span[..count].CopyTo(buffer);
            _rest = _rest[count..];
            buffer = buffer[count..];
        }
    }

    private ReadOnlyMemory<byte> NextBatch()
    {
        var (position, expected) = (_checker.Position, _checker.NextOffset);
        if (!_checker.MoveNext())
            throw new IOException($"{_segment.Path} is damaged at offset {expected}");
        var batch = _checker.Current.Header;
        _hasGap |= batch.BaseOffset != expected;
        if (batch.MaxTimestampMs > _largest.TimestampMs)
            _largest = new(batch.MaxTimestampMs, batch.LastOffset);
        if (position - _indexedPosition > IndexIntervalBytes)
        {
            _indexedPosition = position;
            var entry = _offsets.GetSpan(OffsetIndex.EntryBytes);
            BinaryPrimitives.WriteInt32BigEndian(entry, (int)(batch.LastOffset - BaseOffset));
            BinaryPrimitives.WriteInt32BigEndian(entry[sizeof(int)..], position);
            _offsets.Advance(OffsetIndex.EntryBytes);
            IndexLargestTimestamp();
        }

        return _checker.Current.Batch;
    }

    private void IndexLargestTimestamp()
    {
        if (_largest.TimestampMs <= _indexedMs)
            return;
        _indexedMs = _largest.TimestampMs;
        var entry = _times.GetSpan(TimeIndex.EntryBytes);
        BinaryPrimitives.WriteInt64BigEndian(entry, _largest.TimestampMs);
        BinaryPrimitives.WriteInt32BigEndian(entry[sizeof(long)..], (int)(_largest.Offset - BaseOffset));
        _times.Advance(TimeIndex.EntryBytes);
    }

    /// <summary>
    /// Returns the content of the <c>.index</c>, <c>.timeindex</c> and <c>.txnindex</c> files. Call it after reading the whole segment.
    /// </summary>
    public (byte[] Offsets, byte[] Times, byte[] Transactions) CompleteIndexes()
    {
        Invariant.Check(_checker.Position == SizeBytes && _rest.IsEmpty);
        IndexLargestTimestamp();
        return (_offsets.WrittenSpan.ToArray(), _times.WrittenSpan.ToArray(), TransactionIndex.BytesOf([.. Aborted]));
    }

    public void Dispose()
    {
        _checker.Dispose();
        _segment.Release();
    }
}
