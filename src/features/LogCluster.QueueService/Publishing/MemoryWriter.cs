using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Writes to a temporary queue. Without a response, a topic send is retried until the queue's node responds or is fenced. Rejecting it
/// would make its publisher duplicate it in the other subscriptions. Other AMQP 0-9-1 publishes are rejected, as in RabbitMQ.
/// </summary>
internal sealed class MemoryWriter(AmqpQueue queue, LengthGuard guard, TopologyCache topology, NodeLinks links, AmqpContext node)
    : QueueWriter(queue, guard, topology, node)
{
    private readonly Uuid _id = node.NewId();
    private long _sequence;

    protected override int BatchBytesMax => Knob.Of(48 << 10);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        var leader = Queue.LeaderOf(0, Node);
        if (leader == NodeId.None)
            return null;
        if (leader != Node.Self)
            await links.WaitForRoomAsync(peer => peer == leader);
        var append = new QueueAppend
        {
            Queue = Queue.Id,
            Writer = _id,
            Sequence = _sequence,
            Contents = batch.ConvertAll(publication => BodyPool.Retain(publication.Message.Bytes)),
        };
        var result = await links.CallAsync<QueueCounts>(leader, append);
        if (
            result is null
            && !Queue.IsLost(Node.Image)
            && (Queue.Subscription is not null || batch.Exists(one => one.Message.Properties.IsAmqp10))
        )
            return null;
        if (result is not { Messages: < 0 })
            _sequence++;
        // A slow subscriber loses nothing: its publishers wait.
        if (Queue.Subscription is not null && result is { Messages: >= 0 and var takenCount })
        {
            if (takenCount == 0)
                return null;
            batch.RemoveRange((int)takenCount, batch.Count - (int)takenCount);
        }

        return result switch
        {
            null when Queue.IsLost(Node.Image) => (batch.Count, ""),
            null => (0, "its node did not respond"),
            { Messages: < 0 } => null,
            var counts => ((int)counts.Messages, "it is temporary, and has exhausted its memory and disk limits"),
        };
    }
}
