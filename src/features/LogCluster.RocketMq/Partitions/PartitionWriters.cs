using LogCluster.DeliveryEngine.Shipping;
using LogCluster.Node.Records;
using LogCluster.Records;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Partitions;

/// <summary>
/// Appends sends to any partition leader with acks=all. Each sender and partition has one idempotent producer with one batch in flight,
/// so sends keep their order, and a retry inside the node creates no duplicate. Sends that arrive meanwhile share the next batch.
/// Thread-safe.
/// </summary>
internal sealed class PartitionWriters(RocketMqContext node)
{
    private const int SharedBatchBytesMax = 256 << 10;

    /// <summary>
    /// How long an idle writer retains its producer id, so that an occasional sender does not use a new one for each send.
    /// </summary>
    private const int IdleMs = 600_000;

    private readonly ProduceRouter _router = node.Services.ProduceOver(node.Host.OpenRouter("rocketmq-writes"));
    private readonly Dictionary<(Caller? Caller, Uuid TopicId, int Partition), Writer> _writers = [];
    private bool _isSweeping;

    /// <summary>Appends records atomically. After a retriable error, they may have been appended.</summary>
    /// <param name="sender">Null writes with the node's permissions, after the caller has checked permissions and quotas.</param>
    public Task<RoutedResult> WriteAsync(Sender? sender, TopicImage topic, int partition, List<OutgoingRecord> records, int retryMs)
    {
        var send = new Send(records, node.MonotonicMs + retryMs);
        lock (_writers)
        {
            if (!_writers.TryGetValue((sender?.Caller, topic.Id, partition), out var writer))
                _writers[(sender?.Caller, topic.Id, partition)] = writer = new(sender, topic, partition);
            writer.Waiting.Enqueue(send);
            if (!writer.IsRunning)
                node.Spawn(() => RunAsync(writer));
            if (!_isSweeping)
                node.Spawn(SweepAsync);
            writer.IsRunning = writer.WasUsed = _isSweeping = true;
        }

        return send.Result.Task;
    }

    private static bool IsInvalid(ErrorCode error) =>
        error is ErrorCode.InvalidRecord or ErrorCode.MessageTooLarge or ErrorCode.RecordListTooLarge;

    private async Task RunAsync(Writer writer)
    {
        while (TakeBatch(writer) is [_, ..] sends)
        {
            try
            {
                await CompleteAsync(writer, sends);
            }
            catch (Exception e)
            {
                writer.ProducerId = null;
                sends.ForEach(send => send.Result.TrySetException(e));
            }
        }
    }

    private List<Send> TakeBatch(Writer writer)
    {
        lock (_writers)
        {
            Invariant.Check(writer.IsRunning);
            var sends = new List<Send>();
            for (
                var bytes = 0;
                writer.Waiting.TryPeek(out var next) && (bytes == 0 || bytes + next.Bytes <= SharedBatchBytesMax);
                bytes += next.Bytes
            )
                sends.Add(writer.Waiting.Dequeue());
            writer.IsRunning = sends.Count > 0;
            return sends;
        }
    }

    private async Task CompleteAsync(Writer writer, List<Send> sends)
    {
        var (error, offset) = await AppendAsync(writer, sends);
        foreach (var send in sends)
        {
            // One invalid message must not fail the others.
            var isRepeated = sends.Count > 1 && IsInvalid(error);
            send.Result.SetResult(isRepeated ? await AppendAsync(writer, [send]) : new(error, offset));
            offset += send.Records.Count;
        }
    }

    private async Task<RoutedResult> AppendAsync(Writer writer, List<Send> sends)
    {
        using var batch = new RecordBatchBuilder(sends.Sum(send => send.Bytes) + RecordBatchLayout.HeaderSizeBytes) { ProducerEpoch = 0 };
        var timestampMs = node.Runtime.TimestampMs;
        foreach (var record in sends.SelectMany(send => send.Records))
            batch.Append(timestampMs, record.Key, record.Value, record.Headers);
        var attempts = 0;
        var result = await node.RetryRequestAsync(
            () => TryAppendAsync(writer, batch, isRetry: attempts++ > 0),
            one => one.Error,
            sends.Max(send => send.DeadlineMs) - node.MonotonicMs
        );
        if (result.Error == ErrorCode.None)
            writer.Sequence = ProducerSequence.Add(writer.Sequence, batch.RecordCount);
        // The log may contain this sequence, and would then discard the next batch as a duplicate.
        else if (attempts > 1 || !IsInvalid(result.Error))
            writer.ProducerId = null;
        return result;
    }

    private async Task<RoutedResult> TryAppendAsync(Writer writer, RecordBatchBuilder batch, bool isRetry)
    {
        if (writer.ProducerId is null)
            (writer.ProducerId, writer.Sequence) = (await node.Services.Transactions.ProducerIds.TryNextAsync(), 0);
        if (writer.ProducerId is not { } producerId)
            return new(ErrorCode.NotController);
        (batch.ProducerId, batch.BaseSequence) = (producerId, writer.Sequence);
        var routed = new RoutedBatch(writer.Topic, writer.Partition, batch.Build(), () => node.IsStopped, isRetry) { IsLocal = true };
        var result = await (writer.Sender is { } sender ? _router.WriteAsync(sender, routed) : _router.WriteAsNodeAsync(routed));
        if (result.Error is not (ErrorCode.OutOfOrderSequenceNumber or ErrorCode.UnknownProducerId or ErrorCode.InvalidProducerEpoch))
            return result;
        // The log has lost this producer's earlier batches, for example in an unclean election.
        writer.ProducerId = null;
        return new(ErrorCode.LeaderNotAvailable);
    }

    private async Task SweepAsync()
    {
        while (await node.PauseAsync(IdleMs))
        {
            lock (_writers)
            {
                foreach (var (key, writer) in _writers)
                {
                    if (!writer.WasUsed && !writer.IsRunning)
                        _writers.Remove(key);
                    writer.WasUsed = false;
                }

                _isSweeping = _writers.Count > 0;
                if (!_isSweeping)
                    return;
            }
        }
    }

    private sealed record Send(List<OutgoingRecord> Records, long DeadlineMs)
    {
        public int Bytes { get; } = Records.Sum(record => record.SizeBytesMax);

        public TaskCompletionSource<RoutedResult> Result { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    private sealed record Writer(Sender? Sender, TopicImage Topic, int Partition)
    {
        public Queue<Send> Waiting { get; } = new();

        public bool IsRunning { get; set; }

        public bool WasUsed { get; set; }

        public long? ProducerId { get; set; }

        public int Sequence { get; set; }
    }
}
