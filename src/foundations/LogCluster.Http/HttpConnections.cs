using Microsoft.AspNetCore.Connections;

namespace LogCluster.Http;

/// <summary>
/// Limits the number of HTTP connections. At the limit, a new connection evicts the longest-idle connection, so idle clients cannot lock
/// out browsers or Kubernetes probes. Connections with a running request are evicted last. Thread-safe.
/// </summary>
internal sealed class HttpConnections(int connectionsMax)
{
    /// <summary>The open connections, in the order of their last activity.</summary>
    private readonly List<(ConnectionContext Connection, bool IsBusy)> _open = [];

    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        ConnectionContext? replaced = null;
        lock (_open)
        {
            if (_open.Count >= connectionsMax)
                replaced = Take(_open[Math.Max(_open.FindIndex(open => !open.IsBusy), 0)].Connection.ConnectionId);
            _open.Add((connection, false));
        }

        try
        {
            replaced?.Abort();
            await next(connection);
        }
        finally
        {
            lock (_open)
                Take(connection.ConnectionId);
        }
    }

    /// <summary>Records that a request on the connection has started or finished.</summary>
    public void OnRequest(string connectionId, bool isRunning)
    {
        lock (_open)
        {
            if (Take(connectionId) is { } connection)
                _open.Add((connection, isRunning));
        }
    }

    private ConnectionContext? Take(string connectionId)
    {
        var index = _open.FindIndex(open => open.Connection.ConnectionId == connectionId);
        if (index < 0)
            return null;
        var connection = _open[index].Connection;
        _open.RemoveAt(index);
        return connection;
    }
}
