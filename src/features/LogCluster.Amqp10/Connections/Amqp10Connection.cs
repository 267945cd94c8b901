using LogCluster.Amqp10.Sessions;
using LogCluster.Amqp10.Wire;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Connections;

/// <summary>An AMQP 1.0 connection after its handshake (section 2.4). It dispatches frames to their sessions.</summary>
internal sealed class Amqp10Connection : QueueConnection
{
    /// <summary>The sessions that the client has not ended, keyed by the client's channel number.</summary>
    private readonly Dictionary<ushort, Session> _byChannel = [];

    /// <summary>The sessions that either side still uses.</summary>
    private readonly HashSet<Session> _sessions = [];
    private readonly HashSet<Session> _touched = [];
    private readonly List<Session> _flushing = [];
    private readonly NumberPool _channels = new();
    private readonly TaskCompletionSource _sessionsClosed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>
    /// The bytes still charged for handled requests. They stay charged while the output buffer is full, which blocks clients that never
    /// read.
    /// </summary>
    private int _requestBytes;
    private long _withheldBytes;
    private bool _isOpened;
    private bool _isOrderly;

    public Amqp10Connection(ClientLogin login, ConnectionParameters parameters)
        : base(login, parameters)
    {
        SendOrPostCallback receive = frame => Receive((ClientFrame)frame!);
        Reader = new(this, frame => Post(receive, frame));
    }

    public override FrameReader Reader { get; }

    protected override long WithheldBytes => _withheldBytes;

    private OpenTransactions Transactions => field ??= new(lastId: WallClockMs << 20);

    public override void PostPermissionsChanged() =>
        Post(_ => _sessions.SelectMany(session => session.Links).ToList().ForEach(link => link.Endpoint?.Reauthorize()), state: null);

    protected override void WriteOpened()
    {
        _isOpened = true;
        Handshake.WriteOpen(Output, Login, hasFailed: false);
    }

    protected override void WriteHeartbeat() => Output.WriteRaw(OutgoingFrame.Heartbeat);

    protected override void WriteClose(AmqpException? reason)
    {
        if (!_isOpened)
            Handshake.WriteRejection(Output, Login, Parameters.ClientProperties, reason);
        else
            new PerformativeWriter(Output).WriteClose(reason);
    }

    protected override long FlushChannels()
    {
        var sinceMs = long.MaxValue;
        _withheldBytes = 0;
        _flushing.AddRange(_touched);
        foreach (var session in _flushing)
        {
            sinceMs = Math.Min(sinceMs, session.Flush());
            _withheldBytes += session.Transfers.WithheldBytes;
            if (!session.HasWork)
                _touched.Remove(session);
            if (session.IsClosed && _sessions.Remove(session))
            {
                _channels.Release(session.Channel);
                CountObjects(-1);
            }
        }

        _flushing.Clear();
        if (!IsOutputFull)
        {
            Inbound.ReleaseMethod(_requestBytes);
            _requestBytes = 0;
        }

        if (IsEnding && _sessions.Count == 0)
            _sessionsClosed.TrySetResult();
        return sinceMs;
    }

    protected override Task CloseChannelsAsync()
    {
        foreach (var session in _sessions)
            session.End(_isOrderly);
        return _sessionsClosed.Task;
    }

    protected override IEnumerable<SurveyResult.ChannelFacts> DescribeChannels() =>
        _sessions.Where(session => !session.IsEnding).Select(session => session.Describe());

    private void Receive(ClientFrame frame)
    {
        if (frame.Performative.Descriptor is Descriptor.None or Descriptor.Disposition)
            Inbound.ReleaseMethod(frame.MemoryBytes);
        else
            _requestBytes += frame.MemoryBytes;
        try
        {
            Dispatch(frame);
        }
        catch (AmqpException e)
        {
            frame.Delivery?.Dispose();
            Close(e);
        }
    }

    private void Dispatch(ClientFrame frame)
    {
        var (channel, performative) = frame;
        switch (performative.Descriptor)
        {
            case Descriptor.Close:
                _isOrderly |= !IsEnding && !Errors.IsReportedBy(performative);
                OnClientClosed();
                break;
            case var _ when IsEnding:
                frame.Delivery?.Dispose();
                break;
            case Descriptor.None:
                SessionOn(channel).Receive(frame.Handle, frame.Delivery);
                break;
            case Descriptor.Begin:
                OnBegin(channel, Begin.Read(performative));
                break;
            case >= Descriptor.Attach and <= Descriptor.End:
                SessionOn(channel).Receive(performative);
                if (performative.Descriptor == Descriptor.End)
                    _byChannel.Remove(channel);
                break;
            default:
                throw Errors.IllegalState($"an open connection does not accept {performative.Descriptor}");
        }
    }

    private Session SessionOn(ushort channel) =>
        _byChannel.GetValueOrDefault(channel) ?? throw Errors.IllegalState($"channel {channel} has no session");

    private void OnBegin(ushort channel, Begin begin)
    {
        if (begin.RemoteChannel is not null || _byChannel.ContainsKey(channel))
            throw Errors.IllegalState($"channel {channel} already has a session, or its begin has a remote-channel");
        if (_sessions.Count > Parameters.ChannelsMax)
            throw new AmqpException(ReplyCode.ResourceError, $"the connection has reached its limit of {_sessions.Count} sessions");
        CountObjects(1);
        var session = new Session(this, _channels.Take(), begin, touched => _touched.Add(touched)) { Transactions = Transactions };
        _byChannel.Add(channel, session);
        _sessions.Add(session);
        _ = GuardAsync(() => session.StartAsync(channel));
    }
}
