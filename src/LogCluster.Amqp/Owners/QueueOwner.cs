using LogCluster.Amqp.Forwarding;
using LogCluster.Amqp.Links;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Stores;
using LogCluster.Amqp.Topologies;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Owners;

/// <summary>
/// The loop of one partition of a queue, on the node that leads it or has it in memory: the driver of a <see cref="QueueCore"/>. It sleeps
/// until something happens. The owner of partition 0 also deletes a queue that is auto-delete or has expired. Any thread may post.
/// </summary>
internal sealed class QueueOwner
{
    /// <summary>After a fail-over, channels have so long to say which messages they hold, before those go to others.</summary>
    private const int TakeoverMs = 500;

    /// <summary>Acknowledgements gather for so long, and share one write. Their channels keep them until then.</summary>
    private const int StoreDelayMs = 50;

    /// <summary>An auto-delete queue outlasts the node of its last consumer by so long, because that consumer may reconnect.</summary>
    private const int ReconnectMs = 10_000;

    private const int DeletionRetryMs = 1_000;
    private const int HoldCheckMs = 1_000;

    private readonly AmqpQueue _queue;
    private readonly IQueueStore _store;
    private readonly TopologyCopy _topology;
    private readonly NodeLinks _links;
    private readonly AmqpContext _node;
    private readonly Forwarder _forwarder;
    private readonly QueueLimits _limits;
    private readonly QueueCore _core;
    private readonly Alarm _alarm;
    private readonly bool _isAutoDelete;
    private readonly bool _mayExpire;

    /// <summary>Messages of nodes, actions to run on the loop, and nulls that only wake it.</summary>
    private readonly Mailbox<object?> _inbox = new();

    private readonly List<Incoming> _questions = [];
    private volatile bool _isStopped;
    private bool _isStoring;

    /// <summary>A channel closes, and must not do so before its dead letters have arrived.</summary>
    private bool _isUrgent;
    private bool _hadConsumers;
    private bool _wasConsumed;
    private long _storeAtMs = long.MaxValue;
    private long _autoDeleteAtMs = long.MaxValue;
    private long _deletionRetryAtMs = long.MinValue;
    private long _usedMs;

    public QueueOwner(AmqpQueue queue, int partition, IQueueStore store, NodeLinks links, ForwardServices services)
    {
        var (node, topology, _) = services;
        _queue = queue;
        _store = store;
        _topology = topology;
        _links = links;
        _node = node;
        _forwarder = new(queue, store, services, Wake);
        _limits = new(queue, store, _forwarder, node);
        _core = new(queue, store, _limits, _forwarder, node);
        _alarm = new(node.Time, Wake);
        _isAutoDelete = partition == 0 && queue.Record.IsAutoDelete;
        _mayExpire = partition == 0;
    }

    public QueueMeter Meter => _core.Meter;

    private bool IsOpen => !_isStopped && !_store.IsClosed;

    private long DeleteAtMs =>
        _core.ConsumerCount > 0 || !_forwarder.IsEmpty
            ? long.MaxValue
            : Math.Max(
                _deletionRetryAtMs,
                Math.Min(_autoDeleteAtMs, _usedMs + (_mayExpire ? _limits.Terms.ExpiresMs : null) ?? long.MaxValue)
            );

    /// <summary>Has the sender of a message that no owner takes try again.</summary>
    public static void Refuse(Incoming message, NodeLinks links)
    {
        if (message.Body is QueueUpdate update)
            links.Send(
                message.From,
                new QueueReport
                {
                    Attachment = update.Attachment,
                    Epoch = update.Epoch,
                    IsLost = true,
                }
            );
        else
            links.Respond(message, message.Body is QueueAppend ? new QueueCounts { Messages = -1 } : null);
    }

    public bool TryPost(Incoming message) => _inbox.TryPost(message);

    public void OnBreak(NodeId peer, bool isGone) => _inbox.TryPost(() => _core.OnBreak(peer, isGone));

    public void OnTermsChanged() => _inbox.TryPost((Action)FollowTerms);

    /// <summary>An owner that ends first, or cannot open its store, gives no result.</summary>
    public bool TryDescribe(int partition, TaskCompletionSource<SurveyResult.OwnerFacts?> result) =>
        _inbox.TryPost(new Action(() => result.TrySetResult(IsOpen ? _core.Describe(partition) : null)));

    public void Stop()
    {
        _isStopped = true;
        Wake();
    }

    /// <summary>Runs until it is stopped or its store closes. False if the store could not be opened.</summary>
    public async Task<bool> RunAsync()
    {
        try
        {
            if (!await _store.OpenAsync(Wake))
                return false;
            _usedMs = _node.MonotonicMs;
            FollowTerms();
            _forwarder.Restore(_store.ReadNotes());
            // A delay queue has no consumers.
            if (_store.HadOwner && !_queue.IsDelayQueue)
                await TakeOverAsync();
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
            _inbox.Close();
            _alarm.Stop();
            _forwarder.Close();
            _store.Close();
            _core.Close();
            _core.SendReports(_links);
            foreach (var message in _questions.Concat(TakeAll().OfType<Incoming>()))
                Refuse(message, _links);
        }
    }

    private void FollowTerms()
    {
        var expiresMs = _limits.Terms.ExpiresMs;
        _limits.Follow(_topology.TermsOf(_queue.Id));
        if (expiresMs != _limits.Terms.ExpiresMs)
            _usedMs = _node.MonotonicMs;
    }

    public void Wake() => _inbox.TryPost(null);

    private IEnumerable<object?> TakeAll()
    {
        for (var left = _inbox.Count; left > 0 && _inbox.TryTake(out var item); left--)
            yield return item;
    }

    /// <summary>
    /// Applies the states of all channels before anything is delivered. It then goes through all messages in their order, so that each
    /// break has its effect. Nothing was delivered in between, so a state may be applied twice.
    /// </summary>
    private async Task TakeOverAsync()
    {
        await _node.PauseAsync(TakeoverMs);
        var items = TakeAll().ToList();
        var states =
            from message in items.OfType<Incoming>()
            let update = message.Body as QueueUpdate
            where update?.State is not null
            orderby update.State!.Consumers.Select(consumer => consumer.Standing).DefaultIfEmpty().Min()
            select (message.From, update);
        foreach (var (from, update) in states)
            _core.TryUpdate(from, update);
        foreach (var item in items)
            await HandleAsync(item);
    }

    private async ValueTask TurnAsync()
    {
        for (var left = _inbox.Count; left > 0 && _inbox.TryTake(out var item); left--)
            await HandleAsync(item);
        var dueMs = _core.EndDoubts();
        await DispatchAsync();
        await EnforceLimitsAsync();
        await FollowConsumersAsync(graceMs: ReconnectMs);
        await AnswerAsync();
        dueMs = Math.Min(Math.Min(dueMs, _forwarder.RunTurn()), _limits.DueMs);
        if (_core.WasHeld)
            dueMs = Math.Min(dueMs, _node.MonotonicMs + HoldCheckMs);
        StoreWhenDue();
        dueMs = Math.Min(dueMs, Math.Min(_store.Maintain(), DeleteAtMs));
        _alarm.WakeBy(_isStoring ? dueMs : Math.Min(dueMs, _storeAtMs));
        _core.SendReports(_links);
        // A busy queue must not keep the thread from all others.
        if (_inbox.Count > 0)
            await Task.Yield();
    }

    private async ValueTask HandleAsync(object? item)
    {
        switch (item)
        {
            case Action action:
                action();
                await FollowConsumersAsync(graceMs: ReconnectMs);
                break;
            case Incoming message when !IsOpen:
                Refuse(message, _links);
                break;
            case Incoming { Body: QueueUpdate update } message:
                await UpdateAsync(message, update);
                break;
            case Incoming { Body: QueueInquiry or QueueRoom } call:
                _questions.Add(call);
                break;
            case Incoming { Body: QueueAppend append } call when _store is MemoryStore memory:
                _links.Respond(
                    call,
                    new QueueCounts { Messages = append.Contents.TakeWhile(bytes => memory.TryAppend(new(bytes))).Count() }
                );
                break;
        }
    }

    private async ValueTask UpdateAsync(Incoming message, QueueUpdate update)
    {
        if (!_core.TryUpdate(message.From, update))
            return;
        if (update.IsUrgent && _core.Unstored.Count > 0)
            (_storeAtMs, _isUrgent) = (_node.MonotonicMs, true);
        if (update.State is { } state)
            await FollowConsumersAsync(graceMs: state.IsForced ? ReconnectMs : 0);
        if (update.WantsOne)
            _questions.Add(message);
    }

    /// <summary>Responds to basic.get and to inquiries, after consumers have got all that they have credit for.</summary>
    private async ValueTask AnswerAsync()
    {
        foreach (var question in _questions)
        {
            if (question.Body is not (QueueInquiry { Purges: true } or QueueRoom))
                _usedMs = _node.MonotonicMs;
            if (question.Body is QueueInquiry inquiry)
                _ = RespondAsync(question, IsOpen ? await CountAsync(inquiry.Purges) : null);
            if (question.Body is QueueRoom)
                _links.Respond(question, IsOpen ? MeasureRoom() : null);
            while (IsOpen && question.Body is QueueUpdate get && !_core.TryGet(get))
                await Task.Yield();
        }

        // A get or a purge changes the head.
        if (_questions.Exists(question => question.Body is QueueUpdate or QueueInquiry { Purges: true }))
            Wake();
        _questions.Clear();
    }

    /// <summary>A client that has seen messages leave this queue finds their dead letters, and may delete it.</summary>
    private async Task RespondAsync(Incoming question, QueueCounts? counts)
    {
        await _forwarder.DrainAsync();
        _links.Respond(question, counts);
    }

    private QueueRoom? MeasureRoom()
    {
        if (_store.Measure() is not { } ready)
            return null;
        var (count, bytes) = _limits.Terms.RoomAt(ready);
        return new() { Messages = count, BodyBytes = bytes };
    }

    /// <summary>A million messages that expire at once take many turns, between which channels and other queues go on.</summary>
    private async ValueTask EnforceLimitsAsync()
    {
        const int RoundsMax = 16;
        for (var round = 0; round < RoundsMax; round++)
        {
            if (!IsOpen || !_core.EnforceLimits(isAsked: _questions.Exists(question => question.Body is not QueueUpdate)))
                return;
            await Task.Yield();
            await DispatchAsync();
        }

        Wake();
    }

    private async Task<QueueCounts?> CountAsync(bool purges)
    {
        var counts = new QueueCounts { Messages = _store.CountReady(), Consumers = _core.ConsumerCount };
        if (!purges)
            return counts;
        _store.Purge();
        _limits.OnHeadChanged();
        return await _forwarder.StoreAsync() ? counts : null;
    }

    private async ValueTask DispatchAsync()
    {
        for (var round = 0; IsOpen && _core.Dispatch(); round++)
        {
            _core.SendReports(_links);
            if (round > 0)
                await Task.Yield();
        }
    }

    /// <summary>Notices that the last consumer has left, and deletes the queue when that is due. Reports wait for the deletion.</summary>
    private async ValueTask FollowConsumersAsync(int graceMs)
    {
        if (_hadConsumers && _core.ConsumerCount == 0)
        {
            _usedMs = _node.MonotonicMs;
            _autoDeleteAtMs = _isAutoDelete ? _usedMs + graceMs : long.MaxValue;
        }

        _hadConsumers = _core.ConsumerCount > 0;
        _wasConsumed |= _hadConsumers;
        (_store as TopicStore)?.SetUse(isConsumed: _hadConsumers || _queue.IsDelayQueue, isForDelays: !_wasConsumed && _limits.PassesOn);
        // A deletion without a result may still happen, so no consumer may join until it has one.
        while (IsOpen && DeleteAtMs <= _node.MonotonicMs)
        {
            if (await _topology.TryChangeAsync(new TopologyRemoval { Id = _queue.Id, IsFromOwner = true }) is null)
                await _node.PauseAsync(DeletionRetryMs / 10);
            else
                _deletionRetryAtMs = _node.MonotonicMs + DeletionRetryMs;
        }
    }

    private void StoreWhenDue()
    {
        if (_core.Unstored.Count == 0 && !_limits.HasChanges)
            return;
        _storeAtMs = Math.Min(_storeAtMs, _node.MonotonicMs + StoreDelayMs);
        if (_isStoring || _storeAtMs > _node.MonotonicMs)
            return;
        var serials = _core.Unstored.Select(channel => (Channel: channel, channel.Serial)).ToList();
        _core.Unstored.Clear();
        _storeAtMs = long.MaxValue;
        _isStoring = true;
        var storing = _forwarder.StoreAsync();
        var draining = _isUrgent ? _forwarder.DrainAsync() : Task.CompletedTask;
        _isUrgent = _limits.HasChanges = false;
        _node.Spawn(async () =>
        {
            await draining;
            var isStored = await storing;
            _inbox.TryPost(() => OnStored(serials, isStored));
        });
    }

    private void OnStored(List<(AttachedChannel Channel, long Serial)> serials, bool isStored)
    {
        _isStoring = false;
        foreach (var (channel, serial) in serials)
        {
            if (isStored)
                _core.OnStored(channel, serial);
            else
                _core.Unstored.Add(channel);
        }
    }
}
