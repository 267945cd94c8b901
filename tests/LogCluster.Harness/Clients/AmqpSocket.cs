using System.Buffers;
using System.Net;
using System.Net.Sockets;
using System.Text;
using static System.Buffers.Binary.BinaryPrimitives;

namespace LogCluster.Harness.Clients;

/// <summary>
/// An AMQP connection with one channel, for loads at which a stock client would cost more than the broker. It sends and reads only while
/// its caller awaits it. A body begins with a number. Calls throw <see cref="IOException"/> when the connection or the
/// channel ends, and <see cref="TimeoutException"/> when the broker stays silent. Not thread-safe.
/// </summary>
public sealed class AmqpSocket : IDisposable
{
    private const int HeaderBytes = 7;
    private const int InputBytesMax = 256 << 10;
    private const int PayloadBytesMax = (128 << 10) - HeaderBytes - 1;
    private const byte MethodFrame = 1;
    private const byte HeaderFrame = 2;
    private const byte BodyFrame = 3;

    private readonly NetworkStream _stream;
    private readonly ArrayBufferWriter<byte> _output = new();

    /// <summary>The confirms that have overtaken an earlier one.</summary>
    private readonly HashSet<long> _early = [];
    private byte[] _input = new byte[1_024];
    private int _inputBytes;
    private byte[]? _response;
    private AmqpDelivery _delivery;
    private (long Bytes, long MissingBytes) _body;

    private AmqpSocket(Socket socket) => _stream = new(socket, ownsSocket: true);

    public Action<AmqpDelivery>? OnDelivery { get; set; }

    /// <summary>Bytes have arrived, or the connection has ended.</summary>
    public bool HasInput => _stream.Socket.Poll(0, SelectMode.SelectRead);

    public long PublishedCount { get; private set; }

    /// <summary>So many publishes, from the first on, are confirmed.</summary>
    public long ConfirmedCount { get; private set; }

    /// <summary>Logs in, by default as guest, and asks for no heartbeats.</summary>
    public static async Task<AmqpSocket> ConnectAsync(string address, int port, AmqpAccount? account = null)
    {
        var (user, password, virtualHost) = account ?? new("guest", "guest", "/");
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(IPAddress.Parse(address), port);
            var client = new AmqpSocket(socket);
            client._output.Write("AMQP\0\0\x09\x01"u8);
            await client.UntilAsync(() => client._response is not null);
            await client.CallAsync(Method.StartOk, [.. Long(""), .. Short("PLAIN"), .. Long($"\0{user}\0{password}"), .. Short("en_US")]);
            client.Write(Method.TuneOk, [0, 1, 0, 2, 0, 0, 0, 0]);
            await client.CallAsync(Method.Open, [.. Short(virtualHost), 0, 0]);
            await client.CallAsync(Method.OpenChannel, [0]);
            return client;
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            socket.Dispose();
            throw new IOException($"cannot connect: {e.Message}", e);
        }
    }

    /// <summary>The frames of a message for <see cref="Publish"/>, with a body of at least eight bytes.</summary>
    public static AmqpTemplate Template(
        string queue,
        int bodyBytes,
        string exchange = "",
        int? delayMs = null,
        byte? priority = null,
        int? ttlMs = null,
        bool isTransient = false
    )
    {
        byte[] headers = [.. Short("x-delay"), (byte)'I', .. Int(delayMs ?? 0)];
        (int Flag, byte[] Bytes)[] properties =
        [
            (0x20, delayMs is null ? [] : [.. Int(headers.Length), .. headers]),
            (0x10, isTransient ? [1] : [2]),
            (0x08, priority is null ? [] : [priority.Value]),
            (0x01, ttlMs is null ? [] : Short($"{ttlMs}")),
        ];
        var flags = (byte)properties.Where(one => one.Bytes.Length > 0).Sum(one => one.Flag);
        var frames = new ArrayBufferWriter<byte>();
        WriteFrame(frames, MethodFrame, [.. Int((int)Method.Publish), 0, 0, .. Short(exchange), .. Short(queue), 0]);
        WriteFrame(frames, HeaderFrame, [0, 60, 0, 0, .. Int(0), .. Int(bodyBytes), flags, 0, .. properties.SelectMany(one => one.Bytes)]);
        var numberAt = frames.WrittenCount + HeaderBytes;
        for (var left = bodyBytes; left > 0; left -= PayloadBytesMax)
            WriteFrame(frames, BodyFrame, new byte[Math.Min(left, PayloadBytesMax)]);
        return new(frames.WrittenSpan.ToArray(), numberAt);
    }

    /// <param name="type">"classic" or "quorum" for a durable queue; null for an exclusive one.</param>
    public async Task<(int Messages, int Consumers)> DeclareAsync(string queue, string? type)
    {
        const byte Durable = 2;
        const byte Exclusive = 4;
        byte[] table = type is null ? [] : [.. Short("x-queue-type"), (byte)'S', .. Long(type)];
        var flags = type is null ? Exclusive : Durable;
        var response = await CallAsync(Method.Declare, [0, 0, .. Short(queue), flags, .. Int(table.Length), .. table]);
        return (ReadInt32BigEndian(response.AsSpan(^8)), ReadInt32BigEndian(response.AsSpan(^4)));
    }

    public Task BindAsync(string queue, string exchange, string key) =>
        CallAsync(Method.Bind, [0, 0, .. Short(queue), .. Short(exchange), .. Short(key), 0, .. Long("")]);

    public Task DeleteAsync(string queue) => CallAsync(Method.Delete, [0, 0, .. Short(queue), 0]);

    public Task SelectConfirmsAsync() => CallAsync(Method.SelectConfirms, [0]);

    /// <summary>The name of the queue is also the tag of the consumer.</summary>
    public async Task ConsumeAsync(string queue, int prefetch)
    {
        await CallAsync(Method.Qos, [0, 0, .. Int(prefetch), 0]);
        await CallAsync(Method.Consume, [0, 0, .. Short(queue), .. Short(queue), 0, .. Long("")]);
    }

    public void Publish(AmqpTemplate message, long number)
    {
        WriteInt64BigEndian(message.Frames.AsSpan(message.NumberAt), number);
        _output.Write(message.Frames);
        PublishedCount++;
    }

    /// <summary>Sends the method and the header of a publish, but not its body.</summary>
    public ValueTask AnnounceAsync(string queue, int bodyBytes)
    {
        var message = Template(queue, bodyBytes);
        _output.Write(message.Frames.AsSpan(..(message.NumberAt - HeaderBytes)));
        return FlushAsync();
    }

    public void Acknowledge(AmqpDelivery delivery)
    {
        Span<byte> method = stackalloc byte[13];
        WriteInt32BigEndian(method, (int)Method.Ack);
        WriteInt64BigEndian(method[4..], delivery.Tag);
        method[^1] = 0;
        WriteFrame(_output, MethodFrame, method);
    }

    /// <summary>Completes when the broker has confirmed the close. Deliveries that come meanwhile are dropped.</summary>
    public Task CloseAsync()
    {
        OnDelivery = null;
        return CallAsync(Method.Close, [0, 200, 0, .. Int(0)]);
    }

    public async ValueTask UntilAsync(Func<bool> isReached)
    {
        while (!isReached())
            await ExchangeAsync();
        await FlushAsync();
    }

    /// <summary>Sends all that was written, waits for some bytes, and handles their frames.</summary>
    public async ValueTask ExchangeAsync()
    {
        await FlushAsync();
        var count = await _stream.ReadAsync(_input.AsMemory(_inputBytes)).AsTask().WaitAsync(Wait.LongTimeout);
        _inputBytes += count > 0 ? count : throw new IOException("the broker has closed the socket");
        if (_inputBytes == _input.Length && _input.Length < InputBytesMax)
            Array.Resize(ref _input, 2 * _input.Length);
        var rest = _input.AsSpan(0, _inputBytes);
        while (rest.Length > HeaderBytes && HeaderBytes + ReadInt32BigEndian(rest[3..]) is var end && end < rest.Length)
        {
            if (rest[0] == MethodFrame)
                Handle((Method)ReadInt32BigEndian(rest[HeaderBytes..]), rest[(HeaderBytes + sizeof(int))..end]);
            else if (rest[0] == HeaderFrame)
                _body.Bytes = _body.MissingBytes = ReadInt64BigEndian(rest[(HeaderBytes + sizeof(int))..]);
            else if (rest[0] == BodyFrame)
                ReadBody(rest[HeaderBytes..end]);
            rest = rest[(end + 1)..];
        }

        rest.CopyTo(_input);
        _inputBytes = rest.Length;
    }

    public void Dispose() => _stream.Dispose();

    private void ReadBody(ReadOnlySpan<byte> piece)
    {
        if (_body.MissingBytes == _body.Bytes)
            _delivery = _delivery with { Number = ReadInt64BigEndian(piece) };
        _body.MissingBytes -= piece.Length;
        if (_body.MissingBytes == 0)
            OnDelivery?.Invoke(_delivery);
    }

    private void Handle(Method method, ReadOnlySpan<byte> fields)
    {
        switch (method)
        {
            case Method.Deliver:
                var name = fields.Slice(1, fields[0]);
                var queue = Ascii.Equals(name, _delivery.Queue) ? _delivery.Queue : Encoding.ASCII.GetString(name);
                _delivery = new(queue, ReadInt64BigEndian(fields[(name.Length + 1)..]), fields[name.Length + 9] != 0, Number: 0);
                break;
            case Method.Ack:
                if (fields[^1] == 0)
                    _early.Add(ReadInt64BigEndian(fields));
                else
                    ConfirmedCount = Math.Max(ConfirmedCount, ReadInt64BigEndian(fields));
                while (_early.Remove(ConfirmedCount + 1))
                    ConfirmedCount++;
                break;
            case Method.Nack:
                throw new IOException("the broker has refused a message");
            case Method.Close or Method.CloseChannel:
                throw new IOException(Encoding.UTF8.GetString(fields.Slice(3, fields[2])));
            default:
                _response = fields.ToArray();
                break;
        }
    }

    private async Task<byte[]> CallAsync(Method method, byte[] fields)
    {
        _response = null;
        Write(method, fields);
        await UntilAsync(() => _response is not null);
        return _response!;
    }

    private async ValueTask FlushAsync()
    {
        if (_output.WrittenCount > 0)
            await _stream.WriteAsync(_output.WrittenMemory);
        _output.ResetWrittenCount();
    }

    private void Write(Method method, byte[] fields) =>
        WriteFrame(_output, MethodFrame, [.. Int((int)method), .. fields], channel: Convert.ToByte(method >= Method.OpenChannel));

    private static void WriteFrame(ArrayBufferWriter<byte> output, byte type, ReadOnlySpan<byte> payload, byte channel = 1)
    {
        Span<byte> header = [type, 0, channel, 0, 0, 0, 0];
        WriteInt32BigEndian(header[3..], payload.Length);
        output.Write(header);
        output.Write(payload);
        output.Write<byte>([0xCE]);
    }

    private static byte[] Int(int value) => BitConverter.GetBytes(IPAddress.HostToNetworkOrder(value));

    private static byte[] Short(string text) => [(byte)text.Length, .. Encoding.ASCII.GetBytes(text)];

    private static byte[] Long(string text) => [.. Int(text.Length), .. Encoding.ASCII.GetBytes(text)];

    /// <summary>The class in the upper half, and the method in the lower.</summary>
    private enum Method
    {
        StartOk = 0x0A_000B,
        TuneOk = 0x0A_001F,
        Open = 0x0A_0028,
        Close = 0x0A_0032,
        OpenChannel = 0x14_000A,
        CloseChannel = 0x14_0028,
        Declare = 0x32_000A,
        Bind = 0x32_0014,
        Delete = 0x32_0028,
        Qos = 0x3C_000A,
        Consume = 0x3C_0014,
        Publish = 0x3C_0028,
        Deliver = 0x3C_003C,
        Ack = 0x3C_0050,
        Nack = 0x3C_0078,
        SelectConfirms = 0x55_000A,
    }
}

/// <summary>The frames of a publish. Each use writes its number into them, so only one client may use it at a time.</summary>
public sealed record AmqpTemplate(byte[] Frames, int NumberAt);

public sealed record AmqpAccount(string User, string Password, string VirtualHost);

public readonly record struct AmqpDelivery(string Queue, long Tag, bool IsRedelivered, long Number);
