using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Writes to a topic as an idempotent producer with acks=all, so a failover neither duplicates nor reorders messages. A batch mixes many
/// users, so it is written with the node's permissions; the channels have already checked permissions and quotas.
/// <para>
/// Large batches are pipelined, so that their writes overlap a flush. The leader rejects a gap in the sequence only if it knows the
/// producer, so pipelining requires a recent commit in the same leader epoch. After a failure, batches are retried one at a time.
/// </para>
/// </summary>
internal sealed class TopicWriter(AmqpQueue queue, int partition, LengthGuard guard, TopologyCache topology, AmqpContext node)
    : QueueWriter(queue, guard, topology, node)
{
    /// <summary>
    /// The maximum number of batches pipelined behind the oldest batch. A log deduplicates only a producer's last five batches.
    /// </summary>
    private const int AheadCountMax = 4;

    /// <summary>How long after a write the leader is assumed to remember the producer.</summary>
    private const int RememberedMs = 5_000;

    /// <summary>The minimum size of a pipelined batch. Smaller batches wait for their predecessor, and grow meanwhile.</summary>
    private static int PipelinedBytesMin => Knob.Of(CostlyBatchBytes);

    /// <summary>The in-flight produce attempts pipelined behind the current batch, in send order.</summary>
    private readonly Queue<ProduceAttempt> _ahead = new();

    private readonly BatchSender _sender = new(queue, partition, topology, node);
    private long? _producerId;
    private int _sequence;

    /// <summary>The leader epoch and the monotonic time at which the last committed batch was sent.</summary>
    private (LeaderEpoch? Epoch, long SentMs) _committed;

    /// <summary>The last batch whose outcome is unknown, which may have consumed its sequence numbers.</summary>
    private List<Publication>? _undecided;

    /// <summary>The backpressure for a delayed exchange; null for other queues.</summary>
    public DelayBackpressure? Backpressure { get; init; }

    protected override int BatchBytesMax => BatchSender.BatchBytesMax;

    protected override List<Publication>? SentAhead => _ahead.TryPeek(out var next) && !Node.IsStopped ? next.Batch.Messages : null;

    /// <summary>Set when a pipelined attempt completes or a message arrives.</summary>
    private AsyncSignal Progress => field ??= new(Node.Time);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        var attempt = SentAhead == batch ? _ahead.Dequeue() : null;
        if (attempt is not null && _undecided is null && (attempt.Batch.ProducerId, attempt.Batch.Sequence) == (_producerId, _sequence))
            return await FinishAsync(attempt) == ErrorCode.None ? (batch.Count, "") : null;
        if (Queue.FindWriteTopic(Node.Image) is not { } topic)
            return null;
        if (!Queue.CanWriteTo(topic, Node.Image))
            return (0, "its topic is an exchange");
        if (Backpressure is not null && _undecided != batch)
            await Backpressure.WaitAsync(topic, batch.Count, SizeOf(batch));
        var mayGoOn = _undecided is null || (_undecided == batch && Node.Failpoints.RetriesIdempotently);
        if (_producerId is null || !mayGoOn || _sequence > int.MaxValue - batch.Count)
        {
            // The batches that were sent ahead have failed with their predecessor, and are formed again.
            _ahead.Clear();
            _producerId = await Node.Services.Transactions.ProducerIds.TryNextAsync();
            _sequence = 0;
        }

        if (_producerId is not { } producerId)
            return null;
        attempt = await _sender.StartAsync(topic, new(batch, producerId, _sequence), isPipelined: false);
        var error = await FinishAsync(attempt);
        if (error == ErrorCode.OutOfOrderSequenceNumber)
            error = await ConfirmBySuccessorAsync(topic, attempt);
        if (error == ErrorCode.None)
            return (batch.Count, "");

        if (error.IsRetriable() && error != ErrorCode.CorruptMessage)
            return null;
        _producerId = null;
        // The log has forgotten an idle producer.
        if (error is ErrorCode.OutOfOrderSequenceNumber or ErrorCode.UnknownProducerId && _sequence > 0)
            return null;
        if (batch.Count == 1 || error is not (ErrorCode.MessageTooLarge or ErrorCode.RecordListTooLarge or ErrorCode.InvalidRecord))
            return (0, $"its topic responds with {error}");
        // One message must not take those of other publishers along.
        batch.RemoveRange(batch.Count / 2, batch.Count - (batch.Count / 2));
        return await TryWriteAsync(batch);
    }

    /// <summary>Waits for the oldest batch's result while pipelining later batches. After a failure, no batch remains in flight.</summary>
    private async ValueTask<ErrorCode> FinishAsync(ProduceAttempt attempt)
    {
        _undecided = attempt.Batch.Messages;
        if (SizeOf(attempt.Batch.Messages) >= PipelinedBytesMin)
            await SendAheadAsync(attempt);
        var error = await attempt.Result;
        if (error == ErrorCode.None)
        {
            OnCommitted(attempt);
            return error;
        }

        _committed = default;
        foreach (var later in _ahead)
            await later.Result;
        return error;
    }

    /// <summary>
    /// Determines whether a batch with a sequence error is committed, by retrying the batches that were sent behind it. A log that was
    /// trimmed and reopened recognizes only the producer's last batch. Sequences have no gaps, so that batch proves all earlier ones.
    /// </summary>
    private async ValueTask<ErrorCode> ConfirmBySuccessorAsync(TopicImage topic, ProduceAttempt rejected)
    {
        foreach (var later in _ahead)
        {
            var retry = await _sender.StartAsync(topic, later.Batch, isPipelined: later.Batch.Sequence > _sequence);
            var error = await retry.Result;
            if (error == ErrorCode.None)
                OnCommitted(rejected);
            if (error == ErrorCode.None || error.IsRetriable())
                return error;
        }

        return ErrorCode.OutOfOrderSequenceNumber;
    }

    private void OnCommitted(ProduceAttempt attempt)
    {
        _undecided = null;
        _sequence += attempt.Batch.Messages.Count;
        _committed = (attempt.Epoch, attempt.SentMs);
    }

    private async ValueTask SendAheadAsync(ProduceAttempt oldest)
    {
        _ = SignalAsync(oldest.Result, Progress);
        for (var seen = Progress.Version; !oldest.Result.IsCompleted && _ahead.Count < AheadCountMax; seen = Progress.Version)
        {
            if (Queue.FindWriteTopic(Node.Image) is not { } topic || !MayPipeline(topic))
                return;
            var sentCount = oldest.Batch.Messages.Count + _ahead.Sum(static attempt => attempt.Batch.Messages.Count);
            var batch = BatchAfter(sentCount, Progress);
            if (SizeOf(batch) < PipelinedBytesMin)
            {
                await Progress.WaitAsync(seen, Timeout.InfiniteTimeSpan);
                continue;
            }

            if (_sequence > int.MaxValue - sentCount - batch.Count)
                return;
            if (await _sender.TryPipelineAsync(topic, new(batch, oldest.Batch.ProducerId, _sequence + sentCount)) is not { } ahead)
                return;
            _ahead.Enqueue(ahead);
            await Node.Runtime.Network.GiveWayAsync();
        }

        static async Task SignalAsync(Task result, AsyncSignal signal)
        {
            try
            {
                await result;
            }
            finally
            {
                signal.Set();
            }
        }
    }

    private bool MayPipeline(TopicImage topic) =>
        _sequence > 0
        && _committed.Epoch is { } epoch
        && epoch == _sender.EpochOf(topic)
        && Node.MonotonicMs - _committed.SentMs < RememberedMs
        && Node.Config.ProducerIdExpirationMs > 10 * RememberedMs
        && Backpressure is null
        && !RejectsOverflow
        && !Node.Image.RoleOf(topic.Name).IsExchange;
}
