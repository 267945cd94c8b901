using System.Buffers;
using System.Buffers.Binary;

namespace LogCluster.Records;

/// <summary>
/// A decompressed, indexed range of records from one batch. Excerpts written from it resemble a compacted batch: they retain the header and
/// omit the unselected records. Immutable.
/// </summary>
public sealed class UnpackedBatch
{
    private readonly List<long> _offsets = [];

    /// <summary>Where each record begins in the bytes, and where the last one ends.</summary>
    private readonly List<int> _positions = [RecordBatchLayout.HeaderSizeBytes];
    private readonly byte[] _bytes = [];
    private readonly long _fromOffset;
    private readonly long _belowOffset;

    /// <summary>Unpacks the records in an offset range. A damaged or oversized batch yields no records.</summary>
    /// <param name="aheadBytes">Unpacking continues beyond <paramref name="lastOffset"/> until this many bytes are unpacked.</param>
    /// <param name="decompressedBytesMax">Limits the work and the memory for a compressed batch.</param>
    public UnpackedBatch(in RecordBatchView batch, long firstOffset, long lastOffset, long aheadBytes, long decompressedBytesMax)
    {
        var header = batch.Header;
        (_fromOffset, _belowOffset, LastOffset) = (firstOffset, header.NextOffset, header.LastOffset);
        using var plain = new RecordBatchBuilder
        {
            BaseOffset = header.BaseOffset,
            LastOffset = header.LastOffset,
            LeaderEpoch = header.LeaderEpoch,
            ProducerId = header.ProducerId,
            ProducerEpoch = header.ProducerEpoch,
            BaseSequence = header.BaseSequence,
            IsTransactional = header.IsTransactional,
            MaxTimestampMs = header.MaxTimestampMs,
            LogAppendTimeMs = header.TimestampType == TimestampType.LogAppendTime ? header.MaxTimestampMs : null,
        };
        using var records = new RecordReader(batch, decompressedBytesMax);
        while (records.MoveNext())
        {
            var offset = records.Current.Offset;
            if (offset < Math.Max(firstOffset, plain.NextOffset))
                continue;
            if (offset > lastOffset && plain.PlainSizeBytes >= aheadBytes)
            {
                _belowOffset = offset;
                break;
            }
            plain.Append(records.Current);
            _offsets.Add(offset);
            _positions.Add(plain.PlainSizeBytes);
        }
        if (records.Fault == RecordFault.None)
            _bytes = plain.Build().ToArray();
        else
            (_offsets, _positions) = ([], []);
    }

    /// <summary>The last offset of the whole batch.</summary>
    public long LastOffset { get; }

    public long SizeBytes => _bytes.Length + ((long)_offsets.Capacity * (sizeof(long) + sizeof(int)));

    /// <summary>Returns whether the unpacked range includes both offsets.</summary>
    public bool Covers(long firstOffset, long lastOffset) => firstOffset >= _fromOffset && lastOffset < _belowOffset;

    /// <summary>
    /// Writes a batch containing the records at the given ascending offsets. Returns false and writes nothing if any record is missing.
    /// </summary>
    public bool TryWriteExcerpt(List<long> offsets, IBufferWriter<byte> target)
    {
        var indexes = offsets.ConvertAll(_offsets.BinarySearch);
        if (indexes.Exists(index => index < 0))
            return false;
        var at = RecordBatchLayout.HeaderSizeBytes;
        var sizeBytes = at + indexes.Sum(index => RecordAt(index).Length);
        var excerpt = target.GetSpan(sizeBytes)[..sizeBytes];
        _bytes.AsSpan(0, at).CopyTo(excerpt);
        foreach (var index in indexes)
        {
            RecordAt(index).CopyTo(excerpt[at..]);
            at += RecordAt(index).Length;
        }
        BinaryPrimitives.WriteInt32BigEndian(excerpt[RecordBatchLayout.RecordCountAt..], indexes.Count);
        RecordBatchHeaderWriter.WriteLength(excerpt);
        RecordBatchHeaderWriter.WriteCrc(excerpt);
        target.Advance(sizeBytes);
        return true;
    }

    private ReadOnlySpan<byte> RecordAt(int index) => _bytes.AsSpan(_positions[index].._positions[index + 1]);
}
