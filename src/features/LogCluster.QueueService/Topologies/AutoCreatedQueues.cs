using System.Text;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// The rules for queues that a link creates on first use, which follow ActiveMQ Artemis. Such a queue has priorities, and moves poison
/// messages to NAME.DLQ unless a policy names a dead-letter exchange. An argument marks it, so that exported definitions preserve this.
/// </summary>
internal static class AutoCreatedQueues
{
    public const string Argument = "x-auto-created";
    public const int DeliveryLimit = 10;

    private const string DeadLetterSuffix = ".DLQ";
    private const string ParkingSuffix = ".no-route" + DeadLetterSuffix;

    /// <summary>How long unroutable dead letters are parked. It is limited, because some applications drop messages this way.</summary>
    private const long ParkingTtlMs = 7 * TimeSpan.MillisecondsPerDay;

    /// <summary>
    /// The delay before an automatic dead-letter queue redelivers a rejected message. Such queues never discard rejected messages.
    /// </summary>
    public static RetryDelay DeadLetterRetry { get; } = new(1_000, 1_000, AfterFailure: true, AfterReturn: false);

    /// <summary>Returns the name of a queue's dead-letter queue; null if the queue is itself a dead-letter queue.</summary>
    public static string? DeadLetterQueueOf(string name) =>
        name.EndsWith(DeadLetterSuffix, StringComparison.Ordinal) ? null : name + DeadLetterSuffix;

    /// <summary>
    /// Returns the name of the queue that parks the dead letters which a queue's dead-letter exchange does not route. Returns null if the
    /// source keeps them: a link created it, it reads a Kafka topic or a subscription, or its name allows no suffix.
    /// </summary>
    public static string? ParkingQueueOf(QueueRecord source) =>
        source is { Subscription: null } and ({ OwnsTopic: true } or { Topic: "" })
        && !new QueueArguments(new(source.Arguments)).IsAutoCreated
        && (
            !source.Name.StartsWith("amq.", StringComparison.Ordinal)
            || source.Name.StartsWith(ResourceNames.GeneratedPrefix, StringComparison.Ordinal)
        )
        && IsValidName(source.Name + ParkingSuffix)
            ? source.Name + ParkingSuffix
            : null;

    /// <summary>Returns the name of the queue whose dead-letter queue has this name, or null.</summary>
    public static string? SourceOf(string name) => DeadLetterQueueOf(name) is null ? name[..^DeadLetterSuffix.Length] : null;

    /// <summary>Returns the name of the queue whose unroutable dead letters a queue of this name parks, or null.</summary>
    public static string? ParkedSourceOf(string name) =>
        name.EndsWith(ParkingSuffix, StringComparison.Ordinal) ? name[..^ParkingSuffix.Length] : null;

    public static FieldTable ParkingArguments { get; } = FieldTable.Of(Field.Of(Argument, true), Field.Of("x-message-ttl", ParkingTtlMs));

    /// <summary>Returns the name of the subscription queue whose dead letters a queue stores; null for any other queue.</summary>
    public static string? SubscriptionOf(string deadLetterQueue) =>
        Subscription.OwnsName(deadLetterQueue) ? SourceOf(deadLetterQueue) : null;

    /// <summary>
    /// Returns the source of a dead-letter queue that expires once it is empty and that source is deleted; null for any other queue.
    /// </summary>
    public static string? ParentOf(AmqpQueue queue) =>
        SubscriptionOf(queue.Name) ?? (new QueueArguments(queue.Arguments).IsAutoCreated ? ParkedSourceOf(queue.Name) : null);

    /// <summary>Returns whether the <see cref="ParentOf"/> a queue was deleted.</summary>
    public static bool IsOrphaned(AmqpQueue queue, Func<string, string, AmqpQueue?> findQueue) =>
        ParentOf(queue) is { } source && findQueue(queue.VirtualHost, source) is null;

    public static FieldTable ArgumentsOf(string name)
    {
        var marked = FieldTable.Of(Field.Of(Argument, true));
        return DeadLetterQueueOf(name) is null ? marked : new QueueArguments(marked).AsQuorum();
    }

    public static bool IsValidName(string name) =>
        Encoding.UTF8.GetByteCount(DeadLetterQueueOf(name) ?? name) <= byte.MaxValue && !name.AsSpan().ContainsAny('\r', '\n');

    /// <summary>
    /// Returns whether a matching policy applies. A TTL or length limit for <c>^orders</c> must not discard the messages of orders.DLQ, so
    /// a dead-letter queue accepts only operator policies, and patterns that name it.
    /// </summary>
    public static bool Accepts(AmqpQueue queue, AmqpPolicy policy) =>
        !new QueueArguments(queue.Arguments).IsAutoCreated
        || DeadLetterQueueOf(queue.Name) is not null
        || policy.Record.IsOperator
        || policy.Record.Pattern.Contains("DLQ", StringComparison.Ordinal);
}
