using LogCluster.Simulation.Buckets;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Groups;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Runs three or five real nodes with producers, readers, a group and an admin, while <see cref="ClusterNemesis"/> injects faults. After
/// the repair the cluster must be healthy, and every client finished, within a virtual time limit. Then an auditor reads every replica.
/// </summary>
public static class ClusterScenario
{
    private static readonly TimeSpan StartMax = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(20);

    /// <summary>
    /// Time after the repair, for expired sessions, elections, timeouts of hanging connections, and followers that catch up. It is far more
    /// than each of them needs.
    /// </summary>
    private static readonly TimeSpan ProgressMax = TimeSpan.FromSeconds(90);

    private static readonly ClusterFault[] LastFaults =
    [
        ClusterFault.KillAll,
        ClusterFault.PowerLossOfAll,
        ClusterFault.RollingRestart,
        ClusterFault.KillMinority,
    ];

    /// <param name="bug">A name from <see cref="ClusterBugList"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, ClusterBugList.Find(bug).Plan, bug, keepTrace);

    /// <summary>Runs a seed like one with this bug, but without it. If that fails too, the seed has caught something else.</summary>
    public static SimulationResult RunWithout(int seed, string bug) =>
        Run(seed, ClusterBugList.Find(bug).Plan, ClusterBug.None, keepTrace: false);

    /// <summary>Runs a cluster in which only the journals keep records from being lost with the power.</summary>
    public static SimulationResult RunWithJournal(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, ClusterPlan.WithJournal, bug, keepTrace);

    /// <summary>Runs a cluster whose partitions come, go and move all the time.</summary>
    public static SimulationResult RunWithReassignments(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, ClusterPlan.WithReassignments, bug, keepTrace);

    /// <summary>Runs a cluster in which many partitions have no leader while a broker is away.</summary>
    public static SimulationResult RunUnreplicated(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, ClusterPlan.Unreplicated, bug, keepTrace);

    /// <summary>Runs a cluster that starts with one node, and only has the default replication settings.</summary>
    public static SimulationResult RunExpanding(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, ClusterPlan.Expanding, bug, keepTrace);

    private static SimulationResult Run(int seed, Func<Random, ClusterPlan> plan, string? bug, bool keepTrace) =>
        Run(seed, plan, ClusterBugList.Find(bug), keepTrace);

    internal static SimulationResult Run(int seed, Func<Random, ClusterPlan> plan, ClusterBug bug, bool keepTrace)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = ReferenceEquals(bug, ClusterBug.None) };
        var history = new ClusterHistory(world);
        var cluster = new SimulatedCluster(world, history, plan(world.Random), bug);
        var workload = new ClusterWorkload(
            cluster,
            new Workload(world, history, cluster.Addresses)
            {
                IsNodeStopping = true,
                MayBeOutdated = cluster.IsOutdatedCoordinator,
                ReplacedSince = cluster.CoordinatorReplacedSince,
            }
        );
        var violation = SimulationResult.ViolationOf(seed, () => Run(workload));
        return new SimulationResult(
            seed,
            violation,
            world.TraceHash,
            world.EventCount,
            history.AcknowledgedRecords,
            history.RecordsRead,
            world.TraceLines
        )
        {
            SingleCopyRecords = workload.SingleCopies.AcknowledgedRecords,
            SingleCopyRecordsLost = workload.SingleCopies.LostRecords,
            LegalLosses = cluster.Losses.Count,
        };
    }

    private static void Run(ClusterWorkload workload)
    {
        var (world, cluster, plan) = (workload.World, workload.Cluster, workload.Cluster.Plan);
        world.Trace($"plan: {plan} with {string.Join(", ", plan.Roles)}");
        var nemesis = new ClusterNemesis(world, cluster, plan);
        var expansion = plan.Expands ? new ClusterExpansion(cluster) : null;
        if (expansion is null)
            world.RunUntil(nemesis.StartAll(), StartMax, "the first start");
        expansion?.StartFirstNode();
        var admin = new ClusterAdmin(workload, "admin");
        List<Task> clients = [admin.Start()];
        while (!admin.HasCreated)
            world.RunFor(TimeSpan.FromMilliseconds(100));
        clients.AddRange(StartClients(workload));
        var members = StartMembers(workload);
        expansion?.AddBrokers();
        world.RunUntil(nemesis.Start(), WorkMax, "the work");

        world.Trace("repairing all faults");
        world.RunUntil(nemesis.Repair(), ProgressMax, "the repair");
        workload.Common.IsEnding = true;
        foreach (var client in clients)
            world.RunUntil(client, ProgressMax, "a client after the repair");
        EndMembers(world, members);
        cluster.WaitUntilNo(() => cluster.FindProblem() ?? cluster.FindMissingReplica(), ProgressMax);
        cluster.MinInSync.Check();
        expansion?.RaiseMinimumDuringOutage();
        BucketAudit.Run(cluster);
        Audit(workload, 0);
        // Sometimes another fault follows, and the nodes must still have everything.
        if (world.Random.Next(3) != 0)
            return;
        world.RunUntil(nemesis.Inject(LastFaults[world.Random.Next(LastFaults.Length)]), WorkMax, "the last fault");
        world.RunUntil(nemesis.Repair(), ProgressMax, "the second repair");
        cluster.WaitUntilNo(cluster.FindProblem, ProgressMax);
        Audit(workload, 1);
    }

    private static IEnumerable<Task> StartClients(ClusterWorkload workload)
    {
        var plan = workload.Cluster.Plan;
        for (var i = 0; i < plan.IdempotentProducers; i++)
            yield return new ClusterProducer(workload, $"idempotent-{i}", isIdempotent: true, acks: -1).Start();
        for (var i = 0; i < plan.PlainProducers; i++)
            yield return new ClusterProducer(workload, $"plain-{i}", isIdempotent: false, acks: (short)(i == 0 ? 1 : -1)).Start();
        for (var i = 0; i < plan.Readers; i++)
            yield return new ClusterReader(workload, $"reader-{i}").Start();
        if (plan.Topics.Any(topic => topic.ReplicationFactor > 1))
            yield return new LateFollower(workload, "late-follower").Start();
    }

    private static List<(GroupHistory Group, GroupMember Member, Task Run)> StartMembers(ClusterWorkload workload)
    {
        var members = new List<(GroupHistory Group, GroupMember Member, Task Run)>();
        var (plan, random) = (workload.Cluster.Plan, workload.World.Random);
        if (plan.Members == 0)
            return members;
        var partitionCount = plan.Topics.First(topic => topic.Name == ClusterPlan.GroupTopic).PartitionCount;
        var group = new GroupHistory("group", partitionCount, workload.History, commitsAreDurable: false);
        for (var i = 0; i < plan.Members; i++)
        {
            var member = new GroupMember(workload.Common, $"member-{i}", group, random.Next(3) == 0 ? $"instance-{i}" : null);
            members.Add((group, member, member.Start()));
        }

        return members;
    }

    private static void EndMembers(SimulatedWorld world, List<(GroupHistory Group, GroupMember Member, Task Run)> members)
    {
        GroupScenario.Converge(world, members);
        foreach (var (_, member, _) in members)
            member.MayStop = true;
        foreach (var (_, _, run) in members)
            world.RunUntil(run, ProgressMax, "a member after the repair");
    }

    private static void Audit(ClusterWorkload workload, int round) =>
        workload.World.RunUntil(new ClusterAuditor(workload, $"auditor-{round}").Start(), ProgressMax, "reading everything");
}
