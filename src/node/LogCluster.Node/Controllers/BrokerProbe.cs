using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Networking;
using LogCluster.Node.Quorum;
using LogCluster.Node.Runtime;
using LogCluster.Node.Settings;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Finds out whether a broker has died together with the former active controller (decision 0009). Silence proves nothing, and a refusal
/// may come from a firewall or from another machine. So only two things count:
/// <list type="bullet">
/// <item>A broker that is a voter refuses at its address in the quorum, which all voters must reach. Or it has just closed its connection
/// to this node, and accepts no other.</item>
/// <item>Another broker refuses at an address that has accepted this node during the same registration, and a controller has just closed
/// its connection. Without that close, healthy brokers need seconds to find the successor.</item>
/// </list>
/// Thread-safe.
/// </summary>
internal sealed class BrokerProbe(QuorumPeers peers, RaftTransport transport, NodeRuntime runtime, NodeSettings settings)
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(1);

    /// <summary>For the first contact. It holds up nothing, so it may wait for a slow name server.</summary>
    private static readonly TimeSpan FirstConnectTimeout = TimeSpan.FromSeconds(15);

    /// <summary>For each broker, the epoch of the last registration whose address has accepted this node.</summary>
    private readonly ConcurrentDictionary<NodeId, long> _reached = new();

    /// <summary>Where a controller may reach a broker; null if it has no listener.</summary>
    public PeerAddress? AddressOf(BrokerImage broker)
    {
        var endpoint = broker.Endpoints.FirstOrDefault(endpoint => endpoint.Listener == settings.InterBrokerListener)
            ?? broker.Endpoints.FirstOrDefault();
        return endpoint is null ? null : new PeerAddress(endpoint.Host, endpoint.Port);
    }

    /// <summary>Connects once to each new registration of a broker that is no voter. Ends when <paramref name="applied"/> closes.</summary>
    public async Task RunAsync(MetadataCache metadata, OffsetMonitor applied)
    {
        var dialled = new Dictionary<NodeId, long>();
        long seen;
        do
        {
            seen = applied.Current;
            // A sole voter has no predecessor that it could outlive.
            if (peers.Voters() is not { Count: > 1 } voters)
                continue;
            foreach (var broker in metadata.Current.Brokers.Values.Where(broker => !broker.IsFenced && voters.Find(broker.Id) is null))
            {
                if (dialled.GetValueOrDefault(broker.Id, -1) != broker.Epoch)
                    _ = MakeFirstContactAsync(broker);
                dialled[broker.Id] = broker.Epoch;
            }
        } while (await applied.WaitForAsync(seen + 1, Timeout.InfiniteTimeSpan) != WaitOutcome.Closed);
    }

    /// <summary>False when in doubt: then the broker's session timeout decides.</summary>
    public async Task<bool> IsGoneAsync(BrokerImage broker)
    {
        var voters = peers.Voters();
        if (voters.Find(broker.Id) is not null)
        {
            return peers.AddressOf(broker.Id) is { } inQuorum
                && await TryConnectAsync(inQuorum, ConnectTimeout) is { } failure
                && (ConnectFailures.IsRefusal(failure) || transport.HasJustClosed(broker.Id));
        }

        return voters.Keys.Any(voter => transport.HasJustClosed(voter.Id))
            && _reached.GetValueOrDefault(broker.Id, -1) == broker.Epoch
            && AddressOf(broker) is { } address
            && await TryConnectAsync(address, ConnectTimeout) is { } outcome
            && ConnectFailures.IsRefusal(outcome);
    }

    private async Task MakeFirstContactAsync(BrokerImage broker)
    {
        if (AddressOf(broker) is { } address && await TryConnectAsync(address, FirstConnectTimeout) is null)
            _reached[broker.Id] = broker.Epoch;
    }

    /// <summary>Returns null if the address accepts, which a process that only pauses does, too.</summary>
    private async Task<IOException?> TryConnectAsync(PeerAddress address, TimeSpan timeout)
    {
        using var deadline = new CancellationTokenSource(timeout, runtime.Time);
        try
        {
            // No handshake and no authentication: the probe sends nothing, and a refused authentication must not fence a broker that runs.
            (await runtime.Network.ForControllers().ConnectAsync(address, deadline.Token)).Dispose();
            return null;
        }
        catch (IOException e)
        {
            return e;
        }
    }
}
