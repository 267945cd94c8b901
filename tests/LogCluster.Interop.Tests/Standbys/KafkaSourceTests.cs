using System.Security.Cryptography;
using System.Text;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Standbys;

/// <summary>Migrates from Apache Kafka through a standby, which uses only Kafka's client APIs.</summary>
[Trait("Category", "Slow")]
public sealed class KafkaSourceTests
{
    private const string Orders = "orders";
    private const string Prices = "prices";
    private const int KeyCount = 10;
    private const int TransactionRecordCount = 500;

    [KafkaToolsFact]
    public async Task A_switchover_preserves_batches_offsets_settings_and_committed_offsets()
    {
        await using var kafka = KafkaProcess.Create(1);
        await StartAsync(kafka);
        await using var standby = await BrokerProcess.StartAsync();
        var logctl = new StandbyTool(standby.Bootstrap);
        await StockClient.CreateAsync(kafka.Bootstrap, Orders, "retention.ms=-1", "max.message.bytes=2000000");
        await WriteCompactedAsync(kafka.Bootstrap);
        WriteTransactions(kafka.Bootstrap, CompressionType.None, groupOffset: 21);
        await logctl.FollowAsync(kafka.Bootstrap);
        WriteTransactions(kafka.Bootstrap, CompressionType.Zstd, groupOffset: 25);

        var (exitCode, output) = await logctl.TryAsync("switchover --execute");
        Assert.NotEqual(0, exitCode);
        Assert.Contains("--producers-stopped", output, StringComparison.Ordinal);
        await logctl.RunAsync("switchover --producers-stopped --execute");

        foreach (var topic in new[] { Orders, Prices })
        {
            Assert.Equal(ChecksumOf(kafka.DataDirectory, topic), ChecksumOf(standby.DataDirectory, topic));
            Assert.Equal(ReadCommitted(kafka.Bootstrap, topic), ReadCommitted(standby.Bootstrap, topic));
            Assert.Superset(await SettingsOfAsync(kafka.Bootstrap, topic), await SettingsOfAsync(standby.Bootstrap, topic));
        }

        using var consumer = StockClient.Consumer(standby.Bootstrap, Prices);
        Assert.Equal(25, consumer.Committed([new(Prices, 0)], Wait.DefaultTimeout)[0].Offset.Value);
        WriteTransactions(standby.Bootstrap, CompressionType.Lz4, groupOffset: 27);
        Assert.Equal(3 * TransactionRecordCount, ReadCommitted(standby.Bootstrap, Orders).Count);

        // Without DESCRIBE on the cluster, Kafka silently omits groups from its list.
        await new Tool(Executables.Logctl, "-b", kafka.Bootstrap, "acls", "add", "ANONYMOUS", "cluster-action", "cluster").RunAsync();
        await Wait.ForAsync(
            () => logctl.TryAsync($"start {kafka.Bootstrap}"),
            preview => preview.Output.Contains("lacks DESCRIBE on the cluster", StringComparison.Ordinal)
        );
    }

    private static async Task StartAsync(KafkaProcess kafka)
    {
        await kafka.ConfigureAsync(
            "broker,controller",
            kafka.Controller,
            "default.replication.factor=1",
            "min.insync.replicas=1",
            "offsets.topic.replication.factor=1",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1",
            "transaction.state.log.num.partitions=1",
            "log.cleaner.backoff.ms=200",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true"
        );
        await kafka.FormatAsync(BrokerCluster.ClusterId, "--standalone");
        await kafka.StartAsync();
    }

    /// <summary>Writes each key three times, and waits until compaction has left a gap after the first record.</summary>
    private static async Task WriteCompactedAsync(string bootstrap)
    {
        await StockClient.CreateAsync(bootstrap, Prices, "cleanup.policy=compact", "segment.ms=3600000");
        using var producer = StockClient.Producer(bootstrap);
        var yesterday = new Timestamp(DateTime.UtcNow.AddDays(-1));
        foreach (var key in Enumerable.Range(0, 3 * KeyCount).Select(number => $"{number % KeyCount}").Prepend("first"))
            await producer.ProduceAsync(
                Prices,
                new()
                {
                    Key = key,
                    Value = key,
                    Timestamp = yesterday,
                }
            );
        // The current timestamp rolls the segment.
        await producer.ProduceAsync(Prices, new() { Key = "last", Value = "last" });
        await Wait.UntilAsync(() => ReadCommitted(bootstrap, Prices).Count == KeyCount + 2);
    }

    /// <summary>Commits a transaction of 5 MB with a group offset, and then aborts another with a higher offset.</summary>
    private static void WriteTransactions(string bootstrap, CompressionType codec, long groupOffset)
    {
        using var consumer = StockClient.Consumer(bootstrap, Prices);
        using var producer = new ProducerBuilder<Null, string>(
            new ProducerConfig(StockClient.Reaching(bootstrap)) { TransactionalId = "checkout", CompressionType = codec }
        ).Build();
        producer.InitTransactions(Wait.DefaultTimeout);
        Write(groupOffset);
        producer.CommitTransaction();
        Write(groupOffset + 1);
        producer.AbortTransaction();

        void Write(long offset)
        {
            producer.BeginTransaction();
            for (var number = 0; number < TransactionRecordCount; number++)
                producer.Produce(Orders, new() { Value = $"{offset}/{number}".PadRight(10_000) });
            producer.Flush(Wait.DefaultTimeout);
            producer.SendOffsetsToTransaction([new(Prices, 0, offset)], consumer.ConsumerGroupMetadata, Wait.DefaultTimeout);
        }
    }

    private static List<(long Offset, string Value)> ReadCommitted(string bootstrap, string topic)
    {
        using var consumer = StockClient.Consumer(bootstrap, topic, reportsEnds: true);
        var records = new List<(long, string)>();
        while (consumer.Consume(Wait.DefaultTimeout) is { IsPartitionEOF: false } read)
            records.Add((read.Offset, Encoding.UTF8.GetString(read.Message.Value).TrimEnd()));
        return records;
    }

    private static byte[] ChecksumOf(string directory, string topic)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (var segment in Directory.GetFiles(Path.Combine(directory, $"{topic}-0"), "*.log").Order(StringComparer.Ordinal))
            hash.AppendData(File.ReadAllBytes(segment));
        return hash.GetHashAndReset();
    }

    private static async Task<HashSet<(string Name, string Value)>> SettingsOfAsync(string bootstrap, string topic)
    {
        using var admin = StockClient.Admin(bootstrap);
        var entries = (await admin.DescribeConfigsAsync([new() { Type = ResourceType.Topic, Name = topic }]))[0].Entries.Values;
        return [.. entries.Where(entry => entry.Source == ConfigSource.DynamicTopicConfig).Select(entry => (entry.Name, entry.Value))];
    }
}
