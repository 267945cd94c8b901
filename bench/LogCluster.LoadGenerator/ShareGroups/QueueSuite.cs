using System.Diagnostics;
using System.Globalization;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.ShareGroups;

/// <summary>
/// Workers drain a backlog from one node of each broker, and acknowledge each record. Then measures the memory that a backlog costs
/// LogCluster. Prints Markdown.
/// </summary>
internal static class QueueSuite
{
    private const int Port = 24_392;
    private const int RocketPort = Port + 400;
    private const int ShareBacklog = 1_000_000;
    private const int PopBacklog = 200_000;
    private const int LargeBacklog = 10_000_000;
    private const int SmallRecordBytes = 10;

    /// <summary>Drains before the measured ones. They are printed, to show whether the compilers have finished.</summary>
    private const int JvmWarmUps = 3;
    private const int WarmUpWorkers = 10;
    private static readonly int[] Workers = [1, 10, 100];

    public static async Task<int> RunAsync(SuiteOptions options)
    {
        var rabbit = RabbitNode.Executable;
        var rocket = JavaBroker.RocketMqClassPath;
        foreach (var (name, path) in new[] { ("Kafka", options.KafkaDirectory), ("RabbitMQ", rabbit), ("RocketMQ", rocket) })
        {
            if (path is null)
                Console.WriteLine($"{name} is skipped, because it was not found.\n");
        }

        Console.WriteLine("| broker | workers | records | records/s | CPU µs a record | load average |\n|---|---|---|---|---|---|");
        await MeasureShareGroupsAsync(options);
        if (rabbit is not null)
        {
            await using var node = new RabbitNode(rabbit, Port + 300);
            await MeasureAsync("RabbitMQ", 1, workers => QuorumQueue.DrainAsync(node, workers));
        }

        if (rocket is not null)
        {
            using var node = await JavaBroker.StartRocketMqAsync(rocket, RocketPort);
            string[] arguments = [$"{PopBacklog}", $"{Drain.RecordBytes}", $"{Drain.BatchRecords}", $"{Drain.LongestRunMs}"];
            using var client = new JavaClient("RocketMq/PopWorkers.java", rocket, [$"127.0.0.1:{RocketPort}", .. arguments]);
            await MeasureAsync("RocketMQ", JvmWarmUps, workers => PopAsync(node, client, workers));
        }

        await MeasureMemoryAsync(options.Server);
        return 0;
    }

    private static async Task<DrainFigures> PopAsync(JavaBroker node, JavaClient client, int workers)
    {
        await client.AskAsync($"{workers}");
        var (before, clock) = (node.CpuSeconds, Stopwatch.StartNew());
        var records = int.Parse(await client.AskAsync("go"), CultureInfo.InvariantCulture);
        return new(records, clock.Elapsed.TotalSeconds, node.CpuSeconds - before);
    }

    private static async Task MeasureShareGroupsAsync(SuiteOptions options)
    {
        await using var clusters = await ComparedClusters.StartAsync(options, Port, Port + 200, 1, ShareQueue.Settings);
        foreach (var cluster in clusters.All)
        {
            var queue = new ShareQueue(cluster);
            await queue.CreateAsync();
            queue.Fill(ShareBacklog, Drain.RecordBytes);
            await MeasureAsync(cluster.Name, cluster is KafkaCluster ? JvmWarmUps : 0, queue.DrainAsync);
        }
    }

    private static async Task MeasureAsync(string broker, int warmUps, Func<int, Task<DrainFigures>> drain)
    {
        foreach (var (index, workers) in Enumerable.Repeat(WarmUpWorkers, warmUps).Concat(Workers).Index())
        {
            var (records, seconds, cpuSeconds) = await drain(workers);
            var load = (await File.ReadAllTextAsync("/proc/loadavg")).Split(' ')[0];
            var name = index < warmUps ? $"{broker}, warm-up" : broker;
            Console.WriteLine($"| {name} | {workers} | {records:N0} | {records / seconds:N0} | {cpuSeconds * 1e6 / records:F2} | {load} |");
        }
    }

    /// <summary>Restarts the node before each state, so that the buffers of the producer's requests do not count.</summary>
    private static async Task MeasureMemoryAsync(string server)
    {
        await using var node = new NodeCluster(server, Port, 1, settings: ShareQueue.Settings);
        var queue = new ShareQueue(node);
        await queue.CreateAsync();
        Console.WriteLine(
            "\n| backlog | resident MB with a waiting worker | records drained | resident MB after that |\n|---|---|---|---|"
        );
        var backlog = 0;
        foreach (var next in new[] { 0, ShareBacklog, LargeBacklog })
        {
            queue.Fill(next - backlog, SmallRecordBytes);
            backlog = next;
            node.Terminate(1);
            node.Start(1);
            var waiting = await queue.ResidentWithWorkerAsync();
            var drained = backlog == 0 ? 0 : (await queue.DrainAsync(1)).Records;
            Console.WriteLine($"| {backlog:N0} | {waiting:F1} | {drained:N0} | {node.FiguresOf(1).ResidentMegabytes:F1} |");
        }
    }
}
