using LogCluster.Core;
using LogCluster.Node.Authorization;
using LogCluster.Protocol.Rpc;

namespace LogCluster.DeliveryEngine.Shipping;

/// <summary>The records that a <see cref="Shipper"/> sends to one topic at a time: at most one batch for each partition.</summary>
/// <param name="ImageOffset">The metadata has the topic from here on. A node with older metadata must not take it for deleted.</param>
public sealed record Shipment(Uuid TopicId, List<OutgoingBatch> Batches, long ImageOffset = 0);

/// <summary>The records of a shipment for one partition. The shipper gives them their place in the sequence of a producer.</summary>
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
/// shipper uses the members below <see cref="RunAndReplicateAsync"/> only inside a step.
/// </summary>
public interface IShipmentSource
{
    bool IsClosed { get; }

    /// <summary>Runs a step, and completes when every later leader will know its changes. False if the source has closed first.</summary>
    Task<bool> RunAndReplicateAsync(Action step);

    /// <summary>The topic that the records should go to now.</summary>
    string Topic { get; }

    /// <summary>The user on whose behalf the records are written; null for the cluster's own records, and for older work.</summary>
    Sender? Owner { get; }

    bool IsEmpty { get; }

    /// <summary>Why the first record waits, for the operator; null while all goes well.</summary>
    WaitReason? WaitReason { get; }

    /// <summary>The shipment that a former leader has stored, with the same record count in each batch; null without one.</summary>
    Shipment? Resume();

    /// <summary>Chooses the next records. Null if they must wait, or if the source has dealt with some in another way.</summary>
    Shipment? Plan(int recordsMax);

    /// <summary>Replaces the stored shipment. Null cancels it, and leaves its records for the next plan.</summary>
    void Store(Shipment? shipment);

    /// <summary>Makes one attempt, outside a step. A source that has planned a batch without its content reads that here.</summary>
    Task<ErrorCode> SendAsync(OutgoingBatch batch, Func<OutgoingBatch, Task<ErrorCode>> send) => send(batch);

    void OnError(OutgoingBatch batch, ErrorCode error);

    /// <summary>Removes the stored shipment and its delivered records.</summary>
    /// <param name="refused">Their records stay for the next plan. One that was refused alone is itself at fault.</param>
    void Complete(IReadOnlyList<OutgoingBatch> refused);
}
