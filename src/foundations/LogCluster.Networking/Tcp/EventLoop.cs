using System.Collections.Concurrent;
using System.Diagnostics;

namespace LogCluster.Networking.Tcp;

/// <summary>
/// Polls sockets, and runs the code that waits for them (docs/internals/runtime.md#event-loop). One thread does both as long as it keeps
/// up, so a request wakes no other thread on its way. When work has to wait, because of the load or because a disk blocks, a supervisor
/// adds threads. So code on the loop may block, and must be as thread-safe as on the thread pool. Thread-safe; lives as long as the
/// process.
/// </summary>
internal sealed class EventLoop : SynchronizationContext
{
    /// <summary>The bytes after which a connection yields, in each direction. Copying them takes less than one poll interval.</summary>
    public const int BytesPerTurnMax = 512 << 10;

    /// <summary>
    /// The supervisor's check interval while one thread handles the load. More frequent checks would cost 5% of the CPU with small batches.
    /// </summary>
    private const int CalmIntervalMs = 8;

    /// <summary>The supervisor's check interval under load. It adds a thread if work is waiting at two consecutive checks.</summary>
    private const int AlertIntervalMs = 2;

    /// <summary>The number of idle checks after which the supervisor sleeps until there is work.</summary>
    private const int IdleChecksMax = 2;

    /// <summary>The number of checks without a new callback (half a second) after which busy threads also count as blocked.</summary>
    private const int StuckChecksMax = 250;

    /// <summary>The maximum number of callbacks that a thread runs between polls.</summary>
    private const int CallbacksPerPollMax = 128;

    /// <summary>The maximum time between polls, so that work that keeps requeueing itself cannot starve the sockets.</summary>
    private static readonly TimeSpan PollIntervalMax = TimeSpan.FromMicroseconds(500);

    /// <summary>
    /// The maximum time that callbacks run ahead of a low-priority waiter. A count limit alone could delay it by 128 slow dead-letter
    /// callbacks.
    /// </summary>
    private static readonly TimeSpan RoundMax = TimeSpan.FromMilliseconds(4);

    /// <summary>The duration above which a callback counts as slow. Validating a megabyte of gzip takes less.</summary>
    private const int CallbackMsMax = 20;

    /// <summary>The time without a backlog after which <c>_threadsOnCall</c> decreases by one.</summary>
    private const int OnCallMs = 100;

    /// <summary>The thread limit: one per processor, plus spare threads for blocking calls.</summary>
    private static readonly int ThreadsMax = Environment.ProcessorCount + 64;

    private static readonly TimeSpan SpareThreadLifetime = TimeSpan.FromSeconds(20);

    [ThreadStatic]
    private static EventLoop? _current;

    [ThreadStatic]
    private static long _callbackStartedMs;

    private readonly ConcurrentQueue<(SendOrPostCallback Callback, object? State)> _queue = new();
    private readonly ConcurrentQueue<TaskCompletionSource> _lowPriorityQueue = new();
    private readonly Sleepers _spareThreads = new();
    private readonly Sleepers _supervisor = new();
    private readonly ThreadStates _threads = new();

    /// <summary>The number of processors that the loop may occupy.</summary>
    private readonly int _processorCount;
    private volatile bool _isPolling;
    private volatile bool _hasStartedCallback;
    private volatile bool _isSupervisorAsleep;

    /// <summary>The threads that poll or run callbacks.</summary>
    private int _activeThreads;

    /// <summary>
    /// The number of threads that may be activated without waiting for the supervisor, based on recent load. One processor is left for the
    /// supervisor to assign, so two-processor nodes never incur these wakeups.
    /// </summary>
    private volatile int _threadsOnCall = 1;
    private long _onCallEndMs;

    private EventLoop(int processorCount)
    {
        _processorCount = processorCount;
        AddThread();
        new Thread(Supervise) { Name = "loop supervisor", IsBackground = true }.UnsafeStart();
    }

    /// <summary>The event loop for client and replication traffic. It starts on first use.</summary>
    public static Lazy<EventLoop> DataPlane { get; } = new(() => new(Environment.ProcessorCount));

    /// <summary>The event loop for controller quorum traffic and heartbeats, isolated from client load.</summary>
    public static Lazy<EventLoop> ControlPlane { get; } = new(() => new(Environment.ProcessorCount));

    /// <summary>The loop that copies, checksums, reads and writes very large messages. It leaves half of the processors free.</summary>
    public static Lazy<EventLoop> Bulk { get; } = new(() => new(Math.Max(1, Environment.ProcessorCount / 2)));

    public SocketPoller Poller { get; } = new();

    /// <summary>Whether the caller is in an event loop callback that has run longer than <c>CallbackMsMax</c>.</summary>
    public static bool IsCallbackSlow => _current is not null && Environment.TickCount64 - _callbackStartedMs > CallbackMsMax;

    private bool HasWork => !_queue.IsEmpty || !_lowPriorityQueue.IsEmpty;

    /// <summary>
    /// Completes when slow work may continue. Only one such waiter continues between two polls, so that other connections do not wait for
    /// all of them.
    /// </summary>
    public static Task YieldAfterSlowCallbackAsync()
    {
        if (_current is not { } loop)
            return Task.CompletedTask;
        var turn = new TaskCompletionSource();
        loop._lowPriorityQueue.Enqueue(turn);
        return turn.Task;
    }

    /// <summary>Runs <paramref name="work"/> on the event loop, including its continuations after each await.</summary>
    public Task RunAsync(Func<Task> work)
    {
        var started = new TaskCompletionSource<Task>();
        Post(_ => started.SetResult(StartAsync()), null);
        return started.Task.Unwrap();

        async Task StartAsync() => await work();
    }

    /// <inheritdoc cref="INetwork.OffloadAsync"/>
    public Task<T> OffloadAsync<T>(Func<T> step)
    {
        var result = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Post(Run, Current);
        return result.Task;

        void Run(object? callerContext)
        {
            SetSynchronizationContext((SynchronizationContext?)callerContext);
            try
            {
                result.SetResult(step());
            }
            catch (Exception e)
            {
                result.SetException(e);
            }

            SetSynchronizationContext(this);
        }
    }

    /// <summary>
    /// Queues a callback. A loop thread that calls this wakes no other thread, because it will soon run the callback itself.
    /// </summary>
    public override void Post(SendOrPostCallback d, object? state)
    {
        _queue.Enqueue((d, state));
        if (_current == this)
            return;
        // Either this thread sees that another one polls, or that one sees the callback before it waits.
        Interlocked.MemoryBarrier();
        if (_isPolling)
            Poller.Wake();
    }

    public override SynchronizationContext CreateCopy() => this;

    private void Work()
    {
        _current = this;
        SetSynchronizationContext(this);
        _threads.AddCurrent();
        do
        {
            while (TryPoll() || HasWork)
                RunCallbacks();
            Interlocked.Decrement(ref _activeThreads);
        } while (_spareThreads.TrySleep(SpareThreadLifetime));
        _threads.RemoveCurrent();
    }

    private void RunCallbacks()
    {
        var polledAt = Stopwatch.GetTimestamp();
        long? waiterSeenAt = null;
        for (var i = 0; i < CallbacksPerPollMax && _queue.TryDequeue(out var next); i++)
        {
            if (Volatile.Read(ref _activeThreads) < _threadsOnCall && !_queue.IsEmpty)
                AddThread();
            OnCallbackStarting();
            next.Callback(next.State);
            if (_queue.IsEmpty || Stopwatch.GetElapsedTime(polledAt) < PollIntervalMax)
                continue;

            // The waiter's own long step must not count. Otherwise it would never give way.
            waiterSeenAt = _lowPriorityQueue.IsEmpty ? null : waiterSeenAt ?? Stopwatch.GetTimestamp();
            if (waiterSeenAt is { } seenAt && Stopwatch.GetElapsedTime(seenAt) > RoundMax)
                break;
            TryPoll();
            polledAt = Stopwatch.GetTimestamp();
        }

        if (!_lowPriorityQueue.TryDequeue(out var turn))
            return;
        OnCallbackStarting();
        turn.SetResult();
    }

    private void OnCallbackStarting() => (_hasStartedCallback, _callbackStartedMs) = (true, Environment.TickCount64);

    /// <summary>Polls the sockets. Returns false if another thread is already polling.</summary>
    private bool TryPoll()
    {
        if (Interlocked.Exchange(ref _isPolling, true))
            return false;
        Poller.Poll(mayWait: !HasWork);
        Interlocked.Exchange(ref _isPolling, false);
        if (_isSupervisorAsleep)
            _supervisor.TryWakeOne();
        return true;
    }

    private void Supervise()
    {
        for (
            var (idleChecks, stuckChecks, wasBehind) = (0, 0, false);
            ;
            Thread.Sleep(wasBehind || Volatile.Read(ref _activeThreads) > 1 ? AlertIntervalMs : CalmIntervalMs)
        )
        {
            var hasStartedCallback = Interlocked.Exchange(ref _hasStartedCallback, false);
            var isBehind = !_isPolling || HasWork;
            stuckChecks = isBehind && !hasStartedCallback ? stuckChecks + 1 : 0;
            if (isBehind && wasBehind)
                WakeOrAddThread(stuckChecks);
            else if (_threadsOnCall > 1 && Environment.TickCount64 >= _onCallEndMs)
                KeepOnCall(_threadsOnCall - 1);
            wasBehind = isBehind;
            idleChecks = hasStartedCallback || !IsIdle ? 0 : idleChecks + 1;
            if (idleChecks < IdleChecksMax)
                continue;
            KeepOnCall(1);
            Interlocked.Exchange(ref _isSupervisorAsleep, true);
            _supervisor.SleepIf(() => IsIdle);
            (_isSupervisorAsleep, idleChecks) = (false, 0);
        }
    }

    private bool IsIdle => Volatile.Read(ref _activeThreads) == 1 && _isPolling;

    /// <summary>
    /// Wakes or starts a thread to run queued work. Exceeding the processor count helps only if other threads are blocked. Otherwise extra
    /// threads waste memory, because each may decompress a large batch.
    /// </summary>
    private void WakeOrAddThread(int stuckChecks)
    {
        var active = Volatile.Read(ref _activeThreads);
        KeepOnCall(Math.Max(_threadsOnCall, 2 * active));
        if (_isPolling)
            Poller.Wake();
        else if (
            active < _processorCount
            || (active < ThreadsMax && stuckChecks > 0 && (stuckChecks % StuckChecksMax == 0 || _threads.AreAllAsleep(active)))
        )
            AddThread();
    }

    private void KeepOnCall(int count) =>
        (_threadsOnCall, _onCallEndMs) = (Math.Max(1, Math.Min(count, _processorCount - 1)), Environment.TickCount64 + OnCallMs);

    private void AddThread()
    {
        var active = Interlocked.Increment(ref _activeThreads);
        try
        {
            if (!_spareThreads.TryWakeOne())
                new Thread(Work) { Name = "event loop", IsBackground = true }.UnsafeStart();
        }
        catch (OutOfMemoryException) when (active > 1)
        {
            // The system allows no further thread. The next check tries again.
            _threadsOnCall = 1;
            Interlocked.Decrement(ref _activeThreads);
        }
    }

    /// <summary>A stack of idle threads. The most recently idle thread is woken first, so that the others can time out.</summary>
    private sealed class Sleepers
    {
        private readonly List<ManualResetEventSlim> _alarms = [];

        /// <summary>Blocks the calling thread until it is woken. Returns false on timeout.</summary>
        public bool TrySleep(TimeSpan timeout) => TrySleep(() => true, timeout);

        /// <summary>
        /// Sleeps until woken, if the condition holds. A thread that makes the condition false and then calls <see cref="TryWakeOne"/>
        /// cannot be missed.
        /// </summary>
        public void SleepIf(Func<bool> condition) => TrySleep(condition, Timeout.InfiniteTimeSpan);

        private bool TrySleep(Func<bool> condition, TimeSpan timeout)
        {
            using var alarm = new ManualResetEventSlim(false, spinCount: 0);
            lock (_alarms)
                _alarms.Add(alarm);
            if (condition())
                alarm.Wait(timeout);
            lock (_alarms)
                return !_alarms.Remove(alarm);
        }

        public bool TryWakeOne()
        {
            lock (_alarms)
            {
                if (_alarms.Count == 0)
                    return false;
                _alarms[^1].Set();
                _alarms.RemoveAt(_alarms.Count - 1);
                return true;
            }
        }
    }
}
