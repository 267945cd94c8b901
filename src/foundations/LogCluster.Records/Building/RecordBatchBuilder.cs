using System.Buffers.Binary;
using System.Text;
using LogCluster.Records.Compression;

namespace LogCluster.Records;

/// <summary>
/// Writes record batches into pooled memory. For each batch: set the properties, append records, <see cref="Build"/>, use the bytes,
/// <see cref="Clear"/>. The bytes are valid until the next call. Not thread-safe; the owner disposes it.
/// </summary>
public sealed class RecordBatchBuilder : IDisposable
{
    private readonly ByteBuffer _plain;
    private ByteBuffer? _compressed;
    private long _maxTimestampMs = -1;
    private int _lastOffsetDelta = -1;

    public RecordBatchBuilder(int capacityBytes = 4096)
    {
        _plain = new ByteBuffer(Math.Max(capacityBytes, RecordBatchLayout.HeaderSizeBytes));
        _plain.Advance(RecordBatchLayout.HeaderSizeBytes);
    }

    public long BaseOffset { get; set; }

    public LeaderEpoch LeaderEpoch { get; set; } = LeaderEpoch.None;

    public CompressionCodec Codec { get; set; }

    /// <summary>The compression level (see <see cref="CompressionLevels"/>); null selects the codec's default.</summary>
    public int? CompressionLevel { get; set; }

    public long ProducerId { get; set; } = -1;

    public short ProducerEpoch { get; set; } = -1;

    public int BaseSequence { get; set; } = -1;

    public bool IsTransactional { get; set; }

    public bool IsControl { get; set; }

    /// <summary>The leader's time, for a batch with LogAppendTime. The timestamps of the records remain in their deltas.</summary>
    public long? LogAppendTimeMs { get; set; }

    /// <summary>When compaction may remove tombstones and markers of this batch. Set it before the first record.</summary>
    public long? DeleteHorizonMs { get; set; }

    /// <summary>The base of the timestamp deltas. By default the delete horizon, or the timestamp of the first record.</summary>
    public long? BaseTimestampMs { get; set; }

    /// <summary>Overrides the maximum timestamp, for an empty batch that replaces a compacted one.</summary>
    public long? MaxTimestampMs { get; set; }

    /// <summary>Overrides the last offset: a compacted batch keeps its offset range.</summary>
    public long? LastOffset { get; set; }

    /// <summary>The record values that <see cref="AppendDeferred"/> has not copied into the batch; null if there are none.</summary>
    public DeferredValues? Deferred { get; private set; }

    public int RecordCount { get; private set; }

    public bool IsEmpty => RecordCount == 0;

    /// <summary>The size of the batch before compression.</summary>
    public int PlainSizeBytes => _plain.Length;

    /// <summary>The offset of the next appended record.</summary>
    public long NextOffset => BaseOffset + _lastOffsetDelta + 1;

    /// <summary>Appends a record at <see cref="NextOffset"/>.</summary>
    public void Append(long timestampMs, NullableBytes key, NullableBytes value, IReadOnlyList<RecordHeader>? headers = null) =>
        AppendAt(NextOffset, timestampMs, key, value, headers);

    /// <summary>Appends a record with a given offset, as compaction does. Offsets must ascend.</summary>
    public void AppendAt(
        long offset,
        long timestampMs,
        NullableBytes key,
        NullableBytes value,
        IReadOnlyList<RecordHeader>? headers = null
    ) => AppendRecord(offset, timestampMs, key, value, headers, copiesValue: true);

    /// <summary>Appends a record without reading its value. The caller must pass <see cref="Deferred"/> along with the batch.</summary>
    /// <param name="valueCrc">The CRC-32C of the value.</param>
    public void AppendDeferred(
        long timestampMs,
        NullableBytes key,
        ReadOnlyMemory<byte> value,
        uint valueCrc,
        IReadOnlyList<RecordHeader> headers
    )
    {
        var valueEnd = AppendRecord(NextOffset, timestampMs, key, new(value.Span), headers, copiesValue: false);
        (Deferred ??= new(_plain)).Add(valueEnd - value.Length, value, valueCrc);
    }

    /// <summary>Appends one record, and returns the position in the batch at which its value ends.</summary>
    private int AppendRecord(
        long offset,
        long timestampMs,
        NullableBytes key,
        NullableBytes value,
        IReadOnlyList<RecordHeader>? headers,
        bool copiesValue
    )
    {
        var headersSize = 0;
        for (var i = 0; i < (headers?.Count ?? 0); i++)
            headersSize += HeaderSizeBytes(headers![i]);
        var room = BeginRecord(offset, timestampMs, key, value, headers?.Count ?? 0, headersSize, out var at, copiesValue);
        var valueEnd = _plain.Length + at - Varint.SizeBytes(headers?.Count ?? 0);
        for (var i = 0; i < (headers?.Count ?? 0); i++)
            WriteHeader(room, ref at, headers![i]);
        _plain.Advance(at);
        return valueEnd;
    }

    /// <summary>Copies a record of another batch with its offset and timestamp.</summary>
    public void Append(in RecordView record)
    {
        var headers = record.Headers;
        var room = BeginRecord(
            record.Offset,
            record.SentTimestampMs,
            record.Key,
            record.Value,
            headers.Count,
            headers.Encoded.Length,
            out var at
        );
        headers.Encoded.CopyTo(room[at..]);
        _plain.Advance(at + headers.Encoded.Length);
    }

    private Span<byte> BeginRecord(
        long offset,
        long timestampMs,
        NullableBytes key,
        NullableBytes value,
        int headerCount,
        int headersSizeBytes,
        out int at,
        bool copiesValue = true
    )
    {
        var offsetDelta = checked((int)(offset - BaseOffset));
        Invariant.Check(offsetDelta > _lastOffsetDelta);
        BaseTimestampMs ??= DeleteHorizonMs ?? timestampMs;
        var timestampDelta = timestampMs - BaseTimestampMs.Value;
        var body =
            1
            + Varint.SizeBytes(timestampDelta)
            + Varint.SizeBytes(offsetDelta)
            + SizeBytes(key)
            + SizeBytes(value)
            + Varint.SizeBytes(headerCount)
            + headersSizeBytes;
        var room = _plain.GetSpan(Varint.SizeBytes(body) + body);
        at = Varint.Write(room, body);
        room[at++] = 0;
        at += Varint.Write(room[at..], timestampDelta);
        at += Varint.Write(room[at..], offsetDelta);
        WriteBytes(room, ref at, key);
        WriteBytes(room, ref at, value, copiesValue);
        at += Varint.Write(room[at..], headerCount);

        RecordCount++;
        _lastOffsetDelta = offsetDelta;
        _maxTimestampMs = Math.Max(_maxTimestampMs, timestampMs);
        return room;
    }

    private static int SizeBytes(NullableBytes bytes) => bytes.IsNull ? 1 : Varint.SizeBytes(bytes.Span.Length) + bytes.Span.Length;

    private static void WriteBytes(Span<byte> room, ref int at, NullableBytes bytes, bool copies = true)
    {
        at += Varint.Write(room[at..], bytes.IsNull ? -1 : bytes.Span.Length);
        if (copies)
            bytes.Span.CopyTo(room[at..]);
        at += bytes.Span.Length;
    }

    private static int HeaderSizeBytes(RecordHeader header)
    {
        var key = Encoding.UTF8.GetByteCount(header.Key);
        return Varint.SizeBytes(key) + key + SizeBytes(header.Value);
    }

    private static void WriteHeader(Span<byte> room, ref int at, RecordHeader header)
    {
        at += Varint.Write(room[at..], Encoding.UTF8.GetByteCount(header.Key));
        at += Encoding.UTF8.GetBytes(header.Key, room[at..]);
        WriteBytes(room, ref at, header.Value);
    }

    /// <summary>Completes the batch and returns its bytes. Only compaction writes batches without records.</summary>
    public Memory<byte> Build()
    {
        if (Codec != CompressionCodec.None)
            Deferred?.CopyIn();
        var target = Codec == CompressionCodec.None ? _plain : Compress();
        var batch = target.Written;
        RecordBatchHeaderWriter.WriteBaseOffset(batch, BaseOffset);
        RecordBatchHeaderWriter.WriteLength(batch);
        RecordBatchHeaderWriter.WriteLeaderEpoch(batch, LeaderEpoch);
        batch[RecordBatchLayout.MagicAt] = (byte)RecordBatchLayout.CurrentMagic;
        RecordBatchHeaderWriter.WriteAttributes(batch, Attributes());
        var lastOffsetDelta = LastOffset is { } last ? checked((int)(last - BaseOffset)) : _lastOffsetDelta;
        BinaryPrimitives.WriteInt32BigEndian(batch[RecordBatchLayout.LastOffsetDeltaAt..], lastOffsetDelta);
        BinaryPrimitives.WriteInt64BigEndian(batch[RecordBatchLayout.BaseTimestampAt..], BaseTimestampMs ?? DeleteHorizonMs ?? -1);
        RecordBatchHeaderWriter.WriteMaxTimestamp(batch, LogAppendTimeMs ?? MaxTimestampMs ?? _maxTimestampMs);
        BinaryPrimitives.WriteInt64BigEndian(batch[RecordBatchLayout.ProducerIdAt..], ProducerId);
        BinaryPrimitives.WriteInt16BigEndian(batch[RecordBatchLayout.ProducerEpochAt..], ProducerEpoch);
        BinaryPrimitives.WriteInt32BigEndian(batch[RecordBatchLayout.BaseSequenceAt..], BaseSequence);
        BinaryPrimitives.WriteInt32BigEndian(batch[RecordBatchLayout.RecordCountAt..], RecordCount);
        if (Deferred is { IsPending: true })
            BinaryPrimitives.WriteUInt32BigEndian(batch[RecordBatchLayout.CrcAt..], Deferred.ComputeBatchCrc());
        else
            RecordBatchHeaderWriter.WriteCrc(batch);
        return target.WrittenMemory;
    }

    private short Attributes()
    {
        var attributes = (int)Codec;
        if (LogAppendTimeMs is not null)
            attributes |= RecordBatchLayout.TimestampTypeFlag;
        if (IsTransactional)
            attributes |= RecordBatchLayout.TransactionalFlag;
        if (IsControl)
            attributes |= RecordBatchLayout.ControlFlag;
        if (DeleteHorizonMs is not null)
            attributes |= RecordBatchLayout.DeleteHorizonFlag;
        return (short)attributes;
    }

    private ByteBuffer Compress()
    {
        Invariant.Check(CodecSupport.FindProblem(Codec) is null);
        _compressed ??= new ByteBuffer(_plain.Length);
        _compressed.Clear();
        _compressed.Add(_plain.Written[..RecordBatchLayout.HeaderSizeBytes]);
        var compressor = Compressor.Rent(Codec);
        compressor.Begin(CompressionLevel);
        compressor.Write(_plain.Written[RecordBatchLayout.HeaderSizeBytes..], _compressed);
        compressor.End(_compressed);
        Compressor.Return(compressor);
        return _compressed;
    }

    /// <summary>
    /// Removes the records and resets offsets, timestamps and sequence. Codec, producer id and epoch, leader epoch, and the transactional
    /// and control bits remain for the next batch.
    /// </summary>
    public void Clear()
    {
        _plain.Clear();
        _plain.Advance(RecordBatchLayout.HeaderSizeBytes);
        RecordCount = 0;
        Deferred = null;
        BaseOffset = 0;
        BaseSequence = -1;
        LastOffset = null;
        LogAppendTimeMs = DeleteHorizonMs = BaseTimestampMs = MaxTimestampMs = null;
        _maxTimestampMs = -1;
        _lastOffsetDelta = -1;
    }

    public void Dispose()
    {
        _plain.Dispose();
        _compressed?.Dispose();
    }
}

/// <summary>A record header to write (KIP-82).</summary>
public readonly record struct RecordHeader(string Key, ReadOnlyMemory<byte>? Value)
{
    /// <summary>Creates a header. Unlike the implicit array conversion, it distinguishes a null value from an empty value.</summary>
    public static RecordHeader Of(string key, byte[]? value) => value is null ? new(key, null) : new(key, value);

    public static RecordHeader OfText(string key, string value) => new(key, Encoding.UTF8.GetBytes(value));
}
