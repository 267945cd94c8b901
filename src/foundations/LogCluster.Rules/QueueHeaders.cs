using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>The record headers that nodes and tools agree on. Their values are UTF-8 text.</summary>
public static class QueueHeaders
{
    /// <summary>The header of a redriven record that identifies its source dead letter, as TOPIC:PARTITION:OFFSET.</summary>
    public const string RedriveOf = "x-redrive-of";

    /// <summary>The header that an exchange adds to each delivered record; see <see cref="ExchangeHop"/>.</summary>
    public const string Origin = "x-exchange-origin";

    /// <summary>
    /// The header that marks a record relayed between partitions of an exchange. Its value is the original record's append time.
    /// </summary>
    public const string Relay = "x-exchange-relay";

    /// <summary>
    /// The header of an exchange's dead letter that names where delivery failed: the rejecting target, or the exchange itself.
    /// </summary>
    public const string DeadTopic = "x-dead-letter-topic";

    public const string DeadReason = "x-dead-letter-reason";

    /// <summary>
    /// The header that marks a dead letter whose original record had no key. A key was added because the dead-letter topic is compacted.
    /// </summary>
    public const string DeadKeyless = "x-dead-letter-keyless";

    /// <summary>The prefix of the headers that a queue adds to dead letters (KIP-1191).</summary>
    public const string DeadLetterPrefix = "__dlq.errors.";

    public const string RoutingKey = "x-routing-key";
    public const string DelayMs = "x-delay-ms";
    public const string DeliverAt = "x-deliver-at";
    public const string DelayLevel = "x-delay-level";
    public const string Cron = "x-cron";

    /// <summary>The header that contains the due time of a cron occurrence, in Unix milliseconds.</summary>
    public const string CronTime = "x-cron-time";

    /// <summary>The header in which the exchange leader records the sender of a cron message.</summary>
    public const string CronAuthor = "x-cron-author";

    public const string MessageId = "x-message-id";

    /// <summary>The id of a delayed AMQP message that instructions can refer to, but that is not deduplicated.</summary>
    public const string RepeatableId = "amqp.id";

    public const string Action = "x-action";
    public const string CheckAttempt = "x-check-attempt";

    /// <summary>The header that selects the target partition of a message in a managed exchange.</summary>
    public const string Partition = "x-partition";

    /// <summary>The header that sets the time before the first check-back of a message in a managed exchange.</summary>
    public const string FirstCheckMs = "x-first-check-ms";

    /// <summary>The header that sets a record's TTL in a queue. The name is in UTF-8, because readers compare raw bytes.</summary>
    public static ReadOnlySpan<byte> TtlMs => "x-ttl-ms"u8;

    /// <summary>True for the headers that tell an exchange when a message is due.</summary>
    public static bool IsTiming(string name) => name is DelayMs or DeliverAt or DelayLevel or Cron;

    /// <summary>Returns whether a header is set by the cluster or a redrive to record a message's origin.</summary>
    public static bool IsSetByCluster(string name) =>
        name is RedriveOf or Origin or Relay or DeadTopic or DeadReason or DeadKeyless or CronAuthor
        || name.StartsWith(DeadLetterPrefix, StringComparison.Ordinal);
}

/// <summary>One delivery of an exchange, as EXCHANGE:PARTITION:OFFSET:TARGET.</summary>
public sealed record ExchangeHop(TopicPartition Exchange, long Offset, string Target)
{
    /// <summary>Reads the value of <see cref="QueueHeaders.Origin"/>; null for any other text.</summary>
    public static ExchangeHop? Parse(string? text) =>
        text?.Split(':') is [var exchange, var partition, var offset, var target]
        && int.TryParse(partition, CultureInfo.InvariantCulture, out var index)
        && long.TryParse(offset, CultureInfo.InvariantCulture, out var number)
            ? new(new(exchange, index), number, target)
            : null;

    public override string ToString() => $"{Exchange.Topic}:{Exchange.Partition}:{Offset}:{Target}";
}
