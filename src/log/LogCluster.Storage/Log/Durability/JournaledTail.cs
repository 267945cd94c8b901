using LogCluster.Storage.Journals;

namespace LogCluster.Storage;

/// <summary>
/// Tracks the durability of one log's recent appends under <c>flush.policy=group</c>. Each record must be durable in a segment or in the
/// journal, so a log with unflushed records is flushed when it joins. Requires the log's lock.
/// <para>
/// If one flush would cover many bytes of the log, they are not journaled, and the <see cref="JournalBypass"/> flushes the log itself.
/// Later small batches are deferred until then. Otherwise a crash could leave entries after a gap, which recovery would mistake for
/// corruption. A log therefore bypasses the journal as long as it is busy enough to fill each flush. The first appends after a flush
/// cannot show that yet, so they follow the log's recent flushes.
/// </para>
/// A log with a <see cref="LogConfig.FlushFilter"/> uses only the bypass, so it may have unflushed batches without entries.
/// </summary>
internal sealed class JournaledTail(LogJournal journal, IJournaledLog log, UnflushedParts unflushed)
{
    /// <summary>
    /// The frames that may not be durable yet, each with the log end offset before its first entry. There are rarely more than two.
    /// </summary>
    private readonly List<(long Frame, long From)> _unsynced = [];

    /// <summary>The log end offset and directory change count when journaling started; null once they are durable.</summary>
    private (long EndOffset, long NameChanges)? _joinedAt;

    /// <summary>The offset range that awaits a journal bypass flush; null if there is none.</summary>
    private (long From, long End)? _bypassed;

    /// <summary>The appends after the bypassed range, whose journal entries are deferred until it is flushed.</summary>
    private readonly List<(long From, long End, byte[] Batches)> _heldBack = [];

    /// <summary>The size of the deferred appends during a bypass; otherwise this log's bytes in the latest frame.</summary>
    private long _gatheredBytes;

    /// <summary>The bytes that were appended since the last bypass flush or journal frame.</summary>
    private long _unflushedBytes;

    /// <summary>The moving average of the bytes per bypass flush.</summary>
    private double _bytesPerFlush;

    /// <summary>Starts journaling the log, and schedules a flush if its existing content is not durable.</summary>
    public void Join(long logEndOffset)
    {
        if (unflushed.RecoveryPoint == logEndOffset && !unflushed.HasNames)
            return;
        _joinedAt = (logEndOffset, unflushed.NameChanges);
        // Entries after records that are not durable would look like lost records after a crash.
        if (unflushed.RecoveryPoint < logEndOffset)
        {
            _bypassed = (unflushed.RecoveryPoint, logEndOffset);
            BypassUpTo(logEndOffset);
        }

        journal.Join(log);
    }

    public void Append(long from, long end, ReadOnlySpan<byte> batches, DeferredValues? deferred)
    {
        if (_bypassed is null && (_unsynced.Count == 0 || _unsynced[^1].Frame != journal.OpenFrame))
            (_gatheredBytes, _unflushedBytes) = (0, 0);
        _gatheredBytes += batches.Length;
        _unflushedBytes += batches.Length;
        var isLarge = Math.Max(_gatheredBytes, _bytesPerFlush) >= journal.Bypass.BytesMin;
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
    /// Journals a truncation before it happens, so that a crash cannot restore the truncated batches after newer ones. The entry is durable
    /// on return, unless the disk is full.
    /// </summary>
    public void Truncate(long offset)
    {
        // The log may continue at any offset, so only a flush of all of it closes the gap.
        if (_bypassed is not null)
            BypassUpTo(long.MaxValue);
        journal.Add(log, offset, offset, []);
        journal.TrySync();
    }

    /// <summary>
    /// Journals the deferred appends after a log flush. Schedules another flush if this one was insufficient, as after a concurrent
    /// truncation.
    /// </summary>
    public void OnFlushed(long logEndOffset)
    {
        if (MustBeFlushed(logEndOffset))
            journal.Join(log);
        if (_bypassed is not { } bypassed)
            return;
        (_bytesPerFlush, _unflushedBytes) = (((3 * _bytesPerFlush) + Math.Min(_unflushedBytes, 2 * journal.Bypass.BytesMin)) / 4, 0);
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

    /// <summary>Returns the offset below which no record awaits a required journal or log flush.</summary>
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
