using LogCluster.Core;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Rpc;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>The records that a <see cref="Shipper"/> sends to one topic at a time: at most one batch for each partition.</summary>
/// <param name="ImageOffset">
/// A metadata offset at which the topic exists. A node with older metadata must not treat the topic as deleted.
/// </param>
public sealed record Shipment(Uuid TopicId, List<OutgoingBatch> Batches, long ImageOffset = 0);

/// <summary>The records of a shipment for one partition. The shipper assigns the producer id and sequence number.</summary>
public sealed record OutgoingBatch(
    int Partition,
    List<OutgoingRecord> Records,
    long ProducerId = OutgoingBatch.NoProducer,
    int Sequence = 0
)
{
    public const long NoProducer = -1;
}

/// <summary>
/// Supplies records to a <see cref="Shipper"/>, and stores their shipment. A source is an exchange outbox, or a queue's dead records. The
/// shipper accesses the source's state only inside a step, a callback passed to <see cref="RunAndReplicateAsync"/>.
/// </summary>
public interface IShipmentSource
{
    bool IsClosed { get; }

    /// <summary>Runs a step, and waits until its changes are replicated. Returns false if the source closes first.</summary>
    Task<bool> RunAndReplicateAsync(Action step);

    /// <summary>The current target topic.</summary>
    string Topic { get; }

    /// <summary>
    /// The user on whose behalf the records are written. Null for the cluster's own records, and for older records without a stored owner.
    /// </summary>
    Sender? Owner { get; }

    bool IsEmpty { get; }

    /// <summary>Whether the source plans within a target queue's length limit. Otherwise its batches wait for room.</summary>
    bool ChecksCapacity => false;

    /// <summary>The operator-facing reason why the first record is blocked, or null.</summary>
    WaitReason? WaitReason { get; }

    /// <summary>
    /// Rebuilds the shipment that a former leader stored, with the same record count per batch. Returns null if none is stored.
    /// </summary>
    Shipment? Resume();

    /// <summary>
    /// Selects the records for the next shipment. Returns null if they must wait, or if the source has handled some without sending them.
    /// </summary>
    Shipment? Plan(int recordsMax);

    /// <summary>Replaces the stored shipment. Null cancels it, and leaves its records for the next plan.</summary>
    void Store(Shipment? shipment);

    /// <summary>Sends a batch once, outside a step. A source that planned the batch without its content loads the content here.</summary>
    Task<ErrorCode> SendAsync(OutgoingBatch batch, Func<OutgoingBatch, Task<ErrorCode>> send) => send(batch);

    void OnError(OutgoingBatch batch, ErrorCode error);

    /// <summary>Removes the stored shipment and its delivered records.</summary>
    /// <param name="refused">
    /// The rejected batches, whose records remain for the next plan. A rejected single-record batch identifies the offending record.
    /// </param>
    void Complete(IReadOnlyList<OutgoingBatch> refused);
}
