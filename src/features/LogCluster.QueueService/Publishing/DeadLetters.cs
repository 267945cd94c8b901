using System.Text;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Writes and reads the history of a dead letter, as RabbitMQ 4 does. The header x-death has one entry for each queue and reason, the
/// latest first. History supplied by a publisher is ignored.
/// </summary>
internal static class DeadLetters
{
    private const string HistoryHeader = MessageProperties.DeathsAnnotation;
    private const string FirstPrefix = "x-first-death-";
    private const string LastPrefix = "x-last-death-";
    private const string Rejected = "rejected";

    /// <summary>Builds the dead letter to publish to a queue's dead-letter exchange.</summary>
    public static AmqpMessage Compose(AmqpMessage message, DeathReason reason, string queue, QueueOptions options, long wallClockMs)
    {
        var word = reason switch
        {
            DeathReason.Expired => "expired",
            DeathReason.Overflow => "maxlen",
            DeathReason.DeliveryLimit => "delivery_limit",
            _ => Rejected,
        };
        var history = HistoryOf(message);
        var index = history.FindIndex(entry => TextOf(entry, "queue") == queue && TextOf(entry, "reason") == word);
        var latest = index < 0 ? NewEntry(message, word, queue, wallClockMs) : CountedAgain(history[index]);
        Field[] added =
        [
            Field.Of(HistoryHeader, history.Where((_, i) => i != index).Prepend(latest).Select(entry => Field.Of("", entry))),
            .. message.IsDeadLetter ? [] : Summary(FirstPrefix),
            .. Summary(LastPrefix),
        ];

        var exchange = Encoding.UTF8.GetBytes(options.DeadLetterExchange ?? "");
        var key = options.DeadLetterKey is { } given ? Encoding.UTF8.GetBytes(given) : message.RoutingKey;
        return AmqpMessage.Of(
            [(byte)exchange.Length, .. exchange, (byte)key.Length, .. key],
            message.Properties.WithoutExpiration().WithAnnotations(added, mustFit: true),
            message.Body.Span,
            options.DeadLetterKey is not null ? MessageOrigin.DeadLetterWithNewKey
                : message.IsDeadLetter ? message.Origin
                : MessageOrigin.DeadLetter
        );

        Field[] Summary(string prefix) =>
            [Field.Of($"{prefix}exchange", message.Exchange), Field.Of($"{prefix}queue", queue), Field.Of($"{prefix}reason", word)];
    }

    /// <summary>
    /// Returns the queues that dead-lettered a message since a client last rejected it. Routing it to any of them would form a cycle.
    /// </summary>
    public static List<string?> QueuesOfCircle(AmqpMessage message) =>
        [.. HistoryOf(message).TakeWhile(entry => TextOf(entry, "reason") != Rejected).Select(entry => TextOf(entry, "queue"))];

    /// <summary>Returns how often each queue has dead-lettered a message.</summary>
    public static Dictionary<string, long> CountsByQueue(AmqpMessage letter) =>
        HistoryOf(letter)
            .AggregateBy(
                entry => TextOf(entry, "queue") ?? "",
                0L,
                (sum, entry) => sum + (entry.Find("count")?.Integer ?? 0),
                StringComparer.Ordinal
            )
            .ToDictionary(StringComparer.Ordinal);

    /// <summary>
    /// Returns the topics of a subscription message or its dead letter: the current routing key, and the topics in its history.
    /// </summary>
    public static List<string> TopicsOf(AmqpMessage message) =>
        message.Exchange.Length > 0 ? [Encoding.UTF8.GetString(message.RoutingKey), .. FormerTopicsOf(message)] : FormerTopicsOf(message);

    /// <summary>Returns the topics through which a dead letter reached the subscriptions in its history.</summary>
    /// <param name="source">An additional queue to treat as a subscription, such as a queue with a generated name.</param>
    public static List<string> FormerTopicsOf(AmqpMessage letter, string? source = null) =>
        [
            .. from entry in HistoryOf(letter)
            let queue = TextOf(entry, "queue") ?? ""
            where (queue == source || Subscription.OwnsName(queue)) && TextOf(entry, "exchange") is not ""
            select entry.Find("routing-keys")?.Items?.Select(key => key.Text).FirstOrDefault() ?? "",
        ];

    private static List<FieldTable> HistoryOf(AmqpMessage message) =>
        message.IsDeadLetter && message.Properties.FindHeader(HistoryHeader)?.Items is { } items
            ? [.. items.Select(item => item.Table).OfType<FieldTable>()]
            : [];

    private static string? TextOf(FieldTable entry, string name) => entry.Find(name)?.Text;

    private static FieldTable NewEntry(AmqpMessage message, string reason, string queue, long wallClockMs)
    {
        const int KeysMax = 32;
        List<Field> fields =
        [
            Field.Of("count", 1),
            Field.Of("reason", reason),
            Field.Of("queue", queue),
            Field.Of("time", wallClockMs / 1_000, 'T'),
            Field.Of("exchange", message.Exchange),
            Field.Of(
                "routing-keys",
                message.ListKeys().Where(key => key.Length <= byte.MaxValue).Take(KeysMax).Select(key => Field.Of("", key))
            ),
        ];
        if (message.Properties.Expiration is { } expiration)
            fields.Insert(0, Field.Of("original-expiration", expiration));
        return FieldTable.Of(fields);
    }

    private static FieldTable CountedAgain(FieldTable entry) =>
        FieldTable.Of(entry.Fields.Select(field => field is { Name: "count", Integer: { } count } ? Field.Of("count", count + 1) : field));
}
