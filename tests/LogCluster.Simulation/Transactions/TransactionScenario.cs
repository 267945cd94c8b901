using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Transactions;

/// <summary>
/// Runs transactional producers and read_committed readers on one node or three, while <see cref="ClusterNemesis"/> injects faults. Nodes
/// flush by default, so no fault excuses a loss. After the repair every transaction must end in time, and an auditor compares what
/// consumers see with what the producers know.
/// </summary>
public static class TransactionScenario
{
    private static readonly TimeSpan StartMax = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(10);

    /// <summary>As for a cluster: it is far more than elections, sessions and the timeouts of transactions need.</summary>
    private static readonly TimeSpan ProgressMax = TimeSpan.FromSeconds(90);

    /// <summary>In one of so many seeds, days pass at the end.</summary>
    private const int AgingOdds = 3;

    /// <param name="bug">A name from <see cref="TransactionBugList"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, TransactionPlan.Of, TransactionBugList.Find(bug), TransactionBugList.AllowsReloads(bug), keepTrace);

    internal static SimulationResult Run(int seed, Func<Random, TransactionPlan> draw, ClusterBug bug, bool checksReloads, bool keepTrace)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = checksReloads };
        var history = new ClusterHistory(world);
        var plan = draw(world.Random);
        var cluster = new SimulatedCluster(world, history, plan.Cluster, StartingAt(plan.FirstEpoch, bug));
        var workload = new ClusterWorkload(cluster, new Workload(world, history, cluster.Addresses));
        var violation = SimulationResult.ViolationOf(seed, () => Run(workload, new TransactionLedger(history), plan));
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

    private static ClusterBug StartingAt(short epoch, ClusterBug bug) =>
        bug with
        {
            Probe = node =>
            {
                var probe = bug.Probe(node);
                return probe with { Transactions = settings => probe.Transactions(settings) with { FirstEpoch = epoch } };
            },
        };

    private static void Run(ClusterWorkload workload, TransactionLedger ledger, TransactionPlan plan)
    {
        var world = workload.World;
        world.Trace($"plan: {plan}");
        var nemesis = new ClusterNemesis(world, workload.Cluster, plan.Cluster);
        world.RunUntil(nemesis.StartAll(), StartMax, "the first start");
        var admin = new ClusterAdmin(workload, "admin");
        List<Task> clients = [admin.Start()];
        while (!admin.HasCreated)
            world.RunFor(TimeSpan.FromMilliseconds(100));
        clients.AddRange(plan.Ids.Select(id => new TransactionalApplication(workload, ledger, id).Start()));
        if (plan.HasOtherCommits)
            clients.Add(new OffsetMeddler(workload, ledger, "meddler", plan.Ids).Start());
        clients.AddRange(
            plan.Ids.SelectMany(id =>
                Enumerable.Range(0, plan.Members).Select(i => new PassingMember(workload, ledger, $"member-{id}-{i}", id).Start())
            )
        );
        for (var i = 0; i < plan.Readers; i++)
            clients.Add(new CommittedReader(workload, ledger, $"reader-{i}").Start());
        world.RunUntil(nemesis.Start(), WorkMax, "the work");

        world.Trace("repairing all faults");
        world.RunUntil(nemesis.Repair(), ProgressMax, "the repair");
        workload.Common.IsEnding = true;
        foreach (var client in clients)
            world.RunUntil(client, ProgressMax, "a client after the repair");
        Audit(0);
        BucketAudit.Run(workload.Cluster);
        // Sometimes another fault follows, and everything must be as it was.
        if (world.Random.Next(3) == 0)
        {
            world.RunUntil(nemesis.Inject(plan.LastFault), WorkMax, "the last fault");
            world.RunUntil(nemesis.Repair(), ProgressMax, "the second repair");
            Audit(1);
        }

        if (world.ChecksReloads && world.Random.Next(AgingOdds) == 0)
            Age(workload.Cluster);

        void Audit(int round) =>
            world.RunUntil(
                new TransactionAuditor(workload, ledger, $"auditor-{round}", plan.Ids).Start(),
                2 * ProgressMax,
                "reading everything"
            );
    }

    /// <summary>
    /// Days pass, in which producers, transactional ids, offsets and segments expire, and compaction removes their records.
    /// </summary>
    private static void Age(SimulatedCluster cluster)
    {
        foreach (var days in (int[])[2, 6, 2])
        {
            foreach (var id in cluster.Ids)
                cluster[id].Machine.ClockSkew += TimeSpan.FromDays(days);
            cluster.World.RunFor(TimeSpan.FromSeconds(4));
            foreach (var id in cluster.Ids)
                cluster[id].CheckReload();
        }
    }
}

/// <summary>The settings of a scenario with transactions, which follow from the seed.</summary>
/// <param name="Cluster">One node in most seeds, because that is fast.</param>
/// <param name="Ids">The transactional ids. Each producer also commits offsets for the group of that name.</param>
/// <param name="HasOtherCommits">True if the same offsets are also committed and deleted outside of transactions.</param>
/// <param name="Members">How many members join and leave each group.</param>
/// <param name="FirstEpoch">Near the last epoch in some seeds, so that producers need another id.</param>
internal sealed record TransactionPlan(
    ClusterPlan Cluster,
    IReadOnlyList<string> Ids,
    bool HasOtherCommits,
    int Members,
    int Readers,
    short FirstEpoch
)
{
    public const string Topic = "lists";

    /// <summary>The producers of one id use fewer epochs than this.</summary>
    private const int EpochsBeforeLastMax = 12;

    /// <summary>Faults that make sense for a single node. No disk loses what it has flushed.</summary>
    private static readonly ClusterFault[] OfOneNode =
    [
        ClusterFault.KillOne,
        ClusterFault.PowerLossOfOne,
        ClusterFault.SilentPowerLoss,
        ClusterFault.CrashWhileWriting,
        ClusterFault.CleanRestart,
        ClusterFault.PauseOne,
        ClusterFault.SlowDisk,
        ClusterFault.BadNetwork,
        ClusterFault.BrokenConnections,
        ClusterFault.ClockJump,
        ClusterFault.WriteError,
        ClusterFault.FlushError,
        ClusterFault.DiskFull,
        ClusterFault.NoRoomForPartitions,
    ];

    /// <summary>The fault that follows the first audit in some seeds.</summary>
    public ClusterFault LastFault { get; init; } = ClusterFault.PowerLossOfAll;

    public static TransactionPlan Of(Random random) => Of(random, nodes: random.Next(5) == 0 ? 3 : 1);

    public static TransactionPlan Of(Random random, int nodes)
    {
        var topic = new TopicPlan(
            Topic,
            PartitionCount: random.Next(2, 4),
            FlushMessages: null,
            HasLogAppendTime: false,
            RetentionBytes: null,
            SegmentBytes: random.Next(4_000, 16_000),
            IndexIntervalBytes: 400,
            Codec: null,
            IsStable: true
        )
        {
            FlushesInGroups = true,
            ReplicationFactor = nodes,
        };
        var cluster = new ClusterPlan(
            [.. Enumerable.Repeat(ClusterNodes.BothRoles, nodes)],
            [topic],
            FlushesAll: true,
            FaultCount: random.Next(1, 4),
            Overlaps: random.Next(3) == 0,
            0,
            0,
            0,
            0,
            Churns: false,
            FetchSessions: 1_000
        )
        {
            FlushesInGroups = true,
            Faults = nodes == 1 ? OfOneNode : [.. Enum.GetValues<ClusterFault>().Where(fault => fault < ClusterFault.BitFlips)],
            MoreSettings = [("offsets.retention.check.interval.ms", "500"), .. Compaction(random, nodes), .. Expiration(random)],
        };
        return new TransactionPlan(
            cluster,
            [.. Enumerable.Range(0, random.Next(1, 4)).Select(index => $"id-{index}")],
            HasOtherCommits: random.Next(2) == 0,
            Members: random.Next(3),
            Readers: random.Next(1, 3),
            FirstEpoch: random.Next(3) == 0 ? (short)(short.MaxValue - random.Next(1, EpochsBeforeLastMax)) : (short)0
        );
    }

    /// <summary>
    /// In some seeds the logs of the coordinators are compacted while transactions are open. A replica that was away must still see every
    /// tombstone.
    /// </summary>
    private static IEnumerable<(string Key, string Value)> Compaction(Random random, int nodes) =>
        random.Next(2) == 0
            ? []
            :
            [
                ("log.roll.ms", "1500"),
                ("logcluster.log.levels", "storage:debug"),
                ("log.cleaner.backoff.ms", "300"),
                ("log.cleaner.min.cleanable.ratio", "0.1"),
                ("log.cleaner.delete.retention.ms", nodes == 1 ? $"{random.Next(2_000)}" : "86400000"),
            ];

    /// <summary>In some seeds nodes soon forget producers and transactional ids that are not used.</summary>
    private static IEnumerable<(string Key, string Value)> Expiration(Random random) =>
        random.Next(3) != 0
            ? []
            :
            [
                ("producer.id.expiration.ms", "12000"),
                ("producer.id.expiration.check.interval.ms", "1000"),
                ("transactional.id.expiration.ms", "10000"),
                ("transaction.remove.expired.transaction.cleanup.interval.ms", "1000"),
            ];
}
