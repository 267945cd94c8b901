using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Admin.Connections;

/// <summary>The metadata quorum as its leader describes it.</summary>
public sealed class QuorumInfo(DescribeQuorumResponse response)
{
    /// <summary>How long a node may be unresponsive before that is a problem, even on a busy machine.</summary>
    public const double SilenceSecondsMax = 3;

    /// <summary>
    /// The time without a fetch after which a controller counts as unresponsive: three missed fetches, at two or more per second.
    /// </summary>
    internal const double ResponseSecondsMax = 1.5;

    private const string MetadataTopic = "__cluster_metadata";

    public DescribeQuorumResponse.PartitionData Partition { get; } = response.Topics[0].Partitions[0];

    /// <summary>The metadata log replicas: voters and then observers, each ordered by id.</summary>
    public IEnumerable<(DescribeQuorumResponse.ReplicaState Replica, bool IsVoter)> Replicas =>
        Partition
            .CurrentVoters.OrderBy(replica => replica.ReplicaId)
            .Select(replica => (replica, true))
            .Concat(Partition.Observers.OrderBy(replica => replica.ReplicaId).Select(replica => (replica, false)));

    /// <summary>
    /// Returns the seconds since a node last fetched the metadata log; null if it never did. The current time is the leader's own fetch
    /// timestamp.
    /// </summary>
    public double? SecondsSinceFetch(int node)
    {
        var wallClockMs = Partition.CurrentVoters.Max(voter => voter.LastFetchTimestamp);
        return
            Replicas.Select(replica => replica.Replica).FirstOrDefault(replica => replica.ReplicaId == node)
                is { LastFetchTimestamp: >= 0 and var fetchedMs }
            ? Math.Max(0, wallClockMs - fetchedMs) / 1000.0
            : null;
    }

    /// <summary>Returns how many metadata records a replica is behind the leader; null if its log end offset is unknown.</summary>
    public long? LagOf(DescribeQuorumResponse.ReplicaState replica) =>
        Partition.CurrentVoters.Find(voter => voter.ReplicaId == Partition.LeaderId) is { } leader && replica.LogEndOffset >= 0
            ? Math.Max(0, leader.LogEndOffset - replica.LogEndOffset)
            : null;

    public bool IsVoter(int node) => Partition.CurrentVoters.Exists(voter => voter.ReplicaId == node);

    public IReadOnlyList<Shared.VoterListener> ListenersOf(int node) => response.Nodes.Find(known => known.NodeId == node)?.Listeners ?? [];

    public List<string> EndpointsOf(int node) =>
        [.. ListenersOf(node).Select(listener => $"{listener.Name}://{new PeerAddress(listener.Host, listener.Port)}")];

    public static DescribeQuorumRequest Request =>
        new() { Topics = [new() { TopicName = MetadataTopic, Partitions = [new() { PartitionIndex = 0 }] }] };

    public static QuorumInfo From(DescribeQuorumResponse response)
    {
        response.ErrorCode.ThrowIfError("The quorum", response.ErrorMessage);
        if (response.Topics is not [{ Partitions: [var partition] }])
            throw new AdminException("The broker did not describe the quorum.");
        partition.ErrorCode.ThrowIfError("The quorum", partition.ErrorMessage);
        return new QuorumInfo(response);
    }
}
