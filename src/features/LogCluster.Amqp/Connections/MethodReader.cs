using LogCluster.Amqp.Wire;
using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp.Connections;

/// <summary>
/// Decodes the frames of an open connection into methods, and joins each publish with its content. Runs on the receive loop, and blocks
/// that loop at the limits of the <see cref="InboundLimiter"/>. The caller must clear the reader after an <see cref="AmqpException"/>.
/// </summary>
/// <param name="post">Receives each decoded method, and takes ownership of its memory.</param>
internal sealed class MethodReader(AmqpConnection connection, ClientSession session, Action<ClientMethod> post) : IFrameReader
{
    private readonly Dictionary<ushort, Content> _incomplete = [];
    private long _incompleteBytes;

    public ArrivalDeadline Deadline { get; } = new(session.InboundLimiter.Budget);

    public ValueTask ReadAsync(ReadOnlyMemory<byte> frame)
    {
        var (type, channel, payload) = AmqpFraming.Open(frame, connection.Parameters.FrameBytesMax);
        var content = _incomplete.GetValueOrDefault(channel);
        switch (type)
        {
            case FrameType.Heartbeat when channel == 0:
                return default;
            case FrameType.Method when content is null:
                return ReadMethodAsync(channel, payload);
            case FrameType.Header when content is { Bytes: null } && new FieldReader(payload).Short() == FrameWriter.BasicClass:
                return ReadHeaderAsync(content, payload);
            case FrameType.Body when content is { Bytes: not null }:
                ReadBody(content, payload.Span);
                return default;
            default:
                throw new AmqpException(ReplyCode.UnexpectedFrame, $"unexpected frame of type {type} on channel {channel}")
                {
                    Method = content?.Method.Id ?? MethodId.None,
                };
        }
    }

    /// <summary>Discards partially received messages and releases their memory.</summary>
    public void Clear()
    {
        session.InboundLimiter.Budget.Release(_incompleteBytes);
        _incompleteBytes = 0;
        foreach (var content in _incomplete.Values)
            BodyPool.Release(content.Bytes ?? default);
        _incomplete.Clear();
        Deadline.Stop();
    }

    private async ValueTask ReadMethodAsync(ushort channel, ReadOnlyMemory<byte> payload)
    {
        var method = ClientMethod.Read(channel, payload);
        if (method is ClientMethod.Publish publish)
        {
            if (channel == 0 || _incomplete.Count >= connection.Parameters.ChannelsMax)
                throw new AmqpException(ReplyCode.ChannelError, "expected 'channel.open'") { Method = method.Id };
            // Between the id with the reserved field, and the flags.
            _incomplete.Add(channel, new(publish, payload[6..^1].ToArray()));
            return;
        }

        if (method is ClientMethod.UpdateSecret update)
            await connection.Login.RefreshAsync(update.Secret).CausedByAsync(method.Id);

        await session.InboundLimiter.AdmitMethodAsync(method.MemoryBytes);
        post(method);
    }

    private async ValueTask ReadHeaderAsync(Content content, ReadOnlyMemory<byte> payload)
    {
        var reader = new FieldReader(payload);
        reader.Take(2 * sizeof(short));
        content.MissingBytes = content.Method.BodyBytes = reader.LongLong();
        var properties = new BasicProperties(reader.Rest);
        properties.Check();
        var bodyBytes = content.IsKept ? (int)content.MissingBytes : 0;
        var memoryBytes = AmqpMessage.MemoryBytesOf(content.Route.Length + sizeof(int) + properties.Bytes.Length + bodyBytes);
        if (_incompleteBytes > 2L * AmqpMessage.BodyBytesMax)
            throw new AmqpException(ReplyCode.ResourceError, "the connection has begun too many large messages at once");
        await session.InboundLimiter.AdmitMessageAsync(memoryBytes, _incompleteBytes);
        _incompleteBytes += memoryBytes;
        content.Bytes = AmqpMessage.Allocate(content.Route, properties.Bytes.Span, bodyBytes, session.Node.Budgets.Bodies);
        if (_incompleteBytes > AmqpFraming.FrameBytesMin && !Deadline.IsRunning)
        {
            content.IsTimed = true;
            Deadline.OnProgress(0, session.Node.MonotonicMs);
            session.Strand.Wake();
        }

        ReadBody(content, []);
    }

    private void ReadBody(Content content, ReadOnlySpan<byte> piece)
    {
        if ((ulong)piece.Length > content.MissingBytes)
            throw new AmqpException(ReplyCode.FrameError, "a message body is longer than its header declares")
            {
                Method = content.Method.Id,
            };
        if (content.IsKept)
            piece.CopyTo(content.Bytes!.Value.Span[^(int)content.MissingBytes..]);
        content.MissingBytes -= (ulong)piece.Length;
        if (content.IsTimed)
            Deadline.OnProgress(piece.Length, session.Node.MonotonicMs);
        if (content.MissingBytes > 0)
            return;
        content.Method.Message = new(content.Bytes!.Value);
        _incomplete.Remove(content.Method.Channel);
        _incompleteBytes -= content.Method.Message.MemoryBytes;
        if (content.IsTimed)
            TimeNext();
        post(content.Method);
    }

    /// <summary>Restarts the arrival deadline for the largest incomplete message. Only one message is timed at a time.</summary>
    private void TimeNext()
    {
        var next = _incompleteBytes > 0 ? _incomplete.Values.MaxBy(content => content.Bytes?.Length ?? 0) : null;
        next?.IsTimed = true;
        Deadline.Stop();
        if (next is not null)
            Deadline.OnProgress(0, session.Node.MonotonicMs);
    }

    private sealed record Content(ClientMethod.Publish Method, byte[] Route)
    {
        /// <summary>The message buffer; null until the content header arrives.</summary>
        public Memory<byte>? Bytes { get; set; }

        public ulong MissingBytes { get; set; }

        public bool IsTimed { get; set; }

        /// <summary>Whether the body is stored. An oversized body is read and discarded, so that only its channel fails.</summary>
        public bool IsKept => Method.BodyBytes <= AmqpMessage.BodyBytesMax;
    }
}
