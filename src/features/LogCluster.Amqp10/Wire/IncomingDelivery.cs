using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Clients;

namespace LogCluster.Amqp10.Wire;

/// <summary>
/// A message from a client, assembled from its transfer frames. The first frame usually announces the body size, so all frames are copied
/// into one buffer, which then becomes the published message. It holds its memory until it is disposed.
/// </summary>
internal sealed class IncomingDelivery(Transfer first, BodyPool pool, MemoryBudget budget) : IDisposable
{
    /// <summary>The advertised max-message-size.</summary>
    public const int BytesMax = AmqpMessage.BodyBytesMax + MessageProperties.BytesMax;

    /// <summary>The memory charged for each buffer in addition to its size, so that empty deliveries are not free.</summary>
    private const int BufferOverheadBytes = 192;

    /// <summary>The bytes reserved for a footer after a body of known size.</summary>
    private const int FooterBytes = 1 << 10;

    /// <summary>
    /// The bytes reserved before a large payload, so that the stored message head, including the footer, fits before the body.
    /// </summary>
    private const int HeadroomBytes = 2 * FooterBytes;

    /// <summary>
    /// The size in bytes at which additional buffers stop doubling. Also limits the bytes that <c>JoinAsync</c> copies per turn.
    /// </summary>
    private static int StepBytes => Knob.Of(Amqp10Framing.FrameBytesMax, min: 64);

    /// <summary>The maximum number of sections up to and including the first body section.</summary>
    private const int LeadingSectionsMax = 6;

    private readonly List<Memory<byte>> _buffers = new(capacity: 1);

    /// <summary>The unused end of the last buffer.</summary>
    private Memory<byte> _free;

    /// <summary>The transfer fields of the first frame, merged with the flags of later frames.</summary>
    public Transfer Transfer { get; private set; } = first;

    /// <summary>The size of the payload, including bytes that were dropped because it is too large.</summary>
    public long SizeBytes { get; private set; }

    public long MemoryBytes { get; private set; }

    public bool IsTooLarge => SizeBytes > BytesMax;

    /// <summary>The transaction whose commit waits until this delivery is processed.</summary>
    public ClientTransaction? Transaction { get; private set; }

    public void Enlist(ClientTransaction? transaction) => (Transaction = transaction)?.BeginSend();

    /// <inheritdoc cref="ClientTransaction.EndSend"/>
    public void EndSend(string? failure)
    {
        Transaction?.EndSend(failure);
        Transaction = null;
    }

    /// <summary>Returns the bytes to reserve before adding a frame; 0 if the frame fits the last buffer.</summary>
    /// <param name="mayReserve">Whether the delivery may hold memory for its whole announced size.</param>
    public int MemoryBytesFor(Transfer transfer, ReadOnlyMemory<byte> payload, bool mayReserve)
    {
        var missingBytes = payload.Length - _free.Length;
        if (missingBytes <= 0 && _buffers.Count > 0)
            return 0;
        var expectedBytes =
            !transfer.HasMore ? 0
            : SizeBytes == 0 && mayReserve ? AnnouncedBytesOf(payload)
            : (int)Math.Min(SizeBytes, StepBytes);
        return BufferOverheadBytes + Math.Max(missingBytes, expectedBytes);
    }

    /// <summary>Appends a frame's payload, and takes ownership of the memory reserved according to <see cref="MemoryBytesFor"/>.</summary>
    public void Add(Transfer transfer, ReadOnlySpan<byte> payload, int admittedBytes)
    {
        Transfer = Transfer with
        {
            IsSettled = Transfer.IsSettled || transfer.IsSettled,
            IsAborted = transfer.IsAborted,
            TransactionId = Transfer.TransactionId ?? transfer.TransactionId,
        };
        (SizeBytes, MemoryBytes) = (SizeBytes + payload.Length, MemoryBytes + admittedBytes);
        if (admittedBytes > 0)
        {
            payload[.._free.Length].CopyTo(_free.Span);
            payload = payload[_free.Length..];
            _free = Rent(admittedBytes - BufferOverheadBytes);
            _buffers.Add(_free);
        }

        payload.CopyTo(_free.Span);
        _free = _free[payload.Length..];
        if (IsTooLarge)
            Dispose();
    }

    /// <summary>Returns the payload in one piece, valid until the delivery is disposed. A large copy takes several turns.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> JoinAsync()
    {
        _buffers[^1] = _buffers[^1][..^_free.Length];
        _free = default;
        if (_buffers is [var only])
            return only;
        var (whole, position) = (Rent((int)SizeBytes), 0);
        foreach (var buffer in _buffers)
        {
            for (var start = 0; start < buffer.Length; start += StepBytes)
            {
                if (SizeBytes > StepBytes)
                    await Task.Yield();
                buffer[start..Math.Min(buffer.Length, start + StepBytes)].CopyTo(whole[(position + start)..]);
            }

            position += buffer.Length;
            BodyPool.Release(buffer);
        }

        _buffers.Clear();
        _buffers.Add(whole);
        return whole;
    }

    public void Dispose()
    {
        EndSend("the link of a message was closed before it accepted the message");
        _buffers.ForEach(static buffer => BodyPool.Release(buffer));
        _buffers.Clear();
        _free = default;
        budget.Release(MemoryBytes);
        MemoryBytes = 0;
    }

    /// <summary>Estimates the payload size from the sections that begin in the first frame. Returns 0 if they give no valid size.</summary>
    private static int AnnouncedBytesOf(ReadOnlyMemory<byte> start)
    {
        try
        {
            var end = 0L;
            for (var i = 0; i < LeadingSectionsMax && end < start.Length; i++)
                end += ValueReader.AnnouncedSizeOf(start[(int)end..]);
            return end <= BytesMax ? (int)end + FooterBytes : 0;
        }
        catch (AmqpException)
        {
            // The frame may end within a section header. The complete message is validated later.
            return 0;
        }
    }

    private Memory<byte> Rent(int bytes) =>
        bytes < pool.PooledBytesMin ? new byte[bytes] : pool.Rent(HeadroomBytes + bytes)[HeadroomBytes..];
}
