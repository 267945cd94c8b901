using System.Text;
using System.Text.Json;
using Confluent.Kafka;
using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>
/// Each tool that reads sees what a plain consumer sees, on topics whose offsets are not their records, and whose values are escaped or
/// binary.
/// </summary>
public sealed class AwkwardTopicTests
{
    private const string Name = "Müller & O'Brien 😀";

    [Theory]
    [InlineData("compacted", "compaction")]
    [InlineData("transactional", "")]
    [InlineData("trimmed", "DeleteRecords")]
    public async Task Tools_agree_with_a_plain_consumer(string topic, string reason)
    {
        await using var node = await BrokerProcess.StartAsync(
            "log.cleaner.backoff.ms=100",
            "offsets.topic.num.partitions=1",
            "transaction.state.log.num.partitions=1"
        );
        var logctl = new Logctl(node.Bootstrap);
        await FillAsync(node.Bootstrap, logctl, topic);
        var (all, committed) = (
            Consume(node.Bootstrap, topic, IsolationLevel.ReadUncommitted),
            Consume(node.Bootstrap, topic, IsolationLevel.ReadCommitted)
        );
        var named = all.FindAll(record => record.Message.Value[0] == '{');
        Assert.InRange(all.Count, 50, all[^1].Offset.Value - 20);

        await AgreeAsync(all, $"consume {topic}");
        await AgreeAsync(all[^10..], $"consume {topic} --from -10");
        await AgreeAsync(committed[^10..], $"consume {topic} --from -10 --committed");
        await AgreeAsync(committed[^10..], $"consume {topic} --from -10 --committed --group last");
        await AgreeAsync(all[..^10], $"consume {topic} --to -10");
        await AgreeAsync(named, $"search {topic} --text 'Müller & O'");
        await AgreeAsync(named, $"search {topic} --text 😀 --json items[1].price=1.5 --json $.items[*].price=7 --json items.1.price=15e-1");
        await AgreeAsync([], $"search {topic} --json items[0].price=1.5");
        await AgreeAsync([.. all.Except(named)], $"search {topic} --text binary");
        (await logctl.RunAsync($"search {topic} --json items..price=7")).Failed(2, "use a path such as");
        await logctl.LinesAsync($"offsets reset g --topic {topic} --to -10 --execute");
        await AgreeAsync([.. committed.Where(record => record.Offset >= all[^10].Offset)], "offsets peek g --count 100");
        Assert.NotEmpty(await logctl.LinesAsync($"trace {topic}:0:{all[0].Offset}"));
        Assert.Equal(10, (await logctl.ColumnsAsync($"topics analyze {topic} --by key", "key")).Length);
        await Wait.ForAsync(
            () => logctl.ColumnsAsync($"topics describe {topic}", "removedBecause"),
            shown => reason is "" ? shown is [""] : shown[0].Contains(reason, StringComparison.Ordinal)
        );

        using var console = await ServedConsole.StartAsync(logctl);
        Assert.Equal(OffsetsOf(all[^48..]), await PageAsync(new { }));
        Assert.Equal(OffsetsOf(all[^48..]), await PageAsync(new { from = "earliest", staysAtEnd = true }));
        Assert.Equal(OffsetsOf(named).Take(48), await PageAsync(new { from = "earliest", text = Name }));
        Assert.Equal(
            OffsetsOf(named).Take(48),
            await PageAsync(
                new
                {
                    from = "earliest",
                    text = $"name={Name}",
                    @in = "field",
                }
            )
        );
        var binary = all.Except(named).First();
        Assert.Equal(
            binary.Message.Value,
            (await console.GetAsync($"topics/{topic}/records/0/{binary.Offset}")).GetProperty("value").GetBytesFromBase64()
        );

        async Task AgreeAsync(List<ConsumeResult<string, byte[]>> expected, string command) =>
            Assert.Equal(OffsetsOf(expected), await logctl.ColumnsAsync(command, "offset"));

        // A page ends after a second, which a busy machine may need for its first record.
        Task<string[]> PageAsync(object query) =>
            Wait.ForAsync(
                async () =>
                    JsonElement
                        .Parse(await console.CallAsync(HttpMethod.Post, $"topics/{topic}/search", query))
                        .GetProperty("data")
                        .GetProperty("records")
                        .EnumerateArray()
                        .Select(record => $"{record.GetProperty("offset")}")
                        .ToArray(),
                offsets => offsets.Length > 1
            );
    }

    [Fact]
    public async Task A_search_reads_deep_documents_and_refuses_a_double_equals_sign()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create deep");
        await logctl.LinesAsync("produce deep", $$"""{"id":{{new string('[', 999)}}7{{new string(']', 999)}}}""");
        Assert.Equal(["0"], await logctl.ColumnsAsync("search deep --json id=7", "offset"));
        (await logctl.RunAsync("search deep --json id==7")).Failed(2, "one =");
    }

    [Fact]
    public async Task Retention_says_which_records_it_has_deleted_and_why()
    {
        var httpPort = Ports.Free();
        await using var node = await BrokerProcess.StartAsync(
            "log.initial.task.delay.ms=0",
            "log.retention.check.interval.ms=100",
            $"logcluster.http.listener=127.0.0.1:{httpPort}"
        );
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("topics create old --config retention.ms=1");
        await logctl.LinesAsync("produce old", "a");
        await logctl.LinesAsync("topics create large --config retention.bytes=0");
        await logctl.LinesAsync("produce large", "a");

        await logctl.UntilAsync(
            "0-0 the log was larger than retention.bytes; 0-0 their timestamps were older than retention.ms",
            "topics describe large old",
            "removedOffsets",
            "removedBecause"
        );
        await Wait.UntilAsync(() =>
            node.Lines.Any(line => line.Contains("old-0 from offset 0 to 0: their timestamps", StringComparison.Ordinal))
        );
        using var http = new HttpClient();
        var metrics = await http.GetStringAsync(new Uri($"http://127.0.0.1:{httpPort}/metrics"));
        Assert.Matches("logcluster_log_removals_total{.*cause=\"time\".*} 1", metrics);
    }

    private static string[] OffsetsOf(List<ConsumeResult<string, byte[]>> records) => [.. records.Select(record => $"{record.Offset}")];

    private static async Task FillAsync(string bootstrap, Logctl logctl, string topic)
    {
        var isTransactional = topic == "transactional";
        await logctl.LinesAsync(
            $"topics create {topic}"
                + (
                    topic == "compacted"
                        ? " --config cleanup.policy=compact --config segment.ms=60000 --config min.cleanable.dirty.ratio=0"
                        : ""
                )
        );
        using var producer = new ProducerBuilder<string, byte[]>(
            new ProducerConfig { BootstrapServers = bootstrap, TransactionalId = isTransactional ? "writer" : null }
        ).Build();
        if (isTransactional)
            producer.InitTransactions(Wait.DefaultTimeout);
        var json = JsonSerializer.SerializeToUtf8Bytes(new { name = Name, items = new[] { new { price = 7m }, new { price = 1.50m } } });
        for (var batch = 0; batch < 30; batch++)
        {
            if (isTransactional)
                producer.BeginTransaction();
            await Task.WhenAll(
                SendAsync($"a{batch}", json),
                SendAsync($"b{batch}", [0xff, 0, (byte)'\\', .. Encoding.ASCII.GetBytes("binary")]),
                SendAsync($"c{batch}", json)
            );
            if (isTransactional && batch % 2 == 0)
                producer.AbortTransaction(Wait.DefaultTimeout);
            else if (isTransactional)
                producer.CommitTransaction(Wait.DefaultTimeout);
        }

        if (topic == "trimmed")
            await logctl.LinesAsync("topics trim trimmed --to 31 --execute");
        if (topic == "compacted")
        {
            await Task.WhenAll(Enumerable.Range(0, 30_000).Select(_ => SendAsync("hot", json)));
            // A later timestamp rolls the segment.
            await producer.ProduceAsync(
                topic,
                new()
                {
                    Key = "last",
                    Value = json,
                    Timestamp = new(DateTime.UtcNow.AddMinutes(5)),
                }
            );
        }

        var expectedCount = topic switch
        {
            "compacted" => 92,
            "trimmed" => 59,
            _ => 45,
        };
        await Wait.UntilAsync(() => Consume(bootstrap, topic, IsolationLevel.ReadCommitted).Count == expectedCount);

        Task SendAsync(string key, byte[] value) => producer.ProduceAsync(topic, new() { Key = key, Value = value });
    }

    private static List<ConsumeResult<string, byte[]>> Consume(string bootstrap, string topic, IsolationLevel isolation)
    {
        using var consumer = new ConsumerBuilder<string, byte[]>(
            new ConsumerConfig
            {
                BootstrapServers = bootstrap,
                GroupId = "plain",
                EnableAutoCommit = false,
                EnablePartitionEof = true,
                FetchWaitMaxMs = 10,
                IsolationLevel = isolation,
            }
        ).Build();
        consumer.Assign(new TopicPartitionOffset(topic, 0, Offset.Beginning));
        var records = new List<ConsumeResult<string, byte[]>>();
        while (consumer.Consume(Wait.DefaultTimeout) is { IsPartitionEOF: false } record)
            records.Add(record);
        return records;
    }
}
