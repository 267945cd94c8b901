using LogCluster.Core.Buffers;

namespace LogCluster.Storage;

/// <summary>
/// Reads the batches of a log one by one and checks their checksums, for readers within this process. Not thread-safe, but the log may grow
/// meanwhile. Disposing returns the buffer.
/// </summary>
/// <param name="bytesMax">Limits each read, for a caller that wants only a batch or two.</param>
public sealed class LogCursor(PartitionLog log, long offset, long upToOffset = long.MaxValue, int bytesMax = int.MaxValue) : IDisposable
{
    /// <summary>The size of one read, unless the next batch is larger.</summary>
    private static int ChunkBytes => Knob.Of(1 << 20);

    private byte[] _buffer = [];
    private Memory<byte> _batch;
    private Memory<byte> _rest;

    /// <summary>The bytes of the current batch, valid until the next <c>MoveNext</c>; initially empty.</summary>
    public ReadOnlyMemory<byte> Batch => _batch;

    public RecordBatchHeader Header { get; private set; }

    /// <summary>The offset that the next <c>MoveNext</c> reads.</summary>
    public long NextOffset { get; private set; } = offset;

    /// <summary>
    /// The reason why <c>MoveNext</c> found no batch: None at the end, CORRUPT_MESSAGE for a corrupt batch, or OFFSET_OUT_OF_RANGE for a
    /// deleted batch.
    /// </summary>
    public ErrorCode Error { get; private set; }

    /// <summary>The current batch, parsed in place.</summary>
    public RecordBatchView View
    {
        get
        {
            var status = RecordBatchView.TryRead(Batch.Span, out var view);
            Invariant.Check(status == BatchReadStatus.Complete);
            return view;
        }
    }

    public bool MoveNext()
    {
        Error = ErrorCode.None;
        BytePool.OnLoanEnded(_batch.Span);
        _batch = default;
        if (_rest.IsEmpty && !Fill())
            return false;
        if (RecordBatchView.TryRead(_rest.Span, out var view) != BatchReadStatus.Complete || !view.IsCrcValid())
        {
            _rest = default;
            Error = ErrorCode.CorruptMessage;
            return false;
        }

        (_batch, _rest) = (_rest[..view.SizeBytes], _rest[view.SizeBytes..]);
        Header = view.Header;
        NextOffset = Header.NextOffset;
        return true;
    }

    private bool Fill()
    {
        var read = log.Read(NextOffset, Math.Min(ChunkBytes, bytesMax), upToOffset);
        Error = read.Error;
        using var slice = read.Slice;
        if (slice is null)
            return false;
        if (_buffer.Length < slice.Length)
        {
            Dispose();
            _buffer = BytePool.Rent(slice.Length);
        }

        slice.CopyTo(0, _buffer.AsSpan(0, slice.Length));
        _rest = _buffer.AsMemory(0, slice.Length);
        return true;
    }

    public void Dispose()
    {
        BytePool.Return(_buffer);
        (_buffer, _batch, _rest) = ([], default, default);
    }
}
