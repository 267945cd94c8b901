using LogCluster.Core.Buffers;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Reads a file's whole batches sequentially through a large buffer, for recovery, replay and record access. It stops under the same
/// conditions as <see cref="BatchWalker"/>, which reads only headers. Not thread-safe; disposing returns the buffer.
/// </summary>
public sealed class BatchReader(IDiskFile file, int position, int endPosition) : IDisposable
{
    /// <summary>The read size, large enough that system calls cost little compared to checksum verification.</summary>
    private static int StepBytes => Knob.Of(256 << 10, min: RecordBatchLayout.HeaderSizeBytes);

    private byte[] _buffer = [];
    private int _bufferedFrom = position;
    private int _bufferedBytes;
    private Memory<byte> _batch;

    public RecordBatchHeader Header { get; private set; }

    /// <summary>The bytes of the current batch, valid until the next <c>MoveNext</c>.</summary>
    public ReadOnlyMemory<byte> Batch => _batch;

    public RecordBatchView View
    {
        get
        {
            var status = RecordBatchView.TryRead(Batch.Span, out var view);
            Invariant.Check(status == BatchReadStatus.Complete);
            return view;
        }
    }

    public int Position { get; private set; } = position;

    /// <summary>The position after the current batch.</summary>
    public int NextPosition { get; private set; } = position;

    public BatchReadStatus Status { get; private set; }

    public bool IsCrcValid => View.IsCrcValid();

    public bool MoveNext()
    {
        BytePool.OnLoanEnded(_batch.Span);
        _batch = default;
        if (NextPosition >= endPosition || Status != BatchReadStatus.Complete)
            return false;
        Status = RecordBatchHeader.TryRead(Peek(RecordBatchLayout.HeaderSizeBytes).Span, out var header);
        if (Status == BatchReadStatus.Complete && header.LastOffsetDelta < 0)
            Status = BatchReadStatus.Corrupt;
        if (Status == BatchReadStatus.Complete && header.SizeBytes > endPosition - NextPosition)
            Status = BatchReadStatus.Incomplete;
        if (Status != BatchReadStatus.Complete)
            return false;
        _batch = Peek(header.SizeBytes)[..header.SizeBytes];
        Header = header;
        Position = NextPosition;
        NextPosition += header.SizeBytes;
        return true;
    }

    /// <summary>
    /// Returns the next batch header without advancing; null at the end or if it is corrupt. <see cref="Batch"/> remains valid.
    /// </summary>
    public RecordBatchHeader? PeekNext()
    {
        if (NextPosition >= endPosition)
            return null;
        var skipped = NextPosition - _bufferedFrom;
        scoped var bytes = _buffer.AsSpan(skipped, _bufferedBytes - skipped);
        if (bytes.Length < RecordBatchLayout.HeaderSizeBytes)
        {
            // The buffer still holds the current batch, so it must not be filled again.
            bytes = stackalloc byte[Math.Min(RecordBatchLayout.HeaderSizeBytes, endPosition - NextPosition)];
            bytes = bytes[..file.Read(NextPosition, bytes)];
        }

        return RecordBatchHeader.TryRead(bytes, out var next) == BatchReadStatus.Complete ? next : null;
    }

    private Memory<byte> Peek(int bytes)
    {
        bytes = Math.Min(bytes, endPosition - NextPosition);
        var skipped = NextPosition - _bufferedFrom;
        if (skipped + bytes > _bufferedBytes)
        {
            if (_buffer.Length < bytes || _buffer.Length == 0)
                Rent(Math.Max(bytes, Math.Min(StepBytes, endPosition - NextPosition)));
            _bufferedFrom = NextPosition;
            _bufferedBytes = file.Read(NextPosition, _buffer.AsSpan(0, Math.Min(_buffer.Length, endPosition - NextPosition)));
            if (_bufferedBytes < bytes)
                throw new EndOfStreamException($"a segment ends at position {_bufferedFrom + _bufferedBytes} instead of {endPosition}");
            skipped = 0;
        }

        return _buffer.AsMemory(skipped, _bufferedBytes - skipped);
    }

    private void Rent(int bytes)
    {
        Dispose();
        _buffer = BytePool.Rent(bytes);
    }

    public void Dispose()
    {
        BytePool.Return(_buffer);
        (_buffer, _batch) = ([], default);
    }
}

/// <summary>
/// Reads the headers of the batches between two positions of a file, a few kilobytes at a time into the caller's buffer. Stops at the end
/// position or before the first incomplete or damaged batch; <see cref="Status"/> tells which.
/// </summary>
internal ref struct BatchWalker(IDiskFile file, int position, int endPosition, Span<byte> buffer)
{
    /// <summary>The size of a buffer on the stack; about one index interval.</summary>
    public static int BufferBytes => Knob.Of(4096, min: RecordBatchLayout.HeaderSizeBytes);

    private readonly Span<byte> _buffer = buffer;
    private int _bufferedFrom;
    private int _bufferedBytes;

    public RecordBatchHeader Current { get; private set; }

    /// <summary>The position of the current batch.</summary>
    public int Position { get; private set; }

    /// <summary>The position after the current batch.</summary>
    public int NextPosition { get; private set; } = position;

    public BatchReadStatus Status { get; private set; }

    public bool MoveNext()
    {
        if (NextPosition >= endPosition || Status != BatchReadStatus.Complete)
            return false;
        Status = RecordBatchHeader.TryRead(Peek(), out var header);
        if (Status == BatchReadStatus.Complete && header.LastOffsetDelta < 0)
            Status = BatchReadStatus.Corrupt;
        if (Status == BatchReadStatus.Complete && header.SizeBytes > endPosition - NextPosition)
            Status = BatchReadStatus.Incomplete;
        if (Status != BatchReadStatus.Complete)
            return false;
        Current = header;
        Position = NextPosition;
        NextPosition += header.SizeBytes;
        return true;
    }

    /// <summary>Returns the next batch header without advancing; null at the end or if it is corrupt.</summary>
    public RecordBatchHeader? PeekNext() =>
        NextPosition < endPosition && RecordBatchHeader.TryRead(Peek(), out var next) == BatchReadStatus.Complete ? next : null;

    private ReadOnlySpan<byte> Peek()
    {
        var wanted = Math.Min(RecordBatchLayout.HeaderSizeBytes, endPosition - NextPosition);
        var skipped = NextPosition - _bufferedFrom;
        if (skipped < 0 || skipped + wanted > _bufferedBytes)
        {
            _bufferedFrom = NextPosition;
            _bufferedBytes = file.Read(NextPosition, _buffer[..Math.Min(_buffer.Length, endPosition - NextPosition)]);
            skipped = 0;
        }

        return _buffer[skipped.._bufferedBytes];
    }
}
