using System.Text.Json.Nodes;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Logs;

namespace LogCluster.Admin.DeadLetters;

/// <summary>
/// A record of a dead-letter topic, with the facts in its headers. Each is null if its writer does not state it. Immutable.
/// </summary>
/// <param name="Writer">Kafka, or a framework.</param>
/// <param name="Reason">The type of the exception if there is one, so that equal failures have equal reasons.</param>
public sealed record DeadLetter(
    ConsumedRecord Record,
    string? Writer,
    string? Topic,
    int? Partition,
    long? Offset,
    string? Group,
    long? Attempts,
    string? Reason,
    string? Message
)
{
    /// <summary>The headers that the record had before it failed.</summary>
    public IEnumerable<KeyValuePair<string, byte[]?>> OwnHeaders =>
        Record.Headers.Where(header => DeadLetterFormat.Find(Writer)?.IsBookkeeping(header.Key) != true);

    /// <summary>
    /// Whether the dead letter may lack parts of the original record. Kafka's dead letters lack the headers of their records, and by
    /// default also key and value (KIP-1191).
    /// </summary>
    internal bool MayBeIncomplete =>
        Writer == DeadLetterFormat.Kafka && this is { Topic: not null, Partition: not null, Offset: not null } && !OwnHeaders.Any();

    /// <summary>Whether the dead letter only references the original record, without a copy of its key and value.</summary>
    public bool IsPointer => MayBeIncomplete && !IsRestored && Record is { Key: null, Value: null };

    /// <summary>Whether the key, value and headers were restored from the original record.</summary>
    public bool IsRestored { get; init; }

    /// <summary>Whether the origin is known only from headers that an AMQP publisher set.</summary>
    internal bool IsOriginFromPublisher { get; private init; }

    /// <summary>
    /// Returns whether a redrive copies a header from <see cref="OwnHeaders"/>. Timing headers are dropped, because the delay has already
    /// elapsed.
    /// </summary>
    internal static bool IsRedriven(string header) => header != QueueHeaders.RedriveOf && !QueueHeaders.IsTiming(header);

    /// <summary>Returns whether the absolute expiry time of an AMQP 1.0 message has passed. A redrive must not change that time.</summary>
    internal bool IsExpiredAt(long wallClockMs) =>
        Record.Header(MessageHead.Header) is not null && MessageHead.PropertiesOf(Record.Headers).IgnoredExpiryMs <= wallClockMs;

    public static DeadLetter Of(ConsumedRecord record)
    {
        if (record.Header(QueueHeaders.DeadKeyless) is not null)
            record = record with { Key = null, Headers = [.. record.Headers.Where(header => header.Key != QueueHeaders.DeadKeyless)] };
        var letter = DeadLetterFormat.ReadAny(record) ?? new(record, null, null, null, null, null, null, null, null);
        // The cluster writes the head of an AMQP message after the publisher's headers, and its own headers after that.
        var added = record.Headers.SkipWhile(header => header.Key != MessageHead.Header).ToList();
        return letter with
        {
            IsOriginFromPublisher = added.Count > 0 && DeadLetterFormat.ReadAny(record with { Headers = [.. added] }) is null,
        };
    }

    /// <summary>
    /// Fills in the origin from the queue name in x-death. Parked messages and RabbitMQ dead letters have no other origin header.
    /// </summary>
    /// <param name="topics">The topics of the possible origin queues, by queue name.</param>
    internal DeadLetter WithHistory(Dictionary<string, string> topics) =>
        (Topic is null || IsOriginFromPublisher)
        && topics.Count > 0
        && MessageHead.Find(Record.Headers)?["headers"]?["x-death"] is JsonArray and [JsonObject latest, ..]
        && topics.TryGetValue($"{latest["queue"]}", out var origin)
            ? this with
            {
                Writer = "RabbitMQ",
                Topic = origin,
                IsOriginFromPublisher = !MessageHead.IsDeadLetter(Record.Header(MessageHead.Header)),
                Reason = $"{latest["reason"]}",
            }
            : this;
}

/// <summary>A filter for dead letters. A null field matches any value.</summary>
/// <param name="Reason">A case-insensitive substring of the failure reason or message.</param>
public sealed record DeadLetterFilter(string? Topic = null, string? Group = null, string? Reason = null)
{
    public bool Matches(DeadLetter letter) =>
        (Topic ?? letter.Topic, Group ?? letter.Group) == (letter.Topic, letter.Group)
        && $"{letter.Reason} {letter.Message}".Contains(Reason ?? "", StringComparison.OrdinalIgnoreCase);
}
