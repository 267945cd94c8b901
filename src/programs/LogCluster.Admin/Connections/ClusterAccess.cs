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
    /// <summary>Opens every connection; by default without TLS and authentication.</summary>
    public IDialer Dialer { get; init; } = Network;

    /// <summary>The id that every node must report; null takes that of the first node that responds.</summary>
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
    /// Looks a host up within <see cref="Timeout"/>; false if it has no address. A short timeout for a node must begin after this, or a
    /// slow name server would make the node look dead.
    /// </summary>
    internal async Task<bool> ResolveAsync(PeerAddress address)
    {
        using var deadline = new CancellationTokenSource(Timeout, Time);
        return (await Network.AddressesOfAsync(address.Host, deadline.Token)).Count > 0;
    }
}
