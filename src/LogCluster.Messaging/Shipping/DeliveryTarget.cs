using LogCluster.Core;
using LogCluster.Messaging.Routing;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Messaging.Shipping;

/// <summary>
/// A topic that the cluster writes to. It tells in advance which records the topic refuses, so they take no others with them.
/// </summary>
internal sealed record DeliveryTarget(TopicImage Topic, PartitionSettings Settings)
{
    /// <summary>The room for the records of one batch.</summary>
    public int BatchBytesMax =>
        Math.Min(Settings.Validation.MessageBytesMax, Settings.Log.SegmentBytes) - RecordBatchLayout.HeaderSizeBytes;

    /// <summary>The topic with its settings in this image; null if it does not exist.</summary>
    public static DeliveryTarget? Find(string name, MetadataImage image, NodeConfig config) =>
        image.FindTopic(name) is { } topic
            ? new(topic, TopicSettings.From(topic, image, config, NodeId.None, InstructionReader.For))
            : null;

    /// <summary>Why the topic would refuse a record, as the end of a sentence about the topic; null if it takes it.</summary>
    public string? RefusalOf(OutgoingRecord record)
    {
        if (record.SizeBytesMax > BatchBytesMax)
            return "needs a larger max.message.bytes";
        if (record.Key is null && Settings.Validation.RequiresKeys)
            return "is compacted, and takes no record without a key";
        if (InstructionReader.Of(Settings) is not { } exchange)
            return null;
        var fault = exchange.FaultOf(
            new()
            {
                Key = record.Key,
                Headers = [.. record.Headers.Select(header => new ExchangeMessage.Header { Name = header.Key, Value = header.Value })],
            },
            record.SizeBytesMax
        );
        return fault is null ? null : $"refuses a record: {fault}";
    }
}
