using System.Diagnostics.CodeAnalysis;
using System.Text;

namespace LogCluster.Records;

/// <summary>One record in its reader's buffer, valid until the reader moves on.</summary>
public readonly ref struct RecordView
{
    private readonly ReadOnlySpan<byte> _body;
    private readonly RecordFields _fields;

    internal RecordView(ReadOnlySpan<byte> body, scoped in RecordFields fields, scoped in RecordBatchHeader header)
    {
        _body = body;
        _fields = fields;
        Offset = header.BaseOffset + fields.OffsetDelta;
        SentTimestampMs = header.BaseTimestampMs + fields.TimestampDelta;
        TimestampMs = header.TimestampType == TimestampType.LogAppendTime ? header.MaxTimestampMs : SentTimestampMs;
    }

    public long Offset { get; }

    public int OffsetDelta => _fields.OffsetDelta;

    /// <summary>The leader's time if the batch has LogAppendTime, otherwise the producer's.</summary>
    public long TimestampMs { get; }

    /// <summary>The producer's timestamp, which a batch with LogAppendTime still contains.</summary>
    public long SentTimestampMs { get; }

    public NullableBytes Key => Slice(_fields.KeyAt, _fields.KeyLength);

    public NullableBytes Value => Slice(_fields.ValueAt, _fields.ValueLength);

    public RecordHeadersView Headers => new(_body[_fields.HeadersAt..], _fields.HeaderCount);

    /// <summary>The size of the record without its length field.</summary>
    public int BodySizeBytes => _body.Length;

    private NullableBytes Slice(int at, int length) => length < 0 ? NullableBytes.Null : new(_body.Slice(at, length));
}

/// <summary>The headers of one record: <c>foreach (var header in record.Headers)</c>. The record reader has checked them.</summary>
public ref struct RecordHeadersView
{
    private readonly ReadOnlySpan<byte> _encoded;
    private int _position;
    private int _left;

    internal RecordHeadersView(ReadOnlySpan<byte> encoded, int count)
    {
        _encoded = encoded;
        Count = _left = count;
    }

    public int Count { get; }

    /// <summary>All headers as encoded in the record, without their count.</summary>
    public readonly ReadOnlySpan<byte> Encoded => _encoded;

    public RecordHeaderView Current { get; private set; }

    public bool MoveNext()
    {
        if (_left == 0)
            return false;
        _left--;
        var key = ReadBytes();
        Current = new RecordHeaderView(key.Span, ReadBytes());
        return true;
    }

    public readonly RecordHeadersView GetEnumerator() => new(_encoded, Count);

    private NullableBytes ReadBytes()
    {
        var isComplete = Varint.TryRead(_encoded, ref _position, out int length);
        Invariant.Check(isComplete);
        if (length < 0)
            return NullableBytes.Null;
        var bytes = _encoded.Slice(_position, length);
        _position += length;
        return bytes;
    }
}

/// <summary>One header of a record (KIP-82). The key should be UTF-8, but this is never checked.</summary>
public readonly ref struct RecordHeaderView(ReadOnlySpan<byte> key, NullableBytes value)
{
    public ReadOnlySpan<byte> KeyUtf8 { get; } = key;

    public string Key => Encoding.UTF8.GetString(KeyUtf8);

    public NullableBytes Value { get; } = value;
}

/// <summary>Bytes that may be null, which differs from empty: the key or value of a record, or the value of a header.</summary>
[SuppressMessage("Usage", "CA2225:Operator overloads have named alternates", Justification = "The constructor is the named form")]
public readonly ref struct NullableBytes
{
    public NullableBytes(ReadOnlySpan<byte> span)
    {
        Span = span;
        HasValue = true;
    }

    public static NullableBytes Null => default;

    public bool HasValue { get; }

    public bool IsNull => !HasValue;

    /// <summary>The bytes; empty for null.</summary>
    public ReadOnlySpan<byte> Span { get; }

    /// <summary>A copy of the bytes, or null.</summary>
    public byte[]? ToArray() => HasValue ? Span.ToArray() : null;

    /// <summary>Copies the bytes. Unlike an array conversion, it distinguishes null from empty.</summary>
    public ReadOnlyMemory<byte>? ToMemory() => HasValue ? new ReadOnlyMemory<byte>(Span.ToArray()) : default(ReadOnlyMemory<byte>?);

    public static implicit operator NullableBytes(ReadOnlySpan<byte> span) => new(span);

    public static implicit operator NullableBytes(byte[]? bytes) => bytes is null ? Null : new(bytes);

    public static implicit operator NullableBytes(ReadOnlyMemory<byte>? memory) => memory is { } present ? new(present.Span) : Null;
}
