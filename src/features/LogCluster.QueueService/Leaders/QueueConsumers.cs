using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// The channels that are attached to one partition of a queue, with their consumers and credit. It turns their updates into commands for
/// the <see cref="DeliveryWindow"/>, which alone knows who holds a message, and turns deliveries into reports. Not thread-safe.
/// <para>
/// All channel state here is soft state. When messages between them may have been lost, the channel begins a new epoch. It lists its
/// consumers, the messages that its client holds, and the settlements that are not stored yet. Any other message that was sent to it was
/// lost in transit, and is requeued.
/// </para>
/// <para>
/// Invariant: only an attached channel, its consumers or a prepared transaction hold messages.
/// </para>
/// </summary>
internal sealed class QueueConsumers(AmqpQueue queue, IQueueStore store, AmqpContext node)
{
    /// <summary>How long a channel keeps its unacknowledged messages after its link breaks.</summary>
    private const int GracePeriodMs = 10_000;

    private const int RereadAfterMs = 1_000;
    private const int ReservationCheckMs = 1_000;

    /// <summary>How long basic.get waits for a download before it fails.</summary>
    private const int DownloadTimeoutMs = 5_000;

    private static int DeliveriesPerTurn => Knob.Of(1_024);

    private static int DeliveryTurnBytes => Knob.Of(512 << 10);

    private readonly ConsumerScheduler _turns = new(new QueueArguments(queue.Arguments).HasSingleActiveConsumer);
    private readonly Dictionary<Uuid, AttachedChannel> _channels = [];
    private readonly Dictionary<AttachedChannel, long> _graceEndsMs = [];
    private readonly List<QueueConsumer> _withReserved = [];

    /// <summary>The deliveries assigned by the window whose message content has not been read yet.</summary>
    private readonly List<PendingDelivery> _unread = [];

    /// <summary>The cursor-based consumers; null until the queue has a selector, a browser or a message group.</summary>
    private CursorConsumers? _cursors;
    private long _rereadAtMs = long.MinValue;

    /// <summary>Whether the last read is waiting for a download, whose completion ends the backoff.</summary>
    private bool _rereadsAfterDownload;
    private long _downloadDeadlineMs = long.MaxValue;

    /// <summary>A lower bound on every consumer's <see cref="PrefetchSlots.SinceMs"/>. <see cref="ReserveExpired"/> raises it.</summary>
    private long _roomSinceMs = long.MaxValue;

    public int ConsumerCount => _turns.Count;

    public bool HasCursors => _cursors is not null;

    /// <summary>The monotonic time when <see cref="Scan"/> is next due, which may be in the past.</summary>
    public long ScanDueMs => _cursors is null ? long.MaxValue : store.Drive(_ => _cursors.NextDueMs());

    /// <summary>Whether the last dispatch had credit for a message whose delivery mark was not stored yet.</summary>
    public bool WaitsForMark { get; private set; }

    public ChannelReports Reports { get; } = new(store);

    public QueueMeter Meter { get; } = new(store, node);

    /// <summary>The channels with settlements that no state write includes yet.</summary>
    public HashSet<AttachedChannel> Unstored { get; } = [];

    /// <summary>A predicate that tests whether a node hosts one of the channels.</summary>
    public Func<NodeId, bool> HasChannelOn => field ??= peer => _channels.Values.Any(channel => channel.Node == peer);

    private SuspectIsolation Suspects => field ??= new(_turns, node);

    /// <summary>Applies a channel's update. Returns false if its epoch is stale.</summary>
    public bool TryUpdate(NodeId from, QueueUpdate update)
    {
        var channel = _channels.GetValueOrDefault(update.LeaderSession);
        if (update.State is { } state && update.Epoch > (channel?.Epoch ?? 0))
        {
            _channels[update.LeaderSession] = channel ??= new(update.LeaderSession, from);
            BeginEpoch(channel, update, state);
        }
        else if (update.Epoch != channel?.Epoch)
        {
            Reports.To(new(update.LeaderSession, from) { Epoch = update.Epoch }).IsLost = true;
            return false;
        }

        if (update.State is not null)
            _graceEndsMs.Remove(channel);
        if (update.Settled.Count > 0)
        {
            foreach (var settled in update.Settled)
            {
                if (!settled.Annotations.IsEmpty && channel.IsNew(settled) && store.IsSame(settled.Offset, settled.LeaderEpoch))
                    Annotate(settled);
            }

            var outcomes = update.Settled.Where(one => channel.IsNew(one) && store.IsSame(one.Offset, one.LeaderEpoch));
            Settle(channel, outcomes.Select(one => (one.Offset, (Settlement)(one.Loss != 0 ? one.Loss : one.Outcome))));
            Unstored.Add(channel);
        }

        // After a break, an earlier update may be missing.
        if (!_graceEndsMs.ContainsKey(channel))
            channel.Serial = update.Serial;
        foreach (var credit in update.Credits)
        {
            if (!channel.Consumers.TryGetValue(credit.Consumer, out var consumer))
                continue;
            consumer.Limit = (credit.CountMax, credit.BytesMax);
            consumer.ReservedMax = credit.ReservedMax;
            TrackRoom(consumer);
            if (consumer.HasCredit)
                _turns.Line(consumer);
        }

        if (update.IsLast)
            Drop(channel);
        else if (channel is { Consumers.Count: 0, Unacknowledged.Count: 0 })
            WithCursors(cursors => cursors.ReleaseGroups(channel));
        return true;
    }

    /// <summary>Advances the cursors by one short step.</summary>
    public void Scan()
    {
        foreach (var consumer in store.Drive(_ => _cursors!.Scan()))
        {
            consumer.Channel.Consumers.Remove(consumer.Id);
            Remove(consumer);
            Reports.To(consumer.Channel).Refused.Add(consumer.Id);
        }
    }

    /// <summary>Delivers the next batch of messages to consumers. Returns false if no work remains.</summary>
    public bool Dispatch()
    {
        var hasMore = store.Drive(Choose);
        var hasChosen = _unread.Count > 0;
        ReadAndReport();
        return hasMore || hasChosen;
    }

    /// <summary>Updates the window's count of ready messages that fit into prefetches. Call it before checking the queue length.</summary>
    public void Reserve(DeliveryWindow window) =>
        window.Consumers.ReservedCount = window.Settings is { Length: not null, IsHeld: false }
            ? _turns.CountReserved(window.ReadyCount)
            : 0;

    /// <summary>
    /// Reserves expired head messages for consumers that had prefetch capacity in time, and expires the rest. Returns true if any existed.
    /// </summary>
    public bool ExpireUnreserved(DeliveryWindow window)
    {
        foreach (var consumer in _withReserved)
        {
            consumer.Reserved!.Trim(window, window.Settings.IsHeld ? 0 : consumer.ReservedMax - consumer.Sent.Count);
            if (consumer.Reserved.Count == 0)
                consumer.Reserved = null;
        }

        _withReserved.RemoveAll(consumer => consumer.Reserved is null);
        if (window.NextExpiryMs == long.MaxValue)
            return false;
        var head = window.AdvanceHead();
        foreach (var consumer in _turns.Active)
        {
            if (window.Settings.IsHeld)
                consumer.Room.Resize(0, node.Clock.DeliveryMs);
            else
                TrackRoom(consumer);
        }

        ReserveExpired(window);
        return window.AdvanceHead() != head;
    }

    /// <summary>Tries to respond to basic.get. The outcome indicates whether and when the caller must retry.</summary>
    public GetOutcome TryGet(QueueUpdate request)
    {
        var outcome = TryAnswer(request);
        _downloadDeadlineMs =
            outcome == GetOutcome.WaitsForDownload ? Math.Min(_downloadDeadlineMs, node.MonotonicMs + DownloadTimeoutMs) : long.MaxValue;
        return outcome;
    }

    private GetOutcome TryAnswer(QueueUpdate request)
    {
        if (!_channels.TryGetValue(request.LeaderSession, out var channel) || channel.Epoch != request.Epoch)
            return GetOutcome.Answered;
        var outcome = store.Drive(window => request.Drains ? CheckDrained(window, channel) : ChooseOne(window, channel));
        if (outcome != GetOutcome.Answered)
            return outcome;
        var hasChosen = _unread.Count > 0;
        // The count must be in the report that has the message.
        channel.Open = default;
        var report = Reports.To(channel);
        channel.GetsWithoutAck = request.NoAck;
        ReadAndReport();
        if (hasChosen && report.Deliveries.Count == 0 && node.MonotonicMs >= _rereadAtMs)
            return GetOutcome.MustReadOn;
        if (report.Deliveries.Count == 0 && (store.IsLoading || _rereadsAfterDownload) && node.MonotonicMs < _downloadDeadlineMs)
            return GetOutcome.WaitsForDownload;
        report.ReadyCount = store.Drive(store.CountReady);
        var isStarved = !request.Drains && report is { Deliveries: [], ReadyCount: > 0 } && store.HasRemotePart;
        report.IsUnreadable = isStarved && store.Drive(window => !window.Settings.IsHeld);
        return GetOutcome.Answered;
    }

    public SurveyResult.LeaderFacts Describe(int partition)
    {
        var facts = Meter.Describe();
        facts.Queue = queue.Id;
        facts.Partition = partition;
        (facts.Consumers, facts.IsFull) = (ConsumerCount, store.IsFull);
        WithCursors(cursors => facts.HasOnlyUnmatched = cursors.HasOnlyUnmatched);
        if (_turns.SingleActive is { } active)
            (facts.ActiveLeaderSession, facts.ActiveConsumer) = (active.Channel.Id, active.Id);
        var reservedCount =
            _withReserved.Sum(consumer => consumer.Reserved!.Count) + store.Drive(window => window.Consumers.Prepared.Count);
        Invariant.Check(facts.Unacknowledged == reservedCount + _channels.Values.Sum(channel => channel.Unacknowledged.Count));
        return facts;
    }

    public void OnStored(AttachedChannel channel, long serial) => Reports.To(channel).StoredSerial = serial;

    /// <inheritdoc cref="ILinkReceiver.OnBreak"/>
    public void OnBreak(NodeId peer, bool isGone)
    {
        foreach (var channel in _channels.Values.Where(channel => channel.Node == peer).ToList())
        {
            if (isGone)
                Drop(channel);
            else
                _graceEndsMs.TryAdd(channel, node.MonotonicMs + GracePeriodMs);
        }
    }

    /// <summary>Removes the channels that did not reconnect within the grace period after a link failure.</summary>
    public void EndGracePeriods()
    {
        if (_graceEndsMs.Count == 0)
            return;
        foreach (var (channel, _) in _graceEndsMs.Where(grace => grace.Value <= node.MonotonicMs).ToList())
            Drop(channel);
    }

    /// <summary>Returns the monotonic time of the next timer-driven work.</summary>
    public long NextDueMs() =>
        Math.Min(
            Math.Min(Suspects.DueMs, Math.Min(IfAhead(_rereadAtMs), IfAhead(_downloadDeadlineMs))),
            Math.Min(
                _graceEndsMs.Count > 0 ? _graceEndsMs.Values.Min() : long.MaxValue,
                _withReserved.Count > 0 ? node.MonotonicMs + ReservationCheckMs : long.MaxValue
            )
        );

    /// <summary>Notifies all channels that this leader is stopping.</summary>
    public void Close()
    {
        _cursors?.Close();
        foreach (var channel in _channels.Values)
        {
            channel.Open = default;
            Reports.To(channel).IsLost = true;
        }
    }

    private void TrackRoom(QueueConsumer consumer)
    {
        if (!_turns.IsActive(consumer))
            return;
        consumer.Room.Resize(consumer.FreeSlotCount, node.Clock.DeliveryMs);
        _roomSinceMs = Math.Min(_roomSinceMs, consumer.Room.SinceMs);
    }

    /// <summary>Reserves expired head messages for consumers that had prefetch capacity before the messages expired.</summary>
    private void ReserveExpired(DeliveryWindow window)
    {
        for (var i = 0; i < DeliveriesPerTurn; i++)
        {
            window.Consumers.RoomSinceMs = _roomSinceMs = _turns.Active.Min(one => (long?)one.Room.SinceMs) ?? long.MaxValue;
            if (window.AdvanceHead() is not { } record || !window.IsExpired(record))
                return;
            WaitsForMark = !window.Consumers.TryReserve(record);
            if (WaitsForMark)
                return;
            var consumer = _turns
                .Active.Where(one => !window.IsExpired(record, one.Room.SinceMs))
                .MaxBy(one => (one.Priority, -(one.Reserved?.Count ?? 0)))!;
            if (consumer.Reserved is null)
                _withReserved.Add(consumer);
            (consumer.Reserved ??= new()).Add(window, record, consumer.Room.Reserve());
        }
    }

    private void Remove(QueueConsumer consumer)
    {
        _turns.Remove(consumer);
        WithCursors(cursors => cursors.Remove(consumer));
        if (consumer.Reserved is not { } reserved)
            return;
        _withReserved.Remove(consumer);
        _ = store.Drive(window =>
        {
            reserved.Trim(window, countMax: 0);
            return true;
        });
    }

    private void WithCursors(Action<CursorConsumers> action) =>
        _ =
            _cursors is not null
            && store.Drive(_ =>
            {
                action(_cursors);
                return true;
            });

    private long IfAhead(long monotonicMs) => monotonicMs > node.MonotonicMs ? monotonicMs : long.MaxValue;

    private void BeginEpoch(AttachedChannel channel, QueueUpdate update, QueueUpdate.LeaderSessionState state)
    {
        var claimedGroups = channel.Epoch == 0 ? state.Groups : [];
        (channel.Epoch, channel.IsLink) = (update.Epoch, state.IsLink);
        channel.Open = default;
        var held = state.Held.Where(one => store.IsSame(one.Offset, one.LeaderEpoch)).Select(one => one.Offset).ToList();
        var lost = channel.Unacknowledged.Except(held.Concat(update.Settled.Where(channel.IsNew).Select(one => one.Offset))).ToList();
        // With several consumers on the channel, it is unknown whose deliveries were lost.
        if (channel.Consumers.Count == 1)
        {
            var room = channel.Consumers.Values.First().Room;
            room.Restore(lost.Count);
            _roomSinceMs = Math.Min(_roomSinceMs, room.SinceMs);
            _ = store.Drive(window => window.Consumers.RoomSinceMs = _roomSinceMs);
        }

        Settle(channel, lost.Select(offset => (offset, Settlement.Unseen)));
        _ = store.Drive(window =>
        {
            held.ForEach(offset => window.Consumers.Claim(offset, channel));
            return true;
        });

        foreach (var id in channel.Consumers.Keys.Except(state.Consumers.Select(listed => listed.Id)).ToList())
        {
            channel.Consumers.Remove(id, out var gone);
            Remove(gone!);
        }

        // Even an empty report confirms the epoch.
        var report = Reports.To(channel);
        foreach (var listed in state.Consumers)
        {
            if (channel.Consumers.TryGetValue(listed.Id, out var consumer))
            {
                // Its room stays until its next credit says otherwise, or a length limit would strike in between.
                consumer.ReservedMax -= consumer.Sent.Count;
                consumer.Limit = consumer.Sent = default;
                consumer.State = listed;
                continue;
            }

            consumer = new(listed, channel);
            if (listed.Browses || _turns.TryAdd(consumer))
                channel.Consumers.Add(listed.Id, consumer);
            else
                report.Refused.Add(listed.Id);
        }

        if (claimedGroups.Count > 0 || state.Consumers.Exists(listed => listed.Browses || listed.Selector.Length > 0))
            _cursors ??= store.Drive(window => new CursorConsumers(window, store, _turns, Suspects, node));
        WithCursors(cursors => cursors.Attach(channel, claimedGroups));
    }

    private void Settle(AttachedChannel channel, IEnumerable<(long Offset, Settlement Outcome)> outcomes) =>
        Meter.Add(QueueEvent.Ack, store.Drive(window => window.Consumers.Settle(channel, outcomes)));

    private void Drop(AttachedChannel channel)
    {
        _channels.Remove(channel.Id);
        _graceEndsMs.Remove(channel);
        foreach (var consumer in channel.Consumers.Values)
            Remove(consumer);
        channel.Consumers.Clear();
        if (node.Failpoints.RequeuesForLostNodes)
            _ = store.Drive(window => window.Consumers.Abandon(channel));
        else
            Settle(channel, [.. channel.Unacknowledged.Order().Select(offset => (offset, Settlement.Accepted))]);
        Invariant.Check(channel.Unacknowledged.Count == 0);
        WithCursors(cursors => cursors.ReleaseGroups(channel));
        Reports.To(channel).IsLost = true;
    }

    /// <summary>Assigns the next messages to consumers, round-robin. Returns true if the log has more for them.</summary>
    private bool Choose(DeliveryWindow window)
    {
        WaitsForMark = false;
        FollowDownload();
        Suspects.Resume();
        window.Consumers.Exist = ConsumerCount > 0;
        window.Consumers.RoomSinceMs = _roomSinceMs;
        for (var i = 0; i < _withReserved.Count && MayDeliver(window); i++)
        {
            if (ChooseReserved(window, _withReserved[i]))
                return true;
        }

        // Consumers with and without cursors alternate in rounds that are small relative to the backlog.
        var countMax = DeliveriesPerTurn;
        if (_cursors is not null && _turns.First is { } plain && _cursors.First is { } selective)
        {
            countMax = (int)Math.Clamp(window.ReadyCount / (4 * ConsumerCount), 1, countMax);
            if (plain.Rank.CompareTo(selective.Rank) < 0 && (ChooseFromHead(window, countMax) || _unread.Count > 0))
                return true;
        }

        if (node.MonotonicMs >= _rereadAtMs)
            _cursors?.Choose(_unread, countMax, DeliveryTurnBytes);
        return _unread.Count > 0 || ChooseFromHead(window, countMax);
    }

    /// <summary>Assigns messages to the consumers without a cursor. Returns true if the log has more for them.</summary>
    private bool ChooseFromHead(DeliveryWindow window, int countMax)
    {
        var (count, bytes) = MayDeliver(window) ? _turns.Demand(countMax, DeliveryTurnBytes) : default;
        var hasMore = count > 0 && store.Fill(window, new(count, IsForHolder: true));
        if (count == 0 && _turns.HasLine && MayDeliver(window) && window.ReadyCount > 0)
            _turns.PassAll();
        // One read serves ascending offsets, and takes whole batches.
        var (last, batchBytes) = ((OpenRecord?)null, 0L);
        while (_unread.Count < count && bytes > 0 && window.AdvanceHead() is { } record)
        {
            batchBytes += record.Batch == last?.Batch ? 0 : record.Batch.SizeBytes;
            if (last is not null && (record.Offset < last.Offset || (record.Batch != last.Batch && batchBytes > DeliveryTurnBytes)))
                break;
            if (record.Facts.GroupHash != 0)
            {
                (_cursors ??= new(window, store, _turns, Suspects, node)).UseGroups();
                return true;
            }

            WaitsForMark = !window.Consumers.TryReserve(record);
            if (WaitsForMark || _turns.Next(record.Facts.SizeBytes) is not { } consumer)
                break;
            var isTooLate = window.IsExpired(record, consumer.Room.SinceMs);
            if (isTooLate || consumer.Reserved?.First(window)?.Record.Offset < record.Offset)
            {
                _turns.Correct(consumer, -1, -record.Facts.SizeBytes);
                if (isTooLate)
                    ReserveExpired(window);
                return true;
            }

            consumer.Room.Use();
            Deliver(window, record, consumer.Channel, consumer);
            (last, bytes) = (record, bytes - record.Facts.SizeBytes);
        }

        if (_unread.Count == 0 && !WaitsForMark && !hasMore)
            window.Consumers.IsWaiting = count > 0;
        return hasMore && !WaitsForMark;
    }

    /// <summary>Assigns a consumer its reserved messages, unless an earlier message was requeued. Returns true if it got any.</summary>
    private bool ChooseReserved(DeliveryWindow window, QueueConsumer consumer)
    {
        var (last, batchBytes) = ((OpenRecord?)null, 0L);
        while (consumer.HasCredit && _unread.Count < DeliveriesPerTurn && consumer.Reserved!.First(window) is var (record, roomSinceMs))
        {
            batchBytes += record.Batch == last?.Batch ? 0 : record.Batch.SizeBytes;
            if (
                window.AdvanceHead()?.Offset < record.Offset
                || (last is not null && record.Batch != last.Batch && batchBytes > DeliveryTurnBytes)
            )
                break;
            _turns.Correct(consumer, 1, record.Facts.SizeBytes);
            consumer.Room.UseReserved(roomSinceMs);
            _unread.Add(new(record, consumer.Channel, consumer, window.Consumers.IsRedelivery(record)));
            window.Consumers.Transfer(record, consumer.Channel);
            last = record;
        }

        return last is not null;
    }

    private GetOutcome ChooseOne(DeliveryWindow window, AttachedChannel channel)
    {
        FollowDownload();
        if (!MayDeliver(window))
            return GetOutcome.Answered;
        var hasMore = store.Fill(window, new(Count: 1, IsForHolder: true));
        if (window.AdvanceHead() is not { } record)
            return hasMore ? GetOutcome.MustReadOn : GetOutcome.Answered;
        if (!window.Consumers.TryReserve(record))
            return GetOutcome.WaitsForMark;
        if (window.IsExpired(record))
        {
            ReserveExpired(window);
            return GetOutcome.MustReadOn;
        }

        Deliver(window, record, channel, consumer: null);
        return GetOutcome.Answered;
    }

    /// <summary>Checks whether a drain is complete: no remaining message can be delivered within the channel's credit.</summary>
    private GetOutcome CheckDrained(DeliveryWindow window, AttachedChannel channel)
    {
        if (channel.Consumers.Values.FirstOrDefault() is { Search: not null } searching)
            return _cursors!.MayDeliverTo(searching) ? GetOutcome.WaitsForDelivery : GetOutcome.Answered;
        if (
            !MayDeliver(window)
            || !channel.Consumers.Values.Any(consumer => _turns.IsActive(consumer) && consumer.Sent.Count < consumer.Limit.Count)
        )
            return GetOutcome.Answered;
        var hasMore = store.Fill(window, new(Count: 1, IsForHolder: true));
        return window.AdvanceHead() is not null ? GetOutcome.WaitsForDelivery
            : hasMore ? GetOutcome.MustReadOn
            : GetOutcome.Answered;
    }

    /// <summary>Stores a consumer's annotations, unless they would take more than a quarter of the free queue memory.</summary>
    public void Annotate(QueueUpdate.SettledMessage settled) =>
        store.Drive(window =>
        {
            var fits = 4 * window.Annotations.SizeBytes < node.Budgets.Queues.ShareOf(window.Settings.Payer).FreeBytes;
            if (fits)
                window.Annotations[settled.Offset] = ConsumerAnnotations.Merge(window.Annotations[settled.Offset], settled.Annotations);
            else
                node.Metrics?.DroppedAnnotations.Add(1);
            return fits;
        });

    private void FollowDownload()
    {
        if (_rereadsAfterDownload && !store.IsLoading)
            (_rereadAtMs, _rereadsAfterDownload) = (long.MinValue, false);
    }

    private bool MayDeliver(DeliveryWindow window) => !window.Settings.IsHeld && node.MonotonicMs >= _rereadAtMs;

    private void Deliver(DeliveryWindow window, OpenRecord record, AttachedChannel channel, QueueConsumer? consumer)
    {
        _unread.Add(PendingDelivery.Of(record, channel, consumer, window));
        window.Consumers.Deliver(record, channel);
        Suspects.OnDelivered(record, channel);
    }

    /// <summary>
    /// Reads the assigned messages outside the window's lock and reports them. Unreadable messages are discarded or requeued, and their
    /// credit is refunded.
    /// </summary>
    private void ReadAndReport()
    {
        if (_unread.Count == 0)
            return;
        var messages = store.Read(_unread.ConvertAll(delivery => delivery.Record));
        if (messages.Count == 0)
            (_rereadAtMs, _rereadsAfterDownload) = (node.MonotonicMs + RereadAfterMs, store.IsLoading);
        for (var i = 0; i < _unread.Count; i++)
        {
            var (record, channel, consumer, _) = _unread[i];
            var message = i < messages.Count && messages[i] is { } found ? _unread[i].Complete(found, node.Budgets.Bodies) : null;
            if (message is not null)
                Report(_unread[i], message);
            else if (_unread[i].Bookmark is null)
                Settle(channel, [(record.Offset, i < messages.Count ? Settlement.Missing : Settlement.Unseen)]);
            else if (i >= messages.Count)
                Rewind(consumer!, record.Offset);
            if (consumer is not null)
                _turns.Correct(consumer, message is null ? -1 : 0, (message?.Content.Length ?? 0) - record.Facts.SizeBytes);
        }

        _unread.Clear();
    }

    private void Rewind(QueueConsumer browser, long offset) => WithCursors(_ => browser.Search!.Cursor.Rewind(offset));

    private void Report(in PendingDelivery delivery, QueueReport.DeliveredMessage message)
    {
        Meter.OnDelivered(delivery);
        Reports.Add(delivery.Channel, message);
    }
}

/// <summary>The result of an attempt to respond to basic.get.</summary>
internal enum GetOutcome
{
    Answered,

    /// <summary>Only dead or lost messages were found so far, so the caller must retry.</summary>
    MustReadOn,

    /// <summary>The delivery mark is not stored yet. The store wakes the leader when it is.</summary>
    WaitsForMark,

    /// <summary>The next message is being downloaded. The store wakes the leader when it arrives.</summary>
    WaitsForDownload,

    /// <summary>A drain waits until the available messages are delivered. New credit or the store wakes the leader.</summary>
    WaitsForDelivery,
}
