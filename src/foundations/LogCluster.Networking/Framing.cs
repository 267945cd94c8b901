using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>
/// Defines how a protocol splits a byte stream into frames. Each frame starts with a fixed-size header that contains the body length.
/// Stateless; the real network and the simulated one use the same framing.
/// </summary>
public abstract class Framing
{
    /// <summary>The Kafka framing: an int32 size followed by that many bytes. Use <see cref="Frame.Begin"/> to write a frame.</summary>
    public static Framing Kafka { get; } = new KafkaFraming();

    public abstract int HeaderBytes { get; }

    /// <summary>Whether a received frame begins with its header. Kafka's header holds only the size, so it is dropped.</summary>
    public virtual bool KeepsHeader => true;

    /// <summary>
    /// Reads the body length from a frame header. Throws <see cref="InvalidFrameException"/> for a malformed header; the channel itself
    /// rejects negative or excessive lengths.
    /// </summary>
    public abstract int BodyBytesOf(ReadOnlySpan<byte> header);

    /// <summary>
    /// Fills in the fields that depend on the finished frame, such as its size. The channel calls this method before sending.
    /// </summary>
    public abstract void Complete(WireWriter frame);

    private sealed class KafkaFraming : Framing
    {
        public override int HeaderBytes => Frame.SizeFieldBytes;

        public override bool KeepsHeader => false;

        public override int BodyBytesOf(ReadOnlySpan<byte> header) => BinaryPrimitives.ReadInt32BigEndian(header);

        public override void Complete(WireWriter frame)
        {
            var size = frame.TotalLength - Frame.SizeFieldBytes;
            Invariant.Check(size is >= 0 and <= int.MaxValue);
            frame.PatchInt32(0, (int)size);
        }
    }
}

/// <summary>A frame of Kafka's protocol: a size field of four bytes, and then the message.</summary>
public static class Frame
{
    public const int SizeFieldBytes = sizeof(int);

    /// <summary>Returns a writer that starts with an empty size field.</summary>
    public static WireWriter Begin(int capacityBytes = 512)
    {
        var frame = new WireWriter(capacityBytes);
        frame.WriteInt32(0);
        return frame;
    }
}

/// <summary>The peer sent an invalid frame; its connection is closed with one log line.</summary>
public sealed class InvalidFrameException(string message) : IOException(message);
