using System.Runtime.CompilerServices;

namespace LogCluster.QueueService.Runtime;

/// <summary>Counts events by kind, and derives their recent rates from periodic samples. Thread-safe.</summary>
/// <typeparam name="TEvent">An enum whose values count from zero.</typeparam>
internal sealed class EventMeter<TEvent>(long startedMs)
    where TEvent : struct, Enum
{
    private static readonly int KindCount = Enum.GetValues<TEvent>().Length;

    private readonly long[] _totals = new long[KindCount];
    private readonly Lock _lock = new();
    private (long AtMs, long[] Totals) _older = (startedMs, new long[KindCount]);
    private (long AtMs, long[] Totals) _newer = (startedMs, new long[KindCount]);

    /// <summary>The number of events of a kind since the meter was created.</summary>
    public long this[TEvent kind]
    {
        get => Volatile.Read(ref TotalOf(kind));
        set => Volatile.Write(ref TotalOf(kind), value);
    }

    public void Add(TEvent kind, int count = 1) => Interlocked.Add(ref TotalOf(kind), count);

    public void Sample(long monotonicMs)
    {
        lock (_lock)
        {
            _totals.CopyTo(_older.Totals, 0);
            (_older, _newer) = (_newer, (monotonicMs, _older.Totals));
        }
    }

    /// <summary>Returns the totals by kind, and the events per second since the sample before the last.</summary>
    public (List<long> Totals, List<double> Rates) Read(long monotonicMs)
    {
        lock (_lock)
        {
            var seconds = Math.Max(1, (monotonicMs - _older.AtMs) / 1_000.0);
            List<long> totals = [.. _totals];
            return (totals, [.. totals.Zip(_older.Totals, (now, before) => (now - before) / seconds)]);
        }
    }

    private ref long TotalOf(TEvent kind) => ref _totals[Unsafe.BitCast<TEvent, int>(kind)];
}

/// <summary>The counted queue events, named as in RabbitMQ's statistics. The numeric values are part of the wire format.</summary>
internal enum QueueEvent
{
    Publish,

    /// <summary>The sum of the four kinds of delivery below.</summary>
    DeliverGet,
    Redeliver,
    Ack,
    Deliver,
    DeliverNoAck,
    Get,
    GetNoAck,
}

/// <summary>The counted exchange events, named as in RabbitMQ's statistics. The numeric values are part of the wire format.</summary>
internal enum ExchangeEvent
{
    PublishIn,

    /// <summary>One for each queue to which a message was routed.</summary>
    PublishOut,
    DropUnroutable,
    ReturnUnroutable,
}
