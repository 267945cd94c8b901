using System.Buffers.Binary;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Confluent.Kafka;

namespace LogCluster.LoadGenerator.Clusters;

/// <summary>How a <see cref="SteadyProducer"/> sends.</summary>
/// <param name="RecordsPerSecond">0 for as many as the cluster acknowledges.</param>
internal sealed record SteadyLoad(double RecordsPerSecond, Acks Acks)
{
    public int RecordBytes { get; init; } = 1_000;

    public int LingerMs { get; init; }

    public int UnacknowledgedMax { get; init; } = 100_000;

    public bool HasRandomKeys { get; init; }
}

/// <summary>
/// A stock producer that sends at a fixed rate, without waiting for earlier records. It measures the latencies of the acknowledgements, and
/// the longest time without one. Its reconnect delays are short, so that it measures the cluster. It starts when it is created, and stops
/// once.
/// </summary>
/// <remarks>
/// Latencies count from the time at which the schedule has the record, not from the time at which it was sent. Otherwise a stall would hide
/// the waiting time of all records that it held back (coordinated omission). Each record begins with that time.
/// </remarks>
internal sealed partial class SteadyProducer
{
    private const int RecordsBetweenOthers = 50;
    private const int KeyBytes = 8;

    private readonly SteadyLoad _load;
    private readonly IProducer<byte[]?, byte[]> _producer;
    private readonly Thread _thread;
    private readonly Lock _lock = new();
    private volatile bool _isStopping;
    private volatile Latencies _latencies = new();
    private volatile Latencies _delays = new();
    private long _lastAcknowledged;
    private TimeSpan _longestGap;
    private int _failed;

    /// <param name="target">The partition of each record, by its number.</param>
    /// <param name="others">Some uncounted records to these partitions keep the producer connected to their leaders.</param>
    public SteadyProducer(string bootstrap, SteadyLoad load, Func<long, TopicPartition> target, params TopicPartition[] others)
    {
        _load = load;
        var config = new ProducerConfig
        {
            BootstrapServers = bootstrap,
            Acks = load.Acks,
            EnableIdempotence = load.Acks == Acks.All,
            LingerMs = load.LingerMs,
            QueueBufferingMaxMessages = load.UnacknowledgedMax,
            ReconnectBackoffMs = 10,
            ReconnectBackoffMaxMs = 100,
            RetryBackoffMs = 10,
            TopicMetadataRefreshFastIntervalMs = 20,
            DeliveryReportFields = "none",
        };
        _producer = new ProducerBuilder<byte[]?, byte[]>(config).SetLogHandler((_, _) => { }).Build();
        _lastAcknowledged = Stopwatch.GetTimestamp();
        _thread = new Thread(() => Send(target, others));
        _thread.Start();
    }

    public Latencies Latencies => _latencies;

    /// <summary>
    /// How late records were handed to the client. Below the full rate that is the time that the machine makes any thread wait, whatever
    /// the broker does.
    /// </summary>
    public Latencies Delays => _delays;

    public int Failed => Volatile.Read(ref _failed);

    /// <summary>Resets the latencies and the gaps.</summary>
    public void Forget()
    {
        (_latencies, _delays) = (new(), new());
        lock (_lock)
            (_longestGap, _lastAcknowledged) = (TimeSpan.Zero, Stopwatch.GetTimestamp());
    }

    /// <summary>The longest time without an acknowledgement since the reset, including the current one.</summary>
    public TimeSpan LongestGap
    {
        get
        {
            lock (_lock)
                return TimeSpan.FromTicks(Math.Max(_longestGap.Ticks, Stopwatch.GetElapsedTime(_lastAcknowledged).Ticks));
        }
    }

    /// <summary>The time since the schedule had the record with this value.</summary>
    public static TimeSpan AgeOf(byte[] value) => Stopwatch.GetElapsedTime(BinaryPrimitives.ReadInt64LittleEndian(value));

    /// <summary>Stops all of them at the same time.</summary>
    public static void Stop(List<SteadyProducer> producers)
    {
        producers.ForEach(producer => producer._isStopping = true);
        producers.ForEach(producer => producer.Stop());
    }

    public void Stop()
    {
        _isStopping = true;
        _thread.Join();
        _producer.Flush(Wait.LongTimeout);
        _producer.Dispose();
    }

    private void Send(Func<long, TopicPartition> target, TopicPartition[] others)
    {
        var payload = Payload.Of(_load.RecordBytes);
        // The client copies both before Produce returns.
        var message = new Message<byte[]?, byte[]>
        {
            Key = _load.HasRandomKeys ? new byte[KeyBytes] : null,
            Value = new byte[_load.RecordBytes],
        };
        var started = Stopwatch.GetTimestamp();
        for (var i = 0L; !_isStopping; i++)
        {
            var due =
                _load.RecordsPerSecond == 0 ? Stopwatch.GetTimestamp() : started + (long)(i / _load.RecordsPerSecond * Stopwatch.Frequency);
            SleepUntil(due);
            _delays.Add(Stopwatch.GetElapsedTime(due));
            payload[i % payload.Length].CopyTo(message.Value, 0);
            BinaryPrimitives.WriteInt64LittleEndian(message.Value, due);
            Random.Shared.NextBytes(message.Key.AsSpan());
            Produce(target(i), message, report => OnReport(report, due));
            if (others.Length > 0 && i % RecordsBetweenOthers == 0)
                Produce(others[i / RecordsBetweenOthers % others.Length], message, null);
        }
    }

    private void Produce(TopicPartition partition, Message<byte[]?, byte[]> message, Action<DeliveryReport<byte[]?, byte[]>>? onReport)
    {
        while (!_isStopping)
        {
            try
            {
                _producer.Produce(partition, message, onReport);
                return;
            }
            catch (ProduceException<byte[]?, byte[]> e) when (e.Error.Code == ErrorCode.Local_QueueFull)
            {
                Thread.Sleep(1);
            }
        }
    }

    /// <summary>Thread.Sleep only knows whole milliseconds, which is longer than many latencies.</summary>
    private static void SleepUntil(long timestamp)
    {
        // A signal ends a sleep early.
        while (Stopwatch.GetElapsedTime(Stopwatch.GetTimestamp(), timestamp) is { Ticks: > 0 } ahead)
            _ = SleepMicroseconds((uint)Math.Ceiling(ahead.TotalMicroseconds));
    }

    [LibraryImport("libc", EntryPoint = "usleep")]
    private static partial int SleepMicroseconds(uint count);

    private void OnReport(DeliveryReport<byte[]?, byte[]> report, long due)
    {
        if (report.Error.IsError)
        {
            Interlocked.Increment(ref _failed);
            return;
        }

        _latencies.Add(Stopwatch.GetElapsedTime(due));
        lock (_lock)
        {
            var gap = Stopwatch.GetElapsedTime(_lastAcknowledged);
            if (gap > _longestGap)
                _longestGap = gap;
            _lastAcknowledged = Stopwatch.GetTimestamp();
        }
    }
}
