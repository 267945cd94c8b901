using LogCluster.Backup.Runtime;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Backups;

/// <summary>
/// Backs up a cluster under faults while transactions, dead letters and delayed messages flow, and destroys it. A second world gets only
/// the bucket. Its cluster, which may have another size, restores one of the restore points, also under faults.
/// </summary>
public static class BackupScenario
{
    internal const string Address = "s3://bucket/backups";

    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(20);

    private static readonly SortedDictionary<string, BackupFailpoints> All = new(StringComparer.Ordinal)
    {
        ["reads-progress-after-the-marks"] = new() { ReadsProgressFirst = false },
        ["does-not-wait-for-markers"] = new() { WaitsForMarkers = false },
        ["does-not-pause-commits"] = new() { PausesCommits = false },
        ["drops-uploads-during-a-repack"] = new() { RebasesRepacks = false },
        ["deletes-repacked-packs-too-early"] = new() { MarksOlderPoints = false },
        ["leaves-transactions-open"] = new() { AbortsOpenTransactions = false },
    };

    public static IEnumerable<string> Bugs => All.Keys;

    /// <param name="bug">One of <see cref="Bugs"/>; null injects none.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var (source, target) = (
            new SimulatedWorld(seed) { KeepTrace = keepTrace },
            new SimulatedWorld(seed + 1_000_000) { KeepTrace = keepTrace }
        );
        var (failpoints, ledger) = (bug is null ? BackupFailpoints.None : All[bug], new BackupLedger());
        var violation = SimulationResult.ViolationOf(seed, () =>
        {
            BackUp(ClusterIn(source, failpoints), ledger);
            foreach (var (key, bytes) in source.Bucket.Objects)
                target.Bucket.Objects[key] = bytes;
            target.RunFor(source.Now);
            Restore(ClusterIn(target, failpoints), ledger);
            if (source.Bucket.Objects.Keys.FirstOrDefault(key => !target.Bucket.Objects.ContainsKey(key)) is { } deleted)
                throw target.Fail($"the restored cluster has deleted {deleted} of its source");
        });
        return new(
            seed,
            violation,
            source.TraceHash + target.TraceHash,
            source.EventCount + target.EventCount,
            ledger.Count,
            ledger.CheckedCount,
            [.. source.TraceLines, .. target.TraceLines]
        );
    }

    /// <summary>
    /// Both clusters have the same cluster id and the same address for their backups. No clock jumps: a restore point has a time.
    /// </summary>
    private static ClusterWorkload ClusterIn(SimulatedWorld world, BackupFailpoints failpoints)
    {
        return MessageScenario.Create(
            world,
            new() { Injected = [failpoints] },
            topics: [],
            excluded: [ClusterFault.ClockJump],
            ("amqp.listeners", $"PLAINTEXT://:{AmqpClient.Port}"),
            ("amqp.keep.ms", "0"),
            ("log.roll.ms", "1500"),
            ("log.cleaner.backoff.ms", "500"),
            ("logcluster.backup.url", Address),
            ("logcluster.backup.lag.ms", "3000"),
            ("logcluster.backup.retention.ms", "6000")
        );
    }

    private static void BackUp(ClusterWorkload workload, BackupLedger ledger)
    {
        var (world, nemesis) = (workload.World, Start(workload, faultCountMax: 3));
        world.RunUntil(new SourceApplication(workload, ledger).Start(), WorkMax, "the first commit");
        _ = new PointAudit(workload, ledger).Start();
        world.RunUntil(new PointWaiter(workload, "operator").Start(), WorkMax, "the first point");
        world.RunUntil(nemesis.Start(), WorkMax, "the work");
        if (world.Random.Next(2) == 0)
            return;
        // Otherwise the end comes in the middle of the trouble.
        world.RunUntil(nemesis.Repair(), WorkMax, "the repair");
        world.RunUntil(new PointWaiter(workload, "operator").Start(), WorkMax, "a point after the repair");
    }

    private static void Restore(ClusterWorkload workload, BackupLedger ledger)
    {
        var world = workload.World;
        var auditor = world.AddNode("auditor");
        var atMs = 0L;
        world.RunUntil(auditor.Run(async () => atMs = await ArchiveAudit.ChoosePointAsync(world, auditor)), WorkMax, "the audit");
        var nemesis = Start(workload, faultCountMax: 2);
        var running = new RestoreChecker(workload, ledger, atMs).Start();
        world.RunUntil(nemesis.Start(), WorkMax, "the faults of the restore");
        world.RunUntil(nemesis.Repair(), WorkMax, "the repair");
        workload.Common.IsEnding = true;
        world.RunUntil(running, WorkMax, "the restore");
    }

    private static ClusterNemesis Start(ClusterWorkload workload, int faultCountMax)
    {
        var (world, plan) = (workload.World, workload.Cluster.Plan);
        plan = plan with
        {
            FaultCount = Math.Min(plan.FaultCount, faultCountMax),
            BucketFaultOdds = world.Random.Next(2) * world.Random.Next(50, 400),
        };
        var nemesis = new ClusterNemesis(world, workload.Cluster, plan);
        world.RunUntil(nemesis.StartAll(), WorkMax, "the first start");
        return nemesis;
    }
}
