using LogCluster.Networking;

namespace LogCluster.Admin.Connections;

/// <summary>
/// Owns the connections to a cluster's nodes. It opens each on first use and again after a failure, and verifies its cluster id.
/// Thread-safe.
/// </summary>
public sealed class ConnectionPool(ClusterAccess access) : IDisposable
{
    private readonly Dictionary<(string Address, NodeId? Broker), Task<BrokerConnection>> _connections = [];
    private string? _clusterId = access.ClusterId;

    /// <summary>The id that the nodes report; null until one has reported it.</summary>
    public string? ClusterId => _clusterId;

    /// <summary>
    /// Opens a connection to any node, which the caller disposes. Throws <see cref="IOException"/> if it does not respond, and
    /// <see cref="OtherClusterException"/> if it belongs to another cluster.
    /// </summary>
    /// <param name="broker">The broker to reach if the address is a gateway; null for any broker.</param>
    public async Task<BrokerConnection> OpenAsync(PeerAddress address, TimeSpan timeout, NodeId? broker = null)
    {
        var connection = await BrokerConnection.OpenAsync(access, address, timeout, broker);
        try
        {
            var id = await connection.ReadClusterIdAsync();
            var expectedId = Interlocked.CompareExchange(ref _clusterId, id, comparand: null);
            return id is null || expectedId is null || id == expectedId
                ? connection
                : throw new OtherClusterException(address, id, expectedId);
        }
        catch
        {
            connection.Dispose();
            throw;
        }
    }

    /// <summary>Returns a connection to an address, and opens one if necessary.</summary>
    /// <param name="broker">Null for the connection that asks for metadata.</param>
    internal async Task<BrokerConnection> GetAsync(PeerAddress address, NodeId? broker)
    {
        Task<BrokerConnection> opening;
        lock (_connections)
        {
            if (
                !_connections.TryGetValue((address.ToString(), broker), out opening!)
                || opening.IsFaulted
                || (opening.IsCompletedSuccessfully && opening.Result.IsBroken)
            )
                _connections[(address.ToString(), broker)] = opening = OpenAsync(address, access.Timeout, broker);
        }

        return await opening;
    }

    public void Dispose()
    {
        lock (_connections)
        {
            // Also those that are still being opened.
            foreach (var opening in _connections.Values)
                _ = opening.ContinueWith(
                    opened => opened.Result.Dispose(),
                    CancellationToken.None,
                    TaskContinuationOptions.OnlyOnRanToCompletion | TaskContinuationOptions.ExecuteSynchronously,
                    TaskScheduler.Default
                );
        }
    }
}

/// <summary>
/// Thrown when an address belongs to a node of another cluster. The mismatch is detected before any admin request is sent.
/// </summary>
public sealed class OtherClusterException(PeerAddress address, string clusterId, string expectedId)
    : IOException($"{address} belongs to cluster {clusterId}, and not to {expectedId}.")
{
    public string ClusterId => clusterId;
}
