using LogCluster.Admin.Connections;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Outages;

/// <summary>
/// Predicts what an outage would stop, in addition to the nodes that are already down. One pass over the partitions predicts any number
/// of outages, because each partition is tried only in those that stop one of its replicas. It changes nothing. Thread-safe.
/// </summary>
public sealed class Rehearsal
{
    private readonly HashSet<NodeId> _inService;
    private readonly OutageImpact[] _currentImpacts;

    public Rehearsal(ReplicationState state)
    {
        State = state;
        _inService = [.. state.Brokers.Where(broker => broker.IsInService).Select(broker => new NodeId(broker.Id))];
        var current = new Outage(node => !_inService.Contains(node));
        _currentImpacts = [.. state.Partitions.Select(partition => current.Predict(partition).Impact)];
    }

    public ReplicationState State { get; }

    /// <summary>The number of partitions that already reject writes or have no leader.</summary>
    public int StoppedCount => _currentImpacts.Count(impact => impact != OutageImpact.None);

    /// <summary>The controllers that are no brokers. No API reports their racks, so a rack outage does not include them.</summary>
    public IEnumerable<int> DedicatedControllers => Nodes.Except(State.Brokers.Select(broker => broker.Id));

    private IEnumerable<int> Nodes => State.Brokers.Select(broker => broker.Id).Union(State.Voters.Select(voter => voter.Id.Value)).Order();

    private IEnumerable<string> Racks =>
        State
            .Brokers.Select(broker => broker.Rack)
            .Where(rack => rack.Length > 0)
            .Distinct(StringComparer.Ordinal)
            .Order(StringComparer.Ordinal);

    private IEnumerable<OutageScenario> RackOutages => Racks.Count() > 1 ? Racks.Select(rack => new OutageScenario([], [rack], [])) : [];

    /// <summary>Reads the cluster. Throws <see cref="AdminException"/> if the user sees only a part, which would hide risks.</summary>
    public static async Task<Rehearsal> ReadAsync(AdminClient admin)
    {
        const string Requirement = "A rehearsal requires DESCRIBE on the cluster, and DESCRIBE and DESCRIBE_CONFIGS on all topics.";
        if ((await admin.Cluster.CallAnyAsync(RpcCalls.DescribeVisibility, new())).Response is { Topics: false } or { Cluster: false })
            throw new AdminException(Requirement) { Error = ErrorCode.TopicAuthorizationFailed };
        var state = await ReplicationState.TryReadAsync(admin)
            ?? throw new AdminException("The cluster has no active controller, so no partition could fail over.");
        if (state.Unreadable is [_, ..])
            throw new AdminException($"Cannot read the settings of {Excerpt.OfNames(state.Unreadable)}. {Requirement}");
        // The state includes the brokers that are out of service.
        admin.Cluster.Gaps.Take();
        return new(state);
    }

    /// <summary>Tries the outage of each node, and of each rack if there are several.</summary>
    public List<OutageReport> TryEach() => TryAll([.. Nodes.Select(node => new OutageScenario([node], [], [])), .. RackOutages]);

    public IEnumerable<OutageReport> TryEachRack() => TryAll([.. RackOutages]);

    /// <summary>Predicts one outage. Throws <see cref="AdminException"/> for an unknown node or rack.</summary>
    public OutageReport Try(OutageScenario scenario) => TryAll([scenario])[0];

    /// <summary>Returns the load of each surviving broker, before and during an outage.</summary>
    /// <param name="traffic">The bytes/s that producers write to each partition.</param>
    public List<SurvivorLoad> PredictLoad(OutageScenario scenario, IReadOnlyDictionary<TopicPartition, long> traffic)
    {
        var (outage, stopped, _) = Resolve(scenario);
        var before = State.Partitions.ToLookup(partition => partition.Leader);
        var after = State.Partitions.ToLookup(partition => outage.Predict(partition).Leader);
        return
        [
            .. _inService.Except(stopped).Order().Select(broker => new SurvivorLoad(broker, LoadOf(before[broker]), LoadOf(after[broker]))),
        ];

        LeaderLoad LoadOf(IEnumerable<PartitionLayout> led) =>
            new(led.Count(), led.Sum(partition => traffic.GetValueOrDefault(partition.Id)));
    }

    private List<OutageReport> TryAll(List<OutageScenario> scenarios)
    {
        var trials = scenarios.ConvertAll(Resolve);
        var byNode = trials
            .SelectMany(trial => trial.Stopped, (trial, node) => (Trial: trial, Node: node))
            .GroupBy(one => one.Node, one => one.Trial)
            .ToDictionary(ofNode => ofNode.Key, Enumerable.ToArray);
        foreach (var (index, partition) in State.Partitions.Index())
        {
            foreach (var replica in partition.Replicas)
            {
                foreach (var trial in byNode.GetValueOrDefault(replica, []))
                    trial.Examine(partition, _currentImpacts[index]);
            }
        }

        return
        [
            .. scenarios.Zip(trials, (scenario, trial) => new OutageReport(scenario, trial.VotersLeft, State.Voters.Count, trial.Harmed)),
        ];
    }

    private Trial Resolve(OutageScenario scenario)
    {
        if (scenario.Nodes.Concat(scenario.LostDisks).Except(Nodes).ToList() is [var node, ..])
            throw new AdminException($"Node {node} is not in the cluster. Its nodes are {string.Join(", ", Nodes)}.");
        if (scenario.Racks.Except(Racks, StringComparer.Ordinal).FirstOrDefault() is { } rack)
            throw new AdminException(
                $"No broker is in the rack {rack}. "
                    + (Racks.Any() ? $"The racks are {string.Join(", ", Racks)}." : "No broker has a broker.rack.")
            );
        var inRacks = State
            .Brokers.Where(broker => scenario.Racks.Contains(broker.Rack, StringComparer.Ordinal))
            .Select(broker => broker.Id);
        HashSet<NodeId> stopped = [.. ReplicationState.IdsOf([.. scenario.Nodes, .. scenario.LostDisks, .. inRacks])];
        // A voter that has just died still appears caught up, but its broker no longer responds.
        var down = ReplicationState.IdsOf(State.Brokers.Where(broker => !broker.IsInService).Select(broker => broker.Id));
        var votersLeft = State.Voters.Count(voter => voter.KeepsUp && !stopped.Contains(voter.Id) && !down.Contains(voter.Id));
        var outage = new Outage(one => stopped.Contains(one) || !_inService.Contains(one))
        {
            HasLostDisk = one => scenario.LostDisks.Contains(one.Value),
            HasQuorum = State.Voters.Count == 0 || Outage.IsMajority(votersLeft, State.Voters.Count),
        };
        return new(outage, stopped, votersLeft);
    }

    /// <summary>Collects the partitions that one outage harms.</summary>
    private sealed record Trial(Outage Outage, HashSet<NodeId> Stopped, int VotersLeft)
    {
        private PartitionLayout? _examined;

        public List<(TopicPartition Id, OutageImpact Impact)> Harmed { get; } = [];

        /// <summary>Predicts the impact on a partition. Consecutive calls for the same partition count once.</summary>
        public void Examine(PartitionLayout partition, OutageImpact current)
        {
            if (ReferenceEquals(_examined, partition))
                return;
            _examined = partition;
            if (Outage.Predict(partition).Impact is var impact && impact > current)
                Harmed.Add((partition.Id, impact));
        }
    }
}

/// <summary>The nodes and racks that stop, and the nodes that also lose all their disks.</summary>
public sealed record OutageScenario(IReadOnlyList<int> Nodes, IReadOnlyList<string> Racks, IReadOnlyList<int> LostDisks)
{
    public bool IsEmpty => Nodes.Count + Racks.Count + LostDisks.Count == 0;

    public override string ToString() =>
        string.Join(
            ", ",
            [
                .. Nodes.Select(id => $"node {id}"),
                .. Racks.Select(rack => $"rack {rack}"),
                .. LostDisks.Select(id => $"the disks of node {id}"),
            ]
        );
}

/// <summary>The predicted result of an outage.</summary>
/// <param name="Partitions">The partitions that would be worse off than now.</param>
public sealed record OutageReport(
    OutageScenario Scenario,
    int VotersLeft,
    int VoterCount,
    IReadOnlyList<(TopicPartition Id, OutageImpact Impact)> Partitions
)
{
    public bool KeepsQuorum => VoterCount == 0 || Outage.IsMajority(VotersLeft, VoterCount);

    public bool IsSafe => KeepsQuorum && Partitions.Count == 0;

    public int CountOf(OutageImpact impact) => Partitions.Count(partition => partition.Impact == impact);
}

public sealed record SurvivorLoad(NodeId Broker, LeaderLoad Before, LeaderLoad After);

/// <summary>The partitions that a broker leads, and the bytes/s that producers write to them.</summary>
public sealed record LeaderLoad(int PartitionCount, long BytesPerSecond);
