using System.Text.Unicode;
using LogCluster.Core.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Wire;

/// <summary>Appends one frame to a buffer. The caller chains calls to write the fields, and then calls <see cref="End"/>.</summary>
internal readonly struct FrameWriter
{
    public const ushort BasicClass = 60;

    private readonly WireWriter _buffer;
    private readonly ushort _channel;
    private readonly int _payloadAt;
    private readonly long _lengthBeforePayload;

    public FrameWriter(WireWriter buffer, FrameType type, ushort channel)
    {
        buffer.WriteRaw([(byte)type, (byte)(channel >> 8), (byte)channel, 0, 0, 0, 0]);
        _buffer = buffer;
        _channel = channel;
        _payloadAt = buffer.Position;
        _lengthBeforePayload = buffer.TotalLength;
    }

    public static FrameWriter Method(WireWriter buffer, ushort channel, MethodId id) =>
        new FrameWriter(buffer, FrameType.Method, channel).Long((int)id);

    /// <summary>Writes a channel.close frame, or connection.close for channel 0.</summary>
    public static void Close(WireWriter buffer, ushort channel, AmqpException reason) =>
        Method(buffer, channel, channel == 0 ? MethodId.ConnectionClose : MethodId.ChannelClose)
            .Short((int)reason.Code)
            .Text(reason.ReplyText)
            .Long((int)reason.Method)
            .End();

    public FrameWriter Raw(ReadOnlySpan<byte> bytes)
    {
        _buffer.WriteRaw(bytes);
        return this;
    }

    /// <summary>Writes an octet that contains a single flag in its first bit.</summary>
    public FrameWriter Bit(bool isSet) => Raw([Convert.ToByte(isSet)]);

    public FrameWriter Short(int value) => Raw([(byte)(value >> 8), (byte)value]);

    /// <summary>Writes a 32-bit count, capped at the largest value that every client can read.</summary>
    public FrameWriter Long(long value)
    {
        _buffer.WriteInt32(int.CreateSaturating(value));
        return this;
    }

    public FrameWriter LongLong(ulong value)
    {
        _buffer.WriteInt64((long)value);
        return this;
    }

    /// <summary>Writes a short string. Longer text is truncated at a character boundary.</summary>
    public FrameWriter Text(string text)
    {
        Span<byte> bytes = stackalloc byte[1 + byte.MaxValue];
        Utf8.FromUtf16(text, bytes[1..], out _, out var length);
        bytes[0] = (byte)length;
        return Raw(bytes[..(1 + length)]);
    }

    public FrameWriter LongBytes(ReadOnlySpan<byte> bytes) => Long(bytes.Length).Raw(bytes);

    public void End()
    {
        _buffer.PatchInt32(_payloadAt - sizeof(int), (int)(_buffer.TotalLength - _lengthBeforePayload));
        _buffer.WriteRaw([AmqpFraming.End]);
    }

    /// <summary>Completes the method frame, and appends the message's content header and body frames.</summary>
    public void EndWith(AmqpMessage message, int frameBytesMax)
    {
        End();
        var body = message.Body;
        new FrameWriter(_buffer, FrameType.Header, _channel)
            .Short(BasicClass)
            .Short(0)
            .LongLong((ulong)body.Length)
            .Raw(message.BasicProperties.Bytes.Span)
            .End();
        while (!body.IsEmpty)
        {
            var length = Math.Min(body.Length, frameBytesMax - AmqpFraming.OverheadBytes);
            var frame = new FrameWriter(_buffer, FrameType.Body, _channel);
            _buffer.WriteBody(body[..length]);
            frame.End();
            body = body[length..];
        }
    }
}
