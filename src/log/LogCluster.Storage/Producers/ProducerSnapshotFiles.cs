using LogCluster.Storage.Segments;

namespace LogCluster.Storage.Producers;

/// <summary>
/// Manages the snapshot files of a log's <see cref="ProducerStateTable"/>: one at each segment's base offset, plus the newest. They speed
/// up loading; if one is corrupt, more of the log is replayed. Requires the log's lock.
/// </summary>
internal sealed class ProducerSnapshotFiles(IDisk disk, string directory, IEnumerable<long> offsets)
{
    private readonly SortedSet<long> _offsets = [.. offsets];
    private readonly SortedSet<long> _unflushed = [];

    public long? LatestOffset => _offsets.Count == 0 ? null : _offsets.Max;

    private string PathOf(long offset) => new SegmentFile(directory, offset, SegmentFile.Snapshot).Path;

    public bool Has(long offset) => _offsets.Contains(offset);

    /// <summary>
    /// Writes a producer snapshot if the log has advanced beyond the last snapshot or, if none exists, the first segment's base offset.
    /// </summary>
    public void WriteIfNewer(ProducerStateTable table, long firstOffset)
    {
        if (table.EndOffset > (LatestOffset ?? firstOffset))
            Write(table);
    }

    public void Write(ProducerStateTable table)
    {
        var path = PathOf(table.EndOffset);
        try
        {
            using var file = disk.Recreate(path);
            file.Write(0, ProducerSnapshot.Encode(table.Producers));
        }
        catch (IOException fault) when (DiskFull.Is(fault))
        {
            disk.DeleteFile(path);
            throw;
        }

        _offsets.Add(table.EndOffset);
        _unflushed.Add(table.EndOffset);
    }

    /// <summary>Durably stores a producer snapshot from another replica. Ignores an empty snapshot.</summary>
    public void WriteDurably(long offset, byte[] snapshot)
    {
        if (snapshot.Length == 0)
            return;
        disk.ReplaceFile(PathOf(offset), snapshot);
        _offsets.Add(offset);
    }

    /// <summary>
    /// Loads the newest valid snapshot in an inclusive offset range. If there is none, returns an empty state at <c>offsetMin</c>.
    /// </summary>
    public (long Offset, List<ProducerState> Producers) Load(long offsetMin, long offsetMax)
    {
        foreach (var offset in _offsets.Reverse().Where(offset => offset <= offsetMax && offset >= offsetMin).ToList())
        {
            if (TryRead(offset) is not { } producers)
                continue;

            // A producer was last seen soon after its time in the snapshot, and before the snapshot was written.
            var writtenMs = disk.Stat(PathOf(offset)).LastModifiedMs;
            foreach (var state in producers)
                state.LastSeenMs = Math.Min(writtenMs, state.LastTimestampMs + ProducerSnapshot.TimestampAgeMsMax);
            return (offset, producers);
        }

        return (offsetMin, []);
    }

    /// <summary>
    /// Reads the snapshot at an offset. Null for a damaged snapshot, which is deleted, and for one that the system refuses to read.
    /// </summary>
    private List<ProducerState>? TryRead(long offset)
    {
        try
        {
            if (ProducerSnapshot.TryDecode(disk.ReadAllBytes(PathOf(offset))) is { } producers)
                return producers;
            Delete(offset);
        }
        catch (IOException fault) when (!DeviceFault.Is(fault))
        {
            // An older snapshot and more of the log replace it.
        }

        return null;
    }

    public void DeleteAbove(long offset) => DeleteWhere(snapshot => snapshot > offset);

    /// <summary>Deletes all snapshots except the newest, and those at the start of a segment.</summary>
    public void DeleteStray(IReadOnlySet<long> segmentOffsets)
    {
        var latest = LatestOffset;
        DeleteWhere(snapshot => snapshot != latest && !segmentOffsets.Contains(snapshot));
    }

    public void DeleteAll() => DeleteWhere(_ => true);

    private void DeleteWhere(Predicate<long> unwanted)
    {
        foreach (var offset in _offsets.Where(offset => unwanted(offset)).ToList())
            Delete(offset);
    }

    public void Delete(long offset)
    {
        if (!_offsets.Remove(offset))
            return;
        _unflushed.Remove(offset);
        disk.DeleteFile(PathOf(offset));
    }

    /// <summary>The paths of the snapshots that were written since the last call. The caller flushes them.</summary>
    public List<string> TakeUnflushed()
    {
        List<string> paths = [.. _unflushed.Select(PathOf)];
        _unflushed.Clear();
        return paths;
    }
}
