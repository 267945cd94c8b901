using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Node.Authorization;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// Buffers the dead letters of a <see cref="DeadLetterRouter"/> for one target queue partition, and feeds them to a <see cref="Shipper"/>.
/// An in-memory queue cannot deduplicate batches, so it receives ordinary publishes. A deleted queue counts as having accepted its letters.
/// <para>
/// Each state write lists the first letters individually. While the target is stuck, further letters go into a run-length encoded tail,
/// which stays cheap as it grows.
/// </para>
/// <para>
/// A batch stays in memory only if it is small relative to the queue budget. Larger batches are planned <i>unread</i>: each attempt
/// acquires memory, reads the batch and releases it. A letter for many queues is therefore copied for a few at a time, and a stuck target
/// holds no memory.
/// </para>
/// <para>
/// An in-memory source would lose its waiting letters in a crash. Once its target is full, the outbox therefore <i>relays</i> all letters
/// through the replicated queue of the <see cref="DeliveryDelays"/>, where they wait instead. It never switches back, to preserve order.
/// </para>
/// <para>
/// Invariant: if the list is empty, so is the tail.
/// </para>
/// </summary>
internal sealed class DeadLetterOutbox(DeclaredNotes.StoredOutbox state, DeadLetterRouter router, ForwardServices services)
    : IShipmentSource
{
    /// <summary>The time without progress after which the router stops waiting for this outbox.</summary>
    private const int StuckAfterMs = 1_000;

    /// <summary>The time without progress after which the outbox is reported. It exceeds most failovers, which need no operator.</summary>
    private const int ReportAfterMs = 15_000;

    /// <summary>The extra backoff for an unread batch, because each attempt reads it from the log again.</summary>
    private const int RereadPauseMs = 900;

    /// <summary>The longest pause between two checks of a full target.</summary>
    private const int RoomPauseMsMax = 200;

    private const int RelayRetryMs = 10_000;

    private const string MemoryIsShort = "receives nothing while memory is low";

    private static readonly OutgoingRecord Unread = new(Key: null, Value: null, Headers: []);

    private static int LetterBatchBytes => Knob.Of(256 << 10);

    /// <summary>The maximum number of dead letters per batch, because building a batch blocks other queues.</summary>
    private static int LettersPerBatch => Knob.Of(256);

    private readonly LinkedList<DeclaredNotes.LetterRun> _tail = [];
    private Shipper? _shipper;
    private bool _isRunning;
    private long _chargedBytes;

    /// <summary>The current batch if it is not kept in memory; otherwise null.</summary>
    private UnreadBatch? _unread;

    /// <summary>
    /// The target's capacity for the next batch. An already planned batch is sent regardless, because the target may have received it.
    /// </summary>
    private Room _room = Room.Unlimited;
    private ErrorCode _refusal;

    /// <summary>The target queue once its letters are relayed; otherwise null.</summary>
    private AmqpQueue? _relayedTarget;
    private long _relayRetryAtMs = long.MinValue;
    private long _progressMs = services.Node.MonotonicMs;

    /// <summary>The offsets of the individually listed letters, which precede the tail.</summary>
    public IReadOnlyList<long> Listed => state.Offsets;

    public bool IsClosed => router.IsClosed;

    public bool IsEmpty => state.Offsets.Count == 0;

    public bool IsIdle => IsEmpty && !_isRunning;

    public bool IsStuck => !IsEmpty && Node.MonotonicMs - _progressMs >= StuckAfterMs;

    /// <summary>
    /// Whether the target is a stuck disk-backed queue, which may be waiting for the disk space that these dead letters occupy.
    /// </summary>
    public bool MayLackSpace => IsStuck && !(WaitsForRoom && _room.IsFull) && Target is { IsInMemory: false };

    /// <summary>
    /// Whether the target has reached an operator's length limit since the outbox was last empty. The source then rejects publishers.
    /// </summary>
    public bool WaitsForRoom { get; private set; }

    /// <summary>Whether letters remain that a length limit has blocked, or whose limited target does not report its capacity.</summary>
    public bool HasBlockedLetters => WaitsForRoom || (IsStuck && _room.IsFull) || (!IsEmpty && Relay is not null);

    /// <summary>The delay queue through which the letters are relayed, or null.</summary>
    public AmqpQueue? Relay => _relayedTarget is { } target ? DeliveryDelays.FindQueue(target.VirtualHost, services.Topology) : null;

    public bool ChecksCapacity => true;

    /// <summary>Why the outbox's letters are blocked; null while it makes progress.</summary>
    public WaitReason? Obstacle =>
        IsStuck && Fault is { } fault ? WaitReason.Other(fault).ForTarget(Topic is "" ? Target?.Name ?? "" : Topic) : null;

    /// <summary>The monotonic time at which the outbox becomes stuck or must be reported.</summary>
    public long NextCheckMs =>
        IsEmpty || Node.MonotonicMs - _progressMs >= ReportAfterMs ? long.MaxValue : _progressMs + (IsStuck ? ReportAfterMs : StuckAfterMs);

    public string Topic => Target?.FindWriteTopic(Node.Image)?.Name ?? "";

    /// <summary>Always null: permissions and quotas were applied when the letters were routed.</summary>
    public Sender? Owner => null;

    public WaitReason? WaitReason { get; private set; }

    private string? Fault =>
        _refusal != ErrorCode.None ? $"rejects records with {_refusal}"
        : WaitsForRoom ? "is at the length limit of its operator policy; consume its messages or raise the limit"
        : Node.MonotonicMs - _progressMs >= ReportAfterMs ? WaitReason?.Text ?? "does not respond, or has too few replicas in sync"
        : null;

    private long RoomBytes => Math.Min(LetterBatchBytes, router.BatchMemory.Budget.FreeBytes / 16);

    private AmqpContext Node => services.Node;

    private AmqpQueue? Target => services.Topology.FindQueue(state.Queue) is { } target ? Relay ?? target : null;

    /// <summary>
    /// Adds a dead letter to the individually stored offsets. Returns false if the letter must go into the run-length encoded tail instead.
    /// </summary>
    public bool TryList(long offset)
    {
        if (_tail.Count > 0 || (IsStuck && state.Offsets.Count >= LettersPerBatch))
            return false;
        if (IsEmpty)
            _progressMs = Node.MonotonicMs;
        state.Offsets.Add(offset);
        return true;
    }

    public void AddToTail(long offset, DeathReason reason)
    {
        var number = DeadRecords.StoredNumberOf(reason);
        if (_tail.Last?.Value is { } last && last.First + last.Count == offset && last.Reason == number)
            last.Count++;
        else
            _tail.AddLast(
                new DeclaredNotes.LetterRun
                {
                    First = offset,
                    Count = 1,
                    Reason = number,
                }
            );
    }

    /// <summary>Discards all letters except those that may be in flight.</summary>
    public void Purge()
    {
        var keptCount = Math.Max(1, state.SentCount);
        for (; state.Offsets.Count > keptCount || _tail.Count > 0; ListTail(keptCount + LettersPerBatch))
        {
            state.Offsets[keptCount..].ForEach(offset => router.OnLeft(offset, hasArrived: false));
            state.Offsets.RemoveRange(keptCount, state.Offsets.Count - keptCount);
        }
    }

    /// <summary>Starts sending, unless the outbox is already sending or is empty.</summary>
    public void Start()
    {
        ListTail(LettersPerBatch);
        if (_isRunning || IsEmpty)
            return;
        _isRunning = true;
        Node.Spawn(() =>
        {
            // A failure ends the leader, and the next one resumes the outbox.
            router.Steps.Watch(ShipAllAsync());
            return Task.CompletedTask;
        });
    }

    public void Describe(DeclaredNotes notes)
    {
        notes.Outboxes.Add(
            new()
            {
                Queue = state.Queue,
                Partition = state.Partition,
                Offsets = [.. state.Offsets],
                SentCount = state.SentCount,
                TopicId = state.TopicId,
                ProducerId = state.ProducerId,
                Sequence = state.Sequence,
            }
        );
        if (_tail.Count > 0)
            notes.Tails.Add(
                new()
                {
                    Queue = state.Queue,
                    Partition = state.Partition,
                    ListedCount = state.Offsets.Count,
                    Runs = [.. _tail],
                }
            );
    }

    public async Task<bool> RunAndReplicateAsync(Action step)
    {
        await MeasureRoomAsync();
        return await router.Steps.RunAndReplicateAsync(() =>
        {
            step();
            _isRunning = !IsEmpty;
            WaitsForRoom &= _isRunning;
        });
    }

    public Shipment? Resume()
    {
        if (!Node.Failpoints.RepeatsDeadLetters)
            RemoveFirst(state.SentCount);
        if (state.SentCount == 0 || !Node.Failpoints.RepeatsDeadLettersIdempotently || Target is not { } target)
            return null;
        if (!Fit(state.SentCount))
            return ShipmentOf(LeaveUnread(state.SentCount, target), target, state.TopicId);
        if (ReadFirst(state.SentCount, static message => message.Unpooled()) is not { } messages)
            return null;
        Charge(2 * SizeOf(messages));
        return ShipmentOf(RecordsOf(messages, target), target, state.TopicId);
    }

    public Shipment? Plan(int recordsMax)
    {
        var target = Target;
        var topic = target?.FindWriteTopic(Node.Image);
        WaitReason =
            target is null ? null
            : topic is null ? WaitReason.Other("is not known to this node yet")
            : router.BatchMemory is { Budget.FreeBytes: <= 0, Bytes: > 0 } ? WaitReason.Other(MemoryIsShort)
            : null;
        if (WaitReason is not null || _room.IsFull)
            return null;
        var messages = NextBatch(target, recordsMax);
        return IsEmpty ? null : ShipmentOf(messages is [] ? LeaveUnread(1, target!) : RecordsOf(messages, target!), target!, topic!.Id);
    }

    public Task<ErrorCode> SendAsync(OutgoingBatch batch, Func<OutgoingBatch, Task<ErrorCode>> send) =>
        _unread is { } unread ? SendUnreadAsync(unread, records => send(batch with { Records = records })) : send(batch);

    public void Store(Shipment? shipment)
    {
        var batch = shipment?.Batches.Single();
        state.SentCount = batch?.Records.Count ?? 0;
        state.TopicId = shipment?.TopicId ?? default;
        state.ProducerId = batch?.ProducerId ?? 0;
        state.Sequence = batch?.Sequence ?? 0;
        Invariant.Check(state.SentCount <= state.Offsets.Count);
        _unread = shipment is null ? null : _unread;
        Charge(2L * (batch?.Records.Sum(record => record.SizeBytesMax) ?? 0));
    }

    public void OnError(OutgoingBatch batch, ErrorCode error)
    {
        if (!error.IsRetriable() && (batch.Records.Count == 1 || !error.RefusesRecords()))
            _refusal = error;
    }

    public void Complete(IReadOnlyList<OutgoingBatch> refused) => RemoveFirst(refused.Count == 0 ? state.SentCount : 0);

    /// <summary>
    /// Refreshes the target's free capacity before a shipper step. Waits for capacity, unless the step has an in-flight batch to complete.
    /// </summary>
    private async ValueTask MeasureRoomAsync()
    {
        var mayWait = _room.IsFull && state.SentCount == 0;
        for (var pauseMs = 5; ; pauseMs = Math.Min(2 * pauseMs, RoomPauseMsMax))
        {
            var room = Relay is not null
                ? Room.Unlimited
                : await services.Writers.Rooms.ForForwardingAsync(state.Queue, WaitsForRoom, router.IsFlushing);
            _room = room ?? Room.None;
            WaitsForRoom = room != Room.Unlimited && (WaitsForRoom || (mayWait && room is { IsFull: true }));
            if (!mayWait || !_room.IsFull || IsClosed || Node.IsStopped || Node.Queues.Services.Producer.Shippers.IsDraining)
                return;
            if (
                WaitsForRoom
                && Target is { HasEnvelopes: false } target
                && router.IsOutlivedBy(target)
                && Node.MonotonicMs >= _relayRetryAtMs
            )
                await StartRelayAsync(target);
            await Node.PauseAsync(pauseMs);
        }
    }

    private async Task StartRelayAsync(AmqpQueue target)
    {
        try
        {
            if (DeliveryDelays.FindQueue(target.VirtualHost, services.Topology) is null)
                await services.CreateDelayQueueAsync(target.VirtualHost);
            _relayedTarget = target;
        }
        catch (AmqpException e)
        {
            _relayRetryAtMs = Node.MonotonicMs + RelayRetryMs;
            Node.LogOf(LogArea.Groups).LogAmqpForwardingWaits(DeliveryDelays.Exchange, e.Message);
        }
    }

    private AmqpMessage Address(AmqpMessage letter, AmqpQueue next) =>
        next.HasEnvelopes && _relayedTarget is { } target ? DeliveryDelays.WrapLetter(letter, target, next) : letter;

    private async Task ShipAllAsync()
    {
        var shipping = Node.Queues.Services;
        if (Target is { IsInMemory: true } target)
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
                await (_unread is { } unread ? WithinBudgetAsync(unread, static messages => messages, WriteAsync) : WriteAsync(batch));
            else if (!await Node.PauseAsync(1))
                return;
        }

        void Step()
        {
            RemoveFirst(count);
            batch = _room.IsFull ? [] : NextBatch(Target, int.MaxValue);
            hasMore = !IsEmpty;
            count = batch is [] && hasMore && !_room.IsFull ? LeaveUnread(1, target).Count : batch.Count;
            Charge(SizeOf(batch));
        }

        Task<ErrorCode> WriteAsync(List<AmqpMessage> messages)
        {
            var written = new TaskCompletionSource<ErrorCode>(TaskCreationOptions.RunContinuationsAsynchronously);
            var next = Relay ?? target;
            foreach (var message in messages[..^1])
                services.Writers.Forward(Address(message, next), [next], onDone: () => { }, isFromOutbox: true);
            services.Writers.Forward(
                Address(messages[^1], next),
                [next],
                onDone: () => written.SetResult(ErrorCode.None),
                isFromOutbox: true
            );
            return written.Task;
        }
    }

    private async Task<ErrorCode> SendUnreadAsync(UnreadBatch unread, Func<List<OutgoingRecord>, Task<ErrorCode>> send)
    {
        var error = await WithinBudgetAsync(unread, messages => RecordsOf(messages, unread.Target), send);
        if (error.IsRetriable() && !IsClosed)
            await Node.PauseAsync(RereadPauseMs);
        return error;
    }

    /// <summary>Waits for memory, reads and prepares the batch in a step, and sends it.</summary>
    /// <returns>INVALID_RECORD if the log has lost a letter, so that the batch is planned again.</returns>
    private async Task<ErrorCode> WithinBudgetAsync<T>(
        UnreadBatch unread,
        Func<List<AmqpMessage>, T> prepare,
        Func<T, Task<ErrorCode>> send
    )
        where T : class
    {
        var (budget, bytes) = (Node.Budgets.AmqpBatches.ShareOf(router.User), 2 * unread.SizeBytes);
        WaitReason = WaitReason.Other(MemoryIsShort);
        await budget.AcquireAsync(bytes);
        WaitReason = null;
        T? batch = null;
        var retained = new List<AmqpMessage>();
        try
        {
            if (
                !await router.Steps.RunAndReplicateAsync(() =>
                    batch = ReadFirst(unread.Count, Retain) is { } messages ? prepare(messages) : null
                )
            )
                return ErrorCode.RequestTimedOut;
            return batch is null ? ErrorCode.InvalidRecord : await send(batch);
        }
        finally
        {
            retained.ForEach(static message => message.Release());
            budget.Release(bytes);
        }

        AmqpMessage Retain(AmqpMessage message)
        {
            retained.Add(message.Retain());
            return retained[^1];
        }
    }

    /// <summary>
    /// Reads the next batch, and drops undeliverable letters. Returns an empty list if the outbox is then empty, or its first letter is too
    /// large to keep in memory.
    /// </summary>
    private List<AmqpMessage> NextBatch(AmqpQueue? target, int countMax)
    {
        while (target is null && !IsEmpty)
            RemoveFirst(state.Offsets.Count);
        List<AmqpMessage> batch = [];
        while (batch.Count == 0 && !IsEmpty && Fit(1))
        {
            var (room, lengthMax) = (Math.Min(RoomBytes, _room.BodyBytes), Math.Min(_room.Messages, Math.Min(countMax, LettersPerBatch)));
            foreach (var (_, message) in router.Compose([.. state.Offsets]))
            {
                room -= message?.Bytes.Length ?? 0;
                if (message is not { } found || (batch.Count > 0 && (room < 0 || batch.Count == lengthMax)))
                    break;
                batch.Add(found.Unpooled());
            }

            if (batch.Count == 0)
                RemoveFirst(1);
        }

        return batch;
    }

    /// <summary>Returns whether the first letters are small enough to stay in memory until they are delivered.</summary>
    private bool Fit(int count) => router.SizeOf(state.Offsets[..count]) <= Math.Max(RoomBytes, DeadLetterRouter.KeptLetterBytesMax);

    /// <summary>Plans a batch of the first dead letters without loading their content, and returns placeholder records.</summary>
    private List<OutgoingRecord> LeaveUnread(int count, AmqpQueue target)
    {
        _unread = new(target, count, router.SizeOf(state.Offsets[..count]));
        return [.. Enumerable.Repeat(Unread, count)];
    }

    /// <summary>
    /// Reads the first letters. Returns null if the log has lost one, because the target could not deduplicate a partial batch.
    /// </summary>
    /// <param name="retain">Retains a borrowed message, so that it stays valid after the read.</param>
    private List<AmqpMessage>? ReadFirst(int count, Func<AmqpMessage, AmqpMessage> retain)
    {
        var messages = router.Compose(state.Offsets[..count]).Select(one => one.Message).OfType<AmqpMessage>().Select(retain).ToList();
        return messages.Count == count ? messages : null;
    }

    private static long SizeOf(List<AmqpMessage> messages) => messages.Sum(message => (long)message.Bytes.Length);

    private void Charge(long bytes)
    {
        router.BatchMemory.Set(router.BatchMemory.Bytes + bytes - _chargedBytes);
        _chargedBytes = bytes;
    }

    private void RemoveFirst(int count)
    {
        if (count > 0)
            (_progressMs, _refusal) = (Node.MonotonicMs, ErrorCode.None);
        state.Offsets[..count].ForEach(offset => router.OnLeft(offset, hasArrived: true));
        state.Offsets.RemoveRange(0, count);
        Store(null);
        ListTail(LettersPerBatch);
    }

    private void ListTail(int listedMax)
    {
        while (state.Offsets.Count < listedMax && _tail.First?.Value is { } run)
        {
            state.Offsets.Add(run.First);
            router.OnListed(run.First, this);
            (run.First, run.Count) = (run.First + 1, run.Count - 1);
            if (run.Count == 0)
                _tail.RemoveFirst();
        }

        Invariant.Check(!IsEmpty || _tail.Count == 0);
    }

    private List<OutgoingRecord> RecordsOf(List<AmqpMessage> messages, AmqpQueue target) =>
        [
            .. messages.Zip(state.Offsets, (message, offset) =>
                MessageRecords.ToRecord(Address(message, target), target, Node.Runtime.TimestampMs, router.OriginOf(offset))
            ),
        ];

    private Shipment ShipmentOf(List<OutgoingRecord> records, AmqpQueue target, Uuid topicId) =>
        new(topicId, [new(state.Partition, records, state.ProducerId, state.Sequence)], target.Record.MetadataOffset);

    private sealed record UnreadBatch(AmqpQueue Target, int Count, long SizeBytes);
}
