using System.Text;
using LogCluster.Backup.Runtime;
using LogCluster.Node.Runtime;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Reads the repository back in the background, to find corrupt and archived packs while the cluster can still upload their records again.
/// It covers the newest restore point and the last copies of deleted topics. <see cref="BackupMaintenance"/> acts on the findings.
/// <para>
/// A hash of its name assigns each pack to a slice, and the slices take turns within the scrub interval. The wall clock selects the first
/// slice, so a new coordinator continues near the position of its predecessor without stored progress.
/// </para>
/// Only the backup loop starts a run. The other members are thread-safe.
/// </summary>
internal sealed class BackupScrubber(BackupContext node)
{
    private const int SliceCount = 32;

    /// <summary>The number of failed reads that ends a run. While that many packs wait for a retry, no further slice starts.</summary>
    private const int FailuresMax = 16;

    /// <summary>The number of findings that a restore point stores. Scrubbing rediscovers the others.</summary>
    private const int SavedFindingsMax = 10_000;

    /// <summary>The delay of the first run, and of a retry.</summary>
    private const long PauseMs = 10 * TimeSpan.MillisecondsPerMinute;

    private readonly Lock _lock = new();
    private readonly Pacer _pacer = new(() => Math.Max(1, BytesPerSecondOf(node)), node.Time);
    private readonly Dictionary<ExtentId, Extent> _corrupt = [];
    private readonly Queue<(Uuid TopicId, List<Extent> Extents)> _unread = [];
    private string _repository = "";
    private long _runStartMs = node.MonotonicMs;
    private (long Number, long StartMs)? _slice;
    private volatile bool _hasNewFindings;
    private volatile string _problem = "";

    public Task Running { get; private set; } = Task.CompletedTask;

    /// <summary>Why the last run could not read all of its packs; empty if it could.</summary>
    public string Problem => IsEnabled ? _problem : "";

    /// <summary>Whether the findings have changed since <see cref="TakeFindings"/>.</summary>
    public bool HasNewFindings => _hasNewFindings;

    private bool IsEnabled => node.Config.BackupScrubIntervalMs > 0 && BytesPerSecondOf(node) > 0;

    private long SliceMs => Math.Max(1, node.Config.BackupScrubIntervalMs / SliceCount);

    /// <summary>Returns the extents that were missing, corrupt or archived when they were last read.</summary>
    public HashSet<ExtentId> GetFindings()
    {
        lock (_lock)
            return [.. _corrupt.Keys];
    }

    /// <summary>Returns the findings for a maintenance pass, and resets <see cref="HasNewFindings"/>.</summary>
    public HashSet<ExtentId> TakeFindings()
    {
        _hasNewFindings = false;
        return GetFindings();
    }

    /// <summary>Returns the findings for a restore point. Topics take turns, so the limit leaves every damaged topic a finding.</summary>
    public List<CorruptExtent> Save() =>
        [
            .. CopyFindings()
                .GroupBy(one => one.Key.TopicId)
                .SelectMany(topic => topic.Index())
                .OrderBy(one => one.Index)
                .Take(SavedFindingsMax)
                .Select(one => new CorruptExtent
                {
                    TopicId = one.Item.Key.TopicId,
                    Pack = one.Item.Value.Pack,
                    Position = one.Item.Value.Position,
                    LengthBytes = one.Item.Value.LengthBytes,
                    Checksum = one.Item.Value.Checksum,
                }),
        ];

    /// <summary>Adds the findings that a previous coordinator has saved.</summary>
    public void Load(List<CorruptExtent> saved)
    {
        foreach (var one in saved)
        {
            var extent = new Extent
            {
                Pack = one.Pack,
                Position = one.Position,
                LengthBytes = one.LengthBytes,
                Checksum = one.Checksum,
            };
            Record(one.TopicId, extent, isCorrupt: true);
        }
    }

    /// <summary>Drops the findings that no retained restore point references.</summary>
    public void Forget(IEnumerable<ExtentId> unreferenced)
    {
        lock (_lock)
        {
            foreach (var id in unreferenced)
                _corrupt.Remove(id);
        }
    }

    /// <summary>Reads the damaged extents again, so that a repair takes effect at once. It may overlap a background run.</summary>
    public async Task RecheckAsync(BackupArchive archive)
    {
        foreach (var pack in PacksOf(CopyFindings()))
            await ReadPackAsync(archive, pack);
    }

    /// <summary>Starts a background run if a slice or a retry is due.</summary>
    public void StartIfDue(BackupEpoch epoch, PointRetention retention)
    {
        if (!Running.IsCompleted || !IsEnabled)
            return;
        var monotonicMs = node.MonotonicMs;
        var isSliceDue = _slice is not { } last || monotonicMs - last.StartMs >= SliceMs;
        var mustPause = _slice is null || _problem.Length > 0 || _unread.Count > 0;
        var isDue = mustPause ? monotonicMs - _runStartMs >= Math.Min(SliceMs, PauseMs) : isSliceDue;
        if (!isDue)
            return;
        if (_repository != epoch.Address + epoch.Archive.Id)
            _unread.Clear();
        (_repository, _runStartMs) = (epoch.Address + epoch.Archive.Id, monotonicMs);
        Running = node.Runtime.Loops.RunAsync("backup scrubbing", () => RunAsync(epoch, retention, isSliceDue));
    }

    private static long BytesPerSecondOf(BackupContext node) =>
        Math.Min(node.Config.ScrubBytesPerSecond, node.Config.BackupMaxBytesPerSecond);

    private async Task RunAsync(BackupEpoch epoch, PointRetention retention, bool isSliceDue)
    {
        try
        {
            if (isSliceDue && _unread.Count < FailuresMax)
                await AddNextSliceAsync(epoch.Archive, retention);
            _problem = await ReadPacksAsync(epoch) is { } failure ? $"repository scrubbing has failed: {failure}" : "";
        }
        catch (Exception e)
        {
            if (!e.IsExpected() && !node.IsStopped)
                node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, "backup scrubbing", e);
            _problem = $"repository scrubbing has failed: {e.Message}";
        }
    }

    /// <summary>Queues the packs of the next slice, and the earlier findings, which an operator may have repaired.</summary>
    private async Task AddNextSliceAsync(BackupArchive archive, PointRetention retention)
    {
        var number = _slice?.Number + 1 ?? node.Runtime.WallClockMs / SliceMs;
        var topics = retention.Newest.Point.Topics.ToList();
        await foreach (var copy in LastCopies.ReadAsync(archive, retention.FindRestorable()))
        {
            if (copy.Topic is not null)
                topics.Add(copy.Topic);
        }

        var extents = CopyFindings();
        foreach (var topic in topics)
        {
            // Maintenance reports unreadable indexes, which appear here as gaps without bytes.
            await foreach (var page in new ExtentIndex(archive, topic).ReadWholeAsync(onGap: (_, _) => { }))
            {
                foreach (var extent in page.Where(extent => extent.LengthBytes > 0 && IsInSlice(extent.Pack)))
                    extents[ExtentId.Of(topic.Id, extent)] = extent;
            }
        }

        foreach (var pack in PacksOf(extents))
            _unread.Enqueue(pack);
        _slice = (number, _runStartMs);

        bool IsInSlice(string pack) => Crc32C.Compute(Encoding.UTF8.GetBytes(pack)) % SliceCount == number % SliceCount;
    }

    /// <summary>Reads each queued pack once. A pack stays queued if the store fails. Returns the last such error, or null.</summary>
    private async Task<string?> ReadPacksAsync(BackupEpoch epoch)
    {
        var failures = new List<string>();
        for (var left = _unread.Count; left > 0 && failures.Count < FailuresMax && IsEnabled && epoch.IsActive(); left--)
        {
            var pack = _unread.Dequeue();
            await _pacer.PayAsync(pack.Extents.Sum(extent => extent.LengthBytes), node.Stopping);
            try
            {
                await ReadPackAsync(epoch.Archive, pack);
            }
            catch (IOException e)
            {
                failures.Add(e.Message);
                _unread.Enqueue(pack);
            }
        }

        return failures.LastOrDefault();
    }

    private async Task ReadPackAsync(BackupArchive archive, (Uuid TopicId, List<Extent> Extents) pack)
    {
        await foreach (var loaded in new ExtentReader(archive, pack.TopicId, node.Memory).ReadAsync(pack.Extents))
            Record(pack.TopicId, loaded.Extent, isCorrupt: loaded.Damage is not null);
    }

    private static IEnumerable<(Uuid TopicId, List<Extent> Extents)> PacksOf(Dictionary<ExtentId, Extent> extents) =>
        extents
            .GroupBy(one => (one.Key.TopicId, one.Key.Pack), one => one.Value)
            .Select(pack => (pack.Key.TopicId, pack.OrderBy(extent => extent.Position).ToList()));

    private Dictionary<ExtentId, Extent> CopyFindings()
    {
        lock (_lock)
            return new(_corrupt);
    }

    private void Record(Uuid topicId, Extent extent, bool isCorrupt)
    {
        var id = ExtentId.Of(topicId, extent);
        lock (_lock)
        {
            if (isCorrupt ? _corrupt.TryAdd(id, extent) : _corrupt.Remove(id))
                _hasNewFindings = true;
        }
    }
}
