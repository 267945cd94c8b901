using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.Rules.Selectors;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Serves consumers that need a cursor: browsers, consumers with selectors, and all consumers of a queue with message groups
/// (docs/internals/queues.md#jms). Created on first use, and called under the window's lock.
/// <para>
/// Invariant: the owner of a group has seen all ready messages of that group below its position. So when a group loses its owner or
/// ends a redelivery delay, all cursors start again.
/// </para>
/// </summary>
internal sealed class CursorConsumers
{
    /// <summary>
    /// The maximum number of unused cursors to cache, because a polling client reopens the same selector for each message.
    /// </summary>
    private const int IdleSearchesMax = 16;

    /// <summary>The maximum selector length for caching an unused cursor, whose memory is not charged to any link.</summary>
    private const int IdleSelectorLengthMax = 500;

    private readonly DeliveryWindow _window;
    private readonly ConsumerScheduler _turns;
    private readonly SuspectIsolation _suspects;
    private readonly AmqpFailpoints _failpoints;
    private readonly BacklogScanner _scanner;
    private readonly MemoryCharge _memory;
    private readonly List<QueueConsumer> _consumers = [];
    private MessageGroups? _groups;
    private long _resumedGroupCount;

    public CursorConsumers(DeliveryWindow window, IQueueStore store, ConsumerScheduler turns, SuspectIsolation suspects, AmqpContext node)
    {
        (_window, _turns, _suspects, _failpoints) = (window, turns, suspects, node.Failpoints);
        _memory = new(node.Budgets.Queues.ShareOf(window.Settings.Payer));
        _scanner = new(window, store, _memory.Budget, node);
    }

    /// <summary>Whether messages are ready, but no consumer's selector matches any of them.</summary>
    public bool HasOnlyUnmatched =>
        _turns.Count > 0
        && _window.Head is not null
        && _turns.Active.All(consumer => consumer.Search is { Selector: not null } search && IsExhausted(search));

    /// <summary>The next consumer that has credit and a match, except browsers; null if there is none.</summary>
    public QueueConsumer? First =>
        _consumers
            .Where(consumer => consumer is { HasCredit: true, State.Browses: false, Search.HasMatch: true })
            .MinBy(consumer => consumer.Rank);

    /// <inheritdoc cref="BacklogScanner.NextDueMs"/>
    public long NextDueMs() => _scanner.NextDueMs();

    /// <summary>Runs a scan step, and returns the consumers that must be cancelled because their selectors are too costly.</summary>
    public List<QueueConsumer> Scan()
    {
        FollowResumedGroups();
        if (_window.Cursors.Count > 0)
            _scanner.Step();
        _scanner.TrimExcess();
        _memory.Set(_scanner.SizeBytes + (_groups?.SizeBytes ?? 0));
        return _consumers.FindAll(consumer => consumer.Search!.IsTooCostly);
    }

    /// <summary>Assigns cursors to a channel's consumers when the channel starts a new epoch.</summary>
    /// <param name="claimed">The groups that a former leader has assigned to the channel.</param>
    public void Attach(AttachedChannel channel, List<QueueUpdate.OwnedGroup> claimed)
    {
        if (claimed.Count > 0 && _failpoints.RestoresGroups)
        {
            UseGroups();
            claimed.ForEach(group => _groups!.Assign((uint)group.Hash, channel.Id, group.LastOffset));
            RewindAll();
        }

        foreach (var consumer in channel.Consumers.Values)
        {
            if (consumer.State.Browses || (consumer.Search is null && (consumer.State.Selector.Length > 0 || _groups is not null)))
                Open(consumer);
        }
    }

    /// <summary>Gives each consumer a cursor of its own, because the queue contains a message group.</summary>
    public void UseGroups()
    {
        if (_groups is not null)
            return;
        _groups = new();
        foreach (var consumer in _turns.All)
            Open(consumer);
    }

    /// <summary>Releases the groups of a channel that has neither consumers nor unacknowledged messages.</summary>
    public void ReleaseGroups(AttachedChannel channel)
    {
        if (_groups?.Release(channel.Id) == true && _failpoints.RewindsForReleasedGroups)
            RewindAll();
        _groups = _turns.Count == 0 && _groups?.SizeBytes == 0 ? null : _groups;
    }

    public void Remove(QueueConsumer consumer)
    {
        if (consumer.Search is not { } search)
            return;
        Invariant.Check(search.ConsumerCount > 0);
        _consumers.Remove(consumer);
        consumer.Search = null;
        if (--search.ConsumerCount > 0)
            return;
        var idle = _scanner.Searches.FindAll(other => other.ConsumerCount == 0);
        if (!search.IsShared || search.Selector is { CorrelationId: not null } or { Text.Length: > IdleSelectorLengthMax })
            Close(search);
        else if (idle.Count > IdleSearchesMax)
            Close(idle[0]);
    }

    public void Close() => _memory.Set(0);

    /// <summary>Returns whether a consumer has credit, and its cursor may still find a match.</summary>
    public bool MayDeliverTo(QueueConsumer consumer) =>
        IsServed(consumer) && consumer.Sent.Count < consumer.Limit.Count && !IsExhausted(consumer.Search!);

    /// <summary>
    /// Assigns matching messages to consumers round-robin, up to the count and byte limits. Fills <c>chosen</c> in ascending offset order.
    /// </summary>
    public void Choose(List<PendingDelivery> chosen, int countMax, int bytesMax)
    {
        FollowResumedGroups();
        if (_window.Cursors.FirstRequeued is not null)
            return;
        var line = new PriorityQueue<(QueueConsumer Consumer, long LastOffset), (long, long)>();
        var (offsets, batches) = (new HashSet<long>(), new HashSet<SourceBatch>());
        foreach (var consumer in _consumers.Where(IsServed))
            Line(consumer, lastOffset: -1);
        while (chosen.Count < countMax && bytesMax > 0 && line.TryDequeue(out var turn, out _))
        {
            var search = turn.Consumer.Search!;
            search.DiscardStaleMatches();
            if (search.Cursor.FirstMatch is not { } match || match.Offset < turn.LastOffset || offsets.Contains(match.Offset))
                continue;
            if (search.LookAhead is not null || TryDeliver(turn.Consumer, match) is not { } delivery)
                continue;
            chosen.Add(delivery);
            offsets.Add(match.Offset);
            bytesMax -= match.Facts.SizeBytes + (batches.Add(match.Batch) ? match.Batch.SizeBytes : 0);
            _turns.EndTurn(turn.Consumer);
            _turns.Correct(turn.Consumer, 1, match.Facts.SizeBytes);
            Line(turn.Consumer, match.Offset);
        }

        chosen.Sort((a, b) => a.Record.Offset.CompareTo(b.Record.Offset));
        if (_groups is not { IsOverfull: true })
            return;
        _groups.Trim(_window.IsPending);
        RewindAll();

        void Line(QueueConsumer consumer, long lastOffset)
        {
            if (consumer.HasCredit)
                line.Enqueue((consumer, lastOffset), consumer.Rank);
        }
    }

    private bool IsServed(QueueConsumer consumer) =>
        consumer.State.Browses
        || (
            _turns.IsActive(consumer)
            && !_window.Settings.IsHeld
            && !_window.Consumers.Prepared.HasOrphanedGroup(AttachedChannel.IsConsuming)
        );

    private bool IsExhausted(QueueSearch search) =>
        search.Cursor.Position >= _window.Cursors.EndOffset
        && _window.Cursors.FirstRequeued is null
        && search is { HasMatch: false, Browser: null or { IsPassComplete: false } };

    private PendingDelivery? TryDeliver(QueueConsumer consumer, OpenRecord match)
    {
        var search = consumer.Search!;
        if (search.Browser is { } order)
        {
            search.Cursor.Skip();
            return PendingDelivery.Of(_window.Find(match.Offset) ?? match, consumer.Channel, consumer, _window) with
            {
                Record = match,
                Bookmark = order.BookmarkAfter(match),
            };
        }

        if (match.Facts.GroupHash != 0 && _groups is null)
        {
            UseGroups();
            return null;
        }

        Invariant.Check(_groups?.IsOpenTo(consumer.Channel.Id, match.Facts.GroupHash) != false);
        if (!_window.Consumers.TryReserve(match))
            return null;
        var delivery = PendingDelivery.Of(search.Cursor.Select(), consumer.Channel, consumer, _window);
        search.Cursor.Skip();
        _window.Consumers.Deliver(delivery.Record, consumer.Channel);
        _suspects.OnDelivered(delivery.Record, consumer.Channel);
        if (match.Facts.GroupHash != 0)
            _groups!.Assign(match.Facts.GroupHash, consumer.Channel.Id, match.Offset);
        return delivery;
    }

    private void Open(QueueConsumer consumer)
    {
        Remove(consumer);
        var state = consumer.State;
        consumer.Search =
            state.Browses || _groups is not null
                ? null
                : _scanner.Searches.Find(search => search.IsShared && search.Selector?.Text == state.Selector && search.User == state.User);
        if (consumer.Search is null)
        {
            var cursor = _window.Cursors.Open(selects: !state.Browses);
            consumer.Search = new(cursor, MessageSelector.Parse(state.Selector), state.User)
            {
                Browser = state.Browses ? new(cursor, _window.Cursors, state.Bookmark) : null,
                Membership =
                    state.Browses || _groups is null
                        ? null
                        : hash => _groups.IsOpenTo(consumer.Channel.Id, hash) && !_window.Cursors.IsDelayed(hash),
            };
            _scanner.Searches.Add(consumer.Search);
        }

        consumer.Search.ConsumerCount++;
        consumer.Turn.List?.Remove(consumer.Turn);
        _consumers.Add(consumer);
    }

    private void Close(QueueSearch search)
    {
        Invariant.Check(search.ConsumerCount == 0);
        _scanner.Searches.Remove(search);
        _window.Cursors.Close(search.Cursor);
    }

    private void RewindAll()
    {
        foreach (var search in _scanner.Searches.Where(search => search.Membership is not null))
            search.Cursor.Rewind(0);
    }

    private void FollowResumedGroups()
    {
        if (_resumedGroupCount != _window.Cursors.ResumedGroupCount)
            RewindAll();
        _resumedGroupCount = _window.Cursors.ResumedGroupCount;
    }
}
