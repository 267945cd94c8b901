namespace LogCluster.Storage.Journals;

/// <summary>
/// Tracks the announced appends to several logs that should share one journal flush, such as those of one commit step (decision 0037).
/// Otherwise the first append would start a flush that the others miss. An announcement affects only timing, never durability. Requires
/// the journal's lock.
/// </summary>
internal sealed class SiblingAppends(IEnumerable<IJournaledLog> logs)
{
    private readonly HashSet<IJournaledLog> _missing = [.. logs];
    private bool _hasDeferred;

    /// <summary>Records an append. Returns true if it ends the wait. An unannounced append always does, so it is never delayed.</summary>
    public bool OnAppended(IJournaledLog log)
    {
        if (_missing.Count == 0)
            return false;
        if (!_missing.Remove(log))
            _missing.Clear();
        return _missing.Count == 0;
    }

    /// <summary>Returns whether the flush should wait for missing appends. It waits only once, because they may never come.</summary>
    public bool TryDefer()
    {
        if (_hasDeferred || _missing.Count == 0)
            return false;
        _hasDeferred = true;
        return true;
    }
}
