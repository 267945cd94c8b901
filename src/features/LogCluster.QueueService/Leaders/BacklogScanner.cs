using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.Rules.Selectors;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Scans a queue in short steps to find the messages that match its cursors. Requires the window's lock.
/// <code>
/// 1. Requeued messages come first, and are shown to the cursors that have passed them.
/// 2. Otherwise the cursor that has waited longest chooses the position. The correlation index may move it ahead.
/// 3. All cursors within the range of that read share it, and so does the index.
/// 4. Before a cursor delivers a match, it looks ahead at the later messages that have a higher priority.
/// </code>
/// </summary>
/// <param name="memory">The index grows while it is smaller than the free part of this budget.</param>
internal sealed class BacklogScanner(DeliveryWindow window, IQueueStore store, MemoryBudget memory, AmqpContext node)
{
    /// <summary>The selector evaluation limit per scan step, equivalent to about one millisecond.</summary>
    private static int StepsPerTurn => Knob.Of(100_000);

    private const int RetryPauseMs = 200;

    /// <summary>The estimated time to read one message and to evaluate an ordinary selector.</summary>
    private static readonly TimeSpan RecordCost = TimeSpan.FromMicroseconds(1);

    private CorrelationIndex? _index;
    private long _stepsLeft;
    private long _retryAtMs = long.MinValue;

    /// <summary>The open searches, in the order in which they choose the next position.</summary>
    public List<QueueSearch> Searches { get; } = [];

    public long SizeBytes =>
        (_index?.SizeBytes ?? 0) + Searches.Sum(search => (long)MessageSelector.MemoryBytesOf(search.Selector?.Text ?? ""));

    /// <summary>Returns the monotonic time when the next scan step is due, which may be in the past.</summary>
    public long NextDueMs()
    {
        if (Searches.Exists(search => search is { IsActive: true, Browser.IsPassComplete: true }))
            return node.MonotonicMs;
        var dueMs = window.Cursors.FirstRequeued is null ? long.MaxValue : node.MonotonicMs;
        foreach (var search in Searches.Where(search => MustScan(search) || search.LookAhead is not null))
            dueMs = Math.Min(dueMs, search.PausedUntilMs);
        return Math.Max(dueMs, _retryAtMs);
    }

    /// <inheritdoc cref="CorrelationIndex.TrimExcess"/>
    public void TrimExcess() => _index?.TrimExcess();

    public void Step()
    {
        // The fill surveys new records, and wakes the leader at the next one.
        var isSurveying = store.Fill(window, new(Count: 0));
        Reposition();
        if (node.MonotonicMs < _retryAtMs)
            return;
        _stepsLeft = StepsPerTurn;
        try
        {
            if ((TryScanRequeued() && TryScanAhead() && TryLookAhead()) || isSurveying)
                return;
        }
        catch (IOException)
        {
            // The store reports its own disk, and may recover.
        }

        _retryAtMs = node.MonotonicMs + RetryPauseMs;
    }

    /// <summary>Advances cursors without reading the log: to a browser's next pass, or to the next correlation index match.</summary>
    private void Reposition()
    {
        foreach (var search in Searches.Where(search => search.IsActive))
        {
            if (search.Browser is { IsPassComplete: true } browser)
                browser.BeginNextPass();
            if (search.Selector?.CorrelationId is not { } id)
                continue;
            _index ??= new(window);
            if (search.Cursor.Position < _index.EndOffset)
                search.Cursor.AdvanceTo(_index.NextFrom(search.Cursor.Position, id));
        }
    }

    private bool MustScan(QueueSearch search) =>
        search.IsActive
        && search.Cursor.HasRoom
        && search.Cursor.Position < Math.Min(window.Cursors.EndOffset, search.Browser?.EndOffset ?? long.MaxValue);

    private bool TryScanRequeued()
    {
        if (window.Cursors.FirstRequeued is not { } first)
            return true;
        // No cursor has passed a record that is not surveyed.
        var next = first >= window.Cursors.ScanEndOffset ? long.MaxValue : store.Scan(window, first, ShowRequeued);
        _ = window.Cursors.TakeRequeued(next - 1);
        return next > first;
    }

    private bool ShowRequeued(OpenRecord record, MessageProperties properties)
    {
        if (window.Cursors.TakeRequeued(record.Offset) && node.Failpoints.RescansRequeued)
        {
            var fields = new JmsFields(properties);
            foreach (var search in Searches.Where(search => search.Browser is null && search.Cursor.HasSeen(record)))
            {
                if (record.Offset < search.Cursor.Position && _stepsLeft > -StepsPerTurn && !IsPaused(search))
                    Show(search, record, fields);
                else
                    search.Cursor.Rewind(record.Offset);
            }
        }

        return _stepsLeft > 0 && window.Cursors.FirstRequeued is not null;
    }

    private bool TryScanAhead()
    {
        if (_stepsLeft <= 0 || Searches.Find(search => MustScan(search) && !IsPaused(search)) is not { } chooser)
            return true;
        var origin = chooser.Cursor.Position;
        Searches.Remove(chooser);
        List<QueueSearch> readers = [chooser, .. Searches.Where(search => MustScan(search) && search.Cursor.Position >= origin)];
        Searches.Add(chooser);
        var index = _index?.EndOffset >= origin && _index.SizeBytes < memory.FreeBytes ? _index : null;
        var (first, end) = (window.Cursors.NextPendingFrom(origin), window.Cursors.ScanEndOffset);
        var work = TimeSpan.Zero;
        var next = first >= end ? end : store.Scan(window, first, (record, properties) =>
                {
                    work += RecordCost;
                    var fields = new JmsFields(properties);
                    if (record.Offset >= index?.EndOffset)
                        index.Add(record.Offset, fields[SelectorInput.CorrelationIdName] as string);
                    readers.RemoveAll(search => record.Offset >= search.Cursor.Position && !TryAdvance(search, record, fields));
                    return readers.Count > 0 && _stepsLeft > 0;
                });
        readers.ForEach(search => search.Cursor.AdvanceTo(next));
        index?.AdvanceTo(next);
        if (chooser.Selector is not null)
            Pause(chooser, node.Services.Quotas.ChargeWork(chooser.User, work));
        return next > origin;
    }

    private bool TryLookAhead()
    {
        // Enough for one cursor to catch up with all JMS priorities, before further messages arrive.
        const int ReadsMax = 10;
        _stepsLeft = StepsPerTurn;
        for (
            var i = 0;
            i < ReadsMax && _stepsLeft > 0 && Searches.Find(one => one.LookAhead is not null && !IsPaused(one)) is { } search;
            i++
        )
        {
            var (priority, origin) = search.LookAhead!.Value;
            var (first, work) = (window.Cursors.NextPendingFrom(origin, priority), TimeSpan.Zero);
            var next = first >= window.Cursors.ScanEndOffset ? first : store.Scan(window, first, (record, properties) =>
                    {
                        work += RecordCost;
                        var isMatch = record.Facts.Priority == priority && search.Includes(record) && Matches(search, new(properties));
                        return (!isMatch || search.Cursor.AddAhead(record)) && _stepsLeft > 0 && !IsPaused(search);
                    });
            search.Cursor.LookedAheadTo(priority, next);
            if (search.Selector is not null)
                Pause(search, node.Services.Quotas.ChargeWork(search.User, work));
            if (next <= origin)
                return false;
            if (search.LookAhead is not null)
                continue;
            Searches.Remove(search);
            Searches.Add(search);
        }

        return true;
    }

    private bool TryAdvance(QueueSearch search, OpenRecord record, JmsFields fields)
    {
        if (_stepsLeft <= 0 || search.Cursor.IsFull || IsPaused(search))
            return false;
        search.Cursor.AdvanceTo(record.Offset + 1);
        Show(search, record, fields);
        return true;
    }

    private void Pause(QueueSearch search, long pauseMs)
    {
        if (pauseMs > 0)
            search.PausedUntilMs = Math.Max(search.PausedUntilMs, node.MonotonicMs + pauseMs);
    }

    private bool IsPaused(QueueSearch search) =>
        search.IsTooCostly || (search.PausedUntilMs != long.MinValue && search.PausedUntilMs > node.MonotonicMs);

    private void Show(QueueSearch search, OpenRecord record, JmsFields fields)
    {
        const int StepsPerRecord = 10;
        _stepsLeft -= StepsPerRecord;
        search.Browser?.Observe(record);
        if (search.Includes(record) && Matches(search, fields))
            search.Cursor.Add(record);
    }

    /// <summary>Returns whether a message matches a search's selector, and charges the evaluation to the routing throttle.</summary>
    private bool Matches(QueueSearch search, JmsFields fields)
    {
        if (search.Selector is null)
            return true;
        var matches = search.Selector.Matches(fields);
        _stepsLeft -= fields.Steps;
        search.IsTooCostly = fields.IsExceeded;
        Pause(search, node.RoutingThrottle.Charge(search.User, Math.Max(0, fields.Steps - RoutingWork.FreeSteps)));
        return matches && !fields.IsExceeded;
    }
}

/// <summary>A cursor with its filter. Consumers with the same selector share one, unless the queue has message groups.</summary>
/// <param name="user">The user who is throttled for scans and costly evaluations.</param>
internal sealed class QueueSearch(QueueCursor cursor, MessageSelector? selector, string user)
{
    public QueueCursor Cursor => cursor;

    public MessageSelector? Selector => selector;

    public string User => user;

    public BrowseOrder? Browser { get; init; }

    /// <summary>
    /// Tests whether the consumer may receive a message group now, by its hash; null if the queue has no groups.
    /// </summary>
    public Predicate<uint>? Membership { get; init; }

    public int ConsumerCount { get; set; }

    /// <summary>The monotonic time until which the search is paused because its user is throttled.</summary>
    public long PausedUntilMs { get; set; } = long.MinValue;

    /// <summary>Whether an evaluation has exceeded its limit. The consumers are then cancelled, since they would miss a message.</summary>
    public bool IsTooCostly { get; set; }

    public bool IsActive => ConsumerCount > 0 && !IsTooCostly;

    /// <summary>Whether the cursor has a match that its consumers may receive now.</summary>
    public bool HasMatch => cursor.Matches.Any(match => Membership is null || Includes(match));

    /// <summary>The pending look-ahead, which must precede the next delivery. Searches by correlation id use their index instead.</summary>
    public (int Priority, long Offset)? LookAhead => IsActive && selector?.CorrelationId is null ? cursor.FindLookAhead() : null;

    public bool IsShared => Browser is null && Membership is null && !IsTooCostly;

    /// <summary>Removes the leading matches that are stale, or whose groups other channels have taken since the scan.</summary>
    public void DiscardStaleMatches()
    {
        cursor.DiscardStaleMatches();
        while (Membership is not null && cursor.FirstMatch is { } match && !Includes(match))
        {
            cursor.Skip();
            cursor.DiscardStaleMatches();
        }
    }

    /// <summary>Returns whether a record passes the browser or message group filter. Does not evaluate the selector.</summary>
    public bool Includes(OpenRecord record) => Browser?.Includes(record) ?? Membership?.Invoke(record.Facts.GroupHash) ?? true;
}
