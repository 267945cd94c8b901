using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Node.Links;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Links;

/// <summary>
/// Encodes the link messages of the queue service. Reports, appends, staged messages and direct replies own the leases of their pooled
/// bodies. Sending transfers those leases to the receiver, which must call <see cref="Release"/>.
/// </summary>
internal sealed class QueueLinkCodec(BodyPool pool) : ILinkCodec
{
    /// <summary>Releases the bodies of a link message, if it has any.</summary>
    public static void Release(IMessage? message)
    {
        (message as QueueReport)?.Deliveries.ForEach(static delivery => BodyPool.Release(delivery.Content));
        (message as QueueAppend)?.Contents.ForEach(BodyPool.Release);
        (message as StageMessages)?.Contents.ForEach(BodyPool.Release);
        if (message is DirectReply reply)
            BodyPool.Release(reply.Content);
    }

    void ILinkCodec.Release(IMessage message) => Release(message);

    public (sbyte Kind, ReadOnlyMemory<byte> Bytes) Encode(IMessage message)
    {
        var packed = message is V011Operation operation ? V011WireFormat.Pack(operation) : message;
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, packed, version: 0);
        Release(message);
        return (MessageKinds.KindOf(packed), pool.Copy(writer.WrittenSpan));
    }

    public IMessage? Decode(sbyte kind, ReadOnlyMemory<byte> bytes) => V011WireFormat.Unpack(DecodeCopy(kind, bytes));

    private IMessage? DecodeCopy(sbyte kind, ReadOnlyMemory<byte> bytes)
    {
        if (bytes.Length < pool.PooledBytesMin)
            return MessageKinds.Decode(kind, bytes.Span);

        // These types have no other fields that reference the frame.
        switch (MessageKinds.DecodeInPlace(kind, bytes))
        {
            case QueueReport report:
                foreach (var delivery in report.Deliveries)
                    delivery.Content = pool.Copy(delivery.Content.Span);
                return report;
            case QueueAppend append:
                append.Contents = append.Contents.ConvertAll(content => pool.Copy(content.Span));
                return append;
            case DirectReply reply:
                reply.Content = pool.Copy(reply.Content.Span);
                return reply;
            default:
                return MessageKinds.Decode(kind, bytes.Span);
        }
    }
}
