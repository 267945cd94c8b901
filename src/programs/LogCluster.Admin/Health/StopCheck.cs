using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Health;

/// <summary>
/// Checks whether a node can stop safely, like <c>/health/safe-to-stop</c>, but remotely and for any cluster. A preStop hook can run the
/// check without a shell.
/// </summary>
internal static class StopCheck
{
    /// <summary>The maximum lag of a voter that counts as caught up. Controllers fetch the metadata log at least twice a second.</summary>
    private const long LagMsMax = 3_000;

    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin, NodeId node)
    {
        var quorum = await admin.Cluster.Quorum.TryDescribeAsync();
        if (quorum is null && admin.Cluster.Gaps.HasNoController)
            return (null, [new Finding.NoTakeover()]);
        var voters = VotersOf(quorum);
        var brokers = await admin.Nodes.DescribeBrokersAsync();
        if (!brokers.Any(broker => broker.Info.Id == node) && !voters.Any(voter => voter.Id == node))
            throw new AdminException($"Node {node} is not part of the cluster.");
        var inService = brokers
            .Where(broker => !broker.IsFenced && broker.Responds && broker.Info.Id != node)
            .Select(broker => broker.Info.Id.Value)
            .ToHashSet();
        var topics = (await admin.Cluster.DescribeAsync(null, withHidden: true))
            .Topics.Values.Where(topic => topic.Partitions.Any(partition => partition.Replicas.Contains(node.Value)))
            .ToList();
        var minima = await admin.Configs.MinInSyncAsync(topics.Select(topic => topic.Name));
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
        return (new Finding.MayStop(safety), [.. safety.Reasons.Select(reason => new Finding.MustNotStop(reason))]);
    }

    private static List<VoterAtStop> VotersOf(QuorumInfo? quorum)
    {
        var voters = quorum?.Partition.CurrentVoters ?? [];
        // The clock of the leader, which has its own log.
        var wallClockMs = voters.Select(voter => voter.LastCaughtUpTimestamp).DefaultIfEmpty().Max();
        return voters.ConvertAll(voter => new VoterAtStop(
            new NodeId(voter.ReplicaId),
            wallClockMs - voter.LastCaughtUpTimestamp <= LagMsMax
        ));
    }
}
