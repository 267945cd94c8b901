namespace LogCluster.Storage;

/// <summary>Collects a log's record removals until the node reports them, and remembers the last reported one. Thread-safe.</summary>
public sealed class RemovalNotes
{
    /// <summary>The unreported removals, merged by cause so that the list stays small even if they are never reported.</summary>
    private readonly List<RecordRemoval> _unreported = [];

    /// <summary>The last removal that <c>Take</c> returned; null if there was none since the log was opened.</summary>
    public RecordRemoval? Last { get; private set; }

    /// <summary>Records the removal of an offset range, unless the range is empty.</summary>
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
