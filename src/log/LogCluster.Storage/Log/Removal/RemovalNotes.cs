namespace LogCluster.Storage;

/// <summary>Remembers what a log has removed until the node reports it, and the last removal after that. Thread-safe.</summary>
public sealed class RemovalNotes
{
    /// <summary>At most one for each cause, so it stays small in a log whose removals are never taken.</summary>
    private readonly List<RecordRemoval> _unreported = [];

    /// <summary>The last removal that was taken; null if there was none since the log was opened.</summary>
    public RecordRemoval? Last { get; private set; }

    /// <summary>Does nothing for an empty range.</summary>
    public void Add(RemovalCause cause, long fromOffset, long endOffset)
    {
        if (fromOffset >= endOffset)
            return;
        lock (_unreported)
        {
            fromOffset = _unreported.Find(earlier => earlier.Cause == cause)?.FromOffset ?? fromOffset;
            _unreported.RemoveAll(earlier => earlier.Cause == cause);
            _unreported.Add(new(cause, fromOffset, endOffset));
        }
    }

    /// <summary>Returns the removals since the last call, oldest first.</summary>
    public RecordRemoval[] Take(long wallClockMs)
    {
        lock (_unreported)
        {
            if (_unreported.Count == 0)
                return [];
            RecordRemoval[] taken = [.. _unreported];
            _unreported.Clear();
            Last = taken[^1] with { WallClockMs = wallClockMs };
            return taken;
        }
    }
}
