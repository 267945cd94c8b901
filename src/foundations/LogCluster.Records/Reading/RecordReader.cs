namespace LogCluster.Records;

/// <summary>
/// Reads the records of one batch, decompressing incrementally. After <c>while (reader.MoveNext())</c>, check <see cref="Fault"/> to
/// confirm that the whole batch was read. The caller disposes the reader.
/// </summary>
public ref struct RecordReader
{
    /// <summary>
    /// Limits the memory for one record of a compressed batch. Records in a log were validated with smaller limits.
    /// </summary>
    public const int RecordBytesMax = 256 * 1024 * 1024;

    private readonly RecordBatchHeader _header;
    private PayloadWindow _window;
    private RecordView _current;
    private int _read;

    /// <summary>Creates a reader positioned before the first record of a batch.</summary>
    /// <param name="decompressedBytesMax">The decompressed size limit. Pass the validator's limit for unvalidated batches.</param>
    public RecordReader(scoped in RecordBatchView batch, long decompressedBytesMax = long.MaxValue)
    {
        _header = batch.Header;
        _window = new PayloadWindow(batch, decompressedBytesMax);
    }

    public readonly RecordView Current => _current;

    /// <summary>Why reading stopped before the end of the batch.</summary>
    public RecordFault Fault { get; private set; }

    /// <summary>The largest record for which the decompression buffer may grow. The default is <see cref="RecordBytesMax"/>.</summary>
    public int BufferBytesMax { get; init; } = RecordBytesMax;

    /// <summary>The size of the record that has caused <see cref="RecordFault.RecordTooLarge"/>; otherwise 0.</summary>
    public int UnreadRecordBytes { get; private set; }

    public bool MoveNext()
    {
        if (Fault != RecordFault.None)
            return false;
        if (_read >= _header.RecordCount)
        {
            if (!_window.IsAtEnd())
                Fault = _window.Fault == RecordFault.None ? RecordFault.BytesLeft : _window.Fault;
            return false;
        }

        Fault = ReadRecord();
        _read++;
        return Fault == RecordFault.None;
    }

    private RecordFault ReadRecord()
    {
        var fault = RecordLength.TryRead(ref _window, out var length);
        if (fault != RecordFault.None)
            return fault;
        if (length > _window.Capacity && _header.IsCompressed)
        {
            if (length > BufferBytesMax)
            {
                UnreadRecordBytes = length;
                return RecordFault.RecordTooLarge;
            }

            _window.Grow(length);
        }

        if (!_window.TryFill(length))
            return _window.Fault == RecordFault.None ? RecordFault.EndsEarly : _window.Fault;
        var body = _window.Available[..length];
        fault = RecordFields.TryParse(body, out var fields);
        if (fault == RecordFault.None)
            _current = new RecordView(body, fields, _header);
        _window.Consume(length);
        return fault;
    }

    public void Dispose() => _window.Dispose();

    /// <summary>The number of bytes decompressed so far, or the whole payload size of an uncompressed batch.</summary>
    public readonly long ProducedBytes => _window.ProducedBytes;
}

/// <summary>Reads the length before each record.</summary>
internal static class RecordLength
{
    /// <summary>Reads the next record's length prefix. In a corrupt stream, bytes before the corruption are still read.</summary>
    public static RecordFault TryRead(ref PayloadWindow window, out int lengthBytes)
    {
        window.TryFill(Varint.Int32SizeBytesMax);
        var available = window.Available;
        var at = 0;
        if (!Varint.TryRead(available, ref at, out lengthBytes))
        {
            if (available.Length >= Varint.Int32SizeBytesMax)
                return RecordFault.InvalidLength;
            return window.Fault == RecordFault.None ? RecordFault.EndsEarly : window.Fault;
        }

        window.Consume(at);
        return lengthBytes < 0 ? RecordFault.InvalidLength : RecordFault.None;
    }
}
