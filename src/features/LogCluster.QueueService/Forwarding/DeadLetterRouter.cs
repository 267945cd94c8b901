using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.Protocol.Rpc;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// Moves the dead letters of a queue into other queues exactly once. The due messages of a delay queue use the same path.
/// <code>
/// 1. take      the next of the window's DeadRecords
/// 2. route     once, into an outbox for each queue that it reaches. If a missing permission or route blocks it, it is set aside
/// 3. ship      each outbox by itself. The outboxes are stored before anything is sent, so a successor repeats the same batches
/// 4. complete  in the window, when it has left its last outbox
/// </code>
/// It routes only as fast as its targets accept letters, but ignores stuck targets so that they do not block others. It keeps offsets, and
/// small letters while the node has memory to spare. It reads any other message when it needs it.
/// <para>
/// It runs in the turns of the queue's leader, under the lock of the window, and outboxes enter those turns through <see cref="Steps"/>.
/// Each write is therefore a consistent snapshot of the window and the outboxes.
/// </para>
/// <para>
/// Invariant: each letter either waits to be routed, is set aside, or is in as many outboxes as it counts.
/// </para>
/// </summary>
internal sealed class DeadLetterRouter(AmqpQueue queue, int partition, IQueueStore store, ForwardServices services, Action wake)
{
    private const int RetryPauseMs = 200;
    private const int MetadataCheckMs = 1_000;
    private const int FlushMs = 3_000;

    /// <summary>The longest that a client waits for the delivery of dead letters that it caused.</summary>
    private const int ArrivalMsMax = 2_000;

    /// <summary>
    /// The outbox count above which idle outboxes are removed. Each removal abandons a producer id, which its topic retains for a day.
    /// </summary>
    private const int IdleOutboxesMax = 256;

    /// <summary>The maximum size of a cached letter. Small letters cost more to rebuild than to keep.</summary>
    public const int KeptLetterBytesMax = 2 << 10;

    private const int LetterBytes = 100;

    /// <summary>
    /// How long an unroutable letter waits for its exchange or binding, before it moves to the parking queue. Each waiting letter uses
    /// memory and stored state, so at most <see cref="UnroutableMax"/> wait.
    /// </summary>
    private const long RouteWaitMs = TimeSpan.MillisecondsPerHour;

    private const int UnroutableMax = 1_000;

    private static int LettersPerTurn => Knob.Of(32);

    private static int LetterTurnBytes => Knob.Of(512 << 10);

    /// <summary>The maximum number of entries in outboxes that are making progress. Each state write lists them all.</summary>
    private static int MovingEntriesMax => Knob.Of(2_048);

    private readonly Dictionary<long, Letter> _letters = [];
    private readonly Dictionary<(Uuid Queue, int Partition), DeadLetterOutbox> _outboxes = [];
    private readonly List<Waiter> _waiters = [];
    private readonly MemoryCharge _memory = new(services.Node.Budgets.Queues.ShareOf(queue.MemoryUser));
    private Queue<long> _unrouted = new();

    /// <summary>
    /// The letters blocked by a missing permission or route, the routing work limit or the <see cref="CycleBreaker"/>. They are routed
    /// again when the ACLs or the topology have changed, the cycle resumes, or one of them is due for parking.
    /// </summary>
    private Queue<long> _denied = new();
    private (WaitReason Reason, object Acls, long Topology, long RetryAtMs) _denial;
    private long _parkAtMs = long.MaxValue;
    private bool _waitsForRoutes = true;
    private CycleBreaker? _cycles;
    private DeliveryWindow _window = null!;
    private long _keptBytes;
    private long _finishedCount;
    private long _topologyVersion;
    private long _routeAtMs = long.MinValue;
    private long _flushEndMs = long.MinValue;
    private WaitReason? _waitReason;

    /// <summary>The restored copies of this delay queue, cached for one topology version.</summary>
    private (long Version, List<AmqpQueue> Queues) _copies = (-1, []);

    public TurnSteps Steps { get; } = new(services.Node.Time, wake);

    public bool IsClosed => Steps.IsClosed || store.IsClosed;

    public bool IsEmpty => _letters.Count == 0;

    public bool IsFlushing => Node.MonotonicMs < Volatile.Read(ref _flushEndMs);

    /// <summary>The user whose budget shares are charged for the letters.</summary>
    public Principal User { get; } = queue.MemoryUser;

    /// <summary>The memory charge of in-flight batches.</summary>
    public MemoryCharge BatchMemory { get; } = new(services.Node.Budgets.Queues.ShareOf(queue.MemoryUser));

    private AmqpContext Node => services.Node;

    private ForwardingRoute Route => new(queue, services.Topology.OptionsOf(queue.Id) ?? queue.Options, services.Topology, Node);

    /// <summary>The number of entries in outboxes that are not stuck.</summary>
    private int MovingCount => _outboxes.Values.Sum(outbox => outbox.IsStuck ? 0 : outbox.Listed.Count);

    /// <summary>The number of additional entries that the outboxes may list.</summary>
    private int Room => MovingEntriesMax - MovingCount;

    /// <summary>Restores the previous leader's outboxes, omitting letters discarded by a reset or a truncation.</summary>
    public void Attach(DeliveryWindow window)
    {
        _window = window;
        var inherited = window.Dead.Inherited;
        foreach (var stored in inherited.Outboxes)
        {
            var tail = inherited.Tails.Find(tail => (tail.Queue, tail.Partition) == (stored.Queue, stored.Partition));
            var listed = stored.Offsets[..(tail?.ListedCount ?? stored.Offsets.Count)];
            // The target would not recognise a batch that lacks one of its records.
            stored.SentCount = listed.Take(stored.SentCount).All(IsDead) ? stored.SentCount : 0;
            stored.Offsets = listed.FindAll(IsDead);
            var outbox = _outboxes[(stored.Queue, stored.Partition)] = new(stored, this, services);
            stored.Offsets.ForEach(offset => Inherit(offset).OutboxCount++);
            foreach (var run in tail?.Runs ?? [])
            {
                foreach (var offset in Enumerable.Range(0, run.Count).Select(index => run.First + index).Where(IsDead))
                    Enter(offset, Inherit(offset), outbox, mustWait: true);
            }
        }

        window.Dead.AttachRouter(Describe);
        Invariant.Check(_letters.Count == window.Dead.RoutedCount);

        Letter Inherit(long offset) => _letters.GetValueOrDefault(offset) ?? (_letters[offset] = new(window.Find(offset)!.Reason, 0));
    }

    /// <summary>Routes a batch of dead letters and runs pending outbox steps. Returns the monotonic time when more work is due.</summary>
    public long RunTurn()
    {
        TakeLetters();
        var dueMs =
            IsEmpty && Steps.IsEmpty ? long.MaxValue
            // Without a lease a queue could seem deleted, or a binding be missing.
            : services.Topology.HasLease ? Work()
            : Node.MonotonicMs + RetryPauseMs;
        // A purge or retention may have ended the record of a letter.
        Invariant.Check(_window.Dead.RoutedCount <= _letters.Count && _unrouted.Count + _denied.Count <= _letters.Count);
        _memory.Set(IsClosed ? 0 : _keptBytes + ((long)_letters.Count * LetterBytes));
        return _waiters.Count == 0 ? dueMs : Math.Min(dueMs, CheckWaiters());
    }

    /// <summary>Runs an action in a later turn, once the current letters are delivered or stuck, or after a short timeout.</summary>
    public void AfterArrival(Action action) => _waiters.Add(new(action, Node.MonotonicMs + ArrivalMsMax));

    /// <summary>Runs the callbacks whose wait completed in the last turn. Call outside the window's lock.</summary>
    public void NotifyWaiters()
    {
        if (_waiters.Count == 0)
            return;
        _waiters.FindAll(waiter => waiter.IsOver).ForEach(waiter => waiter.Action());
        _waiters.RemoveAll(waiter => waiter.IsOver);
    }

    /// <summary>
    /// Discards blocked letters, and those queued behind them, if the disk is short of space. Otherwise a purge keeps them, because they
    /// have already left the queue. Call it under the window's lock. Returns the number discarded.
    /// </summary>
    public long Purge()
    {
        var stuck = _outboxes.Values.Where(outbox => outbox.MayLackSpace).ToList();
        if ((stuck.Count == 0 && _denied.Count == 0) || !store.IsShortOfSpace)
            return 0;
        var finishedCount = _finishedCount;
        stuck.ForEach(outbox => outbox.Purge());
        for (TakeLetters(); _denied.TryDequeue(out var offset) || _unrouted.TryDequeue(out offset); TakeLetters())
            Finish(offset, hasDeadLetter: false);
        _window.Dead.HasChanges = true;
        return _finishedCount - finishedCount;
    }

    /// <summary>Parks unroutable letters without waiting for their route, because they delay the deletion of the queue.</summary>
    public void StopWaitingForRoutes() => (_waitsForRoutes, _parkAtMs) = (false, long.MinValue);

    /// <summary>Lets the outboxes use the <see cref="QueueCapacityCheck.FlushReserve"/> for a short time.</summary>
    public void Flush() => Volatile.Write(ref _flushEndMs, Node.MonotonicMs + FlushMs);

    /// <summary>
    /// Adds flags to the queue counts that show whether dead letters are pending or blocked. Deleting the queue would discard those
    /// letters.
    /// </summary>
    public QueueCounts WithDeadLetters(QueueCounts counts)
    {
        (counts.HasDeadLetters, counts.WaitsForRoom) = (
            !IsEmpty,
            _cycles is { HasPaused: true } || _outboxes.Values.Any(outbox => outbox.HasBlockedLetters)
        );
        return counts;
    }

    /// <summary>Adds the target queues to the response for a <see cref="QueueCapacityCheck"/>.</summary>
    public QueueRoom WithTargets(QueueRoom room)
    {
        foreach (var (key, outbox) in _outboxes)
        {
            room.Targets.Add(key.Queue);
            room.Relay = outbox.Relay?.Id ?? room.Relay;
            if (outbox.WaitsForRoom)
                room.FullTargets.Add(key.Queue);
        }

        // Fast consumers can keep a target below its limit while the letters for it accumulate here.
        var isLimited = _outboxes.Any(one => !one.Value.IsEmpty && services.Topology.OptionsOf(one.Key.Queue)?.OperatorLimit is not null);
        room.Backlog = (isLimited ? _letters.Count - _denied.Count + _window.Dead.WaitingCount : 0) + (_cycles?.MultiplyingCount ?? 0);
        if (_cycles is { HasPaused: true })
            room.FullTargets.Add(queue.Id);
        return room;
    }

    /// <summary>Returns whether a crash of this node would lose the source queue's messages, but not the target queue.</summary>
    public bool IsOutlivedBy(AmqpQueue target) => queue.IsInMemory && target.Record.Node != queue.Record.Node;

    public void Close()
    {
        Steps.Close();
        BatchMemory.Set(0);
        _memory.Set(0);
        _waiters.ForEach(waiter => waiter.IsOver = true);
        NotifyWaiters();
    }

    /// <summary>
    /// Reads dead letters in the form that their target queues receive; see <see cref="IQueueStore.Read(IReadOnlyList{long})"/>.
    /// </summary>
    public IEnumerable<(long Offset, AmqpMessage? Message)> Compose(IReadOnlyList<long> offsets)
    {
        var keptCount = 0;
        for (; keptCount < offsets.Count && _letters[offsets[keptCount]].Kept is { } kept; keptCount++)
            yield return (offsets[keptCount], kept);

        var route = Route;
        foreach (var (offset, message) in store.Read([.. offsets.Skip(keptCount)]))
        {
            var letter = message is { } found ? route.Compose(found, _letters[offset].Reason, _window.Annotations[offset]) : message;
            _letters[offset].SizeBytes = letter?.Bytes.Length ?? 0;
            if (_letters[offset].OutboxCount == 0)
                _letters[offset].FixedTargets = route.FixedTargetsOf(message);
            try
            {
                yield return (offset, letter);
            }
            finally
            {
                letter?.Release();
            }
        }
    }

    /// <summary>Returns the total size of these letters in bytes. Reads only those of unknown size; a lost letter counts as zero.</summary>
    public long SizeOf(List<long> offsets)
    {
        if (offsets.FindAll(offset => _letters[offset].SizeBytes is null) is [_, ..] unread)
            _ = Compose(unread).Count();
        return offsets.Sum(offset => (long)_letters[offset].SizeBytes!.Value);
    }

    /// <summary>Returns the origin headers that identify a dead letter to Kafka tools (KIP-1191). Trace and redrive use them.</summary>
    public List<RecordHeader> OriginOf(long offset)
    {
        return queue.IsInMemory || _letters[offset].Reason == DeathReason.Due
            ? []
            :
            [
                Header("topic", queue.Record.Topic),
                Header("partition", $"{partition}"),
                Header("offset", $"{offset}"),
                Header("group", queue.Record.Resource),
                Header("message", $"{_letters[offset].Reason}"),
            ];

        static RecordHeader Header(string name, string value) => RecordHeader.OfText(QueueHeaders.DeadLetterPrefix + name, value);
    }

    /// <summary>Records that a letter has moved from the tail of an outbox into its list.</summary>
    public void OnListed(long offset, DeadLetterOutbox outbox) => _letters[offset].Tails!.Remove(outbox);

    /// <summary>
    /// Records that a letter has left an outbox, and completes the letter if that was its last outbox. It is routed again if all its
    /// targets were deleted with if-empty.
    /// </summary>
    public void OnLeft(long offset, Uuid target, bool hasArrived)
    {
        var letter = _letters[offset];
        Invariant.Check(letter.OutboxCount > 0);
        letter.IsHandedOver |= !hasArrived || !services.Topology.WasDeletedIfEmpty(target);
        if (--letter.OutboxCount == 0 && (letter.IsHandedOver || queue.IsDelayQueue))
            Finish(offset, hasDeadLetter: hasArrived);
        else if (letter.OutboxCount == 0)
            _unrouted.Enqueue(offset);
    }

    private bool IsDead(long offset) => _window.Find(offset)?.State == RecordState.Archiving;

    private bool IsLeftToOriginal(long offset) =>
        queue.Record.Copy is not null && DeliveryDelays.LeavesToOriginal(queue.Record, DueMsOf(offset));

    private void RemoveServedByCopies(long offset, List<AmqpQueue> targets) =>
        targets.RemoveAll(target =>
            target.Record.CopiedExchanges.Contains(queue.Record.DelayedExchange)
            && DeliveryDelays.LeavesToCopy(target, DueMsOf(offset), FindCopies(), Node.Image)
        );

    private List<AmqpQueue> FindCopies()
    {
        var topology = services.Topology;
        if (_copies.Version != topology.Version)
            _copies = (topology.Version, topology.Queues.FindAll(other => other.Record.Copy?.Exchange == queue.Record.DelayedExchange));
        return _copies.Queues;
    }

    private long DueMsOf(long offset) => _window.Find(offset)?.Facts.TimestampMs ?? 0;

    private void TakeLetters()
    {
        while (_unrouted.Count < LettersPerTurn && _window.Settings.HasRouter && _window.Dead.Take() is { } record)
        {
            var mayBeEarly = record.Reason == DeathReason.Due && Node.Failpoints.WaitsForDueTime;
            var waitMs = mayBeEarly ? DelayedExchanges.RestMsOf(record.Facts.TimestampMs, Node.Clock.DeliveryMs) : 0;
            _letters.Add(record.Offset, new(record.Reason, Node.MonotonicMs + waitMs));
            _unrouted.Enqueue(record.Offset);
        }
    }

    private long Work()
    {
        RetryDenied();
        try
        {
            if (NextRouteMs() <= Node.MonotonicMs)
                RouteSome();
        }
        catch (IOException) when (store.HasRemotePart)
        {
            _routeAtMs = Node.MonotonicMs + RetryPauseMs;
        }

        if (Steps.RunAll())
            _window.Dead.HasChanges = true;
        var dueMs = _denied.Count > 0 ? Math.Max(_denial.RetryAtMs, Node.MonotonicMs + MetadataCheckMs) : long.MaxValue;
        var hasNewTopology = _topologyVersion != services.Topology.Version;
        _topologyVersion = services.Topology.Version;
        foreach (var (key, outbox) in _outboxes)
        {
            outbox.Start();
            dueMs = Math.Min(dueMs, outbox.NextCheckMs);
            if (outbox.IsIdle && (_outboxes.Count > IdleOutboxesMax || (hasNewTopology && services.Topology.FindQueue(key.Queue) is null)))
                _outboxes.Remove(key);
        }

        ReportObstacle();
        TakeLetters();
        return Math.Min(dueMs, NextRouteMs());
    }

    private long NextRouteMs() =>
        _unrouted.TryPeek(out var first) && Room > 0 ? Math.Max(_routeAtMs, _letters[first].NotBeforeMs) : long.MaxValue;

    /// <summary>
    /// Requeues denied letters, in order, after an ACL or topology change. The backoff grows with their number, because each is reread.
    /// </summary>
    private void RetryDenied()
    {
        if (_denied.Count == 0 || Node.MonotonicMs < _denial.RetryAtMs)
            return;
        var isDue = _cycles?.TryResume() == true || Node.MonotonicMs >= _parkAtMs;
        if (isDue || !ReferenceEquals(_denial.Acls, Node.Image.Acls) || _denial.Topology != services.Topology.Version)
            (_unrouted, _denied, _parkAtMs) = (new(_denied.Concat(_unrouted)), new(), long.MaxValue);
    }

    private void RouteSome()
    {
        const int DeniedPerRetryMs = 10;
        var (route, monotonicMs, room) = (Route, Node.MonotonicMs, Room);
        var (acls, topologyVersion) = (Node.Image.Acls, services.Topology.Version);
        var (readBytes, writtenBytes, pauseMs) = (0L, 0L, 0L);
        var due = _unrouted.Take(LettersPerTurn).TakeWhile(offset => _letters[offset].NotBeforeMs <= monotonicMs);
        if (
            route.MissingQueue is not null
            && due.Any(offset => route.Forwards(_letters[offset].Reason))
            && services.RequestDeadLetterQueue(queue)
        )
        {
            _routeAtMs = monotonicMs + RetryPauseMs;
            return;
        }

        foreach (var (offset, message) in Compose([.. due]))
        {
            var found =
                message is null || !route.Forwards(_letters[offset].Reason) || IsLeftToOriginal(offset) ? new([], null)
                : _letters[offset].FixedTargets is { } chosen ? new(chosen, null)
                : route.Find(message.Value);
            if (found.IsUnroutable && !MayWaitForRoute(_letters[offset]))
                found = route.Park(found, services.RequestDeadLetterQueue);
            (var targets, var denial, pauseMs) = found;
            if (queue.IsDelayQueue)
                RemoveServedByCopies(offset, targets);
            _unrouted.Dequeue();
            _cycles?.Remove(offset);
            if (denial is null && targets.Count > 1 && services.Topology.HasOperatorLimit(queue.VirtualHost))
                denial = (_cycles ??= new(queue, services)).TryPause(offset, message!.Value, targets) ? CycleBreaker.Reason.Text : null;
            if (denial is null)
            {
                Enter(offset, message, targets);
            }
            else
            {
                var reason = found.IsUnroutable ? WaitReasons.DeadLettersUnroutable(denial) : WaitReasons.DeadLettersDenied(denial);
                _denial = _denied.Count == 0 ? (reason, acls, topologyVersion, 0) : _denial;
                _denial.Reason = _denial.Reason.Code == WaitCode.Unroutable ? reason : _denial.Reason;
                _denial.RetryAtMs = monotonicMs + (_denied.Count / DeniedPerRetryMs);
                _denied.Enqueue(offset);
            }

            room -= targets.Count;
            readBytes += message?.Bytes.Length ?? 0;
            writtenBytes += (long)targets.Count * (message?.Bytes.Length ?? 0);
            if (readBytes >= LetterTurnBytes || room <= 0 || pauseMs > 0)
                break;
        }

        _routeAtMs = monotonicMs + Math.Max(pauseMs, Node.Queues.Services.Producer.Owners.ChargeProduced(route.Payer, writtenBytes));
        // The queue may have more messages to give up.
        wake();
    }

    /// <summary>Returns whether an unroutable letter may still wait here, and if so schedules its parking.</summary>
    private bool MayWaitForRoute(Letter letter)
    {
        // Whole minutes, because each deadline rereads all waiting letters.
        const long StepMs = TimeSpan.MillisecondsPerMinute;
        letter.ParkAtMs ??= (Node.MonotonicMs + RouteWaitMs) / StepMs * StepMs;
        if (!_waitsForRoutes || Node.MonotonicMs >= letter.ParkAtMs || _denied.Count >= UnroutableMax)
            return false;
        _parkAtMs = Math.Min(_parkAtMs, letter.ParkAtMs.Value);
        return true;
    }

    private void Enter(long offset, AmqpMessage? message, List<AmqpQueue> targets)
    {
        if (targets.Count == 0)
        {
            Finish(offset, hasDeadLetter: false);
            return;
        }

        var letter = _letters[offset];
        foreach (var target in targets)
        {
            var key = (Queue: target.Id, Partition: target.PartitionOf(message!.Value, Node.Image));
            if (!_outboxes.TryGetValue(key, out var outbox))
                _outboxes[key] = outbox = new(new() { Queue = key.Queue, Partition = key.Partition }, this, services);
            Enter(offset, letter, outbox, mustWait: false);
        }

        Node.Metrics?.Forwarded.Add(1);
        var budget = Node.Budgets.Queues;
        if (
            letter is not { Tails: null, Kept: null }
            || message is not { Bytes.Length: <= KeptLetterBytesMax } small
            || budget.FreeBytes < budget.UsedBytes
        )
            return;
        letter.Kept = small.Unpooled();
        _keptBytes += small.MemoryBytes;
    }

    private static void Enter(long offset, Letter letter, DeadLetterOutbox outbox, bool mustWait)
    {
        letter.OutboxCount++;
        if (mustWait || !outbox.TryList(offset))
        {
            outbox.AddToTail(offset, letter.Reason);
            (letter.Tails ??= []).Add(outbox);
        }
    }

    private void Finish(long offset, bool hasDeadLetter)
    {
        _letters.Remove(offset, out var letter);
        Invariant.Check(letter is { OutboxCount: 0, Tails: null or [] });
        _keptBytes -= letter.Kept?.MemoryBytes ?? 0;
        _finishedCount++;
        _cycles?.Remove(offset);
        if (IsDead(offset))
            _window.CompleteArchiving(offset, letter.Reason, hasDeadLetter);
    }

    /// <summary>Logs why letters are blocked whenever the reason changes, and stores the reason for the cluster health check.</summary>
    private void ReportObstacle()
    {
        var reason =
            _cycles is { HasPaused: true } ? CycleBreaker.Reason
            : _denied.Count > 0 ? _denial.Reason
            : _outboxes.Values.Select(outbox => outbox.Obstacle).FirstOrDefault(obstacle => obstacle is not null);
        if (reason == _waitReason)
            return;
        if (reason is not null)
            Node.LogOf(LogArea.Groups).LogAmqpForwardingWaits(queue.Record.Resource, reason.Text);
        (_waitReason, _window.Dead.WaitReason, _window.Dead.HasChanges) = (reason, reason, true);
    }

    /// <summary>Marks completed waits and returns the next wait deadline. Later letters do not extend a wait.</summary>
    private long CheckWaiters()
    {
        var untakenCount = _window.Settings.HasRouter ? _window.Dead.WaitingCount : 0;
        var isAtRest = untakenCount == 0 && _unrouted.Count == 0 && MovingCount == 0;
        foreach (var waiter in _waiters)
        {
            waiter.FinishedCount ??= _finishedCount + untakenCount + _letters.Count - _denied.Count;
            waiter.IsOver = isAtRest || _finishedCount >= waiter.FinishedCount || Node.MonotonicMs >= waiter.EndMs;
        }

        return _waiters.Min(waiter => waiter.IsOver ? long.MaxValue : waiter.EndMs);
    }

    private void Describe(DeclaredNotes notes)
    {
        if (IsEmpty)
            return;
        var listed = _outboxes.Values.SelectMany(outbox => outbox.Listed).Distinct().ToList();
        foreach (var outbox in _outboxes.Values.Where(outbox => !outbox.IsEmpty))
            outbox.WriteTo(notes);
        var rejected = _denied.Concat(_unrouted).Where(offset => _letters[offset].Reason == DeathReason.Rejected);
        foreach (var offset in listed.Concat(rejected))
            notes.Letters.Add(new() { Offset = offset, Reason = DeadRecords.StoredNumberOf(_letters[offset].Reason) });
    }

    /// <summary>The routing and delivery state of one dead letter.</summary>
    /// <param name="notBeforeMs">The earliest monotonic time at which the letter may be routed.</param>
    private sealed class Letter(DeathReason reason, long notBeforeMs)
    {
        public DeathReason Reason => reason;

        public long NotBeforeMs => notBeforeMs;

        public int OutboxCount { get; set; }

        /// <summary>The monotonic time at which the letter is parked; null unless it was unroutable.</summary>
        public long? ParkAtMs { get; set; }

        /// <summary>Whether a target has accepted the letter, or the letter was purged.</summary>
        public bool IsHandedOver { get; set; }

        /// <summary>The outboxes whose tails contain this letter; null if it was never in a tail.</summary>
        public List<DeadLetterOutbox>? Tails { get; set; }

        public AmqpMessage? Kept { get; set; }

        /// <inheritdoc cref="ForwardingRoute.FixedTargetsOf"/>
        public List<AmqpQueue>? FixedTargets { get; set; }

        /// <summary>The letter's size; null until this leader has read it.</summary>
        public int? SizeBytes { get; set; }
    }

    private sealed record Waiter(Action Action, long EndMs)
    {
        /// <summary>The number of completed letters at which the wait ends.</summary>
        public long? FinishedCount { get; set; }

        public bool IsOver { get; set; }
    }
}

/// <summary>The node services used to forward dead letters and due messages.</summary>
/// <param name="RequestDeadLetterQueue">Starts creating a queue's own dead-letter queue. Returns false once that has failed.</param>
/// <param name="CreateDelayQueueAsync">Creates the delay queue of a virtual host, or throws <see cref="AmqpException"/>.</param>
internal sealed record ForwardServices(
    AmqpContext Node,
    TopologyCache Topology,
    WriterTable Writers,
    DelaySurvey Delays,
    Func<AmqpQueue, bool> RequestDeadLetterQueue,
    Func<string, Task> CreateDelayQueueAsync
);
