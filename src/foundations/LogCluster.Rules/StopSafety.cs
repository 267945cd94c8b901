using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>
/// The result of checking whether a node can stop safely, shared by the node and logctl. Blocking reasons are temporary, and clear when
/// replicas catch up or nodes return. A partition with one replica, or that requires all replicas, is reported as an interruption instead.
/// Otherwise it would block restarts forever. Immutable.
/// </summary>
/// <param name="Reasons">Why the node should continue running, a sentence each; empty if it may stop.</param>
/// <param name="Interruptions">The parts of the cluster that stop working while the node is down, a sentence each.</param>
public sealed record StopSafety(IReadOnlyList<string> Reasons, IReadOnlyList<string> Interruptions)
{
    public bool IsSafe => Reasons.Count == 0;

    /// <summary>
    /// Whether no controller responds, or all other running nodes are also stopping. If this persists, the whole cluster is shutting down,
    /// and waiting for other nodes is pointless.
    /// </summary>
    public bool IsClusterStopping { get; init; }

    /// <summary>Evaluates how stopping a node would affect its partitions and the metadata quorum.</summary>
    /// <param name="partitions">The partitions with a replica on the node.</param>
    /// <param name="stays">Whether another broker is in service, and not about to stop.</param>
    /// <param name="voters">All voters of the metadata quorum.</param>
    public static StopSafety Of(
        NodeId node,
        IEnumerable<PartitionLayout> partitions,
        Func<NodeId, bool> stays,
        IReadOnlyCollection<VoterAtStop> voters
    )
    {
        var outage = new Outage(other => other == node || !stays(other));
        var (endangered, only, full) = (new List<TopicPartition>(), new List<TopicPartition>(), new List<TopicPartition>());
        foreach (var partition in partitions)
        {
            var (forecast, otherCount) = (outage.Predict(partition), partition.Replicas.Count - 1);
            if (forecast.Impact == OutageImpact.None)
                continue;
            // Waiting helps only if another replica can still join the ISR.
            var affected =
                forecast.InSyncCount < otherCount ? endangered
                : otherCount == 0 ? only
                : full;
            affected.Add(partition.Id);
        }

        var (reasons, interruptions) = (new List<string>(), new List<string>());
        if (endangered.Count > 0)
            reasons.Add($"Without node {node}, {Count(endangered)} would have too few in-sync replicas: {Names(endangered)}.");
        if (only.Count > 0)
            interruptions.Add(
                $"While node {node} is down, {Count(only)} cannot be read or written, because no other node has a replica: {Names(only)}."
            );
        if (full.Count > 0)
            interruptions.Add(
                $"While node {node} is down, {Count(full)} cannot be written with acks=all, "
                    + $"because min.insync.replicas requires all replicas: {Names(full)}."
            );
        if (voters.Any(voter => voter.Id == node))
            CheckVoters(node, voters, reasons, interruptions);
        return new StopSafety(reasons, interruptions);
    }

    private static void CheckVoters(NodeId node, IReadOnlyCollection<VoterAtStop> voters, List<string> reasons, List<string> interruptions)
    {
        var majority = (voters.Count / 2) + 1;
        var otherCount = voters.Count - 1;
        var silent = voters.Where(voter => voter.Id != node && !voter.KeepsUp).Select(voter => voter.Id).Order().ToList();
        if (otherCount - silent.Count < Math.Min(majority, otherCount))
            reasons.Add(
                $"Without node {node}, the {voters.Count} controllers would have no majority: "
                    + $"{string.Join(", ", silent)} {(silent.Count == 1 ? "is" : "are")} down, behind or about to stop."
            );
        else if (otherCount < majority)
            interruptions.Add(
                $"While node {node} is down, there is no active controller, because "
                    + $"{(otherCount == 0 ? "no other node is a controller" : "two controllers have no majority without it")}."
            );
    }

    private static string Count(List<TopicPartition> partitions) => Plural.Of(partitions.Count, "partition");

    private static string Names(List<TopicPartition> partitions) => Excerpt.OfNames(partitions.ConvertAll(partition => $"{partition}"));
}

/// <summary>A voter of the metadata quorum.</summary>
/// <param name="KeepsUp">Whether the voter was recently caught up with the metadata log and is not stopping.</param>
public readonly record struct VoterAtStop(NodeId Id, bool KeepsUp);
