using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.QueueService.Runtime;
using LogCluster.QueueService.Stores;

namespace LogCluster.QueueService.Leaders;

/// <summary>Collects a queue leader's statistics. Only the leader uses it, except that any thread may call <see cref="Sample"/>.</summary>
internal sealed class QueueMeter(IQueueStore store, AmqpContext node)
{
    /// <summary>The sampling interval. A rate covers one to two intervals.</summary>
    public const int SampleIntervalMs = 5_000;

    private readonly EventMeter<QueueEvent> _events = new(node.MonotonicMs);
    private readonly long _firstOffset = store.EndOffset;

    public long AckCount => _events[QueueEvent.Ack];

    public void Add(QueueEvent kind, int count = 1)
    {
        _events.Add(kind, count);
        node.QueueEvents.Add(kind, count);
    }

    public void OnDelivered(in PendingDelivery delivery)
    {
        Add(QueueEvent.DeliverGet);
        if (delivery.IsRedelivered)
            Add(QueueEvent.Redeliver);
        if (delivery.Consumer is { } consumer)
            _events.Add(consumer.State.NoAck ? QueueEvent.DeliverNoAck : QueueEvent.Deliver);
        else
            _events.Add(delivery.Channel.GetsWithoutAck ? QueueEvent.GetNoAck : QueueEvent.Get);
    }

    public void Sample(long monotonicMs)
    {
        CountPublishes();
        _events.Sample(monotonicMs);
    }

    /// <summary>Returns the counts that a declaration, a purge or a deletion reports.</summary>
    /// <param name="uncertainCount">See <see cref="IQueueStore.UncertainCount"/>.</param>
    public QueueCounts Count(long uncertainCount, int consumerCount)
    {
        // This comes first, so that a record which is committed in between is counted as ready.
        var hasUncommitted = store.HasUncommitted;
        return store.Drive(window => new QueueCounts
        {
            Messages = uncertainCount + store.CountReady(window),
            Consumers = consumerCount,
            IsUntouched = consumerCount == 0 && !store.WasConsumed && window is { StartOffset: 0, DoneCount: 0, AcquiredCount: 0 },
            HasUnfinished =
                hasUncommitted || window.AcquiredCount + window.WaitingCount > window.Dead.WaitingCount + window.Dead.RoutedCount,
        });
    }

    /// <summary>Returns the event counts and rates, and the number and size of the queue's messages.</summary>
    public SurveyResult.LeaderFacts Describe()
    {
        CountPublishes();
        var (totals, rates) = _events.Read(node.MonotonicMs);
        return store.Drive(window => new SurveyResult.LeaderFacts
        {
            Totals = totals,
            Rates = rates,
            Ready = store.CountReady(window),
            ReadyBytes = EstimateReadyBytes(window),
            Unacknowledged = window.Consumers.UnackedCount,
            UnacknowledgedBytes = window.Opened.Sum(record => record.Holder is ConsumerHolder ? record.Facts.BodyBytes : 0L),
        });
    }

    /// <summary>
    /// Returns the body size of the ready messages. Only a queue with a length limit reads its whole backlog. In other queues, an unread
    /// message counts with the mean stored size, or with the size of the first message if the backlog is only in the object store.
    /// </summary>
    private long EstimateReadyBytes(DeliveryWindow window)
    {
        if (window is { Settings.Length: { } limit, Room: { } room })
            return limit.BytesMax - room.Bytes;
        var (unreadCount, knownBytes) = (store.CountReady(window), 0L);
        foreach (var record in window.Opened.Where(record => record.State == RecordState.Available))
            (unreadCount, knownBytes) = (unreadCount - 1, knownBytes + record.Facts.BodyBytes);
        if (unreadCount <= 0)
            return knownBytes;
        var meanBytes = store.MeanBytesFrom(window.NextOffset) is > 0 and var stored ? stored : window.Head?.Facts.BodyBytes ?? 0;
        return knownBytes + (long)(unreadCount * meanBytes);
    }

    /// <summary>Derives the publishes from the end offset, so that they include records from Kafka producers.</summary>
    private void CountPublishes() => _events[QueueEvent.Publish] = store.EndOffset - _firstOffset;
}
