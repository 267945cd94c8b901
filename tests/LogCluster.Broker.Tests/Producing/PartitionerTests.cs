using System.Text;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Records;
using LogCluster.Rules;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>The setting <c>key.partitioner</c>, and its detection from the records of clients.</summary>
public sealed class PartitionerTests
{
    private const int PartitionCount = 6;
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(2);

    /// <summary>The partitions are those that librdkafka chooses among 1,000.</summary>
    [Theory]
    [InlineData("kafka", 580, 399, 545)]
    [InlineData("order-17", 961, 420, 194)]
    [InlineData("giberish123456789", 820, 71, 573)]
    public void The_hashes_match_those_of_librdkafka(string key, int murmur2, int crc32, int fnv1a) =>
        Assert.Equal(
            [murmur2, crc32, fnv1a],
            Enum.GetValues<UsualPartitioner>().Select(partitioner => UsualPartitions.Of(Encoding.UTF8.GetBytes(key), 1_000, partitioner))
        );

    [Theory]
    [InlineData(UsualPartitioner.Murmur2)]
    [InlineData(UsualPartitioner.Crc32)]
    [InlineData(UsualPartitioner.Fnv1a)]
    public void Exchanges_and_queues_follow_the_detected_partitioner_after_a_crash(UsualPartitioner partitioner)
    {
        using var broker = AmqpNodes.One();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("orders", PartitionCount);
            await connection.CreateTopicAsync("events", 1, ("exchange.type", "fanout"), ("exchange.bindings", "orders"));
            await SendAsync(connection, Keys(20), partitioner);
            await broker.Delay(Moment);
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            using var connection = await broker.ConnectAsync();
            await channel.BindAsync(await channel.DeclareAsync("reader", new() { ["x-topic"] = "orders" }), "amq.fanout");
            foreach (var key in Keys(20))
            {
                await connection.ProduceAsync("events", Batches.Keyed(Batches.FirstTimestampMs, key, "routed"));
                await channel.PublishAsync("amq.fanout", key, "published");
            }

            await broker.Delay(Moment);
            var logs = broker.Node.Replicas!.Partitions.All.Where(partition => partition.TopicPartition.Topic == "orders");
            Assert.All(logs, log =>
                Assert.Equal(3 * Keys(20).Count(key => PartitionOf(key, partitioner) == log.TopicPartition.Partition), log.Log.LogEndOffset)
            );
        });
    }

    [Fact]
    public void The_first_partitioner_is_final_and_health_reports_another_one()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async connection =>
        {
            using var admin = cluster.OpenAdmin(1);
            var orders = ResourceName.Topic("orders");
            await connection.CreateTopicAsync(orders.Name, PartitionCount);
            await SendAsync(connection, Keys(20), UsualPartitioner.Crc32);
            await cluster.Delay(Moment);
            Assert.Empty(await FindMixedAsync());

            await SendAsync(connection, Keys(40), UsualPartitioner.Murmur2);
            await cluster.Delay(Moment);
            Assert.Equal("crc32", await admin.Configs.ReadAsync(orders, TopicPartitioners.SettingKey));
            Assert.True(Assert.Single(await FindMixedAsync()) is { Topic: "orders", Used: "murmur2", Expected: "crc32" });

            await Assert.ThrowsAsync<AdminException>(() => SetAsync(TopicPartitioners.DetectedKey));
            await SetAsync(TopicPartitioners.SettingKey);
            await cluster.Delay(Moment);
            Assert.Equal(UsualPartitioner.Murmur2, cluster.Image.PartitionerOf(orders.Name));
            Assert.Empty(await FindMixedAsync());

            Task SetAsync(string key) =>
                admin.Configs.ApplyAsync(orders, [new(key, ConfigChange.SetOperation, "murmur2")], validateOnly: false);

            async Task<IEnumerable<Finding.PartitionersMixed>> FindMixedAsync() =>
                (await HealthReport.RunAsync(admin, diskPercentMax: 100, CancellationToken.None))
                    .SelectMany(check => check.Warnings)
                    .OfType<Finding.PartitionersMixed>();
        });
    }

    [Fact]
    public void Explicit_partitions_decide_nothing()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("orders", 2);
            foreach (var (index, keys) in Keys(2_000).Chunk(32).Index())
            {
                using var batch = new RecordBatchBuilder();
                foreach (var key in keys)
                    batch.Append(Batches.FirstTimestampMs, Encoding.UTF8.GetBytes(key), default);
                await connection.ProduceAsync("orders", batch.Build().ToArray(), partition: index % 2);
            }

            await cluster.Delay(Moment);
            Assert.Empty(cluster.Image.ConfigsOf(ConfigResource.Topic("orders")));
        });
    }

    [Fact]
    public void Nothing_is_stored_before_the_upgrade_is_finalized()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Stop(1);
        StoppedMetadataLog.Append(cluster.Machine(1), MetadataLogs.OwnLevel(3));
        cluster.Start(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("orders", PartitionCount);
            await SendAsync(connection, Keys(20), UsualPartitioner.Crc32);
            await cluster.Delay(Moment);
            Assert.Empty(cluster.Image.ConfigsOf(ConfigResource.Topic("orders")));
            var creation = Requests.CreateTopic("other", 2, (TopicPartitioners.SettingKey, "crc32"));
            Assert.Contains("finalize", (await connection.CallAsync(creation, Requests.CreateTopicsVersion)).Topics[0].ErrorMessage);
        });
    }

    [Theory]
    [InlineData("key.partitioner", "crc32")]
    [InlineData("key.partitioner.detected", null)]
    public void Kafka_reads_the_setting_as_a_NoOpRecord(string key, string? value)
    {
        var stored = MetadataRecordCodec.Write(ConfigResource.Topic("orders").ToRecord(key, value));
        Assert.IsType<NoOpRecord>(MetadataRecordFrame.Read(stored, out _, out _));
        var read = Assert.IsType<ConfigRecord>(MetadataRecordCodec.Read(stored));
        Assert.Equal(("orders", key, value), (read.ResourceName, read.Name, read.Value));
    }

    private static IEnumerable<string> Keys(int count) => Enumerable.Range(0, count).Select(number => $"order-{number}");

    private static int PartitionOf(string key, UsualPartitioner partitioner) =>
        UsualPartitions.Of(Encoding.UTF8.GetBytes(key), PartitionCount, partitioner);

    private static async Task SendAsync(TestConnection connection, IEnumerable<string> keys, UsualPartitioner partitioner)
    {
        foreach (var key in keys)
            await connection.ProduceAsync(
                "orders",
                Batches.Keyed(Batches.FirstTimestampMs, key, "placed"),
                partition: PartitionOf(key, partitioner)
            );
    }
}
