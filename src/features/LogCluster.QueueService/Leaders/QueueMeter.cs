using LogCluster.Protocol;
using LogCluster.QueueService.Stores;

namespace LogCluster.QueueService.Leaders;

/// <summary>
/// Counts a queue leader's events for statistics. Only the leader updates the counts. Any thread may sample or read them, without waking an
/// idle leader.
/// </summary>
internal sealed class QueueMeter
{
    /// <summary>The sampling interval. A rate covers one to two intervals.</summary>
    public const int SampleIntervalMs = 5_000;

    private readonly long[] _totals = new long[Enum.GetValues<QueueEvent>().Length];
    private readonly Lock _lock = new();
    private readonly IQueueStore _store;
    private readonly long _firstOffset;
    private (long AtMs, long[] Totals) _older;
    private (long AtMs, long[] Totals) _newer;

    public QueueMeter(IQueueStore store, long monotonicMs)
    {
        _store = store;
        _firstOffset = store.EndOffset;
        _older = (monotonicMs, new long[_totals.Length]);
        _newer = (monotonicMs, new long[_totals.Length]);
    }

    public long AckCount => _totals[(int)QueueEvent.Ack];

    public void Add(QueueEvent kind, int count) => _totals[(int)kind] += count;

    public void Sample(long monotonicMs)
    {
        lock (_lock)
        {
            Totals().CopyTo(_older.Totals, 0);
            (_older, _newer) = (_newer, (monotonicMs, _older.Totals));
        }
    }

    public SurveyResult.LeaderFacts Describe(long monotonicMs)
    {
        lock (_lock)
        {
            var seconds = Math.Max(1, (monotonicMs - _older.AtMs) / 1_000.0);
            List<long> totals = [.. Totals()];
            return new() { Totals = totals, Rates = [.. totals.Zip(_older.Totals, (now, before) => (now - before) / seconds)] };
        }
    }

    /// <summary>
    /// Returns the event totals. Publishes are derived from the end offset, so they include records from Kafka producers.
    /// </summary>
    private long[] Totals()
    {
        _totals[(int)QueueEvent.Publish] = _store.EndOffset - _firstOffset;
        return _totals;
    }
}

/// <summary>The counted queue events, named as in RabbitMQ's statistics. The numeric values are part of the wire format.</summary>
internal enum QueueEvent
{
    Publish,
    DeliverGet,
    Redeliver,
    Ack,
}
