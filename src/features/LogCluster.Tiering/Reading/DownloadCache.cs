using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Node.Settings;

namespace LogCluster.Tiering.Reading;

/// <summary>
/// Schedules object store downloads within a memory budget, and caches the results. Thread-safe.
/// <para>
/// Readers never block: they get the result, or a monitor to await before they retry. One loop starts the downloads. It serves the user
/// with the least memory first, and reserves memory in that user's share. A download always runs to completion, because the retry of a
/// timed-out fetch needs it. Each topic has its own limits for running downloads, so hung downloads delay no other topic.
/// </para>
/// <para>
/// Eviction is LRU, but a piece is protected for one second unless its reader has passed its end. Otherwise too many readers would evict
/// each other's downloads before reading them. A slow reader cannot extend this protection.
/// </para>
/// </summary>
/// <param name="failed">Receives unexpected failures, other than store errors and corrupt objects.</param>
public sealed class DownloadCache(MemoryBudget budget, LiveConfig config, TimeProvider time, Action<Exception> failed)
{
    private const int InUseMs = 1_000;

    /// <summary>How many topics can run their maximum number of downloads at once. This bounds the open connections.</summary>
    private const int BusyTopicsMax = 8;

    /// <summary>How long a download failure is cached before a reader triggers a retry.</summary>
    private const int FaultMs = 1_000;

    /// <summary>The idle timeout of an entry without a reader, even if its download has not started.</summary>
    private const int IdleMs = 30_000;

    /// <summary>
    /// The principal charged for downloads by queues and replicas. Sharing one user's allowance prevents these downloads from either
    /// exhausting the memory or starving.
    /// </summary>
    private static readonly Principal OwnWork = new("Node", "downloads");

    private readonly Lock _lock = new();
    private readonly Dictionary<DownloadKey, Entry> _entries = [];
    private readonly List<Entry> _waiting = [];

    /// <summary>The completed entries, least recently used first.</summary>
    private readonly LinkedList<Entry> _ended = [];

    private readonly AsyncSignal _wakes = new(time);
    private readonly List<Entry> _running = [];

    /// <summary>The number of cache entries per partition. Partitions without entries are omitted.</summary>
    private readonly Dictionary<TopicIdPartition, int> _partitions = [];

    /// <summary>The read-ahead limit of one partition, in pieces: an equal share of half the budget.</summary>
    public int ReadAheadPiecesMax
    {
        get
        {
            lock (_lock)
                return (int)(budget.CurrentLimitBytes / 2 / PieceBytes / Math.Max(1, _partitions.Count));
        }
    }

    /// <summary>The size of one download, unless a single batch is larger. At least 16 such downloads fit in the memory budget.</summary>
    public int PieceBytes => (int)Math.Min(PieceBytesMax, budget.LimitBytes / 16);

    /// <summary>
    /// The maximum piece size: a consumer's default fetch size per partition. The rest of a larger piece could be evicted unread.
    /// </summary>
    private static int PieceBytesMax => Knob.Of(1 << 20);

    /// <summary>Returns whether a download is scheduled, running or cached.</summary>
    public bool Contains(DownloadKey key)
    {
        lock (_lock)
            return _entries.ContainsKey(key);
    }

    /// <summary>Returns a cached segment outline, or null on a miss. Does not schedule a download.</summary>
    public SegmentOutline? PeekOutline(DownloadKey key)
    {
        lock (_lock)
            return _entries.GetValueOrDefault(key)?.Value as SegmentOutline;
    }

    /// <summary>Returns the cached download, or schedules it on a miss. The caller disposes the result.</summary>
    /// <param name="isPrefetch">
    /// Whether this is a prefetch, which starts only if no other download is waiting, and evicts only fully read entries.
    /// </param>
    public Lookup Find(Download download, Principal? user, bool isPrefetch = false)
    {
        Entry? entry;
        var miss = MissKind.NotStarted;
        lock (_lock)
        {
            var monotonicMs = time.MonotonicMs();
            if (_entries.TryGetValue(download.Key, out entry) && entry.Fault is not null && monotonicMs - entry.UsedMs >= FaultMs)
                Remove(entry);
            if (_entries.TryGetValue(download.Key, out entry))
            {
                // A prefetch that had no room may get it, now that a reader needs it.
                var becomesUrgent = !isPrefetch && entry is { IsPrefetch: true, Place: null };
                var lookup = Use(entry, monotonicMs, isPrefetch);
                if (!becomesUrgent)
                    return lookup;
                miss = _running.Contains(entry) ? MissKind.LatePrefetch : miss;
            }
            else if (_wakes.IsClosed)
            {
                return new(null, null, new IOException("the node is stopping"));
            }
            else
            {
                entry = new(this, download, budget.ShareOf(user ?? OwnWork), new(time)) { UsedMs = monotonicMs, IsPrefetch = isPrefetch };
                _entries.Add(download.Key, entry);
                _waiting.Add(entry);
                _partitions[download.Partition] = _partitions.GetValueOrDefault(download.Partition) + 1;
            }
        }

        Wake();
        return new(null, entry.Ended, null, miss);
    }

    private Lookup Use(Entry entry, long monotonicMs, bool isPrefetch)
    {
        if (entry.Fault is not null || isPrefetch)
            return new(null, null, entry.Fault);
        (entry.UsedMs, entry.IsPrefetch, entry.IsPassed) = (monotonicMs, false, false);
        if (entry.Place is not { } place)
            return new(null, entry.Ended, null);
        _ended.Remove(place);
        _ended.AddLast(place);
        entry.PinCount++;
        return new(entry, null, null);
    }

    /// <summary>Runs the download loop until <see cref="Stop"/>.</summary>
    public async Task RunAsync()
    {
        while (!_wakes.IsClosed)
        {
            var wakes = _wakes.Version;
            var (started, dropped, sleep) = Dispatch();
            dropped.ForEach(entry => entry.Ended.Advance(1));
            started.ForEach(entry => _ = DownloadAsync(entry));
            await _wakes.WaitAsync(wakes, sleep);
        }
    }

    /// <summary>Wakes the waiting readers and frees all unpinned entries.</summary>
    public void Stop()
    {
        _wakes.Close();
        Dispatch().Dropped.ForEach(entry => entry.Ended.Advance(1));
    }

    private (List<Entry> Started, List<Entry> Dropped, TimeSpan Sleep) Dispatch()
    {
        lock (_lock)
        {
            var monotonicMs = time.MonotonicMs();
            var idleBeforeMs = _wakes.IsClosed ? long.MaxValue : monotonicMs - IdleMs;
            var dropped = _waiting.FindAll(entry => entry.UsedMs < idleBeforeMs);
            foreach (
                var idle in dropped
                    .Concat(_ended.TakeWhile(entry => entry.UsedMs < idleBeforeMs).Where(entry => entry.PinCount == 0))
                    .ToList()
            )
                Remove(idle);
            var started = new List<Entry>();
            var refused = new HashSet<MemoryBudget>();
            while (_running.Count / BusyTopicsMax < config.Current.RemoteLogReaderThreads && NextWaiting(refused) is { } next)
            {
                if (!TryReserve(next, monotonicMs))
                {
                    refused.Add(next.Memory.Budget);
                    continue;
                }

                _waiting.Remove(next);
                _running.Add(next);
                started.Add(next);
            }

            var sleepMs =
                _waiting.Count > 0 ? InUseMs / 10
                : _entries.Count > 0 ? IdleMs
                : Timeout.Infinite;
            return (started, dropped, TimeSpan.FromMilliseconds(sleepMs));
        }
    }

    private Entry? NextWaiting(HashSet<MemoryBudget> refused)
    {
        var busy = FindBusyTopics();
        var eligible = _waiting.FindAll(entry => !busy.Contains(entry.Download.Partition.TopicId));
        var hasReader = eligible.Exists(entry => !entry.IsPrefetch);
        return eligible
            .Where(entry => entry.IsPrefetch != hasReader && !refused.Contains(entry.Memory.Budget))
            .MinBy(entry => entry.Memory.Budget.UsedBytes);
    }

    /// <summary>
    /// Returns the topics that cannot start another download. They have reached their concurrency limit, or hold half the memory not
    /// reserved by other topics.
    /// </summary>
    private HashSet<Uuid> FindBusyTopics()
    {
        var unreservedBytes = budget.CurrentLimitBytes - _running.Sum(entry => entry.Memory.Bytes);
        return
        [
            .. _running
                .GroupBy(
                    entry => entry.Download.Partition.TopicId,
                    entry => entry.Memory.Bytes,
                    (topic, sizes) => (Id: topic, Count: sizes.Count(), Bytes: sizes.Sum())
                )
                .Where(topic => topic.Count >= config.Current.RemoteLogReaderThreads || topic.Bytes >= unreservedBytes)
                .Select(topic => topic.Id),
        ];
    }

    private bool TryReserve(Entry entry, long monotonicMs)
    {
        var (share, sizeBytes) = (entry.Memory.Budget, entry.Download.ReservedBytes);
        while (share.FreeBytes < sizeBytes && FindEvictable(entry, monotonicMs) is { } old)
            Remove(old);

        // One that is larger than the budget passes alone.
        if (share.FreeBytes < sizeBytes && budget.UsedBytes > 0)
            return false;
        entry.Memory.Set(sizeBytes);
        return true;
    }

    /// <summary>
    /// Selects an entry to evict, or null. Fully read pieces go first, because the segment's outline will be needed again.
    /// </summary>
    private Entry? FindEvictable(Entry waiting, long monotonicMs)
    {
        var unpinned = _ended.Where(entry => entry.PinCount == 0);
        if (unpinned.FirstOrDefault(entry => entry.IsPassed) is { } passed)
            return passed;

        // A user that has reached the end of its share gains little from the downloads of others.
        var isShareFull = budget.FreeBytes >= waiting.Download.ReservedBytes && waiting.Memory.Budget.UsedBytes > 0;
        return waiting.IsPrefetch
            ? null
            : unpinned.FirstOrDefault(entry =>
                monotonicMs - (entry.Download.Key.Piece < 0 ? entry.UsedMs : entry.EndedMs) >= InUseMs
                && (!isShareFull || entry.Memory.Budget == waiting.Memory.Budget)
            );
    }

    private async Task DownloadAsync(Entry entry)
    {
        IDownloaded? value = null;
        Exception? fault = null;
        try
        {
            value = await entry.Download.Run();
        }
        catch (Exception e)
        {
            fault = e;
            if (e is not (IOException or InvalidDataException))
                failed(e);
        }

        lock (_lock)
        {
            _running.Remove(entry);
            (entry.Value, entry.Fault, entry.UsedMs) = (value, fault, time.MonotonicMs());
            entry.EndedMs = entry.UsedMs;
            entry.Memory.Set(value?.SizeBytes ?? 0);
            entry.Place = _ended.AddLast(entry);
            if (_wakes.IsClosed)
                Remove(entry);
        }

        entry.Ended.Advance(1);
        Wake();
    }

    private void Remove(Entry entry)
    {
        Invariant.Check(_lock.IsHeldByCurrentThread && entry.PinCount == 0);
        _entries.Remove(entry.Download.Key);
        if (--_partitions[entry.Download.Partition] == 0)
            _partitions.Remove(entry.Download.Partition);
        if (entry.Place is { } place)
            _ended.Remove(place);
        else
            _waiting.Remove(entry);
        entry.Value?.Dispose();
        entry.Memory.Set(0);
    }

    private void Unpin(Entry entry)
    {
        lock (_lock)
        {
            if (--entry.PinCount == 0 && _wakes.IsClosed)
                Remove(entry);
            if (_waiting.Count == 0 || !entry.IsPassed)
                return;
        }

        Wake();
    }

    private void Wake() => _wakes.Set();

    /// <summary>A cache entry. The cache lock guards it, except that a reader sets <see cref="IsPassed"/> while it holds a pin.</summary>
    private sealed class Entry(DownloadCache cache, Download download, MemoryBudget share, OffsetMonitor ended) : IPin
    {
        public Download Download => download;

        public MemoryCharge Memory { get; } = new(share);

        public OffsetMonitor Ended => ended;

        /// <summary>The entry's node in the LRU list; null until the download completes.</summary>
        public LinkedListNode<Entry>? Place { get; set; }

        public IDownloaded? Value { get; set; }

        public Exception? Fault { get; set; }

        public long UsedMs { get; set; }

        public long EndedMs { get; set; }

        public bool IsPrefetch { get; set; }

        public bool IsPassed { get; set; }

        public int PinCount { get; set; }

        public void Dispose() => cache.Unpin(this);
    }
}

/// <summary>The cache key of a download: a segment and a piece index. Index -1 is the outline, and -2 the replica start state.</summary>
/// <param name="Count">The number of consecutive pieces that the download contains.</param>
public readonly record struct DownloadKey(Uuid Segment, int Piece, int Count = 1);

/// <summary>Describes a download for the cache to schedule.</summary>
/// <param name="ReservedBytes">The memory that it needs while it runs.</param>
/// <param name="Run">Throws <see cref="IOException"/>, or <see cref="InvalidDataException"/> for a damaged object.</param>
public sealed record Download(DownloadKey Key, TopicIdPartition Partition, long ReservedBytes, Func<Task<IDownloaded>> Run);

/// <summary>The result of a <see cref="Download"/>. The cache disposes it.</summary>
public interface IDownloaded : IDisposable
{
    long SizeBytes { get; }
}

/// <summary>Keeps a download in memory. Its holder disposes it exactly once.</summary>
public interface IPin : IDisposable
{
    IDownloaded? Value { get; }

    /// <summary>Whether the reader has reached the end, so the cache may evict the download immediately.</summary>
    bool IsPassed { get; set; }
}

/// <summary>The result of <see cref="DownloadCache.Find"/>: at most one of a pin, a monitor and a failure.</summary>
/// <param name="Loading">Reaches 1 when the caller should retry.</param>
public readonly record struct Lookup(IPin? Pin, OffsetMonitor? Loading, Exception? Fault, MissKind Miss = MissKind.None) : IDisposable
{
    public void Dispose() => Pin?.Dispose();
}

/// <summary>The cause of a cache miss. Only the first lookup of a download reports a cause.</summary>
public enum MissKind
{
    None,

    /// <summary>The download was not prefetched, was evicted, or had no room to start.</summary>
    NotStarted,

    /// <summary>The prefetch is still running, so a larger read-ahead window would have avoided the wait.</summary>
    LatePrefetch,
}
