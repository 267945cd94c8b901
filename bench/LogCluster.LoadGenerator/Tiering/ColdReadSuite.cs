using System.Diagnostics;
using System.Globalization;
using System.Net;
using Confluent.Kafka;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Tiering;

/// <summary>
/// Compares one consumer of remote segments with a plain download of the same objects, at several store latencies. A steady producer runs
/// throughout. Its p99 beside the plain download shows how much of its slowdown the shared machine causes. Prints Markdown.
/// </summary>
internal static class ColdReadSuite
{
    private const int Port = 24_896;
    private const int SegmentBytes = 256 << 20;
    private const double DefaultGigabytes = 2;

    /// <param name="args">The gigabytes.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        var sizeBytes = (long)(1e9 * (args is [var given, ..] ? double.Parse(given, CultureInfo.InvariantCulture) : DefaultGigabytes));
        await using var minio = await MinioProcess.StartAsync();
        await using var writer = new LogClusterBroker(server, Port) { Settings = SettingsOf(minio, minio.Address) };
        writer.Start();
        await FirstProduce.TimeAsync(() => { }, Port);
        await Harness.Clients.StockClient.CreateAsync(writer.Bootstrap, "tail");
        var log = await WriteAsync(writer, sizeBytes);
        var local = await MeasureAsync(writer, () => Task.Run(() => log.Read(from: 0, log.Count)));
        Console.WriteLine($"From local disk: {sizeBytes / 1e6 / local.Seconds:F0} MB/s, with a producer p99 of {local.P99Ms:F1} ms.\n");
        await OffloadAsync(writer, Executables.Logctl);
        writer.Terminate();

        Console.WriteLine(
            "| added latency | cold read, MB/s | plain download, MB/s | ratio (target 0.8) | node CPU, s/GB "
                + "| producer p99 alone, ms | beside the cold read | ratio (target 1.2) | beside the plain download |"
        );
        Console.WriteLine("|---|---|---|---|---|---|---|---|---|");
        var segments = await SegmentsInAsync(minio);
        await minio.DownloadAsync(segments);
        foreach (var latencyMs in (int[])[0, 30, 100])
        {
            using var proxy = new LatencyProxy(IPEndPoint.Parse(minio.Address), latencyMs);
            var endpoint = latencyMs == 0 ? minio.Address : $"{proxy.Address}";
            await using var node = new LogClusterBroker(server, Port)
            {
                Settings = [.. SettingsOf(minio, endpoint), $"log.dirs={writer.DataDirectory}"],
            };
            node.Start();
            await FirstProduce.TimeAsync(() => { }, Port);
            var alone = await MeasureAsync(node, () => RealTime.PassAsync(4_000));
            var plain = await MeasureAsync(node, () => minio.DownloadThroughAsync(endpoint, segments));
            var cold = await MeasureAsync(node, () => Task.Run(() => log.Read(from: 0, log.Count)));
            Console.WriteLine(
                $"| {latencyMs} ms | {sizeBytes / 1e6 / cold.Seconds:F0} | {sizeBytes / 1e6 / plain.Seconds:F0} "
                    + $"| {plain.Seconds / cold.Seconds:F2} | {cold.CpuSeconds * 1e9 / sizeBytes:F2} "
                    + $"| {alone.P99Ms:F1} | {cold.P99Ms:F1} | {cold.P99Ms / alone.P99Ms:F1} | {plain.P99Ms:F1} |"
            );
        }

        return 0;
    }

    /// <summary>Returns each round's cold read throughput relative to a plain download, without added latency or a producer.</summary>
    public static async Task<double[]> MeasureRatiosAsync(string server, string logctl, long sizeBytes, int rounds)
    {
        await using var minio = await MinioProcess.StartAsync();
        await using var node = new LogClusterBroker(server, Port) { Settings = SettingsOf(minio, minio.Address) };
        await FirstProduce.TimeAsync(node.Start, Port);
        var log = await WriteAsync(node, sizeBytes);
        await OffloadAsync(node, logctl);
        var segments = await SegmentsInAsync(minio);
        await minio.DownloadAsync(segments);
        return await Rounds.RepeatAsync(rounds, async () =>
        {
            // A restart empties the node's cache of remote segments.
            await FirstProduce.TimeAsync(node.Restart, Port);
            PageCache.Flush();
            var clock = Stopwatch.StartNew();
            await minio.DownloadAsync(segments);
            var plain = clock.Elapsed;
            log.Read(from: 0, log.Count);
            return plain / (clock.Elapsed - plain);
        });
    }

    private static async Task<NumberedLog> WriteAsync(LogClusterBroker node, long sizeBytes)
    {
        string[] settings = [$"segment.bytes={SegmentBytes}", "file.delete.delay.ms=0"];
        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, NumberedLog.Topic, settings);
        var log = new NumberedLog(node.Bootstrap, sizeBytes);
        log.Write();
        return log;
    }

    private static async Task<string[]> SegmentsInAsync(MinioProcess minio) =>
        [.. (await minio.ListAsync()).Where(key => key.EndsWith(".log", StringComparison.Ordinal))];

    private static string[] SettingsOf(MinioProcess minio, string endpoint) =>
        [
            minio.Setting.Replace(minio.Address, endpoint, StringComparison.Ordinal),
            "remote.log.manager.task.interval.ms=2000",
            "rlmm.config.remote.log.metadata.topic.num.partitions=1",
            $"rsm.config.storage.aws.access.key.id={MinioProcess.KeyId}",
            $"rsm.config.storage.aws.secret.access.key={MinioProcess.Secret}",
        ];

    private static async Task OffloadAsync(LogClusterBroker node, string logctl)
    {
        string[] tiered = ["--set", "remote.storage.enable=true", "--set", "local.retention.bytes=0"];
        await new Tool(logctl, ["-b", node.Bootstrap, "topics", "alter", NumberedLog.Topic, .. tiered]).RunAsync();
        var directory = new DirectoryInfo($"{node.DataDirectory}/{NumberedLog.Topic}-0");
        await Wait.UntilAsync(() => directory.GetFiles("*.log") is [{ Length: 0 }], timeout: Wait.LongTimeout);
    }

    private static async Task<(double Seconds, double CpuSeconds, double P99Ms)> MeasureAsync(LogClusterBroker node, Func<Task> work)
    {
        var producer = new SteadyProducer(node.Bootstrap, new(RecordsPerSecond: 1_000, Acks.All), _ => new("tail", 0));
        await RealTime.PassAsync(2_000);
        producer.Forget();
        var (cpuBefore, clock) = (node.Figures.CpuSeconds, Stopwatch.StartNew());
        await work();
        var (seconds, cpuSeconds) = (clock.Elapsed.TotalSeconds, node.Figures.CpuSeconds - cpuBefore);
        producer.Stop();
        return (seconds, cpuSeconds, producer.Latencies.At(0.99));
    }
}
