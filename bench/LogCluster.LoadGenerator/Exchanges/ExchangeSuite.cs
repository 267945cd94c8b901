using System.Diagnostics;
using System.Globalization;
using System.Text;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.LoadGenerator.Clusters;
using LogCluster.LoadGenerator.Workloads;

namespace LogCluster.LoadGenerator.Exchanges;

/// <summary>Delayed messages in one partition of an exchange, beside the timer messages of RocketMQ. Prints Markdown.</summary>
internal static class ExchangeSuite
{
    private const int Port = 24_392;
    private const int RocketPort = Port + 400;
    private const int RecordBytes = 100;
    private const int Rate = 10_000;
    private const int DelayMs = 2_000;
    private const int SteadySeconds = 15;
    private const int Burst = 1_000_000;
    private const int RocketBurst = 100_000;

    /// <summary>Enough to produce the burst before it is due.</summary>
    private const int LeadMs = 30_000;
    private const int DayMs = 86_400_000;

    private static long NowMs => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    /// <param name="args">The number of pending messages; or "burst" and a number of partitions, for that measure alone.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        Console.WriteLine("| broker | load | result | load average |\n|---|---|---|---|");
        if (args is ["burst", .. var rest])
        {
            await using var alone = new NodeCluster(server, Port, 1);
            await alone.CreateAsync(["steady"], 1);
            await MeasureBurstAsync(alone, rest is [var partitions] ? int.Parse(partitions, CultureInfo.InvariantCulture) : 1);
            return 0;
        }

        await using (var node = new NodeCluster(server, Port, 1))
        {
            await MeasureSteadyAsync(node);
            await MeasureBurstAsync(node, partitions: 1);
        }

        await MeasurePendingAsync(server, args is [var count] ? int.Parse(count, CultureInfo.InvariantCulture) : 20_000_000);
        if (JavaBroker.RocketMqClassPath is not { } classPath)
            return 0;
        using var broker = await JavaBroker.StartRocketMqAsync(classPath, RocketPort);
        using var rocket = new JavaClient("RocketMq/Timers.java", classPath, $"127.0.0.1:{RocketPort}", $"{RecordBytes}");
        foreach (var name in new[] { "RocketMQ, warm-up", "RocketMQ" })
            Say(name, $"{Rate:N0} a second", await rocket.AskAsync($"{Rate * SteadySeconds} {Rate} {DelayMs}"));
        Say("RocketMQ", $"{RocketBurst:N0} due at once", await rocket.AskAsync($"{RocketBurst} 0 {LeadMs}"));
        return 0;
    }

    /// <summary>The lateness includes the ways from the producer and to the consumer.</summary>
    private static async Task MeasureSteadyAsync(MeasuredCluster node)
    {
        var exchange = await CreateAsync(node, "steady", DelayMs);
        var consumer = new TailConsumer(node.Bootstrap, "steady", ["steady"]);
        var producer = new SteadyProducer(node.Bootstrap, new(Rate, Acks.All) { RecordBytes = RecordBytes, LingerMs = 1 }, _ =>
            new(exchange, 0)
        );
        await Task.Delay(3 * DelayMs);
        consumer.Forget();
        await Task.Delay(TimeSpan.FromSeconds(SteadySeconds));
        consumer.Stop();
        producer.Stop();
        Say(
            node.Name,
            $"{Rate:N0} a second",
            $"late by {consumer.Latencies.At(0.5) - DelayMs:F0} ms (median), {consumer.Latencies.At(0.99) - DelayMs:F0} ms (99 %)"
        );
    }

    private static async Task MeasureBurstAsync(MeasuredCluster node, int partitions)
    {
        var (exchange, dueMs) = (await CreateAsync(node, "burst", partitions: partitions), NowMs + LeadMs);
        for (var index = 0; index < partitions; index++)
            Fill(node, exchange, (Burst + index) / partitions, RecordBytes, () => dueMs, index);
        await PassAsync(node, "burst");
        var other = new SteadyProducer(node.Bootstrap, new(200, Acks.All), _ => new("steady", 0));
        await Task.Delay(DelayMs);
        other.Forget();
        if (NowMs > dueMs)
            throw new TimeoutException("The burst was due before the exchange had read it. Is the machine busy?");
        await Task.Delay(TimeSpan.FromMilliseconds(dueMs - NowMs));
        var (quietMs, before) = (other.Latencies.At(0.99), node.CpuSeconds);
        other.Forget();
        await UntilAsync(node, "burst", Burst + 1);
        Say(
            node.Name,
            $"{Burst:N0} due at once",
            $"{Burst * 1e3 / (NowMs - dueMs):N0} a second, {(node.CpuSeconds - before) * 1e6 / Burst:F1} µs of CPU each; "
                + $"99 % of another topic's writes take {other.Latencies.At(0.99):F1} ms instead of {quietMs:F1}"
        );
        other.Stop();
    }

    private static async Task MeasurePendingAsync(string server, int count)
    {
        await using var cluster = new NodeCluster(server, Port, 3);
        var exchange = await CreateAsync(cluster, "pending");
        Fill(cluster, exchange, count, recordBytes: 10, () => NowMs + Random.Shared.Next(DayMs, 10 * DayMs));
        await PassAsync(cluster, "pending");
        var leader = ClusterSuite.LeaderOf(cluster, exchange);
        var (figures, clock) = (cluster.FiguresOf(leader), Stopwatch.StartNew());
        cluster.Kill(leader);
        await PassAsync(cluster, "pending", earlier: 1);
        Say(
            cluster.Name,
            $"{count:N0} pending",
            $"{figures.ResidentMegabytes:F0} MB resident, {figures.PeakMegabytes:F0} at the peak, "
                + $"{figures.CpuSeconds * 1e6 / count:F1} µs of CPU each; "
                + $"the next delivery {clock.Elapsed.TotalSeconds:F1} s after kill -9"
        );
    }

    private static string ExchangeOf(string target) => $"{target}.delayed";

    private static async Task<string> CreateAsync(MeasuredCluster cluster, string target, int delayMs = 0, int partitions = 1)
    {
        await cluster.CreateAsync([target], 1);
        await cluster.CreateAsync(
            [ExchangeOf(target)],
            partitions,
            new(StringComparer.Ordinal)
            {
                ["exchange.type"] = "fanout",
                ["exchange.bindings"] = target,
                ["exchange.delay.ms"] = $"{delayMs}",
            }
        );
        return ExchangeOf(target);
    }

    private static void Fill(MeasuredCluster cluster, string exchange, int count, int recordBytes, Func<long> dueMs, int partition = 0) =>
        StockClient.Produce(cluster.Bootstrap, exchange, Payload.Of(recordBytes), count, "none", partitionIndex: partition, headers: () =>
            [new Header(Rules.QueueHeaders.DeliverAt, Encoding.ASCII.GetBytes($"{dueMs()}"))]
        );

    /// <summary>Sends one message without a delay. When it arrives, the exchange has read all before it.</summary>
    private static Task PassAsync(MeasuredCluster cluster, string target, int earlier = 0)
    {
        Fill(cluster, ExchangeOf(target), 1, RecordBytes, () => 0);
        return UntilAsync(cluster, target, earlier + 1);
    }

    private static async Task UntilAsync(MeasuredCluster cluster, string target, long endOffset)
    {
        await cluster.UntilLedAsync([target], 1);
        using var admin = cluster.Admin();
        TopicPartitionOffsetSpec[] end = [new() { TopicPartition = new(target, 0), OffsetSpec = OffsetSpec.Latest() }];
        while ((await admin.ListOffsetsAsync(end)).ResultInfos[0].TopicPartitionOffsetError.Offset < endOffset)
            await Task.Delay(20);
    }

    private static void Say(string broker, string load, string result) =>
        Console.WriteLine($"| {broker} | {load} | {result} | {File.ReadAllText("/proc/loadavg").Split(' ')[0]} |");
}
