using LogCluster.Networking;
using LogCluster.Simulation.Checks;
using LogCluster.Simulation.Groups;

namespace LogCluster.Simulation.Clients;

/// <summary>The state that all clients of a scenario share.</summary>
internal sealed record Workload(SimulatedWorld World, ClusterHistory History, IReadOnlyList<PeerAddress> Brokers)
{
    /// <summary>Tells the clients to finish their work and stop.</summary>
    public bool IsEnding { get; set; }

    /// <summary>The node is stopping cleanly, so it may reject requests.</summary>
    public bool IsNodeStopping { get; set; }

    public Random Random => World.Random;

    public CoordinatorLoads Loads { get; } = new(World);

    /// <summary>True for a broker that may not know yet that another broker is the coordinator, so its responses may be outdated.</summary>
    public Func<PeerAddress, bool> MayBeOutdated { get; init; } = _ => false;

    /// <summary>
    /// The leader epoch since which the broker knows that it is not the coordinator; -1 if it believes that it is, or knows nothing.
    /// </summary>
    public Func<PeerAddress, int> ReplacedSince { get; init; } = _ => -1;

    /// <summary>Draws no random number for a single broker.</summary>
    public PeerAddress AnyBroker(Random random) => Brokers.Count == 1 ? Brokers[0] : Brokers[random.Next(Brokers.Count)];

    /// <summary>Fails, unless a fault or a deletion explains the error.</summary>
    public void CheckError(Core.ErrorCode error, TopicHistory topic, string what)
    {
        var isDiskFault = History.DiskFaultCount > 0 && error == Core.ErrorCode.KafkaStorageError;
        var isGone = !topic.IsLive && error is Core.ErrorCode.UnknownTopicId or Core.ErrorCode.UnknownTopicOrPartition;
        var isRejected =
            IsNodeStopping
            && error is Core.ErrorCode.UnknownTopicOrPartition or Core.ErrorCode.NotLeaderOrFollower or Core.ErrorCode.KafkaStorageError;
        var mayBeWritten =
            error == Core.ErrorCode.NotEnoughReplicasAfterAppend && (!topic.IsLive || IsNodeStopping || History.DiskFaultCount > 0);
        if (!isDiskFault && !isGone && !isRejected && !mayBeWritten)
            throw History.Fail($"{what} failed with {error}, and the state of topic {topic.Name} is {topic.State}");
    }
}
