using System.Buffers;
using LogCluster.Metadata.Controllers;

namespace LogCluster.RocketMq.Wire;

/// <summary>
/// Maps RocketMQ names to Kafka names and back. RocketMQ names cannot contain a dot, so the namespace separator <c>%</c> stands for one.
/// An invalid name throws <see cref="RemotingException"/>.
/// </summary>
internal static class Names
{
    /// <summary>The broker name of all readable queues.</summary>
    public const string Broker = "broker-a";

    /// <summary>The topic whose route a producer uses for a topic that does not exist yet.</summary>
    public const string DefaultTopic = "TBW102";

    public const string TraceTopic = "RMQ_SYS_TRACE_TOPIC";

    private const string RetryPrefix = "%RETRY%";
    private const string DeadLetterPrefix = "%DLQ%";
    private const int IdLengthMax = 255;

    private static readonly int GroupLengthMax = TopicNames.LengthMax - RocketMqTopics.ExchangeOf(RocketMqTopics.RetriesOf("")).Length;

    private static readonly SearchValues<char> Legal = SearchValues.Create(
        "%-_0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
    );

    public static string KafkaGroup(string name) => Map(name, "group", GroupLengthMax);

    public static string KafkaTopic(string name) =>
        name.StartsWith(RetryPrefix, StringComparison.Ordinal) ? RocketMqTopics.RetriesOf(KafkaGroup(name[RetryPrefix.Length..]))
        : name.StartsWith(DeadLetterPrefix, StringComparison.Ordinal)
            ? RocketMqTopics.DeadLettersOf(KafkaGroup(name[DeadLetterPrefix.Length..]))
        : Map(name, "topic", TopicNames.LengthMax) is var topic && RocketMqTopics.OwnerOf(topic) is null ? topic
        : throw RemotingException.Invalid($"The topic name {name} is reserved.");

    public static string WireGroup(string group) => group.Replace('.', '%');

    public static string WireTopic(string topic) =>
        RocketMqTopics.GroupOf(topic) is { } group
            ? (RocketMqTopics.IsRetry(topic) ? RetryPrefix : DeadLetterPrefix) + WireGroup(group)
            : topic.Replace('.', '%');

    /// <summary>Checks the length of an identifier that a node retains, such as a client id or a producer group.</summary>
    public static string Identifier(string id) =>
        id.Length is > 0 and <= IdLengthMax
            ? id
            : throw RemotingException.Invalid($"'{Excerpt.Of(id)}' must have 1 to {IdLengthMax} characters.");

    private static string Map(string name, string kind, int lengthMax) =>
        name.Contains('|', StringComparison.Ordinal) ? throw RemotingException.Unsupported($"{kind} names with a vertical bar")
        : name.Length == 0 || name.Length > lengthMax || name.AsSpan().ContainsAnyExcept(Legal)
            ? throw RemotingException.Invalid(
                $"The {kind} name '{Excerpt.Of(name)}' must have 1 to {lengthMax} letters, digits, '-', '_' or '%'. Write a dot as '%'."
            )
        : name.Replace('%', '.');
}
