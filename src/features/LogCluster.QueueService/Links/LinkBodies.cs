using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.QueueService.Links;

/// <summary>
/// Manages the pooled bodies in reports, appends, staged messages and direct replies. Such a link message owns their leases. Sending
/// transfers it to the receiver, which must call <see cref="Release"/>.
/// </summary>
internal static class LinkBodies
{
    /// <summary>Releases the bodies of a link message, if it has any.</summary>
    public static void Release(IMessage? message)
    {
        (message as QueueReport)?.Deliveries.ForEach(static delivery => BodyPool.Release(delivery.Content));
        (message as QueueAppend)?.Contents.ForEach(BodyPool.Release);
        (message as ParticipantCall)?.Contents.ForEach(BodyPool.Release);
        if (message is DirectReply reply)
            BodyPool.Release(reply.Content);
    }

    /// <summary>Encodes a message for another node and releases its bodies. The caller must release the result.</summary>
    public static (sbyte Kind, ReadOnlyMemory<byte> Bytes) Encode(IMessage? message, BodyPool pool)
    {
        if (message is null)
            return MessageKinds.Encode(message);
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, message, version: 0);
        Release(message);
        return (MessageKinds.KindOf(message), pool.Copy(writer.WrittenSpan));
    }

    /// <summary>Decodes a message so that it outlives the received frame. Returns null if it is malformed or unknown.</summary>
    public static IMessage? Decode(sbyte kind, ReadOnlyMemory<byte> bytes, BodyPool pool)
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
