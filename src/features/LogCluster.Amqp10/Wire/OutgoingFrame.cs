using LogCluster.Core.Wire;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>
/// Appends one frame to a buffer. The caller writes the <see cref="Fields"/> of its performative, and then calls <c>End</c>.
/// </summary>
internal readonly struct OutgoingFrame
{
    private const byte DataOffset = Amqp10Framing.FixedHeaderBytes / sizeof(int);

    private readonly WireWriter _buffer;
    private readonly int _start;

    public OutgoingFrame(WireWriter buffer, Descriptor performative, ushort channel = 0)
    {
        var type = performative >= Descriptor.SaslMechanisms ? FrameType.Sasl : FrameType.Amqp;
        (_buffer, _start) = (buffer, buffer.Position);
        buffer.WriteRaw([0, 0, 0, 0, DataOffset, (byte)type, (byte)(channel >> 8), (byte)channel]);
        Fields = new ValueWriter(buffer).List(performative);
    }

    public static ReadOnlySpan<byte> Heartbeat => [0, 0, 0, Amqp10Framing.FixedHeaderBytes, DataOffset, 0, 0, 0];

    public ValueWriter Fields { get; }

    /// <summary>Completes the performative, and sets the frame size.</summary>
    /// <param name="payloadBytes">The size of the payload, which the caller appends next.</param>
    public void End(int payloadBytes = 0)
    {
        Fields.End();
        _buffer.PatchInt32(_start, _buffer.Position - _start + payloadBytes);
    }

    /// <summary>Ends a performative whose last field is an optional error.</summary>
    public void EndWith(AmqpException? error)
    {
        Fields.Error(error);
        End();
    }
}
