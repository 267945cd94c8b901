namespace LogCluster.Tiering.Reading;

/// <summary>
/// Detects sequential readers of one partition, by storing the offsets at which recent reads ended. Only a read that starts at such an
/// offset justifies read-ahead. A lookup, such as a lag check, reads the same offset repeatedly and never continues. Thread-safe.
/// </summary>
internal sealed class ReaderPositions
{
    /// <summary>The maximum number of concurrent sequential readers. Beyond it, the least recent reader loses its read-ahead.</summary>
    private const int ReadersMax = 256;

    private readonly Lock _lock = new();

    /// <summary>The expected next offset of each reader, least recent first.</summary>
    private readonly List<long> _offsets = [];

    /// <summary>Returns whether a read at this offset continues an earlier read.</summary>
    public bool Contains(long offset)
    {
        lock (_lock)
            return _offsets.Contains(offset);
    }

    /// <summary>Records a completed read. Its start offset is forgotten, so that repeating the read does not count as sequential.</summary>
    public void Advance(long offset, long nextOffset)
    {
        lock (_lock)
        {
            _offsets.RemoveAll(known => known == offset || known == nextOffset);
            if (_offsets.Count == ReadersMax)
                _offsets.RemoveAt(0);
            _offsets.Add(nextOffset);
        }
    }
}
