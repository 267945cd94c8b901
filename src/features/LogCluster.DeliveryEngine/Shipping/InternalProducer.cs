using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Coordination;
using LogCluster.Node.Records;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Records;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>Sends the batches of a shipper through a <see cref="ProduceRouter"/>. Thread-safe.</summary>
public sealed class InternalProducer(
    ProduceRouter writes,
    OwnerGuard owners,
    ProducerIdPool ids,
    NodeReplication replication,
    NodeRuntime runtime
) : IInternalProducer
{
    private const int RetryPauseMs = 200;

    /// <summary>The guard that checks an owner's permissions while a write is being prepared.</summary>
    public OwnerGuard Owners => owners;

    public MetadataImage Image => replication.Image;

    public RunningShippers Shippers { get; } = new(runtime.Time);

    public async Task<long?> TryBeginAsync()
    {
        var id = await ids.TryNextAsync();
        if (id is null)
            await Task.Delay(TimeSpan.FromMilliseconds(RetryPauseMs), runtime.Time);
        return id;
    }

    public async Task<ErrorCode> SendAsync(Uuid topicId, OutgoingBatch batch, SendAttempt attempt)
    {
        if (Image.FindTopic(topicId) is not { } topic)
            return ErrorCode.UnknownTopicId;
        if (!attempt.IsAdmitted && await writes.CheckCapacityAsync(topic.Name, batch.Records.Count) is { } full)
            return full.Code;
        // Pooled, because a large array for each batch would cause full collections, which stop the whole node.
        using var builder = BuilderOf(batch);
        var routed = new RoutedBatch(topic, batch.Partition, builder.Build(), attempt.IsAbandoned, attempt.IsRetry);
        // A source that checks the capacity of a queue also checks its deletion.
        return attempt is { IsAdmitted: true, Owner: null }
            ? (await writes.WriteAsNodeAsync(routed)).Error
            : await writes.DeliverAsync(attempt.Owner, routed);
    }

    private RecordBatchBuilder BuilderOf(OutgoingBatch batch)
    {
        var builder = new RecordBatchBuilder
        {
            ProducerId = batch.ProducerId,
            ProducerEpoch = 0,
            BaseSequence = batch.Sequence,
            Codec = batch.Records[0].Codec,
        };
        var wallClockMs = runtime.TimestampMs;
        foreach (var record in batch.Records)
            builder.Append(record.TimestampMs ?? wallClockMs, record.Key, record.Value, record.Headers);
        return builder;
    }
}

/// <summary>The cluster operations that a <see cref="Shipper"/> needs to produce records.</summary>
public interface IInternalProducer
{
    MetadataImage Image { get; }

    RunningShippers Shippers { get; }

    /// <summary>Allocates a producer id. Returns null, after a backoff, if no controller responds.</summary>
    Task<long?> TryBeginAsync();

    /// <summary>Sends a batch once with acks=all, and returns the Produce error code.</summary>
    Task<ErrorCode> SendAsync(Uuid topicId, OutgoingBatch batch, SendAttempt attempt);
}

/// <summary>The context of one attempt to send a shipment; see <see cref="RoutedBatch"/>.</summary>
/// <param name="Owner">The user whose permissions apply, or null to use the node's permissions.</param>
/// <param name="IsAdmitted">See <see cref="IShipmentSource.ChecksCapacity"/>.</param>
public sealed record SendAttempt(Sender? Owner, Func<bool> IsAbandoned, bool IsRetry, bool IsAdmitted);

/// <summary>A record to send through an <see cref="InternalProducer"/>. A null timestamp is replaced with the current time.</summary>
public sealed record OutgoingRecord(
    ReadOnlyMemory<byte>? Key,
    ReadOnlyMemory<byte>? Value,
    IReadOnlyList<RecordHeader> Headers,
    long? TimestampMs = null
)
{
    /// <summary>The bytes reserved for a record's length and delta fields, or for the length fields of three headers.</summary>
    private const int OverheadBytes = 30;

    /// <summary>
    /// The compression codec of a batch that begins with this record. A record that fits its target only compressed is sent in its own
    /// batch.
    /// </summary>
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
