using LogCluster.Amqp.Wire;

namespace LogCluster.Amqp.Topologies;

/// <summary>The arguments of a queue that have a meaning. RabbitMQ ignores all others, and so do we.</summary>
internal readonly record struct QueueArguments(FieldTable Table)
{
    private const string TypeKey = "x-queue-type";
    private const string ExpiresKey = "x-expires";
    private const string SingleActiveKey = "x-single-active-consumer";
    private const string TopicKey = "x-topic";

    /// <summary>Ten years, as in RabbitMQ.</summary>
    public const long DurationMsMax = 315_360_000_000;

    /// <summary>RabbitMQ acts on these and we do not, so a queue with one of them is refused.</summary>
    private static readonly string[] Unsupported =
    [
        "x-message-ttl",
        "x-dead-letter-exchange",
        "x-dead-letter-routing-key",
        "x-max-length",
        "x-max-length-bytes",
        "x-max-priority",
        "x-delivery-limit",
        "x-consumer-timeout",
    ];

    /// <summary>A later declaration must repeat these, and the type.</summary>
    public static IReadOnlyList<string> Compared { get; } = [ExpiresKey, SingleActiveKey, "x-queue-mode", "x-overflow", .. Unsupported];

    public string Type => Table.Find(TypeKey)?.ToString() ?? "classic";

    /// <summary>The queue is deleted when it was not used for so long.</summary>
    public long? ExpiresMs => Table.Find(ExpiresKey)?.Integer;

    public bool HasSingleActiveConsumer => Table.Find(SingleActiveKey)?.Flag == true;

    /// <summary>The existing topic that the queue reads; null if it gets its own.</summary>
    public string? Topic => Table.Find(TopicKey)?.Text;

    /// <summary>Throws <see cref="AmqpException"/> unless a new queue may have them.</summary>
    /// <param name="queue">Describes the queue for the client.</param>
    public void Check(string queue)
    {
        foreach (var field in Table.Fields)
        {
            var fault = field.Name switch
            {
                TypeKey when field.Text == "stream" => "streams are not supported; read the topic of a queue with a client of Kafka",
                TypeKey when field.Text is not ("classic" or "quorum") => "it must be classic or quorum",
                ExpiresKey when field.Integer is not (> 0 and <= DurationMsMax) => "it must be a positive number of milliseconds",
                SingleActiveKey when field.Flag is null => "it must be a boolean",
                TopicKey when field.Text is null or "" => "it must be the name of a topic",
                var name when Unsupported.Contains(name, StringComparer.Ordinal) => "LogCluster does not support it",
                _ => null,
            };
            if (fault is not null)
                throw AmqpException.Precondition($"invalid arg '{field.Name}' for {queue}: {fault}");
        }
    }
}
