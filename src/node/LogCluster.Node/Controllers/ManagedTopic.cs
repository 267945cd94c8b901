using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Rules;

namespace LogCluster.Node.Controllers;

/// <summary>Describes a topic for <see cref="ManagedTopics"/>. Each factory method sets the markers of one kind. Immutable.</summary>
public sealed class ManagedTopic
{
    private static readonly (string Key, string Value) RocketMqMarker = (RocketMqTopics.ManagedKey, "true");

    private ManagedTopic(string name, int messageBytesMax, params (string Key, string Value)[] markers)
    {
        Name = name;
        MessageBytesMax = messageBytesMax;
        Markers = markers;
        var settings = markers.ToDictionary(StringComparer.Ordinal);
        Kind = TopicKinds.Of(name, settings);
        Sources = [.. TopicKinds.SourcesOf(name, settings)];
        Invariant.Check(Kind is not (TopicKind.Ordinary or TopicKind.Exchange));
    }

    public string Name { get; }

    internal TopicKind Kind { get; }

    /// <summary>The settings that give the topic its kind, owner and routing.</summary>
    internal IReadOnlyList<(string Key, string Value)> Markers { get; }

    internal IReadOnlyList<string> Sources { get; }

    /// <summary>The <c>max.message.bytes</c> that fits the largest message of the protocol.</summary>
    internal int MessageBytesMax { get; }

    /// <summary>Describes the topic of an AMQP queue.</summary>
    public static ManagedTopic Queue(string name, Uuid queueId, int messageBytesMax) =>
        new(name, messageBytesMax, (AmqpTopics.QueueIdKey, $"{queueId}"));

    /// <summary>Describes the exchange that delays messages for the queue topic <paramref name="target"/>.</summary>
    public static ManagedTopic QueueDelay(string name, Uuid queueId, string target, int messageBytesMax) =>
        new(name, messageBytesMax, [(AmqpTopics.QueueIdKey, $"{queueId}"), .. RoutingTo(target)]);

    /// <summary>Describes the exchange for the delayed messages and half messages of <paramref name="target"/>.</summary>
    public static ManagedTopic RocketMqDelay(string target, int messageBytesMax) =>
        new(RocketMqTopics.ExchangeOf(target), messageBytesMax, [RocketMqMarker, .. RoutingTo(target)]);

    /// <summary>Describes the retry or dead-letter topic of a RocketMQ group, depending on the name.</summary>
    public static ManagedTopic RocketMqRetryOrDeadLetter(string name, IEnumerable<string> sources, int messageBytesMax) =>
        new(name, messageBytesMax, RocketMqMarker, (RocketMqTopics.SourcesKey, string.Join(',', sources)));

    /// <summary>Describes the automatic dead-letter topic of a share group, which has no markers.</summary>
    public static ManagedTopic ShareDeadLetters(string name, int messageBytesMax) => new(name, messageBytesMax);

    private static (string Key, string Value)[] RoutingTo(string target) =>
        [(TopicKinds.ExchangeTypeKey, "fanout"), (ExchangeSettings.BindingsKey, target)];
}
