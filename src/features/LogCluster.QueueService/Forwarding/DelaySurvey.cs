using System.Globalization;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Images;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Messages;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.QueueService.Forwarding;

/// <summary>
/// Finds out whether a queue has pending <see cref="DeliveryDelays">delayed messages</see>. The leaders of a delay queue's two topics scan
/// them on request, so sending a message costs nothing extra. All waiting queues share one scan. Thread-safe.
/// </summary>
internal sealed class DelaySurvey(TopologyCache topology, NodeLinks links, AmqpContext node)
{
    private const int PollIntervalMs = 250;

    /// <summary>The minimum time for which a scan result is cached. The topic is not rescanned during this time.</summary>
    private const int RetainedMsMin = 4 * PollIntervalMs;

    /// <summary>How long a result is retained, as a multiple of the duration of its scan.</summary>
    private const int RestFactor = 4;

    private const long Scanning = -1;

    private static int StepBytes => Knob.Of(128 << 10);

    private readonly Dictionary<(Uuid DelayQueue, bool IsDue), Scan> _scans = [];
    private long _scanCount;

    /// <summary>Returns the latest delivery time of a queue's messages; 0 if it has none, and null if a topic is unavailable.</summary>
    public async Task<long?> FindLastDueMsAsync(AmqpQueue queue, List<AmqpQueue> delayQueues)
    {
        // The scans follow the direction in which messages move, so they miss none.
        var lastDueMs = 0L;
        foreach (var (delayQueue, isDue) in delayQueues.SelectMany(one => new[] { (one, false), (one, true) }))
        {
            var leader = node.Cluster.LeaderOf(TopicOf(delayQueue, isDue), 0);
            var inquiry = new DelayInquiry
            {
                DelayQueue = delayQueue.Id,
                IsDue = isDue,
                Queue = queue.Id,
            };
            while ((inquiry = await links.CallAsync<DelayInquiry>(leader, inquiry)) is { LastDueMs: Scanning })
                await node.PauseAsync(PollIntervalMs);
            if (inquiry is null)
                return null;
            lastDueMs = Math.Max(lastDueMs, inquiry.LastDueMs);
        }

        return lastDueMs;
    }

    /// <summary>
    /// Responds to an inquiry about a queue's delayed messages, starting a scan if necessary. Returns null if this node cannot scan the
    /// topic.
    /// </summary>
    public DelayInquiry? Serve(DelayInquiry inquiry)
    {
        if (!topology.HasLease || topology.FindQueue(inquiry.Queue) is null || topology.FindQueue(inquiry.DelayQueue) is not { } delayQueue)
            return null;
        lock (_scans)
        {
            var firstScan = inquiry.FirstScan > 0 ? inquiry.FirstScan : _scanCount + 1;
            if (!_scans.TryGetValue((delayQueue.Id, inquiry.IsDue), out var scan))
            {
                scan = _scans[(delayQueue.Id, inquiry.IsDue)] = new(++_scanCount);
                node.Spawn(() => RunAsync(delayQueue, inquiry.IsDue, scan));
            }

            var isComplete = scan.Number >= firstScan ? scan.IsComplete : null;
            return isComplete == false
                ? null
                : new()
                {
                    DelayQueue = inquiry.DelayQueue,
                    IsDue = inquiry.IsDue,
                    Queue = inquiry.Queue,
                    FirstScan = firstScan,
                    LastDueMs = isComplete is null ? Scanning : scan.LastDueMs.GetValueOrDefault(inquiry.Queue),
                };
        }
    }

    private TopicImage? TopicOf(AmqpQueue delayQueue, bool isDue) =>
        isDue ? node.Image.FindTopic(delayQueue.Record.TopicId) : delayQueue.FindWriteTopic(node.Image);

    private async Task RunAsync(AmqpQueue delayQueue, bool isDue, Scan scan)
    {
        var startMs = node.MonotonicMs;
        try
        {
            var isComplete = await TryScanAsync(delayQueue, isDue, scan);
            lock (_scans)
                scan.IsComplete = isComplete;
            await node.PauseAsync(Math.Max(RetainedMsMin, RestFactor * (node.MonotonicMs - startMs)));
        }
        finally
        {
            lock (_scans)
                _scans.Remove((delayQueue.Id, isDue));
        }
    }

    private async Task<bool> TryScanAsync(AmqpQueue delayQueue, bool isDue, Scan scan)
    {
        try
        {
            if (TopicOf(delayQueue, isDue) is not { } topic || node.Partitions.Find(topic.Id, 0) is not { IsLeader: true } partition)
                return false;
            return isDue
                ? await TryScanDueAsync(delayQueue, partition.Log, scan)
                : node.Exchanges.Find(partition) is { } exchange
                    && await exchange.TryVisitPendingAsync(message =>
                        Add(scan, delayQueue, HeaderOf(message, MessageFormat.HeadHeader), HeaderOf(message, MessageFormat.DueHeader))
                    );
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // The partition reports its own faults, and may have been deleted.
            return false;
        }
    }

    private async Task<bool> TryScanDueAsync(AmqpQueue delayQueue, PartitionLog log, Scan scan)
    {
        var (error, summary) = await node.Queues.Services.States.SummarizeAsync(
            new(delayQueue.Record.Resource, new(delayQueue.Record.TopicId, 0)),
            wantsOutline: true
        );
        if (error != ErrorCode.None)
            return false;
        var finished = new FinishedRecords(summary, MessageFormat.Delayed);
        using var cursor = new LogCursor(log, Math.Clamp(finished.StartOffset, log.LogStartOffset, log.LogEndOffset), log.LogEndOffset);
        for (var bytes = 0; cursor.MoveNext(); )
        {
            AddUnfinished(cursor.View);
            if ((bytes += cursor.Batch.Length) < StepBytes)
                continue;
            bytes = 0;
            await Task.Yield();
        }

        return cursor.Error == ErrorCode.None;

        void AddUnfinished(in RecordBatchView batch)
        {
            using var records = new RecordReader(batch);
            while (records.MoveNext())
            {
                if (!finished.Contains(records.Current) && MessageFormat.FindPublished(records.Current, body: []) is { } waiting)
                    Add(scan, delayQueue, waiting, MessageFormat.Delayed.FactsOf(records.Current).TimestampMs);
            }
        }
    }

    private void Add(Scan scan, AmqpQueue delayQueue, ReadOnlySpan<byte> head, ReadOnlySpan<byte> due)
    {
        if (AmqpMessage.TryJoin(head, body: []) is { } waiting)
            Add(scan, delayQueue, waiting, long.TryParse(due, CultureInfo.InvariantCulture, out var dueMs) ? dueMs : 0);
    }

    private void Add(Scan scan, AmqpQueue delayQueue, AmqpMessage waiting, long dueMs)
    {
        // A copy of a delayed exchange routes a message only when it is due, so any message may be for its queue.
        var targets =
            delayQueue.HasEnvelopes ? DeliveryDelays.TargetsOf(waiting, delayQueue, FindQueue)
            : !DeliveryDelays.LeavesToOriginal(delayQueue.Record, dueMs)
            && DeliveryDelays.TargetOf(delayQueue.Record, FindQueue) is { } restored
                ? [restored]
            : [];
        foreach (var target in targets)
            scan.LastDueMs[target.Id] = Math.Max(dueMs, scan.LastDueMs.GetValueOrDefault(target.Id, 1));

        AmqpQueue? FindQueue(string name) => topology.FindQueue(delayQueue.VirtualHost, name);
    }

    private static ReadOnlySpan<byte> HeaderOf(ExchangeMessage message, string name) =>
        (message.Headers.Find(header => header.Name == name)?.Value ?? default).Span;

    private sealed class Scan(long number)
    {
        public long Number => number;

        /// <summary>The latest delivery time for each queue that has messages.</summary>
        public Dictionary<Uuid, long> LastDueMs { get; } = [];

        /// <summary>The scan's status: null while running, true after success, and false after failure.</summary>
        public bool? IsComplete { get; set; }
    }
}
