using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage;

/// <summary>
/// The leader epoch cache of one log: the start offset of each epoch (KIP-101, KIP-279). Changes require the log's lock, and replace an
/// immutable list that any thread may read. Changes are written immediately, but an epoch without records waits for the next append, so
/// elections and restarts write nothing for idle partitions. The next log flush makes the file durable before the recovery point advances.
/// </summary>
public sealed class LeaderEpochHistory
{
    private readonly IDisk _disk;
    private readonly string _directory;
    private volatile EpochStart[] _entries;
    private bool _isUnflushed;
    private bool _mayStayStale;

    /// <summary>True if the last write failed, so that the file still has entries that were trimmed.</summary>
    private bool _isStale;

    /// <summary>
    /// True if the file differs from memory in an epoch that starts at the log end offset. Startup drops such an epoch anyway.
    /// </summary>
    private bool _isEndUnwritten;

    internal LeaderEpochHistory(IDisk disk, string directory, IEnumerable<EpochStart> entries)
    {
        _disk = disk;
        _directory = directory;
        _entries = [.. entries];
    }

    /// <summary>
    /// Whether each change is flushed immediately. Tiered logs require this, because old epochs cannot be rebuilt from local segments.
    /// </summary>
    internal bool IsDurable { get; set; }

    /// <inheritdoc cref="LogOpenOptions.HasDurableEpochs"/>
    internal bool IsAlwaysDurable { get; init; }

    /// <summary>The leader epochs and their start offsets, in ascending order.</summary>
    public IReadOnlyList<EpochStart> Entries => _entries;

    /// <summary>The latest leader epoch, or <see cref="LeaderEpoch.None"/> if there are no entries.</summary>
    public LeaderEpoch Latest => _entries is [.., var last] ? last.Epoch : LeaderEpoch.None;

    /// <summary>
    /// Adds <paramref name="epoch"/>, which starts at <paramref name="startOffset"/>. Removes the entries that contradict it: equal and
    /// later epochs, and epochs that start at or above that offset, as none of their records remain.
    /// </summary>
    internal void Assign(LeaderEpoch epoch, long startOffset)
    {
        if (EntriesWith(epoch, startOffset) is { } entries)
            Replace(entries);
    }

    /// <summary>Like <see cref="Assign"/>, but defers the file write, because the new leader has appended nothing yet.</summary>
    internal void AssignAtEnd(LeaderEpoch epoch, long logEndOffset)
    {
        if (EntriesWith(epoch, logEndOffset) is { } entries)
            (_entries, _isEndUnwritten) = (entries, true);
    }

    /// <summary>Returns the entries after an epoch has begun at this offset; null if nothing changes.</summary>
    private EpochStart[]? EntriesWith(LeaderEpoch epoch, long startOffset)
    {
        Invariant.Check(epoch.Value >= 0 && startOffset >= 0);
        var entries = _entries;
        if (entries is [.., var latest] && latest.Epoch == epoch && startOffset >= latest.StartOffset)
            return null;
        var kept = entries.Length;
        while (kept > 0 && (entries[kept - 1].Epoch >= epoch || entries[kept - 1].StartOffset >= startOffset))
            kept--;
        return [.. entries.AsSpan(0, kept), new EpochStart(epoch, startOffset)];
    }

    /// <summary>
    /// Adds every epoch that starts in these batches, before they are appended. <paramref name="lastEpoch"/> is the epoch of the last
    /// batch.
    /// </summary>
    internal void AssignFrom(ReadOnlySpan<byte> batches, LeaderEpoch lastEpoch)
    {
        if (_isEndUnwritten)
            Replace(_entries);
        if (lastEpoch <= Latest)
            return;
        var walker = new RecordBatchEnumerator(batches);
        while (walker.MoveNext())
        {
            if (walker.Current.Header.LeaderEpoch > Latest)
                Assign(walker.Current.Header.LeaderEpoch, walker.Current.BaseOffset);
        }
    }

    /// <summary>
    /// Returns the largest known leader epoch up to <paramref name="epoch"/>, with its end offset. The end is the start offset of the next
    /// epoch, or <paramref name="logEndOffset"/> for the latest. Both are -1 for an epoch that the log does not know.
    /// </summary>
    public OffsetAndEpoch EndOffsetFor(LeaderEpoch epoch, long logEndOffset) => EndOffsetFor(_entries, epoch, logEndOffset);

    /// <summary>Finds an epoch's end offset in the given entries, which must be in ascending order.</summary>
    public static OffsetAndEpoch EndOffsetFor(ReadOnlySpan<EpochStart> entries, LeaderEpoch epoch, long logEndOffset)
    {
        if (epoch.Value < 0 || entries.Length == 0 || epoch > entries[^1].Epoch)
            return new OffsetAndEpoch(-1, LeaderEpoch.None);
        if (epoch == entries[^1].Epoch)
            return new OffsetAndEpoch(logEndOffset, epoch);
        var next = 0;
        while (entries[next].Epoch <= epoch)
            next++;
        // The epoch is older than the first known one, so all records are from later epochs.
        var floor = next == 0 ? epoch : entries[next - 1].Epoch;
        return new OffsetAndEpoch(entries[next].StartOffset, floor);
    }

    /// <summary>The epoch of the record at <paramref name="offset"/>; <see cref="LeaderEpoch.None"/> when unknown.</summary>
    public LeaderEpoch EpochAt(long offset)
    {
        var entries = _entries;
        for (var i = entries.Length - 1; i >= 0; i--)
        {
            if (entries[i].StartOffset <= offset)
                return entries[i].Epoch;
        }

        return LeaderEpoch.None;
    }

    /// <summary>
    /// Removes the epochs outside the log's offset range while the log is opened. Succeeds even on a full disk; the next startup then
    /// removes the stale entries again.
    /// </summary>
    internal void TrimTo(long logStartOffset, long logEndOffset)
    {
        if (_entries is [.. var earlier, var last] && last.StartOffset == logEndOffset)
            (_entries, _isEndUnwritten) = (earlier, true);
        _mayStayStale = true;
        TruncateFromEnd(logEndOffset);
        _mayStayStale = false;
        TruncateFromStart(logStartOffset);
    }

    /// <summary>Replaces the oldest entry with these entries while the log is opened. Succeeds even on a full disk.</summary>
    internal void ReplaceOldest(List<EpochStart> entries)
    {
        _mayStayStale = true;
        Replace([.. entries, .. _entries.AsSpan(1)]);
        _mayStayStale = false;
    }

    /// <summary>Removes epochs that start at or above the new log end offset.</summary>
    internal void TruncateFromEnd(long logEndOffset)
    {
        var entries = _entries;
        var kept = entries.Length;
        while (kept > 0 && entries[kept - 1].StartOffset >= logEndOffset)
            kept--;
        if (kept < entries.Length)
            Replace(entries[..kept]);
    }

    /// <summary>
    /// Removes the epochs below the new log start offset, and moves the first remaining epoch to that offset. Succeeds even on a full disk,
    /// because deleting records must be able to free space; see <see cref="TrimTo"/>.
    /// </summary>
    internal void TruncateFromStart(long logStartOffset)
    {
        var entries = _entries;
        var removed = 0;
        while (removed < entries.Length && entries[removed].StartOffset <= logStartOffset)
            removed++;
        if (removed == 0 || (removed == 1 && entries[0].StartOffset == logStartOffset))
            return;
        _mayStayStale = true;
        Replace([new EpochStart(entries[removed - 1].Epoch, logStartOffset), .. entries.AsSpan(removed)]);
        _mayStayStale = false;
    }

    /// <summary>Copies the entries of another log with the same records, including the epochs that have no records.</summary>
    internal void CopyFrom(LeaderEpochHistory other)
    {
        if (!_entries.SequenceEqual(other._entries))
            Replace(other._entries);
    }

    internal void Clear()
    {
        if (_entries.Length > 0 || _isEndUnwritten)
            Replace([]);
    }

    /// <summary>Replaces all entries in one atomic write, so that a crash leaves either all of them or none.</summary>
    internal void Replace(EpochStart[] entries)
    {
        try
        {
            LeaderEpochCheckpoint.Write(_disk, _directory, entries, IsDurable || IsAlwaysDurable);
            (_isUnflushed, _isEndUnwritten, _isStale) = (true, false, false);
        }
        catch (IOException fault) when (_mayStayStale && !DeviceFault.Is(fault))
        {
            // See TrimTo.
            _isStale = true;
        }

        _entries = entries;
    }

    /// <summary>
    /// Repeats a failed write before a clean shutdown. The next startup would mistake the stale entries for a sign of lost segments.
    /// </summary>
    internal void WriteIfStale()
    {
        if (_isStale)
            Replace(_entries);
    }

    /// <summary>Returns the checkpoint file's path for the caller to flush; null if the file was not written since the last call.</summary>
    internal string? TakeUnflushed()
    {
        var path = _isUnflushed ? Path.Combine(_directory, LeaderEpochCheckpoint.FileName) : null;
        _isUnflushed = false;
        return path;
    }
}
