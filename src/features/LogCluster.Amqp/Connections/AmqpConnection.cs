using LogCluster.Amqp.Wire;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Runtime;

namespace LogCluster.Amqp.Connections;

/// <summary>
/// One connection after its handshake: it hands methods to their channels, sends at the end of each turn, keeps the heartbeats, and
/// cleans up. The methods that begin with Post may be called on any thread; all else runs on the strand of its session.
/// </summary>
internal sealed class AmqpConnection : IStrandOwner, IOpenConnection
{
    /// <summary>After its last frame, the node waits so long for the client to close the socket.</summary>
    private const int CloseTimeoutMs = 3_000;

    /// <summary>A client learns that it is blocked when its publishes have not moved for so long. A fail-over is shorter.</summary>
    private const int BlockedAfterMs = 3_000;

    private const int CheckIntervalMs = 1_000;

    private readonly Session _session;
    private readonly Dictionary<ushort, ChannelLine> _lines = [];
    private readonly HashSet<ChannelLine> _touched = [];
    private readonly List<ChannelLine> _flushing = [];
    private readonly SendOrPostCallback _receive;
    private long _heartbeatAtMs = long.MaxValue;
    private int _silentHalves;
    private long _disconnectAtMs = long.MaxValue;
    private bool _isBlocked;
    private bool _isCleanedUp;
    private bool _isDisconnected;

    public AmqpConnection(QueueFrontend frontend, Connection connection, SessionParameters terms)
    {
        _session = new(frontend, connection, terms, this);
        _receive = method => Receive((ClientMethod)method!);
        Reader = new(_session, method => _session.Strand.Post(_receive, method));
    }

    /// <summary>Belongs to the receiving loop.</summary>
    public MethodReader Reader { get; }

    /// <summary>It has sent connection.close, and carries out no more methods.</summary>
    public bool HasFailed { get; private set; }

    public SessionAdmission Admission => _session.Admission;

    private AmqpContext Node => _session.Node;

    /// <summary>Completes when the client has its response to connection.open.</summary>
    public Task PostOpenAsync()
    {
        var opened = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Node.Metrics?.Connections.Add(1);
        _session.QueueFrontend.Connections.Add(_session.Id, this);
        _session.Strand.Post(() => _ = GuardAsync(OpenAsync, then: opened.SetResult));
        return opened.Task;
    }

    public void PostClose(AmqpException reason) => _session.Strand.Post(() => Close(reason));

    public Task<SurveyResult.ConnectionFacts?> DescribeAsync()
    {
        var facts = new TaskCompletionSource<SurveyResult.ConnectionFacts?>(TaskCreationOptions.RunContinuationsAsynchronously);
        _session.Strand.Post(() => facts.SetResult(_session.IsEnding ? null : Describe(_session.Connection, _session.Terms)));
        return facts.Task;
    }

    public void PostFenced() =>
        _session.Strand.Post(() =>
        {
            if (_session.DependsOnNode)
                Close(new(ReplyCode.ConnectionForced, "the cluster has taken this node for dead"));
        });

    public void PostDisconnected() =>
        _session.Strand.Post(() =>
        {
            _isDisconnected = true;
            _session.IsForced |= _session.Connection.IsDismissed;
            _session.Output.Shut();
            _session.Waits.Abandon();
            End();
        });

    /// <summary>Closes the connection with an error.</summary>
    public void Close(AmqpException reason)
    {
        if (HasFailed)
            return;
        HasFailed = true;
        _session.IsForced |= reason.Code == ReplyCode.ConnectionForced;
        if (!_session.IsForced && !_isDisconnected)
            _session.Log(reason);
        FrameWriter.Close(_session.Output.Buffer, channel: 0, reason);
        SendPendingClose();
        _session.Waits.Abandon();
        End();
    }

    public void Touch(ChannelLine line) => _touched.Add(line);

    /// <summary>Gives back the memory of a method, and of a message that no publisher has taken over.</summary>
    public void Release(ClientMethod method)
    {
        if (method is not ClientMethod.Publish publish)
            _session.InboundLimiter.ReleaseMethod(method.MemoryBytes);
        else if (!publish.Message.Bytes.IsEmpty)
            _session.InboundLimiter.Drop(publish.Message);
    }

    public void OnTurnBeginning() => _session.BeginTurn();

    public void OnTurnEnding()
    {
        var publishWaitsSinceMs = FlushChannels();
        if (!_isDisconnected)
            Watch(publishWaitsSinceMs);
        _session.Waits.Check();
        _session.InboundLimiter.Flush();
        _session.Output.Flush();
        _session.OutboundLimiter.Flush(_session.Output.MemoryBytes);
        _session.EndTurn();
        if (_isDisconnected && _isCleanedUp)
            _session.Stop();
    }

    public void OnFailure(Exception failure)
    {
        Node.Report(failure);
        // The failure may have interrupted a frame.
        _session.Connection.Dispose();
        Close(new(ReplyCode.InternalError, "the node has failed; its log says why"));
    }

    private SurveyResult.ConnectionFacts Describe(Connection connection, SessionParameters terms) =>
        new()
        {
            Id = _session.Id,
            Node = Node.Self.Value,
            VirtualHost = terms.VirtualHost,
            User = terms.User,
            Principal = $"{connection.Caller.Principal}",
            Host = connection.Local.Host,
            Port = connection.Local.Port,
            PeerHost = connection.Remote.Host,
            PeerPort = connection.Remote.Port,
            HasTls = Node.Runtime.Authentication.HasTls(connection.Listener),
            IsBlocked = _isBlocked,
            ConnectedMs = terms.ConnectedMs,
            HeartbeatMs = terms.HeartbeatMs,
            FrameBytesMax = terms.FrameBytesMax,
            ChannelsMax = terms.ChannelsMax,
            ClientProperties = terms.ClientProperties.Bytes,
            Channels = [.. _lines.Values.Select(line => line.Describe()).OfType<SurveyResult.ChannelFacts>()],
        };

    private async Task OpenAsync()
    {
        await Admission.OpenAsync();
        await _session.WaitForTopologyAsync();
        await new ExchangeOperations(_session).DeclareStandardAsync();
        _session.Output.Method(0, MethodId.ConnectionOpenOk).Text("").End();
        if (_session.Terms.HeartbeatMs > 0)
            _heartbeatAtMs = Node.MonotonicMs + (_session.Terms.HeartbeatMs / 2);
    }

    private void Receive(ClientMethod method)
    {
        if (method.Channel != 0 && !_session.IsEnding && FindLine(method.Channel) is { } line)
        {
            line.Add(method);
            return;
        }

        Release(method);
        if (HasFailed && method.Id is MethodId.ConnectionCloseOk or MethodId.ConnectionClose)
            _disconnectAtMs = Math.Min(_disconnectAtMs, Node.MonotonicMs + 10);
        else if (_session.IsEnding || method.Id == MethodId.ConnectionClose)
            End();
        else if (method is ClientMethod.UpdateSecret && !_session.Output.IsOverfull)
            _session.Output.Method(0, method.ResponseId).End();
        else if (method.Channel == 0)
            Close(new(ReplyCode.ChannelError, "unexpected method on channel 0") { Method = method.Id });
        else
            Close(
                new(ReplyCode.NotAllowed, $"the connection has reached its limit of {_session.Terms.ChannelsMax} channels")
                {
                    Method = method.Id,
                }
            );
    }

    private ChannelLine? FindLine(ushort number)
    {
        if (!_lines.TryGetValue(number, out var line) && _lines.Count < _session.Terms.ChannelsMax)
            _lines[number] = line = new(number, this, _session);
        return line;
    }

    /// <summary>Returns since when the slowest publish waits.</summary>
    private long FlushChannels()
    {
        var sinceMs = long.MaxValue;
        _flushing.Clear();
        _flushing.AddRange(_touched);
        foreach (var line in _flushing)
        {
            line.Flush();
            sinceMs = Math.Min(sinceMs, line.PublishWaitsSinceMs);
            if (!line.HasWork)
                _touched.Remove(line);
            if (line.IsClosed && _lines.GetValueOrDefault(line.Number) == line)
                _lines.Remove(line.Number);
        }

        return sinceMs;
    }

    /// <summary>Does what is due by the clock.</summary>
    private void Watch(long publishWaitsSinceMs)
    {
        var monotonicMs = Node.MonotonicMs;
        var stuckSinceMs = Math.Min(publishWaitsSinceMs, _session.InboundLimiter.WaitingSinceMs);
        SetBlocked(stuckSinceMs <= monotonicMs - BlockedAfterMs && !_session.IsEnding);
        if (monotonicMs >= _heartbeatAtMs)
            Beat(monotonicMs);
        if (Reader.ContentDueMs <= monotonicMs && _session.InboundLimiter.WaitingSinceMs == long.MaxValue)
            Close(new(ReplyCode.FrameError, "the body of a message has stopped arriving"));
        if (_session.OutboundLimiter.IsInTheWay)
            Close(new(ReplyCode.ResourceError, "the client does not read, and others wait for the memory of its messages"));
        // A receiving loop that waits does not notice the end of its socket.
        if (monotonicMs >= _disconnectAtMs || (_isBlocked && _session.Connection.IsAbandoned))
        {
            _session.Connection.Dispose();
            return;
        }

        var checkAtMs =
            stuckSinceMs == long.MaxValue && Reader.ContentDueMs == long.MaxValue ? long.MaxValue : monotonicMs + CheckIntervalMs;
        if (stuckSinceMs != long.MaxValue && stuckSinceMs + BlockedAfterMs > monotonicMs)
            checkAtMs = Math.Min(checkAtMs, stuckSinceMs + BlockedAfterMs);
        _session.Alarm.WakeBy(Math.Min(checkAtMs, Math.Min(_heartbeatAtMs, _disconnectAtMs)));
    }

    /// <summary>Runs twice in each interval. It counts its own runs, so a pause of this node is not held against the client.</summary>
    private void Beat(long monotonicMs)
    {
        const int SilentHalvesMax = 4;
        _heartbeatAtMs = monotonicMs + (_session.Terms.HeartbeatMs / 2);
        if (_session.Output.UnsentBytes == 0)
            new FrameWriter(_session.Output.Buffer, FrameType.Heartbeat, channel: 0).End();
        var hasHeard = Reader.TakeHeard();
        _silentHalves = hasHeard || _session.InboundLimiter.WaitingSinceMs != long.MaxValue ? 0 : _silentHalves + 1;
        if (_silentHalves < SilentHalvesMax)
            return;
        _session.Log(new(ReplyCode.ConnectionForced, "missed heartbeats from client"));
        _disconnectAtMs = monotonicMs;
    }

    private void SetBlocked(bool isBlocked)
    {
        if (isBlocked == _isBlocked)
            return;
        _isBlocked = isBlocked;
        Node.Metrics?.Blocked.Add(isBlocked ? 1 : -1);
        if (!_session.Terms.TakesBlocks)
            return;
        var reason = _session.Topology.HasLease ? "low on memory, disk space, replicas or quota" : "no contact with the topology leader";
        if (isBlocked)
            _session.Output.Method(0, MethodId.ConnectionBlocked).Text(reason).End();
        else
            _session.Output.Method(0, MethodId.ConnectionUnblocked).End();
    }

    private void End()
    {
        if (_session.IsEnding)
            return;
        _session.IsEnding = true;
        Admission.Close();
        SetBlocked(false);
        _session.Strand.Post(() => _ = GuardAsync(CleanUpAsync, then: OnCleanedUp));
    }

    /// <summary>The channels first finish the methods that have arrived, so a client may publish and close at once.</summary>
    private async Task CleanUpAsync()
    {
        foreach (var line in _lines.Values.ToList())
            line.Run();
        await _session.Waits.ForeverAsync(() => _lines.Count == 0);
        await _session.DeleteExclusiveQueuesAsync();
        _session.Output.Method(0, MethodId.ConnectionCloseOk).End();
        SendPendingClose();
    }

    private void OnCleanedUp()
    {
        _isCleanedUp = true;
        _session.QueueFrontend.Connections.Remove(_session.Id);
        Node.Metrics?.Connections.Add(-1);
    }

    private void SendPendingClose()
    {
        _session.Output.Shut();
        _disconnectAtMs = Math.Min(_disconnectAtMs, Node.MonotonicMs + CloseTimeoutMs);
    }

    private async Task GuardAsync(Func<Task> work, Action then)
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

        then();
    }
}
