using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Publishing;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Topologies;
using LogCluster.Records;
using LogCluster.Storage;

namespace LogCluster.QueueService.Stores;

/// <summary>Stores a durable queue in a topic, using the delivery window of its group's <see cref="SharePartition"/>.</summary>
internal sealed class TopicStore(AmqpQueue queue, SharePartition share, AmqpContext node) : IQueueStore, IOffsetWaiter
{
    private readonly MessageBuffers _buffers = new(queue, node);
    private Action _wake = null!;

    /// <summary>The registration that wakes the leader at the next record.</summary>
    private IDisposable? _watch;
    private volatile bool _isWatching;
    private long _trimAtMs;

    public bool IsClosed => share.IsClosed;

    public bool HadLeader => share.InheritedEndOffset >= 0;

    public long UncertainCount => Math.Max(0, share.InheritedEndOffset - share.Source.HighWatermark.Current);

    public bool WasConsumed => share.WasConsumed;

    public bool HasUncommitted => share.Source.Log.LogEndOffset > Drive(window => share.Log.EndFor(window.Settings.Scan));

    /// <summary>Whether a failed open would fail again, because the share state is unavailable.</summary>
    public bool LacksState => !share.NeedsSuccessor;

    public bool IsShortOfSpace => node.Partitions.Directories.Of(Log).IsShortOfSpace;

    public bool HasRemotePart => Log.View.HasRemotePart;

    public bool IsLoading => share.Log.IsLoading;

    public int LeaderEpoch => share.Epoch.Value;

    public long EndOffset => Log.LogEndOffset;

    /// <summary>
    /// Whether the next read is likely to be too large for the event loop. Until the first read, the size of a short log shows whether its
    /// messages are large.
    /// </summary>
    public bool HasBulkMessages => _buffers.HasReadBulk ?? Log.SizeBytes > node.BulkBytes * Math.Max(1, Log.LogEndOffset);

    private MessageLog Messages => field ??= new(share, _buffers);

    private PartitionLog Log => share.Source.Log;

    public async Task<bool> OpenAsync(Action wake)
    {
        _wake = wake;
        if (!await share.AttachConsumersAsync(wake))
            return false;

        // A new leader's high watermark may be behind that of the former one for a moment (KIP-207).
        var highWatermark = share.Source.HighWatermark;
        await highWatermark.WaitForAsync(share.InheritedEndOffset, TimeSpan.FromSeconds(1));
        if (IsClosed || Drive(window => window.Settings.Scan.PriorityMax) == 0)
            return true;
        // The most urgent message may be the last one, and channels may claim all that the former leader has committed.
        while (highWatermark.Current < share.InheritedEndOffset && !IsClosed)
            await highWatermark.WaitForAsync(share.InheritedEndOffset, TimeSpan.FromSeconds(1));
        var endOffset = highWatermark.Current;
        while (!IsClosed && Drive(window => window.NextSurvey(endOffset, counts: false) is not null && share.Fill(new(Count: 0))))
            await Task.Yield();
        return true;
    }

    public long CountReady(DeliveryWindow window) => QueueDepth.CountReady(window, share.Source, node.Time);

    public double MeanBytesFrom(long offset) => Log.View.MeanBytesFrom(offset);

    public T Drive<T>(Func<DeliveryWindow, T> commands) => share.Drive(commands);

    public bool Fill(DeliveryWindow window, FillRequest request)
    {
        // Behind a backlog a new record matters only if it may overtake, match a cursor, or make the queue too long.
        if (
            window.AvailableCount <= request.Count
            || window.Cursors.Count > 0
            || window.Settings is { Length: not null } or { Scan.PriorityMax: > 0 }
        )
            WatchRecords();
        return share.Fill(request with { Buffers = _buffers });
    }

    public List<AmqpMessage?> Read(List<OpenRecord> records) => Messages.Read(records, long.MaxValue);

    public IEnumerable<(long Offset, AmqpMessage? Message)> Read(IReadOnlyList<long> offsets) => Messages.Read(offsets);

    public long Scan(DeliveryWindow window, long offset, Func<OpenRecord, MessageProperties, bool> visit)
    {
        var (settings, endOffset) = (window.Settings.Scan, window.Cursors.ScanEndOffset);
        offset = Math.Max(offset, Log.LogStartOffset);
        _ = share.Log.Visit(
            ref offset,
            settings,
            (in record, batch) => record.Offset < endOffset && (!window.IsPending(record.Offset) || Show(record, batch)),
            window.Cursors.SkipHidden
        );
        return Math.Min(offset, endOffset);

        bool Show(in RecordView record, SourceBatch batch) =>
            visit(
                new(record.Offset, batch, share.Log.FactsOf(record, settings)),
                MessageRecords.ToMessage(record, queue.Name, body: []).Properties
            );
    }

    public int Append(List<ReadOnlyMemory<byte>> contents) => 0;

    public bool IsSame(long offset, int leaderEpoch) =>
        leaderEpoch == LeaderEpoch || (Log.LeaderEpochs.EndOffsetFor(new(leaderEpoch), Log.LogEndOffset) is { } end && offset < end.Offset);

    public async Task<bool> StoreAsync() => await share.StoreAsync() == ErrorCode.None;

    public long Maintain() => Math.Min(_buffers.Evict(node.MonotonicMs), TrimWhenDue());

    private long TrimWhenDue()
    {
        if (!queue.Record.OwnsTopic)
            return long.MaxValue;
        if (node.MonotonicMs >= _trimAtMs)
            Trim();
        // An empty queue has no timer, but must notice its next record. That may have come just now.
        if (Log.LogStartOffset == Log.LogEndOffset)
            WatchRecords();
        return Log.LogStartOffset < Log.LogEndOffset ? _trimAtMs : long.MaxValue;
    }

    public void ApplyHandover(MarksHandover handover) => share.ApplyHandover(handover);

    public MarksHandover? Close()
    {
        _watch?.Dispose();
        _ = _buffers.Evict(long.MaxValue);
        // The holders in its window end with this leader.
        share.Close();
        return share.Handover();
    }

    void IOffsetWaiter.Signal(WaitOutcome outcome)
    {
        _isWatching = false;
        _wake();
    }

    /// <summary>Registers a one-time wakeup of the leader for when the next record is committed.</summary>
    private void WatchRecords()
    {
        if (_isWatching)
            return;
        _isWatching = true;
        _watch = share.Source.HighWatermark.Register(share.Source.HighWatermark.Current + 1, this);
    }

    /// <summary>
    /// Deletes acknowledged and discarded records from the log start, once Kafka clients have had <c>amqp.keep.ms</c> to read them. The
    /// <see cref="QueueCleaner"/> removes the others.
    /// </summary>
    private void Trim()
    {
        var keepMs = node.Config.AmqpKeepMs;
        _trimAtMs = node.MonotonicMs + QueueCleaner.TrimIntervalMs(keepMs);
        var doneBelow = share.StoredStartOffset;
        if (keepMs < 0 || doneBelow <= Log.LogStartOffset)
            return;
        var firstKept = Log.Tier.FindEndOfOlder(Math.Max(0, node.Clock.RetentionMs - keepMs)) ?? doneBelow;
        if (firstKept > Log.LogStartOffset)
            _ = share.Source.DeleteBelow(Math.Min(doneBelow, firstKept));
    }
}
