using System.Diagnostics;
using System.Text.Json;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Monitoring;

/// <summary>
/// Broken groups of librdkafka beside healthy ones that look broken, under a real Prometheus. Each reads the topic of its own name, in
/// which partition 0 gets 20 records per second. Seconds stand for minutes.
/// </summary>
public sealed class GroupIncidentTests
{
    public const string AlertPrefix = "LogClusterConsumer";

    private static readonly (string Group, string Status, string? Alert)[] Expected =
    [
        ("aborted", "Healthy", null),
        ("ahead", "BeyondEnd", "LosingRecords"),
        ("blocked", "OpenTransaction", "BehindTransaction"),
        ("crashing", "Crashing", "Crashing"),
        ("crowded", "IdleMembers", null),
        ("expiring", "Expiring", "LosingRecords"),
        ("gone", "NoMembers", "Missing"),
        ("hung", "Stuck", "Stuck"),
        ("looping", "Rebalancing", "Rebalancing"),
        ("lost", "LostRecords", "LosingRecords"),
        ("nightly", "Waiting", null),
        ("orders-retry-600000", "Waiting", null),
        ("partly", "Stuck", "Stuck"),
        ("recovering", "CatchingUp", "FarBehind"),
        ("sink", "Healthy", null),
        ("skewed", "Skewed", "TooSlow"),
        ("slow", "TooSlow", "TooSlow"),
    ];

    private string _bootstrap = "";
    private volatile bool _isOver;

    [Fact]
    public async Task Each_incident_raises_its_alert_and_no_other()
    {
        int[] ports = [Ports.Free(), Ports.Free(), Ports.Free()];
        await using var cluster = await BrokerCluster.StartAsync(
            3,
            id => [$"logcluster.http.listener=127.0.0.1:{ports[id - 1]}"],
            "logcluster.diagnosis.window.ms=10000",
            "offsets.topic.num.partitions=3",
            "transaction.state.log.num.partitions=1"
        );
        _bootstrap = cluster.Bootstrap;
        using var transactions = new ProducerBuilder<Null, string>(
            new ProducerConfig
            {
                BootstrapServers = _bootstrap,
                TransactionalId = "importer",
                TransactionTimeoutMs = 900_000,
            }
        ).Build();
        await PrepareAsync(transactions);
        var rules = (await File.ReadAllTextAsync(Path.Combine(Repository.Root, "helm/logcluster/files/alerts.yaml")))
            .Replace("for: 3m", "for: 10s")
            .Replace("for: 15m", "for: 10s");
        await using var prometheus = await PrometheusProcess.StartAsync(ports, rules);
        List<Task> running = [Repeat(Produce), .. StartGroups()];
        try
        {
            const string Firing = $"last_over_time(ALERTS{{alertstate=\"firing\",alertname=~\"{AlertPrefix}.*\"}}[10m])";
            var alerted = Expected.Where(one => one.Alert is not null).ToList();
            await UntilAsync(Expected.Select(one => $"{one.Group} {one.Status}"), async () =>
                (await RowsAsync("groups diagnose")).Select(row => $"{row.GetProperty("group")} {row.GetProperty("verdict")}")
            );
            await UntilAsync(alerted.Select(one => $"{one.Group} {AlertPrefix}{one.Alert}"), async () =>
                (await prometheus.QueryAsync(Firing))
                    .Select(alert => alert.GetProperty("metric"))
                    .Select(labels => $"{labels.GetProperty("group")} {labels.GetProperty("alertname")}")
            );
            await UntilAsync(alerted.Select(one => one.Group).Except(["recovering"]), async () =>
                (await RowsAsync("health --disk-full 100 --wait 60s"))
                    .SelectMany(row => row.GetProperty("warnings").EnumerateArray())
                    .Select(warning => $"{warning}".Split(' ')[0])
            );
            var told = await LogctlAsync("groups diagnose");
            foreach (
                var part in new[]
                {
                    "crashes at offset 5 of crashing-0",
                    "stuck at offset 5 of partly-0 since",
                    "client flapper at ",
                    "transaction of importer",
                    "the key hot has 100 %",
                }
            )
                Assert.Contains(part, told, StringComparison.Ordinal);
        }
        finally
        {
            _isOver = true;
            await Task.WhenAll(running);
        }
    }

    private static Task UntilAsync(IEnumerable<string> expected, Func<Task<IEnumerable<string>>> look)
    {
        HashSet<string> seen = [];
        return Wait.UntilAsync(
            async () =>
            {
                seen = [.. await look()];
                return seen.SetEquals(expected);
            },
            () => $"missing: {string.Join(", ", expected.Except(seen))}; unexpected: {string.Join(", ", seen.Except(expected))}",
            Wait.LongTimeout
        );
    }

    private async Task PrepareAsync(IProducer<Null, string> transactions)
    {
        using var producer = StockClient.Producer(_bootstrap);
        using var admin = StockClient.Admin(_bootstrap);
        await admin.CreateTopicsAsync(
            Expected.Select(one => new TopicSpecification
            {
                Name = one.Group,
                NumPartitions = one.Group is "partly" or "skewed" or "looping" ? 2 : 1,
            })
        );
        foreach (var (topic, count, ageHours) in new[] { ("recovering", 50_000, 2), ("expiring", 10, 160), ("lost", 10, 0) })
        {
            for (var i = 0; i < count; i++)
                producer.Produce(topic, new() { Value = "old", Timestamp = new(DateTime.UtcNow.AddHours(-ageHours)) });
        }

        Assert.Equal(0, producer.Flush(Wait.DefaultTimeout));
        transactions.InitTransactions(Wait.DefaultTimeout);
        transactions.BeginTransaction();
        await transactions.ProduceAsync("aborted", new() { Value = "never" });
        transactions.AbortTransaction(Wait.DefaultTimeout);
        transactions.BeginTransaction();
        await transactions.ProduceAsync("blocked", new() { Value = "open" });
        foreach (var (group, _, _) in Expected)
            await LogctlAsync($"offsets commit {group} --offset {group}:0=0 --execute");
        await admin.AlterConsumerGroupOffsetsAsync([new("ahead", [new("ahead", 0, 1_000_000)])]);
        await LogctlAsync("topics trim lost --to 5 --execute");
        await LogctlAsync("config alter group/nightly --set consumption.expected.delay.ms=86400000");
    }

    private IEnumerable<Task> StartGroups()
    {
        foreach (var group in new[] { "aborted", "blocked", "crowded", "crowded", "looping" })
            yield return Member(group, (consumer, read) => consumer.StoreOffset(read));
        foreach (var group in new[] { "slow", "skewed", "recovering" })
            yield return Member(group, (consumer, read) =>
            {
                RealTime.Pass(group == "recovering" ? 20 : 500);
                consumer.StoreOffset(read);
            });
        foreach (var group in new[] { "partly", "orders-retry-600000" })
            yield return Member(group, (consumer, read) =>
            {
                if (read is { Partition.Value: 0, Offset.Value: >= 5 })
                    consumer.Pause([read.TopicPartition]);
                else
                    consumer.StoreOffset(read);
            });
        yield return Member("hung", (_, _) =>
        {
            while (!_isOver)
                RealTime.Pass(100);
        });
        yield return Member("crashing", (consumer, read) =>
            consumer.StoreOffset(read.Offset < 5 ? read : throw new InvalidDataException())
        );
        yield return Member("looping", (consumer, read) => consumer.StoreOffset(read), "flapper", lifeMs: 2_000);
        yield return Member("sink", (consumer, read) => consumer.StoreOffset(read), commitMs: 5_000);
    }

    private void Produce()
    {
        using var producer = StockClient.Producer(_bootstrap);
        for (; !_isOver; RealTime.Pass(250))
        {
            foreach (
                var topic in Expected
                    .Select(one => one.Group)
                    .Except(["aborted", "recovering", "expiring"])
                    .SelectMany(topic => Enumerable.Repeat(topic, 5))
            )
                producer.Produce(
                    new Confluent.Kafka.TopicPartition(topic, 0),
                    new()
                    {
                        Key = "hot",
                        Value = "new",
                        Timestamp = new(DateTime.UtcNow.AddDays(topic == "sink" ? -2 : 0)),
                    }
                );
            producer.Produce(new Confluent.Kafka.TopicPartition("partly", 1), new() { Value = "new" });
        }
    }

    private Task Member(
        string group,
        Action<IConsumer<Ignore, Ignore>, ConsumeResult<Ignore, Ignore>> handle,
        string client = "app",
        int lifeMs = int.MaxValue,
        int commitMs = 1_000
    ) =>
        Repeat(() =>
        {
            using var consumer = new ConsumerBuilder<Ignore, Ignore>(
                new ConsumerConfig
                {
                    BootstrapServers = _bootstrap,
                    GroupId = group,
                    ClientId = client,
                    AutoOffsetReset = AutoOffsetReset.Earliest,
                    EnableAutoOffsetStore = false,
                    AutoCommitIntervalMs = commitMs,
                    HeartbeatIntervalMs = 500,
                    MaxPollIntervalMs = 900_000,
                }
            ).SetLogHandler((_, _) => { }).Build();
            consumer.Subscribe(group);
            try
            {
                for (var life = Stopwatch.StartNew(); !_isOver && life.ElapsedMilliseconds < lifeMs; )
                {
                    if (consumer.Consume(200) is { } read)
                        handle(consumer, read);
                }
            }
            catch (InvalidDataException)
            {
                // The poison message ends this run of the application.
            }

            consumer.Close();
        });

    private Task Repeat(Action run) =>
        Task.Factory.StartNew(
            () =>
            {
                for (; !_isOver; RealTime.Pass(1_500))
                    run();
            },
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );

    private Task<string> LogctlAsync(string typed) => QuorumText.Logctl(_bootstrap, typed.Split(' ')).OutputAsync();

    private async Task<IEnumerable<JsonElement>> RowsAsync(string typed) =>
        JsonElement.Parse(await LogctlAsync($"{typed} -o json")).EnumerateArray();
}
