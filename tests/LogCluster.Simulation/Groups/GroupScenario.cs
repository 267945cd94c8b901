using LogCluster.Networking;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Groups;

/// <summary>
/// Runs groups of consumers on one node, while the nemesis kills, stops and pauses it. An admin deletes and creates topics, and a client
/// outside the groups tries to change them. After the repair each group must become stable in time: all members in one generation, and one
/// owner for each partition.
/// </summary>
public static class GroupScenario
{
    private static readonly TimeSpan WorkMax = TimeSpan.FromMinutes(4);

    /// <summary>
    /// Time for sessions to expire, for a rebalance that waits for lost members, and for another one with the new members.
    /// </summary>
    private static readonly TimeSpan ConvergenceMax = TimeSpan.FromSeconds(60);

    private static readonly TimeSpan StartMax = TimeSpan.FromSeconds(45);

    /// <summary>The retention of committed offsets. It is longer than all clock jumps of a run together.</summary>
    private static readonly TimeSpan Retention = TimeSpan.FromMinutes(60);
    private static readonly TimeSpan RetentionCheck = TimeSpan.FromSeconds(10);

    /// <summary>In one of so many seeds, the clock runs on at the end, until offsets expire.</summary>
    private const int ExpiryOdds = 3;

    /// <param name="bug">A name from <see cref="GroupBugList"/>; null injects no bug.</param>
    public static SimulationResult Run(int seed, string? bug = null, bool keepTrace = false)
    {
        var world = new SimulatedWorld(seed) { KeepTrace = keepTrace, ChecksReloads = bug is null };
        var history = new ClusterHistory(world);
        var groups = new List<GroupHistory>();
        var violation = SimulationResult.ViolationOf(seed, () => Run(world, history, groups, GroupBugList.Find(bug)));
        return new SimulationResult(
            seed,
            violation,
            world.TraceHash,
            world.EventCount,
            groups.Sum(group => group.AcknowledgedCommits),
            groups.Sum(group => group.AssignmentCount),
            world.TraceLines
        );
    }

    private static void Run(SimulatedWorld world, ClusterHistory history, List<GroupHistory> groups, GroupBug? bug)
    {
        var plan = GroupPlan.Of(world.Random, mayLosePower: bug is null);
        (string, string)[] flush = plan.FlushesCommits ? [] : [("log.flush.policy", "async")];
        var broker = SimulatedBroker.Standalone(
            world,
            history,
            bug?.OnDisk?.Invoke(),
            bug?.Probe,
            [
                .. flush,
                ("offsets.topic.num.partitions", "3"),
                ("offsets.retention.minutes", $"{(int)Retention.TotalMinutes}"),
                ("logcluster.clock.trusted", "true"),
                ("offsets.retention.check.interval.ms", $"{(int)RetentionCheck.TotalMilliseconds}"),
            ]
        );
        var workload = new Workload(world, history, [new PeerAddress(broker.Machine.Name, SimulatedBroker.Port)]);
        var nemesis = new Nemesis(world, broker, workload, plan.Broker);
        world.RunUntil(nemesis.StartBroker(), StartMax, "the first start");

        var admin = new AdminClient(workload, "admin", plan.Broker).Start();
        world.RunFor(TimeSpan.FromSeconds(1));
        var members = new List<(GroupHistory Group, GroupMember Member, Task Run)>();
        for (var i = 0; i < plan.Members.Count; i++)
        {
            var group = new GroupHistory($"group-{i}", plan.Broker.Topics[0].PartitionCount, history, plan.FlushesCommits);
            groups.Add(group);
            for (var m = 0; m < plan.Members[i]; m++)
            {
                var member = new GroupMember(workload, $"member-{i}-{m}", group, world.Random.Next(3) == 0 ? $"instance-{m}" : null);
                members.Add((group, member, member.Start()));
            }
        }

        var emptyGroup = new GroupHistory("passer-by", 1, history, plan.FlushesCommits);
        var outsider = new GroupOutsider(workload, "meddler", groups, emptyGroup).Start();
        world.RunUntil(nemesis.Start(), WorkMax, "the work");
        workload.IsEnding = true;
        world.Trace("all faults are repaired");
        world.RunUntil(admin, StartMax, "the admin after the repair");
        world.RunUntil(outsider, StartMax, "the outside client after the repair");
        CrashSome(world, members);
        if (world.Random.Next(2) == 0)
            world.RunUntil(nemesis.Inject(FaultKind.ProcessKill), StartMax, "a restart");
        Converge(world, members);
        if (world.Random.Next(ExpiryOdds) == 0)
            ExpireOffsets(world, workload, broker, emptyGroup);
        foreach (var (_, member, _) in members)
            member.MayStop = true;
        foreach (var (_, _, run) in members)
            world.RunUntil(run, StartMax, "a member after the repair");
    }

    /// <summary>Some members of each group crash permanently, so their sessions must expire.</summary>
    private static void CrashSome(SimulatedWorld world, List<(GroupHistory Group, GroupMember Member, Task Run)> members)
    {
        foreach (
            var group in members.GroupBy(member => member.Group).Where(group => group.Count() > 1 && world.Random.Next(2) == 0).ToList()
        )
        {
            foreach (var gone in group.Take(world.Random.Next(1, (group.Count() / 2) + 1)))
            {
                gone.Member.MayStop = true;
                world.RunUntil(gone.Run, StartMax, "a member that crashes for good");
                members.Remove(gone);
            }
        }
    }

    /// <summary>
    /// Moves the clock, first to a time before the retention of offsets ends, then beyond it. Offsets of groups with members stay, and
    /// those of empty groups expire.
    /// </summary>
    private static void ExpireOffsets(SimulatedWorld world, Workload workload, SimulatedBroker broker, GroupHistory emptyGroup)
    {
        broker.Machine.ClockSkew = Nemesis.ClockSkewMax + TimeSpan.FromMinutes(5);
        world.RunFor(2 * RetentionCheck);
        world.RunUntil(
            new OffsetsWatcher(workload, "before-the-retention", emptyGroup, untilGone: false).Start(),
            StartMax,
            "reading committed offsets"
        );
        broker.Machine.ClockSkew = Nemesis.ClockSkewMax + (2 * Retention);
        emptyGroup.OnDeleted();
        world.RunFor(2 * RetentionCheck);
        world.RunUntil(
            new OffsetsWatcher(workload, "after-the-retention", emptyGroup, untilGone: true).Start(),
            StartMax,
            "the expiry of offsets of empty groups"
        );
    }

    internal static void Converge(SimulatedWorld world, List<(GroupHistory Group, GroupMember Member, Task Run)> members)
    {
        var deadline = world.Now + ConvergenceMax;
        while (!members.GroupBy(member => member.Group).All(group => HasConverged(group.Key, [.. group.Select(member => member.Member)])))
        {
            if (members.Find(member => member.Run.IsFaulted).Run is { } failed)
                failed.GetAwaiter().GetResult();
            if (world.Now > deadline)
                throw world.Fail(
                    "the groups did not become stable: "
                        + string.Join(
                            "; ",
                            members.Select(member =>
                                $"{member.Group.Name} {member.Member.Membership?.Generation} "
                                + $"[{string.Join(' ', member.Member.Membership?.Owned ?? [])}]"
                            )
                        )
                );
            world.RunFor(TimeSpan.FromMilliseconds(200));
        }
    }

    private static bool HasConverged(GroupHistory group, IReadOnlyList<GroupMember> members) =>
        members.All(member => member.Membership is not null)
        && members.Select(member => member.Membership!.Value.Generation).Distinct().Count() == 1
        && members.SelectMany(member => member.Membership!.Value.Owned).Order().SequenceEqual(Enumerable.Range(0, group.PartitionCount));
}

/// <summary>The settings of a scenario with groups, which follow from the seed.</summary>
/// <param name="Broker">The topics and faults, as in a scenario without groups.</param>
/// <param name="FlushesCommits">
/// True if the coordinator flushes each commit before it responds. Then not even a power loss loses commits.
/// </param>
/// <param name="Members">The number of members of each group.</param>
internal sealed record GroupPlan(ScenarioPlan Broker, bool FlushesCommits, IReadOnlyList<int> Members)
{
    public const string Topic = "work";

    /// <summary>One of so many seeds has a large group.</summary>
    private const int LargeGroupOdds = 12;

    public static GroupPlan Of(Random random, bool mayLosePower)
    {
        var work = new TopicPlan(
            Topic,
            random.Next(2, 13),
            null,
            HasLogAppendTime: false,
            null,
            SegmentBytes: 16_000,
            IndexIntervalBytes: 400,
            null,
            IsStable: true
        );
        var churned = work with { Name = "passing", PartitionCount = 2, IsStable = false };
        var broker = new ScenarioPlan([work, churned], 0, 0, 0, ChurnsTopics: true, random.Next(1, 6), InjectsDiskErrors: false);
        IReadOnlyList<int> members =
            random.Next(LargeGroupOdds) == 0 ? [100] : [.. Enumerable.Range(0, random.Next(1, 4)).Select(_ => random.Next(1, 7))];
        return new GroupPlan(broker, FlushesCommits: !mayLosePower || random.Next(2) == 0, members);
    }
}
