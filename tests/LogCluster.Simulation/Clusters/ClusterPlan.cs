using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>The settings of a cluster scenario, which follow from the seed.</summary>
/// <param name="Roles">process.roles of node 1, 2, ...</param>
/// <param name="FlushesAll">
/// True if a record is durable on a node before the node counts it. Then not even a power loss of all nodes loses records.
/// </param>
/// <param name="Overlaps">True if faults may overlap.</param>
internal sealed record ClusterPlan(
    IReadOnlyList<string> Roles,
    IReadOnlyList<TopicPlan> Topics,
    bool FlushesAll,
    int FaultCount,
    bool Overlaps,
    int IdempotentProducers,
    int PlainProducers,
    int Readers,
    int Members,
    bool Churns,
    int FetchSessions
)
{
    /// <summary>The group commits offsets of this topic.</summary>
    public const string GroupTopic = Groups.GroupPlan.Topic;

    /// <summary>A topic with this replication factor is created without one, so that it gets the default.</summary>
    public const int DefaultReplicationFactor = 3;

    /// <summary>True if the cluster starts with one node; see <see cref="ClusterExpansion"/>.</summary>
    public bool Expands { get; init; }

    /// <summary>The prefix of the host names and the cluster id, which distinguishes a second cluster in the same world.</summary>
    public string Site { get; init; } = "";

    /// <summary>True if the nodes have the default flush policy, group; otherwise they have async.</summary>
    public bool FlushesInGroups { get; init; }

    /// <summary>The faults that may happen. The last ones need a special cluster.</summary>
    public IReadOnlyList<ClusterFault> Faults { get; init; } =
    [.. Enum.GetValues<ClusterFault>().Where(fault => fault <= ClusterFault.NewDiskAfterDeathOfAll)];

    /// <summary>The longest pause between two changes of topics.</summary>
    public int AdminPauseMsMax { get; init; } = 2_000;

    /// <summary>See <see cref="SimulatedBroker.InterruptsChanges"/>.</summary>
    public bool InterruptsChanges { get; init; }

    /// <summary>One of so many calls of the bucket goes wrong, also between the faults; 0 for none.</summary>
    public int BucketFaultOdds { get; init; }

    /// <summary>Settings that only this scenario has.</summary>
    public IReadOnlyList<(string Key, string Value)> MoreSettings { get; init; } = [];

    /// <summary>Short times, because nothing else happens while they pass.</summary>
    public IReadOnlyList<(string Key, string Value)> Settings =>
        [
            ("auto.create.topics.enable", "false"),
            ("logcluster.scrub.interval.ms", "1000"),
            ("replica.lag.time.max.ms", "4000"),
            ("broker.session.timeout.ms", "3000"),
            ("broker.heartbeat.interval.ms", "500"),
            ("initial.broker.registration.timeout.ms", "600000"),
            ("offsets.topic.num.partitions", "1"),
            ("transaction.state.log.num.partitions", "2"),
            ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000"),
            .. FlushSettings,
            ("max.incremental.fetch.session.cache.slots", $"{FetchSessions}"),
            .. MoreSettings,
        ];

    private IReadOnlyList<(string Key, string Value)> FlushSettings =>
        FlushesInGroups ? [] : [("log.flush.policy", "async"), ("log.flush.interval.messages", FlushesAll ? "1" : $"{long.MaxValue}")];

    /// <summary>A cluster with the default flush policy. Most of its faults take what is not durable.</summary>
    public static ClusterPlan WithJournal(Random random) =>
        Of(random, inGroups: true) with
        {
            Faults =
            [
                ClusterFault.PowerLossOfAll,
                ClusterFault.PowerLossOfAll,
                ClusterFault.PowerLossOfAll,
                ClusterFault.PowerLossOfMinority,
                ClusterFault.PowerLossOfOne,
                ClusterFault.SilentPowerLoss,
                ClusterFault.CrashWhileWriting,
                ClusterFault.CrashWhileWriting,
                ClusterFault.DeathOfTheLastInSync,
                ClusterFault.KillAll,
                ClusterFault.KillLeader,
                ClusterFault.PauseLeader,
                ClusterFault.LeaderToFollowersCut,
                ClusterFault.CleanRestart,
                ClusterFault.WriteError,
                ClusterFault.FlushError,
                ClusterFault.DiskFull,
                ClusterFault.NoRoomForPartitions,
            ],
        };

    /// <summary>
    /// A cluster whose partitions come, go and move all the time, while log directories fail and brokers die. Two brokers are not
    /// controllers, so all replicas of a partition may die while the controllers live.
    /// </summary>
    public static ClusterPlan WithReassignments(Random random) =>
        Of(random) with
        {
            Roles =
            [
                ClusterNodes.BothRoles,
                ClusterNodes.BothRoles,
                ClusterNodes.BothRoles,
                ClusterNodes.BrokerRole,
                ClusterNodes.BrokerRole,
            ],
            Churns = true,
            AdminPauseMsMax = 100,
            InterruptsChanges = true,
            Faults =
            [
                ClusterFault.NewDiskAfterDeathOfReplicas,
                ClusterFault.NewDiskAfterDeathOfReplicas,
                ClusterFault.BrokenDirectory,
                ClusterFault.NoRoomForPartitions,
                ClusterFault.KillLeader,
                ClusterFault.PowerLossOfOne,
                ClusterFault.CleanRestart,
                ClusterFault.PauseLeader,
                ClusterFault.CutFromController,
            ],
            MoreSettings = [("log.dirs", $"{SimulatedBroker.DataDirectory},{SimulatedBroker.SecondDirectory}")],
        };

    /// <summary>A cluster whose partitions have two replicas, and elect the one that is out of sync when the other dies.</summary>
    public static ClusterPlan WithUncleanElections(Random random)
    {
        var plan = Under(random, [ClusterFault.UncleanElection, ClusterFault.UncleanElection, ClusterFault.KillLeader]);
        plan = plan.WithReplicas(2, minInSync: 1);
        return plan with { Topics = [.. plan.Topics.Select(topic => topic with { ElectsUnclean = true })], Members = 0 };
    }

    public static ClusterPlan Of(Random random) =>
        Of(
            random,
            inGroups: random.Next(6) switch
            {
                0 => false,
                1 or 2 => null,
                _ => true,
            }
        );

    /// <summary>A small cluster with few kinds of faults, so that a run is quick and most of the faults matter.</summary>
    public static ClusterPlan Under(Random random, IReadOnlyList<ClusterFault> faults) =>
        Of(random) with
        {
            Roles = [ClusterNodes.BothRoles, ClusterNodes.BothRoles, ClusterNodes.BothRoles],
            FaultCount = 4,
            Faults = faults,
        };

    /// <param name="inGroups">How records become durable before they count; null if they do not.</param>
    private static ClusterPlan Of(Random random, bool? inGroups)
    {
        var nodes = random.Next(3) == 0 ? 5 : 3;
        // With five nodes, some seeds have two brokers that are not controllers. Such a node may lose its whole disk.
        var controllers = nodes == 5 && random.Next(2) == 0 ? 3 : nodes;
        var members = random.Next(2) * random.Next(1, 4);
        List<TopicPlan> topics = [Topic("topic-0", random, inGroups, isStable: true)];
        if (random.Next(2) == 0)
            topics.Add(Topic("topic-1", random, inGroups, isStable: false));
        if (members > 0)
            topics.Add(Topic(GroupTopic, random, inGroups, isStable: true) with { PartitionCount = 3 });
        return new ClusterPlan(
            [.. Enumerable.Range(1, nodes).Select(id => id <= controllers ? ClusterNodes.BothRoles : ClusterNodes.BrokerRole)],
            topics,
            FlushesAll: inGroups is not null,
            FaultCount: random.Next(1, 6),
            Overlaps: random.Next(3) == 0,
            IdempotentProducers: random.Next(1, 3),
            PlainProducers: random.Next(0, 3),
            Readers: random.Next(1, 3),
            members,
            Churns: random.Next(2) == 0,
            FetchSessions: random.Next(3) == 0 ? 2 : 1_000
        )
        {
            FlushesInGroups = inGroups == true,
        };
    }

    /// <summary>Gives the nodes flush.policy=async, and the planned topics flush.policy=group.</summary>
    public ClusterPlan WithAsyncNodes() =>
        this with
        {
            FlushesAll = false,
            FlushesInGroups = false,
            Topics = [.. Topics.Select(topic => topic with { FlushesInGroups = true, FlushPolicy = "group" })],
        };

    public ClusterPlan WithGateways() => this with { MoreSettings = [.. MoreSettings, .. ClusterNodes.WithGateway] };

    public ClusterPlan WithReplicas(int count, int minInSync) =>
        this with
        {
            Topics = [.. Topics.Select(topic => topic with { ReplicationFactor = count, MinInSyncReplicas = minInSync })],
        };

    /// <summary>Each partition has one replica, so a broker that returns needs more elections than a small turn allows.</summary>
    public static ClusterPlan Unreplicated(Random random)
    {
        var plan = Under(random, [ClusterFault.CleanRestart, ClusterFault.KillOne]).WithReplicas(1, minInSync: 1);
        return plan with { Topics = [plan.Topics[0] with { PartitionCount = 18 }], FaultCount = 2, Members = 0, Churns = false };
    }

    /// <summary>A cluster that grows from one node to three, and whose brokers die while its topics gain replicas.</summary>
    public static ClusterPlan Expanding(Random random) =>
        Under(random, [ClusterFault.KillOne, ClusterFault.KillLeader, ClusterFault.CleanRestart]) with
        {
            Roles = [ClusterNodes.BothRoles, ClusterNodes.BrokerRole, ClusterNodes.BrokerRole],
            Expands = true,
            FaultCount = 2,
            Churns = false,
            MoreSettings = [("logcluster.replication.growth.bytes.per.second", "200000")],
        };

    private static TopicPlan Topic(string name, Random random, bool? inGroups, bool isStable) =>
        new(
            name,
            PartitionCount: random.Next(1, 3),
            inGroups == false ? 1 : null,
            HasLogAppendTime: random.Next(4) == 0,
            RetentionBytes: null,
            SegmentBytes: random.Next(4_000, 16_000),
            IndexIntervalBytes: random.Next(0, 800),
            Codec: null,
            isStable
        )
        {
            FlushesInGroups = inGroups == true,
            ReplicationFactor = DefaultReplicationFactor,
            MinInSyncReplicas = random.Next(5) == 0 ? 1 : null,
        };
}
