using System.Globalization;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>Reads and validates the recognized queue arguments. Others are ignored, as in RabbitMQ.</summary>
internal readonly record struct QueueArguments(FieldTable Table)
{
    private const string TypeKey = "x-queue-type";
    private const string PriorityKey = "x-max-priority";
    private const string SingleActiveKey = "x-single-active-consumer";
    private const string TopicKey = "x-topic";
    private const string DeliveryLimitKey = "x-delivery-limit";

    private const string GroupPrefix = "share.";

    /// <summary>The maximum duration: ten years, as in RabbitMQ.</summary>
    public const long DurationMsMax = 315_360_000_000;

    /// <summary>The share group settings that affect AMQP consumers, and are therefore accepted as arguments.</summary>
    private static readonly string[] GroupKeys =
    [
        "share.delivery.count.limit",
        "share.ordering",
        "share.record.ttl.ms",
        "share.retry.backoff.max.ms",
        "share.retry.backoff.ms",
    ];

    private static readonly string[] ComparedForAnyType =
    [
        SingleActiveKey,
        PriorityKey,
        "x-queue-mode",
        .. QueueOptions
            .Keys.Where(key => key != QueueOptions.ConsumerTimeoutKey && !QueueOptions.IsRetryKey(key))
            .Select(key => $"x-{key}"),
    ];

    /// <summary>
    /// The arguments that must match when a queue is redeclared. As in RabbitMQ, arguments that the queue type ignores may differ.
    /// </summary>
    public IEnumerable<string> Compared =>
        ComparedForAnyType.Except(IsQuorum ? [PriorityKey, "x-queue-mode"] : [DeliveryLimitKey], StringComparer.Ordinal);

    /// <summary>The arguments that are share group settings, as text. Omits invalid ones, which an older release may have stored.</summary>
    public List<KeyValuePair<string, string>> GroupSettings =>
        [
            .. from argument in Table.Fields.DistinctBy(one => one.Name, StringComparer.Ordinal)
            where GroupKeys.Contains(argument.Name, StringComparer.Ordinal)
            where ConfigTable.Find(ConfigScope.Group, argument.Name)!.Validate(TextOf(argument)) is null
            select KeyValuePair.Create(argument.Name, TextOf(argument)),
        ];

    public string Type => Table.Find(TypeKey)?.ToString() ?? "classic";

    public bool IsQuorum => Type == "quorum";

    /// <summary>The queue's maximum priority; 0 if it ignores priorities.</summary>
    public int PriorityMax => (int)(Table.Find(PriorityKey)?.Integer ?? 0);

    public bool HasSingleActiveConsumer => Table.Find(SingleActiveKey)?.Flag == true;

    /// <summary>The existing Kafka topic that the queue reads; null if the queue does not use an existing topic.</summary>
    public string? Topic => Table.Find(TopicKey)?.Text;

    public bool IsAutoCreated => Table.Find(AutoCreatedQueues.Argument)?.Flag == true;

    public bool NamesType => Table.Find(TypeKey) is not null;

    /// <summary>
    /// Returns the arguments with numeric strings converted to numbers, where RabbitMQ accepts both. Spring's <c>@Argument</c> sends
    /// numbers as strings.
    /// </summary>
    public FieldTable WithParsedNumbers() =>
        FieldTable.Of(
            Table.Fields.Select(field =>
                field.Name is DeliveryLimitKey or $"x-{QueueOptions.ConsumerTimeoutKey}"
                && long.TryParse(field.Text, CultureInfo.InvariantCulture, out var number)
                    ? Field.Of(field.Name, number)
                    : field
            )
        );

    /// <summary>Returns these arguments with the quorum queue type added. They must not already contain a type.</summary>
    public FieldTable AsQuorum() => FieldTable.Of([.. Table.Fields, Field.Of(TypeKey, "quorum")]);

    /// <summary>Validates the arguments of a new queue. Throws <see cref="AmqpException"/> if they are invalid.</summary>
    /// <param name="queue">The queue's description for error messages.</param>
    /// <param name="hasGroup">Whether the queue is stored in a topic, and therefore has a share group.</param>
    public void Check(string queue, QueueBehavior behavior, NodeConfig node, bool hasGroup)
    {
        foreach (var field in Table.Fields)
        {
            var fault = field.Name switch
            {
                TypeKey when field.Text == "stream" => "streams are not supported; read the topic of a queue with a Kafka client",
                TypeKey when field.Text is not ("classic" or "quorum") => "it must be classic or quorum",
                PriorityKey when field.Integer is not (>= 0 and <= byte.MaxValue) => "it must be a number up to 255",
                PriorityKey when IsQuorum && behavior.FollowsRabbit43 => null,
                PriorityKey when IsQuorum || Topic is not null => "only a classic queue without x-topic has priorities",
                DeliveryLimitKey when !IsQuorum => "only a quorum queue counts deliveries",
                $"x-{QueueOptions.RetryTypeKey}" when IsQuorum && !behavior.FollowsRabbit43 && field.Text != "disabled" =>
                    QueueBehavior.Rabbit43Need,
                "x-max-length" or "x-max-length-bytes" when Topic is not null =>
                    "a queue over an existing topic cannot have a length limit",
                "x-dead-letter-routing-key" when Table.Find("x-dead-letter-exchange") is null => "it needs x-dead-letter-exchange",
                SingleActiveKey when field.Flag is null => "it must be a boolean",
                TopicKey when field.Text is null or "" => "it must be the name of a topic",
                ['x', '-', .. var key] => QueueOptions.FaultOf(key, field),
                _ when !field.Name.StartsWith(GroupPrefix, StringComparison.Ordinal) => null,
                _ when !GroupKeys.Contains(field.Name, StringComparer.Ordinal) => $"a queue accepts only {string.Join(", ", GroupKeys)}",
                _ when !hasGroup => "it requires a durable queue",
                _ => GroupConfigs.Validate(node, [new(field.Name, TextOf(field))]),
            };
            if (fault is not null)
                throw AmqpException.Precondition($"invalid arg '{field.Name}' for {queue}: {fault}");
        }
    }

    /// <summary>Returns an error if another argument overrides one of the <see cref="GroupSettings"/>; otherwise null.</summary>
    public Fault? FindContradiction() =>
        GroupSettings is [_, ..] settings
            ? new QueueOptions(new() { Arguments = Table.Bytes.ToArray() }, policy: null).Declaration.FaultOfGroupKeys(
                settings.Select(setting => (setting.Key, (string?)setting.Value))
            )
            : null;

    private static string TextOf(Field argument) => argument.Text?.Trim() ?? argument.Integer?.ToString(CultureInfo.InvariantCulture) ?? "";
}
