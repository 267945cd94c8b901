using System.Text;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Tracks the topics from which a record was dead-lettered, to prevent cycles. A group that reads a dead-letter topic may have its own
/// dead-letter topic. A letter that would return to an earlier topic stays where it is; otherwise two groups could exchange it forever.
/// </summary>
internal static class DeadLetterTrail
{
    private const string OriginKey = QueueHeaders.DeadLetterPrefix + "topic";

    /// <summary>The LogCluster-specific header that lists the topics visited before the origin topic, with one header per topic.</summary>
    private const string EarlierKey = QueueHeaders.DeadLetterPrefix + "earlier.topic";

    private const int LengthMax = 16;
    private const int TopicBytesMax = 249;

    /// <summary>Returns the headers that carry a record's trail into its dead letter.</summary>
    public static List<RecordHeader> After(OutgoingRecord? record) =>
        [
            .. (record?.Headers ?? [])
                .Where(header => header is { Key: OriginKey or EarlierKey, Value.Length: <= TopicBytesMax })
                .Take(LengthMax)
                .Select(header => header with { Key = EarlierKey }),
        ];

    /// <summary>Returns whether the record has already been in this topic, or its trail is too long to determine that.</summary>
    public static bool EndsBefore(OutgoingRecord? record, string topic) =>
        After(record) is var trail && (trail.Count == LengthMax || trail.Exists(header => Ascii.Equals(header.Value!.Value.Span, topic)));
}
