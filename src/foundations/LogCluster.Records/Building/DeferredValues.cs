using LogCluster.Records.Compression;

namespace LogCluster.Records;

/// <summary>
/// The large record values that a <see cref="RecordBatchBuilder"/> has not copied (docs/internals/queues.md#large-messages). The batch has
/// its final layout and checksum, but <b>arbitrary bytes in place of these values</b>. Code that reads values or copies the batch must
/// first call <see cref="CopyIn"/>. It is valid as long as the batch and the values are. Not thread-safe.
/// </summary>
public sealed class DeferredValues
{
    private readonly ByteBuffer _batch;
    private readonly List<(int At, ReadOnlyMemory<byte> Value, uint Crc)> _values = [];

    internal DeferredValues(ByteBuffer batch) => _batch = batch;

    /// <summary>Whether the batch still lacks values.</summary>
    public bool IsPending => _values.Count > 0;

    /// <summary>Copies the values into the batch. A second call does nothing.</summary>
    public void CopyIn()
    {
        foreach (var (at, value, _) in _values)
            value.Span.CopyTo(_batch.Written[at..]);
        _values.Clear();
    }

    /// <summary>Returns the complete batch as consecutive parts, for a vectored write.</summary>
    public List<ReadOnlyMemory<byte>> ToParts()
    {
        var (parts, position) = (new List<ReadOnlyMemory<byte>>(), 0);
        foreach (var (at, value, _) in _values)
        {
            parts.Add(_batch.WrittenMemory[position..at]);
            parts.Add(value);
            position = at + value.Length;
        }

        parts.Add(_batch.WrittenMemory[position..]);
        return parts;
    }

    internal void Add(int at, ReadOnlyMemory<byte> value, uint crc) => _values.Add((at, value, crc));

    /// <summary>Calculates the checksum of the complete batch without reading the values.</summary>
    internal uint ComputeBatchCrc()
    {
        var (crc, position) = (0u, RecordBatchLayout.CrcCoveredFrom);
        foreach (var (at, value, valueCrc) in _values)
        {
            crc = Crc32C.Combine(Crc32C.Append(crc, _batch.Written[position..at]), valueCrc, value.Length);
            position = at + value.Length;
        }

        return Crc32C.Append(crc, _batch.Written[position..]);
    }
}
