using LogCluster.Networking;

namespace LogCluster.Admin.Connections;

/// <summary>How a client reaches a cluster. Immutable.</summary>
/// <param name="ClientId">The name of the program in requests.</param>
/// <param name="Bootstrap">The brokers to connect to first.</param>
/// <param name="Timeout">For one request, and for its retries together.</param>
public sealed record ClusterAccess(
    INetwork Network,
    TimeProvider Time,
    string ClientId,
    IReadOnlyList<PeerAddress> Bootstrap,
    TimeSpan Timeout
)
{
    /// <summary>Opens every connection; by default without TLS and login.</summary>
    public IDialer Dialer { get; init; } = Network;

    /// <summary>Limits how fast the client reads records; null for no limit.</summary>
    public ReadThrottle? Throttle { get; init; }
}
