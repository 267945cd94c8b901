using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;

namespace LogCluster.Amqp10.Wire;

/// <summary>A message from a client, assembled from its transfer frames. It holds their memory until it is disposed.</summary>
internal sealed class IncomingDelivery(Transfer first) : IDisposable
{
    /// <summary>The advertised max-message-size.</summary>
    public const int BytesMax = AmqpMessage.BodyBytesMax + MessageProperties.BytesMax;

    /// <summary>The memory charged for each frame in addition to its payload, so that empty frames are not free.</summary>
    public const int FrameOverheadBytes = 192;

    private readonly List<PooledBuffer> _frames = new(capacity: 1);

    /// <summary>The fields of the first frame, with the flags of the later ones.</summary>
    public Transfer Transfer { get; private set; } = first;

    /// <summary>The size of the payload, including bytes that were dropped because it is too large.</summary>
    public long SizeBytes { get; private set; }

    public long MemoryBytes { get; private set; }

    public bool IsTooLarge => SizeBytes > BytesMax;

    /// <summary>Adds a frame.</summary>
    /// <param name="memory">A buffer for the payload and <see cref="FrameOverheadBytes"/>, which this delivery then owns.</param>
    public void Add(Transfer transfer, ReadOnlySpan<byte> payload, PooledBuffer memory)
    {
        Transfer = Transfer with { IsSettled = Transfer.IsSettled || transfer.IsSettled, IsAborted = transfer.IsAborted };
        payload.CopyTo(memory.Span);
        _frames.Add(memory);
        (SizeBytes, MemoryBytes) = (SizeBytes + payload.Length, MemoryBytes + memory.Length);
        if (IsTooLarge)
            Dispose();
    }

    /// <summary>Returns the payload in one piece, which is valid until the delivery is disposed.</summary>
    public ReadOnlyMemory<byte> Join()
    {
        if (_frames.Count > 1)
        {
            var (budget, position) = (_frames[0].Budget!, 0);
            var whole = new PooledBuffer((int)SizeBytes, budget);
            budget.Charge(whole.Length);
            foreach (var frame in _frames)
            {
                frame.Span[..^FrameOverheadBytes].CopyTo(whole.Span[position..]);
                position += frame.Length - FrameOverheadBytes;
            }

            Dispose();
            _frames.Add(whole);
        }

        return _frames[0].Memory[..(int)SizeBytes];
    }

    public void Dispose()
    {
        _frames.ForEach(static frame => frame.Dispose());
        _frames.Clear();
        MemoryBytes = 0;
    }
}
