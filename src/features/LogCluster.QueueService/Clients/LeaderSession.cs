using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Links;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.QueueService.Leaders;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Clients;

/// <summary>
/// Connects a channel to the leader of one queue partition; <see cref="QueueConsumers"/> is the leader's side. It starts a new epoch
/// whenever its consumers change or messages may have been lost, and drops reports of earlier epochs, so a failover only pauses the client.
/// Link callbacks run on any thread, and everything else on the strand.
/// </summary>
internal sealed class LeaderSession : ILinkReceiver
{
    private const int AnnotationBytesMax = 4 << 20;

    private readonly ChannelConsumers _channel;
    private readonly ClientSession _session;
    private readonly int _partition;
    private readonly Uuid _id;

    /// <summary>The settlements that no leader has stored yet, by the serial number of their update.</summary>
    private readonly Queue<(long Serial, List<QueueUpdate.SettledMessage> Settled)> _unstored = new();

    /// <summary>The update being built in this turn.</summary>
    private QueueUpdate? _next;
    private MessageGroups? _groups;

    /// <summary>The memory charge for consumer annotations in unstored settlements; null until the first annotation.</summary>
    private MemoryCharge? _annotations;
    private volatile int _leader = NodeId.None.Value;
    private volatile int _epoch;
    private long _serial;
    private Phase _phase = Phase.Detached;
    private long _retryPauseMs;
    private long _retryAtMs = long.MinValue;
    private bool _isLeaving;
    private long _optionsVersion = -1;

    public LeaderSession(AmqpQueue queue, int partition, ChannelConsumers channel, ClientSession session)
    {
        Queue = queue;
        _partition = partition;
        _channel = channel;
        _session = session;
        _id = session.Node.NewId();
        session.QueueFrontend.Addresses.Add(_id, this);
        session.DependsOnNode = true;
        channel.Touch(this);
    }

    private enum Phase
    {
        Detached,
        Attaching,
        Attached,
        Ended,
    }

    public AmqpQueue Queue { get; }

    public Uuid Id => _id;

    public int Partition => _partition;

    /// <summary>
    /// The queue's current options. The options in <see cref="Queue"/> may be stale, because an owner change replaces the queue object.
    /// </summary>
    public QueueOptions Options
    {
        get
        {
            if (_optionsVersion != _session.Topology.Version)
                (_optionsVersion, field) = (_session.Topology.Version, _session.Topology.OptionsOf(Queue.Id));
            return field ?? Queue.Options;
        }
    }

    /// <summary>The feeds, keyed by consumer id.</summary>
    public SortedDictionary<int, Feed> Feeds { get; } = [];

    /// <summary>Whether the queue was deleted or the channel closed.</summary>
    public bool HasEnded => _phase == Phase.Ended;

    /// <summary>Whether the leader has registered the consumers, or the leader session has ended.</summary>
    public bool IsKnown => _phase is Phase.Attached or Phase.Ended;

    /// <summary>Whether the leader has registered the consumers and stored all settlements, or the leader session has ended.</summary>
    public bool IsStored => HasEnded || (IsKnown && _unstored.Count == 0 && _next is null);

    /// <summary>Whether a basic.get or a drain is waiting for the leader's response.</summary>
    public bool WantsOne { get; private set; }

    /// <summary>Whether the last basic.get found messages that the object store did not deliver.</summary>
    public bool IsUnreadable { get; private set; }

    /// <summary>Whether the <see cref="OutboundLimiter"/> rejected the last report. No messages may be requested meanwhile.</summary>
    public bool WaitsForRoom { get; private set; }

    /// <summary>The number of consecutive reports rejected for lack of memory.</summary>
    public int RefusalCount { get; private set; }

    /// <summary>
    /// Whether memory allows another settlement to carry annotations. The limit is needed because one disposition can annotate any number
    /// of deliveries.
    /// </summary>
    public bool HasRoomForAnnotations =>
        _annotations is null || _annotations.Bytes < Math.Min(AnnotationBytesMax, _annotations.Budget.FreeBytes / 8);

    private QueueUpdate Next
    {
        get
        {
            _channel.Touch(this);
            return _next ??= new();
        }
    }

    public void Settle(long offset, int leaderEpoch, Settlement outcome, ReadOnlyMemory<byte> annotations = default)
    {
        if (!HasEnded && !annotations.IsEmpty)
            (_annotations ??= new(_session.ShareOf(_session.Node.Budgets.AmqpObjects))).Set(_annotations.Bytes + annotations.Length);
        if (!HasEnded)
            Next.Settled.Add(
                new()
                {
                    Offset = offset,
                    LeaderEpoch = leaderEpoch,
                    Outcome = (sbyte)(outcome.IsLoss() ? Settlement.Requeued : outcome),
                    Loss = outcome.IsLoss() ? (sbyte)outcome : default,
                    Annotations = annotations,
                }
            );
    }

    public void Grant(int consumer, (long Count, long Bytes) limit, long reservedMax) =>
        Next.Credits.Add(
            new()
            {
                Consumer = consumer,
                CountMax = limit.Count,
                BytesMax = limit.Bytes,
                ReservedMax = reservedMax,
            }
        );

    /// <summary>
    /// Records that the channel owns a message group, after delivering one of its messages. The channel reclaims the group from each new
    /// leader.
    /// </summary>
    public void OwnGroup(uint hash, long offset)
    {
        (_groups ??= new()).Assign(hash, _id, offset);
        if (_groups.IsOverfull)
            _groups.Trim(_channel.Unsettled.Of(this).Select(held => held.Offset).ToHashSet().Contains);
    }

    public bool IsTo(Uuid queue, int partition) => Queue.Id == queue && _partition == partition;

    /// <summary>Skips the retry backoff, because a new leader is waiting for this leader session. Thread-safe.</summary>
    public void RetryNow() => _channel.Post(() => (_retryPauseMs, _retryAtMs) = (0, long.MinValue));

    public void AskForOne() => (WantsOne, Next.WantsOne) = (true, !WaitsForRoom);

    /// <summary>Resumes requesting messages in the next turn, once memory is available.</summary>
    public void Resume() =>
        _channel.Post(() =>
        {
            WaitsForRoom = false;
            Renew();
        });

    /// <summary>Starts a new epoch. Deliveries that have not reached the client are requeued.</summary>
    public void Renew()
    {
        if (HasEnded)
            return;
        _phase = Phase.Detached;
        Next.Credits.Clear();
        foreach (var feed in Feeds.Values)
            _channel.Restart(feed);
    }

    /// <summary>Starts detaching because the channel is closing. The channel then waits for <see cref="IsStored"/>.</summary>
    public void Leave()
    {
        _isLeaving = true;
        WantsOne = false;
        Renew();
    }

    public void End()
    {
        if (_leader != NodeId.None.Value && !HasEnded)
            Send(new() { IsLast = true });
        _phase = Phase.Ended;
        _annotations?.Set(0);
        WantsOne = false;
        _session.QueueFrontend.Addresses.Remove(_id);
    }

    /// <summary>Sends the pending update. Returns false if it is waiting for a leader and must be called again.</summary>
    public bool TryFlush()
    {
        if (_phase == Phase.Detached && !TryBeginEpoch())
            return HasEnded;
        if (_next is { } update && !HasEnded)
        {
            Send(update);
            if (update.Settled.Count > 0)
                _unstored.Enqueue((_serial, update.Settled));
        }

        _next = null;
        return true;
    }

    public void OnMessage(Incoming message)
    {
        var report = (QueueReport)message.Body;
        var bytes = report.Deliveries.Sum(static delivery => delivery.Content.Length);
        // A report of an earlier epoch must not use the room that is reserved for this one, or each epoch would starve the next.
        if (bytes == 0 || (report.Epoch == _epoch && _session.OutboundLimiter.TryAdmit(this, bytes)))
        {
            PostReport(report, bytes);
            return;
        }

        QueueLinkCodec.Release(report);
        PostRefusal(report.Epoch, bytes);
    }

    public void OnBreak(NodeId peer, bool isGone)
    {
        if (peer.Value == _leader)
            _channel.Post(Renew);
    }

    private void PostReport(QueueReport report, int bytes) =>
        _channel.Post(() =>
        {
            _session.OutboundLimiter.Count(-bytes);
            try
            {
                OnReport(report);
            }
            finally
            {
                QueueLinkCodec.Release(report);
            }
        });

    /// <summary>
    /// Drops a report for lack of memory. The next epoch requeues its messages and makes the leader resend its other content.
    /// </summary>
    private void PostRefusal(int epoch, int bytes) =>
        _channel.Post(() =>
        {
            if (!IsCurrent(epoch))
                return;
            if (!WaitsForRoom)
                _session.OutboundLimiter.WaitForRoom(this, bytes);
            WaitsForRoom = true;
            RefusalCount++;
            (_retryPauseMs, _retryAtMs) = (0, long.MinValue);
            Renew();
        });

    private bool IsCurrent(int epoch) => epoch == _epoch && _phase is not (Phase.Detached or Phase.Ended);

    private void OnReport(QueueReport report)
    {
        if (!IsCurrent(report.Epoch))
            return;
        if (report.IsLost)
        {
            Renew();
            return;
        }

        Invariant.Check(report.StoredSerial <= _serial);
        _phase = Phase.Attached;
        _retryPauseMs = 0;
        _retryAtMs = long.MinValue;
        while (_unstored.TryPeek(out var first) && first.Serial <= report.StoredSerial)
            _unstored.Dequeue();
        if (_annotations?.Bytes > 0 && report.StoredSerial > 0)
            _annotations.Set(_unstored.SelectMany(sent => sent.Settled).Concat(_next?.Settled ?? []).Sum(one => one.Annotations.Length));
        WantsOne &= report.ReadyCount < 0;
        IsUnreadable = report.ReadyCount < 0 ? IsUnreadable : report.IsUnreadable;
        RefusalCount = report.Deliveries.Count > 0 ? 0 : RefusalCount;
        _channel.OnReport(this, report);
        foreach (var id in report.Refused)
            _channel.Cancel(Feeds[id].Consumer);
    }

    private bool TryBeginEpoch()
    {
        var monotonicMs = _session.Node.MonotonicMs;
        if (_session.Topology.FindQueue(Queue.Id) is null)
        {
            _channel.OnDeleted(Queue);
            return false;
        }

        var leader = NodeId.None;
        if (monotonicMs >= _retryAtMs)
        {
            leader = Queue.LeaderOf(_partition, _session.Node);
            _retryPauseMs = RetryPolicy.Failover.PauseMsAfter(_retryPauseMs);
            _retryAtMs = monotonicMs + _retryPauseMs;
        }

        if (leader == NodeId.None)
        {
            _session.Alarm.WakeBy(_retryAtMs);
            return false;
        }

        _leader = leader.Value;
        _epoch++;
        _phase = Phase.Attaching;
        Describe(_next ??= new());
        return true;
    }

    private void Describe(QueueUpdate update)
    {
        update.State = new()
        {
            Consumers = [.. Feeds.Values.Select(feed => feed.Consumer.Describe(feed, _session.Connection.Caller.Principal.Name))],
            Held =
            [
                .. _channel
                    .Unsettled.Of(this)
                    .Select(held => new QueueUpdate.HeldMessage { Offset = held.Offset, LeaderEpoch = held.LeaderEpoch }),
            ],
            IsForced = _session.IsForced,
            IsLink = _channel.Credit is not null,
            Groups = _groups?.Describe() ?? [],
        };
        if (_session.Node.Failpoints.RepeatsSettlements)
            update.Settled.InsertRange(0, _unstored.SelectMany(sent => sent.Settled));
        _unstored.Clear();
        // A message that was requeued may be with the client again.
        var offsets = update.State.Held.Select(held => held.Offset).ToHashSet();
        update.Settled.RemoveAll(settled => ((Settlement)settled.Outcome).IsRequeue() && offsets.Contains(settled.Offset));
        update.WantsOne = WantsOne && !WaitsForRoom;
    }

    private void Send(QueueUpdate update)
    {
        update.Queue = Queue.Id;
        update.Partition = _partition;
        update.LeaderSession = _id;
        update.Epoch = _epoch;
        update.Serial = ++_serial;
        foreach (var settled in update.Settled)
        {
            if (settled.FirstSerial == 0 && ((Settlement)settled.Outcome).IsRequeue())
                settled.FirstSerial = _serial;
        }

        update.IsUrgent = _isLeaving;
        update.NoAck = update.WantsOne && _channel.GetsWithoutAck;
        update.Drains = update.WantsOne && _channel.Credit is not null;
        _session.QueueFrontend.Links.Send(new(_leader), update);
    }
}
