using System.Globalization;
using System.Text;

namespace LogCluster.RocketMq.Grpc.Wire;

/// <summary>Identifies one delivery of a message. It grants nothing: each use requires READ on the group and the topic.</summary>
internal readonly record struct ReceiptHandle(TopicIdPartition Partition, long Offset, string LeaseId)
{
    private const int LengthMax = 100;

    /// <exception cref="StatusException">The text is not a receipt handle.</exception>
    public static ReceiptHandle Parse(string text) =>
        text.Length <= LengthMax
        && text.Split(':') is [var topic, var partition, var position, { Length: > 0 } leaseId]
        && Uuid.TryParse(topic, out var topicId)
        && int.TryParse(partition, NumberStyles.None, CultureInfo.InvariantCulture, out var index)
        && long.TryParse(position, NumberStyles.None, CultureInfo.InvariantCulture, out var offset)
            ? new(new(topicId, index), offset, leaseId)
            : throw new StatusException(V2.Code.InvalidReceiptHandle, $"'{Excerpt.Of(text)}' is not a receipt handle.");

    public override string ToString() => $"{Partition.TopicId}:{Partition.Partition}:{Offset}:{LeaseId}";
}

/// <summary>Identifies a delayed message, together with the duplicates that retries of its send have created.</summary>
internal readonly record struct RecallHandle(string Topic, long DueMs, string MessageId)
{
    /// <summary>The prefix distinguishes the handle from the id of a half message, which begins with a digit.</summary>
    private const string Prefix = "recall";

    private const int LengthMax = 300;

    /// <exception cref="StatusException">The text is not a recall handle of the topic.</exception>
    public static RecallHandle Parse(string text, string topic) =>
        text.Length <= LengthMax
        && text.Split(':', 4) is [Prefix, _, var due, { Length: > 0 } messageId]
        && long.TryParse(due, NumberStyles.None, CultureInfo.InvariantCulture, out var dueMs)
        && new RecallHandle(topic, dueMs, messageId) is var handle
        && $"{handle}" == text
            ? handle
            : throw new StatusException(V2.Code.BadRequest, $"'{Excerpt.Of(text)}' is not the recall handle of a message in this topic.");

    /// <summary>Returns the handle, which is also the message's id in the exchange. Its checksum covers the topic.</summary>
    public override string ToString() =>
        $"{Prefix}:{Crc32C.Compute(Encoding.UTF8.GetBytes($"{Topic}:{DueMs}:{MessageId}")):x8}:{DueMs}:{MessageId}";
}
