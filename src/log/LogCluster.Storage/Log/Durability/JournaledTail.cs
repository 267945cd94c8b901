using LogCluster.Storage.Journals;

namespace LogCluster.Storage;

/// <summary>
/// What the journal of the log directory has of one log (flush.policy=group). Everything below the log end offset is durable in the
/// segments, or has an entry in the journal. A log that joins with more than that is flushed first. Under the log's lock.
/// <para>
/// When one flush would cover many bytes of the log, they get no entries, and the <see cref="JournalBypass"/> flushes the log itself. Small
/// batches behind them are held back until then. Otherwise a crash could leave entries that follow a gap, and a start would take that for
/// damage. So a log bypasses the journal for as long as it is busy enough to fill each flush.
/// </para>
/// A log with a <see cref="LogConfig.FlushFilter"/> uses only the bypass, so it may have unflushed batches without entries.
/// </summary>
internal sealed class JournaledTail(LogJournal journal, IJournaledLog log, UnflushedParts unflushed)
{
    /// <summary>
    /// The frames that may not be durable yet, each with the end of the log before its first entry. Hardly ever more than two.
    /// </summary>
    private readonly List<(long Frame, long From)> _unsynced = [];

    /// <summary>The state of the log when it joined, until that is durable.</summary>
    private (long EndOffset, long NameChanges)? _joinedAt;

    /// <summary>The offsets that wait for the bypass; null while there are none.</summary>
    private (long From, long End)? _bypassed;

    /// <summary>The appends behind those offsets.</summary>
    private readonly List<(long From, long End, byte[] Batches)> _heldBack = [];

    /// <summary>The bytes that are held back, or else those in the last of the frames.</summary>
    private long _gatheredBytes;

    /// <summary>The log's batches go to the journal from now on.</summary>
    public void Join(long logEndOffset)
    {
        if (unflushed.RecoveryPoint == logEndOffset && !unflushed.HasNames)
            return;
        _joinedAt = (logEndOffset, unflushed.NameChanges);
        journal.Join(log);
    }

    public void Append(long from, long end, ReadOnlySpan<byte> batches, DeferredValues? deferred)
    {
        if (_bypassed is null && (_unsynced.Count == 0 || _unsynced[^1].Frame != journal.OpenFrame))
            _gatheredBytes = 0;
        _gatheredBytes += batches.Length;
        var isLarge = _gatheredBytes >= JournalBypass.BytesMin;
        if (_bypassed is { } known)
        {
            // The log may have been truncated meanwhile.
            _bypassed = known with { From = Math.Min(known.From, from) };
            if (isLarge)
            {
                BypassUpTo(end);
                return;
            }

            deferred?.CopyIn();
            _heldBack.Add((from, end, batches.ToArray()));
        }
        else if (isLarge && (batches.Length >= JournalBypass.AlwaysBytesMin || journal.Bypass.HasRoom))
        {
            Bypass(from, end);
        }
        else
        {
            deferred?.CopyIn();
            AddEntry(from, end, batches);
        }
    }

    /// <summary>Makes these offsets durable with a flush of the log itself, without journal entries.</summary>
    public void Bypass(long from, long end)
    {
        // A scheduled flush that ends below these offsets schedules the next one.
        if (_bypassed is null)
            journal.Bypass.Add(log);
        _bypassed = (Math.Min(from, _bypassed?.From ?? from), end);
        BypassUpTo(end);
    }

    private void BypassUpTo(long end)
    {
        _heldBack.Clear();
        (_bypassed, _gatheredBytes) = (_bypassed!.Value with { End = end }, 0);
    }

    private void AddEntry(long from, long end, ReadOnlySpan<byte> batches)
    {
        var frame = journal.Add(log, from, end, batches);
        if (_unsynced.Count == 0 || _unsynced[^1].Frame != frame)
            _unsynced.Add((frame, from));
        // The log may have been truncated since the first entry of the frame.
        else if (_unsynced[^1].From > from)
            _unsynced[^1] = (frame, from);
    }

    /// <summary>
    /// Called before the log is truncated. The entry is durable when this returns, unless the disk is full: no crash may bring the
    /// truncated batches back behind newer ones.
    /// </summary>
    public void Truncate(long offset)
    {
        // The log may continue at any offset, so only a flush of all of it closes the gap.
        if (_bypassed is not null)
            BypassUpTo(long.MaxValue);
        journal.Add(log, offset, offset, []);
        journal.TrySync();
    }

    /// <summary>A flush does not count if the log was truncated meanwhile. Then it needs another one.</summary>
    public void OnFlushed(long logEndOffset)
    {
        if (MustBeFlushed(logEndOffset))
            journal.Join(log);
        if (_bypassed is not { } bypassed)
            return;
        if (unflushed.RecoveryPoint < Math.Min(bypassed.End, logEndOffset))
        {
            journal.Bypass.Add(log);
            return;
        }

        foreach (var (from, end, batches) in _heldBack.Where(held => held.End > unflushed.RecoveryPoint))
            AddEntry(from, end, batches);
        _heldBack.Clear();
        (_bypassed, _gatheredBytes) = (null, 0);
    }

    private bool MustBeFlushed(long logEndOffset) =>
        _joinedAt is var (end, names) && (unflushed.RecoveryPoint < Math.Min(end, logEndOffset) || unflushed.FlushedNameChanges < names);

    /// <summary>Everything below this offset is durable, or was there before the log joined.</summary>
    public long AcknowledgeableOffset(long logEndOffset)
    {
        var durable = unflushed.RecoveryPoint;
        if (MustBeFlushed(logEndOffset))
            return durable;
        _joinedAt = null;
        while (_unsynced.Count > 0 && _unsynced[0].Frame <= journal.SyncedFrame)
            _unsynced.RemoveAt(0);
        var synced = Math.Min(logEndOffset, _bypassed?.From ?? logEndOffset);
        foreach (var (_, from) in _unsynced)
            synced = Math.Min(synced, from);
        return Math.Max(synced, durable);
    }
}
