using LogCluster.Rules;

namespace LogCluster.Metadata.Configuration;

/// <summary>The configuration of an exchange: a topic whose records the cluster delivers to other topics. Immutable.</summary>
public sealed class ExchangeSettings
{
    public const string KeyPrefix = "exchange.";
    public const string TypeKey = TopicKinds.ExchangeTypeKey;
    public const string BindingsKey = "exchange.bindings";

    /// <summary>The deduplication window of an AMQP delay queue. It covers the retries of a sender after a long outage.</summary>
    private const long AmqpDeduplicationWindowMs = TimeSpan.MillisecondsPerDay;

    private readonly TopicConfigs _topic;

    private ExchangeSettings(TopicConfigs topic)
    {
        _topic = topic;
        Type = Enum.Parse<ExchangeType>(topic.ExchangeType!, ignoreCase: true);
        Bindings = [.. topic.ExchangeBindings.Select(Binding.Parse)];
        DelayMs = topic.ExchangeDelayMs;
        RequiresIds = topic.ExchangeDeduplicationWindowMs > 0;
        IsOfQueue = !string.IsNullOrEmpty(topic.AmqpQueueId);
        DeduplicationWindowMs = IsOfQueue ? AmqpDeduplicationWindowMs : topic.ExchangeDeduplicationWindowMs;
        IdHeader = topic.ExchangeIdHeader!;
        AlternateTopic = Optional(topic.ExchangeAlternateTopic);
        DeadLetterTopic = Optional(topic.ExchangeDeadletterTopic);
        CheckTopic = IsOfQueue && Bindings is [var due] ? due.Topic : Optional(topic.ExchangeCheckTopic);
        CheckIntervalMs = topic.ExchangeCheckIntervalMs;
        IsManaged = topic.RocketmqManaged;
        CheckAttempts = topic.ExchangeCheckAttempts;

        static string? Optional(string? name) => name is "" ? null : name;
    }

    public ExchangeType Type { get; }

    public IReadOnlyList<Binding> Bindings { get; }

    /// <summary>The topic for messages that match no binding; null without one.</summary>
    public string? AlternateTopic { get; }

    /// <summary>The topic whose records the exchange reads, besides those that producers send to it; null without one.</summary>
    public ExchangeSource? Source => ExchangeSource.Parse(_topic.ExchangeSource);

    /// <summary>The topic for messages that cannot be delivered; null without one.</summary>
    public string? DeadLetterTopic { get; }

    /// <summary>The default delay in milliseconds, for messages whose headers specify none.</summary>
    public long DelayMs { get; }

    /// <summary>How long the exchange drops further messages with the same id; 0 turns that off.</summary>
    public long DeduplicationWindowMs { get; }

    /// <summary>Whether every message must have an id. An AMQP delay queue deduplicates only the messages that have one.</summary>
    public bool RequiresIds { get; }

    /// <summary>The name of the header that has the id of a message.</summary>
    public string IdHeader { get; }

    /// <summary>The topic to which the exchange sends status checks for unresolved half messages; null if none is configured.</summary>
    public string? CheckTopic { get; }

    public bool HasCheckBacks => IsManaged || CheckTopic is not null;

    public int CheckIntervalMs { get; }

    public int CheckAttempts { get; }

    /// <summary>
    /// Whether the exchange serves RocketMQ clients. Only nodes add messages, its messages select their target partition, and its
    /// check-backs go directly to producers.
    /// </summary>
    public bool IsManaged { get; }

    /// <summary>Whether the exchange belongs to an AMQP delay queue, which receives its due messages and its check-backs.</summary>
    public bool IsOfQueue { get; }

    /// <summary>Returns the settings of an exchange; null for an ordinary topic.</summary>
    public static ExchangeSettings? Of(TopicConfigs topic) => topic.ExchangeType is null ? null : new(topic);

    /// <summary>Returns the target topics that an exchange setting makes the cluster write to.</summary>
    public static IEnumerable<string> TargetsOf(string key, string? value) =>
        key switch
        {
            BindingsKey => ConfigDefinition.SplitList(value ?? "").Select(text => Binding.Parse(text).Topic),
            "exchange.alternate.topic"
            or "exchange.deadletter.topic"
            or "exchange.check.topic" when value?.Trim() is { Length: > 0 } name => [name],
            _ => [],
        };

    /// <summary>Returns an error message if the exchange settings contradict each other; otherwise null.</summary>
    internal string? Contradiction()
    {
        if (_topic.Effective("cleanup.policy").Source == ConfigSource.DynamicTopic && _topic.HasPolicy("compact"))
            return "An exchange cannot be compacted: it would lose messages that have the same key.";
        if (Source is null && _topic.ExchangeSource is not "")
            return $"{ExchangeSource.Key} has the form TOPIC:FROM-TO,FROM-TO, with a range of offsets for each partition.";
        var form = Type switch
        {
            ExchangeType.Fanout when Bindings.Any(binding => binding.Pattern is not null) => "TOPIC",
            ExchangeType.Direct or ExchangeType.Topic when Bindings.Any(binding => binding.Pattern is null) => "TOPIC:KEY",
            ExchangeType.Headers
                when Bindings.Any(binding =>
                    binding.Pattern?.Split('&').All(pair => pair.IndexOf('=', StringComparison.Ordinal) > 0) != true
                ) => "TOPIC:name=value&name=value",
            _ => null,
        };
        return form is null ? null : $"A binding of a {_topic.ExchangeType} exchange has the form {form}.";
    }
}

/// <summary>How an exchange chooses targets, as in AMQP 0-9-1.</summary>
public enum ExchangeType
{
    Direct,
    Fanout,
    Topic,
    Headers,
}

/// <summary>A target of an exchange, with the routing key, pattern or headers that select its records.</summary>
public sealed record Binding(string Topic, string? Pattern)
{
    internal static Binding Parse(string text) => text.Split(':', 2) is [var topic, var pattern] ? new(topic, pattern) : new(text, null);
}
