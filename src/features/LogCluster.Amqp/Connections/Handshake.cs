using System.Text;
using LogCluster.Amqp.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;
using LogCluster.Security.Sasl;

namespace LogCluster.Amqp.Connections;

/// <summary>
/// Runs the handshake from the protocol header to connection.open (section 2.2.4), on the receive loop. An unexpected frame closes the
/// connection with an <see cref="IOException"/>, so an unauthenticated client holds at most one frame of memory.
/// </summary>
internal sealed class Handshake(ClientLogin login) : IHandshake
{
    private const int HeartbeatSeconds = 60;

    private static readonly string[] Capabilities =
    [
        "publisher_confirms",
        "exchange_exchange_bindings",
        "basic.nack",
        "consumer_cancel_notify",
        "connection.blocked",
        "authentication_failure_close",
        "consumer_priorities",
        "per_consumer_qos",
        "direct_reply_to",
    ];

    private ConnectionParameters _terms = new("AMQP 0-9-1", AmqpFraming.FrameBytesMax);
    private FieldTable _capabilities;

    /// <summary>The next expected method; <see cref="MethodId.None"/> for the protocol header.</summary>
    private MethodId _expected;

    /// <summary>
    /// Whether authentication was throttled. The handshake then continues unauthenticated and fails at connection.open, because clients
    /// report any close before connection.tune as a wrong password and stop retrying.
    /// </summary>
    private bool _isThrottled;

    public async Task<QueueConnection?> ReadAsync(ReadOnlyMemory<byte> frame)
    {
        try
        {
            if (_expected == MethodId.None)
                await StartAsync(frame);
            else if (ReadMethod(frame) is { } method)
                return await HandleAsync(method);
            return null;
        }
        catch (AmqpException e)
        {
            await login.SendAsync(buffer => FrameWriter.Close(buffer, channel: 0, e));
            // A refused authentication has its own line in the log.
            throw _isThrottled || e.Code == ReplyCode.AccessRefused ? new IOException(e.Message) : new InvalidFrameException(e.ReplyText);
        }
    }

    private async Task StartAsync(ReadOnlyMemory<byte> header)
    {
        // Old clients name the version 0-9 in this way.
        if (!header.Span.SequenceEqual(AmqpFraming.ProtocolHeader) && !header.Span.SequenceEqual("AMQP\x01\x01\0\x09"u8))
        {
            await login.SendAsync(buffer => buffer.WriteRaw(AmqpFraming.ProtocolHeader));
            throw new InvalidFrameException("This listener requires AMQP 0-9-1 or 1.0, but the client uses another protocol.");
        }

        var capabilities = Field.Of("capabilities", FieldTable.Of(Capabilities.Select(name => Field.Of(name, true))));
        var properties = FieldTable.Of(login.ServerProperties.Prepend(capabilities));
        var mechanisms = string.Join(' ', login.Mechanisms);
        _expected = MethodId.ConnectionStartOk;
        await login.SendAsync(buffer =>
            FrameWriter
                .Method(buffer, 0, MethodId.ConnectionStart)
                .Raw([0, 9])
                .LongBytes(properties.Bytes.Span)
                .LongBytes(Encoding.ASCII.GetBytes(mechanisms))
                .LongBytes("en_US"u8)
                .End()
        );
    }

    /// <summary>Decodes the method in a frame. Returns null for a heartbeat.</summary>
    private ClientMethod? ReadMethod(ReadOnlyMemory<byte> frame)
    {
        var (type, channel, payload) = AmqpFraming.Open(frame, _terms.FrameBytesMax);
        if (type == FrameType.Heartbeat && _expected == MethodId.ConnectionOpen)
            return null;
        var method = type == FrameType.Method && channel == 0 ? ClientMethod.Read(channel, payload) : null;
        return method?.Id == _expected ? method : throw new AmqpException(ReplyCode.UnexpectedFrame, $"expected {_expected}");
    }

    private async Task<AmqpConnection?> HandleAsync(ClientMethod method)
    {
        switch (method)
        {
            case ClientMethod.StartOk start:
                await AuthenticateAsync(start);
                _capabilities = start.Properties.Find("capabilities")?.Table ?? default;
                _terms = _terms with { ClientProperties = start.Properties };
                _expected = MethodId.ConnectionTuneOk;
                await login.SendAsync(buffer =>
                    FrameWriter
                        .Method(buffer, 0, MethodId.ConnectionTune)
                        .Short(_terms.ChannelsMax)
                        .Long(_terms.FrameBytesMax)
                        .Short(HeartbeatSeconds)
                        .End()
                );
                return null;
            case ClientMethod.TuneOk tune:
                if (
                    tune
                    is not {
                        FrameMax: 0 or (>= AmqpFraming.FrameBytesMin and <= AmqpFraming.FrameBytesMax),
                        ChannelMax: <= ConnectionParameters.ChannelsMaxOffered
                    }
                )
                    throw new AmqpException(ReplyCode.NotAllowed, "frame_max or channel_max is outside of what the node has offered")
                    {
                        Method = method.Id,
                    };
                _terms = _terms with
                {
                    FrameBytesMax = tune.FrameMax == 0 ? _terms.FrameBytesMax : (int)tune.FrameMax,
                    ChannelsMax = tune.ChannelMax == 0 ? _terms.ChannelsMax : tune.ChannelMax,
                    HeartbeatMs = tune.HeartbeatSeconds * 1_000,
                };
                _expected = MethodId.ConnectionOpen;
                return null;
            default:
                if (_isThrottled)
                    throw new AmqpException(ReplyCode.ConnectionForced, AuthenticationThrottle.RetryAdvice) { Method = method.Id };
                await login.EnterAsync(((ClientMethod.OpenConnection)method).VirtualHost).CausedByAsync(method.Id);
                return new(login, _terms, _capabilities);
        }
    }

    private async Task AuthenticateAsync(ClientMethod.StartOk start)
    {
        var outcome = await login.AuthenticateAsync(start.Mechanism, start.Response);
        _isThrottled = outcome == LoginOutcome.Withheld;
        if (outcome == LoginOutcome.Refused)
            throw new AmqpException(
                ReplyCode.AccessRefused,
                $"Login was refused using authentication mechanism {start.Mechanism}. For details see the broker logfile."
            );
    }
}
