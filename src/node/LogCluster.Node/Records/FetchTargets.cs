using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Records;

/// <summary>
/// The partitions of a fetch or a fetch session. A target is either <em>due</em>, and read in the next pass, or <em>resting</em>: fully
/// read, and skipped until it has new records. Idle partitions therefore cost little. One fetch uses the set at a time, but any thread may
/// call <see cref="Wake"/>. Disposing cancels all watches.
/// </summary>
public sealed class FetchTargets(TimeProvider time) : IDisposable
{
    /// <summary>
    /// The interval at which resting partitions are read too. This shows the leader that a follower is alive, and detects changes that wake
    /// no target, such as a new log start offset.
    /// </summary>
    private const int FullReadIntervalMs = 100;

    /// <summary>
    /// The full read interval of a large session, where a full read takes milliseconds. It matches an idle follower's fetch interval.
    /// </summary>
    private const int LargeFullReadIntervalMs = 500;

    private const int LargeCount = 500;

    private readonly List<FetchTarget> _all = [];
    private readonly List<FetchTarget> _due = [];
    private long _lastReadOrder;
    private long _allDueAt = time.GetTimestamp();
    private bool _isSorted = true;
    private volatile bool _isInterrupted;

    // The lock protects these three.
    private readonly Lock _lock = new();
    private readonly List<FetchTarget> _woken = [];
    private TaskCompletionSource? _waiter;
    private bool _hasNews;

    public int Count => _all.Count;

    /// <summary>True if the current fetch must end its wait.</summary>
    public bool IsInterrupted => _isInterrupted;

    private bool IsLarge => Count >= LargeCount;

    public FetchTarget Add(FetchKey key, FetchPosition wanted)
    {
        var target = new FetchTarget(this, key, wanted) { ReadOrder = ++_lastReadOrder };
        _all.Add(target);
        _due.Add(target);
        return target;
    }

    public void Remove(HashSet<FetchTarget> targets)
    {
        foreach (var target in _all.Where(targets.Contains))
        {
            // Only resting targets become due, so a late signal does not bring it back.
            target.IsResting = false;
            target.EndWatch();
        }

        _all.RemoveAll(targets.Contains);
        _due.RemoveAll(targets.Contains);
    }

    /// <summary>Moves a target to the end of the read order, so that all partitions get a fair share of the byte limit.</summary>
    public void MoveToEnd(FetchTarget target) => (target.ReadOrder, _isSorted) = (++_lastReadOrder, false);

    public void MakeDue(FetchTarget target)
    {
        if (!target.IsResting)
            return;
        (target.IsResting, _isSorted) = (false, false);
        _due.Add(target);
    }

    public void MakeAllDue() => _all.ForEach(MakeDue);

    /// <summary>
    /// Schedules a full read after a wait. An interrupted large session skips it, because every new partition interrupts its follower's
    /// fetch.
    /// </summary>
    public void EndWait()
    {
        if (!IsInterrupted || !IsLarge)
            MakeAllDue();
    }

    /// <summary>Ends the long poll of the current fetch. From any thread.</summary>
    public void Interrupt()
    {
        _isInterrupted = true;
        Wake();
    }

    /// <summary>Prepares the targets of a session for its next fetch.</summary>
    public void BeginFetch()
    {
        _isInterrupted = false;
        if (time.GetElapsedTime(_allDueAt).TotalMilliseconds < (IsLarge ? LargeFullReadIntervalMs : FullReadIntervalMs))
            return;
        _allDueAt = time.GetTimestamp();
        MakeAllDue();
    }

    /// <summary>Removes the targets that are now resting from the due list.</summary>
    public void EndFetch() => _due.RemoveAll(static target => target.IsResting);

    /// <summary>Returns the targets that may have new data, in read order. The list is valid until the next change.</summary>
    public List<FetchTarget> CollectDue()
    {
        lock (_lock)
        {
            foreach (var target in _woken)
            {
                target.EndWatch();
                MakeDue(target);
            }

            _woken.Clear();
            _hasNews = false;
        }

        if (!_isSorted)
            _due.Sort(static (one, other) => one.ReadOrder.CompareTo(other.ReadOrder));
        _isSorted = true;
        return _due;
    }

    /// <summary>Completes when <see cref="Wake"/> has been called since the last <see cref="CollectDue"/>.</summary>
    public Task WaitAsync()
    {
        lock (_lock)
            return _hasNews ? Task.CompletedTask : (_waiter = new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
    }

    /// <summary>Wakes the waiting fetch. Thread-safe.</summary>
    /// <param name="target">The target that may have new data; null only ends the wait.</param>
    public void Wake(FetchTarget? target = null)
    {
        TaskCompletionSource? waiter;
        lock (_lock)
        {
            if (target is not null)
                _woken.Add(target);
            (waiter, _waiter, _hasNews) = (_waiter, null, true);
        }

        waiter?.SetResult();
    }

    public void Dispose() => _all.ForEach(static target => target.EndWatch());
}

/// <summary>
/// The fetch state of one partition: the requested position and, in a session, the offsets last sent. One fetch uses it at a time.
/// </summary>
public sealed class FetchTarget(FetchTargets owner, FetchKey key, FetchPosition wanted) : IOffsetWaiter
{
    private Watch _records;
    private Watch _highWatermark;

    public FetchKey Key { get; } = key;

    /// <summary>The fetch position from the latest request that included this partition.</summary>
    public FetchPosition Wanted { get; set; } = wanted;

    /// <summary>The replica that the last read found, cached to avoid another lookup.</summary>
    internal Partition? Partition { get; set; }

    public long FetchOffset => Wanted.Offset;

    public LeaderEpoch CurrentEpoch => Wanted.CurrentEpoch;

    public long SentHighWatermark { get; set; } = -1;

    public long SentLogStartOffset { get; set; } = -1;

    /// <summary>The sort key for reading; lower values are read first.</summary>
    public long ReadOrder { get; set; }

    public bool IsResting { get; set; }

    /// <summary>Wakes the target when the monitor of readable records reaches the offset. The watch outlasts the fetch.</summary>
    internal void WatchRecords(OffsetMonitor monitor, long offset) => Renew(ref _records, monitor, offset);

    /// <summary>Wakes the target when the high watermark reaches the offset. Used for followers that serve consumers.</summary>
    internal void WatchHighWatermark(OffsetMonitor monitor, long offset) => Renew(ref _highWatermark, monitor, offset);

    private void Renew(ref Watch watch, OffsetMonitor monitor, long offset)
    {
        if (watch.Monitor == monitor && watch.Offset == offset)
            return;
        watch.Registration?.Dispose();
        watch = new(monitor, offset, monitor.Register(offset, this));
    }

    public void EndWatch()
    {
        _records.Registration?.Dispose();
        _highWatermark.Registration?.Dispose();
        _records = _highWatermark = default;
    }

    public void Signal(WaitOutcome outcome)
    {
        // A session may outlive its client, and must not keep a deleted partition in memory.
        if (outcome == WaitOutcome.Closed)
            Partition = null;
        owner.Wake(this);
    }

    private readonly record struct Watch(OffsetMonitor? Monitor, long Offset, IDisposable? Registration);
}

/// <summary>The position and byte limit that a client requests for one partition.</summary>
/// <param name="CurrentEpoch">The leader epoch that the client knows; a fetch with another one is refused (KIP-320).</param>
/// <param name="LastFetchedEpoch">The epoch of the reader's last record, by which the leader finds a divergence (KIP-595).</param>
/// <param name="LogStartOffset">The log start offset of a replica.</param>
public readonly record struct FetchPosition(
    long Offset,
    int BytesMax,
    LeaderEpoch CurrentEpoch,
    LeaderEpoch LastFetchedEpoch,
    long LogStartOffset
)
{
    /// <inheritdoc cref="ReplicaFetch.DurableOffset"/>
    public long? DurableOffset { get; init; }

    /// <inheritdoc cref="ReplicaFetch.DurableStartOffset"/>
    public long? DurableStartOffset { get; init; }
}

/// <summary>The partition of a fetch: named by topic id from version 13 on, by topic name before.</summary>
public readonly record struct FetchKey(Uuid TopicId, string TopicName, int Partition);
