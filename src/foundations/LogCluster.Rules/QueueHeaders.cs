using System.Globalization;
using LogCluster.Core;

namespace LogCluster.Rules;

/// <summary>The record headers that nodes and tools agree on. Their values are UTF-8 text.</summary>
public static class QueueHeaders
{
    /// <summary>Names the dead letter of a record that was sent back, as TOPIC:PARTITION:OFFSET.</summary>
    public const string RedriveOf = "x-redrive-of";

    /// <summary>The header that an exchange adds to each delivered record; see <see cref="ExchangeHop"/>.</summary>
    public const string Origin = "x-exchange-origin";

    /// <summary>
    /// Marks a record that one partition of an exchange has sent to another one. It has the time of the original's append.
    /// </summary>
    public const string Relay = "x-exchange-relay";

    /// <summary>The header on the dead letter of an exchange that names the target that refused it, or the exchange itself.</summary>
    public const string DeadTopic = "x-dead-letter-topic";

    public const string DeadReason = "x-dead-letter-reason";

    /// <summary>Marks a dead letter whose record had no key. It has one only because its topic is compacted.</summary>
    public const string DeadKeyless = "x-dead-letter-keyless";

    /// <summary>The headers of a queue's dead letter begin with this (KIP-1191).</summary>
    public const string DeadLetterPrefix = "__dlq.errors.";

    public const string RoutingKey = "x-routing-key";
    public const string DelayMs = "x-delay-ms";
    public const string DeliverAt = "x-deliver-at";
    public const string DelayLevel = "x-delay-level";
    public const string Cron = "x-cron";

    /// <summary>The due time of one occurrence of a schedule, in milliseconds since 1970.</summary>
    public const string CronTime = "x-cron-time";

    /// <summary>The header in which the exchange leader records the sender of a cron message.</summary>
    public const string CronAuthor = "x-cron-author";

    public const string MessageId = "x-message-id";
    public const string Action = "x-action";
    public const string CheckAttempt = "x-check-attempt";

    /// <summary>The TTL of a record in a queue. Its readers compare bytes.</summary>
    public static ReadOnlySpan<byte> TtlMs => "x-ttl-ms"u8;

    /// <summary>True for the headers that tell an exchange when a message is due.</summary>
    public static bool IsTiming(string name) => name is DelayMs or DeliverAt or DelayLevel or Cron;

    /// <summary>Returns whether a header records where the cluster or a redrive took a message from.</summary>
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
