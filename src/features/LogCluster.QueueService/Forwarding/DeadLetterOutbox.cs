using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// Feeds the dead letters of a <see cref="DeadLetterRouter"/> for one target queue partition to a <see cref="Shipper"/>. An in-memory queue
/// cannot deduplicate batches, so it receives ordinary publishes. A deleted queue counts as having accepted its letters, unless the
/// deletion required an empty queue.
/// <see cref="OutboxLetters"/> stores the letters, <see cref="OutboxReader"/> reads them, and <see cref="OutboxTarget"/> tracks their
/// destination.
/// </summary>
internal sealed class DeadLetterOutbox : IShipmentSource
{
    /// <summary>The time without progress after which the router stops waiting for this outbox.</summary>
    private const int StuckAfterMs = 1_000;

    /// <summary>The time without progress after which the outbox is reported. It exceeds most failovers, which need no operator.</summary>
    private const int ReportAfterMs = 15_000;

    /// <summary>The extra backoff for an unread batch, because each attempt reads it from the log again.</summary>
    private const int RereadPauseMs = 900;

    private static readonly WaitReason MemoryIsShort = WaitReason.Other("receives nothing while memory is low");
    private static readonly OutgoingRecord Placeholder = new(Key: null, Value: null, Headers: []);

    private readonly DeclaredNotes.StoredOutbox _stored;
    private readonly DeadLetterRouter _router;
    private readonly ForwardServices _services;
    private readonly OutboxLetters _letters;
    private readonly OutboxReader _reader;
    private readonly OutboxTarget _target;
    private Shipper? _shipper;
    private bool _isRunning;
    private long _progressMs;

    /// <summary>The current batch if it is not kept in memory; otherwise null.</summary>
    private UnreadBatch? _unread;

    /// <summary>Why the last batch could not be planned.</summary>
    private WaitReason? _planObstacle;

    /// <summary>The permanent error with which the target has rejected the current batch.</summary>
    private ErrorCode _refusal;

    public DeadLetterOutbox(DeclaredNotes.StoredOutbox stored, DeadLetterRouter router, ForwardServices services)
    {
        _stored = stored;
        _router = router;
        _services = services;
        _letters = new(stored, router, onListed: offset => router.OnListed(offset, this));
        _reader = new(_letters, router, services.Node);
        _target = new(stored.Queue, router, services);
        _progressMs = services.Node.MonotonicMs;
    }

    /// <summary>The states of an outbox. Time moves it to the next state, and each delivered batch returns it to the first two.</summary>
    private enum Flow
    {
        Empty,
        Moving,

        /// <summary>The router no longer waits for this outbox.</summary>
        Stuck,

        /// <summary>The outbox is stuck, and is reported even without a known cause.</summary>
        Overdue,
    }

    /// <inheritdoc cref="OutboxLetters.Listed"/>
    public IReadOnlyList<long> Listed => _letters.Listed;

    public bool IsClosed => _router.IsClosed;

    public bool IsEmpty => _letters.IsEmpty;

    public bool IsIdle => IsEmpty && !_isRunning;

    public bool IsStuck => State is Flow.Stuck or Flow.Overdue;

    /// <summary>
    /// Whether the target is a stuck disk-backed queue, which may be waiting for the disk space that these dead letters occupy.
    /// </summary>
    public bool MayLackSpace => IsStuck && !(WaitsForRoom && _target.Room.IsFull) && _target.Next is { IsInMemory: false };

    /// <inheritdoc cref="OutboxTarget.WaitsForRoom"/>
    public bool WaitsForRoom => _target.WaitsForRoom;

    /// <summary>Whether letters remain that a length limit has blocked, or whose limited target does not report its capacity.</summary>
    public bool HasBlockedLetters => WaitsForRoom || (IsStuck && _target.Room.IsFull) || (!IsEmpty && Relay is not null);

    /// <inheritdoc cref="OutboxTarget.Relay"/>
    public AmqpQueue? Relay => _target.Relay;

    public bool ChecksCapacity => true;

    /// <summary>Why the outbox's letters are blocked; null while it makes progress.</summary>
    public WaitReason? Obstacle =>
        IsStuck && Fault is { } fault ? WaitReason.Other(fault).ForTarget(Topic is "" ? _target.Next?.Name ?? "" : Topic) : null;

    /// <summary>The monotonic time at which the outbox becomes stuck or must be reported.</summary>
    public long NextCheckMs =>
        State switch
        {
            Flow.Moving => _progressMs + StuckAfterMs,
            Flow.Stuck => _progressMs + ReportAfterMs,
            _ => long.MaxValue,
        };

    public string Topic => _target.Next?.FindWriteTopic(Node.Image)?.Name ?? "";

    /// <summary>Always null: permissions and quotas were applied when the letters were routed.</summary>
    public Sender? Owner => null;

    public WaitReason? WaitReason => _reader.AwaitsMemory ? MemoryIsShort : _planObstacle;

    private Flow State =>
        IsEmpty
            ? Flow.Empty
            : (Node.MonotonicMs - _progressMs) switch
            {
                < StuckAfterMs => Flow.Moving,
                < ReportAfterMs => Flow.Stuck,
                _ => Flow.Overdue,
            };

    private string? Fault =>
        _refusal != ErrorCode.None ? $"rejects records with {_refusal}"
        : WaitsForRoom ? "is at the length limit of its operator policy; consume its messages or raise the limit"
        : State == Flow.Overdue ? WaitReason?.Text ?? "does not respond, or has too few replicas in sync"
        : null;

    private AmqpContext Node => _services.Node;

    /// <summary>
    /// Adds a dead letter to the individually stored offsets. Returns false if the letter must go into the run-length encoded tail instead.
    /// </summary>
    public bool TryList(long offset)
    {
        if (IsEmpty)
            _progressMs = Node.MonotonicMs;
        return _letters.TryList(offset, IsStuck);
    }

    public void AddToTail(long offset, DeathReason reason) => _letters.AddToTail(offset, reason);

    /// <inheritdoc cref="OutboxLetters.Purge"/>
    public void Purge() => _letters.Purge();

    public void WriteTo(DeclaredNotes notes) => _letters.WriteTo(notes);

    /// <summary>Starts sending, unless the outbox is already sending or is empty.</summary>
    public void Start()
    {
        _letters.RefillList();
        if (_isRunning || IsEmpty)
            return;
        _isRunning = true;
        Node.Spawn(() =>
        {
            // A failure ends the leader, and the next one resumes the outbox.
            _router.Steps.Watch(ShipAllAsync());
            return Task.CompletedTask;
        });
    }

    public async Task<bool> RunAndReplicateAsync(Action step)
    {
        await _target.MeasureRoomAsync(hasBatchInFlight: _letters.SentCount > 0);
        return await _router.Steps.RunAndReplicateAsync(() =>
        {
            step();
            _isRunning = !IsEmpty;
            if (IsEmpty)
                _target.OnEmptied();
        });
    }

    public Shipment? Resume()
    {
        if (!Node.Failpoints.RepeatsDeadLetters)
            RemoveFirst(_letters.SentCount);
        var count = _letters.SentCount;
        if (count == 0 || !Node.Failpoints.RepeatsDeadLettersIdempotently || _target.Next is not { } target)
            return null;
        if (!_reader.Fit(count))
            return ShipmentOf(LeaveUnread(count, target), target, _stored.TopicId);
        if (_reader.ReadFirst(count, static message => message.Unpooled()) is not { } messages)
            return null;
        _reader.Charge(2 * OutboxReader.SizeOf(messages));
        return ShipmentOf(RecordsOf(messages, target), target, _stored.TopicId);
    }

    public Shipment? Plan(int recordsMax)
    {
        var target = _target.Next;
        var topic = target?.FindWriteTopic(Node.Image);
        _planObstacle =
            target is null ? null
            : topic is null ? WaitReason.Other("is not known to this node yet")
            : _router.BatchMemory is { Budget.FreeBytes: <= 0, Bytes: > 0 } ? MemoryIsShort
            : null;
        if (_planObstacle is not null || _target.Room.IsFull)
            return null;
        var messages = NextBatch(target, recordsMax);
        return IsEmpty ? null : ShipmentOf(messages is [] ? LeaveUnread(1, target!) : RecordsOf(messages, target!), target!, topic!.Id);
    }

    public async Task<ErrorCode> SendAsync(OutgoingBatch batch, Func<OutgoingBatch, Task<ErrorCode>> send)
    {
        var error = await (
            _unread is { } unread ? SendUnreadAsync(unread, records => send(batch with { Records = records })) : send(batch)
        );
        var isDiscarded = error == ErrorCode.None && !await QueueSeals.MayConfirmAsync(_stored.Queue, _services.Topology, Node);
        return isDiscarded ? ErrorCode.UnknownTopicId : error;
    }

    public void Store(Shipment? shipment)
    {
        _letters.Store(shipment);
        if (shipment is null)
            _unread = null;
        _reader.Charge(2L * (shipment?.Batches.Single().Records.Sum(record => record.SizeBytesMax) ?? 0));
    }

    public void OnError(OutgoingBatch batch, ErrorCode error)
    {
        if (!error.IsRetriable() && (batch.Records.Count == 1 || !error.RefusesRecords()))
            _refusal = error;
    }

    public void Complete(IReadOnlyList<OutgoingBatch> refused) => RemoveFirst(refused.Count == 0 ? _letters.SentCount : 0);

    private async Task ShipAllAsync()
    {
        var shipping = Node.Queues.Services;
        if (_target.Next is { IsInMemory: true } target)
            await WriteAllAsync(target);
        else
            await (_shipper ??= new(this, shipping.Producer, shipping.Rules.Shipping, Node.Time)).ShipAllAsync();
    }

    private async Task WriteAllAsync(AmqpQueue target)
    {
        List<AmqpMessage> batch = [];
        var (count, hasMore) = (0, true);
        while (await RunAndReplicateAsync(Step) && hasMore)
        {
            if (count > 0)
                await (
                    _unread is { } unread ? _reader.WithinBudgetAsync(unread, static messages => messages, WriteAsync) : WriteAsync(batch)
                );
            else if (!await Node.PauseAsync(1))
                return;
        }

        void Step()
        {
            RemoveFirst(count);
            batch = _target.Room.IsFull ? [] : NextBatch(_target.Next, int.MaxValue);
            hasMore = !IsEmpty;
            count = batch is [] && hasMore && !_target.Room.IsFull ? LeaveUnread(1, target).Count : batch.Count;
            _reader.Charge(OutboxReader.SizeOf(batch));
        }

        Task<ErrorCode> WriteAsync(List<AmqpMessage> messages)
        {
            var written = new TaskCompletionSource<ErrorCode>(TaskCreationOptions.RunContinuationsAsynchronously);
            var next = Relay ?? target;
            foreach (var message in messages[..^1])
                _services.Writers.Forward(_target.WrapIfRelayed(message, next), [next], onDone: () => { }, isFromOutbox: true);
            _services.Writers.Forward(
                _target.WrapIfRelayed(messages[^1], next),
                [next],
                onDone: () => written.SetResult(ErrorCode.None),
                isFromOutbox: true
            );
            return written.Task;
        }
    }

    private async Task<ErrorCode> SendUnreadAsync(UnreadBatch unread, Func<List<OutgoingRecord>, Task<ErrorCode>> send)
    {
        var error = await _reader.WithinBudgetAsync(unread, messages => RecordsOf(messages, unread.Target), send);
        if (error.IsRetriable() && !IsClosed)
            await Node.PauseAsync(RereadPauseMs);
        return error;
    }

    /// <summary>
    /// Reads the next batch, and drops undeliverable letters. Returns an empty list if the outbox is then empty, or its first letter is too
    /// large to keep in memory.
    /// </summary>
    private List<AmqpMessage> NextBatch(AmqpQueue? target, int countMax)
    {
        while (target is null && !IsEmpty)
            RemoveFirst(Listed.Count);
        while (!IsEmpty && _reader.Fit(1))
        {
            if (_reader.ReadNext(_target.Room, countMax) is [_, ..] batch)
                return batch;
            RemoveFirst(1);
        }

        return [];
    }

    /// <summary>Plans a batch of the first dead letters without loading their content, and returns placeholder records.</summary>
    private List<OutgoingRecord> LeaveUnread(int count, AmqpQueue target)
    {
        _unread = _reader.PlanUnread(count, target);
        return [.. Enumerable.Repeat(Placeholder, count)];
    }

    private void RemoveFirst(int count)
    {
        if (count > 0)
        {
            _progressMs = Node.MonotonicMs;
            _refusal = ErrorCode.None;
        }

        _letters.RemoveFirst(count);
        Store(null);
    }

    private List<OutgoingRecord> RecordsOf(List<AmqpMessage> messages, AmqpQueue target) =>
        [
            .. messages.Zip(Listed, (message, offset) =>
                MessageRecords.ToRecord(_target.WrapIfRelayed(message, target), target, Node.Runtime.TimestampMs, _router.OriginOf(offset))
            ),
        ];

    private Shipment ShipmentOf(List<OutgoingRecord> records, AmqpQueue target, Uuid topicId) =>
        new(topicId, [new(_stored.Partition, records, _stored.ProducerId, _stored.Sequence)], target.Record.MetadataOffset);
}
