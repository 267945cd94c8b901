using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Writes the messages of all local connections to one queue partition, in order. Small messages accumulate while a batch is in
/// flight. It retries as long as the queue exists. As in RabbitMQ, a deleted queue counts as having accepted its messages.
/// Thread-safe.
/// </summary>
internal abstract class QueueWriter(AmqpQueue queue, LengthGuard guard, TopologyCache topology, AmqpContext node)
{
    /// <summary>
    /// The batch size above which the writer yields first. Deliveries need more loop turns than writes, and would otherwise fall behind.
    /// </summary>
    protected const int CostlyBatchBytes = 64 << 10;

    /// <summary>How long a small batch waits for more messages; see <see cref="Publication.MayLinger"/>.</summary>
    private const int LingerMs = 1;

    private static readonly RetryPolicy WriteRetries = RetryPolicy.Failover with { FirstPauseMs = 5 };

    private readonly Queue<Publication> _waiting = new();
    private bool _isRunning;
    private AsyncSignal? _added;

    protected AmqpQueue Queue => queue;

    protected AmqpContext Node => node;

    /// <summary>Whether messages may have to be written to other queues before they can be removed.</summary>
    protected bool Forwards => (topology.OptionsOf(queue.Id) ?? queue.Options).Declaration.RoutesDeadLetters;

    /// <summary>Whether the <see cref="LengthGuard"/> must see the result of each batch before it admits the next.</summary>
    protected bool RejectsOverflow => QueueCapacityCheck.MayReject(queue, topology);

    /// <summary>The next batch if it has already been sent, so that it must be retried unchanged; otherwise null.</summary>
    protected virtual List<Publication>? SentAhead => null;

    /// <summary>The maximum batch size. A larger message is sent alone.</summary>
    protected abstract int BatchBytesMax { get; }

    public void Add(Publication publication)
    {
        publication.BeginPart();
        lock (_waiting)
        {
            _waiting.Enqueue(publication);
            _added?.Set();
            _added = null;
            if (_isRunning)
                return;
            _isRunning = true;
        }

        node.Spawn(RunAsync);
    }

    /// <summary>Makes one write attempt, and may truncate the batch. Returns null to request a retry with the same batch.</summary>
    /// <returns>The number of leading messages that the queue accepted, and why it rejected the rest.</returns>
    protected abstract Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch);

    protected static int SizeOf(List<Publication> batch) => batch.Sum(static publication => publication.Message.Bytes.Length);

    /// <summary>Returns the next batch after skipping <c>count</c> waiting messages. The batch may be empty.</summary>
    /// <param name="added">Signalled once when the next message arrives.</param>
    protected List<Publication> BatchAfter(int count, AsyncSignal? added = null)
    {
        lock (_waiting)
        {
            _added = added;
            var batch = new List<Publication>();
            var room = BatchBytesMax;
            foreach (var publication in _waiting)
            {
                if (count-- > 0)
                    continue;
                room -= publication.Message.Bytes.Length;
                if (room < 0 && batch.Count > 0)
                    break;
                batch.Add(publication);
            }

            return batch;
        }
    }

    private async Task RunAsync()
    {
        while (NextBatch() is { } batch)
        {
            if (batch != SentAhead && SizeOf(batch) > CostlyBatchBytes)
                await node.Runtime.Network.GiveWayAsync();
            else if (batch != SentAhead && batch.TrueForAll(static publication => publication.MayLinger))
                batch = await LingerAsync();
            var takenCount = await WriteAsync(batch);
            lock (_waiting)
                batch.ForEach(_ => _waiting.Dequeue());
            for (var i = 0; i < batch.Count; i++)
                batch[i].EndPart(isTaken: i < takenCount);
        }
    }

    private async Task<List<Publication>> LingerAsync()
    {
        await node.PauseAsync(LingerMs);
        return BatchAfter(0);
    }

    private List<Publication>? NextBatch()
    {
        lock (_waiting)
        {
            _isRunning = _waiting.Count > 0;
            if (!_isRunning)
            {
                _waiting.TrimExcess();
                return null;
            }

            return SentAhead ?? BatchAfter(0);
        }
    }

    private async Task<int> WriteAsync(List<Publication> batch)
    {
        try
        {
            if (batch != SentAhead && !await guard.AdmitAsync(queue, batch))
                return 0;
            return await node.RetryAsync(WriteRetries, RetryPolicy.NoDeadline, () => AttemptAsync(batch), static count => count is not null)
                ?? 0;
        }
        catch (Exception e)
        {
            node.Report(e);
            return 0;
        }
    }

    /// <summary>Returns the number of leading messages that count as accepted, or null if the batch must be retried.</summary>
    private async Task<int?> AttemptAsync(List<Publication> batch)
    {
        if (node.IsStopped)
            return 0;
        if (await TryWriteAsync(batch) is not var (takenCount, reason))
            return topology.FindQueue(queue.Id) is null || !node.Failpoints.ConfirmsOnlyCommitted ? batch.Count : null;
        if (takenCount < batch.Count)
            node.LogOf(LogArea.Groups).LogAmqpMessagesRefused(queue.Record.Resource, batch.Count - takenCount, reason);
        return takenCount;
    }
}

/// <summary>
/// Writes to a temporary queue. Without a response, a topic send is retried until the queue's node responds or is fenced. Rejecting it
/// would make its publisher duplicate it in the other subscriptions. Other AMQP 0-9-1 publishes are rejected, as in RabbitMQ.
/// </summary>
internal sealed class MemoryWriter(AmqpQueue queue, LengthGuard guard, TopologyCache topology, NodeLinks links, AmqpContext node)
    : QueueWriter(queue, guard, topology, node)
{
    private readonly Uuid _id = node.NewId();
    private long _sequence;

    protected override int BatchBytesMax => Knob.Of(48 << 10);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        var leader = Queue.LeaderOf(0, Node);
        if (leader == NodeId.None)
            return null;
        if (leader != Node.Self)
            await links.WaitForRoomAsync(peer => peer == leader);
        var append = new QueueAppend
        {
            Queue = Queue.Id,
            Writer = _id,
            Sequence = _sequence,
            Contents = batch.ConvertAll(publication => BodyPool.Retain(publication.Message.Bytes)),
        };
        var result = await links.CallAsync<QueueCounts>(leader, append);
        if (
            result is null
            && !Queue.IsLost(Node.Image)
            && (Queue.Subscription is not null || batch.Exists(one => one.Message.Properties.IsAmqp10))
        )
            return null;
        if (result is not { Messages: < 0 })
            _sequence++;
        // A slow subscriber loses nothing: its publishers wait.
        if (Queue.Subscription is not null && result is { Messages: >= 0 and var takenCount })
        {
            if (takenCount == 0)
                return null;
            batch.RemoveRange((int)takenCount, batch.Count - (int)takenCount);
        }

        return result switch
        {
            null when Queue.IsLost(Node.Image) => (batch.Count, ""),
            null => (0, "its node did not respond"),
            { Messages: < 0 } => null,
            var counts => ((int)counts.Messages, "it is temporary, and has exhausted its memory and disk limits"),
        };
    }
}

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
    /// <summary>The number of copies of an in-flight batch in memory: one as built, and one in its request.</summary>
    private const int CopyCount = 2;

    /// <summary>
    /// The size above which a message must leave disk headroom. A burst of these could fill the disk before cleanup, and block all queues.
    /// </summary>
    private const int LargeMessageBytes = 1 << 20;

    /// <summary>
    /// The maximum number of batches pipelined behind the oldest batch. A log deduplicates only a producer's last five batches.
    /// </summary>
    private const int AheadCountMax = 4;

    /// <summary>How long after a write the leader is assumed to remember the producer.</summary>
    private const int RememberedMs = 5_000;

    /// <summary>The minimum size of a pipelined batch. Smaller batches wait for their predecessor, and grow meanwhile.</summary>
    private static int PipelinedBytesMin => Knob.Of(CostlyBatchBytes);

    /// <summary>The in-flight produce attempts pipelined behind the current batch, in send order.</summary>
    private readonly Queue<Attempt> _ahead = new();

    private readonly MemoryBudget _budget = node.Budgets.AmqpBatches.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal);
    private long? _producerId;
    private int _sequence;

    /// <summary>The leader epoch and the monotonic time at which the last committed batch was sent.</summary>
    private (LeaderEpoch? Epoch, long SentMs) _committed;

    /// <summary>The last batch whose outcome is unknown, which may have consumed its sequence numbers.</summary>
    private List<Publication>? _undecided;

    /// <summary>The backpressure for a delayed exchange; null for other queues.</summary>
    public DelayBackpressure? Backpressure { get; init; }

    protected override int BatchBytesMax => Knob.Of(256 << 10);

    protected override List<Publication>? SentAhead => _ahead.TryPeek(out var next) && !Node.IsStopped ? next.Batch : null;

    /// <summary>Set when a pipelined attempt completes or a message arrives.</summary>
    private AsyncSignal Progress => field ??= new(Node.Time);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        var attempt = SentAhead == batch ? _ahead.Dequeue() : null;
        if (attempt is not null && _undecided is null && (attempt.ProducerId, attempt.Sequence) == (_producerId, _sequence))
            return await FinishAsync(attempt) == ErrorCode.None ? (batch.Count, "") : null;
        if (Queue.FindWriteTopic(Node.Image) is not { } topic)
            return null;
        // An exchange would trust the headers of a node.
        if (!Queue.IsDelayQueue && Node.Image.IsExchange(topic.Name))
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
        attempt = await StartAsync(topic, batch, producerId, _sequence, await AcquireAsync(batch));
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

    /// <summary>
    /// Acquires memory for one attempt to write a batch, and returns the granting budget. This limits how many queues copy a message
    /// concurrently. No memory is held between attempts.
    /// </summary>
    private async ValueTask<MemoryBudget> AcquireAsync(List<Publication> batch)
    {
        var bytes = CopyCount * SizeOf(batch);
        if (bytes <= CopyCount * BatchBytesMax && _budget.TryAcquireOrSpare(bytes) is { } granting)
            return granting;
        await _budget.AcquireAsync(bytes);
        return _budget;
    }

    /// <summary>Waits for the oldest batch's result while pipelining later batches. After a failure, no batch remains in flight.</summary>
    private async ValueTask<ErrorCode> FinishAsync(Attempt attempt)
    {
        _undecided = attempt.Batch;
        if (SizeOf(attempt.Batch) >= PipelinedBytesMin)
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
    private async ValueTask<ErrorCode> ConfirmBySuccessorAsync(TopicImage topic, Attempt rejected)
    {
        foreach (var later in _ahead)
        {
            var retry = await StartAsync(topic, later.Batch, later.ProducerId, later.Sequence, await AcquireAsync(later.Batch));
            var error = await retry.Result;
            if (error == ErrorCode.None)
                OnCommitted(rejected);
            if (error == ErrorCode.None || error.IsRetriable())
                return error;
        }

        return ErrorCode.OutOfOrderSequenceNumber;
    }

    private void OnCommitted(Attempt attempt) =>
        (_undecided, _sequence, _committed) = (null, _sequence + attempt.Batch.Count, (attempt.Epoch, attempt.SentMs));

    private async ValueTask SendAheadAsync(Attempt oldest)
    {
        _ = SignalAsync(oldest.Result, Progress);
        for (var seen = Progress.Version; !oldest.Result.IsCompleted && _ahead.Count < AheadCountMax; seen = Progress.Version)
        {
            if (Queue.FindWriteTopic(Node.Image) is not { } topic || !MayPipeline(topic))
                return;
            var sentCount = oldest.Batch.Count + _ahead.Sum(static attempt => attempt.Batch.Count);
            var batch = BatchAfter(sentCount, Progress);
            if (SizeOf(batch) < PipelinedBytesMin)
            {
                await Progress.WaitAsync(seen, Timeout.InfiniteTimeSpan);
                continue;
            }

            // Half of the memory remains for the first batches of other queues.
            var bytes = CopyCount * SizeOf(batch);
            if (_sequence > int.MaxValue - sentCount - batch.Count || _budget.FreeBytes - bytes < _budget.LimitBytes / 2)
                return;
            if (!_budget.TryAcquire(bytes))
                return;
            _ahead.Enqueue(await StartAsync(topic, batch, oldest.ProducerId, _sequence + sentCount, _budget));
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
        && epoch == EpochOf(topic)
        && Node.MonotonicMs - _committed.SentMs < RememberedMs
        && Node.Config.ProducerIdExpirationMs > 10 * RememberedMs
        && Backpressure is null
        && !RejectsOverflow
        && !Node.Image.IsExchange(topic.Name);

    private LeaderEpoch? EpochOf(TopicImage topic) => topic.Partitions.GetValueOrDefault(partition)?.LeaderEpoch;

    /// <summary>
    /// Starts a produce attempt. Completes once the batch is copied and appended or queued for its leader, so that later batches cannot
    /// overtake it.
    /// </summary>
    /// <param name="granting">The budget that has granted the batch's memory, which the attempt releases.</param>
    private ValueTask<Attempt> StartAsync(
        TopicImage topic,
        List<Publication> batch,
        long producerId,
        int sequence,
        MemoryBudget granting
    ) =>
        Node.RunStepAsync(SizeOf(batch) > Node.BulkBytes, EpochOf(topic), epoch => new Attempt(
            batch,
            producerId,
            sequence,
            epoch,
            Node.MonotonicMs,
            SendAsync(topic, batch, producerId, sequence, granting)
        ));

    private async Task<ErrorCode> SendAsync(TopicImage topic, List<Publication> batch, long producerId, int sequence, MemoryBudget granting)
    {
        const int OverheadBytes = 2 << 10;
        var bytes = SizeOf(batch);
        try
        {
            using var builder = new RecordBatchBuilder(bytes + OverheadBytes)
            {
                ProducerId = producerId,
                ProducerEpoch = 0,
                BaseSequence = sequence,
            };
            var wallClockMs = Node.Runtime.TimestampMs;
            var headers = new List<RecordHeader>();
            foreach (var publication in batch)
                MessageRecords.Append(builder, publication, Queue, wallClockMs, headers);
            var leavesHeadroom = Forwards || batch[0].Message.Bytes.Length > LargeMessageBytes;
            var written = await Node.Writes.WriteAsNodeAsync(
                new(topic, partition, builder.Build(), IsAbandoned: () => false)
                {
                    LeavesHeadroom = leavesHeadroom,
                    IsLocal = true,
                    Deferred = builder.Deferred,
                    IsPipelined = sequence > _sequence,
                }
            );
            return written.Error;
        }
        finally
        {
            granting.Release(CopyCount * bytes);
        }
    }

    /// <summary>One produce request for a batch.</summary>
    private sealed record Attempt(
        List<Publication> Batch,
        long ProducerId,
        int Sequence,
        LeaderEpoch? Epoch,
        long SentMs,
        Task<ErrorCode> Result
    );
}
