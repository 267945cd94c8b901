using LogCluster.Rules;

namespace LogCluster.Metadata.Configuration;

/// <summary>The configuration of an exchange: a topic whose records the cluster delivers to other topics. Immutable.</summary>
public sealed class ExchangeSettings
{
    public const string KeyPrefix = "exchange.";
    public const string TypeKey = "exchange.type";

    private readonly TopicConfigs _topic;

    private ExchangeSettings(TopicConfigs topic)
    {
        _topic = topic;
        Type = Enum.Parse<ExchangeType>(topic.Text(TypeKey)!, ignoreCase: true);
        Bindings = [.. ConfigDefinition.SplitList(topic.Text("exchange.bindings")!).Select(Binding.Parse)];
        (DelayMs, DeduplicationWindowMs, IdHeader) = (
            topic.Long("exchange.delay.ms"),
            topic.Long("exchange.deduplication.window.ms"),
            topic.Text("exchange.id.header")!
        );
        (AlternateTopic, DeadLetterTopic, CheckTopic) = (
            Optional("exchange.alternate.topic"),
            Optional("exchange.deadletter.topic"),
            Optional("exchange.check.topic")
        );
        (CheckIntervalMs, CheckAttempts) = (topic.Int("exchange.check.interval.ms"), topic.Int("exchange.check.attempts"));

        string? Optional(string key) => topic.Text(key) is { Length: > 0 } name ? name : null;
    }

    public ExchangeType Type { get; }

    public IReadOnlyList<Binding> Bindings { get; }

    public string? AlternateTopic { get; }
    public ExchangeSource? Source => ExchangeSource.Parse(_topic.Text(ExchangeSource.Key));

    public string? DeadLetterTopic { get; }

    public long DelayMs { get; }

    /// <summary>Of the deduplication; 0 without one.</summary>
    public long DeduplicationWindowMs { get; }

    public string IdHeader { get; }

    public string? CheckTopic { get; }

    public int CheckIntervalMs { get; }

    public int CheckAttempts { get; }

    /// <summary>Null for an ordinary topic.</summary>
    public static ExchangeSettings? Of(TopicConfigs topic) => topic.Text(TypeKey) is null ? null : new(topic);

    /// <summary>The topics into which this setting of a topic lets the cluster write.</summary>
    public static IEnumerable<string> TargetsOf(string key, string? value) =>
        key switch
        {
            "exchange.bindings" => ConfigDefinition.SplitList(value ?? "").Select(text => Binding.Parse(text).Topic),
            "exchange.alternate.topic"
            or "exchange.deadletter.topic"
            or "exchange.check.topic" when value?.Trim() is { Length: > 0 } name => [name],
            _ => [],
        };

    /// <summary>Null if the settings fit together; otherwise one sentence.</summary>
    internal string? Contradiction()
    {
        if (_topic.Effective("cleanup.policy").Source == ConfigSource.DynamicTopic && _topic.HasPolicy("compact"))
            return "An exchange cannot be compacted: it would lose messages that have the same key.";
        if (Source is null && _topic.Text(ExchangeSource.Key) is not "")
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
        return form is null ? null : $"A binding of a {_topic.Text(TypeKey)} exchange has the form {form}.";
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
