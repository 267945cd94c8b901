using System.Buffers.Binary;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>
/// Splits a stream into AMQP 1.0 frames: size, data offset, type, channel and body (section 2.3). Eight bytes without a valid size are
/// passed on alone. They are either the protocol header after SASL, or an error to report to the client.
/// </summary>
internal sealed class Amqp10Framing : Framing
{
    public const int FrameBytesMax = 128 << 10;
    public const int FrameBytesMin = 512;
    public const int FixedHeaderBytes = 8;

    public static ReadOnlySpan<byte> AmqpHeader => "AMQP\0\x01\0\0"u8;

    public static ReadOnlySpan<byte> SaslHeader => "AMQP\x03\x01\0\0"u8;

    public override int HeaderBytes => FixedHeaderBytes;

    /// <summary>
    /// Splits a frame and validates its performative, which is absent in a heartbeat. Throws <see cref="AmqpException"/>.
    /// </summary>
    public static (ushort Channel, TypedValue Performative, ReadOnlyMemory<byte> Payload) Open(ReadOnlyMemory<byte> frame, FrameType type)
    {
        var bytes = frame.Span;
        var (size, bodyAt) = (BinaryPrimitives.ReadUInt32BigEndian(bytes), bytes[4] * sizeof(int));
        if (size != bytes.Length)
            throw Errors.Framing($"the frame size {size} is not between {FixedHeaderBytes} and {FrameBytesMax}");
        if (bodyAt < FixedHeaderBytes || bodyAt > size || bytes[5] != (byte)type)
            throw Errors.Framing($"a frame has an invalid data offset ({bytes[4]}) or type ({bytes[5]})");
        var body = new ValueReader(frame[bodyAt..]);
        var performative = body.Next();
        if (performative is not ({ Encoded.IsEmpty: true } or { IsList: true, Descriptor: > Descriptor.Unknown }))
            throw ValueReader.Malformed("a frame does not begin with a performative");
        performative.Check();
        return (BinaryPrimitives.ReadUInt16BigEndian(bytes[6..]), performative, body.Rest);
    }

    public override int BodyBytesOf(ReadOnlySpan<byte> header) =>
        BinaryPrimitives.ReadInt32BigEndian(header) is >= FixedHeaderBytes and <= FrameBytesMax and var size ? size - FixedHeaderBytes : 0;

    /// <summary>Does nothing, because <see cref="OutgoingFrame"/> has already written the frame size.</summary>
    public override void Complete(WireWriter frame) { }
}

internal enum FrameType : byte
{
    Amqp,
    Sasl,
}
