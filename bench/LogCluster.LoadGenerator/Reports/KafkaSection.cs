using LogCluster.LoadGenerator.Clusters;
using LogCluster.LoadGenerator.Workloads;

namespace LogCluster.LoadGenerator.Reports;

/// <summary>Compares with Apache Kafka: startup, latency, large batches and small requests on one node, and replication on three.</summary>
internal sealed class KafkaSection(ReportOptions options) : Section("kafka", "Kafka")
{
    private const int Port = 20_892;
    private const int KafkaPort = 23_392;
    private const int RecordBytes = 1_000;

    /// <summary>The records of a large-batch run for each second of its nominal duration.</summary>
    private const int BulkRecordsPerSecond = 250_000;

    /// <summary>In this order, so that the JVM has compiled its code before the load with the fewest requests.</summary>
    private static readonly RequestCostSuite.Load[] ReplicatedLoads =
    [
        new("48 clients, 5 in flight", Partitions: 12, Connections: 48, InFlight: 5),
        new("600 partitions", Partitions: 600, Connections: 12, InFlight: 5),
        new("16 KB batches", Partitions: 12, Connections: 12, InFlight: 5, Records: 16),
        new("3 clients", Partitions: 12, Connections: 3, InFlight: 1),
    ];

    private int _runs;

    public override string? Missing =>
        options.Suite.KafkaDirectory is null ? "Kafka was not found. Run tests/setup/fetch-kafka 4.4.0, or set KAFKA_HOME." : null;

    public override async Task<(string PeerVersion, List<Row> Rows)> MeasureAsync()
    {
        var scripts = options.Suite.KafkaDirectory!;
        List<Row> rows =
        [
            .. await MeasureStartupAsync(scripts),
            .. await MeasureNodeAsync(scripts),
            .. await MeasureReplicationAsync(scripts),
        ];
        var home = (await new Tool($"{scripts}/home").OutputAsync()).Trim();
        return (JarVersion($"{home}/libs/*", "kafka-clients") ?? "unknown", rows);
    }

    private async Task<List<Row>> MeasureNodeAsync(string scripts)
    {
        List<Row> rows = [];
        await using var own = new NodeCluster(options.Own.Server, Port, 1);
        await using var kafka = new KafkaCluster(scripts, KafkaPort, 1, "group.initial.rebalance.delay.ms=0");
        List<MeasuredCluster> all = [own, kafka];
        var comparison = new Comparison<MeasuredCluster>(options, own, kafka, ReportOptions.JvmWarmUpRounds);

        var workload = Workload.Find("1-topic-16-partitions-1kb");
        var latencies = new Comparison<MeasuredCluster>(options, own, kafka, ReportOptions.JvmWarmUpRounds) { Prefaults = false };
        rows.AddRange(
            await latencies.MeasureAsync(
                (cluster, time) => WorkloadRun.MeasureAsync(cluster, workload, ++_runs, time),
                ("50,000 records/s: median latency, ms", Target.Lower, figures => figures.EndToEnd.At(0.5)),
                ("50,000 records/s: p99 latency, ms", Target.Lower, figures => figures.EndToEnd.At(0.99))
            )
        );
        rows.AddRange(
            await comparison.MeasureAsync(
                TransferAsync,
                ("produce, MB/s", Target.Higher, figures => figures.In.MegabytesPerSecond),
                ("produce, CPU s/GB", Target.AtMost(0.3), figures => figures.In.CpuPerGigabyte),
                ("consume, MB/s", Target.AtLeast(1), figures => figures.Out.MegabytesPerSecond),
                ("consume, CPU s/GB", Target.AtMost(0.3), figures => figures.Out.CpuPerGigabyte)
            )
        );

        // Small requests use code that the JVM has not compiled yet.
        var warmUp = new RequestCostSuite.Load("warm-up", Partitions: 16, Connections: 50, InFlight: 1);
        await warmUp.CreateTopicAsync(kafka);
        await warmUp.ProduceAsync(kafka, 2 * ReportOptions.JvmWarmUpRounds * options.RoundTime);

        // The single client is last: it sends the fewest requests, so any remaining compilation would inflate its figure most.
        foreach (var load in RequestCostSuite.Loads.OrderByDescending(load => load.Connections))
        {
            await Task.WhenAll(all.Select(load.CreateTopicAsync));
            rows.AddRange(
                await comparison.MeasureAsync(
                    load.MeasureCpuAsync,
                    ($"{load.Name}: CPU µs/request", Target.AtMost(0.3), figures => figures.CpuMicroseconds)
                )
            );
        }

        return rows;
    }

    /// <summary>Produces to topics with a replica on each of three nodes. CPU time is the sum of all nodes.</summary>
    private async Task<List<Row>> MeasureReplicationAsync(string scripts)
    {
        List<Row> rows = [];
        await using var own = new NodeCluster(options.Own.Server, Port, 3);
        await using var kafka = new KafkaCluster(scripts, KafkaPort, 3);
        var comparison = new Comparison<MeasuredCluster>(options, own, kafka, ReportOptions.JvmWarmUpRounds);

        // Three JVMs compile the same code, and share the cores with the load.
        var warmUp = new RequestCostSuite.Load("warm-up", Partitions: 12, Connections: 48, InFlight: 1);
        await warmUp.CreateTopicAsync(kafka);
        await warmUp.ProduceAsync(kafka, 6 * ReportOptions.JvmWarmUpRounds * options.RoundTime);
        foreach (var load in ReplicatedLoads)
        {
            await Task.WhenAll(load.CreateTopicAsync(own), load.CreateTopicAsync(kafka));
            await WarmUpUntilSteadyAsync(load, kafka);
            rows.AddRange(
                await comparison.MeasureAsync(
                    load.MeasureCpuAsync,
                    ($"three nodes, {load.Name}: requests/s", Target.AtLeast(2), figures => figures.RequestsPerSecond),
                    ($"three nodes, {load.Name}: CPU µs/request", Target.AtMost(0.5), figures => figures.CpuMicroseconds)
                )
            );
        }

        return rows;
    }

    /// <summary>Runs a load until five rounds in a row have lowered its CPU time per request by less than 5 %.</summary>
    private async Task WarmUpUntilSteadyAsync(RequestCostSuite.Load load, KafkaCluster kafka)
    {
        const int SteadyRounds = 5;
        List<double> costs = [];
        while (costs.Count <= SteadyRounds || costs[^SteadyRounds..].Min() < 0.95 * costs[..^SteadyRounds].Min())
            costs.Add((await load.MeasureCpuAsync(kafka, options.RoundTime)).CpuMicroseconds);
    }

    /// <summary>Each broker is measured once, because formatting and starting Kafka takes longer than most workloads.</summary>
    private async Task<List<Row>> MeasureStartupAsync(string scripts)
    {
        // The first measurement would include the compilation of the client.
        await using (var warmUp = new LogClusterBroker(options.Own.Server, Port))
            await FirstProduce.TimeAsync(warmUp.Launch, Port);
        await using var own = new LogClusterBroker(options.Own.Server, Port);
        var (ownMs, ownMegabytes) = await Suite.StartIdleAsync(own);
        await using var kafka = new KafkaBroker(scripts, KafkaPort);
        kafka.Format();
        var (kafkaMs, kafkaMegabytes) = await Suite.StartIdleAsync(kafka);
        return
        [
            new("startup to first record, ms", Target.Lower, [ownMs], [kafkaMs]),
            new("idle memory, MB", Target.Lower, [ownMegabytes], [kafkaMegabytes]),
        ];
    }

    private async Task<(Suite.Cost In, Suite.Cost Out)> TransferAsync(MeasuredCluster cluster, TimeSpan time)
    {
        var (topic, count) = ($"bulk-{++_runs}", (long)(BulkRecordsPerSecond * time.TotalSeconds));
        var (payload, gigabytes) = (Payload.Of(RecordBytes), count * RecordBytes / 1e9);
        await cluster.CreateAsync([topic], 1);
        await cluster.UntilLedAsync([topic], 1);
        PageCache.Flush();
        return (
            Suite.Timed(cluster.ProcessIdOf(1), gigabytes, () => StockClient.Produce(cluster.Bootstrap, topic, payload, count, "none")),
            Suite.Timed(cluster.ProcessIdOf(1), gigabytes, () => StockClient.Consume(cluster.Bootstrap, topic, count))
        );
    }
}
