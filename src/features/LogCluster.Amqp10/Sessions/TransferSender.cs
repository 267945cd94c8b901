using LogCluster.Amqp10.Wire;
using LogCluster.Core;
using LogCluster.Core.Buffers;

namespace LogCluster.Amqp10.Sessions;

/// <summary>
/// Splits a session's deliveries into transfer frames, within the client's incoming window (section 2.5.6). The remainder is
/// withheld, in order, until the window opens.
/// </summary>
internal sealed class TransferSender(Session session, uint initialWindow)
{
    /// <summary>An upper bound on the frame header and the transfer performative.</summary>
    private const int OverheadBytes = 48;

    private readonly LinkedList<(Delivery Delivery, int Bytes)> _withheld = [];
    private long _window = initialWindow;
    private uint _nextDeliveryId;

    public uint NextTransferId { get; private set; }

    public bool IsBlocked => _window <= 0;

    public long WithheldBytes { get; private set; }

    /// <summary>The monotonic time when the oldest withheld delivery reached the head of the queue.</summary>
    public long BlockedSinceMs { get; private set; }

    /// <summary>Sends a delivery, and withholds the frames that exceed the client's window.</summary>
    /// <param name="payload">Valid only during the call.</param>
    public void Send(OutgoingLink link, ulong? tag, Payload payload)
    {
        // Otherwise this delivery would overtake the withheld ones.
        Invariant.Check(_withheld.Count == 0 || IsBlocked);
        var delivery = new Delivery(link, tag, payload);
        if (TryWrite(ref delivery))
            return;
        var (prefix, body, footer) = delivery.Rest;
        if (_withheld.Count == 0)
            BlockedSinceMs = session.Connection.MonotonicMs;
        _withheld.AddLast((delivery with { Rest = new(prefix.ToArray(), BodyPool.Retain(body), footer.ToArray()) }, payload.Length));
        WithheldBytes += payload.Length;
        link.WithheldCount++;
    }

    public void OnFlow(Flow flow)
    {
        _window = flow.IncomingWindow - (long)Math.Max(0, (int)(NextTransferId - (flow.NextIncomingId ?? 0)));
        for (; _withheld.First is { } first && TryWrite(ref first.ValueRef.Delivery); BlockedSinceMs = session.Connection.MonotonicMs)
            Remove(first);
    }

    /// <summary>Discards the withheld deliveries of a closing link. The link's detach frame aborts any partially sent delivery.</summary>
    public void Drop(OutgoingLink link)
    {
        for (var next = _withheld.First; next is { } node && link.WithheldCount > 0; )
        {
            next = node.Next;
            if (node.Value.Delivery.Link == link)
                Remove(node);
        }
    }

    private void Remove(LinkedListNode<(Delivery Delivery, int Bytes)> node)
    {
        Invariant.Check(WithheldBytes >= node.Value.Bytes && node.Value.Delivery.Link.WithheldCount > 0);
        _withheld.Remove(node);
        WithheldBytes -= node.Value.Bytes;
        node.Value.Delivery.Link.WithheldCount--;
        BodyPool.Release(node.Value.Delivery.Rest.Body);
    }

    /// <summary>Writes frames while the window is open. Returns whether the delivery is complete.</summary>
    private bool TryWrite(ref Delivery delivery)
    {
        for (; delivery.Rest.Length > 0 && _window > 0; _window--, NextTransferId++)
        {
            if (delivery is { Id: null, Tag: { } tag })
                delivery.Link.OnSent(_nextDeliveryId, tag);
            var id = delivery.Id ??= _nextDeliveryId++;
            var length = Math.Min(delivery.Rest.Length, session.Connection.Parameters.FrameBytesMax - OverheadBytes);
            session.Writer.WriteTransfer(
                delivery.Link.Handle,
                id,
                settled: delivery.Tag is null,
                more: length < delivery.Rest.Length,
                length
            );
            delivery.Rest = delivery.Rest.WriteTo(session.Connection.Output, length);
        }

        return delivery.Rest.Length == 0;
    }

    /// <summary>An outgoing delivery with its unsent payload.</summary>
    /// <param name="Id">Null until the first frame is written.</param>
    private record struct Delivery(OutgoingLink Link, ulong? Tag, Payload Rest, uint? Id = null);
}
