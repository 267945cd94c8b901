using LogCluster.Amqp.Wire;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp.Connections;

/// <summary>An AMQP 0-9-1 connection after its handshake. It dispatches methods to their channels.</summary>
internal sealed class AmqpConnection : QueueConnection
{
    private readonly Dictionary<ushort, ChannelLine> _lines = [];
    private readonly HashSet<ChannelLine> _touched = [];
    private readonly List<ChannelLine> _flushing = [];
    private readonly SendOrPostCallback _receive;
    private readonly bool _takesBlocks;

    /// <summary>Creates the connection after a successful handshake.</summary>
    /// <param name="capabilities">The protocol extensions that the client supports.</param>
    public AmqpConnection(ClientLogin login, ConnectionParameters parameters, FieldTable capabilities)
        : base(login, parameters)
    {
        TakesCancels = capabilities.Find("consumer_cancel_notify")?.Flag == true;
        _takesBlocks = capabilities.Find("connection.blocked")?.Flag == true;
        _receive = method => Receive((ClientMethod)method!);
        Reader = new(this, Session, method => Post(_receive, method));
    }

    public override MethodReader Reader { get; }

    /// <summary>Whether the client understands basic.cancel from a server.</summary>
    public bool TakesCancels { get; }

    public void Touch(ChannelLine line) => _touched.Add(line);

    /// <summary>
    /// Releases the memory charged for a method. For a publish, releases the message unless a publisher has taken ownership of it.
    /// </summary>
    public void Release(ClientMethod method)
    {
        if (method is not ClientMethod.Publish publish)
            Inbound.ReleaseMethod(method.MemoryBytes);
        else if (!publish.Message.Bytes.IsEmpty)
            Inbound.Drop(publish.Message);
    }

    protected override void WriteOpened() => Method(MethodId.ConnectionOpenOk).Text("").End();

    protected override void WriteHeartbeat() => new FrameWriter(Output, FrameType.Heartbeat, channel: 0).End();

    protected override void WriteClose(AmqpException? reason)
    {
        if (reason is null)
            Method(MethodId.ConnectionCloseOk).End();
        else
            FrameWriter.Close(Output, channel: 0, reason);
    }

    protected override void WriteBlocked(string? reason)
    {
        if (_takesBlocks)
            (reason is null ? Method(MethodId.ConnectionUnblocked) : Method(MethodId.ConnectionBlocked).Text(reason)).End();
    }

    protected override long FlushChannels()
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

    protected override Task CloseChannelsAsync()
    {
        foreach (var line in _lines.Values.ToList())
            line.Run();
        return Session.Waits.ForeverAsync(() => _lines.Count == 0);
    }

    protected override IEnumerable<SurveyResult.ChannelFacts> DescribeChannels() =>
        _lines.Values.Select(line => line.Describe()).OfType<SurveyResult.ChannelFacts>();

    private FrameWriter Method(MethodId id) => FrameWriter.Method(Output, channel: 0, id);

    private void Receive(ClientMethod method)
    {
        if (method.Channel != 0 && !IsEnding && FindLine(method.Channel) is { } line)
        {
            line.Add(method);
            return;
        }

        Release(method);
        if (method.Id == MethodId.ConnectionClose || (HasFailed && method.Id == MethodId.ConnectionCloseOk))
            OnClientClosed();
        if (IsEnding)
            return;
        if (method is ClientMethod.UpdateSecret && !Session.Output.IsOverfull)
            Method(method.ResponseId).End();
        else if (method.Channel == 0)
            Close(new(ReplyCode.ChannelError, "unexpected method on channel 0") { Method = method.Id });
        else
            Close(
                new(ReplyCode.NotAllowed, $"the connection has reached its limit of {Parameters.ChannelsMax} channels")
                {
                    Method = method.Id,
                }
            );
    }

    private ChannelLine? FindLine(ushort number)
    {
        if (!_lines.TryGetValue(number, out var line) && _lines.Count < Parameters.ChannelsMax)
            _lines[number] = line = new(number, this, Session);
        return line;
    }
}
