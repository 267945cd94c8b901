using System.Text;
using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Records;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// The topics in which a dead letter has died before. A group may read a dead-letter topic and have another one itself. A letter that would
/// return to a topic of its trail stays where it is, or two groups would pass it round endlessly.
/// </summary>
internal static class DeadLetterTrail
{
    private const string OriginKey = QueueHeaders.DeadLetterPrefix + "topic";

    /// <summary>Our own header, one for each topic before the origin.</summary>
    private const string EarlierKey = QueueHeaders.DeadLetterPrefix + "earlier.topic";

    private const int LengthMax = 16;
    private const int TopicBytesMax = 249;

    /// <summary>The headers that hand the trail of a record on to its dead letter.</summary>
    public static List<RecordHeader> After(OutgoingRecord? record) =>
        [
            .. (record?.Headers ?? [])
                .Where(header => header is { Key: OriginKey or EarlierKey, Value.Length: <= TopicBytesMax })
                .Take(LengthMax)
                .Select(header => header with { Key = EarlierKey }),
        ];

    /// <summary>Whether the record has been in this topic, or has come too far to tell.</summary>
    public static bool EndsBefore(OutgoingRecord? record, string topic) =>
        After(record) is var trail && (trail.Count == LengthMax || trail.Exists(header => Ascii.Equals(header.Value!.Value.Span, topic)));
}
