using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The cursors of a <see cref="DeliveryWindow"/>, which find records anywhere in the backlog without admitting those that they skip
/// (docs/internals/queues.md#jms). The driver scans the log and evaluates the filters. Not thread-safe.
/// <para>
/// Invariant: a ready record that matches a cursor and lies below its position is among its matches, or is listed as requeued.
/// </para>
/// </summary>
public sealed class QueueCursors
{
    private const int MatchBytes = 200;

    /// <summary>
    /// The size limit in bytes for stored acknowledgements beyond the window. Above this limit, cursors select only admitted records.
    /// </summary>
    private const int StoredBytesMax = 640 << 10;

    private readonly DeliveryWindow _window;
    private readonly Backlog _backlog;
    private SortedSet<long>? _requeued;

    /// <summary>The number of records of each message group that wait for a redelivery delay.</summary>
    private Dictionary<uint, int>? _delayedGroups;

    internal QueueCursors(DeliveryWindow window, Backlog backlog) => (_window, _backlog) = (window, backlog);

    public int Count { get; private set; }

    /// <summary>The offset after the last deliverable record.</summary>
    public long EndOffset => _window.LogEndOffset;

    /// <summary>The offset at which scans must stop, because the backlog has not surveyed the later records yet.</summary>
    public long ScanEndOffset => Math.Min(EndOffset, (_backlog as IBacklogSurvey)?.EndOffset ?? EndOffset);

    /// <summary>An upper bound on the priorities of the ready records.</summary>
    public int TopPriority => Math.Max(_backlog.NextPriority, _window.Head?.Facts.Priority ?? 0);

    /// <summary>
    /// The offset of the first requeued record, or null. The driver must re-evaluate requeued records before any cursor selects.
    /// </summary>
    public long? FirstRequeued => _requeued is { Count: > 0 } ? _requeued.Min : null;

    /// <summary>Whether out-of-order selections have filled the stored state to its size limit.</summary>
    public bool IsSaturated { get; private set; }

    /// <summary>Counts how often a group has stopped being delayed. Cursors must then revisit the records that they skipped.</summary>
    public long ResumedGroupCount { get; private set; }

    internal long SizeBytes => MatchCount * MatchBytes;

    internal long MatchCount { get; set; }

    /// <summary>The number of matches that each cursor may read ahead.</summary>
    internal int ReadAheadCount => Math.Clamp(DeliveryWindow.OpenRecordsMax / Count, 4, 1_000);

    /// <summary>Opens a cursor on the queue.</summary>
    /// <param name="selects">False for a browser, which changes no record.</param>
    public QueueCursor Open(bool selects)
    {
        Count++;
        return new(_window, selects);
    }

    public void Close(QueueCursor cursor)
    {
        cursor.Rewind(0);
        Count--;
        Invariant.Check(Count > 0 || (Count == 0 && MatchCount == 0));
        _requeued = Count > 0 ? _requeued : null;
    }

    /// <summary>
    /// Returns the first possibly unfinished offset at or after the given offset, so that scans can skip finished records.
    /// </summary>
    public long NextPendingFrom(long offset) =>
        _window.IsPending(offset) || _window.IsPending(++offset)
            ? offset
            : _window.Admitted.Select(record => record.Offset).Where(open => open >= offset).Append(_backlog.NextFrom(offset)).Min();

    /// <summary>
    /// Archives a transaction marker or aborted batch that a scan has passed. Otherwise its offsets would count as ready, and prevent
    /// adjacent acknowledged ranges from merging. A priority backlog already excludes such offsets.
    /// </summary>
    public void SkipHidden(long firstOffset, long endOffset)
    {
        if (_backlog is OffsetBacklog && endOffset <= EndOffset && _backlog.Contains(firstOffset) && _window.Find(firstOffset) is null)
            _backlog.Finish(new(firstOffset, endOffset - 1, DeliveryState.Archived, 0));
    }

    /// <summary>Removes the requeued records up to this offset from the list, and returns whether the offset was one of them.</summary>
    public bool TakeRequeued(long offset)
    {
        while (FirstRequeued < offset)
            _requeued!.Remove(_requeued.Min);
        return _requeued?.Remove(offset) == true;
    }

    /// <summary>Returns whether a message group must wait, because one of its records has a redelivery delay.</summary>
    public bool IsDelayed(uint groupHash) => _delayedGroups?.ContainsKey(groupHash) == true;

    /// <summary>Returns the first unfinished offset of a priority at or after an offset, or else <see cref="ScanEndOffset"/>.</summary>
    public long NextPendingFrom(long offset, int priority) =>
        _window
            .Admitted.Where(record => record.Offset >= offset && record.Facts.Priority == priority)
            .Select(record => record.Offset)
            .Append(Math.Min(ScanEndOffset, ((PriorityBacklog)_backlog).NextFrom(offset, priority)))
            .Min();

    /// <inheritdoc cref="PriorityBacklog.EndOf"/>
    internal long EndOf(int priority) => Math.Min(EndOffset, ((PriorityBacklog)_backlog).EndOf(priority));

    /// <summary>Tracks a record that has just entered or left its backoff.</summary>
    internal void OnBackoffChanged(OpenRecord record)
    {
        if (record.Facts.GroupHash is not (> 0 and var hash))
            return;
        (_delayedGroups ??= []).Remove(hash, out var count);
        count += record.State == RecordState.BackingOff ? 1 : -1;
        Invariant.Check(count >= 0);
        if (count > 0)
            _delayedGroups[hash] = count;
        else
            ResumedGroupCount++;
    }

    internal bool IsReady(long offset) =>
        _window.Find(offset) is { } record
            ? record.State == RecordState.Available || (record.State == RecordState.Blocked && _window.IsEarly(record))
            : _window.IsPending(offset);

    /// <summary>Opens the ready record that a scan has described.</summary>
    internal OpenRecord Select(OpenRecord scanned)
    {
        var record = _window.Open(scanned.Offset);
        Invariant.Check(record is { Holder: null });
        record.Describe(scanned);
        record.IsSelected = true;
        return record;
    }

    internal int DeliveryCountOf(long offset) => _window.Find(offset)?.DeliveryCount ?? _backlog.DeliveryCountOf(offset);

    internal void OnRequeued(long offset)
    {
        if (Count > 0)
            (_requeued ??= []).Add(offset);
    }

    internal void Restore(DeclaredNotes stored, long? logEndOffset)
    {
        foreach (var retried in stored.RetriedAhead.Where(retried => retried.Offset < logEndOffset))
            _window.Open(retried.Offset)?.DeliveryCount = retried.DeliveryCount;
    }

    /// <summary>
    /// Adds the delivery counts of records opened before admission to a state write, unless the backlog stores them as ranges.
    /// </summary>
    internal void Describe(DeclaredNotes notes, IEnumerable<OpenRecord> early)
    {
        const int CountMax = 5_000;
        if (_backlog is not PriorityBacklog)
            return;
        IsSaturated = notes.DoneAhead.Sum(chunk => chunk.Bits.Length) > StoredBytesMax;
        foreach (var record in early.Where(record => record.DeliveryCount > _backlog.DeliveryCountOf(record.Offset)).Take(CountMax))
            notes.RetriedAhead.Add(new() { Offset = record.Offset, DeliveryCount = record.DeliveryCount });
    }
}
