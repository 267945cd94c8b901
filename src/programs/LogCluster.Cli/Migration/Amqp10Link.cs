using System.Buffers.Binary;
using System.Text;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Cli.Migration;

/// <summary>
/// An AMQP 1.0 connection with one link to a queue. It passes messages as encoded bytes, because a decoding client would change their
/// types. It reads frames only while a call waits for them. Calls must not overlap, and throw <see cref="IOException"/>.
/// </summary>
/// <param name="stream">The connected transport, which the link owns.</param>
/// <param name="timeout">The limit for each read and write.</param>
internal sealed class Amqp10Link(Stream stream, TimeSpan timeout) : IAsyncDisposable
{
    private const int FrameBytesMax = 128 << 10;
    private const int FrameHeaderBytes = 8;

    /// <summary>The room that each frame reserves for its header and a transfer performative.</summary>
    private const int TransferOverheadBytes = 64;

    private const uint Handle = 0;

    /// <summary>The outcomes of the sent messages by delivery id, until they are collected.</summary>
    private readonly Dictionary<uint, TypedValue> _outcomes = [];

    private readonly List<Amqp10Delivery> _received = [];
    private readonly List<ReadOnlyMemory<byte>> _fragments = [];
    private uint _receivingId;
    private long _peerFrameBytesMax = FrameBytesMax;

    // These are serial numbers, which wrap around (sections 2.5.6 and 2.6.7).
    private uint _nextIncomingId;
    private uint _nextOutgoingId;
    private uint _windowEnd;
    private uint _deliveryCount;
    private uint _creditEnd;

    private bool _isReceiver;

    private static ReadOnlySpan<byte> SaslHeader => "AMQP\u0003\u0001\0\0"u8;

    private static ReadOnlySpan<byte> AmqpHeader => "AMQP\0\u0001\0\0"u8;

    /// <summary>Authenticates, and attaches to a queue. Returns false if the server lacks AMQP 1.0, or does not serve the queue.</summary>
    public async Task<bool> TryOpenAsync(string user, string password, SourceQueue queue, bool isReceiver)
    {
        _isReceiver = isReceiver;
        if (!await TryExchangeHeaderAsync(SaslHeader.ToArray()))
            return false;
        await ExpectAsync(Descriptor.SaslMechanisms);
        await SendAsync(Descriptor.SaslInit, fields => fields.Symbol("PLAIN").Binary(Encoding.UTF8.GetBytes($"\0{user}\0{password}")));
        if ((await ExpectAsync(Descriptor.SaslOutcome))[0].Number != 0 || !await TryExchangeHeaderAsync(AmqpHeader.ToArray()))
            throw new IOException($"The AMQP 1.0 authentication of {user} failed.");
        await SendAsync(Descriptor.Open, fields =>
            fields.Text($"logctl-{Guid.NewGuid()}").Text($"vhost:{queue.Host}").Number(FrameBytesMax)
        );
        _peerFrameBytesMax = Math.Min(FrameBytesMax, (await ExpectAsync(Descriptor.Open))[2].Number ?? FrameBytesMax);
        await SendAsync(Descriptor.Begin, fields => fields.Null().Number(_nextOutgoingId).Number(int.MaxValue).Number(int.MaxValue));
        var begin = await ExpectAsync(Descriptor.Begin);
        (_nextIncomingId, _windowEnd) = (SerialOf(begin[1]), SerialOf(begin[2]));

        var address = $"/queues/{Uri.EscapeDataString(queue.Name)}";
        await SendAsync(Descriptor.Attach, fields =>
        {
            fields.Text("logctl migrate").Number(Handle).Flag(isReceiver).Number(FormatCode.Unsigned8, 0).Omit("rcv-settle-mode");
            fields.List(Descriptor.Source).Text(isReceiver ? address : null).End();
            fields.List(Descriptor.Target).Text(isReceiver ? null : address).End();
            fields.Omit("unsettled", "incomplete-unsettled").Number(_deliveryCount);
        });
        TypedValue reply;
        do
        {
            reply = await ReadAsync(mayEnd: true);
        } while (reply.Descriptor is not (Descriptor.Attach or Descriptor.Detach or Descriptor.End or Descriptor.Close));
        _deliveryCount = isReceiver ? SerialOf(reply[9]) : 0;
        return reply.Descriptor == Descriptor.Attach && !reply[isReceiver ? 5 : 6].IsNull;
    }

    /// <summary>Receives up to <c>countMax</c> of the messages that are ready. They stay in the queue until they are accepted.</summary>
    public async Task<List<Amqp10Delivery>> ReceiveAsync(uint countMax)
    {
        var end = _deliveryCount + countMax;
        await SendAsync(Descriptor.Flow, fields =>
        {
            fields.Number(_nextIncomingId).Number(int.MaxValue).Number(_nextOutgoingId).Number(int.MaxValue);
            fields.Number(Handle).Number(_deliveryCount).Number(countMax).Omit("available").Flag(true);
        });
        while (IsBefore(_deliveryCount, end))
            await ReadAsync();
        List<Amqp10Delivery> received = [.. _received];
        _received.Clear();
        return received;
    }

    public Task SettleAsync(Amqp10Delivery delivery, Descriptor outcome) =>
        SendAsync(Descriptor.Disposition, fields => fields.Flag(true).Number(delivery.Id).Omit("last").Flag(true).List(outcome).End());

    /// <summary>Sends messages in order, and returns their outcomes.</summary>
    public async Task<List<TypedValue>> PublishAsync(List<ReadOnlyMemory<byte>> messages)
    {
        var ids = new List<uint>();
        foreach (var message in messages)
        {
            while (!IsBefore(_deliveryCount, _creditEnd))
                await ReadAsync();
            ids.Add(_deliveryCount++);
            await TransferAsync(ids[^1], message);
        }

        while (!ids.TrueForAll(_outcomes.ContainsKey))
            await ReadAsync();
        var outcomes = ids.ConvertAll(id => _outcomes[id]);
        _outcomes.Clear();
        return outcomes;
    }

    /// <summary>Sends an empty frame, so that the server does not close the idle connection.</summary>
    public Task KeepAliveAsync() => WriteAsync([0, 0, 0, FrameHeaderBytes, 2, 0, 0, 0]);

    /// <summary>Closes the connection once the server has processed all settlements.</summary>
    public async Task CloseAsync()
    {
        await SendAsync(Descriptor.Detach, fields => fields.Number(Handle).Flag(true));
        await ExpectAsync(Descriptor.Detach);
        await SendAsync(Descriptor.Close, _ => { });
        await ExpectAsync(Descriptor.Close);
    }

    public ValueTask DisposeAsync() => stream.DisposeAsync();

    private static uint SerialOf(TypedValue value) => (uint)(value.Number ?? 0);

    private static bool IsBefore(uint serial, uint other) => (int)(serial - other) < 0;

    private async Task TransferAsync(uint id, ReadOnlyMemory<byte> rest)
    {
        do
        {
            while (!IsBefore(_nextOutgoingId, _windowEnd))
                await ReadAsync();
            var fragment = rest[..(int)Math.Min(rest.Length, _peerFrameBytesMax - TransferOverheadBytes)];
            rest = rest[fragment.Length..];
            _nextOutgoingId++;
            await SendAsync(
                Descriptor.Transfer,
                fields => fields.Number(Handle).Number(id).Binary(BitConverter.GetBytes(id)).Number(0).Flag(false).Flag(!rest.IsEmpty),
                fragment
            );
        } while (!rest.IsEmpty);
    }

    private async Task<bool> TryExchangeHeaderAsync(byte[] header)
    {
        await WriteAsync(header);
        return (await ReadBytesAsync(header.Length)).AsSpan().SequenceEqual(header);
    }

    private async Task<TypedValue> ExpectAsync(Descriptor expected)
    {
        while (true)
        {
            if (await ReadAsync(mayEnd: expected is Descriptor.Detach or Descriptor.Close) is var frame && frame.Descriptor == expected)
                return frame;
        }
    }

    /// <summary>Reads and applies one frame, and returns its performative.</summary>
    /// <param name="mayEnd">Whether the caller expects the server to end the link, the session or the connection.</param>
    private async Task<TypedValue> ReadAsync(bool mayEnd = false)
    {
        var header = await ReadBytesAsync(FrameHeaderBytes);
        var (size, bodyAt) = (BinaryPrimitives.ReadInt32BigEndian(header), header[4] * sizeof(int));
        if (size > FrameBytesMax || bodyAt < FrameHeaderBytes || bodyAt > size)
            throw new IOException("The server sent an invalid AMQP 1.0 frame.");
        var body = (await ReadBytesAsync(size - FrameHeaderBytes)).AsMemory(bodyAt - FrameHeaderBytes);
        var frame = TypedValue.Read(body);
        if (!mayEnd && frame.Descriptor is Descriptor.Detach or Descriptor.End or Descriptor.Close)
            throw new IOException(frame[frame.Descriptor == Descriptor.Detach ? 2 : 0][1].Text ?? "The server closed the AMQP 1.0 link.");
        Apply(frame, body[frame.Encoded.Length..]);
        return frame;
    }

    private void Apply(TypedValue frame, ReadOnlyMemory<byte> payload)
    {
        switch (frame.Descriptor)
        {
            case Descriptor.Flow:
                _windowEnd = SerialOf(frame[0]) + SerialOf(frame[1]);
                if (!frame[4].IsNull && !_isReceiver)
                    _creditEnd = SerialOf(frame[5]) + SerialOf(frame[6]);
                else if (!frame[5].IsNull && IsBefore(_deliveryCount, SerialOf(frame[5])))
                    _deliveryCount = SerialOf(frame[5]);
                break;
            case Descriptor.Transfer:
                _nextIncomingId++;
                _receivingId = _fragments.Count == 0 ? SerialOf(frame[1]) : _receivingId;
                _fragments.Add(payload);
                if (frame[5].Flag == true)
                    break;
                _received.Add(new(_receivingId, Join(_fragments)));
                _fragments.Clear();
                _deliveryCount++;
                break;
            case Descriptor.Disposition:
                var last = SerialOf(frame[2].IsNull ? frame[1] : frame[2]);
                for (var id = SerialOf(frame[1]); !IsBefore(last, id) && IsBefore(id, _deliveryCount); id++)
                    _outcomes[id] = frame[4];
                break;
        }
    }

    private static byte[] Join(List<ReadOnlyMemory<byte>> fragments) =>
        ValueWriter.Encode(writer => fragments.ForEach(fragment => writer.Raw(fragment.Span)));

    private Task SendAsync(Descriptor performative, Action<ValueWriter> writeFields, ReadOnlyMemory<byte> payload = default)
    {
        var frame = ValueWriter.Encode(writer =>
        {
            writeFields(writer.Raw([0, 0, 0, 0, 2, Convert.ToByte(performative == Descriptor.SaslInit), 0, 0]).List(performative));
            writer.End().Raw(payload.Span);
        });
        BinaryPrimitives.WriteInt32BigEndian(frame, frame.Length);
        return WriteAsync(frame);
    }

    private Task WriteAsync(byte[] bytes) => WithinTimeoutAsync(stream.WriteAsync(bytes));

    private async Task<byte[]> ReadBytesAsync(int count)
    {
        var bytes = new byte[count];
        await WithinTimeoutAsync(stream.ReadExactlyAsync(bytes));
        return bytes;
    }

    private async Task WithinTimeoutAsync(ValueTask operation)
    {
        try
        {
            await operation.AsTask().WaitAsync(timeout);
        }
        catch (TimeoutException e)
        {
            throw new IOException("The AMQP 1.0 connection timed out.", e);
        }
    }
}

/// <summary>An unsettled AMQP 1.0 message, as its encoded sections.</summary>
internal sealed record Amqp10Delivery(uint Id, ReadOnlyMemory<byte> Bytes)
{
    public IEnumerable<TypedValue> Sections => new ValueReader(Bytes).Remaining();

    public TypedValue this[Descriptor section] => Sections.FirstOrDefault(found => found.Descriptor == section);
}
