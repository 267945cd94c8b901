using LogCluster.Core;
using Microsoft.Extensions.Logging;

namespace LogCluster.Networking;

/// <summary>
/// Listens, accepts connections and tracks the open ones. Thread-safe. <see cref="StopAsync"/> closes everything and waits until all requests have
/// finished. An unexpected failure of a request is reported to <paramref name="fail"/> and closes its connection.
/// </summary>
public sealed partial class ConnectionServer(
    INetwork network, IRequestProcessor processor, ConnectionLimits limits, TimeProvider time, ILogger logger, Action<Exception> fail)
{
    /// <summary>How often the server looks for idle and stuck connections.</summary>
    private static readonly TimeSpan SweepInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly List<IFrameListener> _listeners = [];
    private readonly List<Task> _acceptLoops = [];
    private readonly Dictionary<Connection, Task> _connections = [];
    private readonly Dictionary<string, int> _connectionsByHost = [];
    private volatile ConnectionLimits _limits = limits;
    private ITimer? _sweep;
    private bool _stopping;

    public int ConnectionCount
    {
        get
        {
            lock (_lock)
                return _connections.Count;
        }
    }

    /// <summary>Changes the limits for all connections and for those of one host. Open connections remain open.</summary>
    public void SetConnectionsMax(int connectionsMax, int connectionsPerAddressMax) =>
        _limits = _limits with { ConnectionsMax = connectionsMax, ConnectionsPerAddressMax = connectionsPerAddressMax };

    /// <summary>Starts to listen; returns the actual address.</summary>
    public PeerAddress Listen(string name, PeerAddress address)
    {
        var listener = network.WithReceiveBudget(_limits.RequestBudget).Listen(address);
        lock (_lock)
        {
            _listeners.Add(listener);
            _acceptLoops.Add(AcceptAsync(name, listener));
            _sweep ??= time.CreateTimer(_ => Sweep(), null, SweepInterval, SweepInterval);
        }

        return listener.Address;
    }

    private async Task AcceptAsync(string name, IFrameListener listener)
    {
        await Task.Yield();
        while (await listener.AcceptAsync() is { } channel)
        {
            var connection = new Connection(name, channel, processor, _limits, time, logger, fail);
            var refusal = TryAdd(connection);
            if (refusal is null)
                continue;
            LogConnectionRefused(channel.Remote, refusal);
            channel.Dispose();
        }
    }

    private string? TryAdd(Connection connection)
    {
        lock (_lock)
        {
            var host = connection.Remote.Host;
            var ofHost = _connectionsByHost.GetValueOrDefault(host);
            if (_stopping)
                return "the node is stopping";
            if (_connections.Count >= _limits.ConnectionsMax)
                return $"max.connections is {_limits.ConnectionsMax}";
            if (ofHost >= _limits.ConnectionsPerAddressMax)
                return $"max.connections.per.ip is {_limits.ConnectionsPerAddressMax}";
            _connectionsByHost[host] = ofHost + 1;
            _connections[connection] = network.RunOnLoopAsync(() => ServeAsync(connection));
            return null;
        }
    }

    private async Task ServeAsync(Connection connection)
    {
        await connection.RunAsync();
        lock (_lock)
        {
            _connections.Remove(connection);
            var host = connection.Remote.Host;
            if (--_connectionsByHost[host] == 0)
                _connectionsByHost.Remove(host);
        }
    }

    private void Sweep()
    {
        var current = _limits;
        var awaitedBytes = current.RequestBudget.AwaitedBytes + current.ResponseBudget.AwaitedBytes;
        var stuck = new List<(Connection Connection, TimeSpan Stalled)>();
        lock (_lock)
        {
            foreach (var connection in _connections.Keys)
            {
                var watch = connection.Watch();
                if (connection.Idle > current.IdleMax)
                    connection.Dispose();
                else if (watch.IsReceiving && watch.Stalled > current.RequestStallMax)
                    Close(connection, "its request stopped arriving");
                else if (awaitedBytes > 0 && watch.Stalled > current.StallMaxWhenShort && connection.HeldBytes > 0)
                    stuck.Add((connection, watch.Stalled));
            }
        }

        foreach (var (connection, _) in stuck.OrderByDescending(candidate => candidate.Stalled))
        {
            if (awaitedBytes <= 0)
                return;
            awaitedBytes -= connection.HeldBytes;
            Close(connection, "memory is exhausted and it was stuck the longest");
        }
    }

    private void Close(Connection connection, string reason)
    {
        LogConnectionClosed(connection.Remote, reason);
        connection.Dispose();
    }

    /// <summary>Refuses new connections and closes the open ones; completes when the last request has finished.</summary>
    public async Task StopAsync()
    {
        Task[] running;
        lock (_lock)
        {
            _stopping = true;
            _sweep?.Dispose();
            foreach (var listener in _listeners)
                listener.Dispose();
            foreach (var connection in _connections.Keys)
                connection.Dispose();
            running = [.. _acceptLoops, .. _connections.Values];
        }

        await Task.WhenAll(running);
    }

    [LoggerMessage(EventId = EventIds.ConnectionClosed, Level = LogLevel.Warning, Message = "Closed the connection of {Remote}: {Reason}")]
    private partial void LogConnectionClosed(PeerAddress remote, string reason);

    [LoggerMessage(EventId = EventIds.ConnectionRefused, Level = LogLevel.Warning, Message = "Refused the connection of {Remote}: {Reason}")]
    private partial void LogConnectionRefused(PeerAddress remote, string reason);
}

/// <summary>
/// Measures how long the current frame of a connection, an incoming request or an outgoing response, has made no progress. Updated by the sweep of
/// <see cref="ConnectionServer"/>.
/// </summary>
internal sealed class FrameWatch(TimeProvider time)
{
    private const long NoFrame = -1;

    /// <summary>Fewer bytes do not count as progress: a client that sends single bytes holds as much memory as a stuck one.</summary>
    private const long MovedBytesMin = 4_096;

    private long _frame = NoFrame;
    private long _movedBytes;
    private long _movedAt;

    /// <summary>Whether the frame is an incomplete request.</summary>
    public bool IsReceiving { get; private set; }

    /// <summary>The time since the last progress; zero between frames.</summary>
    public TimeSpan Stalled => _frame == NoFrame ? TimeSpan.Zero : time.GetElapsedTime(_movedAt);

    /// <param name="number">The number of the request, to recognise the next frame.</param>
    /// <param name="movedBytes">The transferred bytes of this frame, or of all frames.</param>
    public void OnFrame(long number, bool isReceiving, long movedBytes)
    {
        var frame = (number * 2) + (isReceiving ? 0 : 1);
        if (frame == _frame && movedBytes - _movedBytes is >= 0 and < MovedBytesMin)
            return;
        (_frame, IsReceiving, _movedBytes, _movedAt) = (frame, isReceiving, movedBytes, time.GetTimestamp());
    }

    public void OnIdle() => _frame = NoFrame;
}
