using LogCluster.Core.Wire;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Handles message lookups. There is no index, so a lookup by key is a bounded scan that begins with the newest messages.
/// </summary>
internal sealed class LookupHandler(RocketMqContext node, TopicDirectory topics, BrokerRoutes routes, QueueReader reader)
{
    private const int ScanMsMax = 5_000;
    private const int WindowOffsets = 4_096;
    private const int CountMax = 64;
    private const int BytesMax = 5 << 20;

    /// <summary>Handles request 33, which names a message by its physical offset.</summary>
    public async Task<Command> ViewAsync(Request request) =>
        new(ResponseCode.Success) { Body = await ReadAsync(request, request.Command.Long("offset")) };

    /// <summary>Returns the encoded message at a physical offset of the request's topic.</summary>
    public async Task<ReadOnlyMemory<byte>> ReadAsync(Request request, long physicalOffset)
    {
        var topic = Names.KafkaTopic(
            request.Command.Optional("topic") ?? throw RemotingException.Unsupported("a lookup by offset id without a topic")
        );
        var position = PhysicalOffset.From(physicalOffset);
        if (position.IsRetry != RocketMqTopics.IsRetry(topic) || position.Partition == PhysicalOffset.PendingPartition)
            throw new RemotingException(
                ResponseCode.NotFound,
                "The offset id is not a position in this topic. Look the message up by its message id."
            );
        var queue = topics.QueueOf(request, topic, position.Partition, AclOperation.Read);
        return await reader.WaitForQuotaAsync(request, node.MonotonicMs + ScanMsMax)
            ? await reader.ReadOneAsync(request, queue, position.Offset)
            : throw new RemotingException(ResponseCode.Unavailable, "The user has exceeded its consumer_byte_rate quota.");
    }

    /// <summary>Handles request 12, which finds messages by one of their keys or by their message id.</summary>
    public async Task<Command> QueryAsync(Request request)
    {
        var (command, deadlineMs) = (request.Command, node.MonotonicMs + ScanMsMax);
        var topic = Names.KafkaTopic(command["topic"]);
        if (command.Optional("indexType") == "T")
            throw RemotingException.Unsupported("lookups by tag");
        if (Message.BytesOf(PropertyNames.Keys, command["key"]) > Message.PropertyBytesMax)
            throw RemotingException.Invalid("The key is longer than any message can have.");
        var ranges = new Queue<Range>(await OwnQueuesOf(request, topic).Select(queue => FindRangeAsync(request, queue)).InOrderAsync());
        await request.ReserveDeliveryAsync(2 * BytesMax);
        using var found = new WireWriter();
        var pull = new PullMessages
        {
            CountMax = Math.Clamp(command.Int("maxNum"), 1, CountMax),
            FilterType = MessageFilter.KeyType,
            Filter = command["key"],
        };
        var isComplete = true;
        while (isComplete && pull.CountMax > 0 && ranges.TryDequeue(out var range))
        {
            (pull.Offset, pull.EndOffset) = (Math.Max(range.From, range.To - WindowOffsets), range.To);
            if (pull.Offset > range.From)
                ranges.Enqueue(range with { To = pull.Offset });
            isComplete = await TryScanAsync(request, range.Queue, pull, found, deadlineMs);
        }

        if (!isComplete)
            node.Logger.LogRocketMqLookupIncomplete($"{Resource.Topic(topic)}");
        return new(found.Position > 0 ? ResponseCode.Success : ResponseCode.NotFound)
        {
            ["indexLastUpdateTimestamp"] = $"{node.Runtime.TimestampMs}",
            ["indexLastUpdatePhyoffset"] = "0",
            Remark = isComplete ? null : "The lookup stopped before it had searched all messages. Specify a shorter time range.",
            Body = found.WrittenSpan.ToArray(),
        };
    }

    /// <summary>Scans one window, and lowers the pull's count by the matches. Returns false at the time or size limit.</summary>
    private async Task<bool> TryScanAsync(Request request, MessageQueue queue, PullMessages pull, WireWriter found, long deadlineMs)
    {
        while (pull.Offset < pull.EndOffset && pull.CountMax > 0)
        {
            if (node.MonotonicMs >= deadlineMs || !await reader.WaitForQuotaAsync(request, deadlineMs))
                return false;
            (pull.BytesMax, pull.WaitMs) = (BytesMax - found.Position, 100);
            var pulled = await reader.PullAsync(request, queue, pull);
            found.WriteRaw(pulled.Messages.Span);
            if (pulled.NeededBytes > 0 || pulled.ErrorCode != ErrorCode.None)
                return false;
            (pull.Offset, pull.CountMax) = (pulled.NextOffset, pull.CountMax - pulled.Count);
        }

        return true;
    }

    /// <summary>
    /// Returns the queues that this node scans. Clients query every broker in the route, so each scans what it leads, and the one with the
    /// lowest id also scans the rest.
    /// </summary>
    private List<MessageQueue> OwnQueuesOf(Request request, string topic)
    {
        var queues = topics.QueuesOf(request, topic, AclOperation.Read);
        var queried = routes.For(request.Client.Connection).ConvertAll(broker => broker.Node);
        return RocketMqTopics.GroupOf(topic) is not null || !queried.Contains(node.Self)
            ? queues
            : queues.FindAll(queue =>
                (reader.LeaderOf(queue) is var leader && queried.Contains(leader) ? leader : queried.Min()) == node.Self
            );
    }

    private async Task<Range> FindRangeAsync(Request request, MessageQueue queue)
    {
        var first = await reader.LocateAsync(request, queue, Math.Max(0, request.Command.Long("beginTimestamp", fallback: 0)));
        var endMs = Math.Max(0, request.Command.Long("endTimestamp", fallback: long.MaxValue));
        return new(
            queue,
            first.Offset,
            endMs >= node.Runtime.TimestampMs ? first.EndOffset : (await reader.LocateAsync(request, queue, endMs + 1)).Offset
        );
    }

    private sealed record Range(MessageQueue Queue, long From, long To);
}
