using LogCluster.Amqp10.Wire;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Protocols;

namespace LogCluster.Amqp10.Connections;

/// <summary>
/// Validates the frames of an open connection and assembles multi-frame deliveries. It runs on the receive loop, which it blocks only when
/// the user's transfer memory is exhausted.
/// </summary>
/// <param name="post">Receives each frame, and takes ownership of its memory.</param>
internal sealed class FrameReader(Amqp10Connection connection, Action<ClientFrame> post) : IFrameReader
{
    private readonly Dictionary<(ushort Channel, uint Handle), IncomingDelivery> _incomplete = [];
    private long _incompleteBytes;

    public ArrivalDeadline Deadline { get; } = new(connection.Inbound.TransferBudget);

    public async ValueTask ReadAsync(ReadOnlyMemory<byte> bytes)
    {
        var (channel, performative, payload) = Amqp10Framing.Open(bytes, FrameType.Amqp);
        if (performative.IsNull)
            return;
        var isTransfer = performative.Descriptor == Descriptor.Transfer;
        var frame = new ClientFrame(channel, isTransfer ? default : TypedValue.Read(performative.Encoded.ToArray()));
        await connection.Inbound.AdmitMethodAsync(frame.MemoryBytes);
        if (isTransfer)
            await AssembleAsync(frame, Transfer.Read(performative), payload);
        else if (_incomplete.Count > 0 && performative.Descriptor is Descriptor.Detach or Descriptor.End)
            Drop(channel, performative.Descriptor == Descriptor.Detach ? Detach.HandleOf(performative) : null);
        post(frame);
    }

    public void Clear() => Drop(channel: null, handle: null);

    private async ValueTask AssembleAsync(ClientFrame frame, Transfer transfer, ReadOnlyMemory<byte> payload)
    {
        if (_incompleteBytes > 2L * IncomingDelivery.BytesMax)
            throw new AmqpException(ReplyCode.ResourceError, "the connection has too many bytes in incomplete deliveries");
        var key = (frame.Channel, frame.Handle = transfer.Handle);
        var delivery = _incomplete.GetValueOrDefault(key) ?? new(transfer, connection.Inbound.Bodies, connection.Inbound.TransferBudget);
        if (transfer.DeliveryId is { } id && id != delivery.Transfer.DeliveryId)
            throw Errors.IllegalState($"delivery {id} began before delivery {delivery.Transfer.DeliveryId} on its link was complete");
        var memoryBytes = delivery.MemoryBytesFor(transfer, payload, mayReserve: _incomplete.Count == 0);
        var admitting = memoryBytes > 0 ? connection.Inbound.AdmitTransferAsync(memoryBytes, _incompleteBytes) : default;

        // Waiting for memory is not the client's fault.
        if (!admitting.IsCompleted)
            Deadline.Stop();
        await admitting;
        _incompleteBytes -= delivery.MemoryBytes;
        delivery.Add(transfer, payload.Span, memoryBytes);
        if (transfer is { HasMore: true, IsAborted: false })
        {
            _incomplete[key] = delivery;
            _incompleteBytes += delivery.MemoryBytes;
        }
        else
        {
            _incomplete.Remove(key);
            frame.Delivery = delivery;
        }

        if (_incomplete.Count == 0)
            Deadline.Stop();
        else
            Deadline.OnProgress(frame.Delivery is null ? payload.Length : 0, connection.MonotonicMs);
    }

    private void Drop(ushort? channel, long? handle)
    {
        foreach (var (key, delivery) in _incomplete)
        {
            if (key.Channel != (channel ?? key.Channel) || key.Handle != (handle ?? key.Handle))
                continue;
            _incomplete.Remove(key);
            _incompleteBytes -= delivery.MemoryBytes;
            delivery.Dispose();
        }

        if (_incomplete.Count == 0)
            Deadline.Stop();
    }
}

/// <summary>A received frame, passed from the receive loop to the connection's strand for processing.</summary>
/// <param name="Performative">A copy of the performative; absent for a transfer.</param>
internal sealed record ClientFrame(ushort Channel, TypedValue Performative)
{
    public int MemoryBytes => Performative.Encoded.Length + 128;

    /// <summary>The handle of the link to which a transfer frame belongs.</summary>
    public uint Handle { get; set; }

    /// <summary>The delivery that a transfer completes or aborts.</summary>
    public IncomingDelivery? Delivery { get; set; }
}
