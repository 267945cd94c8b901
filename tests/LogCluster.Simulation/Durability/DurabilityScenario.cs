using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.InjectedBugs;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Simulation.Durability;

/// <summary>
/// Writes a compacted topic and a plain one with flush.policy=group, on one node or three, while their disks fail in every way. No
/// acknowledged record may be lost, and no damaged one served. The only excuse for a loss is a changed bit in the only copy, so a single
/// node gets that fault last.
/// </summary>
public static class DurabilityScenario
{
    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(20);
    private static readonly TimeSpan ProgressMax = TimeSpan.FromSeconds(90);

    /// <summary>Time for the cleaner and the scrubber to meet damage before a reader does.</summary>
    private const int SettleMsMax = 2_000;

    /// <param name="bug">A name from <see cref="DurabilityBugList"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var history = new ClusterHistory(world);
        var plan = DurabilityPlan.Of(world.Random, nodes: seed % DurabilityPlan.ClusterOneIn == 0 ? 3 : 1);
        var cluster = new SimulatedCluster(world, history, plan.Cluster, DurabilityBugList.Find(bug));
        var workload = new ClusterWorkload(cluster, new Workload(world, history, cluster.Addresses));
        var violation = SimulationResult.ViolationOf(seed, () => Run(workload, new KeyLedger(history), plan));
        return new SimulationResult(
            seed,
            violation,
            world.TraceHash,
            world.EventCount,
            history.AcknowledgedRecords,
            history.RecordsRead,
            world.TraceLines
        );
    }

    private static void Run(ClusterWorkload workload, KeyLedger ledger, DurabilityPlan plan)
    {
        var (world, cluster) = (workload.World, workload.Cluster);
        world.Trace($"plan: {plan}");
        var nemesis = new ClusterNemesis(world, cluster, plan.Cluster);
        world.RunUntil(nemesis.StartAll(), ProgressMax, "the first start");
        if (plan.HasSlowFlushes)
            cluster[1].SlowDownFlushes();
        var admin = new ClusterAdmin(workload, "admin");
        List<Task> clients = [admin.Start()];
        while (!admin.HasCreated)
            world.RunFor(TimeSpan.FromMilliseconds(100));
        var (table, events) = (workload.History.Topics[0].Partitions[0], workload.History.Topics[1].Partitions[0]);
        clients.AddRange(
            new[] { table, table, events }.Select((partition, id) => new KeyedProducer(workload, ledger, partition, id).Start())
        );
        clients.Add(new PassReader(workload, ledger, plan, "reader").Start());
        world.RunUntil(nemesis.Start(), WorkMax, "the work");

        world.Trace("repairing all faults");
        world.RunUntil(nemesis.Repair(), ProgressMax, "the repair");
        workload.Common.IsEnding = true;
        foreach (var client in clients)
            world.RunUntil(client, ProgressMax, "a client after the repair");
        Audit(0);
        if (cluster.Ids.Count == 1)
            DamageOnlyCopy(world, cluster[1], ledger);
        else
            world.RunUntil(nemesis.Inject(ClusterFault.PowerLossOfAll), WorkMax, "the last fault");
        if (!ledger.ExcusesLoss)
            world.RunUntil(nemesis.Repair(), ProgressMax, "the second repair");
        Audit(1);

        void Audit(int round) =>
            world.RunUntil(new PassReader(workload, ledger, plan, $"auditor-{round}").Start(), 2 * ProgressMax, "reading everything");
    }

    /// <summary>
    /// Flips bits after a power loss or a clean stop. Indexes, snapshots and checkpoints follow from the logs, so their damage excuses
    /// nothing.
    /// </summary>
    private static void DamageOnlyCopy(SimulatedWorld world, SimulatedBroker node, KeyLedger ledger)
    {
        var isOrderly = false;
        if (world.Random.Next(3) == 0)
            world.RunUntil(world.Nemesis!.Run(async () => isOrderly = await node.StopAsync(world.Nemesis)), ProgressMax, "the clean stop");
        node.Crash(powerLoss: true, isOrderly);
        var damaged = new DiskDamage(node.Machine.Disk, world.Random, keepsQuorum: true, what =>
            world.Trace($"nemesis: {what}")
        ).FlipBits();
        ledger.ExcusesLoss = damaged.Any(path => DataFiles.IsLog(path) || DataFiles.IsJournal(path) || DataFiles.IsMetadata(path));
        var epochFiles = damaged.Where(path => Path.GetFileName(path) == LeaderEpochCheckpoint.FileName).ToList();
        (node.HasDiskFault, node.WasDamaged) = (ledger.ExcusesLoss, ledger.ExcusesLoss || epochFiles.Count > 0);
        Start(world, node);
        if (ledger.ExcusesLoss || epochFiles.Count == 0)
            return;
        // A node cannot always tell whether this file is wrong or a batch, and then refuses the batch. Without the file it must serve
        // everything again.
        node.Crash(powerLoss: false);
        epochFiles.ForEach(node.Machine.Disk.DeleteFile);
        node.WasDamaged = false;
        Start(world, node);
    }

    private static void Start(SimulatedWorld world, SimulatedBroker node)
    {
        world.RunUntil(world.Nemesis!.Run(() => node.StartAsync(world.Nemesis)), ProgressMax, "the start with damaged files");
        world.RunFor(TimeSpan.FromMilliseconds(world.Random.Next(2) * world.Random.Next(SettleMsMax)));
    }
}

/// <summary>The settings of a durability scenario, which follow from the seed.</summary>
/// <param name="CompactionLagMs">min.compaction.lag.ms</param>
/// <param name="DeleteRetentionMs">delete.retention.ms</param>
/// <param name="HasSlowFlushes">See <see cref="SimulatedBroker.SlowDownFlushes"/>.</param>
internal sealed record DurabilityPlan(ClusterPlan Cluster, int CompactionLagMs, int DeleteRetentionMs, bool HasSlowFlushes)
{
    /// <summary>One of so many seeds has three nodes, which take much longer than one.</summary>
    public const int ClusterOneIn = 10;

    /// <summary>A replica that was away must still see every tombstone.</summary>
    private const int ClusterDeleteRetentionMs = 86_400_000;

    private static readonly ClusterFault[] OfOneNode =
    [
        ClusterFault.PowerLossOfAll,
        ClusterFault.PowerLossOfAll,
        ClusterFault.CrashWhileWriting,
        ClusterFault.CrashWhileWriting,
        ClusterFault.CrashWhileWriting,
        ClusterFault.KillOne,
        ClusterFault.CleanRestart,
        ClusterFault.WriteError,
        ClusterFault.FlushError,
        ClusterFault.DiskFull,
        ClusterFault.NoRoomForPartitions,
    ];

    private static readonly ClusterFault[] OfCluster =
    [
        .. OfOneNode,
        ClusterFault.KillLeader,
        ClusterFault.SlowDisk,
        .. Enumerable.Repeat(ClusterFault.BitFlips, 6),
    ];

    public static DurabilityPlan Of(Random random, int nodes)
    {
        var (lagMs, retentionMs) = (
            random.Next(4) == 0 ? random.Next(2_000) : 0,
            nodes == 1 ? random.Next(2_000, 5_000) : ClusterDeleteRetentionMs
        );
        var events = new TopicPlan(
            "events",
            PartitionCount: 1,
            FlushMessages: null,
            HasLogAppendTime: false,
            RetentionBytes: null,
            SegmentBytes: random.Next(4_000, 30_000),
            random.Next(800),
            Codec: null,
            IsStable: true
        )
        {
            FlushesInGroups = true,
            ReplicationFactor = nodes,
        };
        var table = events with { Name = "table", IsCompacted = true, SegmentBytes = random.Next(2_000, 8_000) };
        var cluster = new ClusterPlan(
            [.. Enumerable.Repeat(ClusterNodes.BothRoles, nodes)],
            [table, events],
            FlushesAll: true,
            FaultCount: random.Next(2, 5),
            Overlaps: false,
            0,
            0,
            0,
            0,
            Churns: false,
            FetchSessions: 1_000
        )
        {
            FlushesInGroups = true,
            Faults = nodes == 1 ? OfOneNode : OfCluster,
            MoreSettings =
            [
                ("log.cleaner.backoff.ms", "300"),
                ("log.cleaner.min.cleanable.ratio", "0.1"),
                ("log.cleaner.min.compaction.lag.ms", $"{lagMs}"),
                ("log.cleaner.delete.retention.ms", $"{retentionMs}"),
            ],
        };
        return new DurabilityPlan(cluster, lagMs, retentionMs, HasSlowFlushes: nodes == 1 && random.Next(2) == 0);
    }
}
