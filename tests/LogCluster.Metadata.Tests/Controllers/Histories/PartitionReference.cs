using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Tests.Controllers.Histories;

/// <summary>
/// A simple model of one partition: which replicas have every committed record. It does not know how the controller elects leaders. It
/// fails when a step could lose a record or breaks a rule of every state.
/// </summary>
internal sealed class PartitionReference(PartitionImage first)
{
    /// <summary>Replicas that have every committed record.</summary>
    public ImmutableHashSet<NodeId> Complete { get; private set; } = [.. first.InSyncReplicas];

    /// <summary>
    /// A broker may have lost records. The last complete replica stays trusted, unless it was only an eligible leader or has a new disk.
    /// Then no replica is complete, and one that was complete before may recover (KIP-966).
    /// </summary>
    public void Distrust(NodeId broker, PartitionImage partition, bool hasNewDisk)
    {
        if (hasNewDisk || Complete.Count > 1 || !partition.InSyncReplicas.Contains(broker))
            Complete = Complete.Remove(broker);
    }

    /// <param name="mayBeUnclean">True when the topic or the request allows a leader without all records.</param>
    /// <param name="requested">The ISR that the leader itself requested; it guarantees that they are complete.</param>
    /// <param name="minInSync">Null where an ISR below the minimum may commit.</param>
    public void Follow(
        PartitionImage old,
        PartitionImage now,
        bool mayBeUnclean,
        IEnumerable<NodeId> requested,
        int? minInSync,
        bool hasNewEpoch
    )
    {
        var lostReplicas = old.Replicas.Except(now.Replicas).Any();
        var steps = now.PartitionEpoch - old.PartitionEpoch;
        var epochs = now.LeaderEpoch.Value - old.LeaderEpoch.Value;
        Assert.True(steps > 0 && epochs >= 0 && epochs <= steps);
        if (old.Leader != now.Leader || lostReplicas)
            Assert.True(epochs > 0, "another leader or fewer replicas without a new epoch");
        else
            Assert.True(epochs == 0 || hasNewEpoch || steps > 1, "a new epoch without need");

        var complete = Complete.Union(requested);
        if (now.Leader != NodeId.None && now.Leader != old.Leader && !complete.Contains(now.Leader))
        {
            Assert.True(
                mayBeUnclean || (minInSync is not null && complete.IsEmpty),
                $"{now.Leader} leads and may lack records; complete are {string.Join(",", complete)}; "
                    + $"{ImageRules.Describe(old)} became {ImageRules.Describe(now)}"
            );
            Assert.Equal(1, now.LeaderRecoveryState);
            Assert.Equal([now.Leader], now.InSyncReplicas.AsEnumerable());
            Complete = [now.Leader];
            return;
        }

        Complete =
            now.InSyncReplicas.Length >= (minInSync ?? 1)
                ? [.. now.InSyncReplicas]
                : complete.Union(now.InSyncReplicas).Intersect(now.Replicas);
        // During several changes in one step, the ISR may have been large enough without a replica that is not tracked now.
        if (steps > 1 && minInSync is not null)
            Complete = Complete.Intersect([.. now.InSyncReplicas, .. now.EligibleLeaderReplicas, .. now.LastKnownEligibleLeaderReplicas]);
    }
}
