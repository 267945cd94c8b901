using LogCluster.Core;

namespace LogCluster.Networking;

/// <summary>
/// Decides which connections a server holds. Clients get places up to the limits. Beyond them a connection gets one of the places that
/// are reserved for other nodes, but only on trial: its first request must come soon, and from a node. Used under the server's lock.
/// </summary>
internal sealed class ConnectionSlots
{
    private readonly HashSet<Connection> _ordinary = [];
    private readonly Dictionary<string, int> _ordinaryByHost = [];
    private readonly HashSet<Connection> _reserved = [];

    /// <summary>The reserved ones without a request yet, oldest first, each with the limit that it exceeds.</summary>
    private readonly List<(Connection Connection, string Limit)> _onTrial = [];

    /// <summary>Ordinary ones whose address is that of a gateway, which has counted the address of their client.</summary>
    private readonly HashSet<Connection> _forwarded = [];

    /// <summary>Sockets that serve clients, but are no connections of this server.</summary>
    public int LentCount { get; set; }

    public IReadOnlyList<(Connection Connection, string Limit)> OnTrial => _onTrial;

    public bool HasSocket(ConnectionLimits limits) => _ordinary.Count + LentCount < limits.SocketsMax;

    /// <summary>The links of gateways count only as sockets, or admitted clients could be left without a way to their leaders.</summary>
    public bool HasRoom(ConnectionLimits limits) => _ordinary.Count - _forwarded.Count < limits.ConnectionsMax && HasSocket(limits);

    /// <summary>Gives the connection an ordinary place and returns null, or returns the limit that prevents it.</summary>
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
    /// Gives a connection beyond the limits a reserved place, until it shows whether it is a node's. False when all reserved places are
    /// taken.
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

    /// <summary>Does nothing for a connection without a place.</summary>
    public void Remove(Connection connection)
    {
        if (_reserved.Remove(connection))
            EndTrial(connection);
        if (!_ordinary.Remove(connection))
            return;
        if (!_forwarded.Remove(connection))
            UncountAddress(connection);
    }

    /// <summary>The connection leaves its place, and counts only as a socket. False if there is none left.</summary>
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
