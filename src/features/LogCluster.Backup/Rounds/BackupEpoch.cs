using LogCluster.Backup.Runtime;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// The sequence of restore points that one coordinator writes to one repository, each based on the previous one. A failed write ends the
/// epoch, because the object may still appear. Only the backup loop changes it; any thread may read it.
/// </summary>
internal sealed class BackupEpoch(BackupContext node, BackupWriter writer, string address, BackupArchive archive, long number)
{
    /// <summary>The epoch numbers reserved per metadata offset, for a coordinator whose writes fail repeatedly.</summary>
    private const int EpochsPerOffset = 1_000;

    /// <summary>The difference between the wall clock and the monotonic clock above which a clock jump is assumed.</summary>
    private const int ClockStepMinMs = 1_000;

    /// <summary>The number of restore points that one listing request returns. Each round pays for about one request.</summary>
    private const int NamesPerListing = 1_000;

    /// <summary>
    /// The upper bound of the random first round number. Clones that start together choose the same epoch, so their object names must
    /// differ by round.
    /// </summary>
    private const int FirstRoundMax = 50_000_000;

    private volatile Head _head = new(null, new(), 0);
    private long _roundCount;
    private long _nextListedRound;
    private List<BrokerImage> _candidates = [];

    public string Address => address;

    public BackupArchive Archive => archive;

    public long Number => number;

    /// <summary>The newest restore point; empty for a new backup.</summary>
    public RestorePoint Newest => _head.Point;

    /// <summary>The newest restore point with its name; null for a new backup.</summary>
    public StoredPoint? Stored => _head is { Name: { } name } head ? new(name, head.Point) : null;

    /// <summary>The expected wall-clock time: the newest restore point's timestamp plus the monotonic time elapsed since.</summary>
    public long ExpectedWallClockMs => _head.WallClockAt(node.MonotonicMs);

    /// <summary>The current steady time, which excludes clock jumps and long outages. Only the backup loop reads it.</summary>
    public long SteadyMs => ExpectedWallClockMs - SkewOf(Newest);

    /// <summary>The timestamp of the oldest restore point; -1 if there is none.</summary>
    public long OldestMs { get; private set; } = -1;

    /// <summary>The key that signed this epoch's last restore point; empty if it was unsigned.</summary>
    public string SigningKey { get; private set; } = "";

    public bool HasEnded { get; set; }

    /// <summary>
    /// Whether the operator has stopped the backup during this epoch. Time spent stopped must not count toward restore point age.
    /// </summary>
    public bool WasStopped { get; set; }

    private RoundId OldestRound { get; set; } = new(0, 0);

    /// <summary>
    /// Starts an epoch from the newest authentic restore point. The metadata offset makes its number unique among coordinators. If a clone
    /// has written that restore point, the cluster starts a new backup instead, and leaves the shared one unchanged.
    /// </summary>
    public static async Task<BackupEpoch> BeginAsync(BackupContext node, BackupWriter writer, BackupEpoch? previous)
    {
        await node.FetchImageAsync();
        node.RequireLevel();
        if (node.BackupId.Length == 0)
            await ChooseIdAsync();
        var (address, candidates) = (node.Address, CandidatesOf(node));
        var archive = new BackupArchive(node.Repositories.At(address), node.BackupId);
        var names = await archive.ListPointsAsync();
        if (names is [] && writer.IsInitialized(address, archive))
            throw new RetryLaterException(
                $"{address} has lost all restore points; mount its volume, or start over with logctl backup start {address}"
            );
        var newest = await archive.ReadFirstAsync(Enumerable.Reverse(names));
        var point = newest?.Point ?? new();
        await node.FetchImageAsync();
        if (!node.IsCoordinator || node.BackupId != archive.Id)
            throw new RetryLaterException("another broker has taken over");
        // The next restore point inherits offsets and extents from this one, so it would put a valid signature on a forgery.
        if (
            newest is not null
            && !writer.IsForeign(point)
            && writer.FindSigningKey(archive) is { } key
            && archive.FindSignatureFault(newest, key) is { } fault
        )
        {
            node.Log.LogBackupFailed($"{newest.Name} in {archive.Repository} is ignored, because {fault}");
            newest = await archive.ReadFirstAsync(Enumerable.Reverse(names), key: key);
            point = newest?.Point ?? new();
        }

        if (writer.IsForeign(point))
        {
            await ChooseIdAsync();
            node.Log.LogBackupForked(archive.Repository);
            var own = previous?.Archive.Id == archive.Id ? previous.Stored?.Point : null;
            var loss = new Loss
            {
                Text = "This cluster was cloned or rolled back, so it has started a new backup",
                BackupId = archive.Id,
                TimeMs = (own ?? point).TimeMs,
            };
            (archive, names, newest, point) = (new(archive.Repository, node.BackupId), [], null, new() { Losses = [loss] });
        }

        var lastNumber = Math.Max(names.LastOrDefault()?.Round.Epoch ?? 0, previous?.Number ?? 0);
        // The wall clock is trusted only for a gap that an ordinary failover explains.
        var gapMs = Math.Clamp(node.Runtime.WallClockMs - point.TimeMs, 0, node.Config.BackupLagMs);
        var epoch = new BackupEpoch(node, writer, address, archive, Math.Max(node.Image.NextOffset * EpochsPerOffset, lastNumber + 1))
        {
            _head =
                previous?.Archive.Id == archive.Id && previous._head.Name == newest?.Name && !previous.WasStopped
                    ? previous._head
                    : new(newest?.Name, point, node.MonotonicMs - gapMs),
            _candidates = candidates,
            _roundCount = node.NextRandom(FirstRoundMax),
        };
        epoch.OnListed(names);
        await writer.RegisterAsync(point);
        return epoch;

        Task ChooseIdAsync() => node.ConfigureAsync([ConfigResource.AllBrokers], (MetadataImageRecords.BackupIdKey, $"{node.NewId()}"));
    }

    /// <summary>
    /// Returns whether this broker has provably been the only backup coordinator since the epoch started. Otherwise a briefly fenced broker
    /// would write restore points that sort before its successor's. Every change of a broker replaces its image object.
    /// </summary>
    public bool IsCurrent() => node.IsCoordinator && CandidatesOf(node).SequenceEqual(_candidates, ReferenceEqualityComparer.Instance);

    /// <summary>Returns whether this epoch is current, and its repository is still the configured one.</summary>
    public bool IsActive() => IsCurrent() && (address, archive.Id) == (node.Address, node.BackupId);

    /// <summary>
    /// Returns whether this epoch can write more restore points. Returns false if its newest restore point is missing, or if another
    /// writer's restore point would supersede this epoch's.
    /// </summary>
    public async Task<bool> CanContinueAsync()
    {
        if (HasEnded || (_head.Name is { } written && !await archive.HasAsync(written)))
            return false;
        if (_roundCount < _nextListedRound)
            return true;
        var names = await archive.ListPointsAsync();
        _nextListedRound = _roundCount + (names.Count / NamesPerListing);
        return names is not [.., var last] || last == _head.Name || last.Round.Epoch < number;
    }

    public RoundId NextRound() => new(number, ++_roundCount);

    /// <summary>Updates the oldest restore point's time and round from a repository listing.</summary>
    public void OnListed(List<RestorePointName> names)
    {
        if (names.Count > 0)
            (OldestMs, OldestRound) = (names.Min(name => name.TimeMs), names[0].Round);
    }

    /// <summary>Writes a restore point, after adding the writer id and the history.</summary>
    /// <param name="monotonicMs">The monotonic clock at the time of the restore point.</param>
    /// <param name="isRequested">Whether an operator requested the restore point, which is pinned if complete.</param>
    public async Task WriteAsync(RoundId round, RestorePoint point, long monotonicMs, bool isRequested)
    {
        var (written, previous, _) = _head;
        Invariant.Check(!HasEnded && round.Epoch == number && (written is null || written.Round.IsBefore(round)));
        // The garbage collector relies on this.
        if (written?.Round == round with { Number = round.Number - 1 })
            Invariant.Check(ObjectsOf(point).Except(ObjectsOf(previous), StringComparer.Ordinal).All(name => RoundId.Of(name) == round));
        if (point.Topics.TrueForAll(topic => topic.TimeMs == point.TimeMs))
            (point.CompleteMs, point.PinnedTimes) = (point.TimeMs, isRequested ? [point.TimeMs] : []);
        (point.Writer, point.CopyId, point.PinnedFromEpoch) = (
            $"{writer.Id}",
            writer.CopyId,
            previous.PinnedFromEpoch > 0 ? previous.PinnedFromEpoch : number
        );
        var firstStep = previous.ClockSteps.FindLastIndex(step => !OldestRound.IsBefore(new(step.Epoch, step.Number)));
        point.ClockSteps = [.. previous.ClockSteps.Skip(firstStep)];
        if (written is not null && point.TimeMs - _head.WallClockAt(monotonicMs) is var jumpMs && Math.Abs(jumpMs) > ClockStepMinMs)
            point.ClockSteps.Add(
                new()
                {
                    Epoch = round.Epoch,
                    Number = round.Number,
                    SkewMs = SkewOf(previous) + jumpMs,
                }
            );
        var oldestMs = OldestMs < 0 ? point.TimeMs : Math.Min(OldestMs, point.TimeMs);
        new PointChanges(previous, point).Record(
            Math.Min(oldestMs, previous.TimeMs),
            point.TimeMs - SkewOf(point),
            node.Config.BackupRetentionMs
        );
        var head = new Head(new(round, point.TimeMs), point, monotonicMs);
        var key = node.Config.BackupKey ?? "";
        HasEnded = true;
        await archive.WriteAsync(head.Name!, point, key);
        (HasEnded, _head, SigningKey) = (false, head, key);
        if (oldestMs == point.TimeMs)
            OldestMs = oldestMs;
    }

    private static long SkewOf(RestorePoint point) => point.ClockSteps.LastOrDefault()?.SkewMs ?? 0;

    /// <summary>Returns the brokers whose state decides whether this broker is the coordinator.</summary>
    private static List<BrokerImage> CandidatesOf(BackupContext node) =>
        [.. node.Image.Brokers.Values.Where(one => one.Id.Value <= node.Self.Value)];

    /// <summary>Returns the packs and indexes that a restore point references directly.</summary>
    private static IEnumerable<string> ObjectsOf(RestorePoint point) =>
        point.Topics.SelectMany(topic => topic.Extents.Select(extent => extent.Pack).Concat(topic.Indexes.Select(index => index.Name)));

    private sealed record Head(RestorePointName? Name, RestorePoint Point, long MonotonicMs)
    {
        public long WallClockAt(long monotonicMs) => Point.TimeMs + monotonicMs - MonotonicMs;
    }
}
