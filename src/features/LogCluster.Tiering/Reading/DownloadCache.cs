using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Node.Settings;

namespace LogCluster.Tiering.Reading;

/// <summary>
/// The finished downloads from the bucket, and those that wait for memory. Thread-safe.
/// <para>
/// A reader never waits here: it gets the download or a monitor, and asks again. One loop starts the downloads. It takes the user who holds
/// least first, and reserves the memory in that user's share before it starts. A download always runs to its end, because the retry of
/// the fetch that has timed out needs it.
/// </para>
/// <para>
/// To make room it evicts what was used longest ago. But a piece stays for a second, unless its reader has passed its end. Otherwise more
/// readers than the cache has room for would evict each other's downloads before reading them. A slow reader keeps it no longer than that.
/// </para>
/// </summary>
/// <param name="failed">Receives a failure that is neither of the bucket nor of an object.</param>
public sealed class DownloadCache(MemoryBudget budget, LiveConfig config, TimeProvider time, Action<Exception> failed)
{
    private const int InUseMs = 1_000;

    /// <summary>Readers get the fault of a download for so long, and then cause the next try.</summary>
    private const int FaultMs = 1_000;

    /// <summary>An entry without a reader ends after this time, also if it still waits.</summary>
    private const int IdleMs = 30_000;

    /// <summary>Pays for the downloads of queues and replicas. As one user, they neither take all memory nor always come last.</summary>
    private static readonly Principal OwnWork = new("Node", "downloads");

    private readonly Lock _lock = new();
    private readonly Dictionary<DownloadKey, Entry> _entries = [];
    private readonly List<Entry> _waiting = [];

    /// <summary>The entries with a result, the one that was used longest ago first.</summary>
    private readonly LinkedList<Entry> _ended = [];

    private readonly AsyncSignal _wakes = new(time);
    private int _runningCount;

    /// <summary>The size of one download, unless a batch is larger. A small budget has room for at least 16.</summary>
    public int PieceBytes => (int)Math.Min(PieceBytesMax, budget.LimitBytes / 16);

    /// <summary>
    /// A consumer takes so much of a partition at once by default. Of a larger piece it would leave a rest to be evicted.
    /// </summary>
    private static int PieceBytesMax => Knob.Of(1 << 20);

    /// <summary>Returns the download if it is here, and otherwise starts it. The caller disposes the result.</summary>
    /// <param name="isPrefetch">It is only started if no other download waits, and evicts only what a reader has passed.</param>
    public Lookup Find(Download download, Principal? user, bool isPrefetch = false)
    {
        Entry? entry;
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
            }
        }

        Wake();
        return new(null, entry.Ended, null);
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

    /// <summary>Runs until <see cref="Stop"/>.</summary>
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

    /// <summary>Ends the waits, and frees all that no reader holds.</summary>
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
            while (_runningCount < config.Current.RemoteLogReaderThreads && NextWaiting(refused) is { } next)
            {
                if (!TryReserve(next, monotonicMs))
                {
                    refused.Add(next.Memory.Budget);
                    continue;
                }

                _waiting.Remove(next);
                _runningCount++;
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
        var hasReader = _waiting.Exists(entry => !entry.IsPrefetch);
        return _waiting
            .Where(entry => entry.IsPrefetch != hasReader && !refused.Contains(entry.Memory.Budget))
            .MinBy(entry => entry.Memory.Budget.UsedBytes);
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

    /// <summary>A download that its reader has passed goes first, since the outline of its segment is needed again.</summary>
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
            _runningCount--;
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

    /// <summary>The lock of the cache guards it, except that a reader sets <see cref="IsPassed"/> while it holds a pin.</summary>
    private sealed class Entry(DownloadCache cache, Download download, MemoryBudget share, OffsetMonitor ended) : IPin
    {
        public Download Download => download;

        public MemoryCharge Memory { get; } = new(share);

        public OffsetMonitor Ended => ended;

        /// <summary>Null until the download has ended.</summary>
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

/// <summary>A part of a segment: the piece with this index, or with -1 its outline.</summary>
public readonly record struct DownloadKey(Uuid Segment, int Piece);

/// <param name="ReservedBytes">The memory that it needs while it runs.</param>
/// <param name="Run">Throws <see cref="IOException"/>, or <see cref="InvalidDataException"/> for a damaged object.</param>
public sealed record Download(DownloadKey Key, long ReservedBytes, Func<Task<IDownloaded>> Run);

/// <summary>The result of a <see cref="Download"/>. The cache disposes it.</summary>
public interface IDownloaded : IDisposable
{
    long SizeBytes { get; }
}

/// <summary>Keeps a download in memory. Its holder disposes it exactly once.</summary>
public interface IPin : IDisposable
{
    IDownloaded? Value { get; }

    /// <summary>The reader has reached the end, so the cache may evict it at once.</summary>
    bool IsPassed { get; set; }
}

/// <summary>What <see cref="DownloadCache.Find"/> has found: at most one of the three.</summary>
/// <param name="Loading">Reaches 1 when it is worth asking again.</param>
public readonly record struct Lookup(IPin? Pin, OffsetMonitor? Loading, Exception? Fault) : IDisposable
{
    public void Dispose() => Pin?.Dispose();
}
