using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Node.Logging;
using LogCluster.Protocol;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Writes the messages of all local connections to one queue partition, in order. One batch is in flight at a time, while the next
/// accumulates. It retries as long as the queue exists. As in RabbitMQ, a deleted queue counts as having accepted its messages.
/// Thread-safe.
/// </summary>
internal abstract class QueueWriter(AmqpQueue queue, LengthGuard guard, TopologyCache topology, AmqpContext node)
{
    /// <summary>
    /// The batch size above which the writer yields first. Deliveries need more loop turns than writes, and would otherwise fall behind.
    /// </summary>
    private const int CostlyBatchBytes = 64 << 10;

    private readonly Queue<Publication> _waiting = new();
    private bool _isRunning;

    protected AmqpQueue Queue => queue;

    protected AmqpContext Node => node;

    /// <summary>Whether messages may have to be written to other queues before they can be removed.</summary>
    protected bool Forwards => (topology.OptionsOf(queue.Id) ?? queue.Options).Declaration.RoutesDeadLetters;

    /// <summary>The maximum batch size. A larger message is sent alone.</summary>
    protected abstract int BatchBytesMax { get; }

    public void Add(Publication publication)
    {
        publication.BeginPart();
        lock (_waiting)
        {
            _waiting.Enqueue(publication);
            if (_isRunning)
                return;
            _isRunning = true;
        }

        node.Spawn(RunAsync);
    }

    /// <summary>Makes one write attempt, and may truncate the batch. Returns null to request a retry with the same batch.</summary>
    /// <returns>The number of leading messages that the queue accepted, and why it rejected the rest.</returns>
    protected abstract Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch);

    private async Task RunAsync()
    {
        while (NextBatch() is { } batch)
        {
            if (batch.Sum(static publication => publication.Message.Bytes.Length) > CostlyBatchBytes)
                await node.Runtime.Network.GiveWayAsync();
            var takenCount = await WriteAsync(batch);
            lock (_waiting)
                batch.ForEach(_ => _waiting.Dequeue());
            for (var i = 0; i < batch.Count; i++)
                batch[i].EndPart(isTaken: i < takenCount);
        }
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

            var batch = new List<Publication>();
            var room = BatchBytesMax;
            foreach (var publication in _waiting)
            {
                room -= publication.Message.Bytes.Length;
                if (room < 0 && batch.Count > 0)
                    break;
                batch.Add(publication);
            }

            return batch;
        }
    }

    private async Task<int> WriteAsync(List<Publication> batch)
    {
        try
        {
            if (!await guard.AdmitAsync(queue, batch))
                return 0;
            for (var pauseMs = 5; !node.IsStopped; pauseMs = RetryDelays.After(pauseMs))
            {
                if (await TryWriteAsync(batch) is var (takenCount, reason))
                {
                    if (takenCount < batch.Count)
                        node.Runtime.Logging.Of(LogArea.Groups)
                            .LogAmqpMessagesRefused(queue.Record.Resource, batch.Count - takenCount, reason);
                    return takenCount;
                }

                if (topology.FindQueue(queue.Id) is null || !node.Failpoints.ConfirmsOnlyCommitted)
                    return batch.Count;
                await node.PauseAsync(pauseMs);
            }
        }
        catch (Exception e)
        {
            node.Report(e);
        }

        return 0;
    }
}

/// <summary>Writes to a temporary queue. Its leader cannot deduplicate retries, so a batch without a response is rejected.</summary>
internal sealed class MemoryWriter(AmqpQueue queue, LengthGuard guard, TopologyCache topology, NodeLinks links, AmqpContext node)
    : QueueWriter(queue, guard, topology, node)
{
    protected override int BatchBytesMax => Knob.Of(48 << 10);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        var leader = Queue.LeaderOf(0, Node);
        if (leader == NodeId.None)
            return null;
        if (leader != Node.Self)
            await links.WaitForRoomAsync(peer => peer == leader);
        var append = new QueueAppend { Queue = Queue.Id, Contents = batch.ConvertAll(publication => publication.Message.Bytes) };
        return await links.CallAsync<QueueCounts>(leader, append) switch
        {
            null when Queue.IsLost(Node.Image) => (batch.Count, ""),
            null => (0, "its node did not respond"),
            { Messages: < 0 } => null,
            var counts => ((int)counts.Messages, "it is temporary, and has used up its parts of the memory and the disk"),
        };
    }
}

/// <summary>
/// Writes to a topic as an idempotent producer with acks=all, so a failover neither duplicates nor reorders messages. A batch mixes many
/// users, so it is written with the node's permissions; the channels have already checked permissions and quotas.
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

    private readonly MemoryBudget _budget = node.Budgets.AmqpBatches.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal);
    private long? _producerId;
    private int _sequence;

    /// <summary>The last batch that was sent without a result, and so may have used the sequence.</summary>
    private List<Publication>? _undecided;

    /// <summary>The backpressure for a delayed exchange; null for other queues.</summary>
    public DelayBackpressure? Backpressure { get; init; }

    protected override int BatchBytesMax => Knob.Of(256 << 10);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        if (Queue.FindWriteTopic(Node.Image) is not { } topic)
            return null;
        // An exchange would trust the headers of a node.
        if (!Queue.IsDelayQueue && Node.Image.IsExchange(topic.Name))
            return (0, "its topic is an exchange");
        if (Backpressure is not null && _undecided != batch)
            await Backpressure.WaitAsync(topic, batch.Count, batch.Sum(static publication => publication.Message.Bytes.Length));
        var mayGoOn = _undecided is null || (_undecided == batch && Node.Failpoints.RetriesIdempotently);
        if (_producerId is null || !mayGoOn || _sequence > int.MaxValue - batch.Count)
        {
            _producerId = await Node.ProducerIds.TryNextAsync();
            _sequence = 0;
        }

        if (_producerId is not { } producerId)
            return null;
        _undecided = batch;
        var error = await SendWithinBudgetAsync(topic, producerId, batch);
        if (error == ErrorCode.None)
        {
            _undecided = null;
            _sequence += batch.Count;
            return (batch.Count, "");
        }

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
    /// Acquires memory for a batch and sends it. A message for many queues is copied for a few of them at a time. Nothing is held between
    /// two attempts.
    /// </summary>
    private async Task<ErrorCode> SendWithinBudgetAsync(TopicImage topic, long producerId, List<Publication> batch)
    {
        var bytes = CopyCount * batch.Sum(static publication => (long)publication.Message.Bytes.Length);
        var granting = bytes <= CopyCount * BatchBytesMax ? _budget.TryAcquireOrSpare(bytes) : null;
        if (granting is null)
            await (granting = _budget).AcquireAsync(bytes);
        try
        {
            return await SendAsync(topic, producerId, batch);
        }
        finally
        {
            granting.Release(bytes);
        }
    }

    private async Task<ErrorCode> SendAsync(TopicImage topic, long producerId, List<Publication> batch)
    {
        using var builder = new RecordBatchBuilder
        {
            ProducerId = producerId,
            ProducerEpoch = 0,
            BaseSequence = _sequence,
        };
        var wallClockMs = Node.Runtime.WallClockMs;
        var headers = new List<RecordHeader>();
        foreach (var publication in batch)
            MessageRecords.Append(builder, publication.Message, Queue, wallClockMs, headers);
        var leavesHeadroom = Forwards || batch[0].Message.Bytes.Length > LargeMessageBytes;
        return await Node.Writes.WriteAsNodeAsync(
            new(topic, partition, builder.Build(), IsAbandoned: () => false) { LeavesHeadroom = leavesHeadroom }
        );
    }
}
