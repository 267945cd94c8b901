using LogCluster.Amqp.Publishing;
using LogCluster.Amqp.Runtime;
using LogCluster.Amqp.Stores;
using LogCluster.Amqp.Topologies;
using LogCluster.Amqp.Wire;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Messaging.Queues;
using LogCluster.Messaging.Shipping;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.Amqp.Forwarding;

/// <summary>
/// Moves the dead letters of a queue, or the due messages of a delay queue, into other queues exactly once. It calls both letters.
/// <code>
/// 1. add     the letter stays out of its store, so no consumer gets it
/// 2. route   once, into a lane for each queue that it reaches
/// 3. ship    each lane by itself. The lanes are stored before anything is sent, so a successor repeats the same batches
/// 4. settle  when it has left its last lane
/// </code>
/// It keeps offsets, and small letters while the node has memory to spare. It reads any other message when it needs it. It runs on the loop
/// of the owner, into which lanes get by steps.
/// <para>Invariant: each letter either waits to be routed, or is in as many lanes as it counts.</para>
/// </summary>
internal sealed class Forwarder(AmqpQueue queue, IQueueStore store, ForwardServices services, Action wake)
{
    private const int RetryPauseMs = 200;
    private const int DrainMsMax = 2_000;

    /// <summary>A lane that ends gives up its producer id, which its topic must remember for a day.</summary>
    private const int IdleLanesMax = 256;

    /// <summary>It costs more to compose a small letter again than to keep it.</summary>
    private const int KeptLetterBytesMax = 2 << 10;

    private static int LettersPerTurn => Knob.Of(64);

    private static int LetterTurnBytes => Knob.Of(512 << 10);

    /// <summary>Each write of the state lists the entries of all lanes.</summary>
    private static int LaneEntriesMax => Knob.Of(2_048);

    private readonly Dictionary<long, Letter> _letters = [];
    private readonly Queue<long> _unrouted = new();
    private readonly Dictionary<(Uuid Queue, int Partition), Lane> _lanes = [];
    private readonly Mailbox<(Action Run, TaskCompletionSource<Task<bool>> Stored)> _steps = new();
    private readonly MemoryCharge _kept = new(services.Node.Budgets.Queues);
    private int _entryCount;
    private long _routeAtMs = long.MinValue;
    private string? _waitReason;
    private volatile bool _isClosed;

    public bool IsClosed => _isClosed || store.IsClosed;

    public bool IsEmpty => _letters.Count == 0;

    /// <summary>It has enough for its next turn.</summary>
    public bool IsBusy => _unrouted.Count >= LettersPerTurn;

    /// <summary>The memory of the batches that are on their way.</summary>
    public MemoryCharge Memory { get; } = new(services.Node.Budgets.Queues);

    private AmqpContext Node => services.Node;

    private OnwardRoute Route => new(queue, services.Topology.TermsOf(queue.Id) ?? queue.Terms, services.Topology, Node);

    private bool MayRoute => _unrouted.Count > 0 && _entryCount < LaneEntriesMax;

    public bool Has(long offset) => _letters.ContainsKey(offset);

    /// <summary>Takes over the letters of the former owner, before any channel may claim them.</summary>
    public void Restore(OwnerNotes notes)
    {
        foreach (var stored in notes.Letters)
            _letters.Add(stored.Offset, new((ForwardReason)stored.Reason));
        foreach (var stored in notes.Lanes)
        {
            _lanes.Add((stored.Queue, stored.Partition), new(stored, this, services));
            stored.Offsets.ForEach(offset => _letters[offset].LaneCount++);
            _entryCount += stored.Offsets.Count;
        }

        foreach (var offset in notes.Letters.Select(stored => stored.Offset))
        {
            if (!store.IsDone(offset))
                store.Claim(offset);
            if (_letters[offset].LaneCount > 0)
                continue;
            if (store.IsDone(offset))
                _letters.Remove(offset);
            else
                _unrouted.Enqueue(offset);
        }
    }

    /// <summary>Takes a message that is out of the store.</summary>
    public void Add(long offset, ForwardReason reason)
    {
        _letters.Add(offset, new(reason));
        _unrouted.Enqueue(offset);
    }

    /// <summary>Routes some letters, and runs the steps of the lanes. Returns when it has more to do, on the monotonic clock.</summary>
    public long RunTurn()
    {
        if (IsEmpty && _steps.Count == 0)
            return long.MaxValue;
        // Without a lease a queue could seem deleted, or a binding be missing.
        if (!services.Topology.HasLease)
            return Node.MonotonicMs + RetryPauseMs;
        if (MayRoute && Node.MonotonicMs >= _routeAtMs)
            RouteSome();
        RunSteps();
        foreach (var (key, lane) in _lanes)
        {
            lane.Start();
            if (lane.IsIdle && _lanes.Count > IdleLanesMax)
                _lanes.Remove(key);
        }

        return MayRoute ? _routeAtMs : long.MaxValue;
    }

    /// <summary>Stores all changes of the queue, with the letters and the lanes.</summary>
    public Task<bool> StoreAsync()
    {
        var routed = _letters.Where(one => one.Value.LaneCount > 0).Select(one => one.Key);
        var offsets = routed.Concat(_unrouted.Where(offset => _letters[offset].Reason == ForwardReason.Rejected));
        return store.StoreAsync(
            new()
            {
                Letters =
                [
                    .. offsets.Select(offset => new OwnerNotes.StoredLetter { Offset = offset, Reason = (sbyte)_letters[offset].Reason }),
                ],
                Lanes = [.. _lanes.Values.Where(lane => !lane.IsEmpty).Select(lane => lane.State)],
            }
        );
    }

    /// <summary>Completes, beside the loop, when the present letters have arrived. It gives up after a moment.</summary>
    public async Task DrainAsync()
    {
        var present = _letters.Values.ToList();
        for (var pauseMs = 1; pauseMs < DrainMsMax && present.Exists(letter => !letter.IsDone) && !IsClosed; pauseMs *= 2)
            await Node.PauseAsync(pauseMs);
    }

    public void Close()
    {
        _isClosed = true;
        _steps.Close();
        while (_steps.TryTake(out var step))
            step.Stored.SetResult(Task.FromResult(false));
        Memory.Set(0);
        _kept.Set(0);
    }

    /// <inheritdoc cref="IShipmentSource.RunAndReplicateAsync"/>
    public async Task<bool> RunAndStoreAsync(Action step)
    {
        for (; !IsClosed; step = () => { })
        {
            var stored = new TaskCompletionSource<Task<bool>>(TaskCreationOptions.RunContinuationsAsynchronously);
            if (!_steps.TryPost((step, stored)))
                break;
            wake();
            if (await await stored.Task)
                return true;
        }

        return false;
    }

    /// <summary>Reads letters as their queues get them; see <see cref="IQueueStore.Read"/>.</summary>
    public IEnumerable<(long Offset, AmqpMessage? Message)> Compose(IReadOnlyList<long> offsets)
    {
        var keptCount = 0;
        for (; keptCount < offsets.Count && _letters[offsets[keptCount]].Kept is { } kept; keptCount++)
            yield return (offsets[keptCount], kept);

        var route = Route;
        foreach (var (offset, message) in store.Read([.. offsets.Skip(keptCount)]))
            yield return (offset, message is { } found ? route.Compose(found, _letters[offset].Reason) : message);
    }

    /// <summary>The headers by which Kafka's tools know a dead letter (KIP-1191). Trace and redrive follow them.</summary>
    public List<RecordHeader> OriginOf(long offset)
    {
        return store is TopicStore source && !queue.IsDelayQueue
            ?
            [
                Header("topic", queue.Record.Topic),
                Header("partition", $"{source.PartitionIndex}"),
                Header("offset", $"{offset}"),
                Header("group", queue.Record.Resource),
                Header("message", $"{_letters[offset].Reason}"),
            ]
            : [];

        static RecordHeader Header(string name, string value) => RecordHeader.OfText(QueueHeaders.DeadLetterPrefix + name, value);
    }

    /// <summary>A letter has left a lane.</summary>
    public void OnLeft(long offset)
    {
        _entryCount--;
        if (--_letters[offset].LaneCount == 0)
            Finish(offset);
    }

    /// <summary>Logs why letters wait, once for each reason.</summary>
    public void Wait(string reason)
    {
        if (_waitReason != reason)
            Node.Runtime.Logging.Of(LogArea.Groups).LogAmqpForwardingWaits(queue.Record.Resource, reason);
        _waitReason = reason;
    }

    private void RouteSome()
    {
        var route = Route;
        var (readBytes, writtenBytes) = (0L, 0L);
        foreach (var (offset, message) in Compose([.. _unrouted.Take(LettersPerTurn)]))
        {
            var (targets, denial) = message is null ? ([], null) : route.Find(message.Value);
            if (denial is not null)
            {
                Wait($"they have lost a right: {denial}");
                _routeAtMs = Node.MonotonicMs + (5 * RetryPauseMs);
                break;
            }

            _unrouted.Dequeue();
            KeepIfSmall(_letters[offset], message);
            Enter(offset, targets.ConvertAll(target => (target.Id, target.PartitionOf(message!.Value, Node.Image))));
            readBytes += message?.Bytes.Length ?? 0;
            writtenBytes += (long)targets.Count * (message?.Bytes.Length ?? 0);
            if (readBytes >= LetterTurnBytes || !MayRoute)
                break;
        }

        var pauseMs = Node.Queues.Services.Producer.Owners.ChargeProduced(route.Payer, writtenBytes);
        _routeAtMs = Math.Max(_routeAtMs, Node.MonotonicMs + pauseMs);
        // The queue may have more messages to give up.
        if (readBytes > 0)
            wake();
    }

    private void KeepIfSmall(Letter letter, AmqpMessage? message)
    {
        var budget = Node.Budgets.Queues;
        if (message is not { Bytes.Length: <= KeptLetterBytesMax } small || budget.FreeBytes < budget.UsedBytes)
            return;
        letter.Kept = small;
        _kept.Set(_kept.Bytes + small.MemoryBytes);
    }

    private void Enter(long offset, List<(Uuid Queue, int Partition)> targets)
    {
        foreach (var key in targets)
        {
            if (!_lanes.TryGetValue(key, out var lane))
                _lanes[key] = lane = new(new() { Queue = key.Queue, Partition = key.Partition }, this, services);
            lane.State.Offsets.Add(offset);
        }

        _letters[offset].LaneCount = targets.Count;
        _entryCount += targets.Count;
        (targets.Count > 0 ? Node.Metrics?.Forwarded : Node.Metrics?.Dropped)?.Add(1);
        if (targets.Count == 0)
            Finish(offset);
    }

    /// <summary>All steps of a turn share one write.</summary>
    private void RunSteps()
    {
        var waiters = new List<TaskCompletionSource<Task<bool>>>();
        var storing = Task.FromResult(false);
        try
        {
            while (_steps.TryTake(out var step))
            {
                waiters.Add(step.Stored);
                step.Run();
            }

            if (waiters.Count > 0)
                storing = StoreAsync();
        }
        finally
        {
            waiters.ForEach(waiter => waiter.SetResult(storing));
        }
    }

    private void Finish(long offset)
    {
        _letters.Remove(offset, out var letter);
        letter!.IsDone = true;
        _kept.Set(_kept.Bytes - (letter.Kept?.MemoryBytes ?? 0));
        if (!store.IsDone(offset))
            store.Settle(offset, letter.Reason == ForwardReason.Due ? Settlement.Accepted : Settlement.Rejected);
        _waitReason = IsEmpty ? null : _waitReason;
    }

    private sealed class Letter(ForwardReason reason)
    {
        public ForwardReason Reason => reason;

        public int LaneCount { get; set; }

        public AmqpMessage? Kept { get; set; }

        public bool IsDone { get; set; }
    }
}

/// <summary>The parts of a node through which letters leave.</summary>
internal sealed record ForwardServices(AmqpContext Node, TopologyCopy Topology, WriterTable Writers);
