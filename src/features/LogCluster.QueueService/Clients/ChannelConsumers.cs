using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Manages the consumers, prefetch limits, delivery tags and settlements of one channel.
/// <para>
/// Each leader gets credit for a consumer's whole free prefetch. Several leaders may share that capacity, under a global prefetch or for a
/// partitioned topic. Excess deliveries are buffered here in arrival order, so no leader starves. After a short time they are requeued for
/// other consumers. Their leaders keep their order, and each in turn gets the next free capacity exclusively.
/// </para>
/// </summary>
internal sealed class ChannelConsumers(IConsumerChannel channel, ClientSession session)
{
    /// <summary>The message credit of a consumer without a prefetch limit. Byte credit still limits it.</summary>
    private const int UnlimitedRoom = 1 << 16;

    /// <summary>
    /// The number of messages exempt from a length limit for a busy consumer without prefetch. RabbitMQ sends the same number in advance.
    /// </summary>
    private const int UnlimitedReserve = 200;

    private const int EarlyMsMax = 500;

    /// <summary>How long one leader gets credit exclusively. The time is limited because its queue may be empty by now.</summary>
    private const int OfferMs = 100;

    /// <summary>The interval at which consumers check for new partitions, for queues over existing Kafka topics.</summary>
    private const int PartitionCheckMs = 5_000;

    private static int CreditBytesMax => Knob.Of(512 << 10);

    private readonly Dictionary<string, ChannelConsumer> _byTag = new(StringComparer.Ordinal);

    /// <summary>The leader sessions by queue id. Each list is indexed by partition.</summary>
    private readonly Dictionary<Uuid, List<LeaderSession>> _leaderSessions = [];

    private readonly HashSet<LeaderSession> _touched = [];
    private readonly HashSet<ChannelConsumer> _needCredit = [];
    private readonly List<Arrival> _arrivals = [];

    /// <summary>The feeds whose buffered deliveries were requeued, in arrival order.</summary>
    private readonly List<Feed> _passedOver = [];
    private (Feed? Feed, long EndMs) _offer;

    /// <summary>The buffered delivery bytes currently charged to the session's <see cref="OutboundLimiter"/>.</summary>
    private long _countedBytes;
    private int _lastConsumerId;

    /// <summary>The acknowledgement timeout that was configured when the channel opened.</summary>
    private readonly long _defaultTimeoutMs = Math.Min(session.Node.Config.AmqpConsumerTimeoutMs, QueueArguments.DurationMsMax);

    private ulong _lastTag;
    private int _prefetch;
    private int _globalPrefetch;
    private uint? _credit;
    private long _partitionCheckAtMs = long.MaxValue;

    /// <summary>The no-ack flag of the pending basic.get; null if none is pending.</summary>
    private bool? _getNoAck;

    public UnsettledDeliveries Unsettled { get; } = new();

    /// <summary>The monotonic time of the next timer-driven flush.</summary>
    public long DueMs =>
        Math.Min(
            Math.Min(
                Math.Min(_partitionCheckAtMs, Unsettled.TimeoutCheckAtMs),
                _arrivals is [var first, ..] ? first.AtMs + EarlyMsMax : long.MaxValue
            ),
            _needCredit.Count > 0 && session.ThrottledUntilMs > Node.MonotonicMs ? session.ThrottledUntilMs : long.MaxValue
        );

    /// <summary>Whether work is waiting for a leader, a deadline or output buffer space.</summary>
    public bool HasWork => _touched.Count > 0 || _needCredit.Count > 0 || DueMs != long.MaxValue;

    /// <summary>
    /// The background part of <see cref="CloseAfterTransactionsAsync"/>. The owner must continue calling <c>Flush</c> until this task
    /// completes.
    /// </summary>
    public Task DeferredClose { get; private set; } = Task.CompletedTask;

    public IEnumerable<ChannelConsumer> All => _byTag.Values;

    /// <summary>The prefetch count for new consumers.</summary>
    public int Prefetch => _prefetch;

    /// <summary>Whether the pending basic.get has the no-ack flag.</summary>
    public bool GetsWithoutAck => _getNoAck == true;

    /// <summary>The number of further deliveries that a link accepts; null for a channel, which has a prefetch limit instead.</summary>
    public uint? Credit
    {
        get => _credit;
        set
        {
            _credit = value;
            _needCredit.UnionWith(_byTag.Values);
        }
    }

    private AmqpContext Node => session.Node;

    /// <inheritdoc cref="IConsumerChannel.IsOutputFull"/>
    public bool IsOutputFull => channel.IsOutputFull;

    public bool Has(string tag) => _byTag.ContainsKey(tag);

    /// <summary>
    /// Sets the prefetch count. As in RabbitMQ, a per-consumer limit applies to later consumers and clears the channel-wide limit.
    /// </summary>
    public void SetPrefetch(int count, bool isGlobal)
    {
        _globalPrefetch = isGlobal ? count : 0;
        _prefetch = isGlobal ? _prefetch : count;
        _needCredit.UnionWith(_byTag.Values);
    }

    /// <summary>Adds a consumer with a tag that is not in use. The caller must respond in the same turn.</summary>
    public async Task ConsumeAsync(string queueName, ConsumeRequest request)
    {
        var (queue, tag) = (session.Readable(queueName), request.Tag);
        ChannelConsumer.Check(queue, request, queue.PartitionCount(Node.Image));
        var consumer = new ChannelConsumer(++_lastConsumerId, queue, request, _prefetch);
        session.CountObjects(1);
        _byTag.Add(tag, consumer);
        AddFeeds(consumer);
        await WaitForLeadersAsync(consumer);
        if (!Has(tag))
            throw consumer.Feeds[0].LeaderSession.HasEnded
                ? session.NotFound("queue", queue.Name)
                : new(ReplyCode.AccessRefused, $"{queue} in exclusive use");
        consumer.Status = ConsumerStatus.Accepted;
        _needCredit.Add(consumer);
    }

    public Task CancelAsync(string tag)
    {
        if (!_byTag.TryGetValue(tag, out var consumer))
            return Task.CompletedTask;
        Remove(consumer);
        return WaitForLeadersAsync(consumer);
    }

    /// <summary>Delivers the first message of a queue (basic.get). Returns false if the queue is empty.</summary>
    public async Task<bool> TryGetAsync(string queueName, bool noAck)
    {
        var queue = session.Readable(queueName);
        var publishes = session.PublishesTo(queue);
        if (await TryGetOnceAsync(queue, noAck))
            return true;
        await session.WaitForPublishesAsync(publishes);
        return publishes.Count > 0 && await TryGetOnceAsync(session.Readable(queueName), noAck);
    }

    private async Task<bool> TryGetOnceAsync(AmqpQueue queue, bool noAck)
    {
        await session.Waits.UntilClientMayAsync(() => Node.MonotonicMs >= session.ThrottledUntilMs);
        _getNoAck = noAck;
        var leaderSessions = LeaderSessionsOf(queue);
        var first = (int)(_lastTag % (ulong)leaderSessions.Count);
        for (var i = 0; i < leaderSessions.Count && _getNoAck is not null; i++)
        {
            var leaderSession = leaderSessions[(first + i) % leaderSessions.Count];
            leaderSession.AskForOne();
            await session.Waits.UntilAsync(() => !leaderSession.WantsOne || leaderSession.HasEnded, "the leader of a queue");
            if (leaderSession.HasEnded && _getNoAck is not null)
                throw session.NotFound("queue", queue.Name);
        }

        if (_getNoAck is not null && leaderSessions.Exists(leaderSession => leaderSession.IsUnreadable))
            throw new AmqpException(ReplyCode.InternalError, $"cannot read {queue} from its object store; retry, and run logctl health");
        return _getNoAck is null;
    }

    /// <summary>
    /// Waits until the leaders have delivered all messages that the <see cref="Credit"/> allows, including this connection's earlier
    /// publishes. A leader that times out is treated as empty, which bounds the client's wait.
    /// </summary>
    public async Task DrainAsync()
    {
        // The end of a drain tells a browser that it has seen the whole queue.
        var timeoutMs = All.Any(consumer => consumer.Browses) ? int.MaxValue : 10_000;
        var (leaderSessions, endMs) = (_leaderSessions.Values.SelectMany(ofQueue => ofQueue).ToList(), Node.MonotonicMs + timeoutMs);
        if (leaderSessions is [var first, ..])
            await session.WaitForPublishesAsync(session.PublishesTo(first.Queue));

        // The response to an earlier drain says nothing about the present credit.
        await WaitForResponsesAsync();
        if (!IsOver())
            leaderSessions.ForEach(leaderSession => leaderSession.AskForOne());
        await WaitForResponsesAsync();

        bool IsOver() => _credit == 0 || _byTag.Count == 0 || Node.MonotonicMs >= endMs;
        Task WaitForResponsesAsync() =>
            session.Waits.ForeverAsync(() => IsOver() || !leaderSessions.Exists(leaderSession => leaderSession.WantsOne));
    }

    /// <summary>Settles a delivery with the given outcome.</summary>
    /// <param name="annotations">The encoded annotations that the consumer adds to the message.</param>
    public void Settle(UnsettledDelivery delivery, Settlement outcome, ReadOnlyMemory<byte> annotations = default)
    {
        // Before RabbitMQ 4.3, each requeue by a channel is a failed attempt.
        var queue = delivery.LeaderSession.Queue;
        if (outcome == Settlement.Returned && _credit is null && !queue.Record.FollowsRabbit43)
            outcome = Settlement.Requeued;
        if (outcome == Settlement.Rejected && delivery.LeaderSession.Options.KeepsRejected)
            outcome = Settlement.Requeued;
        if (outcome == Settlement.Requeued)
            outcome = delivery.Failure;
        Unsettled.Remove(delivery);
        delivery.LeaderSession.Settle(delivery.Offset, delivery.LeaderEpoch, outcome, annotations);
        if (delivery.Consumer is not { } consumer)
            return;
        consumer.UnsettledCount--;
        Invariant.Check(consumer.UnsettledCount >= 0 && consumer.UnsettledCount <= Unsettled.PushedCount);
        _needCredit.Add(consumer);
    }

    /// <summary>Cancels all consumers, requeues all unacknowledged messages, and waits until that is stored.</summary>
    public async Task CloseAsync(Settlement requeue = Settlement.Requeued)
    {
        var leaderSessions = Leave(Unsettled.All, requeue);
        try
        {
            await WaitUntilStoredAsync(leaderSessions);
        }
        finally
        {
            leaderSessions.ForEach(leaderSession => OnDeleted(leaderSession.Queue));
        }
    }

    /// <summary>Closes the channel, but holds the messages of open transactions until those end or a consumer timeout expires.</summary>
    public Task CloseAfterTransactionsAsync()
    {
        if (Unsettled.All.All(delivery => delivery.Pending is null))
            return CloseAsync(Settlement.Returned);
        var leaderSessions = Leave(Unsettled.All.Where(delivery => delivery.Pending is null), Settlement.Returned);
        DeferredClose = CloseLaterAsync(Unsettled.All.Min(delivery => delivery.TimeoutAtMs));
        return WaitUntilStoredAsync(leaderSessions);

        async Task CloseLaterAsync(long timeoutAtMs)
        {
            await session.Waits.ForeverAsync(() => Unsettled.PushedCount == 0 || Node.MonotonicMs >= timeoutAtMs);
            await CloseAsync();
        }
    }

    private List<LeaderSession> Leave(IEnumerable<UnsettledDelivery> requeued, Settlement requeue)
    {
        _byTag.Values.ToList().ForEach(Remove);
        requeued.ToList().ForEach(delivery => Settle(delivery, requeue));
        var leaderSessions = _leaderSessions.Values.SelectMany(ofQueue => ofQueue).ToList();
        leaderSessions.ForEach(leaderSession => leaderSession.Leave());
        _partitionCheckAtMs = long.MaxValue;
        return leaderSessions;
    }

    private Task WaitUntilStoredAsync(List<LeaderSession> leaderSessions) =>
        session.Waits.UntilCleanAsync(() => leaderSessions.TrueForAll(leaderSession => leaderSession.IsStored), "the leader of a queue");

    /// <summary>Forwards the deliveries that the prefetch allows, and sends new credit and settlements to the leaders.</summary>
    public void Flush()
    {
        Unsettled.CheckTimeouts(Node.MonotonicMs);
        if (_partitionCheckAtMs <= Node.MonotonicMs)
        {
            _partitionCheckAtMs = long.MaxValue;
            _byTag.Values.ToList().ForEach(AddFeeds);
        }

        ForwardArrivals();
        while (_arrivals is [var early, ..] && Node.MonotonicMs - early.AtMs >= EarlyMsMax)
        {
            _passedOver.AddRange([
                .. _arrivals
                    .Select(arrival => arrival.Feed)
                    .Where(feed => feed.LeaderSession == early.Feed.LeaderSession)
                    .Except(_passedOver),
            ]);
            early.Feed.LeaderSession.Renew();
        }

        CountArrivals();
        GrantCredit();
        if (_touched.Count == 0)
            return;
        foreach (var leaderSession in _touched.ToList())
        {
            if (leaderSession.TryFlush())
                _touched.Remove(leaderSession);
        }
    }

    public void Touch(LeaderSession leaderSession)
    {
        if (_touched.Add(leaderSession))
            channel.Touch();
    }

    /// <inheritdoc cref="IChannel.Post"/>
    public void Post(Action action) => channel.Post(action);

    /// <summary>Resets a feed's credit and buffered deliveries when its leader session starts a new epoch.</summary>
    public void Restart(Feed feed)
    {
        feed.Forwarded = feed.Granted = default;
        foreach (var dropped in _arrivals.Where(arrival => arrival.Feed == feed))
            dropped.Content.Release();
        _arrivals.RemoveAll(arrival => arrival.Feed == feed);
        CountArrivals();
        _needCredit.Add(feed.Consumer);
    }

    public void OnReport(LeaderSession leaderSession, QueueReport report)
    {
        if (report.Deliveries.Count == 0 || channel.HasFailed)
            return;
        session.Permissions.RequireReading(leaderSession.Queue);
        if (leaderSession.Queue.StoresTopic)
        {
            foreach (var delivery in report.Deliveries)
                session.Permissions.RequireReading(leaderSession.Queue, new(delivery.Content), session.Topology);
        }

        var monotonicMs = Node.MonotonicMs;
        foreach (var message in report.Deliveries)
        {
            if (message.Consumer == 0)
                SendGot(leaderSession, message, report);
            else
                _arrivals.Add(
                    new(
                        leaderSession.Feeds[message.Consumer],
                        message,
                        report.LeaderEpoch,
                        monotonicMs,
                        new(BodyPool.Retain(message.Content))
                    )
                );
        }

        ForwardArrivals();
    }

    /// <summary>Cancels the consumers of a queue and detaches from it. The client may still settle its messages.</summary>
    public void OnDeleted(AmqpQueue queue)
    {
        if (!_leaderSessions.Remove(queue.Id, out var leaderSessions))
            return;
        leaderSessions[0].Feeds.Values.ToList().ForEach(feed => Cancel(feed.Consumer));
        leaderSessions.ForEach(leaderSession => leaderSession.End());
        session.CountObjects(-leaderSessions.Count);
    }

    /// <summary>Delivers a message with the next delivery tag.</summary>
    public void Deliver(string consumerTag, DeliveryHistory history, AmqpMessage message)
    {
        Invariant.Check(_credit is null or > 0);
        _credit--;
        channel.Deliver(consumerTag, ++_lastTag, history, message);
    }

    /// <summary>Charges deliveries to the client's quota and records them in the node's metrics.</summary>
    public void Charge(int count, long bytes)
    {
        Node.Metrics?.Delivered.Add(count);
        Node.Services.Traffic.OnFetched(bytes);
        if (Node.Services.Quotas.ChargePushed(session.Client, bytes) is > 0 and var pauseMs)
            session.ThrottledUntilMs = Math.Max(session.ThrottledUntilMs, Node.MonotonicMs + pauseMs);
    }

    private Task WaitForLeadersAsync(ChannelConsumer consumer) =>
        session.Waits.UntilAsync(() => consumer.Feeds.TrueForAll(feed => feed.LeaderSession.IsKnown), "the leader of a queue");

    private List<LeaderSession> LeaderSessionsOf(AmqpQueue queue)
    {
        var leaderSessions = _leaderSessions.GetValueOrDefault(queue.Id) ?? [];
        for (var count = queue.PartitionCount(Node.Image); leaderSessions.Count < count; )
        {
            session.CountObjects(1);
            leaderSessions.Add(new(queue, leaderSessions.Count, this, session));
            _leaderSessions[queue.Id] = leaderSessions;
        }

        return leaderSessions;
    }

    private void AddFeeds(ChannelConsumer consumer)
    {
        foreach (var leaderSession in LeaderSessionsOf(consumer.Queue).Skip(consumer.Feeds.Count))
        {
            consumer.Feeds.Add(leaderSession.Feeds[consumer.Id] = new(consumer, leaderSession));
            leaderSession.Renew();
        }

        if (consumer.Queue is { IsInMemory: false, Record.OwnsTopic: false })
            _partitionCheckAtMs = Math.Min(_partitionCheckAtMs, Node.MonotonicMs + PartitionCheckMs);
    }

    /// <summary>Cancels a consumer from the server side.</summary>
    public void Cancel(ChannelConsumer consumer)
    {
        Remove(consumer);
        if (consumer.Status != ConsumerStatus.New)
            channel.Cancel(consumer.Tag);
    }

    private void Remove(ChannelConsumer consumer)
    {
        _byTag.Remove(consumer.Tag);
        session.CountObjects(-1);
        foreach (var feed in consumer.Feeds)
        {
            feed.LeaderSession.Renew();
            feed.LeaderSession.Feeds.Remove(consumer.Id);
            _passedOver.Remove(feed);
        }
    }

    private int RoomOf(ChannelConsumer consumer)
    {
        if (consumer.Status == ConsumerStatus.New || session.IsEnding || channel.HasFailed)
            return 0;
        if (_credit is { } credit)
            return (int)Math.Min(credit, UnlimitedRoom);
        var own = consumer.Prefetch == 0 ? UnlimitedRoom : consumer.Prefetch - consumer.UnsettledCount;
        var shared = _globalPrefetch == 0 ? UnlimitedRoom : _globalPrefetch - Unsettled.PushedCount;
        return consumer.NoAck ? UnlimitedRoom : Math.Max(0, Math.Min(own, shared));
    }

    private void ForwardArrivals()
    {
        var keptCount = 0;
        var bytes = 0L;
        for (var i = 0; i < _arrivals.Count; i++)
        {
            var (feed, message, leaderEpoch, _, content) = _arrivals[i];
            var consumer = feed.Consumer;
            if (RoomOf(consumer) == 0)
            {
                _arrivals[keptCount++] = _arrivals[i];
                continue;
            }

            Deliver(consumer.Tag, new(message.IsRedelivered, message.FailureCount), content);
            var hasIgnoredExpiry = content.IsDeadLetter && content.Properties.IgnoredExpiryMs is not null;
            content.Release();
            if (message.GroupHash != 0 && !consumer.Browses)
                feed.LeaderSession.OwnGroup((uint)message.GroupHash, message.Offset);
            if (consumer.Browses)
                feed.Bookmark = message.Bookmark;
            else
                Track(
                    new(_lastTag, feed.LeaderSession, consumer, message.Offset, leaderEpoch)
                    {
                        HasFailedBefore = message.FailureCount > 0,
                        HasIgnoredExpiry = hasIgnoredExpiry,
                    },
                    consumer.NoAck && !channel.HasFailed
                );
            feed.Forwarded = (feed.Forwarded.Count + 1, feed.Forwarded.Bytes + message.Content.Length);
            consumer.Status = ConsumerStatus.Active;
            _passedOver.Remove(feed);
            _needCredit.Add(consumer);
            bytes += message.Content.Length;
            if (!consumer.Queue.IsInMemory)
                session.Connection.Activity.OnTopic(consumer.Queue.Record.Topic, message.Content.Length);
        }

        if (keptCount < _arrivals.Count)
            Charge(_arrivals.Count - keptCount, bytes);
        _arrivals.RemoveRange(keptCount, _arrivals.Count - keptCount);
    }

    private void CountArrivals()
    {
        var bytes = _arrivals.Count == 0 ? 0 : _arrivals.Sum(static arrival => (long)arrival.Message.Content.Length);
        if (bytes != _countedBytes)
            session.OutboundLimiter.Count(bytes - _countedBytes);
        _countedBytes = bytes;
    }

    private void SendGot(LeaderSession leaderSession, QueueReport.DeliveredMessage got, QueueReport report)
    {
        channel.DeliverOne(++_lastTag, got.IsRedelivered, new(got.Content), report.ReadyCount);
        Track(new(_lastTag, leaderSession, Consumer: null, got.Offset, report.LeaderEpoch), _getNoAck!.Value);
        Charge(1, got.Content.Length);
        _getNoAck = null;
    }

    /// <summary>Describes the consumers for the management API.</summary>
    public IEnumerable<SurveyResult.ConsumerFacts> Describe()
    {
        var agesMs = Unsettled
            .All.Where(delivery => delivery.Consumer is not null)
            .DistinctBy(delivery => delivery.Consumer)
            .ToDictionary(oldest => oldest.Consumer!, oldest => Node.MonotonicMs - oldest.DeliveredAtMs);
        return All.Select(consumer => consumer.FactsWith(agesMs.GetValueOrDefault(consumer, -1)));
    }

    private void Track(UnsettledDelivery delivery, bool noAck)
    {
        if (noAck)
        {
            delivery.LeaderSession.Settle(delivery.Offset, delivery.LeaderEpoch, Settlement.Accepted);
            return;
        }

        var timeoutMs = delivery.Consumer?.TimeoutMs ?? delivery.LeaderSession.Options.ConsumerTimeoutMs ?? _defaultTimeoutMs;
        delivery.DeliveredAtMs = Node.MonotonicMs;
        delivery.TimeoutAtMs = timeoutMs < 0 ? long.MaxValue : Node.MonotonicMs + timeoutMs;
        Unsettled.Add(delivery);
        delivery.Consumer?.UnsettledCount += 1;
    }

    /// <summary>
    /// Grants credit to the leaders. A client that is not reading or is throttled gets no more bytes, so its messages stay queued.
    /// </summary>
    private void GrantCredit()
    {
        if (_globalPrefetch > 0)
            _needCredit.UnionWith(_byTag.Values);
        if (_needCredit.Count == 0)
            return;
        const int BudgetParts = 64;
        var bytes = Math.Clamp(
            Math.Min(Node.Runtime.Budgets.ClientResponses.FreeBytes / BudgetParts, Node.Services.Quotas.FetchBytesMax(session.Client)),
            1,
            Math.Clamp(session.OutboundLimiter.CreditBytes, 1, CreditBytesMax)
        );
        var isBusy = channel.IsBusy || session.Connection.UnsentBytes >= bytes || session.ThrottledUntilMs > Node.MonotonicMs;
        var favoured = isBusy ? null : NextOffer();
        foreach (var consumer in _needCredit.Where(consumer => _byTag.GetValueOrDefault(consumer.Tag) == consumer))
        {
            var room = RoomOf(consumer);
            foreach (var feed in consumer.Feeds)
            {
                if (favoured is not null && feed != favoured)
                    continue;
                var getsNoBytes = isBusy || feed.LeaderSession.WaitsForRoom;
                var share = Math.Max(1, bytes / Math.Max(consumer.Feeds.Count, _byTag.Count / 4));
                var count = feed.Forwarded.Count + room;
                // A delivery alone changes no count, and causes no update while enough bytes are left.
                if (count == feed.Granted.Count && (getsNoBytes || room == 0 || 2 * (feed.Granted.Bytes - feed.Forwarded.Bytes) > share))
                    continue;
                // The leader must know the room of a busy consumer too, because a length limit spares those messages.
                feed.Granted = (count, getsNoBytes ? feed.Granted.Bytes : feed.Forwarded.Bytes + share);
                feed.LeaderSession.Grant(
                    consumer.Id,
                    feed.Granted,
                    room == UnlimitedRoom ? feed.Forwarded.Count + UnlimitedReserve : count
                );
            }
        }

        if (favoured is null && !isBusy)
            _needCredit.Clear();
    }

    /// <summary>Returns the feed that currently gets credit exclusively, or null if all feeds get credit.</summary>
    private Feed? NextOffer()
    {
        if (_offer.Feed is { } offered && _offer.EndMs <= Node.MonotonicMs)
            _passedOver.Remove(offered);
        var next = _passedOver.Count == 0 ? null : _passedOver.Find(feed => RoomOf(feed.Consumer) > 0);
        if (next != _offer.Feed)
            _offer = (next, Node.MonotonicMs + OfferMs);
        if (next is not null)
            session.Alarm.WakeBy(_offer.EndMs);
        return next;
    }

    /// <summary>A delivery received from a leader and not yet forwarded to the client.</summary>
    /// <param name="Content">The message, with its own memory lease so that it outlives the leader's report.</param>
    private readonly record struct Arrival(
        Feed Feed,
        QueueReport.DeliveredMessage Message,
        int LeaderEpoch,
        long AtMs,
        AmqpMessage Content
    );
}
