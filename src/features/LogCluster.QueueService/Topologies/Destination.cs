using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Runtime;
using LogCluster.Rules;
using LogCluster.Rules.Selectors;

namespace LogCluster.QueueService.Topologies;

/// <summary>A routing destination: an exchange or a queue. Immutable except for its policies, and readable from any thread.</summary>
internal abstract class Destination(Uuid id, string virtualHost, string name, ReadOnlyMemory<byte> arguments)
{
    public Uuid Id => id;

    public string VirtualHost => virtualHost;

    public string Name => name;

    public FieldTable Arguments => new(arguments);

    /// <summary>All policies and operator policies that match, so that removing one needs no further pattern search.</summary>
    public IReadOnlyList<AmqpPolicy> MatchingPolicies { get; private set; } = [];

    public AmqpPolicy? Policy => AmqpPolicy.Highest(MatchingPolicies, isOperator: false);

    public AmqpPolicy? OperatorPolicy => AmqpPolicy.Highest(MatchingPolicies, isOperator: true);

    /// <summary>The topic resource used for ACL checks: sending messages requires WRITE, and receiving them requires READ.</summary>
    public abstract Resource Guarded { get; }

    public virtual Protection Protection => new(Guarded, Permission);

    public AmqpName Permission => field ??= new(virtualHost, name);

    /// <summary>The caller that declared this queue or exchange; empty if the cluster had no authorizer.</summary>
    public abstract string Declarer { get; }

    /// <summary>The estimated memory use per node, including the topology leader's second copy.</summary>
    public virtual long MemoryBytes => 1_000 + (2L * arguments.Length) + (8L * name.Length);

    public virtual void Follow(IReadOnlyList<AmqpPolicy> matching) => MatchingPolicies = matching;

    /// <summary>Names an object as RabbitMQ does in its errors.</summary>
    public static string Describe(string kind, string name, string virtualHost) => $"{kind} '{name}' in vhost '{virtualHost}'";
}

internal sealed class AmqpExchange(ExchangeRecord record) : Destination(record.Id, record.VirtualHost, record.Name, record.Arguments)
{
    public const string AlternateArgument = "alternate-exchange";

    public ExchangeRecord Record => record;

    public override string Declarer => record.Owner;

    public override Resource Guarded => Resource.Topic(record.Resource);

    /// <summary>The name of the alternate exchange, which receives messages that match no binding; null if there is none.</summary>
    public string? Alternate => (Arguments.Find(AlternateArgument) ?? Policy?.Definition.Find(AlternateArgument))?.Text;

    /// <summary>The user who set the alternate exchange.</summary>
    public RouteOwner Owner { get; private set; } = new(record.Owner);

    /// <summary>The name of the exchange's delay queue; null unless this is a delayed exchange.</summary>
    public string? DelayQueue { get; } = record.Type == DelayedExchanges.Type ? DelayedExchanges.QueueNameOf(record.Name) : null;

    public override void Follow(IReadOnlyList<AmqpPolicy> matching)
    {
        base.Follow(matching);
        Owner = new(Policy is { } policy && Arguments.Find(AlternateArgument) is null ? policy.Record.Owner : record.Owner);
    }

    public override string ToString() => Describe("exchange", Name, VirtualHost);
}

internal sealed class AmqpQueue(QueueRecord record) : Destination(record.Id, record.VirtualHost, record.Name, record.Arguments)
{
    public QueueRecord Record => record;

    public QueuePhase Phase => (QueuePhase)record.Phase;

    public bool IsInMemory => record.Topic.Length == 0;

    /// <summary>The user whose share of the queue memory budget is charged.</summary>
    public Principal MemoryUser => Options.Declaration.Declarer ?? Tenants.UserOf(Record.Resource);

    /// <summary>The user who created the queue. Unlike the owner, it is also known without an authorizer, and never changes.</summary>
    public Principal? Creator => Caller.TryParse(record.Creator)?.Principal;

    /// <summary>Whether this is the hidden queue of a delayed exchange.</summary>
    public bool IsDelayQueue => record.DelayedExchange.Length > 0;

    /// <summary>Whether this is the delay queue of the <see cref="DeliveryDelays"/>, or a restored copy of it.</summary>
    public bool HasEnvelopes => DeliveryDelays.HasEnvelopes(record);

    /// <summary>The topic subscription whose messages the queue stores; null for other queues.</summary>
    public Subscription? Subscription { get; } = Subscription.Of(record);

    /// <summary>The JMS selector of the queue's subscription, or null.</summary>
    public MessageSelector? Selector => field ??= MessageSelector.Parse(Subscription?.Selector);

    public QueueOptions Options { get; private set; } = new(record, policy: null);

    public override string Declarer => record.Owner;

    /// <summary>The topic and group name used for ACL checks. The backing topic and group may have a different name.</summary>
    public string AclName { get; } = ResourceNames.InAcls(record);

    public override Resource Guarded => Resource.Topic(IsInMemory || record.OwnsTopic ? AclName : record.Topic);

    public override Protection Protection => new(Guarded, Permission, NeedsResource: !IsInMemory && !record.OwnsTopic);

    /// <summary>Whether topic permissions apply: the queue is a subscription to amq.topic, or the dead-letter queue of one.</summary>
    public bool StoresTopic { get; } =
        Subscription.OwnsName(record.Name)
        || record.Subscription?.Topic.StartsWith(ResourceNames.GeneratedPrefix, StringComparison.Ordinal) == false;

    /// <summary>
    /// The ACL names that authorize bindings to the queue. Subscriptions require a topic ACL, so that permission patterns cannot bypass
    /// topic permissions.
    /// </summary>
    public Protection InboundProtection => StoresTopic ? Protection with { NeedsResource = true } : Protection;

    /// <summary>The ACL names that guard publishing through the default exchange.</summary>
    public Protection DirectProtection => InboundProtection with { Permission = DirectPermission };

    /// <summary>
    /// The ACL names that authorize creating and deleting the queue. These operations never affect a topic that the queue does not own.
    /// </summary>
    public Protection OwnProtection => new(Resource.Topic(AclName), Permission);

    public Protection GroupProtection => new(Resource.Group(AclName), Permission);

    private AmqpName DirectPermission => field ??= AmqpName.OfExchange(VirtualHost, "");

    public override long MemoryBytes =>
        base.MemoryBytes
        + 3_000
        + (
            Subscription is { } known
                ? MessageSelector.MemoryBytesOf(known.Selector) + (4L * (known.Name.Length + known.ClientId.Length))
                : 0
        );

    /// <summary>
    /// Returns whether the subscriber may read a message's topic, so that wildcard subscriptions cannot bypass topic permissions.
    /// </summary>
    public bool MayReceive(AmqpExchange source, string key, Authorizer authorizer) =>
        RouteOwner.CallerOf(record.Owner) is not { } subscriber
        || new AmqpAccess(authorizer, subscriber, "a subscription").PermitsKey(PermissionKind.Read, source, key);

    /// <summary>The key with which a durable or shared subscription must be bound; null for other queues, and for a renamed copy.</summary>
    public string? RequiredTopic => Subscription is { IsPrivate: false } own && own.QueueName == Name ? own.Topic : null;

    /// <summary>Returns whether a binding of the queue subscribes it to its <see cref="RequiredTopic"/>.</summary>
    public bool IsTopicBinding(Destination source, BindingRecord binding) =>
        source.Name == Subscription.Exchange && binding.Key == RequiredTopic;

    public override void Follow(IReadOnlyList<AmqpPolicy> matching)
    {
        base.Follow([.. matching.Where(policy => AutoCreatedQueues.Accepts(this, policy))]);
        Options = new(record, Policy, OperatorPolicy);
    }

    /// <summary>
    /// Returns the topic to which this queue's messages are written; null if the metadata image does not contain the topic.
    /// </summary>
    public TopicImage? FindWriteTopic(MetadataImage image) =>
        !IsDelayQueue ? image.FindTopic(record.TopicId)
        : QueueResources.QueueIdOf(ConfigResource.Topic(record.DelayTopic), image) == $"{Id}" ? image.FindTopic(record.DelayTopic)
        : null;

    /// <summary>
    /// Returns whether the queue's messages may be written to its topic. A node writes them, and an exchange would trust their headers.
    /// Only a delay queue sets those headers itself.
    /// </summary>
    public bool CanWriteTo(TopicImage topic, MetadataImage image) => IsDelayQueue || !image.RoleOf(topic.Name).IsExchange;

    /// <summary>
    /// Returns the target partition of a message. In an existing topic the routing key chooses the partition, as the key of a Kafka
    /// producer does.
    /// </summary>
    public int PartitionOf(AmqpMessage message, MetadataImage image) =>
        IsInMemory || record.OwnsTopic
            ? 0
            : UsualPartitions.Of(message.RoutingKey, PartitionCount(image), image.PartitionerOf(record.Topic));

    public int PartitionCount(MetadataImage image) => IsInMemory ? 1 : image.FindTopic(record.TopicId)?.Partitions.Count ?? 1;

    /// <summary>Returns the node that delivers from a partition; <see cref="NodeId.None"/> while there is none.</summary>
    public NodeId LeaderOf(int partition, AmqpContext node) =>
        node.Image.NextOffset < record.MetadataOffset || IsLost(node.Image) ? NodeId.None
        : IsInMemory ? new(record.Node)
        : node.Cluster.LeaderOf(node.Image.FindTopic(record.TopicId), partition);

    /// <summary>Returns whether the queue's node or topic no longer exists. The leader of the topology then deletes it.</summary>
    public bool IsLost(MetadataImage image)
    {
        if (image.NextOffset < record.MetadataOffset)
            return false;
        var hasNode =
            record.Node < 0
            || (
                image.Brokers.GetValueOrDefault(new(record.Node)) is { IsFenced: false } broker
                && broker.IncarnationId == record.Incarnation
            );
        return !hasNode
            || (!IsInMemory && !image.TopicNamesById.ContainsKey(record.TopicId))
            || (IsDelayQueue && FindWriteTopic(image) is null);
    }

    public override string ToString() => Describe("queue", Name, VirtualHost);
}

/// <summary>
/// The persisted lifecycle phases of a queue. Clients see only ready queues; in other phases the topic and group are created or deleted.
/// </summary>
internal enum QueuePhase : sbyte
{
    Ready,
    Creating,
    Deleting,
}

/// <summary>A binding from an exchange to a queue or another exchange.</summary>
internal sealed class AmqpBinding(BindingRecord record)
{
    public static IComparer<AmqpBinding> ByAge { get; } =
        Comparer<AmqpBinding>.Create((left, right) => left.Serial.CompareTo(right.Serial));

    public BindingRecord Record => record;

    /// <summary>The binding's sequence number, in the order that bindings were added to the topology.</summary>
    public long Serial { get; init; }

    public RouteOwner Owner { get; } = RouteOwner.Of(record);

    /// <summary>The key that identifies duplicate bindings.</summary>
    public (Uuid Source, Uuid Target, string Key, string Arguments) Identity =>
        (record.Source, record.Target, record.Key, new FieldTable(record.Arguments).Identity);

    /// <summary>The estimated memory use, including index entries.</summary>
    public long MemoryBytes => 600 + (100L * record.Key.AsSpan().Count('.')) + (4L * record.Key.Length) + (16L * record.Arguments.Length);
}
