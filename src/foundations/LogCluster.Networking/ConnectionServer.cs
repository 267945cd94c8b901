using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using Microsoft.Extensions.Logging;

namespace LogCluster.Networking;

/// <summary>
/// Listens, accepts connections and tracks the open ones. Thread-safe. <see cref="StopAsync"/> closes everything and waits until all
/// requests have finished. An unexpected failure of a request is reported to <paramref name="fail"/> and closes its connection.
/// </summary>
public sealed partial class ConnectionServer(
    INetwork network,
    IRequestProcessor processor,
    ConnectionLimits limits,
    TimeProvider time,
    ILogger logger,
    Action<Exception> fail
)
{
    /// <summary>How often the server looks for idle and stuck connections.</summary>
    private static readonly TimeSpan SweepInterval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// The timeout for the first request of a connection in a provisional reserved slot. A node sends its first request as soon as it has
    /// connected.
    /// </summary>
    private static readonly TimeSpan TrialMax = TimeSpan.FromSeconds(2);

    /// <summary>The timeout for the PROXY header. A load balancer sends its header as soon as it has connected.</summary>
    private static readonly TimeSpan ProxyHeaderTimeMax = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private readonly List<IFrameListener> _listeners = [];
    private readonly List<Task> _acceptLoops = [];
    private readonly Dictionary<Connection, Task> _connections = [];
    private readonly ConnectionSlots _places = new();
    private readonly ActivitySampler _activity = new();
    private volatile ConnectionLimits _limits = limits;
    private ITimer? _sweep;
    private bool _stopping;
    private string? _suspension;

    /// <summary>Creates the guard of a connection to the named listener; null for a listener without TLS and SASL.</summary>
    public Func<string, IFrameChannel, IConnectionGuard?>? GuardOf { get; init; }

    /// <summary>Whether the server is below its connection limit, and can accept another client.</summary>
    public bool HasRoom
    {
        get
        {
            lock (_lock)
                return _places.HasRoom(_limits);
        }
    }

    public int ConnectionCount
    {
        get
        {
            lock (_lock)
                return _connections.Count;
        }
    }

    /// <summary>
    /// The current limits. Changes affect only new connections. Set it from one thread at a time, and keep the same memory budgets.
    /// </summary>
    public ConnectionLimits Limits
    {
        get => _limits;
        set => _limits = value;
    }

    /// <summary>Lists the open connections, and those that have closed within the last seconds.</summary>
    public List<ConnectionReport> ListActivity()
    {
        lock (_lock)
            return _activity.List(_connections.Keys);
    }

    /// <summary>Closes the connections from the given addresses, through no fault of their peers. Returns their number.</summary>
    public int Dismiss(IReadOnlySet<string> remotes)
    {
        List<Connection> found;
        lock (_lock)
            found = [.. _connections.Keys.Where(connection => remotes.Contains($"{connection.Remote}"))];
        found.ForEach(connection => connection.Dismiss());
        return found.Count;
    }

    /// <summary>Closes all connections and rejects new connections with the given reason. Pass null to resume accepting.</summary>
    public void Suspend(string? reason)
    {
        lock (_lock)
        {
            _suspension = reason;
            foreach (var connection in reason is null ? [] : _connections.Keys.ToList())
                connection.Dismiss();
        }
    }

    /// <summary>
    /// Rejects further requests of sessions whose credential was changed or deleted. A periodic check closes their connections.
    /// </summary>
    public void ReviewLogins()
    {
        lock (_lock)
        {
            foreach (var connection in _connections.Keys)
                connection.Guard?.Review();
        }
    }

    /// <summary>
    /// Counts an extra socket against the client socket limit; returns null at the limit. Dispose the result exactly once to free the slot.
    /// </summary>
    public IDisposable? TryLendPlace()
    {
        lock (_lock)
        {
            if (!_places.HasSocket(_limits))
                return null;
            _places.LentCount++;
            return new LentSlot(this);
        }
    }

    /// <summary>
    /// Attributes a gateway's connection to the client that it forwards. Call it once, within a request of that connection.
    /// </summary>
    /// <param name="requests">The memory for its further requests.</param>
    public void Forward(Connection connection, ForwardedClient client, MemoryBudget requests)
    {
        connection.Forward(client, requests);
        lock (_lock)
        {
            if (_places.TryForward(connection, _limits))
                return;
        }

        connection.Dismiss();
    }

    /// <summary>Opens a listener and returns its bound address.</summary>
    /// <param name="sessions">The listener's session protocol, if any. The same connection limits apply.</param>
    public PeerAddress Listen(string name, PeerAddress address, ISessionProtocol? sessions = null)
    {
        var listener = network.WithReceiveBudget(_limits.RequestBudget).Listen(address);
        lock (_lock)
        {
            _listeners.Add(listener);
            _acceptLoops.Add(AcceptAsync(name, listener, sessions));
            _sweep ??= time.CreateTimer(_ => Sweep(), null, SweepInterval, SweepInterval);
        }

        return listener.Address;
    }

    private async Task AcceptAsync(string name, IFrameListener listener, ISessionProtocol? sessions)
    {
        await Task.Yield();
        var pauses = new ConnectionMute(time);
        while (await listener.AcceptAsync() is { } channel)
        {
            if (_limits.Balancers?.Includes(name, channel.Remote.Host) == true)
                _ = AdmitProxiedAsync(name, channel, sessions, pauses);
            else if (Admit(name, channel, sessions) is { Ticks: > 0 } pause)
                await Task.Delay(pause, time);
            if (pauses.Left is { Ticks: > 0 } left)
                await Task.Delay(left, time);
        }
    }

    /// <summary>Accepts or rejects a connection. Returns how long the listener must pause before the next accept.</summary>
    private TimeSpan Admit(string name, IFrameChannel channel, ISessionProtocol? sessions)
    {
        var connection = new Connection(name, channel, processor, _limits, time, logger, fail)
        {
            Guard = GuardOf?.Invoke(name, channel),
            Sessions = sessions,
        };
        var (tooFast, pause) =
            _limits.Rates is { } rates && !connection.IsOnNodesListener(_limits) ? rates.Admit(channel.Remote.Host) : default;
        var refusal = TryAdd(connection, tooFast);
        if (refusal is not null)
        {
            LogConnectionRefused(channel.Remote, refusal);
            channel.Dispose();
        }

        return pause;
    }

    /// <summary>
    /// Reads the PROXY header and then admits the connection, so that limits and authentication use the client's address.
    /// </summary>
    private async Task AdmitProxiedAsync(string name, IFrameChannel channel, ISessionProtocol? sessions, ConnectionMute pauses)
    {
        try
        {
            using (
                TryLendPlace() ?? throw new InvalidFrameException("Client connections have exhausted their share of the open file limit.")
            )
            using (time.CreateTimer(_ => channel.Dispose(), null, ProxyHeaderTimeMax, Timeout.InfiniteTimeSpan))
                await network.RunOnLoopAsync(channel.ReceiveProxyHeaderAsync);
            pauses.Extend(Admit(name, channel, sessions));
        }
        catch (Exception e)
        {
            channel.Dispose();
            // The health check of a load balancer just closes its connection.
            if (e is InvalidFrameException)
                LogConnectionRefused(channel.Remote, e.Message);
            else if (e is not IOException)
                fail(e);
        }
    }

    private string? TryAdd(Connection connection, string? tooFast)
    {
        lock (_lock)
        {
            if (_stopping || _suspension is not null)
                return _suspension ?? "the node is stopping";
            var exceeded = tooFast ?? _places.TryAdd(connection, _limits);
            if (exceeded is { } limit)
            {
                var isOnTrial = TryAddOnTrial(connection, limit);
                if (!isOnTrial)
                    return limit;
            }

            _connections[connection] = network.RunOnLoopAsync(() => ServeAsync(connection));
            return null;
        }
    }

    private bool TryAddOnTrial(Connection connection, string limit)
    {
        if (connection.Sessions is not null)
            return false;
        connection.MayUseReservation = frame => EndTrial(connection, limit, processor.IsFromNode(frame, connection));
        if (_places.TryAddOnTrial(connection, limit, _limits))
            return true;
        // Silent connections must not keep the reserved places, either.
        if (_places.OnTrial is not [var oldest, ..])
            return false;
        EndTrial(oldest.Connection, oldest.Limit, isNode: false);
        return _places.TryAddOnTrial(connection, limit, _limits);
    }

    private bool EndTrial(Connection connection, string limit, bool isNode)
    {
        lock (_lock)
        {
            _places.EndTrial(connection);
            if (isNode)
                return true;
            _places.Remove(connection);
        }

        LogConnectionRefused(connection.Remote, limit);
        connection.Dispose();
        return false;
    }

    private async Task ServeAsync(Connection connection)
    {
        await connection.RunAsync();
        lock (_lock)
        {
            _connections.Remove(connection);
            _activity.OnClosed(connection);
            _places.Remove(connection);
        }
    }

    private void Sweep()
    {
        var current = _limits;
        var awaitedBytes = current.RequestBudget.AwaitedBytes + current.ResponseBudget.AwaitedBytes;
        var stuck = new List<(Connection Connection, TimeSpan Stalled)>();
        lock (_lock)
        {
            _activity.OnSweep(_connections.Keys);
            foreach (var (connection, limit) in _places.OnTrial.Where(trial => trial.Connection.Idle > TrialMax).ToList())
                EndTrial(connection, limit, isNode: false);
            foreach (var connection in _connections.Keys)
            {
                var watch = connection.Watch();
                // Its socket is closed, so it needs no place while its last requests wait.
                if (connection.Closing.IsCancellationRequested)
                    _places.Remove(connection);
                else if (connection.Guard?.Review() is { } reason)
                    Close(connection, reason);
                else if (connection.Idle > current.IdleMax && (connection.Sessions is null || connection.Closed.IsCompleted))
                    connection.Dispose();
                else if (watch.IsReceiving && watch.Stalled > current.RequestStallMax)
                    Close(connection, "its request stopped arriving");
                else if (
                    connection is { YieldsMemoryEarly: true, IsResponseMemoryLow: true }
                    && connection.SlowSendTime > current.StallMaxWhenShort
                )
                    Close(connection, "memory is low and it does not read its responses");
                else if (
                    awaitedBytes + connection.AwaitedByUserBytes > 0
                    && watch.Slow > current.StallMaxWhenShort
                    && connection.HeldBytes > 0
                )
                    stuck.Add((connection, watch.Slow));
            }
        }

        // A user that waits for its own share loses only its own connections.
        var awaitedByUser = new Dictionary<Principal, long>();
        stuck.ForEach(candidate => awaitedByUser.TryAdd(candidate.Connection.Origin.Principal, candidate.Connection.AwaitedByUserBytes));
        foreach (var (connection, _) in stuck.OrderByDescending(candidate => candidate.Stalled))
        {
            var user = connection.Origin.Principal;
            if (awaitedBytes <= 0 && awaitedByUser.GetValueOrDefault(user) <= 0)
                continue;
            awaitedBytes -= connection.HeldBytes;
            awaitedByUser[user] = awaitedByUser.GetValueOrDefault(user) - connection.HeldBytes;
            Close(connection, "memory is exhausted and it was stuck the longest");
        }
    }

    private void Close(Connection connection, string reason)
    {
        LogConnectionClosed(connection.Remote, reason);
        connection.Dispose();
    }

    /// <summary>
    /// Stops accepting connections, and half-closes the selected ones. Completes when their peers have closed them and all their requests
    /// have run, so that no request is lost on its way. Call <see cref="StopAsync"/> afterwards.
    /// </summary>
    public Task DrainAsync(Func<Connection, bool> selects)
    {
        lock (_lock)
        {
            _stopping = true;
            foreach (var listener in _listeners)
                listener.Dispose();
            _listeners.Clear();
            var drained = _connections.Where(running => selects(running.Key)).ToList();
            foreach (var (connection, _) in drained)
                connection.EndSending();
            return Task.WhenAll(drained.Select(running => running.Value));
        }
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
                connection.Dismiss();
            running = [.. _acceptLoops, .. _connections.Values];
        }

        await Task.WhenAll(running);
    }

    private sealed class LentSlot(ConnectionServer server) : IDisposable
    {
        public void Dispose()
        {
            lock (server._lock)
                server._places.LentCount--;
        }
    }

    [LoggerMessage(EventId = EventIds.ConnectionClosed, Level = LogLevel.Warning, Message = "Closed the connection of {Remote}: {Reason}")]
    private partial void LogConnectionClosed(PeerAddress remote, string reason);

    [LoggerMessage(
        EventId = EventIds.ConnectionRefused,
        Level = LogLevel.Warning,
        Message = "Refused the connection of {Remote}: {Reason}"
    )]
    private partial void LogConnectionRefused(PeerAddress remote, string reason);
}

/// <summary>
/// Measures how long the current frame of a connection, an incoming request or an outgoing response, has made no progress. Updated by the
/// sweep of <see cref="ConnectionServer"/>.
/// </summary>
internal sealed class FrameWatch(TimeProvider time)
{
    private const long NoFrame = -1;

    /// <summary>
    /// The fewest bytes that count as progress. A client that sends single bytes holds as much memory as a stalled client.
    /// </summary>
    private const long MovedBytesMin = 4_096;

    /// <summary>
    /// The divisor that sets the fraction of its held memory that a frame must transfer to count as fast. Larger holders must transfer
    /// faster.
    /// </summary>
    private const int HeldPerMoved = 8;

    private long _frame = NoFrame;
    private (long Bytes, long At) _moved;
    private (long Bytes, long At) _movedFast;

    /// <summary>Whether the frame is an incomplete request.</summary>
    public bool IsReceiving { get; private set; }

    /// <summary>The time since the last progress; zero between frames.</summary>
    public TimeSpan Stalled => _frame == NoFrame ? TimeSpan.Zero : time.GetElapsedTime(_moved.At);

    /// <summary>The time since the frame last transferred a sufficient fraction of its held memory; zero between frames.</summary>
    public TimeSpan Slow => _frame == NoFrame ? TimeSpan.Zero : time.GetElapsedTime(_movedFast.At);

    /// <summary>Records the transfer progress of the current frame.</summary>
    /// <param name="number">The number of the request, to recognise the next frame.</param>
    /// <param name="movedBytes">The transferred bytes of this frame, or of all frames.</param>
    public void OnFrame(long number, bool isReceiving, long movedBytes, long heldBytes)
    {
        var frame = (number * 2) + (isReceiving ? 0 : 1);
        var isNext = frame != _frame || movedBytes < _moved.Bytes;
        (_frame, IsReceiving) = (frame, isReceiving);
        if (isNext || movedBytes - _moved.Bytes >= MovedBytesMin)
            _moved = (movedBytes, time.GetTimestamp());
        if (isNext || movedBytes - _movedFast.Bytes >= Math.Max(MovedBytesMin, heldBytes / HeldPerMoved))
            _movedFast = (movedBytes, time.GetTimestamp());
    }

    public void OnIdle() => _frame = NoFrame;
}
