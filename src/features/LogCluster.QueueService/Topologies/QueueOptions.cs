using System.Text;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The effective settings of a queue, merged from its arguments and its policy. As in RabbitMQ, the lower of two limits applies; otherwise
/// an operator policy wins, and then the argument. Null means no limit. Immutable.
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

    /// <summary>The default delivery limit of RabbitMQ quorum queues.</summary>
    private const int DefaultDeliveryLimit = 20;

    /// <summary>The maximum priority of a RabbitMQ 4.3 quorum queue.</summary>
    private const int QuorumPriorityMax = 31;

    public QueueOptions(QueueRecord queue, AmqpPolicy? policy, AmqpPolicy? operatorPolicy = null)
    {
        var arguments = new QueueArguments(new(queue.Arguments));
        ExpiresMs = Limit(ExpiresKey);
        ConsumerTimeoutMs = Limit(ConsumerTimeoutKey);
        var (lengthMax, bytesMax) = arguments.Topic is null ? (Limit(LengthKey), Limit(BytesKey)) : default;
        Overflow = (lengthMax ?? bytesMax) is null ? Overflow.None : OverflowOf(First(OverflowKey)?.Text) ?? Overflow.DropHead;
        OperatorLimit = RejectsOverflow ? LengthLimitOf(operatorPolicy) : null;
        DeadLetterExchange = First(ExchangeKey)?.Text;
        DeadLetterKey = First(RoutingKey)?.Text;
        // Through the default exchange and without a key, publishers choose the queue. An administrator's permissions would reach every
        // one.
        var isOpenEnded = DeadLetterExchange == "" && DeadLetterKey is null && queue.Owner.Length > 0;
        DeadLetterOwner = Argument(ExchangeKey) is null && !isOpenEnded && policy is not null ? policy.Record.Owner : queue.Owner;
        PolicyOwner = policy?.Record.Owner ?? "";
        DeadLetterKeyOwner =
            Argument(ExchangeKey) is not null && Argument(RoutingKey) is null && DeadLetterKey is not null ? policy!.Record.Owner : "";
        if (arguments.IsAutoCreated && DeadLetterExchange is null)
        {
            OwnDeadLetterQueue = DeadLetterKey = AutoCreatedQueues.DeadLetterQueueOf(queue.Name);
            KeepsRejected = OwnDeadLetterQueue is null;
            (DeadLetterExchange, DeadLetterOwner) = (KeepsRejected ? null : "", queue.Owner);
        }
        // A copy of a Kafka topic's record would outlive the ACLs that protect it.
        else if (arguments is { IsQuorum: true, Topic: null } && DeadLetterExchange is null && First(DeliveryLimitKey) is null)
        {
            OwnDeadLetterQueue = AutoCreatedQueues.IsValidName(queue.Name) ? AutoCreatedQueues.DeadLetterQueueOf(queue.Name) : null;
            (DeadLetterKey, DeadLetterOwner) = (null, queue.Owner);
        }

        ParkingQueue = DeadLetterExchange is null ? null : AutoCreatedQueues.ParkingQueueOf(queue);
        var behavior = QueueBehavior.Of(queue);
        CountsReturns = arguments.IsQuorum && !behavior.FollowsRabbit43;
        var isSubscription = queue.Subscription is not null;
        Declaration =
            queue.DelayedExchange.Length > 0
                ? DelayedExchanges.Declaration
                : new(behavior.FollowsRabbit43 ? MessageFormat.WithMiddlePriority : MessageFormat.Published)
                {
                    Declarer = Caller.TryParse(queue.Owner)?.Principal,
                    GroupSettings = arguments.GroupSettings,
                    PriorityMax =
                        !behavior.FollowsRabbit43 ? Math.Min(arguments.PriorityMax, byte.MaxValue - (behavior.HasPriority255 ? 0 : 1))
                        : arguments.Topic is null ? QuorumPriorityMax
                        : 0,
                    RetryDelay =
                        behavior.FollowsRabbit43 && First(RetryTypeKey)?.Text is { } type && First(RetryMinKey)?.Integer is { } minMs
                            ? new(minMs, First(RetryMaxKey)?.Integer ?? minMs, type is "all" or "failed", type is "all" or "returned")
                        : KeepsRejected ? AutoCreatedQueues.DeadLetterRetry
                        : null,
                    TtlMs = Limit(TtlKey),
                    SweepsExpired = behavior.FollowsRabbit43 && (arguments.IsAutoCreated || !arguments.IsQuorum),
                    // RabbitMQ limits the returns, and the first delivery is none.
                    DeliveryLimit =
                        (arguments.IsQuorum || isSubscription) && First(DeliveryLimitKey) is not null
                            ? (int)Math.Min(Limit(DeliveryLimitKey) ?? int.MaxValue, int.MaxValue - 1) + 1
                            : null,
                    DefaultDeliveryLimit =
                        isSubscription ? AutoCreatedQueues.DeliveryLimit
                        : !arguments.IsQuorum ? (behavior.FollowsRabbit43 ? int.MaxValue : null)
                        : arguments.IsAutoCreated ? AutoCreatedQueues.DeliveryLimit
                        : DefaultDeliveryLimit + 1,
                    Length =
                        Overflow == Overflow.None
                            ? null
                            : new(lengthMax ?? long.MaxValue, bytesMax ?? long.MaxValue, DropsHead: Overflow == Overflow.DropHead),
                    RoutesDeadLetters = DeadLetterExchange is not null,
                    HasAutomaticDeadLetterQueue = OwnDeadLetterQueue is not null,
                };

        Field? Argument(string key) => arguments.Table.Find($"x-{key}");

        Field? First(string key) => operatorPolicy?.Definition.Find(key) ?? Argument(key) ?? policy?.Definition.Find(key);

        long? Limit(string key) =>
            new[] { Argument(key)?.Integer, policy?.Definition.Find(key)?.Integer, operatorPolicy?.Definition.Find(key)?.Integer }
                .Where(limit => limit >= 0)
                .Min();
    }

    /// <summary>The supported policy keys. The corresponding queue arguments have the prefix x-.</summary>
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

    /// <summary>The idle time after which the queue is deleted.</summary>
    public long? ExpiresMs { get; }

    /// <summary>The settings passed to the delivery engine.</summary>
    public QueueDeclaration Declaration { get; }

    /// <summary>The acknowledgement timeout. A channel that exceeds it is closed.</summary>
    public long? ConsumerTimeoutMs { get; }

    public Overflow Overflow { get; }

    public bool RejectsOverflow => Overflow is Overflow.Reject or Overflow.RejectAndDeadLetter;

    /// <summary>
    /// The operator policy's length limit, at which dead letters and due messages wait at their source. Null if unset, or if the queue uses
    /// drop-head overflow.
    /// </summary>
    public LengthLimit? OperatorLimit { get; }

    /// <summary>The dead-letter exchange: empty for the default exchange, and null if there is none.</summary>
    public string? DeadLetterExchange { get; }

    /// <summary>The routing key for dead letters; null to keep their original keys.</summary>
    public string? DeadLetterKey { get; }

    /// <summary>The caller whose permissions apply to dead-lettering; empty if the cluster had no authorizer.</summary>
    public string DeadLetterOwner { get; }

    /// <summary>
    /// The policy's owner, if a policy sets the dead-letter routing key and a queue argument sets the exchange; otherwise empty.
    /// </summary>
    public string DeadLetterKeyOwner { get; }

    /// <summary>The caller who set the policy; empty without a policy or an authorizer.</summary>
    public string PolicyOwner { get; }

    /// <summary>
    /// The name of the dead-letter queue that is created on demand, or null. It receives all poison messages of an auto-created queue. From
    /// a declared quorum queue, which has no <see cref="DeadLetterExchange"/> then, it receives those at the default delivery limit.
    /// </summary>
    public string? OwnDeadLetterQueue { get; }

    /// <summary>The name of the queue that is created on demand for dead letters that the exchange does not route, or null.</summary>
    public string? ParkingQueue { get; }

    /// <summary>The name of the queue that the broker creates for this queue's dead letters, or null. There is at most one.</summary>
    public string? AutomaticQueue => OwnDeadLetterQueue ?? ParkingQueue;

    /// <summary>Whether rejected messages are requeued, because this is the dead-letter queue of an auto-created queue.</summary>
    public bool KeepsRejected { get; }

    /// <summary>Whether a requeue without a failure counts towards the delivery limit, as in RabbitMQ before 4.3.</summary>
    public bool CountsReturns { get; }

    /// <summary>Returns the length limit that a policy sets, or null.</summary>
    public static LengthLimit? LengthLimitOf(AmqpPolicy? policy) =>
        (policy?.Definition.Find(LengthKey)?.Integer, policy?.Definition.Find(BytesKey)?.Integer) is var (count, bytes)
        && (count ?? bytes) is not null
            ? new(count ?? long.MaxValue, bytes ?? long.MaxValue, DropsHead: false)
            : null;

    public static bool IsRetryKey(string key) => key is RetryTypeKey or RetryMinKey or RetryMaxKey;

    /// <summary>Returns why a value is invalid for a key, or null if it is valid or the key is not in <see cref="Keys"/>.</summary>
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
            LengthKey or BytesKey when value.Integer is not >= 0 => "it must be a non-negative number",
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

/// <summary>The action that a queue takes at its length limit.</summary>
internal enum Overflow
{
    None,
    DropHead,
    Reject,
    RejectAndDeadLetter,
}
