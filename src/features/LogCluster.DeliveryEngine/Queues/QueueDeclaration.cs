using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Records;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// A queue's declared settings, with its policy applied. <see cref="QueueSettings"/> merges them with the share group's configuration.
/// Immutable.
/// </summary>
public sealed record QueueDeclaration(IMessageFormat Format)
{
    /// <summary>The user who declared the queue; null if unknown.</summary>
    public Principal? Declarer { get; init; }

    /// <summary>The share group settings that the queue's arguments contain. They override those of the group.</summary>
    public IReadOnlyList<KeyValuePair<string, string>> GroupSettings { get; init; } = [];

    /// <summary>The highest priority that the queue distinguishes; 0 if it ignores priorities.</summary>
    public int PriorityMax { get; init; }

    public long? TtlMs { get; init; }

    /// <summary>Whether messages also expire behind the head of the queue, unlike in RabbitMQ. Requires priorities.</summary>
    public bool SweepsExpired { get; init; }

    /// <summary>The declared maximum number of deliveries per message, or null.</summary>
    public int? DeliveryLimit { get; init; }

    /// <summary>
    /// The delivery limit used when neither the declaration nor the group sets one; null to leave deliveries uncounted. It never discards a
    /// message; see <see cref="QueueSettings.HasDefaultLimit"/>.
    /// </summary>
    public int? DefaultDeliveryLimit { get; init; }

    /// <summary>Whether the router has an automatic dead-letter queue for the messages that reach the default delivery limit.</summary>
    public bool HasAutomaticDeadLetterQueue { get; init; }

    /// <summary>The redelivery delay; null if only the group settings can delay a requeued message.</summary>
    public RetryDelay? RetryDelay { get; init; }

    public LengthLimit? Length { get; init; }

    /// <summary>Whether the queue routes its dead letters to other queues.</summary>
    public bool RoutesDeadLetters { get; init; }

    /// <summary>Whether the queue has no consumers, and forwards all messages through the dead-letter path.</summary>
    public bool ForwardsAll { get; init; }

    /// <summary>
    /// A clause explaining why the queue's topic cannot use tiered storage, or null. With such queues, each new leader would download the
    /// whole backlog.
    /// </summary>
    public string? ObstacleToTiering =>
        PriorityMax > 0 ? "a queue with priorities must scan its whole backlog"
        : Length is not null ? "a queue with a length limit must scan its whole backlog"
        : null;

    /// <summary>Returns INVALID_CONFIG if a new group setting contradicts this declaration, and so would have no effect.</summary>
    public Fault? FaultOfGroupKeys(IEnumerable<(string Key, string? Value)> values)
    {
        foreach (var (key, value) in values)
        {
            var number = long.TryParse(value, CultureInfo.InvariantCulture, out var parsed) ? parsed : 0;
            var declared = key switch
            {
                "share.record.ttl.ms" when TtlMs is { } ttlMs && number != ttlMs => "its TTL",
                QueueSettings.DeliveryLimitKey when DeliveryLimit is { } limit && number != limit => "its delivery limit",
                "share.retry.backoff.ms" or "share.retry.backoff.max.ms" when RetryDelay is not null => "its delayed retries",
                "errors.deadletterqueue.topic.name" when RoutesDeadLetters && value?.Trim().Length > 0 => "its dead-letter target",
                _ when GroupSettings.Any(own => own.Key == key && own.Value != value?.Trim()) => "another value",
                _ => null,
            };
            if (declared is not null)
                return new(
                    ErrorCode.InvalidConfig,
                    $"{key} contradicts the queue of this group, whose arguments or policy set {declared}."
                );
        }

        return null;
    }
}

/// <summary>A queue's limits on the number of ready messages and their total body bytes.</summary>
/// <param name="DropsHead">Whether the queue drops head messages on overflow. Otherwise publishers must reserve capacity first.</param>
public sealed record LengthLimit(long CountMax, long BytesMax, bool DropsHead);

/// <summary>Extracts message properties from the records of a declared queue. Thread-safe.</summary>
public interface IMessageFormat
{
    /// <summary>Reads the time, the TTL and the priority of a message. Any producer may have written the record.</summary>
    MessageFacts FactsOf(in RecordView record);
}

/// <summary>
/// Looks up the queue declarations of share groups that back declared queues. Thread-safe; called under share partition locks.
/// </summary>
public interface IQueueDeclarations
{
    /// <summary>A version that changes whenever <see cref="Find"/> may return a different result for the same metadata.</summary>
    long Version { get; }

    bool IsDeclared(string groupId);

    /// <summary>Returns whether the topic was created for a declared queue, and is deleted with that queue.</summary>
    bool OwnsTopic(string topic);

    /// <summary>
    /// Returns the queue declaration of a share group. Null if the group is not declared, or while this node has not learned its
    /// declaration.
    /// </summary>
    QueueDeclaration? Find(string groupId);
}
