using System.Collections.Concurrent;
using Confluent.Kafka;

namespace LogCluster.Interop.Nodes;

/// <summary>An idempotent producer keeps writing while its nodes restart.</summary>
public abstract class RestartInTheMiddle
{
    private const string Topic = "t";

    /// <summary>The records before, between and after restarts.</summary>
    private const int RecordsBetween = 5_000;

    private const int RecordsAtOnce = 50;
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(10);

    /// <summary>The offset of each record by its number, because a producer that reconnected does not report in order.</summary>
    private readonly ConcurrentDictionary<int, long> _offsets = [];
    private int _acknowledged;
    private int _failures;
    private volatile bool _isOver;

    private protected abstract Task<IBrokers> StartAsync();

    /// <summary>How often all nodes restart.</summary>
    protected abstract int Rounds { get; }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Each_acknowledged_record_exists_once_and_in_order(bool killed)
    {
        await using var brokers = await StartAsync();
        using (var admin = StockClient.Admin(brokers.Bootstrap))
            await admin.CreateTopicsAsync([
                new()
                {
                    Name = Topic,
                    NumPartitions = 1,
                    ReplicationFactor = brokers.ReplicationFactor,
                },
            ]);
        using var producer = StockClient.Producer(brokers.Bootstrap, idempotent: true);
        var writing = Task.Run(() => Write(producer));
        for (var round = 0; round < Rounds; round++)
        {
            await UntilMoreAsync(writing);
            await brokers.RestartAsync(killed);
        }

        await UntilMoreAsync(writing);
        _isOver = true;
        var count = await writing;
        Assert.Equal((0, count), (_failures, _acknowledged));
        Assert.Equal(Enumerable.Range(0, count).Select(number => $"record {number}"), StockClient.Values(brokers.Bootstrap, Topic, count));
        Assert.Equal(
            Enumerable.Range(0, count).Select(number => (long)number),
            Enumerable.Range(0, count).Select(number => _offsets[number])
        );
        Assert.Equal(count, StockClient.EndOffset(brokers.Bootstrap, Topic));
    }

    /// <summary>Writes some thousand records per second, so that there are always requests in flight. Returns their number.</summary>
    private int Write(IProducer<string?, string> producer)
    {
        var number = 0;
        for (; !_isOver; number++)
        {
            var at = number;
            producer.Produce(new TopicPartition(Topic, 0), new Message<string?, string> { Value = $"record {number}" }, report =>
                OnReport(at, report)
            );
            if (number % RecordsAtOnce == 0)
                RealTime.Pass(Pace);
        }

        Assert.Equal(0, producer.Flush(Wait.DefaultTimeout));
        return number;
    }

    /// <summary>Runs on the thread of the producer, or of the flush at the end.</summary>
    private void OnReport(int number, DeliveryReport<string?, string> report)
    {
        _offsets[number] = report.Offset.Value;
        Interlocked.Increment(ref report.Error.IsError ? ref _failures : ref _acknowledged);
    }

    private async Task UntilMoreAsync(Task writing)
    {
        var wanted = Volatile.Read(ref _acknowledged) + RecordsBetween;
        await Wait.UntilAsync(() => Volatile.Read(ref _acknowledged) >= wanted || writing.IsCompleted);
        Assert.False(writing.IsCompleted, "the producer stopped too early");
    }
}

/// <summary>Restarts one node twice.</summary>
public sealed class RestartInTheMiddleTests : RestartInTheMiddle
{
    protected override int Rounds => 2;

    private protected override async Task<IBrokers> StartAsync() => await BrokerProcess.StartAsync();
}

/// <summary>Restarts three nodes, one after the other.</summary>
public sealed class RollInTheMiddleTests : RestartInTheMiddle
{
    protected override int Rounds => 1;

    private protected override async Task<IBrokers> StartAsync() => await BrokerCluster.StartAsync();
}
