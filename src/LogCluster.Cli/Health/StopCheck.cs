using LogCluster.Cli.Client;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Health;

/// <summary>
/// Whether a node may stop, as <c>/health/safe-to-stop</c> says on the node itself, but for any cluster and from outside: a preStop hook
/// needs no shell for it.
/// </summary>
internal static class StopCheck
{
    /// <summary>Controllers fetch the metadata log at least twice a second.</summary>
    private const long LagMsMax = 3_000;

    public static async Task<(string Summary, List<string> Problems)> RunAsync(Cluster cluster, NodeId node)
    {
        var quorum = await cluster.TryDescribeQuorumAsync();
        if (quorum is null && cluster.Gaps.HasNoController)
            return ("", ["no active controller responds, so no other node could take over"]);
        var voters = VotersOf(quorum);
        var brokers = await cluster.DescribeBrokersAsync();
        if (!brokers.Any(broker => broker.Info.Id == node) && !voters.Any(voter => voter.Id == node))
            throw new LogctlException($"Node {node} is not part of the cluster.");
        var inService = brokers
            .Where(broker => !broker.IsFenced && broker.Responds && broker.Info.Id != node)
            .Select(broker => broker.Info.Id.Value)
            .ToHashSet();
        var topics = (await cluster.DescribeAsync(null))
            .Topics.Values.Where(topic => topic.Partitions.Any(partition => partition.Replicas.Contains(node.Value)))
            .ToList();
        var minima = await PartitionChecks.MinInSyncAsync(cluster, topics.Select(topic => topic.Name));
        var safety = StopSafety.Of(
            node,
            topics
                .SelectMany(topic => topic.Places)
                .Where(place => place.Info.Replicas.Contains(node.Value))
                .Select(place => new PartitionAtStop(
                    place.Id,
                    place.Info.Replicas.Count,
                    place.Info.InSync.Count(inService.Contains),
                    minima.GetValueOrDefault(place.Id.Topic, 1)
                )),
            voters
        );
        return (string.Join(' ', ["It may stop now.", .. safety.Interruptions]), [.. safety.Reasons]);
    }

    private static List<VoterAtStop> VotersOf(QuorumInfo? quorum)
    {
        var voters = quorum?.Partition.CurrentVoters ?? [];
        // The clock of the leader, which has its own log.
        var nowMs = voters.Select(voter => voter.LastCaughtUpTimestamp).DefaultIfEmpty().Max();
        return voters.ConvertAll(voter => new VoterAtStop(new NodeId(voter.ReplicaId), nowMs - voter.LastCaughtUpTimestamp <= LagMsMax));
    }
}
