using LogCluster.Core.Waiting;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;

namespace LogCluster.QueueService.Publishing;

/// <summary>
/// Writes the messages of all local connections to one queue partition, in order. Small messages accumulate while a batch is in
/// flight. It retries as long as the queue exists. As in RabbitMQ, a deleted queue counts as having accepted its messages, unless the
/// deletion required an empty queue (<see cref="QueueSeals"/>). Thread-safe.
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

    public static int SizeOf(List<Publication> batch) => batch.Sum(static publication => publication.Message.Bytes.Length);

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
            var taken = await node.RetryAsync(
                WriteRetries,
                RetryPolicy.NoDeadline,
                () => AttemptAsync(batch),
                static count => count is not null
            );
            return taken > 0 && await QueueSeals.MayConfirmAsync(queue.Id, topology, node) ? taken.Value : 0;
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
