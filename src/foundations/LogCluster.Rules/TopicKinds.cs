namespace LogCluster.Rules;

/// <summary>
/// Classifies topics by their names and their <em>markers</em>, the settings that record what a topic is for. Nodes and tools both use
/// these rules. They never return <see cref="TopicKind.System"/>, because only a node knows which system topics are in use.
/// </summary>
public static class TopicKinds
{
    /// <summary>The setting that makes a topic an exchange. It is the only marker that clients may set.</summary>
    public const string ExchangeTypeKey = "exchange.type";

    /// <summary>The kind that each name suffix suggests.</summary>
    private static readonly (string Suffix, TopicKind Kind)[] Suffixes =
    [
        (AmqpTopics.QueueSuffix, TopicKind.Queue),
        (AmqpTopics.DueSuffix, TopicKind.Queue),
        (AmqpTopics.DelayedSuffix, TopicKind.QueueDelay),
        (RocketMqTopics.ExchangeSuffix, TopicKind.RocketMqDelay),
        (RocketMqTopics.RetrySuffix, TopicKind.RocketMqRetry),
        (RocketMqTopics.DeadLetterSuffix, TopicKind.RocketMqDeadLetters),
    ];

    /// <summary>The settings that <see cref="Of"/> and <see cref="SourcesOf"/> read.</summary>
    public static IReadOnlyList<string> MarkerKeys { get; } =
    [ExchangeTypeKey, AmqpTopics.QueueIdKey, RocketMqTopics.ManagedKey, RocketMqTopics.SourcesKey];

    /// <summary>Returns the kind of a topic, without allocating.</summary>
    /// <param name="settings">The topic's own settings, without inherited values.</param>
    public static TopicKind Of(string topic, IReadOnlyDictionary<string, string> settings)
    {
        if (settings.ContainsKey(RocketMqTopics.ManagedKey) && SuggestedBy(topic) is var named && named.IsOfRocketMq())
            return named;
        var isExchange = settings.ContainsKey(ExchangeTypeKey);
        if (AmqpTopics.QueueIdIn(settings) is not null)
            return isExchange ? TopicKind.QueueDelay : TopicKind.Queue;
        return isExchange ? TopicKind.Exchange
            : ShareDeadLetterTopics.Includes(topic) ? TopicKind.ShareDeadLetters
            : TopicKind.Ordinary;
    }

    /// <summary>
    /// Returns the kind that a name suggests, for a topic that does not exist yet or whose settings are unknown. Only <see cref="Of"/>
    /// proves the kind.
    /// </summary>
    public static TopicKind SuggestedBy(string name)
    {
        foreach (var (suffix, kind) in Suffixes)
        {
            if (name.EndsWith(suffix, StringComparison.Ordinal))
                return kind;
        }

        return ShareDeadLetterTopics.Includes(name) ? TopicKind.ShareDeadLetters : TopicKind.Ordinary;
    }

    /// <summary>Returns the topics whose messages a <em>derived</em> topic stores; none for any other topic.</summary>
    public static IEnumerable<string> SourcesOf(string topic, IReadOnlyDictionary<string, string> settings) =>
        Of(topic, settings) switch
        {
            TopicKind.RocketMqDelay => [RocketMqTopics.OwnerOf(topic)!.Value.Name],
            TopicKind.RocketMqRetry or TopicKind.RocketMqDeadLetters => RocketMqTopics.ParseSources(
                settings.GetValueOrDefault(RocketMqTopics.SourcesKey)
            ),
            TopicKind.ShareDeadLetters => [ShareDeadLetterTopics.SourceOf(topic)!],
            _ => [],
        };

    /// <summary>Returns whether topics of this kind have <see cref="SourcesOf">sources</see>.</summary>
    public static bool IsDerived(this TopicKind kind) => kind.IsOfRocketMq() || kind == TopicKind.ShareDeadLetters;

    /// <summary>Returns whether nodes create topics of this kind for the dead letters of a group.</summary>
    public static bool IsOfDeadLetters(this TopicKind kind) => kind is TopicKind.RocketMqDeadLetters or TopicKind.ShareDeadLetters;

    /// <summary>Returns whether an AMQP queue or a delayed exchange owns topics of this kind.</summary>
    public static bool IsOfQueue(this TopicKind kind) => kind is TopicKind.Queue or TopicKind.QueueDelay;

    /// <summary>Returns whether nodes manage topics of this kind for RocketMQ clients.</summary>
    public static bool IsOfRocketMq(this TopicKind kind) =>
        kind is TopicKind.RocketMqDelay or TopicKind.RocketMqRetry or TopicKind.RocketMqDeadLetters;
}

/// <summary>What a topic is for. The values are derived from names and settings, and are never stored.</summary>
public enum TopicKind
{
    Ordinary,

    /// <summary>Stores the cluster's own state.</summary>
    System,

    /// <summary>Delivers its records to other topics. A client has created it.</summary>
    Exchange,

    /// <summary>Stores the messages of an AMQP queue.</summary>
    Queue,

    /// <summary>Stores the pending messages of an AMQP delayed exchange.</summary>
    QueueDelay,

    /// <summary>Stores the delayed messages and half messages of one topic for RocketMQ clients.</summary>
    RocketMqDelay,

    /// <summary>Stores the retries of a RocketMQ group.</summary>
    RocketMqRetry,

    /// <summary>Stores the dead letters of a RocketMQ group.</summary>
    RocketMqDeadLetters,

    /// <summary>Stores the dead letters of one topic for a share group that has no configured dead-letter topic.</summary>
    ShareDeadLetters,
}
