using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Runtime;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Performs the failover steps when this controller becomes active: wakes its state machine and probes all brokers. A broker may have died
/// with the previous controller, which held its only connection. The probe avoids waiting for that broker's session timeout.
/// </summary>
internal sealed class ControllerTakeover(
    StateMachineHost<ClusterController> host,
    RaftDriver raft,
    MetadataCache metadata,
    ClusterEvents events,
    NodeRuntime runtime,
    BrokerProbe probe,
    MigrationMonitor migration
)
{
    public async Task RunAsync()
    {
        var led = LeaderEpoch.None;
        while (!raft.LeadershipChanges.IsClosed)
        {
            var changes = raft.LeadershipChanges.Version;
            host.Wake();
            if (raft.IsLeader && raft.LeaderEpoch != led)
            {
                led = raft.LeaderEpoch;
                await TakeOverAsync();
            }

            await raft.LeadershipChanges.WaitAsync(changes, Timeout.InfiniteTimeSpan);
        }
    }

    private async Task TakeOverAsync()
    {
        try
        {
            // This completes when everything from the former leader is committed.
            var (epoch, image) = (raft.LeaderEpoch, await events.BeginAsync());
            if (!image.IsFinalizedAt(MigrationLevel.Target))
                _ = runtime.Loops.RunAsync("migration monitor", () => migration.RunAsync(epoch));
            await Task.WhenAll(
                metadata.Current.Brokers.Values.Where(broker => !broker.IsFenced && broker.Id != raft.Self.Id).Select(ProbeAsync)
            );
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            // Another controller took over, or the disk failed, which is reported where it happens.
        }
    }

    private async Task ProbeAsync(BrokerImage broker)
    {
        if (await probe.IsGoneAsync(broker))
            await host.ExecuteAsync((controller, _) => controller.BrokerProbeFailed(broker.Id, broker.Epoch));
    }
}
