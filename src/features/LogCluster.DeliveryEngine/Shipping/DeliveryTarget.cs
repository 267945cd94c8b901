using System.Text;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Routing;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Node.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Records;
using LogCluster.Records.Compression;
using LogCluster.Replication.InSync;
using LogCluster.Rules;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>A target topic for shipments. Predicts which records the topic would reject, so that they do not fail a whole batch.</summary>
public sealed record DeliveryTarget(TopicImage Topic, PartitionSettings Settings, MinInSync MinInSync)
{
    /// <summary>The maximum bytes of records in one batch, excluding the batch header.</summary>
    public int BatchBytesMax =>
        Math.Min(Settings.Validation.MessageBytesMax, Settings.Log.SegmentBytes) - RecordBatchLayout.HeaderSizeBytes;

    /// <summary>Whether every partition has a leader and enough in-sync replicas.</summary>
    public bool IsWritable =>
        Topic.Partitions.Values.All(one => one.Leader != NodeId.None && one.InSyncReplicas.Length >= MinInSync.RequiredOf(one));

    /// <summary>Looks up a topic and its settings in a metadata image. Returns null if the topic does not exist.</summary>
    public static DeliveryTarget? Find(string name, MetadataImage image, NodeConfig config) =>
        image.FindTopic(name) is { } topic
            ? new(topic, TopicSettings.From(topic, image, config, NodeId.None, InstructionReader.For), new MinInSync(image, config, name))
            : null;

    /// <summary>Returns why the topic would reject a delivery, as a clause; null if it would accept it.</summary>
    public WaitReason? FindRefusal(OutgoingRecord record) => Fit(record, spareKey: null, ShippingRules.Default).Refusal;

    /// <summary>Adapts a record to the topic: compresses an oversized record, and adds a key if the topic requires keys.</summary>
    /// <param name="spareKey">A unique key for a keyless dead letter, so that compaction retains it. Null leaves the key unchanged.</param>
    /// <returns>The adapted record, and the rejection reason as a clause. The reason is null if the topic accepts the record.</returns>
    internal (OutgoingRecord Record, WaitReason? Refusal) Fit(OutgoingRecord record, string? spareKey, ShippingRules rules)
    {
        if (record.Key is null && spareKey is not null && Settings.Validation.RequiresKeys)
            record = record with
            {
                Key = Encoding.UTF8.GetBytes(spareKey),
                Headers = [.. record.Headers, RecordHeader.OfText(QueueHeaders.DeadKeyless, "true")],
            };
        var refusal = RefusalOf(record);
        if (refusal is not null || record.SizeBytesMax <= BatchBytesMax)
            return (record, refusal);
        return rules.Compresses && FindCodec(record) is { } codec ? (record with { Codec = codec }, null) : (record, WaitReasons.TooLarge);
    }

    /// <summary>
    /// Sets the compression codec for a record's batch, unless the topic specifies a codec or compression could overflow the batch.
    /// </summary>
    public OutgoingRecord Compress(OutgoingRecord record, CompressionCodec codec) =>
        Settings.Validation.Codec is null && record.SizeBytesMax <= BatchBytesMax / 2 && CodecSupport.FindProblem(codec) is null
            ? record with
            {
                Codec = codec,
            }
            : record;

    /// <summary>
    /// Returns the first codec with which the record fits in one batch, or null. Tries gzip, which every consumer supports, before the
    /// stronger zstd.
    /// </summary>
    private CompressionCodec? FindCodec(OutgoingRecord record)
    {
        CompressionCodec[] codecs = Settings.Validation.Codec is { } only
            ? [only]
            : [CompressionCodec.None, CompressionCodec.Gzip, CompressionCodec.Zstd];
        using var batch = new RecordBatchBuilder();
        batch.Append(timestampMs: 0, record.Key, record.Value, record.Headers);
        foreach (var codec in codecs.Where(codec => CodecSupport.FindProblem(codec) is null))
        {
            batch.Codec = codec;
            if (batch.Build().Length - RecordBatchLayout.HeaderSizeBytes <= BatchBytesMax)
                return codec;
        }
        return null;
    }

    private WaitReason? RefusalOf(OutgoingRecord record)
    {
        if (record.Key is null && Settings.Validation.RequiresKeys)
            return WaitReasons.Keyless;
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
        return fault is null ? null : WaitReasons.RefusesRecord(fault);
    }
}
