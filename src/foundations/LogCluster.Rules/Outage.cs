using System.Runtime.InteropServices;
using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>
/// A set of unavailable nodes. It predicts what happens to a partition, with the rule by which the controller elects leaders. Immutable.
/// </summary>
public sealed class Outage(Func<NodeId, bool> isDown)
{
    /// <summary>Selects the unavailable nodes that will never return their data.</summary>
    public Func<NodeId, bool> HasLostDisk { get; init; } = _ => false;

    /// <summary>Whether a majority of the controllers remains. Otherwise no leader is elected, and no ISR shrinks.</summary>
    public bool HasQuorum { get; init; } = true;

    /// <summary>
    /// Chooses a leader that has all committed records: the current one, or else the first such replica. Returns none if there is none.
    /// </summary>
    /// <param name="isComplete">Whether a replica is running, and has all committed records.</param>
    /// <param name="isUnheard">Whether a broker may be dead although it is not fenced. Other replicas come first.</param>
    public static NodeId ElectCleanly(
        NodeId leader,
        IReadOnlyList<NodeId> replicas,
        Func<NodeId, bool> isComplete,
        Func<NodeId, bool> isUnheard
    ) => isComplete(leader) ? leader : replicas.Where(isComplete).OrderBy(isUnheard).FirstOrDefault(NodeId.None);

    public static bool IsMajority(int count, int voterCount) => count > voterCount / 2;

    /// <summary>Returns the state of a partition once the controller has reacted, and before any lagging replica has caught up.</summary>
    public PartitionForecast Predict(PartitionLayout partition)
    {
        var inSyncCount = partition.InSync.Count(replica => !isDown(replica));
        var leader =
            HasQuorum ? ElectCleanly(partition.Leader, partition.Replicas, IsComplete, _ => false)
            : IsComplete(partition.Leader) ? partition.Leader
            : NodeId.None;
        if (leader != NodeId.None)
        {
            var required = Math.Max(Math.Min(partition.MinInSync, partition.Replicas.Count), HasQuorum ? 0 : partition.InSync.Count);
            return new(leader, inSyncCount, inSyncCount < required ? OutageImpact.NoWrites : OutageImpact.None);
        }

        var electsUncleanly = HasQuorum && partition.AllowsUncleanElection && !partition.Replicas.All(isDown);
        var isLost = partition.InSync.Count > 0 && partition.InSync.All(HasLostDisk);
        return new(NodeId.None, inSyncCount, electsUncleanly || isLost ? OutageImpact.DataLoss : OutageImpact.Offline);

        bool IsComplete(NodeId replica) => !isDown(replica) && partition.InSync.Contains(replica);
    }
}

/// <summary>The replicas of a partition, and the settings that decide how it fails.</summary>
/// <param name="MinInSync">The effective <c>min.insync.replicas</c>, which may exceed the replica count.</param>
public sealed record PartitionLayout(
    TopicPartition Id,
    NodeId Leader,
    IReadOnlyList<NodeId> Replicas,
    IReadOnlyList<NodeId> InSync,
    int MinInSync
)
{
    public bool AllowsUncleanElection { get; init; }
}

/// <summary>The state of a partition during an outage.</summary>
/// <param name="Leader">None if no replica with all committed records can lead.</param>
[StructLayout(LayoutKind.Auto)]
public readonly record struct PartitionForecast(NodeId Leader, int InSyncCount, OutageImpact Impact);

/// <summary>What an outage does to a partition, in ascending order of severity.</summary>
public enum OutageImpact
{
    None,

    /// <summary>Consumers can read, but producers with acks=all fail.</summary>
    NoWrites,

    /// <summary>The partition has no leader until a node returns.</summary>
    Offline,

    /// <summary>Committed records may be gone: all in-sync replicas are lost, or an unclean election follows.</summary>
    DataLoss,
}
