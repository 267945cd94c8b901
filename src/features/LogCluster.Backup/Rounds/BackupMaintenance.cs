using System.Collections.Concurrent;
using LogCluster.Backup.Runtime;
using LogCluster.Node.Runtime;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Rounds;

/// <summary>
/// Maintains the repository in the background. A pass deletes expired and thinned restore points, collects garbage, checks for missing
/// objects and for those that scrubbing found corrupt, and repacks. Its results take effect in later restore points, and the next pass
/// waits for those. Only the backup loop calls the methods; any thread may read the properties.
/// </summary>
/// <param name="restoringMs">Returns the time of the restore point that this broker is restoring, if any.</param>
/// <param name="wake">Starts the next backup round.</param>
internal sealed class BackupMaintenance(BackupContext node, Pacer pacer, Func<long?> restoringMs, Action wake)
{
    private const int PassesPerRetention = 16;
    private const long IntervalMsMax = 6 * TimeSpan.MillisecondsPerHour;

    /// <summary>
    /// The retry interval after a failed maintenance pass. A failed write is also assumed to take effect within this time, or never.
    /// </summary>
    private const long RetryMs = 2 * TimeSpan.MillisecondsPerMinute;

    private readonly RestoreLocks _locks = new(node.Time);
    private readonly BackupScrubber _scrubber = new(node);
    private readonly ConcurrentQueue<(BackupEpoch Epoch, Repacker Repacker)> _repacked = [];
    private readonly ConcurrentDictionary<(Uuid TopicId, int Partition, int Generation), bool> _damaged = [];

    /// <summary>The topics that have left the backup during this pass. If one returns, its generations restart from zero.</summary>
    private readonly HashSet<Uuid> _removed = [];

    private PassStart _last;
    private WriteState _writes = new WriteState.Succeeding();

    /// <summary>The round of the last repack, until a restore point has adopted its results.</summary>
    private RoundId? _repackRound;
    private int _adoptedCount;
    private volatile bool _isHealing;
    private volatile string _problem = "";
    private volatile HashSet<(Uuid TopicId, long TimeMs)> _lost = [];
    private Task _pass = Task.CompletedTask;

    public Task Running => Task.WhenAll(_pass, _scrubber.Running);

    /// <summary>Why the last pass or the last scrubbing run failed; empty if neither did.</summary>
    public string Problem => _problem.Length > 0 ? _problem : _scrubber.Problem;

    /// <summary>The last copies of deleted topics that lack objects, each with the time of its restore point.</summary>
    public IReadOnlySet<(Uuid TopicId, long TimeMs)> Lost => _lost;

    /// <summary>Whether the latest complete restore point references missing objects that have not been uploaded again yet.</summary>
    public bool IsDamaged => !_damaged.IsEmpty || _isHealing;

    /// <summary>The number of objects that retained restore points reference but that the last pass found missing.</summary>
    public int MissingCount { get; private set; }

    /// <summary>
    /// Returns the saved topics on which the next round builds, after applying finished repacks and discarding unusable copies.
    /// </summary>
    /// <param name="copyAgain">The topics that an operator wants copied from their start.</param>
    public async Task<List<SavedTopic>> PrepareAsync(BackupEpoch epoch, List<string> copyAgain)
    {
        var topics = epoch.Newest.Topics.ToDictionary(
            topic => topic.Id,
            topic => new SavedTopic
            {
                Name = topic.Name,
                Id = topic.Id,
                TimeMs = topic.TimeMs,
                Partitions = topic.Partitions,
                Indexes = topic.Indexes,
                Extents = topic.Extents,
            }
        );
        var finished = _repacked.ToArray();
        _adoptedCount = finished.Length;
        foreach (var (_, repacker) in finished.Where(one => one.Epoch == epoch && !_removed.Contains(one.Repacker.TopicId)))
            await AdoptAsync(repacker, topics[repacker.TopicId]);
        // The gap in the round numbers makes the garbage collector read the next restore point.
        if (finished.Length > 0)
            epoch.NextRound();
        var erasedBeforeMs = epoch.SteadyMs - node.Config.BackupRetentionMs;
        foreach (var topic in topics.Values)
        {
            // All compacted partitions restart together, because they share packs.
            var erases =
                topic.TimeMs == epoch.Newest.TimeMs
                && topic.Partitions.Exists(saved => saved.ObsoleteSinceMs > 0 && saved.ObsoleteSinceMs <= erasedBeforeMs);
            PackScheduler.Restart(topic, saved =>
                copyAgain.Contains(topic.Name)
                || (erases && saved.ObsoleteSinceMs > 0)
                || _damaged.ContainsKey((topic.Id, saved.Index, saved.Generation))
            );
        }

        return [.. topics.Values];
    }

    /// <summary>Stores the known damage in a restore point, so that it outlives this coordinator.</summary>
    public void SaveFindings(RestorePoint point)
    {
        point.CorruptExtents = _scrubber.Save();
        point.LostCopies = [.. _lost.Select(copy => new LostCopy { TopicId = copy.TopicId, TimeMs = copy.TimeMs })];
    }

    /// <summary>Adopts the damage that the newest restore point records, at the start of an epoch.</summary>
    public void LoadFindings(RestorePoint point)
    {
        _scrubber.Load(point.CorruptExtents);
        _lost = [.. _lost, .. point.LostCopies.Select(copy => (copy.TopicId, copy.TimeMs))];
    }

    /// <summary>Clears the pending maintenance results that a newly written restore point includes.</summary>
    public void OnWritten(RestorePoint previous, RestorePoint point)
    {
        for (; _adoptedCount > 0; _adoptedCount--)
            _repacked.TryDequeue(out _);
        if (_pass.IsCompleted && _repacked.IsEmpty)
            _repackRound = null;
        var topics = point.Topics.ToDictionary(topic => topic.Id);
        _removed.UnionWith(previous.Topics.Select(topic => topic.Id).Except(topics.Keys));
        _isHealing = IsDamaged && point.CompleteMs != point.TimeMs;
        _writes = new WriteState.Succeeding();
        foreach (
            var key in _damaged.Keys.Where(key =>
                topics.GetValueOrDefault(key.TopicId)?.Partitions.ElementAtOrDefault(key.Partition)?.Generation != key.Generation
            )
        )
            _damaged.TryRemove(key, out _);
    }

    /// <summary>
    /// Returns whether all objects of the newest restore point exist. If not, the next rounds upload them again. It also checks the last
    /// copies of deleted topics, which cannot be uploaded again.
    /// </summary>
    public async Task<bool> CheckNewestAsync(BackupEpoch epoch)
    {
        if (_lost.Count > 0)
            await _scrubber.RecheckAsync(epoch.Archive);
        var (collector, newest) = (new GarbageCollector(epoch.Archive, _scrubber.GetFindings()), epoch.Stored!);
        await collector.MarkAsync([newest.Name], newest);
        await collector.MarkLastCopiesAsync(RetentionOf(epoch, newest).FindRestorable());
        await collector.SweepAsync(horizon: null);
        MissingCount = Math.Max(MissingCount, collector.MissingCount);
        await ReportMissingAsync(collector, newest.Point);
        return !IsDamaged;
    }

    /// <summary>Starts a background maintenance pass and a scrubbing run, if they are due.</summary>
    public void StartIfDue(BackupEpoch epoch, RoundOutcome outcome)
    {
        var now = new PassStart(node.MonotonicMs, node.Config.BackupRetentionMs, epoch.Address + epoch.Archive.Id);
        if (epoch.Stored is not { } newest)
            return;
        var retention = RetentionOf(epoch, newest);
        if (outcome == RoundOutcome.Completed)
            _scrubber.StartIfDue(epoch, retention);
        if (!IsDue(now, outcome))
            return;
        var pass = Plan(outcome, now.StartMs);
        _last = now;
        _repacked.Clear();
        _removed.Clear();
        if (pass is Pass.Full)
            _repackRound = epoch.NextRound();
        else if (pass is Pass.DiscardFailedRounds || _writes is WriteState.Succeeding)
            _writes = new WriteState.Stalled(epoch.NextRound(), now.StartMs);
        var repackRound = _repackRound;
        _pass = node.Runtime.Loops.RunAsync("backup maintenance", () => ExecuteAsync(pass, epoch, retention, repackRound));
    }

    private PointRetention RetentionOf(BackupEpoch epoch, StoredPoint newest) =>
        new(newest, epoch.SteadyMs, node.Config.BackupRetentionMs, node.Failpoints.DayMs);

    private bool IsDue(PassStart now, RoundOutcome outcome)
    {
        var isStalled = outcome == RoundOutcome.Stalled;
        if (!_pass.IsCompleted || (!isStalled && !_repacked.IsEmpty))
            return false;
        var intervalMs = Math.Min(now.RetentionMs / PassesPerRetention, isStalled || _problem.Length > 0 ? RetryMs : IntervalMsMax);
        return _scrubber.HasNewFindings
            || now.StartMs - _last.StartMs >= intervalMs
            || (now.RetentionMs, now.Repository) != (_last.RetentionMs, _last.Repository);
    }

    private Pass Plan(RoundOutcome outcome, long monotonicMs) =>
        outcome == RoundOutcome.Completed ? new Pass.Full()
        : _writes is WriteState.Stalled stall && monotonicMs - stall.SinceMs >= RetryMs ? new Pass.DiscardFailedRounds(stall.Round)
        : new Pass.FreeSpace(_repackRound);

    private async Task ExecuteAsync(Pass pass, BackupEpoch epoch, PointRetention retention, RoundId? repackRound)
    {
        try
        {
            var problem = await CollectAsync(epoch, retention, pass);
            // Without deletions, repacking would only add objects.
            if (pass is Pass.Full && problem is null)
                await RepackAsync(epoch, retention.Newest.Point, repackRound!);
            _problem = problem is null ? "" : $"old restore points cannot be deleted: {problem}";
        }
        catch (Exception e)
        {
            // A bug must show in the status too, and must not repeat this pass, which would reuse its object names.
            if (!e.IsExpected() && !node.IsStopped)
                node.Runtime.Failures.Report(FailureDomain.BackgroundLoop, "backup maintenance", e);
            _problem = $"repository maintenance has failed: {e.Message}";
        }
    }

    private async Task AdoptAsync(Repacker repacker, SavedTopic topic)
    {
        try
        {
            var (indexes, extents) = await repacker.RebaseAsync(topic);
            (topic.Indexes, topic.Extents) = (indexes, node.Failpoints.RebasesRepacks ? extents : []);
        }
        catch (InvalidDataException)
        {
            ReportDamage(topic, _ => true);
        }
    }

    /// <summary>Collects garbage, and reports missing objects. Returns the error of a failed deletion, or null.</summary>
    private async Task<string?> CollectAsync(BackupEpoch epoch, PointRetention retention, Pass pass)
    {
        var corrupt = _scrubber.TakeFindings();
        var (collector, newest) = (new GarbageCollector(epoch.Archive, corrupt), retention.Newest);
        var names = await epoch.Archive.ListPointsAsync();
        // After this check, any successor starts from the newest restore point or a later one, so it inherits only retained objects.
        await node.FetchImageAsync();
        if (!epoch.IsCurrent() || !names.Contains(newest.Name) || names[^1].Round.Epoch > epoch.Number)
            return null;
        var running = await FindRunningAsync(epoch);
        var resumable = RestoreOrigin.OfIncomplete(node.Image).Where(one => one.BackupId == epoch.Archive.Id).Select(one => one.TimeMs);
        var retained = retention.Retain(names, running.Concat(resumable));
        Invariant.Check(retained.Contains(newest.Name));
        var dropped = names.Except(retained).ToList();
        await collector.DeletePointsAsync(dropped);
        if (collector.Problem is null)
            epoch.OnListed(retained);
        await collector.MarkAsync(node.Failpoints.MarksOlderPoints ? retained : [newest.Name], newest);
        await collector.MarkLastCopiesAsync(retention.FindRestorable());
        // A restore may have read a restore point just before its deletion. Its objects then stay until that restore ends.
        // An interrupted restore does not count, because it cannot resume from a restore point that this repository lacks.
        var mustWait = (await FindRunningAsync(epoch))
            .Except(retained.Select(name => name.TimeMs))
            .Any(timeMs => timeMs < newest.Name.TimeMs);
        await collector.SweepAsync(mustWait ? null : pass.AdjustHorizon(retention.FindHorizon(names)));
        MissingCount = collector.MissingCount;
        _scrubber.Forget(corrupt.Except(collector.Corrupt));
        await ReportMissingAsync(collector, newest.Point);
        return collector.Problem;
    }

    private async Task ReportMissingAsync(GarbageCollector collector, RestorePoint point)
    {
        foreach (var topic in point.Topics)
            ReportDamage(topic, (await collector.FindDamagedAsync(topic)).Contains);
        var lost = await collector.FindLostAsync();
        var found = lost.FindAll(item => !_lost.Contains((item.TopicId, item.TimeMs)));
        _lost = [.. lost.Select(item => (item.TopicId, item.TimeMs))];
        if (found.Count == 0)
            return;
        node.Log.LogLastBackupDamaged(Excerpt.OfNames([.. found.Select(item => item.Name).Distinct(StringComparer.Ordinal)]));
        // The next restore point stores the finding.
        wake();
    }

    /// <summary>Returns the times of the restore points that running restores are reading, or that previews have selected.</summary>
    private async Task<List<long>> FindRunningAsync(BackupEpoch epoch)
    {
        var times = await _locks.ListAsync(epoch.Archive);
        // A restore starts before it releases its lease, so the leases are read first.
        times.AddRange(node.Previews.List());
        return restoringMs() is { } timeMs ? [.. times, timeMs] : times;
    }

    private async Task RepackAsync(BackupEpoch epoch, RestorePoint point, RoundId round)
    {
        foreach (var topic in point.Topics.TakeWhile(_ => epoch.IsActive()))
        {
            var repacker = new Repacker(epoch.Archive, topic, round, node.Memory, ThrottleAsync)
            {
                PackBytesMax = PackScheduler.PackBytesOf(node),
            };
            try
            {
                if (await repacker.RunAsync())
                    _repacked.Enqueue((epoch, repacker));
                ReportDamage(topic, repacker.Damaged.Contains);
            }
            catch (InvalidDataException)
            {
                ReportDamage(topic, _ => epoch.IsActive());
            }
        }

        Task ThrottleAsync(long bytes) =>
            epoch.IsActive() ? pacer.PayAsync(bytes, node.Stopping) : throw new RetryLaterException("repacking was interrupted");
    }

    private void ReportDamage(SavedTopic topic, Func<int, bool> isDamaged)
    {
        if (topic.Partitions.FindAll(saved => isDamaged(saved.Index)) is not [_, ..] partitions)
            return;
        partitions.ForEach(saved => _damaged[(topic.Id, saved.Index, saved.Generation)] = true);
        node.Log.LogBackupDamaged(topic.Name, partitions.Count);
        wake();
    }

    /// <summary>The monotonic start time and the settings of a pass.</summary>
    private readonly record struct PassStart(long StartMs, long RetentionMs, string Repository);

    /// <summary>Whether the repository accepts restore points.</summary>
    private abstract record WriteState
    {
        public sealed record Succeeding : WriteState;

        /// <summary>
        /// The state in which writes fail: all rounds before <c>Round</c> had failed by the monotonic time <c>SinceMs</c>.
        /// </summary>
        public sealed record Stalled(RoundId Round, long SinceMs) : WriteState;
    }

    /// <summary>The kind of work that one maintenance pass performs.</summary>
    private abstract record Pass
    {
        /// <summary>Returns the round before which unreferenced objects are garbage.</summary>
        public RoundId AdjustHorizon(RoundId usual) =>
            this switch
            {
                DiscardFailedRounds(var before) => before,
                FreeSpace({ } repack) when repack.IsBefore(usual) => repack,
                _ => usual,
            };

        /// <summary>Collects garbage, and then repacks.</summary>
        public sealed record Full : Pass;

        /// <summary>
        /// A pass that only collects garbage. It retains the last repack's objects, because a failed write that references them may still
        /// take effect.
        /// </summary>
        public sealed record FreeSpace(RoundId? RetainedRepack) : Pass;

        /// <summary>A pass that collects garbage, including the packs of failed rounds whose writes can no longer take effect.</summary>
        public sealed record DiscardFailedRounds(RoundId Before) : Pass;
    }
}

/// <summary>The result of the backup round that precedes a maintenance pass.</summary>
internal enum RoundOutcome
{
    Completed,

    /// <summary>The round could not write to the repository, so the pass only frees space.</summary>
    Stalled,
}
