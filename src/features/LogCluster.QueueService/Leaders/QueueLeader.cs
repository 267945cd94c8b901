using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Node.Links;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.QueueService.Forwarding;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Runs the event loop of one queue partition, on the node that leads or hosts it. The loop sleeps while idle. The leader of partition 0
/// also deletes a queue that is auto-delete or has expired. Any thread may post.
/// <code>
/// 1. commands   updates of channels, requests, and the results of writes
/// 2. dispatch   cursors scan one step, and consumers get all that they have credit for
/// 3. limits     the window discards the messages that have expired or are too many
/// 4. respond    to basic.get and to inquiries, which then see the effects of the steps before
/// 5. route      dead letters are forwarded, and the changes are stored when that is due
/// </code>
/// </summary>
internal sealed class QueueLeader
{
    /// <summary>How long channels have after a failover to claim their unacknowledged messages before those are redelivered.</summary>
    private const int TakeoverMs = 500;

    /// <summary>How long acknowledgements are batched into one write. Their channels retain them until then.</summary>
    private const int StoreDelayMs = 50;

    /// <summary>
    /// The number of open messages per extra millisecond of state write delay. A priority queue's state lists every open message, so larger
    /// states are written less often.
    /// </summary>
    private const int ListedPerMs = 100;

    /// <summary>How long an auto-delete queue survives the loss of its last consumer's node, so that the consumer can reconnect.</summary>
    private const int ReconnectMs = 10_000;

    private const int DeletionRetryMs = 1_000;

    /// <summary>How long requests wait for deliveries whose delivery mark is not stored yet.</summary>
    private const int MarkTimeoutMs = 1_000;

    /// <summary>The longest sleep before an expiry check, because expiry uses the wall clock, which may jump.</summary>
    private const int ExpirySleepMsMax = 30_000;

    private static readonly RetryPolicy DeletionRetries = RetryPolicy.Every(DeletionRetryMs / 10);

    private readonly AmqpQueue _queue;
    private readonly int _partition;
    private readonly IQueueStore _store;
    private readonly TopologyCache _topology;
    private readonly NodeLinks _links;
    private readonly AmqpContext _node;
    private readonly DeadLetterRouter _router;
    private readonly QueueConsumers _consumers;
    private readonly TransactionParticipant _transactions;
    private readonly QueueLifetime _lifetime;
    private readonly Alarm _alarm;
    private readonly Mailbox<Command> _inbox = new();

    /// <summary>The basic.get, count and capacity requests that are waiting for a response.</summary>
    private readonly List<Incoming> _pendingRequests = [];
    private RetryAllowance? _allowance;
    private volatile bool _isStopped;
    private bool _isStoring;

    /// <summary>Whether a closing channel is waiting for the next write and for the delivery of its dead letters.</summary>
    private bool _isUrgent;
    private bool _hadConsumers;
    private long _storeAtMs = long.MaxValue;
    private long _storedStepCount;
    private long _respondAtMs = long.MaxValue;
    private long _reportedDropCount;

    public QueueLeader(AmqpQueue queue, int partition, IQueueStore store, NodeLinks links, ForwardServices services)
    {
        (_queue, _partition, _store, _links) = (queue, partition, store, links);
        (_node, _topology) = (services.Node, services.Topology);
        _router = new(queue, partition, store, services, Wake);
        _consumers = new(queue, store, _node);
        _transactions = new(queue, partition, store, _consumers, links, _node);
        _lifetime = new(queue, store, services, Wake);
        _alarm = new(_node.Time, Wake);
    }

    public QueueMeter Meter => _consumers.Meter;

    /// <summary>The delivery marks for the next leader, set when this leader stops; null if there are none.</summary>
    public MarksHandover? Handover { get; private set; }

    private bool IsOpen => !_isStopped && !_store.IsClosed;

    private long DeleteAtMs => _partition > 0 || _consumers.ConsumerCount > 0 || !_router.IsEmpty ? long.MaxValue : _lifetime.DueMs;

    public bool TryPost(Incoming message, LeaderHandler handle) => _inbox.TryPost(new Command.Receive(message, handle));

    public TransactionParticipant Transactions => _transactions;

    public void OnBreak(NodeId peer, bool isGone) => _inbox.TryPost(new Command.Break(peer, isGone));

    public void OnOptionsChanged() => _inbox.TryPost(new Command.FollowOptions());

    /// <summary>Requests the queue's statistics. The result is null if the leader stops first or cannot open its store.</summary>
    public bool TryDescribe(TaskCompletionSource<SurveyResult.LeaderFacts?> result) => _inbox.TryPost(new Command.Describe(result));

    /// <summary>Requests a drain for shutdown. The leader stops delivering, and completes the task once its progress is stored.</summary>
    public bool TryDrain(TaskCompletionSource<bool> isStored) => _inbox.TryPost(new Command.Drain(isStored));

    public void Wake() => _inbox.TryPost(Command.Wake);

    public void Stop()
    {
        _isStopped = true;
        Wake();
    }

    /// <summary>Runs the leader's loop until it is stopped or the store closes. Returns false if the store fails to open.</summary>
    public async Task<bool> RunAsync()
    {
        try
        {
            if (!await _store.OpenAsync(Wake))
                return false;
            _lifetime.FollowOptions();
            var mayHaveConsumers = _store.Drive(window =>
            {
                _router.Attach(window);
                _transactions.Attach(window);
                return !window.Settings.ForwardsAll;
            });
            if (_store.HadLeader && mayHaveConsumers)
                await CollectClaimsAsync();
            _ = _store.Drive(window => window.Consumers.ClaimsEndMs = long.MinValue);
            for (Wake(); await _inbox.WaitAsync() && IsOpen; )
                await TurnAsync();
            return true;
        }
        catch (IOException)
        {
            // The partition deals with its own disk.
            return false;
        }
        finally
        {
            Close();
        }
    }

    private void Close()
    {
        _inbox.Close();
        _alarm.Stop();
        // No write may describe the router after it has closed.
        Handover = _store.Close();
        _router.Close();
        _transactions.Close();
        _consumers.Close();
        _consumers.Reports.Send(_links);
        _pendingRequests.ForEach(request => _links.Refuse(request));
        foreach (var command in TakeAll())
        {
            if (command is Command.Receive(var message, _))
                _links.Refuse(message);
            (command as Command.Describe)?.Result.TrySetResult(null);
            (command as Command.Drain)?.IsStored.TrySetResult(false);
        }
    }

    private IEnumerable<Command> TakeAll()
    {
        for (var left = _inbox.Count; left > 0 && _inbox.TryTake(out var command); left--)
            yield return command;
    }

    /// <summary>
    /// Collects and applies all channel states before the first delivery. Then replays all commands in order, so that each link failure
    /// takes effect. Applying a state twice is safe, because nothing is delivered in between.
    /// </summary>
    private async Task CollectClaimsAsync()
    {
        var commands = await WaitForChannelsAsync();
        var states =
            from received in commands.OfType<Command.Receive>()
            let update = received.Message.Body as QueueUpdate
            where update?.State is not null
            orderby update.State!.Consumers.Select(consumer => consumer.Status).DefaultIfEmpty().Min()
            select (received.Message.From, update);
        foreach (var (from, update) in states)
            _consumers.TryUpdate(from, update);
        foreach (var command in commands)
            await HandleAsync(command);
    }

    /// <summary>Collects commands until every channel on the live nodes has sent its state, or the takeover times out.</summary>
    private async Task<List<Command>> WaitForChannelsAsync()
    {
        var endMs = _node.MonotonicMs + TakeoverMs;
        var call = new QueueRollCall { Queue = _queue.Id, Partition = _partition };
        List<QueueRollCall?>? responses = null;
        // A former leader that is alive needs the time to hand over its marks.
        if (!_node.Image.Brokers.Keys.All(_node.Cluster.IsLive))
            _node.Spawn(async () =>
            {
                var nodes = _node.Image.Brokers.Keys.Where(_node.Cluster.IsLive);
                Volatile.Write(ref responses, await nodes.Select(peer => _links.CallAsync<QueueRollCall>(peer, call)).InOrderAsync());
                Wake();
            });

        var (commands, heard) = (new List<Command>(), new HashSet<Uuid>());
        while (_node.MonotonicMs < endMs && Volatile.Read(ref responses)?.TrueForAll(IsHeard) != true)
        {
            _alarm.WakeBy(endMs);
            await _inbox.WaitAsync();
            foreach (var command in TakeAll())
            {
                commands.Add(command);
                if (command is Command.Receive({ Body: QueueUpdate { State: not null } update }, _))
                    heard.Add(update.LeaderSession);
            }
        }

        return commands;

        bool IsHeard(QueueRollCall? response) => response is not null && heard.IsSupersetOf(response.LeaderSessions);
    }

    private async ValueTask TurnAsync()
    {
        for (var left = _inbox.Count; left > 0 && _inbox.TryTake(out var command); left--)
            await HandleAsync(command);
        _consumers.EndGracePeriods();
        if (_consumers.HasCursors && IsOpen)
            await ScanAsync();
        await DispatchAsync();
        await EnforceLimitsAsync();
        await FollowConsumersAsync(graceMs: ReconnectMs);
        await RespondAsync();
        var routingAt = _node.Time.GetTimestamp();
        var dueMs = _router.IsEmpty ? _store.Drive(EndTurn) : await RunStepAsync(static leader => leader._store.Drive(leader.EndTurn));
        _router.NotifyWaiters();
        StoreWhenDue();
        dueMs = Math.Min(Math.Min(dueMs, _consumers.NextDueMs()), Math.Min(_store.Maintain(), DeleteAtMs));
        dueMs = Math.Min(dueMs, _transactions.Maintain());
        dueMs = _respondAtMs > _node.MonotonicMs && _pendingRequests.Count > 0 ? Math.Min(dueMs, _respondAtMs) : dueMs;
        var scanAtMs = _consumers.ScanDueMs;
        if (scanAtMs <= _node.MonotonicMs)
            Wake();
        else
            dueMs = Math.Min(dueMs, scanAtMs);
        _alarm.WakeBy(_isStoring ? dueMs : Math.Min(dueMs, _storeAtMs));
        _consumers.Reports.Send(_links);
        // A busy queue must not keep the thread from all others.
        if (!_router.IsEmpty)
            await _node.GiveWayIfSlowAsync(routingAt);
        if (_inbox.Count > 0)
            await Task.Yield();
    }

    private async ValueTask HandleAsync(Command command)
    {
        switch (command)
        {
            case Command.Receive(var message, _) when !IsOpen:
                _links.Refuse(message);
                break;
            case Command.Receive(var message, var handle):
                await handle(this, message);
                break;
            case Command.Break(var peer, var isGone):
                _consumers.OnBreak(peer, isGone);
                await FollowConsumersAsync(graceMs: ReconnectMs);
                break;
            case Command.FollowOptions:
                _lifetime.FollowOptions();
                break;
            case Command.Describe(var result):
                result.TrySetResult(IsOpen ? _consumers.Describe(_partition) : null);
                break;
            case Command.Drain(var isStored):
                Drain(isStored);
                break;
            case Command.Stored stored:
                OnStored(stored);
                break;
        }
    }

    /// <summary>Defers a request until this turn has delivered and expired messages, so that its response is current.</summary>
    public void RespondAfterDispatch(Incoming request) => _pendingRequests.Add(request);

    public void Append(QueueAppend append, Incoming call)
    {
        _links.Respond(call, new QueueCounts { Messages = _store.Append(call.From, append) });
        QueueLinkCodec.Release(append);
    }

    public void Flush(Incoming call)
    {
        _router.Flush();
        _links.Respond(call, new QueueCounts());
    }

    public void ApplyHandover(QueueHandover former, Incoming call)
    {
        _store.ApplyHandover(new(former.StateEpoch, former.FirstSerial, former.LastSerial, former.Marks));
        _links.Respond(call, new QueueCounts());
    }

    public async ValueTask UpdateAsync(Incoming message)
    {
        var update = (QueueUpdate)message.Body;
        if (!_consumers.TryUpdate(message.From, update))
            return;
        if (update.IsUrgent && _consumers.Unstored.Count > 0)
            (_storeAtMs, _isUrgent) = (_node.MonotonicMs, true);
        if (update.State is { } state)
            await FollowConsumersAsync(graceMs: state.IsForced ? ReconnectMs : 0);
        if (update.WantsOne)
            _pendingRequests.Add(message);
    }

    private void Drain(TaskCompletionSource<bool> isStored)
    {
        _ = _store.Drive(window =>
        {
            window.Consumers.Stop();
            return true;
        });
        var storing = _store.StoreAsync();
        _node.Spawn(async () => isStored.TrySetResult(await storing));
    }

    private Task ScanAsync()
    {
        var startedAt = _node.Time.GetTimestamp();
        _consumers.Scan();
        return _node.GiveWayIfSlowAsync(startedAt);
    }

    private async ValueTask DispatchAsync()
    {
        for (var round = 0; ; round++)
        {
            await _links.WaitForRoomAsync(_consumers.HasChannelOn);
            if (!await RunStepAsync(static leader => leader.Dispatch()))
                return;
            if (round > 0)
                await Task.Yield();
        }
    }

    /// <summary>Delivers some messages. Returns true if there may be more.</summary>
    private bool Dispatch()
    {
        // Other queues may have filled the link while an offloaded step was waiting.
        if (_store.HasBulkMessages && !_links.HasRoom(_consumers.HasChannelOn))
            return true;
        if (!IsOpen || !_consumers.Dispatch())
            return false;
        _consumers.Reports.Send(_links);
        return true;
    }

    /// <summary>Runs a step that reads messages, outside the event loop if they are very large.</summary>
    private ValueTask<T> RunStepAsync<T>(Func<QueueLeader, T> step) => _node.RunStepAsync(_store.HasBulkMessages, this, step);

    /// <summary>Enforces TTL and length limits in bounded rounds, so that a mass expiry does not block channels or other queues.</summary>
    private async ValueTask EnforceLimitsAsync()
    {
        const int RoundsMax = 16;
        for (var round = 0; round < RoundsMax; round++)
        {
            var startedAt = _node.Time.GetTimestamp();
            if (!await RunStepAsync(static leader => leader.IsOpen && leader._store.Drive(leader.EnforceLimits)))
                return;
            if (round > 0)
                await _node.GiveWayIfSlowAsync(startedAt);
            await Task.Yield();
            await DispatchAsync();
        }

        Wake();
    }

    /// <summary>Loads the queue's head and length, and discards expired or excess messages. Returns true if there may be more.</summary>
    private bool EnforceLimits(DeliveryWindow window)
    {
        var hasMore = _store.Fill(window, FillRequest.Head with { Measures = true });
        hasMore |= _consumers.ExpireUnreserved(window);
        if (!hasMore && window.Expiries?.DueMs <= _node.Clock.DeliveryMs)
            hasMore = SweepExpired(window);
        // A message that a consumer has credit for takes no room.
        _consumers.Reserve(window);
        var hasDropped = !_consumers.WaitsForMark && window.DropSurplus();
        return hasMore || hasDropped;
    }

    private bool SweepExpired(DeliveryWindow window) =>
        window.Expiries!.Sweep(_node.Clock.DeliveryMs, (offset, visit) => _store.Scan(window, offset, (record, _) => visit(record)));

    private async ValueTask RespondAsync()
    {
        _respondAtMs = _consumers.WaitsForMark ? Math.Min(_respondAtMs, _node.MonotonicMs + MarkTimeoutMs) : long.MaxValue;
        if (_pendingRequests.Count == 0 || (_consumers.WaitsForMark && _node.MonotonicMs < _respondAtMs))
            return;
        var (keptCount, hasChangedHead) = (0, false);
        for (var i = 0; i < _pendingRequests.Count; i++)
        {
            var request = _pendingRequests[i];
            if (!IsOpen || !await TryRespondAsync(request))
                _pendingRequests[keptCount++] = request;
            else
                hasChangedHead |= request.Body is QueueUpdate or SkipMessage or PurgeMessages;
        }

        _pendingRequests.RemoveRange(keptCount, _pendingRequests.Count - keptCount);
        if (hasChangedHead)
            Wake();
    }

    private async ValueTask<bool> TryRespondAsync(Incoming request)
    {
        if (request.Body is not (PurgeMessages or QueueRoom))
            _lifetime.OnUsed();
        switch (request.Body)
        {
            case CountMessages or PurgeMessages:
                // A queue that may have confirmed messages must not seem empty, or purged.
                var uncertainCount = _store.UncertainCount;
                var counts = Meter.Count(uncertainCount, _consumers.ConsumerCount);
                var isDone = request.Body is CountMessages || (uncertainCount == 0 && await PurgeAsync(counts));
                // A client that has seen messages leave this queue finds their dead letters, and may delete it.
                _router.AfterArrival(() => _links.Respond(request, isDone ? _router.WithDeadLetters(counts) : null));
                return true;
            case ReadMessage read:
                var found = Read(read.Offset);
                _router.AfterArrival(() => _links.Respond(request, found));
                return true;
            case SkipMessage skip:
                var result = await SkipAsync(skip);
                _router.AfterArrival(() => _links.Respond(request, result));
                return true;
            case QueueUpdate get:
                await _links.WaitForRoomAsync(peer => peer == request.From);
                if (!IsOpen)
                    return false;
                var outcome = _consumers.TryGet(get);
                for (; outcome == GetOutcome.MustReadOn && IsOpen; outcome = _consumers.TryGet(get))
                    await Task.Yield();
                // The messages for many requests must not gather until the end of the turn.
                _consumers.Reports.SendIfLarge(_links);
                return outcome == GetOutcome.Answered;
            default:
                _links.Respond(request, MeasureRoom((QueueRoom)request.Body));
                return true;
        }
    }

    /// <summary>Returns the queue's remaining capacity, or null while its length is unknown.</summary>
    private QueueRoom? MeasureRoom(QueueRoom request)
    {
        var (room, unackedCount) = _store.Drive(window =>
        {
            _consumers.Reserve(window);
            return (window.Room, window.Consumers.UnackedCount);
        });
        var response = new QueueRoom { Messages = room?.Count ?? 0, BodyBytes = room?.Bytes ?? 0 };
        (_allowance ??= new()).Update(request, response, unackedCount, Meter.AckCount, _node.MonotonicMs);
        return room is null ? null : _router.WithTargets(response);
    }

    private bool IsSkippable(long offset) =>
        _store.Drive(window => window.IsPending(offset) && !window.Consumers.Prepared.Contains(offset));

    /// <summary>Settles one message, even if a consumer holds it. Returns null if the sender should retry.</summary>
    private async Task<QueueSkip?> SkipAsync(SkipMessage skip)
    {
        if (!IsSkippable(skip.Offset) || !_store.IsSame(skip.Offset, skip.LeaderEpoch))
            return new();
        _ = _store.Drive(window => window.Consumers.Settle(new(), [(skip.Offset, skip.Outcome)]));
        return await _store.StoreAsync() ? new() { IsPending = true } : null;
    }

    private QueueSkip? Read(long offset)
    {
        if (!IsSkippable(offset))
            return new();
        try
        {
            return _store.Read([offset]).Select(read => read.Message?.Unpooled()).First() is { } message
                ? new()
                {
                    IsPending = true,
                    LeaderEpoch = _store.LeaderEpoch,
                    Content = message.Bytes,
                }
                : new();
        }
        catch (IOException)
        {
            return null;
        }
    }

    private Task<bool> PurgeAsync(QueueCounts counts) =>
        _store.Drive(window =>
        {
            window.Purge();
            counts.Messages += _router.Purge();
            return _store.StoreAsync();
        });

    /// <summary>Routes dead letters and schedules the next state write. Returns the monotonic time at which more work is due.</summary>
    private long EndTurn(DeliveryWindow window)
    {
        var (monotonicMs, dueMs) = (_node.MonotonicMs, _router.RunTurn());
        // A restored copy of a delay queue discards the messages of other queues by design.
        if (window.Dead.DroppedCount > _reportedDropCount && _queue.Record.Copy is null)
            _node.Metrics?.Dropped.Add(window.Dead.DroppedCount - _reportedDropCount);
        _reportedDropCount = window.Dead.DroppedCount;
        if (_router.Steps.RunCount > _storedStepCount)
            _storeAtMs = monotonicMs;
        if (window.HasChanges || _consumers.Unstored.Count > 0)
        {
            var listedCount = window.Settings.Scan.PriorityMax > 0 && !_queue.IsInMemory ? window.OpenCount : 0;
            _storeAtMs = Math.Min(_storeAtMs, monotonicMs + StoreDelayMs + (listedCount / ListedPerMs));
        }

        return Math.Min(window.NextExpiryMs, window.Expiries?.DueMs ?? long.MaxValue) is not long.MaxValue and var expiryMs
            ? Math.Min(dueMs, monotonicMs + Math.Min(expiryMs - _node.Clock.DeliveryMs, ExpirySleepMsMax))
            : dueMs;
    }

    /// <summary>Detects that the last consumer has left, and deletes the queue when due. Channel reports wait for the deletion.</summary>
    private async ValueTask FollowConsumersAsync(int graceMs)
    {
        if (_hadConsumers && _consumers.ConsumerCount == 0)
            _lifetime.OnLastConsumerLeft(graceMs);
        if (_lifetime.IsAbandoned && _hadConsumers && _consumers.ConsumerCount == 0)
            _router.StopWaitingForRoutes();
        _hadConsumers = _consumers.ConsumerCount > 0;
        var isDue = IsOpen && DeleteAtMs <= _node.MonotonicMs && _store.Drive(window => window.Dead.WaitingCount == 0);
        if ((isDue ? _lifetime.PlanRemoval() : null) is { } removal)
        {
            // A deletion without a result may still happen, so no consumer may join until it has one.
            await _node.RetryAsync(DeletionRetries, RetryPolicy.NoDeadline, () => TryRemoveAsync(removal));
            _lifetime.RetryAfter(DeletionRetryMs);
        }

        if (DeleteAtMs <= _node.MonotonicMs)
            _lifetime.RetryAfter(DeletionRetryMs / 10);
    }

    private async Task<bool> TryRemoveAsync(IMessage removal) => !IsOpen || await _topology.TryChangeAsync(removal) is not null;

    private void StoreWhenDue()
    {
        if (_isStoring || _storeAtMs > _node.MonotonicMs)
            return;
        var serials = _consumers.Unstored.Select(channel => (channel, channel.Serial)).ToList();
        var stored = new Command.Stored(serials, _router.Steps.RunCount, _isUrgent, IsStored: false);
        _consumers.Unstored.Clear();
        (_storeAtMs, _storedStepCount, _isStoring, _isUrgent) = (long.MaxValue, stored.StepCount, true, false);
        var storing = _store.StoreAsync();
        _node.Spawn(async () => _inbox.TryPost(stored with { IsStored = await storing }));
    }

    private void OnStored(Command.Stored write)
    {
        Invariant.Check(_isStoring);
        _isStoring = false;
        if (!write.IsStored)
        {
            _consumers.Unstored.UnionWith(write.Serials.Select(one => one.Channel));
            (_storeAtMs, _isUrgent) = (_node.MonotonicMs, _isUrgent || write.IsUrgent);
            return;
        }

        _router.Steps.OnReplicated(write.StepCount);
        if (write.IsUrgent)
            _router.AfterArrival(Confirm);
        else
            Confirm();

        void Confirm() => write.Serials.ForEach(one => _consumers.OnStored(one.Channel, one.Serial));
    }

    /// <summary>A command that another thread posts to the leader's loop.</summary>
    private record Command
    {
        /// <summary>A command that only wakes the loop.</summary>
        public static readonly Command Wake = new();

        public sealed record Receive(Incoming Message, LeaderHandler Handle) : Command;

        public sealed record Break(NodeId Peer, bool IsGone) : Command;

        public sealed record FollowOptions : Command;

        public sealed record Describe(TaskCompletionSource<SurveyResult.LeaderFacts?> Result) : Command;

        public sealed record Drain(TaskCompletionSource<bool> IsStored) : Command;

        /// <summary>The result of a state write, with the channel updates and the number of router steps that it covered.</summary>
        public sealed record Stored(List<(AttachedChannel Channel, long Serial)> Serials, long StepCount, bool IsUrgent, bool IsStored)
            : Command;
    }
}
