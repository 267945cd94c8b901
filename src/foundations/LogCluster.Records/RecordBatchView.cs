namespace LogCluster.Records;

/// <summary>
/// A whole batch of magic 2 in the caller's buffer. It lives on the stack: to keep a batch, keep its memory and its
/// <see cref="RecordBatchHeader"/>. Copies nothing, and checks only sizes and magic.
/// </summary>
public readonly ref struct RecordBatchView
{
    private RecordBatchView(ReadOnlySpan<byte> bytes, scoped in RecordBatchHeader header)
    {
        Bytes = bytes;
        Header = header;
    }

    /// <summary>Exactly the <see cref="RecordBatchHeader.SizeBytes"/> bytes of the batch.</summary>
    public ReadOnlySpan<byte> Bytes { get; }

    public RecordBatchHeader Header { get; }

    /// <summary>The records after the header, compressed as a whole or not at all.</summary>
    public ReadOnlySpan<byte> Payload => Bytes[RecordBatchLayout.HeaderSizeBytes..];

    public long BaseOffset => Header.BaseOffset;

    public long LastOffset => Header.LastOffset;

    public int SizeBytes => Bytes.Length;

    /// <summary>Reads the batch at the start of <paramref name="data"/>; more data may follow.</summary>
    public static BatchReadStatus TryRead(ReadOnlySpan<byte> data, out RecordBatchView batch)
    {
        batch = default;
        var status = RecordBatchHeader.TryRead(data, out var header);
        if (status != BatchReadStatus.Complete)
            return status;
        if (data.Length < header.SizeBytes)
            return BatchReadStatus.Incomplete;
        batch = new RecordBatchView(data[..header.SizeBytes], header);
        return BatchReadStatus.Complete;
    }

    public uint ComputeCrc() => Crc32C.Compute(Bytes[RecordBatchLayout.CrcCoveredFrom..]);

    public bool IsCrcValid() => ComputeCrc() == Header.Crc;
}

/// <summary>
/// Enumerates consecutive batches in memory, up to the end or the first incomplete or damaged batch. <c>foreach</c> uses a copy: to read
/// <see cref="Status"/> and <see cref="Position"/> afterwards, call <see cref="MoveNext"/> in a loop.
/// </summary>
public ref struct RecordBatchEnumerator(ReadOnlySpan<byte> batches)
{
    private readonly ReadOnlySpan<byte> _batches = batches;
    private RecordBatchView _current;

    public readonly RecordBatchView Current => _current;

    /// <summary>The position after the current batch.</summary>
    public int Position { get; private set; }

    /// <summary>Why the enumeration stopped before the end; <see cref="BatchReadStatus.Complete"/> if it did not.</summary>
    public BatchReadStatus Status { get; private set; }

    public bool MoveNext()
    {
        if (Position == _batches.Length || Status != BatchReadStatus.Complete)
            return false;
        Status = RecordBatchView.TryRead(_batches[Position..], out _current);
        if (Status != BatchReadStatus.Complete)
            return false;
        Position += _current.SizeBytes;
        return true;
    }

    public readonly RecordBatchEnumerator GetEnumerator() => this;
}
