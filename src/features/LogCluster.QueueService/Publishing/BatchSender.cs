using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Sends the produce requests of a <see cref="TopicWriter"/>. Each attempt acquires memory, builds its record batch and releases the
/// memory, so no memory is held between attempts. Calls must not overlap, but their attempts may.
/// </summary>
internal sealed class BatchSender(AmqpQueue queue, int partition, TopologyCache topology, AmqpContext node)
{
    /// <summary>The number of copies of an in-flight batch in memory: one as built, and one in its request.</summary>
    private const int CopyCount = 2;

    /// <summary>
    /// The size above which a message must leave disk headroom. A burst of these could fill the disk before cleanup, and block all queues.
    /// </summary>
    private const int LargeMessageBytes = 1 << 20;

    private readonly MemoryBudget _budget = node.Budgets.AmqpBatches.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal);

    public static int BatchBytesMax => Knob.Of(256 << 10);

    /// <summary>Whether messages may have to be written to other queues before they can be removed.</summary>
    private bool Forwards => (topology.OptionsOf(queue.Id) ?? queue.Options).Declaration.RoutesDeadLetters;

    public LeaderEpoch? EpochOf(TopicImage topic) => topic.Partitions.GetValueOrDefault(partition)?.LeaderEpoch;

    /// <summary>
    /// Waits for memory, and starts an attempt. Completes once the batch is copied and appended or queued for its leader, so that later
    /// batches cannot overtake it.
    /// </summary>
    public async ValueTask<ProduceAttempt> StartAsync(TopicImage topic, SequencedBatch batch, bool isPipelined) =>
        await StartAsync(topic, batch, isPipelined, await AcquireAsync(batch.Messages));

    /// <summary>Starts a pipelined attempt like <c>StartAsync</c>, but returns null instead of waiting for memory.</summary>
    public async ValueTask<ProduceAttempt?> TryPipelineAsync(TopicImage topic, SequencedBatch batch)
    {
        // Half of the memory remains for the first batches of other queues.
        var bytes = CopyCount * QueueWriter.SizeOf(batch.Messages);
        if (_budget.FreeBytes - bytes < _budget.LimitBytes / 2)
            return null;
        return _budget.TryAcquire(bytes) ? await StartAsync(topic, batch, isPipelined: true, _budget) : null;
    }

    /// <summary>Acquires memory for one attempt, and returns the granting budget. This limits how many queues copy a message.</summary>
    private async ValueTask<MemoryBudget> AcquireAsync(List<Publication> batch)
    {
        var bytes = CopyCount * QueueWriter.SizeOf(batch);
        if (bytes <= CopyCount * BatchBytesMax && _budget.TryAcquireOrSpare(bytes) is { } granting)
            return granting;
        await _budget.AcquireAsync(bytes);
        return _budget;
    }

    private ValueTask<ProduceAttempt> StartAsync(TopicImage topic, SequencedBatch batch, bool isPipelined, MemoryBudget granting) =>
        node.RunStepAsync(QueueWriter.SizeOf(batch.Messages) > node.BulkBytes, EpochOf(topic), epoch => new ProduceAttempt(
            batch,
            epoch,
            node.MonotonicMs,
            SendAsync(topic, batch, isPipelined, granting)
        ));

    private async Task<ErrorCode> SendAsync(TopicImage topic, SequencedBatch batch, bool isPipelined, MemoryBudget granting)
    {
        const int OverheadBytes = 2 << 10;
        var bytes = QueueWriter.SizeOf(batch.Messages);
        try
        {
            using var builder = new RecordBatchBuilder(bytes + OverheadBytes)
            {
                ProducerId = batch.ProducerId,
                ProducerEpoch = 0,
                BaseSequence = batch.Sequence,
            };
            var wallClockMs = node.Runtime.TimestampMs;
            var headers = new List<RecordHeader>();
            foreach (var publication in batch.Messages)
                MessageRecords.Append(builder, publication, queue, wallClockMs, headers);
            var leavesHeadroom = Forwards || batch.Messages[0].Message.Bytes.Length > LargeMessageBytes;
            var written = await node.Writes.WriteAsNodeAsync(
                new(topic, partition, builder.Build(), IsAbandoned: () => false)
                {
                    LeavesHeadroom = leavesHeadroom,
                    IsLocal = true,
                    Deferred = builder.Deferred,
                    IsPipelined = isPipelined,
                }
            );
            return written.Error;
        }
        finally
        {
            granting.Release(CopyCount * bytes);
        }
    }
}

/// <summary>The messages of one batch, with the producer id and the first sequence number by which the log deduplicates it.</summary>
internal readonly record struct SequencedBatch(List<Publication> Messages, long ProducerId, int Sequence);

/// <summary>One produce request for a batch, with the leader epoch and the monotonic time at which it was sent.</summary>
internal sealed record ProduceAttempt(SequencedBatch Batch, LeaderEpoch? Epoch, long SentMs, Task<ErrorCode> Result);
