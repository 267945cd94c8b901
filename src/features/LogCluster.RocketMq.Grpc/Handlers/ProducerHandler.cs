using System.Globalization;
using System.Text;
using LogCluster.Metadata.Controllers;
using LogCluster.Records;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Clients;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Handlers;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Handlers;

/// <summary>
/// Handles sends, recalls and the end of transactions. A send is atomic. The producer group of a half message is the name of its topic,
/// as in RocketMQ's proxy. Thread-safe.
/// </summary>
internal sealed class ProducerHandler(
    GrpcContext grpc,
    TopicDirectory topics,
    TopicProvisioner provisioner,
    MessageStore store,
    TransactionHandler transactions
)
{
    /// <summary>The largest body, which leaves room for the properties in a Remoting frame.</summary>
    public const int BodyBytesMax = Message.BodyBytesMax - (256 << 10);

    /// <summary>The partition count of an automatically created topic, which equals that of Remoting producers.</summary>
    private const int DefaultPartitionCount = 4;

    /// <summary>The number of consecutive sends that share a partition, so that concurrent sends share batches.</summary>
    private const int SendsPerPartition = 64;

    private uint _sendCount = (uint)grpc.Node.NextRandom();

    private RocketMqContext Node => grpc.Node;

    public async Task<V2.SendMessageResponse> SendAsync(GrpcCall call, V2.SendMessageRequest send)
    {
        var request = call.Request;
        var name = TopicOf(send);
        var topic = await provisioner.ForSendAsync(request, name, DefaultPartitionCount);
        var bytesMax = Math.Min(topics.TargetOf(name).BatchBytesMax, BodyBytesMax);
        var messages = send.Messages.Select(sent => MessageMapper.FromProducer(sent, bytesMax, request.Reserve)).ToList();
        messages.ForEach(message => message.BornHost = request.Client.BornHost);
        var (first, system) = (messages[0], send.Messages[0].SystemProperties);
        if (messages.Count > 1 && send.Messages.Any(sent => IsDeferred(sent.SystemProperties)))
            throw StatusException.Unsupported("delayed and transactional messages in a batch");
        if (messages.Exists(message => message[PropertyNames.MessageGroup] != first[PropertyNames.MessageGroup]))
            throw new StatusException(V2.Code.IllegalMessageGroup, "All messages of a batch must have the same message group.");
        CheckTypes(name, send);
        Node.Metrics.OnReceived(messages.Count);
        var partition = PartitionFor(topic, first);
        var entries = messages.ConvertAll(message => new V2.SendResultEntry
        {
            Status = StatusException.Ok,
            MessageId = message[PropertyNames.UniqueKey],
        });
        if (IsDeferred(system))
        {
            await DeferAsync(request, topic, partition, first, MessageMapper.DueMsOf(system), entries[0]);
        }
        else
        {
            var offset = await store.AppendAsync(request, topic, partition, messages.ConvertAll(one => MessageRecords.ToRecord(one)));
            entries.ForEach(entry => entry.Offset = offset++);
        }

        return new() { Status = StatusException.Ok, Entries = { entries } };
    }

    public async Task<V2.StatusResponse> EndTransactionAsync(GrpcCall call, V2.EndTransactionRequest end)
    {
        var topic = Fields.TopicOf(end.Topic);
        var exchange = FindExchange(call.Request, topic);
        if (exchange is null || !long.TryParse(end.TransactionId, NumberStyles.None, CultureInfo.InvariantCulture, out var token))
            throw new StatusException(V2.Code.InvalidTransactionId, $"The topic has no transaction '{Excerpt.Of(end.TransactionId)}'.");
        var action = end.Resolution switch
        {
            V2.TransactionResolution.Commit => "commit",
            V2.TransactionResolution.Rollback => "rollback",
            V2.TransactionResolution.Unspecified => null,
            var other => throw new StatusException(V2.Code.BadRequest, $"The transaction resolution {other} is unknown."),
        };
        if (action is null)
            return new() { Status = StatusException.Ok };
        await transactions.DecideAsync(call.Request, exchange, token, Names.WireTopic(topic), action);
        var isCommit = end.Resolution == V2.TransactionResolution.Commit;
        return await RecentDecisions.IsOverruledAsync(grpc, exchange, token, isCommit)
            ? throw new StatusException(
                V2.Code.InvalidTransactionId,
                isCommit
                    ? $"Cannot commit the transaction {token}, because it was rolled back. Send the message again."
                    : $"Cannot roll back the transaction {token}, because it was committed, and consumers will receive its message."
            )
            : new() { Status = StatusException.Ok };
    }

    /// <summary>Cancels a delayed message. It succeeds only if the cancellation is stored before the message is due.</summary>
    public async Task<V2.RecallMessageResponse> RecallAsync(GrpcCall call, V2.RecallMessageRequest recall)
    {
        var exchange = FindExchange(call.Request, Fields.TopicOf(recall.Topic))
            ?? throw new StatusException(V2.Code.BadRequest, $"The topic {recall.Topic.Name} has no delayed messages.");
        var handle = RecallHandle.Parse(recall.RecallHandle, Fields.TopicOf(recall.Topic));
        List<RecordHeader> headers =
        [
            RecordHeader.OfText(QueueHeaders.Action, "cancel"),
            RecordHeader.OfText(QueueHeaders.MessageId, $"{handle}"),
        ];
        if (Node.Clock.DeliveryMs < handle.DueMs)
            await store.InstructAsync(call.Request, exchange, new(null, null, [.. headers]));
        return Node.Clock.DeliveryMs < handle.DueMs
            ? new() { Status = StatusException.Ok, MessageId = handle.MessageId }
            : throw new StatusException(V2.Code.BadRequest, $"The message {handle.MessageId} is already due, and may have been delivered.");
    }

    private static bool IsDeferred(V2.SystemProperties system) =>
        system.MessageType == V2.MessageType.Transaction || system.DeliveryTimestamp is not null;

    private static string TopicOf(V2.SendMessageRequest send)
    {
        if (send.Messages is not [var first, ..])
            throw new StatusException(V2.Code.MessageCorrupted, "The request contains no message.");
        if (send.Messages.Any(sent => sent.Topic?.Name != first.Topic?.Name))
            throw new StatusException(V2.Code.IllegalTopic, "All messages of a batch must have the same topic.");
        var name = Fields.TopicOf(first.Topic);
        return RocketMqTopics.IsRetry(name)
            ? throw new StatusException(V2.Code.IllegalTopic, "Producers cannot send to a retry topic.")
            : name;
    }

    private void CheckTypes(string topic, V2.SendMessageRequest send)
    {
        var allowed = topics.MessageTypeOf(topic);
        if (allowed == TopicDirectory.AnyMessageType)
            return;
        if (send.Messages.Select(sent => TypeOf(sent.SystemProperties)).FirstOrDefault(type => type != allowed) is { } other)
            throw new StatusException(
                V2.Code.MessagePropertyConflictWithType,
                $"The topic {Names.WireTopic(topic)} accepts only {allowed} messages, not {other}. "
                    + $"Change its {RocketMqTopics.MessageTypeKey}."
            );

        static string TypeOf(V2.SystemProperties system) =>
            system.MessageType == V2.MessageType.Transaction ? "TRANSACTION"
            : system.DeliveryTimestamp is not null ? "DELAY"
            : system.MessageGroup.Length > 0 ? "FIFO"
            : "NORMAL";
    }

    private TopicImage? FindExchange(Request request, string topic) =>
        topics.Find(request, topic, AclOperation.Write) is null
            ? throw TopicDirectory.NotFound(topic)
            : Node.Image.RoleOf(topic).DelayTopic;

    /// <summary>Stores a delayed message or a half message, and adds its handle to the result.</summary>
    private async Task DeferAsync(Request request, TopicImage topic, int partition, Message message, long? dueMs, V2.SendResultEntry result)
    {
        if (dueMs is not null)
        {
            result.RecallHandle = $"{new RecallHandle(topic.Name, dueMs.Value, result.MessageId)}";
            List<(string, string)> instructions = [(QueueHeaders.DeliverAt, $"{dueMs}"), (QueueHeaders.MessageId, result.RecallHandle)];
            await store.DeferAsync(request, topic, partition, message, instructions);
            return;
        }

        message.Properties[PropertyNames.ProducerGroup] = Names.WireTopic(topic.Name);
        var (_, token) = await transactions.PrepareAsync(request, topic, partition, message, timing: []);
        result.TransactionId = $"{token}";
    }

    /// <summary>Hashes a message group like a Kafka key. Other messages rotate over the partitions that have a leader.</summary>
    private int PartitionFor(TopicImage topic, Message message)
    {
        var count = topic.Partitions.Count;
        if (message[PropertyNames.MessageGroup] is { } group)
            return Partitioner.ForKey(Encoding.UTF8.GetBytes(group), count);
        var first = (int)(Interlocked.Increment(ref _sendCount) / SendsPerPartition % count);
        return Enumerable
            .Range(first, count)
            .Select(index => index % count)
            .FirstOrDefault(index => Node.Cluster.LeaderOf(topic, index) != NodeId.None, first);
    }
}
