using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Records;
using LogCluster.Records;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Preserves the batch order of an idempotent producer. On a direct connection, the batches behind a lost batch are lost with it. Through a
/// gateway they could use a new upstream connection or reach a new leader. That leader would report a sequence gap, after which librdkafka
/// writes duplicates, or would accept them if it does not know the producer.
/// <para>
/// A batch is therefore rejected unless it has the same destination as its partition's oldest unacknowledged batch. Only the retry of that
/// batch may change the destination. Belongs to one client connection. Thread-safe.
/// </para>
/// </summary>
internal sealed class BatchOrder
{
    /// <summary>
    /// The maximum number of consecutive rejections. A producer has at most five batches in flight (KIP-98), so more batches mean that it
    /// has retried the oldest on another connection.
    /// </summary>
    private const int RefusalsMax = 4;

    /// <summary>The entry count at which unknown partitions are no longer registered, because a client can invent any number.</summary>
    private const int UnknownCountMax = 256;

    private readonly Lock _lock = new();
    private readonly Dictionary<(TopicKey Topic, int Index), Unconfirmed> _open = [];

    /// <summary>Registers a batch. Returns false if it must not be forwarded.</summary>
    public bool Admit((TopicKey Topic, int Index) id, in RecordBatchHeader batch, Destination destination)
    {
        lock (_lock)
        {
            if (Find(id, batch) is not { Refusals: < RefusalsMax } open || !ProducerSequence.IsAfter(batch.BaseSequence, open.First))
                open = new((batch.ProducerId, batch.ProducerEpoch), destination, batch.BaseSequence);
            _open[id] = open with { End = EndOf(batch), Refusals = open.Refusals + (destination == open.Destination ? 0 : 1) };
            return destination == open.Destination;
        }
    }

    /// <summary>Registers a batch for a partition that this node does not know yet, so that the next batch cannot overtake it.</summary>
    public void OnUnknownPartition((TopicKey Topic, int Index) id, in RecordBatchHeader batch)
    {
        lock (_lock)
        {
            if (batch.HasProducerId && _open.Count < UnknownCountMax && id.Topic.Name.Length <= TopicNames.LengthMax)
                _ = Admit(id, batch, new(Link: null, LeaderEpoch.None));
        }
    }

    /// <summary>Marks a batch and all earlier batches as appended by the leader.</summary>
    public void OnWritten((TopicKey Topic, int Index) id, in RecordBatchHeader batch)
    {
        lock (_lock)
        {
            if (Find(id, batch) is not { } open || !ProducerSequence.IsAfter(EndOf(batch), open.First))
                return;
            if (ProducerSequence.IsAfter(open.End, EndOf(batch)))
                _open[id] = open with { First = EndOf(batch), Refusals = 0 };
            else
                _open.Remove(id);
        }
    }

    private Unconfirmed? Find((TopicKey Topic, int Index) id, in RecordBatchHeader batch) =>
        _open.TryGetValue(id, out var open) && open.Producer == (batch.ProducerId, batch.ProducerEpoch) ? open : null;

    private static int EndOf(in RecordBatchHeader batch) => unchecked(batch.BaseSequence + batch.LastOffsetDelta + 1) & int.MaxValue;

    /// <summary>The connection and leader epoch to which a batch is routed.</summary>
    /// <param name="Link">The upstream connection; null for the local node.</param>
    public readonly record struct Destination(UpstreamConnection? Link, LeaderEpoch Epoch);

    /// <summary>The unacknowledged sequence range of a producer, from First (inclusive) to End (exclusive).</summary>
    private sealed record Unconfirmed((long Id, short Epoch) Producer, Destination Destination, int First, int End = 0, int Refusals = 0);
}
