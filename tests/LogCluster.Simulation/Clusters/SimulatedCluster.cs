using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>The nodes of a scenario, with the checkers that compare their metadata.</summary>
internal sealed class SimulatedCluster
{
    private const string OffsetsTopic = "__consumer_offsets";

    private readonly SortedDictionary<int, SimulatedBroker> _nodes = [];

    public SimulatedCluster(SimulatedWorld world, ClusterHistory history, ClusterPlan plan, ClusterBug bug)
    {
        World = world;
        Plan = plan;
        HasGateways = plan.MoreSettings.Contains(ClusterNodes.WithGateway[0]);
        Truth = new ClusterTruth(world) { ElectsUnclean = topic => plan.Topics.Any(one => one.Name == topic && one.ElectsUnclean) };
        Losses = new LossAccount(history, Truth, id => _nodes[id].Machine.Disk);
        MinInSync = new MinInSyncLedger(world, Truth);
        Truth.Changed = image =>
        {
            Losses.OnImage(image);
            MinInSync.OnImage(image);
        };
        Truth.ElectedUnclean = Losses.OnUncleanElection;
        var voters = ClusterNodes.Voters(plan.Roles, plan.Site);
        for (var id = 1; id <= plan.Roles.Count; id++)
            _nodes[id] = Make(id, voters, bug);
    }

    public SimulatedWorld World { get; }

    public ClusterPlan Plan { get; }

    public bool HasGateways { get; }

    public ClusterTruth Truth { get; }

    public LossAccount Losses { get; }

    public MinInSyncLedger MinInSync { get; }

    public IReadOnlyCollection<int> Ids => _nodes.Keys;

    public SimulatedBroker this[int id] => _nodes[id];

    public string NameOf(int id) => ClusterNodes.NameOf(id, Plan.Site);

    public PeerAddress AddressOf(int id) => new(NameOf(id), ClusterNodes.BrokerPort);

    public IReadOnlyList<PeerAddress> Addresses => [.. Ids.Select(AddressOf)];

    private SimulatedBroker Make(int id, string voters, ClusterBug bug)
    {
        var config = ClusterNodes.Config(
            id,
            Plan.Roles[id - 1],
            voters,
            [.. SimulatedBroker.ShortIntervals, .. Plan.Settings, .. bug.Settings],
            Plan.Site
        );
        var probe = bug.Probe(id);
        return new SimulatedBroker(World, NameOf(id), config, bug.OnDisk?.Invoke())
        {
            Probe = probe with
            {
                Published = image => Truth.OnImage(id, image),
                Coordinated = image =>
                {
                    Truth.OnApplied(id, image);
                    return probe.Coordinated(image);
                },
            },
            InterruptsChanges = Plan.InterruptsChanges,
            Ended = (powerLoss, isOrderly) => OnEnded(id, powerLoss && !isOrderly),
        };
    }

    private void OnEnded(int id, bool losesUnflushed)
    {
        Truth.OnEnded(id);
        if (losesUnflushed)
            Losses.OnMachineLost(id, isDamaged: false);
    }

    /// <summary>Adds a setting to the configuration file of a node.</summary>
    public void Configure(int id, (string Key, string Value) setting) =>
        this[id].Config = NodeConfig.Of([.. this[id].Config.Given.Select(given => (given.Key, given.Value!)), setting]) with
        {
            HostName = this[id].Config.HostName,
        };

    /// <summary>The leader of the partition in the newest metadata; -1 without one.</summary>
    public int LeaderOf(Uuid topic, int partition) => Truth.Find(topic, partition)?.Leader.Value ?? -1;

    /// <summary>Returns the unfenced broker with the lowest id, which coordinates backups and the standby.</summary>
    public int FindFirstBroker() => Truth.Newest.Brokers.Values.FirstOrDefault(broker => !broker.IsFenced)?.Id.Value ?? 1;

    /// <summary>A node that leads some partition; any node if there is none.</summary>
    public int AnyLeader(Random random)
    {
        var leaders = Truth
            .Newest.Topics.Values.SelectMany(topic => topic.Partitions.Values)
            .Select(partition => partition.Leader.Value)
            .Where(id => id > 0)
            .Distinct()
            .Order()
            .ToList();
        return leaders.Count > 0 ? leaders[random.Next(leaders.Count)] : random.Next(1, Ids.Count + 1);
    }

    /// <summary>
    /// All replicas of a partition, if the active controller and a majority of the voters are not among them; null if there is no such
    /// partition.
    /// </summary>
    public IReadOnlyCollection<int>? FindReplicasWithoutQuorum()
    {
        var voters = Ids.Where(id => Plan.Roles[id - 1] == ClusterNodes.BothRoles).ToList();
        return Truth
            .Newest.Topics.Values.SelectMany(topic => topic.Partitions.Values)
            .Select(partition => partition.Replicas.Select(replica => replica.Value).ToList())
            .FirstOrDefault(replicas =>
                !replicas.Contains(ActiveController ?? 0) && replicas.Count(voters.Contains) <= (voters.Count - 1) / 2
            );
    }

    /// <summary>The coordinator of the groups, as far as a node knows; -1 if it knows none.</summary>
    public int CoordinatorSeenBy(int id) => Truth.SeenBy(id)?.FindTopic(OffsetsTopic)?.Partitions.GetValueOrDefault(0)?.Leader.Value ?? -1;

    /// <summary>True for a broker that is not the coordinator of the groups in the newest metadata.</summary>
    public bool IsOutdatedCoordinator(PeerAddress broker)
    {
        var topic = Truth.Newest.FindTopic(OffsetsTopic);
        return topic is null || AddressOf(topic.Partitions[0].Leader.Value) != broker;
    }

    /// <summary>
    /// The leader epoch since which the broker knows that it is not the coordinator of the groups; -1 if it believes that it is, or knows
    /// nothing.
    /// </summary>
    public int CoordinatorReplacedSince(PeerAddress broker)
    {
        var id = Ids.First(id => AddressOf(id) == broker);
        return
            Truth.SeenBy(id)?.FindTopic(OffsetsTopic) is { } topic && topic.Partitions[0] is var partition && partition.Leader.Value != id
            ? partition.LeaderEpoch.Value
            : -1;
    }

    /// <summary>The node that believes that it is the active controller, if there is one.</summary>
    public int? ActiveController =>
        _nodes.Where(node => node.Value.IsUp && node.Value.IsActiveController).Select(node => (int?)node.Key).FirstOrDefault();

    /// <summary>Runs the world until there is no problem any more. One that outlasts the limit is a violation.</summary>
    public void WaitUntilNo(Func<string?> findProblem, TimeSpan limit)
    {
        var deadline = World.Now + limit;
        while (findProblem() is { } why)
        {
            if (World.Now > deadline)
                throw World.Fail($"{limit.TotalSeconds} virtual seconds after the repair, {why}");
            World.RunFor(TimeSpan.FromMilliseconds(200));
        }
    }

    /// <summary>Describes a partition with fewer replicas than planned, or else than the default; null if there is none.</summary>
    public string? FindMissingReplica() =>
        (
            from topic in Truth.Newest.Topics.Values
            let planned = Plan.Topics.FirstOrDefault(plan => plan.Name == topic.Name)?.ReplicationFactor
            let wanted = planned ?? ClusterPlan.DefaultReplicationFactor
            from partition in topic.Partitions
            where partition.Value.Replicas.Length < wanted
            select $"{topic.Name}-{partition.Key} has {partition.Value.Replicas.Length} of {wanted} replicas"
        ).FirstOrDefault();

    /// <summary>The first problem that keeps the cluster from being healthy; null if there is none.</summary>
    public string? FindProblem()
    {
        var image = Truth.Newest;
        foreach (var (id, node) in _nodes)
        {
            if (!node.IsUp)
                return $"node {id} is down";
            if (!image.Brokers.TryGetValue(new NodeId(id), out var broker) || !broker.IsActive)
                return $"broker {id} is not active";
            if (Truth.SeenBy(id)?.NextOffset != image.NextOffset)
                return $"node {id} has metadata up to {Truth.SeenBy(id)?.NextOffset} of {image.NextOffset}";
        }

        foreach (var topic in image.Topics.Values)
        {
            foreach (var (index, partition) in topic.Partitions)
            {
                if (partition.Leader == NodeId.None || partition.InSyncReplicas.Length < partition.Replicas.Length || partition.IsMoving)
                    return $"{topic.Name}-{index} has leader {partition.Leader}, "
                        + $"in sync {string.Join(' ', partition.InSyncReplicas)} of {string.Join(' ', partition.Replicas)}";
            }
        }

        return null;
    }
}
