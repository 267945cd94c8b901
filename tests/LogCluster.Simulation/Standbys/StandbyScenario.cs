using LogCluster.Backup.Runtime;
using LogCluster.Broker.Parts;
using LogCluster.Protocol;
using LogCluster.Simulation.Backups;
using LogCluster.Simulation.Scenarios;
using LogCluster.Standby.Runtime;

namespace LogCluster.Simulation.Standbys;

/// <summary>
/// Moves the workload of the backup scenario between two clusters, while both suffer faults. Each round has these steps:
/// <code>
/// 1. follow    the standby starts, which is a failback in every round but the first
/// 2. disturb   node, power and link faults; the source may lose records of one topic, or recover its quorum
/// 3. promote   a switchover, or a failover beside a source that continues; faults hit both clusters meanwhile
/// 4. check     the new primary has what the outcome promised
/// </code>
/// </summary>
public sealed class StandbyScenario
{
    private const int RoundsMax = 3;

    private static readonly StandbyFailpoints Sound = new() { RequiresTls = false };

    private static readonly SortedDictionary<string, NodeProbe> All = new(StringComparer.Ordinal)
    {
        ["reads-log-ends-before-offsets"] = new() { Injected = [Sound, new BackupFailpoints { ReadsProgressFirst = false }] },
        ["does-not-check-divergence"] = new() { Injected = [Sound with { ChecksDivergence = false }] },
        ["does-not-raise-leader-epochs"] = new() { Injected = [Sound with { EpochJump = 0 }] },
        ["raises-leader-epochs-by-a-recovery-leap"] = new() { Injected = [Sound with { EpochJump = Core.LeaderEpoch.RecoveryLeap }] },
        ["does-not-skip-producer-ids"] = new() { Injected = [Sound with { SkipsProducerIds = false }] },
        ["keeps-commits-after-the-sync-point"] = new() { Injected = [Sound with { TruncatesLaterCommits = false }] },
        ["takes-the-final-point-before-the-fence"] = new() { Injected = [Sound with { FencesFirst = false }] },
        ["keeps-stale-offsets"] = new() { Injected = [Sound with { RemovesStaleState = false }] },
    };

    private readonly SimulatedWorld _world;
    private readonly BackupLedger _ledger;
    private readonly LogAudit _audit;
    private Site _primary;
    private Site _standby;

    private StandbyScenario(SimulatedWorld world, BackupLedger ledger, NodeProbe probe)
    {
        (_world, _ledger, _primary, _standby) = (world, ledger, new(world, probe, "east-"), new(world, probe, "west-"));
        _audit = new(world, [_primary, _standby]);
        world.Settled += _audit.Run;
    }

    public static IEnumerable<string> Bugs => All.Keys;

    private Random Random => _world.Random;

    /// <param name="bug">One of <see cref="Bugs"/>; null injects none.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var (world, ledger) = (new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null }, new BackupLedger());
        var probe = bug is null ? new() { Injected = [Sound] } : All[bug];
        var violation = SimulationResult.ViolationOf(seed, () => new StandbyScenario(world, ledger, probe).Run());
        return new(seed, violation, world.TraceHash, world.EventCount, ledger.Count, ledger.CheckedCount, world.TraceLines);
    }

    private void Run()
    {
        Await("the first start", _primary.Nemesis.StartAll(), _standby.Nemesis.StartAll());
        for (var roundsLeft = Random.Next(2, RoundsMax + 1); ; roundsLeft--)
        {
            var (application, lossy) = (
                new SourceApplication(_primary.Workload, _ledger) { Slowdown = 8 },
                new LossyProducer(_primary.Workload)
            );
            Await("the first writes", application.Start(), lossy.Start());
            if (roundsLeft == 0)
                return;
            var standbyOperator = new StandbyOperator(_standby, _primary);
            Follow(standbyOperator);
            var outcome = Random.Next(2) == 0 ? SwitchOver(standbyOperator, application) : FailOver(standbyOperator);
            Repair();
            application.Kill();
            lossy.Kill();
            Check(outcome.IsSwitchover ? long.MaxValue : outcome.PointTimeMs);
            (_primary, _standby) = (_standby, _primary);
        }
    }

    private void Follow(StandbyOperator standbyOperator)
    {
        var points = new SyncPointAudit(_standby, _ledger);
        Await("the start of the standby", standbyOperator.Start(), _standby.CrashSoon());
        _ = points.Start();
        Await("the faults", _primary.Nemesis.Start(), _standby.Nemesis.Start(), _standby.DisturbLinks(_primary));
        Repair();
        if (Random.Next(2) == 0)
            Await("the data loss", _primary.LoseRecords());
        if (Random.Next(4) == 0)
            _primary.RecoverQuorum();
        Repair();
        Await("a sync point after the repair", standbyOperator.CatchUp());
        Await("the deletion of a queue", new QueueChurner(_primary.Workload, _standby.Cluster).Start());
        points.Kill();
    }

    private StandbyState.PromotionOutcome SwitchOver(StandbyOperator standbyOperator, SourceApplication application)
    {
        // The fence must meet writes in progress.
        application.Slowdown = 1;
        _world.RunFor(TimeSpan.FromSeconds(1));
        Await("the switchover", standbyOperator.SwitchOver(), _standby.CrashSoon(), _primary.CrashSoon());
        return standbyOperator.Outcome;
    }

    /// <summary>The source continues behind a network partition, so the failback has records to discard.</summary>
    private StandbyState.PromotionOutcome FailOver(StandbyOperator standbyOperator)
    {
        _world.RunFor(TimeSpan.FromMilliseconds(Random.Next(3_000)));
        _standby.ChangeLinks(_primary, _world.Links.Block);
        Await("the failover", standbyOperator.FailOver(), _standby.CrashSoon());
        if (Random.Next(2) == 0)
            _primary.RecoverQuorum();
        return standbyOperator.Outcome;
    }

    private void Check(long atMs)
    {
        var checker = new PromotionChecker(_standby.Workload, _ledger, atMs);
        Await("the check", checker.Start(), new LateConsumer(_primary.Workload).Start());
        _audit.CompareReplicas(_standby);
        _ledger.RewindTo(atMs, checker.Counts.Events, checker.Counts.Copies);
    }

    private void Repair()
    {
        Await("the repair", _primary.Nemesis.Repair(), _standby.Nemesis.Repair());
        _world.RunFor(TimeSpan.FromSeconds(1));
    }

    private void Await(string what, params Task[] tasks)
    {
        _world.Trace($"scenario: {what}");
        foreach (var task in tasks)
            _world.RunUntil(task, TimeSpan.FromMinutes(2), what);
    }
}
