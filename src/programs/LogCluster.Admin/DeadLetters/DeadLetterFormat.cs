using System.Globalization;
using System.Text;
using LogCluster.Admin.Logs;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// The dead-letter header names of one broker or framework. Each property lists space-separated alternatives, and the first match is used.
/// </summary>
/// <param name="Bookkeeping">The headers that a redrive removes to reset the attempt count. A trailing * matches any suffix.</param>
internal sealed record DeadLetterFormat(string Writer, string Bookkeeping)
{
    public const string Kafka = "Kafka";

    public static IReadOnlyList<DeadLetterFormat> All { get; } =
    [
        new(Kafka, $"{QueueHeaders.DeadLetterPrefix}*")
        {
            Topic = $"{QueueHeaders.DeadLetterPrefix}topic",
            Partition = $"{QueueHeaders.DeadLetterPrefix}partition",
            Offset = $"{QueueHeaders.DeadLetterPrefix}offset",
            Group = $"{QueueHeaders.DeadLetterPrefix}group",
            Attempts = $"{QueueHeaders.DeadLetterPrefix}delivery.count",
            Message = $"{QueueHeaders.DeadLetterPrefix}message",
            IsOfBroker = true,
        },
        new("LogCluster", "x-dead-letter-*")
        {
            Topic = QueueHeaders.DeadTopic,
            Message = QueueHeaders.DeadReason,
            IsOfBroker = true,
        },
        new("Kafka Connect", "__connect.errors.*")
        {
            Topic = "__connect.errors.topic",
            Partition = "__connect.errors.partition",
            Offset = "__connect.errors.offset",
            Reason = "__connect.errors.exception.class.name",
            Message = "__connect.errors.exception.message",
        },
        new("Spring Kafka", "kafka_dlt-* kafka_original-* kafka_exception-* retry_topic-*")
        {
            Topic = "kafka_dlt-original-topic kafka_original-topic",
            Partition = "kafka_dlt-original-partition kafka_original-partition",
            Offset = "kafka_dlt-original-offset kafka_original-offset",
            Group = "kafka_dlt-original-consumer-group",
            Attempts = "retry_topic-attempts",
            Reason = "kafka_dlt-exception-cause-fqcn kafka_dlt-exception-fqcn kafka_exception-cause-fqcn kafka_exception-fqcn",
            Message = "kafka_dlt-exception-message kafka_exception-message",
            HasBinaryNumbers = true,
        },
        new("Wolverine", "wolverine-kafka-retry-* exception-* attempts original-destination")
        {
            Topic = "wolverine-kafka-retry-source original-destination",
            Attempts = "attempts wolverine-kafka-retry-attempt",
            Reason = "exception-type",
            Message = "exception-message",
        },
        new("Silverback", "x-source-* x-failed-attempts x-failure-reason")
        {
            Topic = "x-source-topic",
            Partition = "x-source-partition",
            Offset = "x-source-offset",
            Group = "x-source-consumer-group-id",
            Attempts = "x-failed-attempts",
            Message = "x-failure-reason",
        },
        new("Dekaf", "dlq.* retry.*")
        {
            Topic = "dlq.source.topic",
            Partition = "dlq.source.partition",
            Offset = "dlq.source.offset",
            Attempts = "dlq.failure.count",
            Reason = "dlq.error.type",
            Message = "dlq.error.message",
        },
        new("Brighter", "OriginalTopic HandledCount Rejection*")
        {
            Topic = "OriginalTopic",
            Attempts = "HandledCount",
            Reason = "RejectionReason",
            Message = "RejectionMessage",
        },
        new("Quarkus", "delayed-retry-*")
        {
            Topic = "delayed-retry-topic",
            Partition = "delayed-retry-partition",
            Offset = "delayed-retry-offset",
            Attempts = "delayed-retry-count",
            Message = "delayed-retry-reason",
        },
        new("Moleculer", "x-original-* x-redelivered-count")
        {
            Topic = "x-original-channel",
            Group = "x-original-group",
            Attempts = "x-redelivered-count",
        },
    ];

    private string Topic { get; init; } = "";
    private string Partition { get; init; } = "";
    private string Offset { get; init; } = "";
    private string Group { get; init; } = "";
    private string Attempts { get; init; } = "";
    private string Reason { get; init; } = "";
    private string Message { get; init; } = "";
    private bool HasBinaryNumbers { get; init; }

    private bool IsOfBroker { get; init; }

    /// <summary>
    /// Parses a dead letter in any known format; null if none matches. If several broker formats match, the last header wins, because
    /// brokers append their headers after the producer's.
    /// </summary>
    public static DeadLetter? ReadAny(ConsumedRecord record) =>
        record
            .Headers.Reverse()
            .SelectMany(header => All.Where(format => format.IsOfBroker && format.Topic == header.Key))
            .Take(1)
            .Concat(All)
            .Select(format => format.Read(record))
            .FirstOrDefault(letter => letter is not null);

    public static DeadLetterFormat? Find(string? writer) => All.FirstOrDefault(format => format.Writer == writer);

    public bool IsBookkeeping(string header) =>
        Bookkeeping
            .Split(' ')
            .Any(name => name is [.. var prefix, '*'] ? header.StartsWith(prefix, StringComparison.Ordinal) : header == name);

    /// <summary>Parses a record's dead-letter headers; null if they are not in this format.</summary>
    private DeadLetter? Read(ConsumedRecord record)
    {
        // Wolverine writes an address such as kafka://topic/orders.
        return Text(Origin(Topic))?.Split('/')[^1] is { } topic
            ? new(
                record,
                Writer,
                topic,
                (int?)Number(Origin(Partition)),
                Number(Origin(Offset)),
                Text(Last(Group)),
                Number(Last(Attempts)),
                Text(Last(Reason) ?? Last(Message)),
                Text(Last(Message))
            )
            : null;

        // Each retry topic on the way may add the same headers again.
        byte[]? Origin(string names) => IsOfBroker ? Last(names) : Values(names)?[0];

        byte[]? Last(string names) => Values(names)?[^1];

        List<byte[]?>? Values(string names) =>
            names
                .Split(' ')
                .Select(name => record.Headers.Where(header => header.Key == name).Select(header => header.Value).ToList())
                .FirstOrDefault(values => values.Count > 0);
    }

    private static string? Text(byte[]? value) => value is null ? null : Encoding.UTF8.GetString(value);

    private long? Number(byte[]? value)
    {
        if (HasBinaryNumbers || value is [0, ..])
            return value?.Aggregate(0L, (number, next) => (number << 8) | next);
        return long.TryParse(value, CultureInfo.InvariantCulture, out var parsed) ? parsed : null;
    }
}
