using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Protocols;

/// <summary>
/// The lifecycle of a client connection after its handshake: admission, heartbeats, blocking and cleanup. A protocol derives from it and
/// supplies the frames. Members whose names begin with Post are thread-safe; all others run on the connection's strand.
/// </summary>
public abstract class QueueConnection : IStrandOwner, IOpenConnection
{
    /// <summary>How long the node waits for the client to close the socket after the last frame.</summary>
    private const int CloseTimeoutMs = 3_000;

    /// <summary>
    /// The time without publish progress after which a connection counts as blocked. This threshold exceeds the duration of a failover.
    /// </summary>
    private const int BlockedAfterMs = 3_000;
    private const int CheckIntervalMs = 1_000;

    private readonly long _connectedMs;
    private readonly ClientIdClaim? _clientId;
    private long _heartbeatAtMs = long.MaxValue;
    private long _disconnectAtMs = long.MaxValue;
    private long _silentMs;
    private bool _hasHeard;
    private bool _isBlocked;
    private bool _isCleanedUp;
    private bool _isDisconnected;

    /// <summary>Creates the connection and its session after a successful handshake.</summary>
    /// <param name="login">A client login that has been admitted to its virtual host.</param>
    protected QueueConnection(ClientLogin login, ConnectionParameters parameters)
    {
        login.StopDeadline();
        (Login, Parameters) = (login, parameters);
        Session = new(login.Entered.Frontend, login.Connection, login.Entered.VirtualHost, login.User, this)
        {
            ClientId = parameters.ClientId,
        };
        _clientId = parameters.IsClientIdUnique ? new(Session) : null;
        _connectedMs = Node.Runtime.TimestampMs;
    }

    public ClientLogin Login { get; }

    public ConnectionParameters Parameters { get; }

    /// <summary>The frame reader, which belongs to the receive loop.</summary>
    public abstract IFrameReader Reader { get; }

    /// <summary>The buffer for outgoing frames, which is sent at the end of the turn.</summary>
    public WireWriter Output => Session.Output.Buffer;

    /// <summary>Whether the client has so much unread output that requests which add to it must wait.</summary>
    public bool IsOutputFull => Session.Output.IsFull;

    /// <inheritdoc cref="OutboundLimiter.IsMemoryAwaited"/>
    public bool IsOutputMemoryAwaited => Session.OutboundLimiter.IsMemoryAwaited;

    public InboundLimiter Inbound => Session.InboundLimiter;

    /// <summary>Whether the node has closed the connection with an error, and so processes no more requests.</summary>
    public bool HasFailed { get; private set; }

    public bool IsEnding => Session.IsEnding;

    public long MonotonicMs => Node.MonotonicMs;

    public long WallClockMs => Node.Runtime.TimestampMs;

    SessionAdmission IOpenConnection.Admission => Session.Admission;

    bool IOpenConnection.IsBlocked => Volatile.Read(ref _isBlocked);

    internal ClientSession Session { get; }

    private long ContentDueMs => Reader.Deadline.DueMs;

    /// <summary>The bytes of deliveries that the protocol has not written to <see cref="Output"/> yet.</summary>
    protected virtual long WithheldBytes => 0;

    private AmqpContext Node => Session.Node;

    /// <summary>Admits the connection, and completes when the client has its response or an error.</summary>
    internal Task PostOpenAsync()
    {
        var opened = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Node.Metrics?.Connections.Add(1);
        Parameters.Describe(Session.Connection.Activity);
        Session.QueueFrontend.Connections.Add(Session.Id, this);
        Session.Strand.Post(() => _ = GuardAsync(OpenAsync, then: opened.SetResult));
        return opened.Task;
    }

    /// <summary>Runs a callback on the strand.</summary>
    public void Post(SendOrPostCallback callback, object? state) => Session.Strand.Post(callback, state);

    /// <summary>Records that a frame has arrived, which resets the heartbeat timeout.</summary>
    internal void PostHeard() => Volatile.Write(ref _hasHeard, true);

    public void PostClose(AmqpException reason) => Session.Strand.Post(() => Close(reason));

    /// <inheritdoc/>
    public virtual void PostPermissionsChanged() { }

    internal void PostDisconnected() =>
        Session.Strand.Post(() =>
        {
            _isDisconnected = true;
            Session.IsLost = !IsEnding;
            Session.IsForced |= Session.Connection.IsDismissed;
            Session.Output.Shut();
            Session.Waits.Abandon();
            End();
        });

    /// <summary>Closes the connection with an error.</summary>
    public void Close(AmqpException reason)
    {
        if (HasFailed)
            return;
        HasFailed = true;
        Session.IsForced |= reason.Code == ReplyCode.ConnectionForced;
        if (!Session.IsForced && !_isDisconnected)
            Log(reason);
        SendClose(reason);
        Session.Waits.Abandon();
        End();
    }

    public void Log(AmqpException reason) => Session.Log(reason);

    /// <summary>Schedules a turn at or before a monotonic time.</summary>
    private void WakeBy(long monotonicMs) => Session.Alarm.WakeBy(monotonicMs);

    /// <inheritdoc cref="ClientSession.CountObjects"/>
    public void CountObjects(int change) => Session.CountObjects(change);

    /// <inheritdoc cref="SessionAdmission.OpenChannelAsync"/>
    public Task AdmitChannelAsync() => Session.Admission.OpenChannelAsync();

    /// <summary>Opens a transaction. Throws <see cref="AmqpException"/> if the user has no memory for it.</summary>
    public ClientTransaction BeginTransaction() => new(Session);

    public void ReleaseChannel() => Session.Admission.CloseChannel();

    /// <inheritdoc cref="SessionWaits.UntilClientMayAsync"/>
    public Task WaitForClientAsync(Func<bool> condition) => Session.Waits.UntilClientMayAsync(condition);

    /// <summary>
    /// Runs work, closes the connection if the work fails, and then runs the optional <c>then</c> callback. Never throws.
    /// </summary>
    public async Task GuardAsync(Func<Task> work, Action? then = null)
    {
        try
        {
            await work();
        }
        catch (AmqpException e)
        {
            Close(e);
        }
        catch (Exception e)
        {
            OnFailure(e);
        }

        then?.Invoke();
    }

    /// <summary>Reports an unexpected exception and drops the connection, because the failure may have interrupted a frame.</summary>
    public void OnFailure(Exception failure)
    {
        Node.Report(failure);
        Session.Connection.Dispose();
        Close(new(ReplyCode.InternalError, "the node has failed; see its log for details"));
    }

    void IOpenConnection.PostFenced() =>
        Session.Strand.Post(() =>
        {
            if (Session.DependsOnNode)
                Close(new(ReplyCode.ConnectionForced, "the cluster has declared this node dead"));
        });

    Task<SurveyResult.ConnectionFacts?> IOpenConnection.DescribeAsync()
    {
        var facts = new TaskCompletionSource<SurveyResult.ConnectionFacts?>(TaskCreationOptions.RunContinuationsAsynchronously);
        Session.Strand.Post(() => facts.SetResult(IsEnding ? null : Describe()));
        return facts.Task;
    }

    void IStrandOwner.OnTurnBeginning() => Session.BeginTurn();

    void IStrandOwner.OnTurnEnding()
    {
        var publishWaitsSinceMs = FlushChannels();
        if (!_isDisconnected)
            Watch(publishWaitsSinceMs);
        Session.Waits.Check();
        Inbound.Flush();
        Session.Output.Flush();
        Session.OutboundLimiter.Flush(Session.Output.MemoryBytes + WithheldBytes);
        Session.EndTurn();
        if (_isDisconnected && _isCleanedUp)
            Session.Stop();
    }

    protected abstract void WriteOpened();

    protected abstract void WriteHeartbeat();

    /// <summary>Writes the frame that closes the connection.</summary>
    /// <param name="reason">The error to report, or null to confirm the client's own close.</param>
    protected abstract void WriteClose(AmqpException? reason);

    /// <summary>Notifies the client that its publishes are blocked, if the protocol can.</summary>
    /// <param name="reason">The reason for blocking, or null when publishing resumes.</param>
    protected virtual void WriteBlocked(string? reason) { }

    /// <summary>Writes the results of this turn, and returns the monotonic time since which the slowest publish has waited.</summary>
    protected abstract long FlushChannels();

    /// <summary>
    /// Closes all channels after they process the frames already received, so that a client may close immediately after publishing.
    /// </summary>
    protected abstract Task CloseChannelsAsync();

    protected abstract IEnumerable<SurveyResult.ChannelFacts> DescribeChannels();

    /// <summary>Handles a close from the client, which either initiates closing or confirms the broker's close.</summary>
    protected void OnClientClosed()
    {
        if (HasFailed)
            _disconnectAtMs = Math.Min(_disconnectAtMs, MonotonicMs + 10);
        End();
    }

    private void End()
    {
        if (IsEnding)
            return;
        Session.IsEnding = true;
        Session.Admission.Close();
        SetBlocked(false);
        Session.Strand.Post(() => _ = GuardAsync(CleanUpAsync, then: OnCleanedUp));
    }

    private SurveyResult.ConnectionFacts Describe()
    {
        var connection = Session.Connection;
        return new()
        {
            Id = Session.Id,
            Node = Node.Self.Value,
            Protocol = Parameters.Protocol,
            VirtualHost = Session.VirtualHost,
            User = Session.User,
            Principal = $"{connection.Caller.Principal}",
            Host = connection.Local.Host,
            Port = connection.Local.Port,
            PeerHost = connection.Remote.Host,
            PeerPort = connection.Remote.Port,
            HasTls = Node.Runtime.Authentication.HasTls(connection.Listener),
            IsBlocked = _isBlocked,
            ConnectedMs = _connectedMs,
            HeartbeatMs = Parameters.HeartbeatMs,
            FrameBytesMax = Parameters.FrameBytesMax,
            ChannelsMax = Parameters.ChannelsMax,
            ClientProperties = Parameters.ClientProperties.Bytes,
            Channels = [.. DescribeChannels()],
        };
    }

    private async Task OpenAsync()
    {
        Subscription.CheckLength("client id", Session.ClientId);
        await Session.Admission.OpenAsync();
        await Session.WaitForTopologyAsync();
        await new ExchangeOperations(Session).DeclareStandardAsync();
        if (_clientId is not null && !await _clientId.TryAcquireAsync())
            throw new AmqpException(ReplyCode.NotAllowed, $"another connection uses the client id '{Excerpt.Of(Session.ClientId)}'")
            {
                Condition = "amqp:invalid-field",
                InvalidField = "container-id",
            };
        WriteOpened();
        if (Parameters.HeartbeatMs > 0)
            _heartbeatAtMs = MonotonicMs + (Parameters.HeartbeatMs / 2);
    }

    /// <summary>Runs the timer-driven work that is due.</summary>
    private void Watch(long publishWaitsSinceMs)
    {
        var monotonicMs = MonotonicMs;
        var stuckSinceMs = Math.Min(publishWaitsSinceMs, Inbound.WaitingSinceMs);
        SetBlocked(stuckSinceMs <= monotonicMs - BlockedAfterMs && !IsEnding);
        if (monotonicMs >= _heartbeatAtMs)
            Beat(monotonicMs);
        if (ContentDueMs <= monotonicMs && Inbound.WaitingSinceMs == long.MaxValue)
            Close(new(ReplyCode.FrameError, "the body of a message has stopped arriving"));
        if (Session.OutboundLimiter.IsInTheWay)
            Close(new(ReplyCode.ResourceError, "the client does not read its deliveries, and other clients need that memory"));

        // A client that closes the connection waits for the last frames, which confirm its publishes and its close.
        // The close timeout therefore starts only when those frames have memory.
        var isConfirmingClose = Session.Output.IsShut && !HasFailed;
        if (isConfirmingClose && Session.Connection.IsWaitingForResponseMemory)
            _disconnectAtMs = monotonicMs + CloseTimeoutMs;

        // A blocked receive loop does not notice that its socket has closed.
        if (monotonicMs >= _disconnectAtMs || (_isBlocked && Session.Connection.IsAbandoned))
        {
            Session.Connection.Dispose();
            return;
        }

        var needsChecks = isConfirmingClose || stuckSinceMs != long.MaxValue || ContentDueMs != long.MaxValue;
        var checkAtMs = needsChecks ? monotonicMs + CheckIntervalMs : long.MaxValue;
        if (stuckSinceMs != long.MaxValue && stuckSinceMs + BlockedAfterMs > monotonicMs)
            checkAtMs = Math.Min(checkAtMs, stuckSinceMs + BlockedAfterMs);
        WakeBy(Math.Min(checkAtMs, Math.Min(_heartbeatAtMs, _disconnectAtMs)));
    }

    /// <summary>
    /// Sends and checks heartbeats, twice per interval. Time is measured in calls, so a pause of this node cannot time out the client.
    /// </summary>
    private void Beat(long monotonicMs)
    {
        var intervalMs = Parameters.HeartbeatMs / 2;
        _heartbeatAtMs = monotonicMs + intervalMs;
        if (Session.Output.UnsentBytes == 0)
            WriteHeartbeat();
        _silentMs = Interlocked.Exchange(ref _hasHeard, false) || Inbound.WaitingSinceMs != long.MaxValue ? 0 : _silentMs + intervalMs;
        if (Parameters.IdleTimeoutMs is { } timeoutMs)
        {
            if (timeoutMs > 0 && _silentMs >= timeoutMs)
                Close(
                    new(
                        ReplyCode.ResourceError,
                        $"the idle timeout has expired: the client sent no frame for {timeoutMs} ms (amqp.idle.timeout.ms)"
                    )
                );
        }
        else if (_silentMs >= 2 * Parameters.HeartbeatMs)
        {
            Log(new(ReplyCode.ConnectionForced, "missed heartbeats from client"));
            _disconnectAtMs = monotonicMs;
        }
    }

    private void SetBlocked(bool isBlocked)
    {
        if (isBlocked == _isBlocked)
            return;
        _isBlocked = isBlocked;
        Node.Metrics?.Blocked.Add(isBlocked ? 1 : -1);
        var reason = Session.Topology.HasLease ? "low on memory, disk space, replicas or quota" : "no contact with the topology leader";
        WriteBlocked(isBlocked ? reason : null);
    }

    private async Task CleanUpAsync()
    {
        await CloseChannelsAsync();
        await Session.DeleteExclusiveQueuesAsync();
        SendClose(reason: null);
    }

    private void OnCleanedUp()
    {
        _isCleanedUp = true;
        _clientId?.Release();
        Session.QueueFrontend.Connections.Remove(Session.Id);
        Node.Metrics?.Connections.Add(-1);
    }

    private void SendClose(AmqpException? reason)
    {
        WriteClose(reason);
        Session.Output.Shut();
        // Clients may stop their heartbeats after a close, so only the close timeout applies.
        _heartbeatAtMs = long.MaxValue;
        _disconnectAtMs = Math.Min(_disconnectAtMs, MonotonicMs + CloseTimeoutMs);
    }
}

/// <summary>The parameters that a handshake has negotiated.</summary>
/// <param name="Protocol">The protocol name, as RabbitMQ's management API spells it.</param>
/// <param name="FrameBytesMax">The largest frame that the client accepts.</param>
public sealed record ConnectionParameters(string Protocol, int FrameBytesMax)
{
    public const int ChannelsMaxOffered = 2_047;

    private const int KeptPropertyBytesMax = 2_048;

    /// <summary>The properties that the client sent in the handshake. Oversized tables are discarded.</summary>
    public FieldTable ClientProperties
    {
        get;
        init => field = value.Bytes.Length <= KeptPropertyBytesMax ? value : default;
    }

    /// <inheritdoc cref="ClientSession.ClientId"/>
    public string ClientId { get; init; } = "";

    /// <summary>Whether to reject the connection if another one in its virtual host has claimed the client id.</summary>
    public bool IsClientIdUnique { get; init; }

    public int ChannelsMax { get; init; } = ChannelsMaxOffered;

    /// <summary>The interval in which the client expects a frame; 0 without heartbeats.</summary>
    public int HeartbeatMs { get; init; }

    /// <summary>The silence that causes an error; 0 for no limit, and null to drop the socket after two heartbeat intervals.</summary>
    public int? IdleTimeoutMs { get; init; }

    /// <summary>Names the client and its software in the node's client list.</summary>
    internal void Describe(ConnectionActivity activity)
    {
        activity.Name = TextOf("connection_name") ?? TextOf("container_id");
        activity.Software = TextOf("product") is { } product ? $"{product} {TextOf("version")}".TrimEnd() : null;

        string? TextOf(string property) => ClientProperties.Find(property)?.Text;
    }
}
