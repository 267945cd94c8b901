using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;

namespace LogCluster.Messaging.Queues;

/// <summary>
/// One partition as a queue of one share group (KIP-932), for one leader epoch. It drives a <see cref="DeliveryWindow"/>: it loads the
/// state, fills the window from the log, and stores the changes of all members together, one write at a time. Once closed it is replaced.
/// Thread-safe.
/// </summary>
public sealed class SharePartition(QueueGroup group, Partition partition, QueueServices node)
{
    /// <summary>An idle queue looks this often for expired and deleted records, and for a change of its settings.</summary>
    private const int TickMs = 1_000;

    /// <summary>An idle queue asks this often whether its state still exists.</summary>
    private const int VerifyIntervalMs = 30_000;

    /// <summary>Limits the time under the lock when the log has nothing but aborted or expired records.</summary>
    private const int ScansPerCallMax = 16;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan StoreTimeout = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private readonly LeaderEpoch _epoch = partition.Leadership.Epoch;
    private readonly long _createdAt = node.Time.GetTimestamp();
    private readonly OffsetMonitor _wakes = new(node.Time);

    /// <summary>The number of completed writes.</summary>
    private readonly OffsetMonitor _stored = new(node.Time);
    private DeliveryWindow? _window;
    private ShareState _written = ShareState.None;
    private QueueNotes.Shipment? _pending;
    private long _writeCount;
    private long _verifyAtMs;
    private bool _hasWaitingFetches;

    public ShareKey Key { get; } = new(group.Id, new(partition.TopicId, partition.TopicPartition.Partition));

    public QueueGroup Group => group;

    /// <summary>Why its dead letters wait; empty if they do not.</summary>
    public string Obstacle { get; set; } = "";

    public Partition Source => partition;

    public QueueLogReader Log { get; } = new(partition);

    /// <summary>Advances when a fetch that found nothing should look again. New records advance the high watermark instead.</summary>
    public OffsetMonitor Offers { get; } = new(node.Time);

    public bool IsClosed => _stored.IsClosed || !partition.Producing.CanAppendAs(_epoch);

    private long NowMs => (long)node.Time.GetElapsedTime(_createdAt).TotalMilliseconds;

    /// <summary>Runs until the leadership ends, the state is fenced, or <see cref="Close"/> is called.</summary>
    public async Task RunAsync()
    {
        var error = await LoadAsync();
        var (letters, shipping) = (new DeadLetterWriter(this, _pending, node), Task.CompletedTask);
        while (error == ErrorCode.None && !IsClosed && !Use(MustReload))
        {
            var wakes = _wakes.Current;
            var (change, dueMs, hasArchiving) = Use(window =>
                (NextChange(window), window.NextDueMs, window.Archiving.Count > 0 || _pending is not null)
            );
            if (change is not null)
                error = await WriteAsync(change);
            if (hasArchiving && shipping.IsCompleted && error == ErrorCode.None)
            {
                await shipping;
                shipping = letters.ShipAllAsync();
            }
            if (change is null)
                await _wakes.WaitForAsync(wakes + 1, TimeSpan.FromMilliseconds(Math.Clamp(dueMs - NowMs, 1, TickMs)));
        }
        if (_window is null)
            await PauseAsync(error == ErrorCode.InvalidRequest ? 10 * RetryPause : RetryPause);
    }

    public void Close()
    {
        _stored.Close();
        _wakes.Close();
        Offers.Close();
    }

    /// <summary>Ends early when the share partition closes.</summary>
    public async Task PauseAsync(TimeSpan pause) => await _stored.WaitForAsync(long.MaxValue, pause);

    /// <summary>Nothing is acquired while the state is being loaded. The records may leave only after <see cref="StoreAsync"/>.</summary>
    public (ErrorCode Error, Acquisition? Taken) Acquire(string memberId, AcquireLimits limits)
    {
        lock (_lock)
        {
            var (error, taken, hasMoved) = Use(window =>
            {
                var endOffset = window.EndOffset;
                return (
                    Fill(window, Math.Min(limits.Records, window.Settings.LocksMax)),
                    IsOutdated(window) ? null : window.Acquire(memberId, limits),
                    window.EndOffset > endOffset
                );
            });
            _hasWaitingFetches |= taken is null;
            // The loop stores the skipped records, and wakes this fetch if there are more.
            if (taken is null && hasMoved)
                Wake();
            return (taken is null ? error : ErrorCode.None, taken);
        }
    }

    public void Undo(Acquisition acquisition) => Change(window => window.Undo(acquisition));

    /// <summary>The result holds only after <see cref="StoreAsync"/>.</summary>
    public ErrorCode Acknowledge(string memberId, IReadOnlyList<Acknowledgement> acknowledgements) =>
        Use<ErrorCode?>(window => window.Acknowledge(memberId, acknowledgements)) ?? ErrorCode.InvalidRecordState;

    public void ReleaseAll(string memberId) => Change(window => window.ReleaseAll(memberId));

    /// <summary>Checks that the state was not reset or deleted, which may happen while the group has no member.</summary>
    public void Verify() => Change(_ => _verifyAtMs = 0);

    /// <summary>The first dead records, by offset.</summary>
    public List<QueueNotes.Letter> NextLetters(int countMax) =>
        Use(window => window.Archiving.Take(countMax).Select(record => record.ToLetter()).ToList())!;

    /// <summary>Sets the shipment that is on its way, and archives the records of the last one, in one write.</summary>
    public void SetPending(QueueNotes.Shipment? pending, List<QueueNotes.Letter> buried, bool haveDeadLetters = true) =>
        Change(window =>
        {
            _pending = pending;
            buried.ForEach(letter => window.CompleteArchiving(letter, haveDeadLetters));
        });

    /// <summary>Completes when all changes so far are stored. After an error they may or may not be.</summary>
    public async Task<ErrorCode> StoreAsync()
    {
        long needed;
        lock (_lock)
            needed = _writeCount + (_window?.HasChanges == true || _pending != _written.Notes?.Pending ? 1 : 0);
        Wake();
        return await _stored.WaitForAsync(needed, StoreTimeout) switch
        {
            WaitOutcome.Reached => ErrorCode.None,
            WaitOutcome.TimedOut => ErrorCode.CoordinatorNotAvailable,
            _ => ErrorCode.NotLeaderOrFollower,
        };
    }

    /// <summary>Null while the state is being loaded.</summary>
    public QueueFigures? Measure() =>
        Use(window =>
        {
            var open = Math.Max(0, partition.HighWatermark.Current - window.StartOffset - window.DoneCount);
            var ageMs = window.Oldest?.Batch.TimestampMs is >= 0 and var writtenMs ? Math.Max(0, node.Runtime.NowMs - writtenMs) : 0;
            return new QueueFigures(
                Math.Max(0, open - window.AcquiredCount - window.WaitingCount),
                window.AcquiredCount,
                window.WaitingCount,
                window.DeadCount,
                ageMs
            );
        });

    private async Task<ErrorCode> LoadAsync()
    {
        var (error, state) = await node.States.ReadAsync(Key, _epoch.Value);
        if (error == ErrorCode.InvalidRequest)
            group.OnStuck(partition.TopicPartition, "it has no state there; if that lasts, stop its members and reset its offsets");
        if (error != ErrorCode.None)
            return error;
        var settings = group.Settings;
        var startOffset = state.StartOffset >= 0 ? state.StartOffset : Log.FirstOffset(settings.OffsetReset, node.Runtime.NowMs);
        var window = new DeliveryWindow(state with { StartOffset = startOffset }, settings, node.Rules, group);
        // New records will get offsets that count as done.
        if (window.StartOffset + window.DoneCount - partition.Log.LogEndOffset is > 0 and var missing)
            group.OnLost(LossReason.Truncation, missing);
        lock (_lock)
        {
            // No window has a negative count of dead records, which forces a first write.
            // Skips one serial number, because the last write of the predecessor may still be on its way.
            (_window, _written) = (
                window,
                state with
                {
                    Ranges = [],
                    Notes = new() { Serial = (state.Notes?.Serial ?? 0) + 1, Dead = -1 },
                }
            );
            _pending =
                state.Notes?.Pending is { } pending
                && !pending.Letters.TrueForAll(letter => IsDone(letter.Offset))
                && node.Rules.RepeatsPendingShipment
                    ? pending
                    : null;
        }
        return ErrorCode.None;

        bool IsDone(long offset) =>
            offset < startOffset || state.Ranges.Any(range => range.IsDone && range.First <= offset && offset <= range.Last);
    }

    private ShareState? NextChange(DeliveryWindow window)
    {
        // Finds expired and dead records, and the age of the oldest, without any fetch.
        _ = Fill(window, window.HasStoredAhead ? int.MaxValue : 1);
        var last = _written.Notes!;
        var obstacle = window.Archiving.Count > 0 ? Obstacle : "";
        var isSame =
            !window.HasChanges
            && last.Obstacle == obstacle
            && (last.Acquired, last.Waiting, last.Dead, last.Pending)
                == (window.AcquiredCount, window.WaitingCount, window.DeadCount, _pending);
        if (isSame && NowMs < _verifyAtMs)
            return null;
        (_writeCount, _verifyAtMs) = (_writeCount + 1, NowMs + VerifyIntervalMs);
        if (isSame)
            return _written with { StartOffset = ShareState.NoOffset, Ranges = [], Notes = null };
        return _written = new(_written.StateEpoch, _epoch.Value, window.StartOffset, (int)Math.Min(window.DoneCount, int.MaxValue))
        {
            Ranges = window.TakeChanges(),
            Notes = new()
            {
                Serial = last.Serial + 1,
                Acquired = window.AcquiredCount,
                Waiting = window.WaitingCount,
                Dead = window.DeadCount,
                Pending = _pending,
                Obstacle = obstacle,
            },
        };
    }

    private async Task<ErrorCode> WriteAsync(ShareState change)
    {
        while (true)
        {
            var error = await node.States.WriteAsync(Key, change);
            if (error == ErrorCode.None)
                _stored.Advance(_writeCount);
            if (!error.IsRetriable() || error == ErrorCode.FencedLeaderEpoch || IsClosed)
                return error;
            await PauseAsync(RetryPause);
        }
    }

    private ErrorCode Fill(DeliveryWindow window, int wanted)
    {
        var error = ErrorCode.None;
        try
        {
            for (var i = 0; i < ScansPerCallMax && error == ErrorCode.None && window.AvailableCount < wanted && CanScan(window); i++)
            {
                error = Log.Scan(window);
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

    /// <summary>Locks are not stored, so they must have ended first.</summary>
    private bool MustReload(DeliveryWindow window) => IsOutdated(window) && window is { AcquiredCount: 0, HasChanges: false };

    private bool CanScan(DeliveryWindow window) => window.HasRoom && window.EndOffset < Log.EndFor(window.Settings.Scan);

    private void Advance(DeliveryWindow window) => window.Advance(NowMs, node.Runtime.NowMs, partition.Log.LogStartOffset);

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
            Advance(window);
            var result = use(window);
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

    private void Wake()
    {
        lock (_lock)
            _wakes.Advance(_wakes.Current + 1);
    }
}

/// <summary>The records of a share partition by state. See <see cref="QueueNotes"/>.</summary>
public sealed record QueueFigures(long Available, long Acquired, long Waiting, long Dead, long OldestAgeMs);
