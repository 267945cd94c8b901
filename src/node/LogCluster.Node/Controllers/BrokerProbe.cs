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
/// Detects whether a broker died together with the previous active controller (docs/internals/replication.md#failure-detection). A timeout
/// proves nothing, and a refused connection may come from a firewall or another machine. A broker therefore counts as dead in only two
/// cases:
/// <list type="bullet">
/// <item>A voter refuses connections at its quorum address, which all voters must be able to reach. Alternatively, it has just closed its
/// connection to this node and accepts no new one.</item>
/// <item>A non-voter refuses connections at an address that worked during the same registration, and a controller has just closed its
/// connection. Without that close, healthy brokers take seconds to find the new controller.</item>
/// </list>
/// Thread-safe.
/// </summary>
internal sealed class BrokerProbe(QuorumPeers peers, RaftTransport transport, NodeRuntime runtime, NodeSettings settings)
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The timeout for the first connection to a broker. Nothing waits for that connection, so the timeout can allow for a slow DNS server.
    /// </summary>
    private static readonly TimeSpan FirstConnectTimeout = TimeSpan.FromSeconds(15);

    /// <summary>For each broker, the epoch of the latest registration whose address accepted a connection from this node.</summary>
    private readonly ConcurrentDictionary<NodeId, long> _reached = new();

    /// <summary>Returns the address at which a controller connects to a broker; null if the broker has no listener.</summary>
    public PeerAddress? AddressOf(BrokerImage broker)
    {
        var endpoint = broker.Endpoints.FirstOrDefault(endpoint => endpoint.Listener == settings.InterBrokerListener)
            ?? broker.Endpoints.FirstOrDefault();
        return endpoint is null ? null : new PeerAddress(endpoint.Host, endpoint.Port);
    }

    /// <summary>
    /// Connects once to each newly registered broker that is not a voter, to verify its address. Runs until <paramref name="applied"/>
    /// closes.
    /// </summary>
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

    /// <summary>
    /// Returns whether a broker is known to be dead. If that is uncertain, returns false and leaves it to the session timeout.
    /// </summary>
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

    /// <summary>Tries to connect, and returns the failure or null on success. A paused process still accepts connections.</summary>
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
