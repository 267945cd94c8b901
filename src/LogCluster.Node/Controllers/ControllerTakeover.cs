using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;
using LogCluster.Replication.Quorum;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// What a controller does when it becomes the active one. It wakes its state machine, and probes all brokers: one may have died with the
/// former controller, and only that one had its connection. A refused connection means that the broker is gone, which saves the wait for
/// its session timeout. A broker that is only slow still accepts.
/// </summary>
internal sealed class ControllerTakeover(
    StateMachineHost<ClusterController> host,
    RaftDriver raft,
    MetadataCache metadata,
    ClusterEvents events,
    NodeRuntime runtime,
    NodeSettings settings
)
{
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(1);

    public async Task RunAsync()
    {
        var led = LeaderEpoch.None;
        while (!raft.LeadershipChanges.IsClosed)
        {
            var changes = raft.LeadershipChanges.Current;
            host.Wake();
            if (raft.IsLeader && raft.LeaderEpoch != led)
            {
                led = raft.LeaderEpoch;
                await TakeOverAsync();
            }

            await raft.LeadershipChanges.WaitForAsync(changes + 1, Timeout.InfiniteTimeSpan);
        }
    }

    private async Task TakeOverAsync()
    {
        try
        {
            // This completes when everything from the former leader is committed.
            await events.BeginAsync();
            await Task.WhenAll(
                metadata.Current.Brokers.Values.Where(broker => !broker.IsFenced && broker.Id != raft.Self.Id).Select(ProbeAsync)
            );
            await new LogEndSurvey(host, raft, runtime, AddressOf).RunAsync();
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            // Another controller took over, or the disk failed, which is reported where it happens.
        }
    }

    private PeerAddress? AddressOf(BrokerImage broker)
    {
        var endpoint = broker.Endpoints.FirstOrDefault(endpoint => endpoint.Listener == settings.InterBrokerListener)
            ?? broker.Endpoints.FirstOrDefault();
        return endpoint is null ? null : new PeerAddress(endpoint.Host, endpoint.Port);
    }

    private async Task ProbeAsync(BrokerImage broker)
    {
        if (AddressOf(broker) is not { } address)
            return;
        using var deadline = new CancellationTokenSource(ProbeTimeout, runtime.Time);
        try
        {
            // No handshake and no login: the probe sends nothing, and a refused login must not fence a broker that runs.
            (await runtime.Network.ForControllers().ConnectAsync(address, deadline.Token)).Dispose();
        }
        catch (OperationCanceledException)
        {
            // It may be slow or gone: its session timeout decides.
        }
        catch (IOException)
        {
            await host.ExecuteAsync((controller, _) => controller.BrokerDisconnected(broker.Id, broker.Epoch));
        }
    }
}
