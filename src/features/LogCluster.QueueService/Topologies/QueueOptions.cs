using System.Text;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The settings of a queue that its arguments and its policy can both give. As in RabbitMQ, of two limits the lower counts, and otherwise
/// the argument. Null stands for no limit. Immutable.
/// </summary>
internal sealed class QueueOptions
{
    public const string ConsumerTimeoutKey = "consumer-timeout";
    public const string RetryTypeKey = "delayed-retry-type";
    private const string RetryMinKey = "delayed-retry-min";
    private const string RetryMaxKey = "delayed-retry-max";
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

    /// <summary>That of a quorum queue in RabbitMQ 4.3.</summary>
    private const int QuorumPriorityMax = 31;

    public QueueOptions(QueueRecord queue, AmqpPolicy? policy)
    {
        var arguments = new QueueArguments(new(queue.Arguments));
        ExpiresMs = Limit(ExpiresKey);
        ConsumerTimeoutMs = Limit(ConsumerTimeoutKey);
        var (lengthMax, bytesMax) = arguments.Topic is null ? (Limit(LengthKey), Limit(BytesKey)) : default;
        Overflow = (lengthMax ?? bytesMax) is null ? Overflow.None : OverflowOf(First(OverflowKey)?.Text) ?? Overflow.DropHead;
        DeadLetterExchange = First(ExchangeKey)?.Text;
        DeadLetterKey = First(RoutingKey)?.Text;
        // Through the default exchange and without a key, publishers choose the queue. An administrator's rights would reach every one.
        var isOpenEnded = DeadLetterExchange == "" && DeadLetterKey is null && queue.Owner.Length > 0;
        DeadLetterOwner = Argument(ExchangeKey) is null && !isOpenEnded && policy is not null ? policy.Record.Owner : queue.Owner;
        DeadLetterKeyOwner =
            Argument(ExchangeKey) is not null && Argument(RoutingKey) is null && DeadLetterKey is not null ? policy!.Record.Owner : "";
        var behavior = QueueBehavior.Of(queue);
        Declaration =
            queue.DelayedExchange.Length > 0
                ? DelayedExchanges.Declaration
                : new(behavior.FollowsRabbit43 ? MessageFormat.WithMiddlePriority : MessageFormat.Published)
                {
                    Declarer = Caller.TryParse(queue.Owner)?.Principal,
                    PriorityMax =
                        !behavior.FollowsRabbit43 ? Math.Min(arguments.PriorityMax, byte.MaxValue - (behavior.HasPriority255 ? 0 : 1))
                        : arguments.Topic is null ? QuorumPriorityMax
                        : 0,
                    RetryDelay =
                        behavior.FollowsRabbit43 && First(RetryTypeKey)?.Text is { } type && First(RetryMinKey)?.Integer is { } minMs
                            ? new(minMs, First(RetryMaxKey)?.Integer ?? minMs, type is "all" or "failed", type is "all" or "returned")
                            : null,
                    TtlMs = Limit(TtlKey),
                    // RabbitMQ limits the returns, and the first delivery is none.
                    DeliveryLimit =
                        arguments.IsQuorum && First(DeliveryLimitKey) is not null
                            ? (int)Math.Min(Limit(DeliveryLimitKey) ?? int.MaxValue, int.MaxValue - 1) + 1
                            : null,
                    DefaultDeliveryLimit = arguments.IsQuorum ? DefaultDeliveryLimit + 1 : null,
                    Length =
                        Overflow == Overflow.None
                            ? null
                            : new(lengthMax ?? long.MaxValue, bytesMax ?? long.MaxValue, DropsHead: Overflow == Overflow.DropHead),
                    RoutesDeadLetters = DeadLetterExchange is not null,
                };

        Field? Argument(string key) => arguments.Table.Find($"x-{key}");

        Field? First(string key) => Argument(key) ?? policy?.Definition.Find(key);

        long? Limit(string key) => new[] { Argument(key)?.Integer, policy?.Definition.Find(key)?.Integer }.Where(limit => limit >= 0).Min();
    }

    /// <summary>As a policy spells them. An argument has the prefix x-.</summary>
    public static IReadOnlyList<string> Keys { get; } =
    [
        ExpiresKey,
        TtlKey,
        LengthKey,
        BytesKey,
        OverflowKey,
        DeliveryLimitKey,
        ExchangeKey,
        RoutingKey,
        ConsumerTimeoutKey,
        RetryTypeKey,
        RetryMinKey,
        RetryMaxKey,
    ];

    /// <summary>The queue is deleted when it was not used for so long.</summary>
    public long? ExpiresMs { get; }

    /// <summary>The settings by which the core of the queue decides.</summary>
    public QueueDeclaration Declaration { get; }

    /// <summary>A channel that holds a message for longer is closed.</summary>
    public long? ConsumerTimeoutMs { get; }

    public Overflow Overflow { get; }

    /// <summary>Null if dead messages are dropped; empty for the default exchange.</summary>
    public string? DeadLetterExchange { get; }

    /// <summary>Null if dead letters keep their routing keys.</summary>
    public string? DeadLetterKey { get; }

    /// <summary>The caller that has named the exchange; empty if the cluster had no authorizer.</summary>
    public string DeadLetterOwner { get; }

    /// <summary>The caller whose policy adds the routing key to the exchange of an argument; otherwise empty.</summary>
    public string DeadLetterKeyOwner { get; }

    public static bool IsRetryKey(string key) => key is RetryTypeKey or RetryMinKey or RetryMaxKey;

    /// <summary>Why a key cannot have this value; null if it can, or is not one of <see cref="Keys"/>.</summary>
    public static string? FaultOf(string key, Field value) =>
        key switch
        {
            ExpiresKey when value.Integer is not (> 0 and <= QueueArguments.DurationMsMax) =>
                "it must be a positive number of milliseconds",
            TtlKey
            or ConsumerTimeoutKey
            or RetryMinKey
            or RetryMaxKey when value.Integer is not (>= 0 and <= QueueArguments.DurationMsMax) =>
                "it must be a number of milliseconds, up to ten years",
            LengthKey or BytesKey when value.Integer is not >= 0 => "it must be a number that is not negative",
            RetryTypeKey when value.Text is not ("disabled" or "all" or "failed" or "returned") =>
                "it must be disabled, all, failed or returned",
            DeliveryLimitKey when value.Integer is null => "it must be a number",
            OverflowKey when OverflowOf(value.Text) is null => "it must be drop-head, reject-publish or reject-publish-dlx",
            ExchangeKey or RoutingKey when value.Text is not { } text || Encoding.UTF8.GetByteCount(text) > byte.MaxValue =>
                "it must be a string of at most 255 bytes",
            _ => null,
        };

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
