using System.Net.Sockets;

namespace LogCluster.AmqpComparison.Wire;

/// <summary>A blocking connection of guest, which sends whatever it is given. Not thread-safe.</summary>
internal sealed class Connection : IDisposable
{
    public const byte MethodFrame = 1;
    public const byte HeaderFrame = 2;
    public const byte BodyFrame = 3;
    public const byte HeartbeatFrame = 8;

    /// <summary>The least that RabbitMQ accepts, so that small bodies take several frames.</summary>
    public const int FrameBytesMax = 8192;
    public const int PayloadBytesMax = FrameBytesMax - 8;

    private readonly TcpClient _socket;
    private readonly BufferedStream _input;
    private readonly List<byte> _output = [.. "AMQP"u8, 0, 0, 9, 1];

    public Connection(int port)
    {
        _socket = new("127.0.0.1", port) { NoDelay = true, ReceiveTimeout = (int)Wait.DefaultTimeout.TotalMilliseconds };
        _input = new(_socket.GetStream());
        Expect("connection.start");
        var properties = new Table { ["capabilities"] = new Table { ["consumer_cancel_notify"] = true } };
        Write(MethodFrame, 0, Method.Encode("connection.start-ok", properties, "PLAIN", "\0guest\0guest", "en_US"));
        Expect("connection.tune");
        Write(MethodFrame, 0, Method.Encode("connection.tune-ok", 100, FrameBytesMax));
        Write(MethodFrame, 0, Method.Encode("connection.open", "/"));
        Expect("connection.open-ok");
    }

    /// <summary>Frames leave together, at the next read.</summary>
    public void Write(byte type, int channel, byte[] payload) => _output.AddRange(Fields.Frame(type, channel, payload));

    public void Flush()
    {
        if (_output.Count > 0)
            (_socket.Connected ? _socket.GetStream() : throw new IOException("The socket has ended.")).Write([.. _output]);
        _output.Clear();
    }

    public (int Channel, Method Method) Read()
    {
        Flush();
        var (channel, payload) = ReadFrame(MethodFrame);
        var method = Method.Decode(payload);
        if (method.HasContent)
        {
            var header = ReadFrame(HeaderFrame).Payload;
            var body = new List<byte>();
            while (body.Count < Content.BodySizeOf(header))
                body.AddRange(ReadFrame(BodyFrame).Payload);
            new Content(header, [.. body]).AddTo(method);
        }

        return (channel, method);
    }

    public void Dispose()
    {
        _input.Dispose();
        _socket.Dispose();
    }

    private void Expect(string name)
    {
        var (_, method) = Read();
        if (method.Name != name)
            throw new InvalidDataException($"The server sent {method} instead of {name}.");
    }

    private (int Channel, byte[] Payload) ReadFrame(byte expectedType)
    {
        var head = new byte[7];
        _input.ReadExactly(head);
        var reader = new FieldReader(head);
        var (type, channel, size) = (reader.Number('B'), reader.Number('u'), reader.Number('i'));
        if (type != expectedType || size > PayloadBytesMax)
            throw new InvalidDataException($"The server sent a frame of type {type} with {size} bytes, when type {expectedType} was due.");
        var payload = new byte[size];
        _input.ReadExactly(payload);
        return _input.ReadByte() == Fields.FrameEnd ? ((int)channel, payload) : throw new InvalidDataException("A frame has no end.");
    }
}
