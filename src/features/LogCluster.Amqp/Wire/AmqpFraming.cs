using System.Buffers.Binary;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp.Wire;

/// <summary>
/// Splits a stream into AMQP 0-9-1 frames: type, channel, size, payload and end byte (section 4.2.3). Other input is passed on as eight
/// bytes, so the session receives the whole protocol header and can report invalid frames.
/// </summary>
internal sealed class AmqpFraming : Framing
{
    public const int FrameBytesMax = 131_072;
    public const int FrameBytesMin = 4_096;

    /// <summary>The size in bytes of a frame's header and end marker.</summary>
    public const int OverheadBytes = 8;

    public const byte End = 0xCE;

    public static ReadOnlySpan<byte> ProtocolHeader => "AMQP\0\0\x09\x01"u8;

    public override int HeaderBytes => OverheadBytes - 1;

    public override int BodyBytesOf(ReadOnlySpan<byte> header) =>
        IsKnown((FrameType)header[0]) && BinaryPrimitives.ReadUInt32BigEndian(header[3..]) is <= FrameBytesMax and var size
            ? (int)size + 1
            : 1;

    /// <summary>Does nothing, because <see cref="FrameWriter"/> has already completed each frame.</summary>
    public override void Complete(WireWriter frame) { }

    /// <summary>
    /// Splits a received frame into type, channel and payload. As in RabbitMQ, the negotiated size limit applies only to the payload.
    /// </summary>
    public static (FrameType Type, ushort Channel, ReadOnlyMemory<byte> Payload) Open(ReadOnlyMemory<byte> frame, int bytesMax)
    {
        var fields = new FieldReader(frame);
        var type = (FrameType)fields.Octet();
        var channel = fields.Short();
        var size = fields.Long();
        if (!IsKnown(type))
            throw new AmqpException(ReplyCode.FrameError, $"the frame type {type} is unknown");
        if (size > bytesMax)
            throw new AmqpException(ReplyCode.FrameError, $"a frame of {size} bytes is larger than the agreed {bytesMax}");
        var payload = fields.Take(size);
        return fields.Octet() == End
            ? (type, channel, payload)
            : throw new AmqpException(ReplyCode.FrameError, "a frame lacks its end byte");
    }

    private static bool IsKnown(FrameType type) => type is FrameType.Method or FrameType.Header or FrameType.Body or FrameType.Heartbeat;
}

internal enum FrameType : byte
{
    Method = 1,
    Header = 2,
    Body = 3,
    Heartbeat = 8,
}
