using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Records;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The settings that a client has declared a queue with, after its policy was applied. <see cref="QueueSettings"/> joins them with the keys
/// of its share group. Immutable.
/// </summary>
public sealed record QueueDeclaration(IMessageFormat Format)
{
    /// <summary>The user that declared it; null if that is not known.</summary>
    public Principal? Declarer { get; init; }

    /// <summary>The highest priority that the queue distinguishes; 0 if it ignores priorities.</summary>
    public int PriorityMax { get; init; }

    public long? TtlMs { get; init; }

    /// <summary>The declared maximum number of deliveries per message, or null.</summary>
    public int? DeliveryLimit { get; init; }

    /// <summary>The limit if neither the declaration nor the group names one; null if the queue then counts no deliveries.</summary>
    public int? DefaultDeliveryLimit { get; init; }

    /// <summary>The redelivery delay; null if only the group settings can delay a requeued message.</summary>
    public RetryDelay? RetryDelay { get; init; }

    public LengthLimit? Length { get; init; }

    /// <summary>Whether the queue routes its dead letters to other queues.</summary>
    public bool RoutesDeadLetters { get; init; }

    /// <summary>Whether the queue has no consumers, and forwards all messages through the dead-letter path.</summary>
    public bool ForwardsAll { get; init; }

    /// <summary>
    /// Why its topic cannot be tiered, as the end of a sentence; null if it can. Each new leader would download the whole backlog.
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

/// <summary>Limits the messages that wait for a holder, and the bytes of their bodies.</summary>
/// <param name="DropsHead">The queue gives up its first messages to keep the limit. Otherwise its writers ask for room.</param>
public sealed record LengthLimit(long CountMax, long BytesMax, bool DropsHead);

/// <summary>Extracts message properties from the records of a declared queue. Thread-safe.</summary>
public interface IMessageFormat
{
    /// <summary>Reads the time, the TTL and the priority of a message. Any producer may have written the record.</summary>
    MessageFacts FactsOf(in RecordView record);
}

/// <summary>
/// Says which share groups are the state of a declared queue. Thread-safe, and called under the locks of share partitions.
/// </summary>
public interface IQueueDeclarations
{
    /// <summary>A version that changes whenever <see cref="Find"/> may return a different result for the same metadata.</summary>
    long Version { get; }

    bool IsDeclared(string groupId);

    /// <summary>Whether the topic was made for a declared queue, and ends with it.</summary>
    bool OwnsTopic(string topic);

    /// <summary>
    /// Returns the queue declaration of a share group. Null if the group is not declared, or while this node has not learned its
    /// declaration.
    /// </summary>
    QueueDeclaration? Find(string groupId);
}
