using System.Diagnostics;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.WithKafka;

/// <summary>
/// MirrorMaker 2 copies a topic in each direction between a node and Kafka 4.4. If a target refuses a key, the copy loses its settings.
/// An exchange becomes a plain topic.
/// </summary>
[Trait("Category", "Long")]
public sealed class MirrorMakerTests : IDisposable
{
    private const int Records = 20;

    /// <summary>Far older than the default retention.</summary>
    private static readonly DateTime WrittenAt = new(2020, 1, 1, 0, 0, 0, DateTimeKind.Utc);

    private static readonly Dictionary<string, string> Settings = new() { ["retention.ms"] = "-1", ["max.message.bytes"] = "2000000" };

    private readonly string _directory = Directory.CreateTempSubdirectory("logcluster-mirror-").FullName;

    private static string Script(string name) => Path.Combine(KafkaTools.Scripts, name);

    [MirrorMakerTheory]
    [InlineData("target")]
    [InlineData("source")]
    public async Task Settings_and_records_arrive_in_both_directions(string defaultsFrom)
    {
        await using var own = await BrokerProcess.StartAsync();
        var port = Ports.Free();
        var kafka = $"127.0.0.1:{port}";
        try
        {
            await new Tool("env", $"PORT={port}", "KAFKA_HEAP_OPTS=-Xmx384m", Script("cluster"), "start", _directory, "1").RunAsync();
            // Each side also has a key that only it knows.
            await FillAsync(own.Bootstrap, new(Settings) { ["flush.policy"] = "group" });
            await FillAsync(kafka, new(Settings) { ["remote.copy.lag.ms"] = "5" });
            await FillAsync(own.Bootstrap, new(Settings) { ["exchange.type"] = "fanout", ["exchange.delay.ms"] = "3600000" }, "x");
            using var mirror = await StartMirrorAsync(own.Bootstrap, kafka, defaultsFrom);
            try
            {
                await AssertCopiedAsync(own.Bootstrap, kafka, "own.t");
                await AssertCopiedAsync(kafka, own.Bootstrap, "kafka.t");
                await AssertCopiedAsync(own.Bootstrap, kafka, "own.x");
            }
            finally
            {
                mirror.Kill(entireProcessTree: true);
                await mirror.WaitForExitAsync();
            }
        }
        finally
        {
            await new Tool(Script("cluster"), "kill", _directory).RunAsync();
        }
    }

    private static async Task FillAsync(string bootstrap, Dictionary<string, string> settings, string topic = "t")
    {
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync([
            new TopicSpecification
            {
                Name = topic,
                NumPartitions = 1,
                ReplicationFactor = 1,
                Configs = settings,
            },
        ]);
        using var producer = StockClient.Producer(bootstrap);
        for (var i = 0; i < Records; i++)
            await producer.ProduceAsync(
                topic,
                new()
                {
                    Key = $"{i}",
                    Value = $"{i} from {bootstrap}",
                    Timestamp = new Timestamp(WrittenAt.AddDays(i)),
                }
            );
    }

    private async Task<Process> StartMirrorAsync(string own, string kafka, string defaultsFrom)
    {
        var properties = Path.Combine(_directory, "mirror.properties");
        string[] internalTopics =
        [
            "checkpoints.topic",
            "heartbeats.topic",
            "offset-syncs.topic",
            "offset.storage",
            "status.storage",
            "config.storage",
        ];
        await File.WriteAllLinesAsync(
            properties,
            [
                "clusters=own,kafka",
                $"own.bootstrap.servers={own}",
                $"kafka.bootstrap.servers={kafka}",
                "own->kafka.enabled=true",
                "kafka->own.enabled=true",
                "topics=t,x",
                "replication.factor=1",
                $"use.defaults.from={defaultsFrom}",
                .. internalTopics.Select(topic => $"{topic}.replication.factor=1"),
            ]
        );
        var start = new ProcessStartInfo("sh", ["-c", "exec \"$0\" mirror-maker \"$1\" >\"$1.log\" 2>&1", Script("kafka"), properties]);
        start.Environment["JAVA_TOOL_OPTIONS"] = KafkaTools.QuickStart;
        return Process.Start(start)!;
    }

    private static async Task AssertCopiedAsync(string source, string target, string copy)
    {
        using (var admin = StockClient.Admin(target))
        {
            await Wait.UntilAsync(
                () => admin.GetMetadata(Wait.DefaultTimeout).Topics.Exists(topic => topic.Topic == copy),
                timeout: Wait.LongTimeout
            );
        }

        var name = copy.Split('.')[1];
        Assert.Equal(Read(source, name), Read(target, copy));
        var (original, copied) = (await DescribeAsync(source, name), await DescribeAsync(target, copy));
        // A node lists a key of another version only if the topic was given it.
        var expected = original.Values.Where(entry => !entry.IsReadOnly && (copied.ContainsKey(entry.Name) || !entry.IsDefault)).ToList();
        Assert.All(Settings.Keys, key => Assert.Contains(expected, entry => entry.Name == key));
        Assert.All(expected, entry => Assert.Equal((entry.Name, entry.Value), (entry.Name, copied.GetValueOrDefault(entry.Name)?.Value)));
    }

    private static List<string> Read(string bootstrap, string topic)
    {
        using var consumer = StockClient.Consumer(bootstrap, topic);
        return
        [
            .. Enumerable
                .Range(0, Records)
                .Select(_ => consumer.Consume(Wait.LongTimeout).Message)
                .Select(record =>
                    $"{Convert.ToHexString(record.Key)} {Convert.ToHexString(record.Value)} {record.Timestamp.UnixTimestampMs}"
                ),
        ];
    }

    private static async Task<Dictionary<string, ConfigEntryResult>> DescribeAsync(string bootstrap, string topic)
    {
        using var admin = StockClient.Admin(bootstrap);
        return (await admin.DescribeConfigsAsync([new ConfigResource { Type = ResourceType.Topic, Name = topic }]))[0].Entries;
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);
}

/// <summary>A test that needs Kafka with MirrorMaker 2. It is skipped without them.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class MirrorMakerTheoryAttribute : TheoryAttribute
{
    public MirrorMakerTheoryAttribute() => Skip = KafkaTools.MirrorMakerMissing;
}
