using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Coordination;
using LogCluster.Node.Partitions;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Records;

namespace LogCluster.Messaging.Shipping;

/// <summary>Sends the batches of a shipper to the leaders of their partitions, on this node or on another. Thread-safe.</summary>
public sealed class InternalProducer(
    PartitionTable partitions,
    LeaderRouter router,
    ProducerIdPool ids,
    NodeReplication replication,
    NodeRuntime runtime
) : IInternalProducer
{
    /// <summary>The first version with topic ids, so a new topic of the same name gets nothing.</summary>
    private const short ProduceVersion = 13;
    private const short AllAcks = -1;
    private const int TimeoutMs = 4_000;
    private const int RetryPauseMs = 200;

    public MetadataImage Image => replication.Image;

    public RunningShippers Shippers { get; } = new(runtime.Time);

    public async Task<long?> TryBeginAsync()
    {
        var id = await ids.TryNextAsync();
        if (id is null)
            await Task.Delay(TimeSpan.FromMilliseconds(RetryPauseMs), runtime.Time);
        return id;
    }

    public async Task<ErrorCode> SendAsync(Uuid topicId, OutgoingBatch batch)
    {
        if (!Image.TopicNamesById.TryGetValue(topicId, out var topic))
            return ErrorCode.UnknownTopicId;
        using var builder = new RecordBatchBuilder
        {
            ProducerId = batch.ProducerId,
            ProducerEpoch = 0,
            BaseSequence = batch.Sequence,
            Codec = batch.Records[0].Codec,
        };
        var wallClockMs = runtime.WallClockMs;
        foreach (var record in batch.Records)
            builder.Append(record.TimestampMs ?? wallClockMs, record.Key, record.Value, record.Headers);
        var bytes = builder.Build().ToArray();
        var target = new TopicIdPartition(topicId, batch.Partition);
        return await router.CallAsync(
            new TopicPartition(topic, batch.Partition),
            () => AppendAsync(target, bytes),
            leader => ProduceAsync(leader, target, bytes),
            ErrorCode.NotLeaderOrFollower
        );
    }

    private async Task<ErrorCode> AppendAsync(TopicIdPartition target, byte[] batch)
    {
        if (partitions.Find(target.TopicId, target.Partition) is not { } partition)
            return ErrorCode.NotLeaderOrFollower;
        var appended = partition.Producing.Append(batch, AllAcks, ProduceVersion);
        return appended.Error != ErrorCode.None
            ? appended.Error
            : await partition.Producing.WaitAsync(appended, AllAcks, TimeSpan.FromMilliseconds(TimeoutMs));
    }

    private async Task<ErrorCode> ProduceAsync(NodeId leader, TopicIdPartition target, byte[] batch)
    {
        var request = new ProduceRequest
        {
            Acks = AllAcks,
            TimeoutMs = TimeoutMs,
            TopicData = [new() { TopicId = target.TopicId, PartitionData = [new() { Index = target.Partition, Records = batch }] }],
        };
        using var response = await router.SendAsync(leader, request, ProduceVersion);
        return response.Body.Responses[0].PartitionResponses[0].ErrorCode;
    }
}

/// <summary>The cluster, as a <see cref="Shipper"/> sees it.</summary>
internal interface IInternalProducer
{
    MetadataImage Image { get; }

    RunningShippers Shippers { get; }

    /// <summary>The id of a new producer. Null, after a pause, while no controller responds.</summary>
    Task<long?> TryBeginAsync();

    /// <summary>Makes one attempt with acks=all, and returns the error of that Produce.</summary>
    Task<ErrorCode> SendAsync(Uuid topicId, OutgoingBatch batch);
}

/// <summary>A record for an <see cref="InternalProducer"/>, which gives it the current time unless it has a timestamp.</summary>
public sealed record OutgoingRecord(
    ReadOnlyMemory<byte>? Key,
    ReadOnlyMemory<byte>? Value,
    IReadOnlyList<RecordHeader> Headers,
    long? TimestampMs = null
)
{
    /// <summary>The room for the lengths and deltas of a record, or for the lengths of three headers.</summary>
    private const int OverheadBytes = 30;

    /// <summary>Set for a record that fits its target only when it is compressed. Such a record travels alone.</summary>
    public CompressionCodec Codec { get; init; }

    public int SizeBytesMax =>
        OverheadBytes
        + (Key?.Length ?? 0)
        + (Value?.Length ?? 0)
        + Headers.Sum(header => (OverheadBytes / 3) + Encoding.UTF8.GetByteCount(header.Key) + (header.Value?.Length ?? 0));

    /// <summary>Whether <see cref="DeliveryTarget.Fit"/> has adapted two copies of one record in the same way.</summary>
    public bool IsFittedLike(OutgoingRecord other) => Codec == other.Codec && SizeBytesMax == other.SizeBytesMax;

    public static OutgoingRecord CopyOf(in RecordView record)
    {
        var headers = new List<RecordHeader>();
        foreach (var header in record.Headers)
            headers.Add(RecordHeader.Of(header.Key, header.Value.ToArray()));
        return new(record.Key.ToMemory(), record.Value.ToMemory(), headers);
    }
}
