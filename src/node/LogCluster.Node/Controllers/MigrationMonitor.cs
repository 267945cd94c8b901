using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Raises <c>logcluster.version</c> to <see cref="MigrationLevel.Target"/> once every broker and voter is known to run LogCluster. It runs
/// only on the active controller of a cluster below that level.
/// </summary>
internal sealed class MigrationMonitor(StateMachineHost<ClusterController> host, RaftDriver raft, ControllerSoftware software)
{
    /// <summary>The longest time between checks. Replacing an unregistered voter does not change the metadata.</summary>
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Monitors the migration until the cluster reaches the target level, or this controller loses leadership of the epoch.
    /// </summary>
    public async Task RunAsync(LeaderEpoch epoch)
    {
        while (raft.IsLeader && raft.LeaderEpoch == epoch)
        {
            var seen = raft.HighWatermark.Current;
            if (await TryRaiseAsync())
                return;
            if (await raft.HighWatermark.WaitForAsync(seen + 1, Interval) == WaitOutcome.Closed)
                return;
        }
    }

    private async Task<bool> TryRaiseAsync()
    {
        try
        {
            var image = await host.ExecuteAsync<MetadataImage>((controller, _) => controller.Image);
            return MigrationLevel.IsDue(image) && await AreVotersMigratedAsync(image)
                ? await host.ExecuteAsync((controller, _) => controller.CompleteMigration())
                : image.IsFinalizedAt(MigrationLevel.Target);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return false;
        }
    }

    /// <summary>
    /// Returns whether all other voters run LogCluster. Controllers register only from metadata.version 3.7 on (KIP-919), so an
    /// unregistered voter is queried directly.
    /// </summary>
    private async Task<bool> AreVotersMigratedAsync(MetadataImage image)
    {
        var voters = raft.Voters.Keys.Select(voter => voter.Id).Where(id => id != raft.Self.Id).ToLookup(image.Controllers.ContainsKey);
        if (!voters[true].All(id => ReleaseLevels.Supports(image.Controllers[id].Features, MigrationLevel.Target)))
            return false;
        List<int> unregistered = [.. voters[false].Select(id => id.Value)];
        return (await software.AskAsync(unregistered)).Count(voter => !voter.IsKafka) == unregistered.Count;
    }
}
