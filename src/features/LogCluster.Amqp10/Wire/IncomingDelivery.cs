using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp10.Wire;

/// <summary>A message from a client, assembled from its transfer frames. It holds their memory until it is disposed.</summary>
internal sealed class IncomingDelivery(Transfer first, InboundLimiter memory) : IDisposable
{
    /// <summary>The advertised max-message-size.</summary>
    public const int BytesMax = AmqpMessage.BodyBytesMax + MessageProperties.BytesMax;

    /// <summary>The memory charged for each frame in addition to its payload, so that empty frames are not free.</summary>
    public const int FrameOverheadBytes = 192;

    private readonly List<ReadOnlyMemory<byte>> _frames = new(capacity: 1);

    /// <summary>The fields of the first frame, with the flags of the later ones.</summary>
    public Transfer Transfer { get; private set; } = first;

    /// <summary>The size of the payload, including bytes that were dropped because it is too large.</summary>
    public long SizeBytes { get; private set; }

    public long MemoryBytes { get; private set; }

    public bool IsTooLarge => SizeBytes > BytesMax;

    /// <summary>Adds a frame, and takes over the memory that was admitted for its payload and overhead.</summary>
    public void Add(Transfer transfer, ReadOnlySpan<byte> payload)
    {
        Transfer = Transfer with { IsSettled = Transfer.IsSettled || transfer.IsSettled, IsAborted = transfer.IsAborted };
        _frames.Add(memory.Bodies.Copy(payload));
        (SizeBytes, MemoryBytes) = (SizeBytes + payload.Length, MemoryBytes + payload.Length + FrameOverheadBytes);
        if (IsTooLarge)
            Dispose();
    }

    /// <summary>Returns the payload in one piece, which is valid until the delivery is disposed.</summary>
    public ReadOnlyMemory<byte> Join()
    {
        if (_frames.Count > 1)
        {
            var (whole, position) = (memory.Bodies.Rent((int)SizeBytes), 0);
            foreach (var frame in _frames)
            {
                frame.CopyTo(whole[position..]);
                position += frame.Length;
                BodyPool.Release(frame);
            }

            _frames.Clear();
            _frames.Add(whole);
        }

        return _frames[0];
    }

    public void Dispose()
    {
        _frames.ForEach(BodyPool.Release);
        _frames.Clear();
        memory.TransferBudget.Release(MemoryBytes);
        MemoryBytes = 0;
    }
}
