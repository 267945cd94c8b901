using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Replication.InSync;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Serves one partition as a queue for one share group (KIP-932) during one leader epoch, by driving a <see cref="DeliveryWindow"/> over
/// the log.
/// <code>
/// a request   acknowledges or acquires in the window, under the lock, and waits in StoreAsync before it responds
/// consumers   of a declared queue are served in Drive, under the same lock
/// the loop    takes the changes of all holders from the window, and writes them to the share coordinator, one write at a time
/// </code>
/// So no member learns of a change that a new leader would not know. The coordinator fences the writes of a former leader. A share
/// partition that is closed or fenced is never repaired: the table loads a new one. Thread-safe.
/// <para>
/// The loop also detects broker stalls, such as a process pause or a hung write. Members cannot acknowledge during a stall, so their locks
/// then expire without counting a delivery attempt.
/// </para>
/// <para>
/// A queue that delivers nothing for a few seconds becomes idle: its window shrinks, and its loop sleeps until something happens.
/// </para>
/// <para>Invariants: at most one write is in progress, and the stored start offset never goes back once the window is loaded.</para>
/// </summary>
public sealed class SharePartition : IOffsetWaiter
{
    /// <summary>The interval between expiry checks of a busy queue, and the minimum interval for an idle queue.</summary>
    private const int TickMs = 1_000;

    private const int RestAfterMs = 3_000;

    /// <summary>The time after loading within which consumers that hold a former leader's records must attach.</summary>
    private const int AttachMsMax = 5_000;

    /// <summary>How often a queue with only empty fetches verifies that its state still exists.</summary>
    private const int VerifyIntervalMs = 30_000;

    /// <summary>
    /// The longest sleep of a queue without members. The coordinator's deletion notice may be lost, and Kafka sends none.
    /// </summary>
    private const int SleepMsMax = 3_600_000;

    /// <summary>
    /// The estimated bytes used by an empty loaded queue, including its background tasks and its share of group overhead.
    /// </summary>
    private const int EmptyBytes = 5_000;

    private static readonly TimeSpan StoreTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Guards the window and all mutable fields.</summary>
    private readonly Lock _lock = new();

    private readonly QueueServices _services;
    private readonly ShareStateStore _state;
    private readonly WindowFeeder _feeder;

    /// <summary>The monotonic timestamp from which <see cref="MonotonicMs"/> is measured.</summary>
    private readonly long _createdAt;

    private readonly PartitionWatch _watch;
    private readonly MemoryCharge _memory;

    /// <summary>The number of completed writes.</summary>
    private readonly OffsetMonitor _stored;

    /// <summary>The delivery window; null until the state is loaded.</summary>
    private DeliveryWindow? _window;

    /// <summary>The most recently written state. Its notes are non-null once the window is loaded.</summary>
    private ShareState _written = ShareState.None;

    /// <summary>The number of state writes started. It exceeds the number completed by at most one.</summary>
    private long _writeCount;

    /// <summary>The monotonic time of the next fencing check, which writes the state even if unchanged.</summary>
    private long _verifyAtMs;

    /// <summary>When the last round of the loop began.</summary>
    private long _roundMs;
    private volatile QueueSettings? _roundSettings;

    /// <summary>The monotonic time when the loop should next run. A late run indicates a broker stall.</summary>
    private long _loopDueMs;

    /// <summary>Whether a fetch has found no records since <see cref="Offers"/> last advanced.</summary>
    private bool _hasWaitingFetches;

    /// <summary>When the queue becomes idle, unless it delivers records first.</summary>
    private long _restAtMs;
    private volatile Action? _wakeConsumers;

    public SharePartition(QueueGroup group, Partition partition, QueueServices services)
    {
        (Group, Source, _services) = (group, partition, services);
        Key = new(group.Id, new(partition.TopicId, partition.TopicPartition.Partition));
        Log = new(partition, services.Excerpts, services.Rules, loaded: this);
        _memory = new(services.Memory.ShareOf(group.Settings.Payer));
        _feeder = new(Log, _memory);
        _state = new(this, services);
        _createdAt = services.Time.GetTimestamp();
        _watch = new(partition, services.Time);
        (_stored, Offers, DeadLettersPending) = (new(services.Time), new(services.Time), new(services.Time));
    }

    public ShareKey Key { get; }

    public QueueGroup Group { get; }

    public Partition Source { get; }

    public QueueLogReader Log { get; }

    /// <summary>The leader epoch of this share partition, which the coordinator uses to fence stale writes.</summary>
    public LeaderEpoch Epoch => _state.Epoch;

    /// <inheritdoc cref="DeadRecords.WaitReason"/>
    public WaitReason? WaitReason
    {
        get => _window?.Dead.WaitReason;
        set => _window?.Dead.WaitReason = value;
    }

    /// <inheritdoc cref="DeadRecords.InFlight"/>
    public QueueNotes.StoredShipment? InFlight => _window?.Dead.InFlight;

    /// <summary>The memory of the in-flight dead letters, as records and as a batch.</summary>
    public int ShipmentBytes { get; set; }

    /// <summary>Signalled while dead letters are waiting to be sent to the dead-letter topic.</summary>
    public AsyncSignal DeadLettersPending { get; }

    /// <summary>The owning user's share of the queue memory budget.</summary>
    public MemoryBudget Memory => _memory.Budget;

    /// <summary>Whether the window is far larger than free memory now allows. An idle queue then evicts key-blocked records.</summary>
    public bool HasSurplus => _memory.Bytes > 2 * (Memory.FreeBytes + EmptyBytes);

    /// <summary>
    /// Signalled when a fetch that found no records should retry. Newly appended records advance the high watermark instead.
    /// </summary>
    public AsyncSignal Offers { get; }

    public bool IsClosed => _stored.IsClosed || !Source.Producing.CanAppendAs(Epoch) || !Source.Settings.IsInService;

    /// <summary>Whether to reload after closing. False if the state is missing or a later leader owns it.</summary>
    public bool NeedsSuccessor { get; private set; } = true;

    /// <inheritdoc cref="ShareStateStore.InheritedEndOffset"/>
    public long InheritedEndOffset => _state.InheritedEndOffset;

    /// <summary>The persisted start offset. All records below it remain done after a failover.</summary>
    public long StoredStartOffset => _state.StartOffset;

    /// <summary>Whether the declared queue ever had a consumer, as of the last state write.</summary>
    public bool WasConsumed => _written.Notes?.WasConsumed == true;

    /// <summary>Whether the calling thread holds the lock, so that the simulator must not interleave other code.</summary>
    internal bool IsLockHeld => _lock.IsHeldByCurrentThread;

    private long MonotonicMs => (long)_services.Time.GetElapsedTime(_createdAt).TotalMilliseconds;

    /// <summary>
    /// Loads the state, and then stores its changes until leadership ends, the state is fenced, or <see cref="Close"/> is called.
    /// </summary>
    public async Task RunAsync()
    {
        var error = await LoadAsync();
        for (_watch.Mark(); error == ErrorCode.None && !IsClosed && !Use(MustReload); _watch.Mark())
        {
            var change = Use(NextChange);
            if (Use(window => InFlight is not null || (!window.Settings.HasRouter && window.Dead.WaitingCount > 0)))
                DeadLettersPending.Set();
            if (change is not null)
                error = await WriteAsync(change);
            else
                await _watch.WaitAsync(Use(ScheduleLoop), Use(WaitsForRecords));
        }
        var hasCoordinator = _services.Image.FindTopic(SystemTopic.ShareState.Name) is not null;
        NeedsSuccessor =
            hasCoordinator && (error is ErrorCode.None or ErrorCode.FencedStateEpoch || ShareStateStore.IsRetriableWrite(error));
        if (_window is null)
            await PauseAsync((error == ErrorCode.InvalidRequest ? 10 : _services.PauseFactor) * ShareStateStore.RetryPause);
    }

    public void Close()
    {
        _stored.Close();
        _watch.Close();
        Offers.Close();
        DeadLettersPending.Close();
        lock (_lock)
            _memory.Set(0);
        _wakeConsumers?.Invoke();
    }

    /// <summary>Wakes the loop if the group's settings have changed since the last round.</summary>
    public void FollowSettings()
    {
        if (!ReferenceEquals(_roundSettings, Group.Settings))
            Wake();
    }

    /// <summary>Wakes the loop to check for work, for example after a wall clock jump.</summary>
    public void Wake() => _watch.Wake();

    void IOffsetWaiter.Signal(WaitOutcome outcome)
    {
        Offers.Set();
        _wakeConsumers?.Invoke();
        Wake();
    }

    /// <summary>Waits for a time, or until the share partition closes.</summary>
    public Task PauseAsync(TimeSpan pause) => _watch.PauseAsync(pause);

    /// <summary>
    /// Locks records for a member; acquires nothing while the state is loading. Send the records only after <see cref="StoreAsync"/>
    /// succeeds.
    /// </summary>
    public (ErrorCode Error, Acquisition? Taken) Acquire(string memberId, AcquireLimits limits)
    {
        lock (_lock)
        {
            var error = ErrorCode.None;
            var hasMoved = false;
            var taken = Use(window =>
            {
                var nextOffset = window.NextOffset;
                error = _feeder.Fill(window, new(Math.Min(limits.Records, window.Settings.LocksMax), IsForHolder: true));
                hasMoved = window.NextOffset != nextOffset;
                return IsOutdated(window) ? null : window.Members.Acquire(memberId, limits);
            });
            Invariant.Check(taken is null || (taken.MemberId == memberId && taken.HeldCount == taken.Records.Count));
            _hasWaitingFetches |= taken is null;
            if (taken is not null || hasMoved)
            {
                _restAtMs = MonotonicMs + RestAfterMs;
                _loopDueMs = Math.Min(_loopDueMs, MonotonicMs + TickMs);
            }
            // The loop stores the skipped records, and wakes this fetch if there are more.
            if (taken is null && (hasMoved || MonotonicMs >= _verifyAtMs))
                Wake();
            return (taken is null ? error : ErrorCode.None, taken);
        }
    }

    /// <summary>Returns whether a member could acquire a record now. If not, <see cref="Offers"/> signals when that changes.</summary>
    internal bool CanAcquire()
    {
        lock (_lock)
        {
            var canAcquire = Use(window =>
            {
                _ = _feeder.Fill(window, FillRequest.Head with { IsForHolder = true });
                return !IsOutdated(window) && window.Members.CanAcquire;
            });
            _hasWaitingFetches |= !canAcquire;
            return canAcquire;
        }
    }

    /// <summary>Runs a command on the locks; null while the state is loading. <see cref="StoreAsync"/> makes it durable.</summary>
    internal T? UseLocks<T>(Func<MemberLocks, T> command)
        where T : class => Use(window => command(window.Members));

    public void Undo(Acquisition acquisition) => Change(window => window.Members.Undo(acquisition));

    /// <summary>Applies a member's acknowledgements. They are durable only after <see cref="StoreAsync"/> succeeds.</summary>
    public ErrorCode Acknowledge(string memberId, IReadOnlyList<Acknowledgement> acknowledgements) =>
        Use<ErrorCode?>(window => window.Members.Acknowledge(memberId, acknowledgements)) ?? ErrorCode.InvalidRecordState;

    public void ReleaseAll(string memberId) => Change(window => window.Members.ReleaseAll(memberId));

    /// <summary>Lets a member's current locks expire without counting an attempt, because the broker delayed the member.</summary>
    public void Excuse(string memberId) => Change(window => window.Members.Excuse(memberId));

    /// <summary>
    /// Attaches consumers, and waits until this leader has loaded and stored the state. Returns false if the queue closes first. The caller
    /// must set <see cref="ConsumerHolds.ClaimsEndMs"/> when its consumers have claimed their records.
    /// </summary>
    /// <param name="wake">
    /// Called on any thread when the queue closes, or another component changes the records available to consumers.
    /// </param>
    public async Task<bool> AttachConsumersAsync(Action wake)
    {
        lock (_lock)
        {
            _wakeConsumers = wake;
            _window?.Consumers.ClaimsEndMs = long.MaxValue;
        }
        return await _stored.WaitForAsync(1, Timeout.InfiniteTimeSpan) == WaitOutcome.Reached;
    }

    /// <summary>
    /// Runs consumer commands on the window at the current time. Changes accumulate until <see cref="StoreAsync"/> is called, except for
    /// delivery marks, which are stored automatically.
    /// </summary>
    public T Drive<T>(Func<DeliveryWindow, T> commands)
    {
        lock (_lock)
        {
            var window = Advance(_window!);
            var (before, wasResting) = ((window.Consumers.AttemptCount, window.Consumers.Exist), IsResting(window));
            var result = commands(window);
            var hasDelivered = window.Consumers.AttemptCount > before.AttemptCount;
            if (hasDelivered)
                _restAtMs = MonotonicMs + RestAfterMs;
            // Wakes the idle loop, so that it schedules its next idle check.
            if (window.Marks?.HasChanges == true || (hasDelivered && wasResting) || before.Exist != window.Consumers.Exist)
                Wake();
            AfterUse(window);
            return result;
        }
    }

    /// <summary>Reads more log records into the window. Call inside <see cref="Drive"/>. Returns true if more remain to be read.</summary>
    public bool Fill(FillRequest request)
    {
        Invariant.Check(_lock.IsHeldByCurrentThread && _window is not null);
        if (_feeder.Fill(_window, request) == ErrorCode.None && !_feeder.IsStalled)
            return _feeder.HasWork(_window, request);
        // The loop tries again in each tick, and wakes the consumers when it has succeeded.
        Wake();
        return false;
    }

    /// <summary>Returns a closed share partition's exact delivery marks for its successor; null if the stored marks suffice.</summary>
    public MarksHandover? Handover()
    {
        Invariant.Check(_stored.IsClosed);
        lock (_lock)
        {
            return _window?.Consumers.ExactMarks() is [_, ..] exact && !exact.SequenceEqual(_written.Notes!.DeliveryMarks)
                ? new(_written.StateEpoch, _state.FirstSerial, _written.Notes.Serial, exact)
                : null;
        }
    }

    /// <summary>Applies a former leader's exact marks, if that leader made the last write before the load.</summary>
    public void ApplyHandover(MarksHandover handover)
    {
        if (_state.WasLastWrittenBy(handover))
            Change(window => window.Marks?.Narrow(handover.Marks));
    }

    /// <summary>Schedules a check for a reset or deletion of the state, which may happen while the group has no members.</summary>
    public void Verify() => Change(_ => _verifyAtMs = 0);

    /// <summary>Returns up to <c>countMax</c> records waiting for the dead-letter topic, sorted by offset.</summary>
    public List<QueueNotes.DeadLetter> NextDeadLetters(int countMax) =>
        Use<List<QueueNotes.DeadLetter>>(window =>
            window.Settings.HasRouter
                ? []
                : [.. window.Dead.Waiting.Take(countMax).OrderBy(record => record.Offset).Select(record => record.ToDeadLetter())]
        )!;

    public void SetInFlight(QueueNotes.StoredShipment? shipment) => Change(window => window.Dead.InFlight = shipment);

    /// <summary>Archives dead records and clears their in-flight shipment in the same state write.</summary>
    public void Archive(List<QueueNotes.DeadLetter> letters, bool haveDeadLetters) =>
        Change(window =>
        {
            window.Dead.InFlight = null;
            letters.ForEach(letter => window.CompleteArchiving(letter.Offset, (DeathReason)letter.Reason, haveDeadLetters));
        });

    /// <summary>Waits until all changes so far are stored. After an error, it is unknown whether they were stored.</summary>
    public async Task<ErrorCode> StoreAsync()
    {
        long needed;
        lock (_lock)
            needed = _writeCount + (_window is not null && HasChanges(_window) ? 1 : 0);
        Wake();
        return await _stored.WaitForAsync(needed, StoreTimeout) switch
        {
            WaitOutcome.Reached => ErrorCode.None,
            WaitOutcome.TimedOut => ErrorCode.CoordinatorNotAvailable,
            _ => ErrorCode.NotLeaderOrFollower,
        };
    }

    /// <summary>Counts the records by state, for metrics; null while the state is being loaded.</summary>
    public QueueFigures? Measure() =>
        Use(window =>
        {
            var undecided = Math.Max(0, Source.HighWatermark.Current - Log.EndFor(window.Settings.Scan));
            var ageMs = window.Oldest?.Batch.TimestampMs is >= 0 and var writtenMs
                ? Math.Max(0, _services.Runtime.Clock.DeliveryMs - writtenMs)
                : 0;
            return new QueueFigures(
                QueueDepth.CountReady(window, Source, _services.Time) + undecided,
                window.AcquiredCount,
                window.WaitingCount,
                window.Dead.TotalCount,
                ageMs
            );
        });

    private async Task<ErrorCode> LoadAsync()
    {
        var (error, window, state) = await _state.LoadAsync();
        lock (_lock)
        {
            Invariant.Check(_window is null && _writeCount == 0);
            (_window, _written, _loopDueMs) = (window, state, MonotonicMs);
            _window?.Consumers.ClaimsEndMs = _wakeConsumers is null ? MonotonicMs + AttachMsMax : long.MaxValue;
        }
        return error;
    }

    private bool HasChanges(DeliveryWindow window) => window.HasChanges || InFlight != _written.Notes!.InFlight;

    /// <summary>
    /// Builds the next state write: the changed ranges, start offset and counts. Returns null if nothing changed, except for a periodic
    /// empty write that detects fencing.
    /// </summary>
    private ShareState? NextChange(DeliveryWindow window)
    {
        Invariant.Check(_lock.IsHeldByCurrentThread);
        _loopDueMs = _roundMs = MonotonicMs;
        // The declaration, and so its user, may become known after the load.
        if (!ReferenceEquals(_roundSettings, window.Settings))
            _memory.MoveTo(window.Settings.Payer);
        _roundSettings = window.Settings;
        // Finds expired and dead records, and the age of the oldest, without any fetch.
        _ = _feeder.Fill(window, FillRequest.Head with { IsForHolder = !IsResting(window) });
        if (IsResting(window))
            Rest(window);
        var (last, notes) = (_written.Notes!, DescribeUse(window, _written.Notes!));
        var isSame =
            _writeCount > 0
            && !HasChanges(window)
            && (last.WaitReason, last.IsConsumed, last.WaitsForExpiry) == (notes.WaitReason, notes.IsConsumed, notes.WaitsForExpiry)
            && (last.Acquired, last.Waiting, last.Dead) == (window.AcquiredCount, window.WaitingCount, window.Dead.TotalCount);
        _written = _written.Ranges.Count > 0 ? _written with { Ranges = [] } : _written;
        if (isSame && MonotonicMs < _verifyAtMs)
            return null;
        Invariant.Check(_stored.Current == _writeCount);
        _writeCount++;
        _verifyAtMs = MonotonicMs + VerifyIntervalMs;
        if (isSame)
            return _written with { StartOffset = ShareState.NoOffset, Ranges = [], Notes = null };
        var startOffset = window.StartOffset;
        Invariant.Check(startOffset >= _written.StartOffset);
        notes.Serial = last.Serial + 1;
        QueueTruncation.Mark(notes, window.KnownEndOffset, Source.Log);
        _written = new(_written.StateEpoch, Epoch.Value, startOffset, int.CreateSaturating(window.DoneCount))
        {
            Ranges = window.TakeChanges(notes),
            Notes = notes,
        };
        return _written;
    }

    private void Rest(DeliveryWindow window)
    {
        window.Consumers.Rest();
        if (!_feeder.HasWork(window, FillRequest.Head))
            window.Shrink(keptCount: HasSurplus ? _feeder.AffordableCount(window) : int.MaxValue);
    }

    /// <summary>Builds the stored notes from which the group's status is derived.</summary>
    private QueueNotes DescribeUse(DeliveryWindow window, QueueNotes last)
    {
        var settings = window.Settings;
        var wasConsumed = window.Consumers.Exist || last.WasConsumed;
        var reason = window.Dead.WaitingCount + window.Dead.RoutedCount > 0 ? WaitReason : null;
        return new()
        {
            WaitReason = reason is null ? "" : Excerpt.Of(reason.Text),
            WaitCode = reason?.Code ?? WaitCode.Other,
            WaitTopic = reason?.Topic ?? "",
            IsConsumed = window.Consumers.Exist || settings.ForwardsAll,
            WasConsumed = wasConsumed,
            WaitsForExpiry = !wasConsumed && settings.RoutesDeadLetters && Math.Min(settings.TtlMs, window.NextExpiryMs) != long.MaxValue,
        };
    }

    private async Task<ErrorCode> WriteAsync(ShareState change)
    {
        var error = await _state.WriteAsync(change);
        if (error != ErrorCode.None)
            return error;
        bool wasAwaited;
        lock (_lock)
            wasAwaited = _window!.Marks?.EndWrite() == true;
        _stored.Advance(_writeCount);
        if (wasAwaited)
            _wakeConsumers?.Invoke();
        return error;
    }

    /// <summary>Returns whether the group's scan settings have changed since the window was loaded.</summary>
    private bool IsOutdated(DeliveryWindow window) =>
        Group.Settings.Scan != window.Settings.Scan || Source.Settings.SuspendsExpiry != window.SuspendsExpiry;

    /// <summary>Returns whether to reload an outdated window now. Its locks must end first, because they may not be stored.</summary>
    private bool MustReload(DeliveryWindow window) => IsOutdated(window) && window is { Members.HeldCount: 0, HasChanges: false };

    /// <summary>Returns how long the loop may sleep. While there are locks, it runs often enough to notice a stall.</summary>
    private TimeSpan ScheduleLoop(DeliveryWindow window)
    {
        long sleepMsMax = window.Members.HeldCount > 0 ? window.Settings.StallMs : TickMs;
        if (IsResting(window) && !_feeder.HasWork(window, FillRequest.Head))
            sleepMsMax = Math.Clamp(window.NextExpiryMs - _services.Runtime.Clock.DeliveryMs, TickMs, SleepMsMax);
        var sleepMs = Math.Clamp(window.NextDueMs - MonotonicMs, 1, sleepMsMax);
        _loopDueMs = MonotonicMs + sleepMs;
        return TimeSpan.FromMilliseconds(sleepMs);
    }

    /// <summary>Returns whether the queue was idle when this round began, so that the loop shrinks the window before sleeping.</summary>
    private bool IsResting(DeliveryWindow window) => window.Members.HeldCount == 0 && _roundMs >= _restAtMs;

    private bool WaitsForRecords(DeliveryWindow window) => IsResting(window) && window is { AvailableCount: 0, HasRoom: true };

    /// <summary>Updates the window with the current time and settings.</summary>
    private DeliveryWindow Advance(DeliveryWindow window)
    {
        Invariant.Check(_writeCount - _stored.Current is 0 or 1 && _written.Notes is not null);
        // An outdated window waits for its locks to end, so a renewal would stall all other workers.
        var settings = Group.Settings;
        if (settings.Scan == window.Settings.Scan)
            window.Settings = settings;
        else if (window.Settings.AllowsRenewal)
            window.Settings = window.Settings with { AllowsRenewal = false };
        var monotonicMs = MonotonicMs;
        if (monotonicMs - _loopDueMs > window.Settings.StallMs)
            window.Members.Excuse(memberId: null);
        var before = TimersOf(window);
        window.Advance(monotonicMs, _services.Runtime.Clock.DeliveryMs, (Source.Log.LogStartOffset, Log.EndFor(window.Settings.Scan)));
        // The loop may be about to sleep, and would miss the end of a lock or a backoff.
        if (before != TimersOf(window))
            Wake();
        return window;

        // The consumers of a declared queue see to it that expired records are stored.
        static (int, int, long) TimersOf(DeliveryWindow window) =>
            (window.Settings.HasRouter ? 0 : window.AvailableCount, window.Members.HeldCount, window.NextDueMs);
    }

    private void AfterUse(DeliveryWindow window)
    {
        _memory.Set(_stored.IsClosed ? 0 : EmptyBytes + window.SizeBytes + (InFlight is null ? 0 : ShipmentBytes));
        if (_hasWaitingFetches && window.Members.HeldCount < window.Settings.LocksMax && window.AdvanceHead() is not null)
        {
            _hasWaitingFetches = false;
            Offers.Set();
        }
    }

    /// <summary>Runs a non-consumer operation on the window at the current time. Returns the default until the window is loaded.</summary>
    private T? Use<T>(Func<DeliveryWindow, T> use)
    {
        lock (_lock)
        {
            if (_window is not { } window)
                return default;
            var (shape, settings) = (ShapeOf(window), window.Settings);
            var result = use(Advance(window));
            AfterUse(window);
            if (_wakeConsumers is { } wake && (shape != ShapeOf(window) || !ReferenceEquals(settings, window.Settings)))
                wake();
            return result;
        }

        static (int, int, int, long, long?) ShapeOf(DeliveryWindow window) =>
            (window.AvailableCount, window.OpenCount, window.Dead.WaitingCount, window.Dead.TotalCount, window.Cursors.FirstRequeued);
    }

    private void Change(Action<DeliveryWindow> change)
    {
        _ = Use(window =>
        {
            change(window);
            return true;
        });
        Wake();
    }
}

/// <summary>A share partition's record counts by state, for metrics. See <see cref="QueueNotes"/>.</summary>
public sealed record QueueFigures(long Available, long Acquired, long Waiting, long Dead, long OldestAgeMs);
