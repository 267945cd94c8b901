using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Behaviour;

/// <summary>
/// Each feature of the log once with the sizes that users have: no buffer is made smaller, and a stock client writes more than any of them
/// holds. Only intervals are shorter. Then the node is killed, and a new consumer checks everything.
/// </summary>
public sealed class RealSizeTests : IAsyncLifetime
{
    private const string Topic = "real";
    private const int Keys = 15_000;

    private BrokerProcess _node = null!;

    public async Task InitializeAsync() =>
        _node = await BrokerProcess.StartAsync(
            "log.initial.task.delay.ms=100",
            "log.cleaner.backoff.ms=200",
            "log.retention.check.interval.ms=200",
            // Old timestamps stand for records that were appended a week ago.
            "logcluster.retention.by.append.time=false"
        );

    public async Task DisposeAsync() => await _node.DisposeAsync();

    [Theory]
    [InlineData(CompressionType.None, 1)]
    [InlineData(CompressionType.Lz4, 100)]
    public async Task Compaction_keeps_the_latest_value_of_each_key(CompressionType codec, int recordsPerBatch)
    {
        await CreateAsync(("cleanup.policy", "compact"));
        var latest = new Dictionary<string, string>();
        using (var producer = Producer(new() { CompressionType = codec, BatchNumMessages = recordsPerBatch }))
        {
            foreach (var number in Enumerable.Range(0, 3 * Keys))
                Send(producer, $"key{number % Keys:D8}", latest[$"key{number % Keys:D8}"] = Value(number));
            producer.Flush(Wait.DefaultTimeout);
            // A record that is a week younger than the others rolls the segment.
            await producer.ProduceAsync(Topic, new() { Key = "last", Value = latest["last"] = "" });
        }

        await Wait.UntilAsync(() => ReadAll().Count == latest.Count);
        await _node.RestartAsync(killed: true);
        Assert.Equal(latest, ReadAll().ToDictionary(record => record.Key, record => record.Value));
    }

    [Fact]
    public async Task Only_committed_transactions_are_read_after_a_trim_and_a_crash()
    {
        const int Transactions = 300;
        const int RecordsEach = 100;
        await CreateAsync(("retention.ms", "-1"));
        using (var producer = Producer(new() { TransactionalId = "writer" }))
        {
            producer.InitTransactions(Wait.DefaultTimeout);
            foreach (var numbers in Enumerable.Range(0, Transactions * RecordsEach).Chunk(RecordsEach))
            {
                producer.BeginTransaction();
                Array.ForEach(numbers, number => Send(producer, "", Value(number)));
                producer.Flush(Wait.DefaultTimeout);
                if (IsCommitted(numbers[0]))
                    producer.CommitTransaction(Wait.DefaultTimeout);
                else
                    producer.AbortTransaction(Wait.DefaultTimeout);
            }
        }

        // Within the first transaction, which was aborted.
        using (var admin = StockClient.Admin(_node.Bootstrap))
            await admin.DeleteRecordsAsync([new(Topic, 0, RecordsEach / 2)]);
        await _node.RestartAsync(killed: true);
        var expected = Enumerable.Range(0, Transactions * RecordsEach).Where(IsCommitted).Select(Value).ToList();
        await Wait.UntilAsync(() => ReadAll().Count >= expected.Count);
        Assert.Equal(expected, ReadAll().Select(record => record.Value));

        static bool IsCommitted(int number) => number / RecordsEach % 3 != 0;
    }

    [Fact]
    public async Task Retention_deletes_the_old_records_and_the_journal_keeps_the_new_ones()
    {
        const int Count = 200_000;
        await CreateAsync(("flush.policy", "group"));
        using (var producer = Producer(new() { EnableIdempotence = true, QueueBufferingMaxMessages = Count }))
        {
            for (var number = 0; number < Keys; number++)
                Send(producer, "old", Value(number));
            producer.Flush(Wait.DefaultTimeout);
            for (var number = 0; number < Count; number++)
                producer.Produce(Topic, new() { Key = "new", Value = Value(number) });
            producer.Flush(Wait.DefaultTimeout);
        }

        await Wait.UntilAsync(() => ReadAll()[0].Key == "new");
        await _node.RestartAsync(killed: true);
        Assert.Equal(Enumerable.Range(0, Count).Select(Value), ReadAll().Select(record => record.Value));
    }

    private static string Value(int number) => $"{number}".PadRight(100, '.');

    /// <summary>With a timestamp that is older than the default of segment.ms and retention.ms.</summary>
    private static void Send(IProducer<string, string> producer, string key, string value) =>
        producer.Produce(
            Topic,
            new()
            {
                Key = key,
                Value = value,
                Timestamp = new Timestamp(DateTimeOffset.UtcNow.AddDays(-8)),
            }
        );

    private IProducer<string, string> Producer(ProducerConfig config)
    {
        config.BootstrapServers = _node.Bootstrap;
        return new ProducerBuilder<string, string>(config).SetLogHandler((_, _) => { }).Build();
    }

    private async Task CreateAsync(params (string Key, string Value)[] settings)
    {
        using var admin = StockClient.Admin(_node.Bootstrap);
        var configs = settings.ToDictionary(setting => setting.Key, setting => setting.Value);
        await admin.CreateTopicsAsync([
            new TopicSpecification
            {
                Name = Topic,
                NumPartitions = 1,
                ReplicationFactor = 1,
                Configs = configs,
            },
        ]);
    }

    /// <summary>What a read_committed consumer gets.</summary>
    private List<Message<string, string>> ReadAll()
    {
        var config = new ConsumerConfig
        {
            BootstrapServers = _node.Bootstrap,
            GroupId = "none",
            EnableAutoCommit = false,
            EnablePartitionEof = true,
            CheckCrcs = true,
            AutoOffsetReset = AutoOffsetReset.Earliest,
        };
        using var consumer = new ConsumerBuilder<string, string>(config).SetLogHandler((_, _) => { }).Build();
        consumer.Assign(new TopicPartitionOffset(Topic, 0, Offset.Beginning));
        var records = new List<Message<string, string>>();
        while (
            (consumer.Consume(Wait.DefaultTimeout) ?? throw new TimeoutException("the consumer stopped")) is { IsPartitionEOF: false } read
        )
            records.Add(read.Message);
        return records;
    }
}
