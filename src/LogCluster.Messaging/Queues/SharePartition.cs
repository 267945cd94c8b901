using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.Messaging.Queues;

/// <summary>
/// One partition as a queue of one share group (KIP-932), for one leader epoch: the driver of a <see cref="DeliveryWindow"/>.
/// <code>
/// a request   acknowledges or acquires in the window, under the lock, and waits in StoreAsync before it responds
/// the loop    takes the changes of all members from the window, and writes them to the share coordinator, one write at a time
/// </code>
/// So no member learns of a change that a new leader would not know. The coordinator fences the writes of a former leader. A share
/// partition that is closed or fenced is never repaired: the table loads a new one. Thread-safe.
/// <para>
/// The loop also times the broker. If it comes late, because the process stood still or a write hung, then members could not acknowledge
/// either, and their locks are excused.
/// </para>
/// <para>
/// A queue that delivers nothing for some seconds rests: its window shrinks, and its loop sleeps until something happens. A window may
/// grow to the size of the memory that is still free in the node's budget. So busy queues converge on equal parts, and leave one over
/// (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches").
/// </para>
/// <para>Invariants: at most one write is under way, and the stored start offset never goes back once the window is loaded.</para>
/// </summary>
public sealed class SharePartition(QueueGroup group, Partition partition, QueueServices services)
{
    /// <summary>A busy queue looks this often for expired records. One that rests does so no more often.</summary>
    private const int TickMs = 1_000;

    private const int RestAfterMs = 3_000;

    /// <summary>A queue whose members fetch in vain asks this often whether its state still exists.</summary>
    private const int VerifyIntervalMs = 30_000;

    /// <summary>One without members relies on its coordinator to say so. But that notice may be lost, and Kafka sends none.</summary>
    private const int SleepMsMax = 3_600_000;

    /// <summary>The memory of a loaded queue without records, with its loops and its part of a group.</summary>
    private const int EmptyBytes = 5_000;

    /// <summary>A scan stops at so many available records, unless a member wants more.</summary>
    private const int ReadAheadRecords = 1_000;

    /// <summary>Limits the time under the lock when the log has nothing but aborted or expired records.</summary>
    private const int ScansPerCallMax = 16;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan StoreTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Guards the window and all mutable fields.</summary>
    private readonly Lock _lock = new();

    /// <summary>The leader epoch that it serves. The coordinator fences writes with it.</summary>
    private readonly LeaderEpoch _epoch = partition.Leadership.Epoch;

    /// <summary>The zero of <see cref="MonotonicMs"/>, on the monotonic clock.</summary>
    private readonly long _createdAt = services.Time.GetTimestamp();

    private readonly PartitionWatch _watch = new(partition, services.Time);
    private readonly MemoryCharge _memory = new(services.Runtime.Budgets.Queues);

    /// <summary>The number of completed writes.</summary>
    private readonly OffsetMonitor _stored = new(services.Time);

    /// <summary>Null until the state is loaded.</summary>
    private DeliveryWindow? _window;

    /// <summary>The last write. Its notes are not null once the window is loaded.</summary>
    private ShareState _written = ShareState.None;

    /// <summary>The number of writes that have begun: that of the completed ones, or one more.</summary>
    private long _writeCount;

    /// <summary>When the loop writes even without a change, to learn whether it is fenced.</summary>
    private long _verifyAtMs;

    /// <summary>When the last round of the loop began.</summary>
    private long _roundMs;
    private volatile QueueSettings? _roundSettings;

    /// <summary>When the loop runs next, unless the broker is in trouble.</summary>
    private long _loopDueMs;

    /// <summary>True until the first write, which stores the start offset and the counts of this leader, and for a new use.</summary>
    private bool _mustWrite = true;

    /// <summary>A fetch has found nothing since <see cref="Offers"/> last advanced.</summary>
    private bool _hasWaitingFetches;

    /// <summary>When it rests, unless a member gets records before.</summary>
    private long _restAtMs;
    private (bool IsConsumed, bool IsForDelays) _use;

    public ShareKey Key { get; } = new(group.Id, new(partition.TopicId, partition.TopicPartition.Partition));

    public QueueGroup Group => group;

    /// <summary>Why its dead letters wait; null if they do not.</summary>
    public string? WaitReason { get; set; }

    /// <summary>The dead letters that may be on their way, sent by this leader or a former one.</summary>
    public QueueNotes.StoredShipment? InFlight { get; private set; }

    /// <summary>The memory of those dead letters, as records and as a batch.</summary>
    public int ShipmentBytes { get; set; }

    /// <summary>Advances as long as there are dead letters to ship.</summary>
    public OffsetMonitor DeadLettersPending { get; } = new(services.Time);

    public Partition Source => partition;

    /// <summary>Its window is far larger than it could grow now. At rest it then gives up records that wait for their keys.</summary>
    public bool HasSurplus => _memory.Bytes > 2 * (services.Runtime.Budgets.Queues.FreeBytes + EmptyBytes);

    public QueueLogReader Log { get; } = new(partition, services.Excerpts);

    /// <summary>Advances when a fetch that found nothing should look again. New records advance the high watermark instead.</summary>
    public OffsetMonitor Offers { get; } = new(services.Time);

    public bool IsClosed => _stored.IsClosed || !partition.Producing.CanAppendAs(_epoch);

    /// <summary>False if another load would fail too: there is no state, or a later leader has it.</summary>
    public bool NeedsSuccessor { get; private set; } = true;

    /// <summary>A former leader may have lent the records below this offset; -1 if there was none.</summary>
    public long InheritedEndOffset { get; private set; }

    /// <summary>All records below this offset are done, also for the next leader.</summary>
    public long StoredStartOffset { get; private set; }

    /// <summary>The state that the borrower of records keeps with that of the queue.</summary>
    public ReadOnlyMemory<byte> BorrowerNotes { get; private set; }

    /// <summary>The records that the borrower is done with, but has only in its notes. They do not count as lag.</summary>
    public long DoneByBorrower { get; set; }

    /// <summary>The simulator must not let other code overtake the calling thread.</summary>
    internal bool IsLockHeld => _lock.IsHeldByCurrentThread;

    private bool HasNewNotes =>
        InFlight != _written.Notes?.InFlight || !BorrowerNotes.Span.SequenceEqual((_written.Notes?.OfBorrower ?? default).Span);

    private long MonotonicMs => (long)services.Time.GetElapsedTime(_createdAt).TotalMilliseconds;

    /// <summary>Runs until the leadership ends, the state is fenced, or <see cref="Close"/> is called.</summary>
    public async Task RunAsync()
    {
        var error = await LoadAsync();
        for (_watch.Mark(); error == ErrorCode.None && !IsClosed && !Use(MustReload); _watch.Mark())
        {
            var change = Use(NextChange);
            if (Use(window => window.Archiving.Count > 0 || InFlight is not null))
                DeadLettersPending.Advance(DeadLettersPending.Current + 1);
            if (change is not null)
                error = await WriteAsync(change);
            else
                await _watch.WaitAsync(Use(ScheduleLoop), Use(WaitsForRecords));
        }
        var hasCoordinator = services.Image.FindTopic(InternalTopic.ShareState.Name) is not null;
        NeedsSuccessor = hasCoordinator && (error is ErrorCode.None or ErrorCode.FencedStateEpoch || MayPass(error));
        if (_window is null)
            await PauseAsync(error == ErrorCode.InvalidRequest ? 10 * RetryPause : services.PauseFactor * RetryPause);
    }

    public void Close()
    {
        _stored.Close();
        _watch.Close();
        Offers.Close();
        DeadLettersPending.Close();
        lock (_lock)
            _memory.Set(0);
    }

    /// <summary>Wakes the loop if the group has other settings than in its last round.</summary>
    public void FollowSettings()
    {
        if (!ReferenceEquals(_roundSettings, group.Settings))
            Wake();
    }

    /// <summary>Has the loop look for work, as after a step of the wall clock.</summary>
    public void Wake() => _watch.Wake();

    /// <summary>Waits for a time, or until the share partition closes.</summary>
    public Task PauseAsync(TimeSpan pause) => _watch.PauseAsync(pause);

    /// <summary>Locks records for a member, unless the state is being loaded. They may leave only after <see cref="StoreAsync"/>.</summary>
    public (ErrorCode Error, Acquisition? Taken) Acquire(string memberId, AcquireLimits limits)
    {
        lock (_lock)
        {
            var error = ErrorCode.None;
            var hasMoved = false;
            var taken = Use(window =>
            {
                var endOffset = window.EndOffset;
                error = Fill(window, Math.Min(limits.Records, window.Settings.LocksMax), readsAhead: true);
                hasMoved = window.EndOffset > endOffset;
                return IsOutdated(window) ? null : window.Acquire(memberId, limits);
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

    /// <summary>Completes when the state is loaded and this leader has stored it; with false if it closes before.</summary>
    public async Task<bool> WaitUntilLoadedAsync() => await _stored.WaitForAsync(1, Timeout.InfiniteTimeSpan) == WaitOutcome.Reached;

    /// <summary>
    /// Lends the next records, which may leave at once. If they are fewer than wanted, <see cref="Offers"/> or the high watermark advance
    /// when there are more. The first record may exceed the bytes, which count as they are in the log.
    /// </summary>
    public List<OpenRecord> Lend(int countMax, long bytesMax) =>
        Use(window =>
        {
            var lent = new List<OpenRecord>();
            _ = Fill(window, countMax, readsAhead: true);
            for (var bytes = 0L; lent.Count < countMax && bytes < bytesMax && window.Lend() is { } record; )
            {
                lent.Add(record);
                bytes += record.Batch.SizeBytes / record.Batch.OffsetCount;
            }

            _hasWaitingFetches |= window.AvailableCount == 0;
            // The loop must shrink the window again, or go on with a scan that has found nothing so far.
            if (lent.Count > 0 ? IsResting(window) : MustScan(window, wanted: 1))
                Wake();
            if (lent.Count > 0)
                _restAtMs = MonotonicMs + RestAfterMs;
            return lent;
        })!;

    /// <summary>Ends loans. The result holds only after <see cref="StoreAsync"/>.</summary>
    public void Settle(List<(long Offset, Settlement Settlement)> loans) =>
        Use(window =>
        {
            foreach (var (offset, settlement) in loans)
                window.Settle(offset, settlement);
            return true;
        });

    /// <summary>Archives all records that wait for a consumer. The result holds only after <see cref="StoreAsync"/>.</summary>
    public void Purge(long belowOffset = long.MaxValue) =>
        Change(window => window.Purge(Math.Min(belowOffset, Log.EndFor(window.Settings.Scan))));

    /// <inheritdoc cref="DeliveryWindow.ArchiveAhead"/>
    public void ArchiveAhead(long offset) => Change(window => window.ArchiveAhead(offset, deliveryCount: 1));

    /// <inheritdoc cref="DeliveryWindow.StateOf"/>
    public RecordState StateOf(long offset) => Use(window => window.StateOf(offset));

    /// <summary>They are stored no earlier than the changes so far.</summary>
    public void SetBorrowerNotes(ReadOnlyMemory<byte> notes) => Change(_ => BorrowerNotes = notes);

    /// <summary>Stores how the borrower is used, from which the group gets its verdict. One call at a time.</summary>
    public void SetUse((bool IsConsumed, bool IsForDelays) use)
    {
        if (use != _use)
            Change(_ => (_use, _mustWrite) = (use, true));
    }

    public void Undo(Acquisition acquisition) => Change(window => window.Undo(acquisition));

    /// <summary>Applies the acknowledgements of a member. The result holds only after <see cref="StoreAsync"/>.</summary>
    public ErrorCode Acknowledge(string memberId, IReadOnlyList<Acknowledgement> acknowledgements) =>
        Use<ErrorCode?>(window => window.Acknowledge(memberId, acknowledgements)) ?? ErrorCode.InvalidRecordState;

    public void ReleaseAll(string memberId) => Change(window => window.ReleaseAll(memberId));

    /// <summary>The broker has hindered the member, so its current locks end without using an attempt.</summary>
    public void Excuse(string memberId) => Change(window => window.Excuse(memberId));

    /// <summary>Checks that the state was not reset or deleted, which may happen while the group has no member.</summary>
    public void Verify() => Change(_ => _verifyAtMs = 0);

    /// <summary>The first dead records, by offset.</summary>
    public List<QueueNotes.DeadLetter> NextDeadLetters(int countMax) =>
        Use(window => window.Archiving.Take(countMax).Select(record => record.ToDeadLetter()).ToList())!;

    public void SetInFlight(QueueNotes.StoredShipment? shipment) => Change(_ => InFlight = shipment);

    /// <summary>Archives dead records and ends their shipment, in one write.</summary>
    public void Archive(List<QueueNotes.DeadLetter> letters, bool haveDeadLetters) =>
        Change(window =>
        {
            InFlight = null;
            letters.ForEach(letter => window.CompleteArchiving(letter, haveDeadLetters));
        });

    /// <summary>Completes when all changes so far are stored. After an error they may or may not be.</summary>
    public async Task<ErrorCode> StoreAsync()
    {
        long needed;
        lock (_lock)
            needed = _writeCount + (_window?.HasChanges == true || HasNewNotes ? 1 : 0);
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
            var open = Math.Max(0, partition.HighWatermark.Current - window.StartOffset - window.DoneCount - DoneByBorrower);
            var ageMs = window.Oldest?.Batch.TimestampMs is >= 0 and var writtenMs
                ? Math.Max(0, services.Runtime.WallClockMs - writtenMs)
                : 0;
            return new QueueFigures(
                Math.Max(0, open - HeldCount(window) - window.WaitingCount),
                HeldCount(window),
                window.WaitingCount,
                window.DeadCount,
                ageMs
            );
        });

    /// <summary>An AMQP queue restores its own state. Its deletion removes first the state, then the group, and last the topic.</summary>
    private bool MustHaveState(MetadataImage image) =>
        image.FindTopic(Key.Partition.TopicId) is not null
        && image.ConfigOfGroup(Key.GroupId, services.Config).AmqpQueueId.Length == 0
        && !OwnsAmqpTopic(image);

    private bool OwnsAmqpTopic(MetadataImage image) => image.ConfigsOf(ConfigResource.Topic(Key.GroupId)).ContainsKey("amqp.queue.id");

    private async Task<ErrorCode> LoadAsync()
    {
        var (error, state) = await services.States.ReadAsync(Key, _epoch.Value);
        if (error == ErrorCode.InvalidRequest && MustHaveState(services.Image))
            group.OnStuck(partition.TopicPartition, "it has no state there; if that lasts, stop its members and reset its offsets");
        if (
            error == ErrorCode.None
            && services.Rules.FollowsTruncation
            && QueueTruncation.FindDivergence(state, partition.Log) is { } offset
        )
            (error, state) = await TruncateAsync(state, offset);
        if (error != ErrorCode.None)
            return error;
        var settings = group.Settings;
        var startOffset = state.StartOffset >= 0 ? state.StartOffset : Log.FirstOffset(settings.OffsetReset, services.Runtime.WallClockMs);
        var window = new DeliveryWindow(state with { StartOffset = startOffset }, settings, services.Rules, group);
        lock (_lock)
        {
            Invariant.Check(_window is null && _writeCount == 0);
            _window = window;
            BorrowerNotes = state.Notes?.OfBorrower ?? default;
            // A loss of power may take the state. But a group that is as old as its topic was served by each earlier leader.
            var isFirst = state is { Notes: null, StartOffset: < 0 } && (_epoch.Value == 0 || !OwnsAmqpTopic(services.Image));
            InheritedEndOffset = isFirst ? -1 : partition.Log.LogEndOffset;
            _loopDueMs = MonotonicMs;
            _written = state with
            {
                Ranges = [],
                Notes = new() { Serial = LastSerialOf(state) },
            };
            if (state.Notes?.InFlight is { } shipment && !shipment.DeadLetters.TrueForAll(letter => IsDone(letter.Offset)))
                InFlight = shipment;
        }
        return ErrorCode.None;

        bool IsDone(long offset) =>
            offset < startOffset || state.Ranges.Any(range => range.IsDone && range.First <= offset && offset <= range.Last);
    }

    /// <summary>Skips one serial number, because the last write of the predecessor may still be on its way.</summary>
    private static long LastSerialOf(ShareState loaded) => (loaded.Notes?.Serial ?? 0) + 1;

    private async Task<(ErrorCode Error, ShareState State)> TruncateAsync(ShareState state, long offset)
    {
        var truncated = QueueTruncation.Truncate(state with { LeaderEpoch = _epoch.Value }, offset, LastSerialOf(state) + 1, partition.Log);
        // The log of a former leader proves nothing.
        var error = IsClosed ? ErrorCode.NotLeaderOrFollower : await WriteAsync(truncated);
        if (error != ErrorCode.None)
            return (error, state);
        group.OnTruncated(partition.TopicPartition, offset);
        if (QueueTruncation.OpenCountFrom(state, offset) is > 0 and var lost)
            group.OnLost(LossReason.Truncation, lost);
        return (error, truncated);
    }

    /// <summary>
    /// The next write to the coordinator: the changed ranges, with the start offset and the counts. If nothing has changed it is null, or
    /// from time to time an empty write, which only checks that this leader is not fenced.
    /// </summary>
    private ShareState? NextChange(DeliveryWindow window)
    {
        Invariant.Check(_lock.IsHeldByCurrentThread);
        _loopDueMs = _roundMs = MonotonicMs;
        _roundSettings = window.Settings;
        // Finds expired and dead records, and the age of the oldest, without any fetch.
        _ = Fill(window, wanted: 1, readsAhead: !IsResting(window));
        if (IsResting(window) && !MustScan(window, wanted: 1))
            window.Shrink(keptCount: HasSurplus ? AffordableCount(window) : int.MaxValue);
        var last = _written.Notes!;
        var waitReason = window.Archiving.Count > 0 ? WaitReason ?? "" : "";
        var isSame =
            !_mustWrite
            && !window.HasChanges
            && last.WaitReason == waitReason
            && !HasNewNotes
            && (last.Acquired, last.Waiting, last.Dead) == (HeldCount(window), window.WaitingCount, window.DeadCount);
        _written = _written.Ranges.Count > 0 ? _written with { Ranges = [] } : _written;
        if (isSame && MonotonicMs < _verifyAtMs)
            return null;
        Invariant.Check(_stored.Current == _writeCount);
        _writeCount++;
        _verifyAtMs = MonotonicMs + VerifyIntervalMs;
        _mustWrite = false;
        if (isSame)
            return _written with { StartOffset = ShareState.NoOffset, Ranges = [], Notes = null };
        Invariant.Check(window.StartOffset >= _written.StartOffset);
        var locks = window.ListLocks();
        _written = new(
            _written.StateEpoch,
            _epoch.Value,
            window.StartOffset,
            (int)Math.Min(window.DoneCount + DoneByBorrower, int.MaxValue)
        )
        {
            Ranges = window.TakeChanges(),
            Notes = new()
            {
                Serial = last.Serial + 1,
                Acquired = HeldCount(window),
                Waiting = window.WaitingCount,
                Dead = window.DeadCount,
                InFlight = InFlight,
                OfBorrower = BorrowerNotes,
                IsConsumed = _use.IsConsumed,
                IsForDelays = _use.IsForDelays,
                WaitReason = waitReason,
                ListsLocks = locks is not null,
                Locks = locks ?? [],
            },
        };
        QueueTruncation.Mark(_written.Notes, window.KnownEndOffset, partition.Log);
        return _written;
    }

    private async Task<ErrorCode> WriteAsync(ShareState change)
    {
        while (true)
        {
            var error = await services.States.WriteAsync(Key, change);
            if (error == ErrorCode.None)
            {
                StoredStartOffset = Math.Max(StoredStartOffset, change.StartOffset);
                _stored.Advance(_writeCount);
            }

            if (!MayPass(error) || IsClosed)
                return error;
            await PauseAsync(services.PauseFactor * RetryPause);
        }
    }

    private static int HeldCount(DeliveryWindow window) => window.AcquiredCount + window.LentCount;

    private static bool MayPass(ErrorCode error) => error.IsRetriable() && error != ErrorCode.FencedLeaderEpoch;

    /// <summary>The number of records at which the window is as large as the memory that it leaves free.</summary>
    private int AffordableCount(DeliveryWindow window)
    {
        var count = (window.OpenCount + (services.Runtime.Budgets.Queues.FreeBytes / DeliveryWindow.OpenRecordBytes)) / 2;
        return (int)Math.Clamp(count, DeliveryWindow.OpenRecordsMin, DeliveryWindow.OpenRecordsMax);
    }

    /// <summary>Reads the log into the window until so many records are available, and it has all that a former leader knew.</summary>
    private ErrorCode Fill(DeliveryWindow window, int wanted, bool readsAhead)
    {
        var error = ErrorCode.None;
        var affordable = AffordableCount(window);
        window.Capacity = readsAhead || window.HasStoredAhead ? affordable : Math.Min(affordable, ReadAheadRecords);
        try
        {
            for (var i = 0; i < ScansPerCallMax && error == ErrorCode.None && MustScan(window, wanted); i++)
            {
                error = Log.Scan(window, readsAhead ? Math.Max(wanted, ReadAheadRecords) : wanted);
                Advance(window);
            }
            return error;
        }
        catch (IOException)
        {
            return ErrorCode.KafkaStorageError;
        }
    }

    /// <summary>The group has other settings for the records that enter the window.</summary>
    private bool IsOutdated(DeliveryWindow window) => group.Settings.Scan != window.Settings.Scan;

    /// <summary>An outdated window is loaded again, but only when its locks have ended, because they may not be stored.</summary>
    private bool MustReload(DeliveryWindow window) => IsOutdated(window) && window is { AcquiredCount: 0, HasChanges: false };

    /// <summary>Returns how long the loop may sleep. While there are locks, it runs often enough to notice a stall.</summary>
    private TimeSpan ScheduleLoop(DeliveryWindow window)
    {
        long sleepMsMax = window.AcquiredCount > 0 ? window.Settings.StallMs : TickMs;
        if (IsResting(window) && !MustScan(window, wanted: 1))
            sleepMsMax = Math.Clamp(window.NextExpiryMs - services.Runtime.WallClockMs, TickMs, SleepMsMax);
        var sleepMs = Math.Clamp(window.NextDueMs - MonotonicMs, 1, sleepMsMax);
        _loopDueMs = MonotonicMs + sleepMs;
        return TimeSpan.FromMilliseconds(sleepMs);
    }

    /// <summary>Judged at the start of the loop's round, so that it shrinks the window before it sleeps.</summary>
    private bool IsResting(DeliveryWindow window) => window.AcquiredCount == 0 && _roundMs >= _restAtMs;

    private bool WaitsForRecords(DeliveryWindow window) => IsResting(window) && window is { AvailableCount: 0, HasRoom: true };

    private bool MustScan(DeliveryWindow window, int wanted) =>
        (window.AvailableCount < wanted || window.HasStoredAhead) && window.HasRoom && window.EndOffset < Log.EndFor(window.Settings.Scan);

    private void Advance(DeliveryWindow window)
    {
        Invariant.Check(_writeCount - _stored.Current is 0 or 1 && _written.Notes is not null);
        var monotonicMs = MonotonicMs;
        if (monotonicMs - _loopDueMs > window.Settings.StallMs)
            window.Excuse(memberId: null);
        window.Advance(monotonicMs, services.Runtime.WallClockMs, partition.Log.LogStartOffset);
    }

    /// <summary>Runs on the window at the current time. Returns the default before there is one.</summary>
    private T? Use<T>(Func<DeliveryWindow, T> use)
    {
        lock (_lock)
        {
            if (_window is not { } window)
                return default;
            // An outdated window waits for its locks to end, so a renewal would stall all other workers.
            var settings = group.Settings;
            window.Settings = settings.Scan == window.Settings.Scan ? settings : window.Settings with { AllowsRenewal = false };
            var shape = (window.AvailableCount, window.AcquiredCount);
            Advance(window);
            // The loop may be about to sleep, and would miss the end of a lock or a back-off.
            if (shape != (window.AvailableCount, window.AcquiredCount))
                Wake();
            var result = use(window);
            _memory.Set(_stored.IsClosed ? 0 : EmptyBytes + window.SizeBytes + (InFlight is null ? 0 : ShipmentBytes));
            if (_hasWaitingFetches && window.AvailableCount > 0 && window.AcquiredCount < window.Settings.LocksMax)
            {
                _hasWaitingFetches = false;
                Offers.Advance(Offers.Current + 1);
            }
            return result;
        }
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

/// <summary>The records of a share partition by state. See <see cref="QueueNotes"/>.</summary>
public sealed record QueueFigures(long Available, long Acquired, long Waiting, long Dead, long OldestAgeMs);
