using LogCluster.Amqp.Wire;
using LogCluster.AmqpComparison.Wire;
using LogCluster.Core.Wire;
using LogCluster.Networking;

namespace LogCluster.Simulation.Amqp;

/// <summary>A connection of AMQP on the simulated network. It sends whatever it is given. Disposing cuts it without a word.</summary>
internal sealed class AmqpClient : IDisposable
{
    public const int Port = 5672;

    private readonly IFrameChannel _socket;
    private readonly List<AmqpChannel> _channels = [];

    /// <summary>Sends nothing before <see cref="LogInAsync"/>.</summary>
    public AmqpClient(IFrameChannel socket, TimeProvider time)
    {
        (_socket, Time) = (socket, time);
        socket.UseFraming(new AmqpFraming());
        _channels.Add(new(this, 0));
        Disconnected = ReceiveAsync();
    }

    public TimeProvider Time { get; }

    /// <summary>Channel 0. It gets connection.blocked, and knows why the connection has ended.</summary>
    public AmqpChannel Control => _channels[0];

    public Task Disconnected { get; }

    public int HeartbeatCount { get; private set; }

    public bool AnswersHeartbeats { get; set; } = true;

    public static byte[] Frame(FrameType type, int channel, byte[] payload) => Fields.Frame((byte)type, channel, payload);

    public async Task LogInAsync(AmqpLogin login)
    {
        Send(AmqpFraming.ProtocolHeader.ToArray());
        await Control.ReplyAsync();
        var capabilities = new Table { ["consumer_cancel_notify"] = true, ["connection.blocked"] = true };
        var properties = new Table { ["capabilities"] = capabilities };
        await Control.CallAsync("connection.start-ok", properties, "PLAIN", $"\0{login.User}\0{login.Password}");
        Control.Send("connection.tune-ok", 0, AmqpFraming.FrameBytesMax, login.HeartbeatSeconds);
        await Control.CallAsync("connection.open", login.VirtualHost);
    }

    public async Task<AmqpChannel> OpenAsync(bool confirms = true)
    {
        var channel = new AmqpChannel(this, _channels.Count);
        _channels.Add(channel);
        if (Control.End is { } end)
            throw end;
        await channel.CallAsync("channel.open");
        if (confirms)
            await channel.CallAsync("confirm.select");
        return channel;
    }

    public async Task CloseAsync()
    {
        await Control.CallAsync("connection.close", 200);
        Dispose();
    }

    /// <summary>Sends whole frames. The simulated network never makes a sender wait.</summary>
    public void Send(byte[] frames) => Send(_socket, frames);

    public static void Send(IFrameChannel socket, ReadOnlySpan<byte> frames)
    {
        if (socket.HasPeerClosed)
            return;
        var writer = new WireWriter(frames.Length);
        writer.WriteRaw(frames);
        _ = socket.SendAsync(writer).AsTask();
    }

    public void Dispose() => _socket.Dispose();

    private async Task ReceiveAsync()
    {
        try
        {
            while (true)
            {
                var (channel, payload) = await ReadAsync(FrameType.Method);
                var method = Method.Decode(payload);
                if (method.HasContent)
                    (await ReadContentAsync()).AddTo(method);
                _channels[channel].Receive(method);
                if (Control.End is { } end)
                    throw end;
            }
        }
        catch (Exception e)
        {
            Dispose();
            _channels.ToList().ForEach(channel => channel.Fail(e));
        }
    }

    private async Task<Content> ReadContentAsync()
    {
        var (_, header) = await ReadAsync(FrameType.Header);
        List<byte> body = [];
        while (body.Count < Content.BodySizeOf(header))
            body.AddRange((await ReadAsync(FrameType.Body)).Payload);
        return new(header, [.. body]);
    }

    private async Task<(int Channel, byte[] Payload)> ReadAsync(FrameType expected)
    {
        while (true)
        {
            using var frame = await _socket.ReceiveAsync() ?? throw new IOException("The node has closed the connection.");
            var (type, channel, payload) = AmqpFraming.Open(frame.Memory, AmqpFraming.FrameBytesMax);
            if (type != FrameType.Heartbeat)
                return type == expected ? (channel, payload.ToArray()) : throw new InvalidDataException($"{type} came for {expected}.");
            HeartbeatCount++;
            if (AnswersHeartbeats)
                Send(Frame(FrameType.Heartbeat, 0, []));
        }
    }
}

internal sealed record AmqpLogin(string User = "guest", string Password = "guest", string VirtualHost = "/", int HeartbeatSeconds = 0);

/// <summary>The node has closed a channel or the connection.</summary>
internal sealed class AmqpClosedException(Method close) : IOException(close.ToString())
{
    public int Code => (int)close.Number("code");
}
