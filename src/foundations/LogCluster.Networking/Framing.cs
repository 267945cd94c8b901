using System.Buffers.Binary;
using LogCluster.Core;
using LogCluster.Core.Wire;

namespace LogCluster.Networking;

/// <summary>
/// How a protocol cuts a stream of bytes into frames: each begins with a header of a fixed size, which tells how many bytes follow.
/// Stateless; the real network and the simulated one use the same framing.
/// </summary>
public abstract class Framing
{
    /// <summary>An int32 size, then that many bytes. A writer of such a frame comes from <see cref="Frame.Begin"/>.</summary>
    public static Framing Kafka { get; } = new KafkaFraming();

    public abstract int HeaderBytes { get; }

    /// <summary>Whether a received frame begins with its header. Kafka's header holds only the size, so it is dropped.</summary>
    public virtual bool KeepsHeader => true;

    /// <summary>
    /// The number of bytes after the header. The channel refuses a number that is negative or too large; for any other fault of the header
    /// this throws <see cref="InvalidFrameException"/>.
    /// </summary>
    public abstract int BodyBytesOf(ReadOnlySpan<byte> header);

    /// <summary>
    /// Fills in what is known only when a frame has been written, such as its size. The channel calls it before it sends.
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
