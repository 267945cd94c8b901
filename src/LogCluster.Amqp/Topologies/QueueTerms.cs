using System.Text;
using LogCluster.Amqp.Wire;
using LogCluster.Protocol;

namespace LogCluster.Amqp.Topologies;

/// <summary>
/// The settings of a queue that its arguments and its policy can both give. As in RabbitMQ, of two limits the lower counts, and otherwise
/// the argument. Null stands for no limit. Immutable.
/// </summary>
internal sealed class QueueTerms
{
    public const string ConsumerTimeoutKey = "consumer-timeout";
    private const string ExpiresKey = "expires";
    private const string TtlKey = "message-ttl";
    private const string LengthKey = "max-length";
    private const string BytesKey = "max-length-bytes";
    private const string OverflowKey = "overflow";
    private const string DeliveryLimitKey = "delivery-limit";
    private const string ExchangeKey = "dead-letter-exchange";
    private const string RoutingKey = "dead-letter-routing-key";

    /// <summary>That of RabbitMQ's quorum queues.</summary>
    private const int DefaultDeliveryLimit = 20;

    public QueueTerms(QueueRecord queue, AmqpPolicy? policy)
    {
        var arguments = new QueueArguments(new(queue.Arguments));
        ExpiresMs = Limit(ExpiresKey);
        MessageTtlMs = Limit(TtlKey);
        ConsumerTimeoutMs = Limit(ConsumerTimeoutKey);
        LengthMax = arguments.Topic is null ? Limit(LengthKey) : null;
        BytesMax = arguments.Topic is null ? Limit(BytesKey) : null;
        Overflow = (LengthMax ?? BytesMax) is null ? Overflow.None : OverflowOf(First(OverflowKey)?.Text) ?? Overflow.DropHead;
        CountsDeliveries = arguments.IsQuorum;
        if (CountsDeliveries)
            DeliveryLimit = First(DeliveryLimitKey) is null ? DefaultDeliveryLimit : Limit(DeliveryLimitKey);
        DeadLetterExchange = First(ExchangeKey)?.Text;
        DeadLetterKey = First(RoutingKey)?.Text;
        // Through the default exchange and without a key, publishers choose the queue. An administrator's rights would reach every one.
        var isOpenEnded = DeadLetterExchange == "" && DeadLetterKey is null && queue.Owner.Length > 0;
        DeadLetterOwner = Argument(ExchangeKey) is null && !isOpenEnded && policy is not null ? policy.Record.Owner : queue.Owner;

        Field? Argument(string key) => arguments.Table.Find($"x-{key}");

        Field? First(string key) => Argument(key) ?? policy?.Definition.Find(key);

        long? Limit(string key) => new[] { Argument(key)?.Integer, policy?.Definition.Find(key)?.Integer }.Where(limit => limit >= 0).Min();
    }

    /// <summary>As a policy spells them. An argument has the prefix x-.</summary>
    public static IReadOnlyList<string> Keys { get; } =
    [ExpiresKey, TtlKey, LengthKey, BytesKey, OverflowKey, DeliveryLimitKey, ExchangeKey, RoutingKey, ConsumerTimeoutKey];

    /// <summary>The queue is deleted when it was not used for so long.</summary>
    public long? ExpiresMs { get; }

    public long? MessageTtlMs { get; }

    /// <summary>A channel that holds a message for longer is closed.</summary>
    public long? ConsumerTimeoutMs { get; }

    /// <summary>Limits the messages that wait for a consumer.</summary>
    public long? LengthMax { get; }

    /// <summary>Limits the bodies of those messages.</summary>
    public long? BytesMax { get; }

    public Overflow Overflow { get; }

    public bool CountsDeliveries { get; }

    /// <summary>A message may return so many times.</summary>
    public long? DeliveryLimit { get; }

    /// <summary>Null if dead messages are dropped; empty for the default exchange.</summary>
    public string? DeadLetterExchange { get; }

    /// <summary>Null if dead letters keep their routing keys.</summary>
    public string? DeadLetterKey { get; }

    /// <summary>The caller that has named the exchange; empty if the cluster had no authorizer.</summary>
    public string DeadLetterOwner { get; }

    /// <summary>Why a key cannot have this value; null if it can, or is not one of <see cref="Keys"/>.</summary>
    public static string? FaultOf(string key, Field value) =>
        key switch
        {
            ExpiresKey when value.Integer is not (> 0 and <= QueueArguments.DurationMsMax) =>
                "it must be a positive number of milliseconds",
            TtlKey or ConsumerTimeoutKey when value.Integer is not (>= 0 and <= QueueArguments.DurationMsMax) =>
                "it must be a number of milliseconds, up to ten years",
            LengthKey or BytesKey when value.Integer is not >= 0 => "it must be a number that is not negative",
            DeliveryLimitKey when value.Integer is null => "it must be a number",
            OverflowKey when OverflowOf(value.Text) is null => "it must be drop-head, reject-publish or reject-publish-dlx",
            ExchangeKey or RoutingKey when value.Text is not { } text || Encoding.UTF8.GetByteCount(text) > byte.MaxValue =>
                "it must be a string of at most 255 bytes",
            _ => null,
        };

    /// <summary>How much more may wait in a queue. Negative above a limit.</summary>
    public (long Count, long Bytes) RoomAt((long Count, long Bytes) ready) =>
        ((LengthMax ?? long.MaxValue) - ready.Count, (BytesMax ?? long.MaxValue) - ready.Bytes);

    private static Overflow? OverflowOf(string? name) =>
        name switch
        {
            "drop-head" => Overflow.DropHead,
            "reject-publish" => Overflow.Reject,
            "reject-publish-dlx" => Overflow.RejectAndDeadLetter,
            _ => null,
        };
}

/// <summary>How a queue keeps to the limits of its length.</summary>
internal enum Overflow
{
    None,
    DropHead,
    Reject,
    RejectAndDeadLetter,
}
