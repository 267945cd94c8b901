using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Replication.Quorum;
using LogCluster.Replication.Voters;
using LogCluster.Rules;
using LogCluster.StateMachines;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Registers this node's controller with the active controller (KIP-919), at startup and whenever the metadata lacks this registration.
/// This lets <c>bootstrap.controllers</c> clients find every controller, and prevents feature upgrades that a controller does not support.
/// One loop runs until the node stops.
/// </summary>
internal sealed class ControllerRegistration(
    RaftDriver raft,
    MetadataCache metadata,
    OffsetMonitor applied,
    ControllerClient client,
    NodeSettings settings,
    Uuid incarnation
)
{
    /// <summary>How long to wait for a registration to appear in the log, or before retrying a rejected registration.</summary>
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    public async Task RunAsync()
    {
        while (!raft.IsStopped)
        {
            var seen = applied.Current;
            var isDue = IsDue;
            if (isDue)
                await RegisterAsync();
            if (await applied.WaitForAsync(seen + 1, isDue ? RetryInterval : Timeout.InfiniteTimeSpan) == WaitOutcome.Closed)
                return;
        }
    }

    private bool IsDue
    {
        get
        {
            var image = metadata.Current;
            return image.Features.GetValueOrDefault(FeatureLevels.MetadataVersionName) >= MetadataVersions.ControllerRegistration
                && !(image.Controllers.TryGetValue(raft.Self.Id, out var known) && known.IncarnationId == incarnation);
        }
    }

    private Shared.Listener ListenerOf(VoterEndpoint endpoint) =>
        new BrokerEndpoint(endpoint.Listener, endpoint.Host, endpoint.Port, settings.ProtocolOf(endpoint.Listener).Code).ToWire();

    private async Task RegisterAsync()
    {
        try
        {
            await client.RegisterControllerAsync(
                new ControllerRegistrationRequest
                {
                    ControllerId = raft.Self.Id.Value,
                    IncarnationId = incarnation,
                    Listeners = [.. settings.ControllerEndpoints.Select(ListenerOf)],
                    Features =
                    [
                        .. SupportedFeatures.WithOwn.Select(feature => new FeatureRange(feature.Min, feature.Max).ToWire(feature.Name)),
                    ],
                }
            );
        }
        catch (Exception e) when (e is LeaderUnavailableException or IOException)
        {
            // There is no active controller now. The next one gets the registration.
        }
    }
}
