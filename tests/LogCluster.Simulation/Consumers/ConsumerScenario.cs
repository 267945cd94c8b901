using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;
using LogCluster.Simulation.Scenarios;
using LogCluster.Simulation.Transactions;

namespace LogCluster.Simulation.Consumers;

/// <summary>
/// Runs a consumer group (KIP-848) of up to 100 members on one node or three, under faults. In half of the seeds some members are classic
/// ones, so the group migrates both ways. After the repair, and after each further change, the group must become balanced in time. A third
/// of the seeds hold it meanwhile.
/// </summary>
public static class ConsumerScenario
{
    /// <summary>Every seed that is a multiple of this has 100 members.</summary>
    public const int LargeGroupSeed = 20;

    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan ConvergenceMax = TimeSpan.FromSeconds(90);

    /// <param name="bug">A name from <see cref="InjectedMemberBugs"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false) =>
        Run(seed, bug, keepTrace, hasGateways: false);

    internal static SimulationResult Run(int seed, string? bug, bool keepTrace, bool hasGateways)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var (history, ledger) = (new ClusterHistory(world), new OwnershipLedger(world));
        var memberCount = seed % LargeGroupSeed == 0 ? 100 : world.Random.Next(3, 7);
        var cluster = new SimulatedCluster(world, history, PlanOf(world.Random, memberCount, hasGateways), InjectedMemberBugs.Find(bug));
        var workload = new ClusterWorkload(cluster, new Workload(world, history, cluster.Addresses));
        var violation = SimulationResult.ViolationOf(seed, () => Run(workload, ledger, memberCount));
        return new(seed, violation, world.TraceHash, world.EventCount, ledger.CommitCount, ledger.AssignmentCount, world.TraceLines);
    }

    /// <summary>The nodes and faults of the scenario with transactions: no fault excuses a loss, and the log may be compacted.</summary>
    private static ClusterPlan PlanOf(Random random, int memberCount, bool hasGateways)
    {
        var plan = hasGateways ? TransactionPlan.Of(random, nodes: 3).Cluster.WithGateways() : TransactionPlan.Of(random).Cluster;
        return plan with
        {
            Topics = [plan.Topics[0] with { Name = ClusterPlan.GroupTopic, PartitionCount = memberCount + random.Next(-1, 8) }],
            FaultCount = random.Next(2, 6),
            MoreSettings =
            [
                .. plan.MoreSettings,
                ("group.consumer.min.session.timeout.ms", $"{SimulatedConsumer.TimeoutMs}"),
                ("group.consumer.session.timeout.ms", $"{SimulatedConsumer.TimeoutMs}"),
            ],
        };
    }

    private static void Run(ClusterWorkload workload, OwnershipLedger ledger, int memberCount)
    {
        var (world, random) = (workload.World, workload.World.Random);
        var nemesis = new ClusterNemesis(world, workload.Cluster, workload.Cluster.Plan);
        world.RunUntil(nemesis.StartAll(), WorkMax, "the first start");
        var admin = new ClusterAdmin(workload, "admin");
        List<Task> runs = [admin.Start()];
        while (!admin.HasCreated)
            world.RunFor(TimeSpan.FromMilliseconds(100));

        var classicPercent = random.Next(2) * 70;
        var members = Enumerable
            .Range(0, memberCount)
            .Select(id => Start(id, classicPercent == 0 && id % 3 == 0 ? $"instance-{id}" : null))
            .ToList();
        var twin = Start(memberCount, classicPercent == 0 ? "instance-0" : null);
        world.RunFor(TimeSpan.FromSeconds(5));
        var holds = world.Seed % 3 == 0 ? new Holder(workload, ["true", "false", "true"]).Start() : null;
        world.RunUntil(nemesis.Start(), WorkMax, "the work");
        world.RunUntil(nemesis.Repair(), WorkMax, "the repair");
        (workload.Common.IsEnding, twin.Leaves) = (true, true);
        if (holds is not null)
        {
            world.RunUntil(holds, WorkMax, "the hold");
            Converge(isHeld: true);
            world.RunUntil(new Holder(workload, ["false"]).Start(), WorkMax, "the release");
        }

        Converge();

        members[random.Next(memberCount)].Leaves = random.Next(2) == 0;
        if (random.Next(2) == 0)
            world.RunUntil(nemesis.Inject(ClusterFault.KillAll), WorkMax, "the last fault");
        world.RunUntil(nemesis.Repair(), WorkMax, "the second repair");
        Converge();
        if (classicPercent == 0 && random.Next(2) == 0)
            world.RunUntil(new PartitionAdder(workload).Start(), WorkMax, "a new partition");
        else
            members.Add(Start(memberCount + 1, null));
        Converge();

        SimulatedConsumer Start(int id, string? instanceId)
        {
            var member = new SimulatedConsumer(workload, ledger, $"member-{id}", instanceId, classicPercent);
            runs.Add(member.Start());
            return member;
        }

        void Converge(bool isHeld = false)
        {
            var owned = members.Where(member => member.Leaves is null).Select(member => member.Settled);
            var deadline = world.Now + ConvergenceMax;
            while (!IsBalanced([.. owned], isHeld ? 0 : PartitionCountOf(workload.Cluster)))
            {
                if (runs.Find(run => run.IsFaulted) is { Exception: { } failure })
                    throw failure;
                if (world.Now > deadline)
                    throw world.Fail(
                        "the group is not balanced: " + string.Join("; ", owned.Select(set => set is null ? "?" : string.Join(' ', set)))
                    );
                world.RunFor(TimeSpan.FromMilliseconds(200));
            }
        }
    }

    private static int PartitionCountOf(SimulatedCluster cluster) => cluster.Truth.Newest.Topics[ClusterPlan.GroupTopic].Partitions.Count;

    private static bool IsBalanced(List<IReadOnlySet<int>?> owned, int partitionCount) =>
        !owned.Contains(null)
        && owned.Max(set => set!.Count) - owned.Min(set => set!.Count) <= 1
        && owned.SelectMany(set => set!).Order().SequenceEqual(Enumerable.Range(0, partitionCount));

    private sealed class Holder(ClusterWorkload workload, string[] values) : RetryingClient(workload, $"holder-{values[^1]}")
    {
        protected override async Task RunAsync()
        {
            foreach (var value in values)
            {
                await Delay(Random.Next(8_000));
                await ConfigureAsync(ConfigResource.GroupType, SimulatedConsumer.GroupId, ("consumption.held", value));
            }
        }
    }

    private sealed class PartitionAdder(ClusterWorkload workload) : CoordinatorClient(workload, "partition-adder")
    {
        protected override async Task RunAsync()
        {
            var count = PartitionCountOf(Cluster) + 1;
            var request = new CreatePartitionsRequest
            {
                TimeoutMs = 3_000,
                Topics =
                [
                    new()
                    {
                        Name = ClusterPlan.GroupTopic,
                        Count = count,
                        Assignments = null,
                    },
                ],
            };
            while (PartitionCountOf(Cluster) < count)
            {
                await AskAsync(GroupType, Name, request, version: 3);
                await Delay(200);
            }
        }
    }
}
