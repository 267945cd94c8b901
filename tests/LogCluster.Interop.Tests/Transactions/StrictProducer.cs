using System.Globalization;
using System.Text;
using Confluent.Kafka;

namespace LogCluster.Interop.Transactions;

/// <summary>
/// Commits one transaction after another, each with a record in every partition. Copiers recover from errors; here the first error fails
/// the test.
/// </summary>
internal sealed class StrictProducer : IAsyncDisposable
{
    private const string Name = "strict";
    private const int Partitions = 3;

    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(50);

    private readonly string _bootstrap;
    private readonly CancellationTokenSource _stop = new();
    private readonly Task<int> _committed;
    private volatile TaskCompletionSource? _nextCommit;

    private StrictProducer(string bootstrap)
    {
        _bootstrap = bootstrap;
        _committed = Task.Factory.StartNew(Run, TaskCreationOptions.LongRunning);
    }

    public static async Task<StrictProducer> StartAsync(string bootstrap)
    {
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync([
            new()
            {
                Name = Name,
                NumPartitions = Partitions,
                ReplicationFactor = 3,
            },
        ]);
        return new StrictProducer(bootstrap);
    }

    private int Run()
    {
        var config = new ProducerConfig(StockClient.Reaching(_bootstrap))
        {
            TransactionalId = Name,
            ReconnectBackoffMs = 20,
            ReconnectBackoffMaxMs = 200,
        };
        using var producer = new ProducerBuilder<Null, string>(config).SetLogHandler((_, _) => { }).SetErrorHandler((_, _) => { }).Build();
        producer.InitTransactions(Wait.DefaultTimeout);
        var number = 0;
        for (; !_stop.Token.WaitHandle.WaitOne(Pace); number++)
        {
            producer.BeginTransaction();
            for (var partition = 0; partition < Partitions; partition++)
                producer.Produce(new TopicPartition(Name, partition), new() { Value = number.ToString(CultureInfo.InvariantCulture) });
            producer.CommitTransaction(Wait.DefaultTimeout);
            _nextCommit?.TrySetResult();
        }

        return number;
    }

    /// <summary>Completes when one more transaction is committed, or fails with the error of the producer.</summary>
    public Task NextCommitAsync()
    {
        _nextCommit = new(TaskCreationOptions.RunContinuationsAsynchronously);
        return Task.WhenAny(_nextCommit.Task, _committed).Unwrap();
    }

    /// <summary>Stops the producer, and checks that it got no error and that each partition has its transactions in order.</summary>
    public async Task CompleteAsync()
    {
        await _stop.CancelAsync();
        var count = await _committed;
        Assert.NotEqual(0, count);
        using var consumer = StockClient.Consumer(_bootstrap, Name, reportsEnds: false);
        consumer.Assign(Enumerable.Range(0, Partitions).Select(partition => new TopicPartitionOffset(Name, partition, Offset.Beginning)));
        var next = new int[Partitions];
        while (next.Min() < count)
        {
            var read = consumer.Consume(Wait.DefaultTimeout);
            Assert.NotNull(read);
            Assert.Equal(next[read.Partition]++, int.Parse(Encoding.UTF8.GetString(read.Message.Value), CultureInfo.InvariantCulture));
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        // Its error must not hide the one that ended the test.
        await Task.WhenAny(_committed);
        _stop.Dispose();
    }
}
