using System.Buffers.Binary;
using System.Net.Sockets;
using LogCluster.Core.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.LoadGenerator.Amqp;

/// <summary>
/// The AMQP 1.0 counterpart of <c>AmqpSocket</c>: one link, for loads at which a stock client would cost more than the broker. It
/// handles only messages of one frame. Not thread-safe, except for its counts.
/// </summary>
internal sealed class Amqp10Socket : IDisposable
{
    private const int HeaderBytes = 8;

    private readonly TcpClient _socket = new() { NoDelay = true };
    private WireWriter _output = new();
    private byte[] _input = new byte[2_048];
    private int _inputBytes;
    private bool _isAttached;
    private long _creditEnd;
    private long _windowEnd;
    private uint _firstTransferId;
    private uint _firstDeliveryCount;

    public uint SentCount { get; private set; }

    public uint AcceptedCount { get; private set; }

    public uint ReceivedCount { get; private set; }

    public bool CanSend => SentCount < Math.Min(_creditEnd, _windowEnd);

    public static async Task<Amqp10Socket> ConnectAsync(int port, string queue, bool receives)
    {
        var client = new Amqp10Socket();
        await client._socket.ConnectAsync("127.0.0.1", port);
        client._output.WriteRaw("AMQP\x03\x01\0\0"u8);
        client.Write(Descriptor.SaslInit, fields => fields.Symbol("PLAIN").Binary("\0guest\0guest"u8));
        client._output.WriteRaw("AMQP\0\x01\0\0"u8);
        client.Write(Descriptor.Open, fields => fields.Text("bench"));
        client.Write(Descriptor.Begin, fields => fields.Null().Number(0).Number(int.MaxValue).Number(int.MaxValue));
        client.Write(Descriptor.Attach, fields =>
        {
            fields.Text("link").Number(0).Flag(receives).Number(FormatCode.Unsigned8, 0).Null();
            fields.List(Descriptor.Source).Text($"/queues/{queue}").End().List(Descriptor.Target).Text($"/queues/{queue}").End();
            fields.Null(count: 2).Number(0);
        });
        while (!client._isAttached)
            await client.ExchangeAsync(CancellationToken.None);
        return client;
    }

    public static byte[] Message(int bodyBytes) =>
        ValueWriter.Encode(writer => writer.List(Descriptor.Header).Flag(true).End().Describe(Descriptor.Data).Binary(new byte[bodyBytes]));

    public void Send(byte[] message) =>
        Write(
            Descriptor.Transfer,
            fields => fields.Number(0).Number(SentCount).Binary(BitConverter.GetBytes(SentCount++)).Number(0),
            message
        );

    public void SetCredit(uint credit) => Write(Descriptor.Flow, fields =>
        {
            fields.Number(_firstTransferId + ReceivedCount).Number(int.MaxValue).Number(0).Number(int.MaxValue);
            fields.Number(0).Number(_firstDeliveryCount + ReceivedCount).Number(credit);
        });

    /// <summary>Sends all that was written, waits for some bytes, and handles their frames. It accepts each delivery by itself.</summary>
    public async Task ExchangeAsync(CancellationToken cancellation)
    {
        using (var output = _output)
        {
            _output = new();
            await _socket.GetStream().WriteAsync(output.WrittenMemory, cancellation);
        }

        _inputBytes += await _socket.GetStream().ReadAtLeastAsync(_input.AsMemory(_inputBytes), 1, cancellationToken: cancellation);
        if (_inputBytes == _input.Length && _input.Length < 256 << 10)
            Array.Resize(ref _input, 2 * _input.Length);
        var rest = _input.AsMemory(0, _inputBytes);
        for (; rest.Length >= HeaderBytes && SizeOf(rest.Span) is var size && size <= rest.Length; rest = rest[size..])
            Handle(TypedValue.Read(rest[HeaderBytes..size]));
        rest.CopyTo(_input);
        _inputBytes = rest.Length;
    }

    public void Dispose()
    {
        _socket.Dispose();
        _output.Dispose();
    }

    private static int SizeOf(ReadOnlySpan<byte> frame) =>
        frame.StartsWith("AMQP"u8) ? HeaderBytes : BinaryPrimitives.ReadInt32BigEndian(frame);

    private void Handle(TypedValue frame)
    {
        switch (frame.Descriptor)
        {
            case Descriptor.Begin:
                _firstTransferId = (uint)frame[1].Number!.Value;
                break;
            case Descriptor.Attach:
                (_isAttached, _firstDeliveryCount) = (true, (uint)(frame[9].Number ?? 0));
                break;
            case Descriptor.Flow:
                (_windowEnd, _creditEnd) = (frame[0].Number + frame[1].Number ?? 0, frame[5].Number + frame[6].Number ?? _creditEnd);
                break;
            case Descriptor.Transfer:
                ReceivedCount++;
                Write(Descriptor.Disposition, fields =>
                    fields.Flag(true).Value(frame[1]).Null().Flag(true).List(Descriptor.Accepted).End()
                );
                break;
            case Descriptor.Disposition when frame[4].Descriptor == Descriptor.Accepted:
                AcceptedCount += 1 + (uint)(frame[2].Number - frame[1].Number ?? 0);
                break;
            case >= Descriptor.Disposition and <= Descriptor.Close:
                throw new IOException($"The broker sent an unexpected {frame.Descriptor}.");
        }
    }

    private void Write(Descriptor performative, Action<ValueWriter> writeFields, byte[]? payload = null)
    {
        var start = _output.Position;
        var fields = new ValueWriter(_output)
            .Raw([0, 0, 0, 0, 2, Convert.ToByte(performative == Descriptor.SaslInit), 0, 0])
            .List(performative);
        writeFields(fields);
        fields.End().Raw(payload);
        _output.PatchInt32(start, _output.Position - start);
    }
}
