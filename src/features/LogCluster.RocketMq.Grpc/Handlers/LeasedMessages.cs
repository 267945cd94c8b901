using System.Buffers.Binary;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Handlers;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>Reads and dead-letters leased messages with the Remoting code. Throws <see cref="RemotingException"/>.</summary>
internal sealed class LeasedMessages(QueueReader reader, RetryHandler retries)
{
    private const int ReadBytes = 128 << 10;

    /// <summary>
    /// Reads the first messages of an offset range, within the request's memory and quota. Offsets below <c>NextOffset</c> without a
    /// message no longer exist.
    /// </summary>
    public async Task<(List<Message> Messages, long NextOffset)> ReadAsync(Request request, MessageQueue queue, long offset, long endOffset)
    {
        var pull = new PullMessages
        {
            Offset = offset,
            EndOffset = endOffset,
            CountMax = (int)(endOffset - offset),
            BytesMax = ReadBytes,
        };
        var pulled = await reader.ReserveAndPullAsync(request, queue, pull);
        if (pulled.ErrorCode != ErrorCode.None || pulled.NextOffset <= offset)
            throw new RemotingException(ResponseCode.Unavailable, $"Offset {offset} of {queue} cannot be read now.");
        var messages = new List<Message>(pulled.Count);
        for (var bytes = pulled.Messages; !bytes.IsEmpty; bytes = bytes[BinaryPrimitives.ReadInt32BigEndian(bytes.Span)..])
            messages.Add(MessageCodec.ReadStored(bytes));
        return (messages, Math.Min(pulled.NextOffset, endOffset));
    }

    /// <inheritdoc cref="QueueReader.WaitForQuotaAsync"/>
    public ValueTask<bool> WaitForQuotaAsync(Request request, long deadlineMs) => reader.WaitForQuotaAsync(request, deadlineMs);

    /// <summary>Stores a copy of a message in the group's dead-letter topic. The caller then accepts the original.</summary>
    public Task DeadLetterAsync(Request request, string group, string topic, Message message, int attempts)
    {
        if (topic != RocketMqTopics.RetriesOf(group))
            message.Properties[PropertyNames.RetryTopic] = Names.WireTopic(topic);
        message.Properties.Remove(PropertyNames.Region);
        message.Properties.Remove(PropertyNames.Cluster);
        message.Attempts = Math.Max(1, attempts);
        return retries.ResendAsync(request, group, message, timing: [], retriesMax: 0);
    }
}
