using System.Globalization;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Handles the sends 10, 310 and 320: ordinary, batched, delayed and half messages, and retries that a consumer sends itself.
/// </summary>
internal sealed class SendHandler(
    RocketMqContext node,
    TopicDirectory topics,
    TopicProvisioner provisioner,
    MessageStore store,
    RetryHandler retries,
    TransactionHandler transactions,
    ReplyHandler replies
)
{
    private const int PropertyOverheadBytes = 200;

    /// <summary>The system flag of a message that is prepared or rolled back.</summary>
    private const int UncommittedFlag = 4;

    /// <summary>The end of the year 9999, in Unix milliseconds.</summary>
    private const long TimeMsMax = 253_402_300_799_999;

    /// <summary>The timer properties in order of precedence. The last is that of the Alibaba Cloud clients.</summary>
    private static readonly (string Property, string Header, int UnitMs)[] Timers =
    [
        ("TIMER_DELAY_SEC", QueueHeaders.DelayMs, 1_000),
        ("TIMER_DELAY_MS", QueueHeaders.DelayMs, 1),
        ("TIMER_DELIVER_MS", QueueHeaders.DeliverAt, 1),
        ("__STARTDELIVERTIME", QueueHeaders.DeliverAt, 1),
    ];

    private static readonly (string Property, string Feature)[] Unsupported =
    [
        ("TIMER_DEL_UNIQKEY", "message recall"),
        ("INNER_MULTI_DISPATCH", "light message queues"),
        ("__LITE_TOPIC", "lite topics"),
        ("_SYS_MSG_PRIORITY_", "message priorities"),
    ];

    public async Task<Command> SendAsync(Request request)
    {
        var header = new SendHeader(request.Command);
        var name = Names.KafkaTopic(header.Topic);
        if (RocketMqTopics.IsRetry(name))
            return await ResendAsync(request, header, name);
        var topic = await provisioner.ForSendAsync(request, name, header.DefaultQueueCount);
        var count = topic.Partitions.Count;
        var partition = MessageQueue
            .Checked(name, topic.Id, header.QueueId < 0 ? node.NextRandom() % count : header.QueueId, count)
            .Partition;
        var messages = Decode(request, header, topics.TargetOf(name).BatchBytesMax, Message.PropertyBytesMax);
        var deferred = messages
            .Select(message => (Timing: TakeTiming(message), IsHalf: TakeHalfMark(message)))
            .Where(one => one.IsHalf || one.Timing.Count > 0)
            .ToList();
        if ((deferred.Count > 0 && messages.Count > 1) || (header.IsBatch && IsDeferred(header)))
            throw RemotingException.Unsupported("delayed and transactional messages in a batch");
        if ((header.SystemFlags & UncommittedFlag) != 0 && deferred is not [(_, true)])
            throw RemotingException.Invalid($"A transactional message requires the property {PropertyNames.IsHalfMessage}.");
        node.Metrics.OnReceived(messages.Count);
        replies.Expect(request, name, messages[0]);
        switch (deferred)
        {
            case [(var timing, true)]:
                var (handle, token) = await transactions.PrepareAsync(request, topic, partition, messages[0], timing);
                var prepared = Respond(request, partition, handle, [token]);
                // NewLife.RocketMQ reads the token from this field.
                prepared["offsetMsgId"] = prepared["msgId"];
                return prepared;
            case [(var timing, false)]:
                return RespondPending(request, partition, (await store.DeferAsync(request, topic, partition, messages[0], timing)).Offset);
            default:
                var offset = await store.AppendAsync(
                    request,
                    topic,
                    partition,
                    messages.ConvertAll(message => MessageRecords.ToRecord(message))
                );
                return Respond(
                    request,
                    partition,
                    offset,
                    messages.Select((_, index) => new PhysicalOffset(false, partition, offset + index).Value)
                );
        }
    }

    /// <summary>Builds the response to a send.</summary>
    /// <param name="positions">The physical offset of each message.</param>
    public static Command Respond(Request request, int partition, long queueOffset, IEnumerable<long> positions) =>
        new(ResponseCode.Success)
        {
            ["msgId"] = string.Join(',', positions.Select(position => PhysicalOffset.MessageIdOf(request.Client.StoreHost, position))),
            ["queueId"] = $"{partition}",
            ["queueOffset"] = $"{queueOffset}",
            [PropertyNames.Region] = MessageCodec.Region,
            ["TRACE_ON"] = "true",
        };

    /// <summary>Builds the response for a message that has no position in its topic.</summary>
    public static Command RespondPending(Request request, int partition, long offset) =>
        Respond(request, partition, offset, [new PhysicalOffset(false, PhysicalOffset.PendingPartition, offset).Value]);

    /// <summary>Returns a numeric property; null if it is missing.</summary>
    public static long? NumberOf(Message message, string property) =>
        message[property] is not { } text ? null
        : long.TryParse(text, CultureInfo.InvariantCulture, out var number) ? number
        : throw new RemotingException(ResponseCode.MessageIllegal, $"The property {property} must be an integer.");

    private static List<Message> Decode(Request request, SendHeader header, int bytesMax, int propertyBytesMax)
    {
        var body = BodyCompression.Decompress(
            request.Command.Body,
            header.SystemFlags,
            Math.Min(bytesMax, CommandCodec.FrameBytesMax),
            bytes => request.Reserve(2 * bytes)
        );
        if (body.Length > bytesMax)
            throw RemotingException.Of(ErrorCode.MessageTooLarge, "store the message");
        var (bornMs, attempts) = (header.BornMs, header.Attempts);
        if (header.IsBatch)
            return MessageCodec.ReadBatch(body, Complete);
        var single = new Message
        {
            Body = body,
            Flag = header.Flag,
            Properties = MessageCodec.ReadProperties(header.Properties),
        };
        Complete(single);
        return [single];

        void Complete(Message message)
        {
            if (message.PropertyBytes > propertyBytesMax)
                throw new RemotingException(ResponseCode.MessageIllegal, $"The properties of a message exceed {propertyBytesMax} bytes.");
            if (Array.Find(Unsupported, one => message[one.Property] is not null).Feature is { } feature)
                throw RemotingException.Unsupported(feature);
            request.Reserve(Message.OverheadBytes + (message.Properties.Count * PropertyOverheadBytes));
            (message.BornMs, message.BornHost, message.Attempts) = (bornMs, request.Client.BornHost, attempts);
        }
    }

    private bool IsDeferred(SendHeader batch)
    {
        var whole = new Message { Properties = MessageCodec.ReadProperties(batch.Properties) };
        return TakeHalfMark(whole) || TakeTiming(whole).Count > 0;
    }

    /// <summary>Returns a message's delay level. As in RocketMQ, it has no delay unless the level is positive.</summary>
    private static long LevelOf(Message message) => NumberOf(message, PropertyNames.DelayLevel) ?? 0;

    private static bool TakeHalfMark(Message message) =>
        message.Properties.Remove(PropertyNames.IsHalfMessage, out var value) && value.Equals("true", StringComparison.OrdinalIgnoreCase);

    /// <summary>
    /// Returns the exchange header for a message's delay or timer; none if the message is due now. As in RocketMQ, consumers see the delay
    /// level, but a forwarded message does not repeat its timer.
    /// </summary>
    private List<(string, string)> TakeTiming(Message message)
    {
        List<(string, string)> timing = LevelOf(message) is > 0 and var level ? [store.TimingOf(level)] : [];
        foreach (var (property, header, unitMs) in Timers)
        {
            if (timing is [] && NumberOf(message, property) is > 0 and var time)
                timing =
                    time <= TimeMsMax / unitMs
                        ? [(header, $"{time * unitMs}")]
                        : throw new RemotingException(ResponseCode.MessageIllegal, $"The property {property} is out of range.");
            if (header == QueueHeaders.DelayMs)
                message.Properties.Remove(property);
        }

        return timing;
    }

    private async Task<Command> ResendAsync(Request request, SendHeader header, string retryTopic)
    {
        var group = request.RequireGroup(GroupAccess.CheckGroupCommit, RocketMqTopics.GroupOf(retryTopic)!);
        if (header.IsBatch || Decode(request, header, CommandCodec.FrameBytesMax, Message.RetriedPropertyBytesMax) is not [var message])
            throw RemotingException.Unsupported("batches for a retry topic");
        // Clients before 4.6.1 copy the mark of a committed message to its retry.
        var isRetry = message.Attempts > 0 && LevelOf(message) > 0;
        var isHalf = TakeHalfMark(message);
        if ((isHalf || (header.SystemFlags & UncommittedFlag) != 0) && !isRetry)
            throw RemotingException.Unsupported("transactional messages for a retry topic");
        if (isRetry)
            store.SetRetryLevel(message, LevelOf(message));
        // Consumers take the message for one of that topic.
        if (message[PropertyNames.RetryTopic] is { } origin)
            topics.Find(request, Names.KafkaTopic(origin), AclOperation.Read);
        return RespondPending(
            request,
            partition: 0,
            await retries.ResendAsync(request, group, message, TakeTiming(message), header.RetriesMax)
        );
    }
}
