using LogCluster.Core;
using LogCluster.Records;

namespace LogCluster.KafkaApi.Gateway;

/// <summary>
/// Keeps the batches of an idempotent producer from overtaking each other. On a direct connection, the batches behind a lost one are lost
/// with it, and clients rely on that. Here they could take a new link, or reach a new leader. That one would report a gap, for which
/// librdkafka writes records twice, or would accept them if it does not know the producer.
/// <para>
/// So a batch takes the same destination as the oldest one of its partition that is not known to be written, or is refused. Only the retry of that
/// oldest one may choose a new destination. Belongs to one client connection. Thread-safe.
/// </para>
/// </summary>
internal sealed class BatchOrder
{
    /// <summary>A producer has five batches in flight (KIP-98). After more, it has sent the oldest one by another connection.</summary>
    private const int RefusalsMax = 4;

    private readonly Lock _lock = new();
    private readonly Dictionary<TopicIdPartition, Unconfirmed> _open = [];

    /// <summary>Notes a batch. False if it must not be sent.</summary>
    public bool Admit(TopicIdPartition id, in RecordBatchHeader batch, Destination destination)
    {
        lock (_lock)
        {
            if (Find(id, batch) is not { Refusals: < RefusalsMax } open || !IsAfter(batch.BaseSequence, open.First))
                open = new((batch.ProducerId, batch.ProducerEpoch), destination, batch.BaseSequence);
            _open[id] = open with { End = EndOf(batch), Refusals = open.Refusals + (destination == open.Destination ? 0 : 1) };
            return destination == open.Destination;
        }
    }

    /// <summary>The leader has this batch, and so all before it.</summary>
    public void OnWritten(TopicIdPartition id, in RecordBatchHeader batch)
    {
        lock (_lock)
        {
            if (Find(id, batch) is not { } open || !IsAfter(EndOf(batch), open.First))
                return;
            if (IsAfter(open.End, EndOf(batch)))
                _open[id] = open with { First = EndOf(batch), Refusals = 0 };
            else
                _open.Remove(id);
        }
    }

    private Unconfirmed? Find(TopicIdPartition id, in RecordBatchHeader batch) =>
        _open.TryGetValue(id, out var open) && open.Producer == (batch.ProducerId, batch.ProducerEpoch) ? open : null;

    private static int EndOf(in RecordBatchHeader batch) => unchecked(batch.BaseSequence + batch.LastOffsetDelta + 1) & int.MaxValue;

    /// <summary>Sequences have 31 bits, and wrap around.</summary>
    private static bool IsAfter(int sequence, int other) => unchecked((sequence - other) << 1) > 0;

    /// <param name="Link">Null for this node.</param>
    public readonly record struct Destination(UpstreamConnection? Link, LeaderEpoch Epoch);

    /// <summary>The sequences from First up to End, which the client has sent and may still have to repeat.</summary>
    private sealed record Unconfirmed((long Id, short Epoch) Producer, Destination Destination, int First, int End = 0, int Refusals = 0);
}
