using System.Globalization;
using System.Text;
using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Net;

namespace LogCluster.Simulation;

/// <summary>
/// A whole cluster on one thread in virtual time. Everything is an event in one queue, ordered by time and then by a seeded tie-break, so a
/// seed replays exactly in any process. <see cref="TraceHash"/> proves it: it covers every event and every line of the trace.
/// </summary>
public sealed class SimulatedWorld
{
    /// <summary>The start of virtual time. It is near the timestamps of the golden data.</summary>
    public static readonly DateTimeOffset Epoch = new(2023, 11, 14, 22, 13, 20, TimeSpan.Zero);

    /// <summary>Events that waited for the end of a pause run before all others of that time.</summary>
    private const int AfterPause = -1;

    /// <summary>The world interleaves at one of so many points where another thread could overtake.</summary>
    private const int InterleaveOneIn = 8;

    /// <summary>The depth of interleaved code.</summary>
    private const int InterleaveDepthMax = 2;

    /// <summary>A change is interrupted at one of so many steps, for at most this time.</summary>
    private const int InterruptOneIn = 2;
    private const int InterruptionMsMax = 100;

    /// <summary>Code that spins until a timeout never ends in virtual time, and its timers would fill the machine's memory.</summary>
    private const int QueuedEventsMax = 500_000;

    private readonly PriorityQueue<SimulatedEvent, (long AtTicks, int TieBreak, long Order)> _events = new();
    private readonly List<SimulatedNode> _nodes = [];
    private readonly List<string> _trace = [];
    private readonly int _threadId = Environment.CurrentManagedThreadId;
    private volatile string? _failure;
    private int _interleaveDepth;
    private bool _isInterrupted;
    private long _order;
    private ulong _hash = 14695981039346656037;

    public SimulatedWorld(int seed)
    {
        Seed = seed;
        Random = new Random(seed);
        Links = new SimulatedLinks(this);
        Bucket = new SimulatedBucket(this);
    }

    public int Seed { get; }

    /// <summary>Random numbers for faults, delays and tie-breaks. Each node has its own source.</summary>
    public Random Random { get; }

    /// <summary>The links between the nodes.</summary>
    public SimulatedLinks Links { get; }

    /// <summary>What nodes reach under any address of S3.</summary>
    public SimulatedBucket Bucket { get; }

    /// <summary>The name server of all nodes.</summary>
    public SimulatedNames Names { get; } = new();

    /// <summary>Virtual time since <see cref="Epoch"/>.</summary>
    public TimeSpan Now { get; private set; }

    public long EventCount { get; private set; }

    public IReadOnlyList<SimulatedNode> Nodes => _nodes;

    /// <summary>The machine whose code stops other nodes; null if there is none.</summary>
    public SimulatedNode? Nemesis { get; set; }

    /// <summary>Keeps the lines of the trace to print them. The hash covers them in any case.</summary>
    public bool KeepTrace { get; init; }

    /// <summary>
    /// False where an injected bug is for another checker, which <see cref="Reloads.ReloadCheck"/> would often forestall.
    /// </summary>
    public bool ChecksReloads { get; init; } = true;

    /// <summary>Called after an event, unless other code is in the middle of a change. It must leave the world as it is.</summary>
    public Action? Settled { get; set; }

    public IReadOnlyList<string> TraceLines => _trace;

    public string TraceHash => _hash.ToString("x16", CultureInfo.InvariantCulture);

    public SimulatedNode AddNode(string name)
    {
        var node = new SimulatedNode(this, name, new Random(HashCode(Seed, _nodes.Count)));
        _nodes.Add(node);
        return node;
    }

    /// <summary>HashCode.Combine has other results in each process, so it is of no use here.</summary>
    private static int HashCode(int seed, int index) => unchecked((seed * 31) + index + 1) * 1_000_003;

    /// <summary>Reports a violation. The world stops before its next event.</summary>
    public SimulationException Fail(string what)
    {
        _failure ??= what;
        return new SimulationException(what);
    }

    internal SimulatedEvent Schedule(TimeSpan delay, SimulatedContext context, Action action)
    {
        // Code on another thread has escaped from the simulation, so nothing after this would replay.
        if (Environment.CurrentManagedThreadId != _threadId)
            throw Fail($"code of context {context.Id} ran on a thread of its own: {Environment.StackTrace}");
        // Only the caller of a timer can take an exception: one from a continuation would end the process.
        if (_events.Count >= QueuedEventsMax && delay > TimeSpan.Zero && _failure is null)
            throw Fail($"code of context {context.Id} spins: {QueuedEventsMax} events are queued");
        var scheduled = new SimulatedEvent(context, action);
        var at = Now + (delay > TimeSpan.Zero ? delay : TimeSpan.Zero);
        _events.Enqueue(scheduled, (at.Ticks, Random.Next(), _order++));
        return scheduled;
    }

    /// <summary>Runs one event; false if there is none.</summary>
    public bool Step() => Step(TimeSpan.MaxValue);

    /// <summary>Runs one event that is due by this time. Cancelled events do not count, and do not release a later one.</summary>
    /// <param name="except">Its events must wait, and so must all after them.</param>
    private bool Step(TimeSpan until, SimulatedContext? except = null)
    {
        while (_events.TryPeek(out var next, out var key) && key.AtTicks <= until.Ticks && next.Context != except)
        {
            _events.Dequeue();
            if (!next.IsPending)
                continue;
            if (next.Context.PausedUntil is { } pausedUntil && pausedUntil > Now && pausedUntil.Ticks > key.AtTicks)
            {
                // In their original order, because frames of a connection must not overtake each other.
                _events.Enqueue(next, (pausedUntil.Ticks, AfterPause, _order++));
                continue;
            }

            Now = TimeSpan.FromTicks(Math.Max(key.AtTicks, Now.Ticks));
            EventCount++;
            Mix((ulong)Now.Ticks);
            Mix((ulong)next.Context.Id);
            next.Run();
            if (_failure is { } failure)
                throw new SimulationException(failure);
            if (!_isInterrupted)
                Settled?.Invoke();
            return true;
        }

        return false;
    }

    /// <summary>
    /// Simulates another thread of the node that overtakes the running one: the next events of the same context run now. Code never
    /// overtakes itself, because it is not waiting yet.
    /// </summary>
    /// <param name="holdsLock">Prevents overtaking. Locks are reentrant, so on one thread they would not block the other code.</param>
    public void Interleave(SimulatedContext context, Func<bool> holdsLock)
    {
        if (
            _interleaveDepth >= InterleaveDepthMax
            || Random.Next(InterleaveOneIn) != 0
            || !context.IsAlive
            || context.PausedUntil > Now
            || !_events.TryPeek(out var next, out var key)
            || next.Context != context
            || !next.IsPending
            || key.AtTicks > Now.Ticks
            || holdsLock()
        )
            return;
        _events.Dequeue();
        _interleaveDepth++;
        EventCount++;
        Mix((ulong)context.Id);
        next.Run();
        _interleaveDepth--;
    }

    /// <summary>
    /// Simulates a thread that takes time for a change: everything else continues before the running code continues. That may hold locks,
    /// which stop no other code here. So <paramref name="mayGoOn"/> says before each event whether the node could do without them. The
    /// nemesis waits, because the code of a dead node would continue.
    /// </summary>
    /// <param name="what">The change, for the trace.</param>
    public void Interrupt(SimulatedNode node, string what, Func<bool> mayGoOn)
    {
        if (_isInterrupted || Nemesis is null || !mayGoOn() || Random.Next(InterruptOneIn) != 0)
            return;
        _isInterrupted = true;
        var until = Now + TimeSpan.FromMilliseconds(Random.Next(InterruptionMsMax));
        Trace($"{node.Name}: {what} begins");
        while (node.Context.IsAlive && mayGoOn() && Step(until, except: Nemesis.Context))
        {
            // Continue with the next event.
        }

        Trace($"{node.Name}: {what} goes on");
        _isInterrupted = false;
    }

    /// <summary>Runs events until the task is complete, and throws its exception.</summary>
    public void RunUntil(Task task, TimeSpan limit, string what)
    {
        var deadline = Now + limit;
        while (!task.IsCompleted)
        {
            if (Now > deadline || !Step())
                throw new SimulationException($"{what} did not end within {limit.TotalSeconds} virtual seconds");
        }

        task.GetAwaiter().GetResult();
    }

    public void RunFor(TimeSpan duration)
    {
        var until = Now + duration;
        while (Step(until))
        {
            // Continue with the next event.
        }

        // The last event may have taken longer.
        Now = until > Now ? until : Now;
    }

    public void Trace(string line)
    {
        foreach (var b in Encoding.UTF8.GetBytes(line))
            Mix(b);
        if (KeepTrace)
            _trace.Add(string.Create(CultureInfo.InvariantCulture, $"{Now.TotalSeconds, 12:F6} {line}"));
    }

    /// <summary>FNV-1a.</summary>
    private void Mix(ulong value) => _hash = unchecked((_hash ^ value) * 1099511628211);
}

/// <summary>A violation that a checker found. The seed is the bug report.</summary>
public sealed class SimulationException(string message) : Exception(message);
