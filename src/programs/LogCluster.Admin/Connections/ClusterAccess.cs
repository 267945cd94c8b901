using LogCluster.Networking;

namespace LogCluster.Admin.Connections;

/// <summary>The settings for connecting to a cluster. Immutable.</summary>
/// <param name="ClientId">The name of the program in requests.</param>
/// <param name="Bootstrap">The brokers to connect to first.</param>
/// <param name="Timeout">The timeout for one request, including its retries.</param>
public sealed record ClusterAccess(
    INetwork Network,
    TimeProvider Time,
    string ClientId,
    IReadOnlyList<PeerAddress> Bootstrap,
    TimeSpan Timeout
)
{
    /// <summary>Opens every connection; by default without TLS and authentication.</summary>
    public IDialer Dialer { get; init; } = Network;

    /// <summary>The cluster id that every node must report; null to use the id of the first node that responds.</summary>
    public string? ClusterId { get; init; }

    /// <summary>
    /// The broker at the first bootstrap address, for a client inside that node; null for other clients. Its advertised address is not
    /// used, because that may lead to the node only from outside its container.
    /// </summary>
    public NodeId? LocalBroker { get; init; }

    /// <summary>Limits how fast the client reads records; null for no limit.</summary>
    public ReadThrottle? Throttle { get; init; }

    /// <summary>Sends a request to an external schema registry; null to use the cluster's registry.</summary>
    public Func<RegistryCall, Task<RegistryReply>>? Registry { get; init; }

    /// <summary>
    /// Resolves a host name within <see cref="Timeout"/>; false if it has no address. Call this before starting a short connection timeout,
    /// so that slow DNS does not look like a node failure.
    /// </summary>
    internal async Task<bool> ResolveAsync(PeerAddress address)
    {
        using var deadline = new CancellationTokenSource(Timeout, Time);
        return (await Network.AddressesOfAsync(address.Host, deadline.Token)).Count > 0;
    }
}
