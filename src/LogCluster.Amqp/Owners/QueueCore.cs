using LogCluster.Amqp.Forwarding;
using LogCluster.Amqp.Links;
using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Stores;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Owners;

/// <summary>
/// Hands the messages of one partition of a queue to channels, and knows which channel holds which. It takes updates and collects reports.
/// Not thread-safe.
/// <para>
/// All that it knows of a channel is soft state. After any doubt the channel begins a new epoch, and lists its consumers, the messages
/// that its client holds, and the settlements that are not stored yet. Whatever else the core had sent was lost on the way, and goes back.
/// </para>
/// <para>Invariant: a message is held by at most one channel, and between two calls only held ones and letters are out.</para>
/// </summary>
internal sealed class QueueCore(AmqpQueue queue, IQueueStore store, QueueLimits limits, Forwarder forwarder, AmqpContext node)
{
    /// <summary>A channel keeps its messages for so long after its link broke.</summary>
    private const int DoubtMs = 10_000;

    private static int DeliveriesPerTurn => Knob.Of(1_024);

    private static int DeliveryTurnBytes => Knob.Of(512 << 10);

    /// <summary>Keeps encoded reports off the heap of large objects.</summary>
    private static int ReportBytes => Knob.Of(48 << 10);

    private readonly ConsumerTurns _turns = new(new QueueArguments(queue.Arguments).HasSingleActiveConsumer);
    private readonly Dictionary<Uuid, AttachedChannel> _channels = [];
    private readonly Dictionary<long, AttachedChannel> _holders = [];
    private readonly Dictionary<AttachedChannel, long> _doubtEndsMs = [];
    private readonly List<(AttachedChannel To, QueueReport Report)> _reports = [];
    private readonly List<StoredMessage> _taken = [];

    /// <summary>Consumers have had credit ever since the queue was last empty.</summary>
    private bool _hasWaitingConsumer;

    public int ConsumerCount => _turns.Count;

    /// <summary>The last dispatch has met a hold, whose end wakes nothing.</summary>
    public bool WasHeld { get; private set; }

    public QueueMeter Meter { get; } = new(store, node.MonotonicMs);

    /// <summary>The channels whose settlements are not being stored yet.</summary>
    public HashSet<AttachedChannel> Unstored { get; } = [];

    /// <summary>False if the update is out of date.</summary>
    public bool TryUpdate(NodeId from, QueueUpdate update)
    {
        var channel = _channels.GetValueOrDefault(update.Attachment);
        if (update.State is { } state && update.Epoch > (channel?.Epoch ?? 0))
        {
            _channels[update.Attachment] = channel ??= new(update.Attachment, from);
            BeginEpoch(channel, update, state);
        }
        else if (update.Epoch != channel?.Epoch)
        {
            ReportTo(new(update.Attachment, from) { Epoch = update.Epoch }).IsLost = true;
            return false;
        }

        if (update.State is not null)
            _doubtEndsMs.Remove(channel);
        foreach (var settled in update.Settled)
        {
            if (channel.IsNew(settled) && store.IsSame(settled.Offset, settled.LeaderEpoch))
                Settle(channel, settled.Offset, (Settlement)settled.Outcome);
        }

        // After a break, an earlier update may be missing.
        if (!_doubtEndsMs.ContainsKey(channel))
            channel.Serial = update.Serial;
        if (update.Settled.Count > 0)
            Unstored.Add(channel);
        foreach (var credit in update.Credits)
        {
            if (!channel.Consumers.TryGetValue(credit.Consumer, out var consumer))
                continue;
            consumer.Limit = (credit.CountMax, credit.BytesMax);
            if (consumer.HasCredit)
                _turns.Line(consumer);
        }

        if (update.IsLast)
            Drop(channel);
        return true;
    }

    /// <summary>Delivers some messages. False if there was nothing to do.</summary>
    public bool Dispatch()
    {
        WasHeld = store.IsHeld;
        if (WasHeld)
            return _hasWaitingConsumer = false;
        var (count, bytes) = _turns.Demand(DeliveriesPerTurn, DeliveryTurnBytes);
        if (count > 0)
            store.Take(count, bytes, _taken);
        else if (_turns.HasLine && store.CountReady() > 0)
            _turns.PassAll();
        foreach (var message in _taken)
        {
            if (limits.TryRemove(message, _hasWaitingConsumer))
                continue;
            var counted = WithCount(message);
            if (_turns.Next(counted.Message.Bytes.Length) is { } consumer)
                Deliver(consumer.Channel, consumer.Id, counted);
            else
                store.Settle(message.Offset, Settlement.Unseen);
        }

        var hasTaken = _taken.Count > 0;
        if (hasTaken)
            limits.OnHeadChanged();
        else
            _hasWaitingConsumer = count > 0;
        _taken.Clear();
        return hasTaken;
    }

    /// <inheritdoc cref="QueueLimits.Enforce"/>
    public bool EnforceLimits(bool isAsked)
    {
        // A message that has arrived since the last dispatch belongs to the consumer that waits.
        if (_hasWaitingConsumer)
            limits.OnEmpty();
        return !_hasWaitingConsumer && limits.Enforce(isAsked);
    }

    /// <summary>Responds to basic.get. False if it has only removed a dead message, and must be called again.</summary>
    public bool TryGet(QueueUpdate request)
    {
        if (!_channels.TryGetValue(request.Attachment, out var channel) || channel.Epoch != request.Epoch)
            return true;
        if (!store.IsHeld)
            store.Take(1, long.MaxValue, _taken);
        StoredMessage? first = _taken is [var only] ? only : null;
        _taken.Clear();
        limits.OnHeadChanged();
        if (first is { } dead && limits.TryRemove(dead))
            return false;

        var report = first is { } message ? Deliver(channel, consumer: 0, WithCount(message)) : ReportTo(channel);
        report.ReadyCount = store.CountReady();
        return true;
    }

    public SurveyResult.OwnerFacts Describe(int partition)
    {
        var facts = Meter.Describe(node.MonotonicMs);
        facts.Queue = queue.Id;
        facts.Partition = partition;
        facts.Ready = store.CountReady();
        facts.Unacknowledged = _holders.Count;
        facts.Consumers = ConsumerCount;
        return facts;
    }

    public void OnStored(AttachedChannel channel, long serial) => ReportTo(channel).StoredSerial = serial;

    /// <inheritdoc cref="ILinkReceiver.OnBreak"/>
    public void OnBreak(NodeId peer, bool isGone)
    {
        foreach (var channel in _channels.Values.Where(channel => channel.Node == peer).ToList())
        {
            if (isGone)
                Drop(channel);
            else
                _doubtEndsMs.TryAdd(channel, node.MonotonicMs + DoubtMs);
        }
    }

    /// <summary>Drops the channels that have not come back after a break. Returns when the next one is due.</summary>
    public long EndDoubts()
    {
        if (_doubtEndsMs.Count == 0)
            return long.MaxValue;
        foreach (var (channel, _) in _doubtEndsMs.Where(doubt => doubt.Value <= node.MonotonicMs).ToList())
            Drop(channel);
        return _doubtEndsMs.Values.DefaultIfEmpty(long.MaxValue).Min();
    }

    /// <summary>Notifies all channels that this owner ends.</summary>
    public void Close()
    {
        foreach (var channel in _channels.Values)
        {
            channel.Open = default;
            ReportTo(channel).IsLost = true;
        }
    }

    public void SendReports(NodeLinks links)
    {
        foreach (var (channel, report) in _reports)
        {
            channel.Open = default;
            links.Send(channel.Node, report);
        }

        _reports.Clear();
    }

    private void BeginEpoch(AttachedChannel channel, QueueUpdate update, QueueUpdate.AttachmentState state)
    {
        channel.Epoch = update.Epoch;
        channel.Open = default;
        var held = state.Held.Where(one => store.IsSame(one.Offset, one.LeaderEpoch)).Select(one => one.Offset).ToList();
        foreach (var offset in channel.Held.Except(held.Concat(update.Settled.Where(channel.IsNew).Select(one => one.Offset))).ToList())
            Settle(channel, offset, Settlement.Unseen);
        foreach (var offset in held.Where(offset => !_holders.ContainsKey(offset) && !forwarder.Has(offset)))
        {
            Hold(channel, offset);
            store.Claim(offset);
            limits.OnHeadChanged();
        }

        foreach (var id in channel.Consumers.Keys.Except(state.Consumers.Select(listed => listed.Id)).ToList())
        {
            channel.Consumers.Remove(id, out var gone);
            _turns.Remove(gone!);
        }

        // Even an empty report confirms the epoch.
        var report = ReportTo(channel);
        foreach (var listed in state.Consumers)
        {
            if (channel.Consumers.TryGetValue(listed.Id, out var consumer))
            {
                consumer.Limit = consumer.Sent = default;
                continue;
            }

            consumer = new(listed.Id, channel, listed.IsExclusive, listed.Priority);
            if (_turns.TryAdd(consumer))
                channel.Consumers.Add(listed.Id, consumer);
            else
                report.Refused.Add(listed.Id);
        }
    }

    /// <summary>Only its holder puts a message back. But a late acknowledgement counts, since the work is done.</summary>
    private void Settle(AttachedChannel channel, long offset, Settlement outcome)
    {
        var goesBack = outcome.GoesBack();
        if ((goesBack && !channel.Held.Contains(offset)) || forwarder.Has(offset))
            return;
        if (_holders.Remove(offset, out var holder))
            holder.Held.Remove(offset);
        // A channel repeats an acknowledgement until it is stored, and only the first finds a holder.
        if (outcome == Settlement.Accepted && holder is not null)
            Meter.Add(QueueEvent.Ack);
        if (goesBack || holder is null)
            limits.OnHeadChanged();
        _hasWaitingConsumer &= !goesBack;
        // A channel repeats its rejection to a new owner, when the dead letter may have been written.
        if (outcome != Settlement.Rejected || store.IsDone(offset))
        {
            store.Settle(offset, outcome);
            return;
        }

        store.Claim(offset);
        limits.Remove(offset, ForwardReason.Rejected);
    }

    private void Drop(AttachedChannel channel)
    {
        _channels.Remove(channel.Id);
        _doubtEndsMs.Remove(channel);
        foreach (var consumer in channel.Consumers.Values)
            _turns.Remove(consumer);
        foreach (var offset in channel.Held.ToList())
            Settle(channel, offset, node.Rules.RequeuesForLostNodes ? Settlement.Requeued : Settlement.Accepted);
        ReportTo(channel).IsLost = true;
    }

    private QueueReport Deliver(AttachedChannel channel, int consumer, in StoredMessage message)
    {
        Hold(channel, message.Offset);
        Meter.Add(QueueEvent.DeliverGet);
        if (message.IsRedelivered)
            Meter.Add(QueueEvent.Redeliver);
        var report = ReportTo(channel);
        report.Deliveries.Add(
            new()
            {
                Consumer = consumer,
                Offset = message.Offset,
                IsRedelivered = message.IsRedelivered,
                Content = message.Message.Bytes,
            }
        );
        var bytes = channel.Open.Bytes + message.Message.Bytes.Length;
        channel.Open = bytes < ReportBytes ? (report, bytes) : default;
        return report;
    }

    private void Hold(AttachedChannel channel, long offset)
    {
        _holders.Add(offset, channel);
        channel.Held.Add(offset);
    }

    private QueueReport ReportTo(AttachedChannel channel)
    {
        if (channel.Open.Report is { } open)
            return open;
        var report = new QueueReport
        {
            Attachment = channel.Id,
            Epoch = channel.Epoch,
            LeaderEpoch = store.LeaderEpoch,
        };
        channel.Open = (report, 0);
        _reports.Add((channel, report));
        return report;
    }

    private StoredMessage WithCount(in StoredMessage stored) =>
        stored.ReturnCount > 0
        && limits.Terms.CountsDeliveries
        && stored.Message.Properties.WithHeader(Field.Of("x-delivery-count", stored.ReturnCount)) is { FitIntoFrame: true } counted
            ? stored with
            {
                Message = stored.Message.With(counted),
            }
            : stored;
}
