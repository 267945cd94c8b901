using System.Collections.Concurrent;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Topics;

/// <summary>Looks up topics by their Kafka names, and authorizes their use. Throws <see cref="RemotingException"/>. Thread-safe.</summary>
internal sealed class TopicDirectory(RocketMqContext node)
{
    /// <summary>The default of <see cref="RocketMqTopics.MessageTypeKey"/>.</summary>
    public const string AnyMessageType = "MIXED";

    private volatile Lookups _lookups = new(MetadataImage.Empty);

    private Lookups Current => _lookups is var known && ReferenceEquals(known.Image, node.Image) ? known : _lookups = new(node.Image);

    public static RemotingException NotFound(string topic) =>
        new(ResponseCode.TopicNotFound, $"The topic {Names.WireTopic(topic)} does not exist.");

    /// <summary>Returns 63 bits of an exchange's id, which producers echo when they end a transaction.</summary>
    public static long HandleOf(TopicImage exchange) => (long)(exchange.Id.Low & long.MaxValue);

    /// <summary>Returns the exchange with a <see cref="HandleOf"/>; null if there is none.</summary>
    public TopicImage? FindExchange(long handle) => Current.Exchanges[handle].FirstOrDefault();

    /// <summary>Returns a topic with the settings that decide which records it accepts.</summary>
    public DeliveryTarget TargetOf(string topic) =>
        Current is var known && known.Targets.TryGetValue(topic, out var target)
            ? target
            : known.Targets[topic] = DeliveryTarget.Find(topic, known.Image, node.Config) ?? throw NotFound(topic);

    public string MessageTypeOf(string topic) =>
        node.Image.ConfigsOf(ConfigResource.Topic(topic)).GetValueOrDefault(RocketMqTopics.MessageTypeKey, AnyMessageType).Trim();

    /// <summary>Returns the topics that the caller may describe.</summary>
    public IEnumerable<TopicImage> VisibleTo(Request request) =>
        node.Image.Topics.Values.Where(topic =>
            FindObstacle(topic.Name) is null && request.Access.Allows(AclOperation.Describe, Resource.Topic(topic.Name))
        );

    /// <summary>
    /// Returns a topic; null if it does not exist. A missing retry or dead-letter topic has the permissions of its group.
    /// </summary>
    public TopicImage? Find(Request request, string topic, AclOperation operation)
    {
        var found = node.Image.FindTopic(topic);
        if (found is null && RocketMqTopics.GroupOf(topic) is { } group)
            request.Require(operation == AclOperation.Write ? AclOperation.Read : operation, Resource.Group(group));
        else
            request.Require(operation, Resource.Topic(topic));
        return FindObstacle(topic) is { } obstacle
            ? throw new RemotingException(ResponseCode.NoPermission, $"RocketMQ clients cannot use this topic: {obstacle}")
            : found;
    }

    /// <summary>Returns the queues of a topic, and reserves memory to query each. A retry topic has its queue before it exists.</summary>
    public List<MessageQueue> QueuesOf(Request request, string topic, AclOperation operation)
    {
        const long QueryBytes = 2 << 10;
        if (Find(request, topic, operation) is not { } found)
            return [QueueOf(request, topic, 0, operation)];
        request.Reserve(found.Partitions.Count * QueryBytes);
        return [.. found.Partitions.Keys.Select(partition => new MessageQueue(topic, found.Id, partition))];
    }

    /// <summary>Returns the queue in the fields <c>topic</c> and <c>queueId</c>.</summary>
    public MessageQueue QueueOf(Request request, AclOperation operation) =>
        QueueOf(request, Names.KafkaTopic(request.Command["topic"]), request.Command.Int("queueId"), operation);

    /// <summary>Returns one queue of a topic.</summary>
    public MessageQueue QueueOf(Request request, string topic, int partition, AclOperation operation)
    {
        var found = Find(request, topic, operation);
        var count = found?.Partitions.Count ?? (RocketMqTopics.IsRetry(topic) ? 1 : throw NotFound(topic));
        return MessageQueue.Checked(topic, found?.Id ?? Uuid.Zero, partition, count);
    }

    private string? FindObstacle(string topic) =>
        node.Image.RoleOf(topic).Refuses(TopicOperation.ServeRocketMq) is { } fault ? fault.Message
        : TopicKinds.SuggestedBy(topic) == TopicKind.RocketMqDelay ? $"the name {topic} is reserved."
        : node.Image.FindTopic(topic)?.Partitions.Count > PhysicalOffset.PendingPartition ? $"{topic} has too many partitions."
        : null;

    /// <summary>The lookups that are cached for one metadata image.</summary>
    private sealed class Lookups(MetadataImage image)
    {
        public MetadataImage Image => image;

        public ConcurrentDictionary<string, DeliveryTarget> Targets { get; } = new(StringComparer.Ordinal);

        public ILookup<long, TopicImage> Exchanges =>
            field ??= image.Topics.Values.Where(topic => image.RoleOf(topic.Name).Kind == TopicKind.RocketMqDelay).ToLookup(HandleOf);
    }
}

/// <summary>A partition, which RocketMQ calls a queue.</summary>
/// <param name="TopicId">Zero for a retry topic that does not exist yet.</param>
internal sealed record MessageQueue(string Topic, Uuid TopicId, int Partition)
{
    public TopicPartition Key => new(Topic, Partition);

    public bool Exists => !TopicId.IsZero;

    /// <summary>Validates a queue id. The error is retriable, because this node may not know of an added queue yet.</summary>
    public static MessageQueue Checked(string topic, Uuid topicId, int partition, int count) =>
        partition >= 0 && partition < count
            ? new(topic, topicId, partition)
            : throw new RemotingException(ResponseCode.SystemError, $"The topic {Names.WireTopic(topic)} has no queue {partition}.");

    public RocketMqGroup.Position At(long offset) =>
        new()
        {
            Topic = Topic,
            TopicId = TopicId,
            Partition = Partition,
            Offset = offset,
        };

    public override string ToString() => $"queue {Partition} of {Names.WireTopic(Topic)}";
}
