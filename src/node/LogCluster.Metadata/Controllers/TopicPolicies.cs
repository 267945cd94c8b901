using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Rules;
using static LogCluster.Core.ErrorCode;
using static LogCluster.Metadata.Controllers.TopicOperation;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Defines what each kind of topic permits and requires, for every protocol and tool. Callers consult it through a <see cref="TopicRole"/>,
/// and <c>docs/reference/topics.md</c> is generated from it. The project's README lists the steps for a new kind.
/// </summary>
public static class TopicPolicies
{
    private const int CheckIntervalMs = 30_000;

    private static readonly Restriction ExchangeTrim = new(
        Trim,
        PolicyViolation,
        "{topic} is an exchange, which deletes its own records once they are delivered."
    );

    private static readonly Restriction ExchangeAsQueue = new(UseAsQueueTopic, PolicyViolation, "{topic} is an exchange.");

    private static readonly Restriction QueuePartitions = new(
        AddPartitions,
        InvalidPartitions,
        "The topic of an AMQP queue has one partition, to preserve message order."
    );

    private static readonly Restriction QueueInRocketMq = new(ServeRocketMq, PolicyViolation, "{topic} belongs to an AMQP queue.");

    private static readonly Restriction RocketMqPartitions = new(
        AddPartitions,
        InvalidPartitions,
        "The retry, dead-letter and delay topics of RocketMQ clients have one partition."
    );

    /// <summary>The settings of a queue's topic, regardless of the cluster defaults.</summary>
    private static readonly (string Key, string Value)[] QueueSettings =
    [
        ("cleanup.policy", "delete"),
        ("retention.bytes", "-1"),
        ("flush.policy", "group"),
        // A TTL starts on arrival, regardless of the timestamp that a Kafka producer has set.
        ("message.timestamp.type", "LogAppendTime"),
        ("unclean.leader.election.enable", "false"),
    ];

    private static readonly (string Key, string Value) QueueSegments = ("segment.bytes", $"{128 << 20}");

    private static readonly TopicRules Ordinary = new(TopicKind.Ordinary, "ordinary topic", "records");

    private static readonly TopicRules Exchange = new(TopicKind.Exchange, "exchange", "pending messages")
    {
        IsExchange = true,
        Restrictions =
        [
            ExchangeTrim,
            new(
                AddPartitions,
                InvalidPartitions,
                "The partition count of an exchange cannot change, because cancellations would no longer reach their messages."
            ),
            ExchangeAsQueue,
        ],
    };

    private static readonly TopicRules Queue = new(TopicKind.Queue, "AMQP queue", "the messages of its AMQP queue")
    {
        Restrictions =
        [
            // Only the queue knows which messages are acknowledged.
            new(Trim, PolicyViolation, "{topic} belongs to an AMQP queue. Purge the queue instead.") { Exemption = Exemption.LostRecords },
            QueuePartitions,
            new(UseAsQueueTopic, PolicyViolation, "{topic} belongs to another queue, which trims it."),
            QueueInRocketMq,
        ],
        RequiredSettings = [.. QueueSettings, ("retention.ms", "-1")],
        InitialSettings = [QueueSegments],
        StaysTiered = true,
    };

    private static readonly TopicRules QueueDelay = new(TopicKind.QueueDelay, "AMQP delay topic", "delayed AMQP messages")
    {
        IsExchange = true,
        Restrictions = [ExchangeTrim, QueuePartitions, ExchangeAsQueue, QueueInRocketMq],
        RequiredSettings = QueueSettings,
        // The retention of an exchange spares its pending messages.
        InitialSettings = [QueueSegments, ("retention.ms", "600000")],
        HasFixedRouting = true,
    };

    /// <summary>Its messages select their target partition, and are validated before they arrive, so only RocketMQ adds them.</summary>
    private static readonly TopicRules RocketMqDelay = new(TopicKind.RocketMqDelay, "RocketMQ delay topic", "pending RocketMQ messages")
    {
        IsExchange = true,
        Restrictions =
        [
            new(Produce, InvalidRecord, "{topic} accepts only the commit or cancellation of a message.")
            {
                Exemption = Exemption.CommitOrCancel,
            },
            ExchangeTrim,
            RocketMqPartitions,
            new(Delete, PolicyViolation, "{topic} stores the pending RocketMQ messages of {owner}, and is deleted with that topic.")
            {
                Exemption = Exemption.WithOwner,
                While = new("its topic exists", HasLiveOwner),
            },
            new(ReceiveFromExchange, InvalidConfig, "{topic} accepts only the messages of RocketMQ clients. Route to {owner} instead."),
            new(ReceiveDeadLetters, InvalidConfig, "{topic} accepts only the messages of RocketMQ clients."),
            ExchangeAsQueue,
            new(ServeRocketMq, PolicyViolation, "{topic} stores the pending messages of {owner}."),
        ],
        RequiredSettings = [("cleanup.policy", "delete")],
        InitialSettings =
        [
            ("exchange.check.interval.ms", $"{CheckIntervalMs}"),
            ("exchange.check.attempts", $"{TimeSpan.MillisecondsPerDay / CheckIntervalMs}"),
            ("retention.ms", $"{TimeSpan.MillisecondsPerHour}"),
        ],
        HasFixedRouting = true,
    };

    /// <summary>Its consumers commit offsets and never delete records, so retention and trims apply as they do to its sources.</summary>
    private static readonly TopicRules RocketMqRetry = new(
        TopicKind.RocketMqRetry,
        "RocketMQ retry topic",
        "retries that have the same key"
    )
    {
        Restrictions =
        [
            RocketMqPartitions,
            // Its permissions change with its sources, but queues repeat their checks only when the ACLs change.
            new(UseAsQueueTopic, PolicyViolation, "{topic} is managed for RocketMQ clients."),
        ],
        RequiredSettings = [("cleanup.policy", "delete")],
    };

    private static readonly TopicRules RocketMqDeadLetters = RocketMqRetry with
    {
        Kind = TopicKind.RocketMqDeadLetters,
        Title = "RocketMQ dead-letter topic",
        Contents = "dead letters that have the same key",
    };

    private static readonly TopicRules ShareDeadLetters = new(
        TopicKind.ShareDeadLetters,
        "automatic dead-letter topic",
        "dead letters that have the same key"
    )
    {
        RequiredSettings = [("cleanup.policy", "delete")],
    };

    /// <summary>The partition enforces this restriction and <see cref="HiddenTrim"/> itself, under its lock.</summary>
    private static readonly Restriction OutOfService = new(Produce, NotLeaderOrFollower, "{topic} is not in service.");

    private static readonly Restriction HiddenTrim = new(Trim, PolicyViolation, "{topic} is still being copied.");

    private static readonly Restriction HiddenBackup = HiddenTrim with { Operation = BackUp };

    private static readonly ImmutableArray<Restriction> Restoring = [OutOfService, HiddenTrim, HiddenBackup];

    private static readonly ImmutableArray<Restriction> StandbyCopy =
    [
        .. Restoring,
        .. Reject(
            [Create, AddPartitions, Configure, Delete],
            PolicyViolation,
            "This cluster is a standby for {topic}. Make the change in the source cluster."
        ),
    ];

    /// <summary>A new topic or partition would exist in only one cluster of the pair.</summary>
    private static readonly ImmutableArray<Restriction> Fenced =
    [
        OutOfService,
        .. Reject(
            [Create, AddPartitions],
            PolicyViolation,
            "This cluster is fenced. Use the primary cluster, or run logctl standby unfence."
        ),
    ];

    /// <summary>Returns the row of a kind. Each system topic has its own row, <see cref="SystemTopic.Rules"/>.</summary>
    public static TopicRules RowOf(TopicKind kind) =>
        kind switch
        {
            TopicKind.Ordinary => Ordinary,
            TopicKind.Exchange => Exchange,
            TopicKind.Queue => Queue,
            TopicKind.QueueDelay => QueueDelay,
            TopicKind.RocketMqDelay => RocketMqDelay,
            TopicKind.RocketMqRetry => RocketMqRetry,
            TopicKind.RocketMqDeadLetters => RocketMqDeadLetters,
            TopicKind.ShareDeadLetters => ShareDeadLetters,
            _ => throw new ArgumentOutOfRangeException(nameof(kind)),
        };

    /// <summary>Returns the restrictions that an availability adds to those of every kind.</summary>
    public static ImmutableArray<Restriction> RowOf(TopicAvailability availability) =>
        availability switch
        {
            TopicAvailability.Restoring => Restoring,
            TopicAvailability.StandbyCopy => StandbyCopy,
            TopicAvailability.Fenced => Fenced,
            _ => [],
        };

    /// <summary>Builds the row of a system topic. A record in such a topic can hide, delete or reinterpret those of other topics.</summary>
    internal static TopicRules RowOf(SystemTopic topic) =>
        new(TopicKind.System, topic.Name, topic.Contents)
        {
            Restrictions =
            [
                topic.IsInternal
                    ? new(Produce, InvalidTopicException, "Cannot append to internal topic {topic}")
                    : new(Produce, TopicAuthorizationFailed, "Writing to {topic} requires CLUSTER_ACTION.")
                    {
                        Exemption = Exemption.ClusterAction,
                    },
                new(JoinTransaction, TopicAuthorizationFailed, "{topic} is a system topic."),
                new(Trim, InvalidTopicException, "{topic} is a system topic."),
                new(
                    AddPartitions,
                    topic.Rejection ?? InvalidPartitions,
                    $"{{topic}} must keep its partition count, or the cluster loses track of {topic.Contents}."
                ),
                .. topic.Dependent is var (scope, message)
                    ? [new(Delete, topic.Rejection ?? PolicyViolation, message) { While = scope }]
                    : Array.Empty<Restriction>(),
                .. Reject([ReceiveFromExchange, ReceiveDeadLetters], InvalidConfig, "'{topic}' is not the name of an ordinary topic."),
                .. Reject([UseAsQueueTopic, ServeRocketMq], TopicAuthorizationFailed, "{topic} is a system topic."),
                .. Reject(topic.IsBackedUp ? [] : [BackUp], PolicyViolation, "A backup stores the state in {topic} instead of its log."),
            ],
            RequiredSettings = topic.RequiredSettings,
            SettingsError = topic.Rejection ?? InvalidConfig,
        };

    private static IEnumerable<Restriction> Reject(TopicOperation[] operations, ErrorCode error, string message) =>
        operations.Select(operation => new Restriction(operation, error, message));

    /// <summary>An abandoned restore deletes its topics one by one.</summary>
    private static bool HasLiveOwner(TopicRole role) =>
        role.Image.FindTopic(role.Owner!.Value.Name) is not null && role.Availability != TopicAvailability.Restoring;
}
