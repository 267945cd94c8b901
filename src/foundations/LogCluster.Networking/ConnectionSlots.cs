using LogCluster.Core;

namespace LogCluster.Networking;

/// <summary>
/// Allocates a server's connection slots. Above the client limits, a connection provisionally gets a slot reserved for other nodes. Its
/// first request must then arrive soon, and come from a node. Used under the server's lock.
/// </summary>
internal sealed class ConnectionSlots
{
    private readonly HashSet<Connection> _ordinary = [];
    private readonly Dictionary<string, int> _ordinaryByHost = [with(StringComparer.Ordinal)];
    private readonly HashSet<Connection> _reserved = [];

    /// <summary>
    /// The connections in reserved slots that have sent no request yet, oldest first, each with the limit that it exceeds.
    /// </summary>
    private readonly List<(Connection Connection, string Limit)> _onTrial = [];

    /// <summary>The connections in ordinary slots that come from a gateway, which has already counted the client's address.</summary>
    private readonly HashSet<Connection> _forwarded = [];

    /// <summary>The number of extra sockets opened on behalf of clients, which are not connections to this server.</summary>
    public int LentCount { get; set; }

    public IReadOnlyList<(Connection Connection, string Limit)> OnTrial => _onTrial;

    public bool HasSocket(ConnectionLimits limits) => _ordinary.Count + LentCount < limits.SocketsMax;

    /// <summary>
    /// Returns whether another client can connect. Gateway connections count only as sockets, so that admitted clients can still reach
    /// their leaders.
    /// </summary>
    public bool HasRoom(ConnectionLimits limits) => _ordinary.Count - _forwarded.Count < limits.ConnectionsMax && HasSocket(limits);

    /// <summary>Assigns an ordinary connection slot. Returns null on success, or else the limit that was reached.</summary>
    public string? TryAdd(Connection connection, ConnectionLimits limits)
    {
        var host = connection.Remote.Host;
        var ofHost = _ordinaryByHost.GetValueOrDefault(host);
        var hasOverride = limits.ConnectionsMaxByAddress.ContainsKey(host);
        var ofHostMax = limits.ConnectionsMaxByAddress.GetValueOrDefault(host, limits.ConnectionsPerAddressMax);
        if (ofHost >= ofHostMax)
            return $"max.connections.per.ip{(hasOverride ? ".overrides" : "")} is {ofHostMax}";
        if (!HasRoom(limits))
        {
            // Everybody on this listener counts as a node (KIP-402).
            var isSpared = connection.IsOnNodesListener(limits) && _reserved.Count < limits.ReservedMax / 2;
            if (!isSpared)
                return $"{limits.ConnectionsMaxOrigin} is {limits.ConnectionsMax}";
            _reserved.Add(connection);
            return null;
        }

        _ordinary.Add(connection);
        _ordinaryByHost[host] = ofHost + 1;
        return null;
    }

    /// <summary>
    /// Provisionally assigns a reserved slot to an over-limit connection, until the peer proves to be a node. Returns false if no slot is
    /// free.
    /// </summary>
    public bool TryAddOnTrial(Connection connection, string limit, ConnectionLimits limits)
    {
        if (_reserved.Count >= limits.ReservedMax)
            return false;
        Invariant.Check(!_ordinary.Contains(connection));
        _reserved.Add(connection);
        _onTrial.Add((connection, limit));
        return true;
    }

    public void EndTrial(Connection connection) => _onTrial.RemoveAll(trial => trial.Connection == connection);

    /// <summary>Frees the connection's slot, if it has one.</summary>
    public void Remove(Connection connection)
    {
        if (_reserved.Remove(connection))
            EndTrial(connection);
        if (!_ordinary.Remove(connection))
            return;
        if (!_forwarded.Remove(connection))
            UncountAddress(connection);
    }

    /// <summary>Frees the slot of a forwarded connection, which then counts only as a socket. Returns false at the socket limit.</summary>
    public bool TryForward(Connection connection, ConnectionLimits limits)
    {
        if (!_ordinary.Contains(connection) && !(_reserved.Contains(connection) && HasSocket(limits)))
            return false;
        Remove(connection);
        _ordinary.Add(connection);
        _forwarded.Add(connection);
        return true;
    }

    private void UncountAddress(Connection connection)
    {
        var left = --_ordinaryByHost[connection.Remote.Host];
        Invariant.Check(left >= 0);
        if (left == 0)
            _ordinaryByHost.Remove(connection.Remote.Host);
    }
}
