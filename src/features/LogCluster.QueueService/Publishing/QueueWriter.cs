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
/// Brings the messages of all connections of this node to one partition of a queue, in their order. One batch at a time is under way, and
/// the next takes all that have gathered. It tries for as long as the queue exists. A queue that is deleted counts as having taken its
/// messages, as in RabbitMQ. Thread-safe.
/// </summary>
internal abstract class QueueWriter(AmqpQueue queue, LengthGuard guard, TopologyCache topology, AmqpContext node)
{
    /// <summary>Deliveries go before a larger batch. They take more turns of the loop than a write, and would fall behind.</summary>
    private const int CostlyBatchBytes = 64 << 10;

    private readonly Queue<Publication> _waiting = new();
    private bool _isRunning;

    protected AmqpQueue Queue => queue;

    protected AmqpContext Node => node;

    /// <summary>Its messages may have to be written to other queues before they can go.</summary>
    protected bool Forwards => (topology.OptionsOf(queue.Id) ?? queue.Options).Declaration.RoutesDeadLetters;

    /// <summary>A larger message travels alone.</summary>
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

    /// <summary>Makes one attempt. Null asks for another with the same batch, of which it may have removed the end.</summary>
    /// <returns>How many messages, from the first on, the queue has taken, and why not the others.</returns>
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
            for (var pauseMs = 5; !node.IsStopped; pauseMs = RetryPauses.After(pauseMs))
            {
                if (await TryWriteAsync(batch) is var (takenCount, reason))
                {
                    if (takenCount < batch.Count)
                        node.Runtime.Logging.Of(LogArea.Groups)
                            .LogAmqpMessagesRefused(queue.Record.Resource, batch.Count - takenCount, reason);
                    return takenCount;
                }

                if (topology.FindQueue(queue.Id) is null || !node.Rules.ConfirmsOnlyCommitted)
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

/// <summary>Writes to a temporary queue. Its leader cannot recognise a repeat, so a batch without a response is refused.</summary>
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
/// Writes to a topic, as an idempotent producer with acks=all. So a change of the leader neither doubles nor reorders. A batch has the
/// messages of many users, so it goes with the rights of the node: their channels have checked rights and quotas for each message.
/// </summary>
internal sealed class TopicWriter(AmqpQueue queue, int partition, LengthGuard guard, TopologyCache topology, AmqpContext node)
    : QueueWriter(queue, guard, topology, node)
{
    /// <summary>A batch is in memory twice while it is under way: as it was built, and in its request.</summary>
    private const int CopyCount = 2;

    /// <summary>
    /// A burst of larger messages would fill the disk before the finished ones are removed, and so stop all other queues.
    /// </summary>
    private const int LargeMessageBytes = 1 << 20;

    private readonly MemoryBudget _budget = node.Budgets.AmqpBatches.ShareOf(Caller.TryParse(queue.Record.Owner)?.Principal);
    private long? _producerId;
    private int _sequence;

    /// <summary>The last batch that was sent without a result, and so may have used the sequence.</summary>
    private List<Publication>? _undecided;

    /// <summary>Null unless it writes to a delayed exchange.</summary>
    public DelayBackpressure? Brake { get; init; }

    protected override int BatchBytesMax => Knob.Of(256 << 10);

    protected override async Task<(int TakenCount, string Reason)?> TryWriteAsync(List<Publication> batch)
    {
        if (Queue.FindWriteTopic(Node.Image) is not { } topic)
            return null;
        // An exchange would trust the headers of a node.
        if (!Queue.IsDelayQueue && Node.Image.IsExchange(topic.Name))
            return (0, "its topic is an exchange");
        if (Brake is not null && _undecided != batch)
            await Brake.WaitAsync(topic, batch.Count, batch.Sum(static publication => publication.Message.Bytes.Length));
        var mayGoOn = _undecided is null || (_undecided == batch && Node.Rules.RetriesIdempotently);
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

    /// <summary>A message for many queues is copied for a few of them at a time. Nothing is held between two attempts.</summary>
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
