using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Standbys;

/// <summary>
/// Measures a standby cluster: its copy compared with MirrorMaker 2, its cost to the source's producers, the sync point age, and the
/// promotion time. Prints Markdown.
/// </summary>
internal sealed class StandbySuite(string server, long backlogBytes, int promotedPartitionCount, TimeSpan roundDuration)
{
    private const string Topic = "copied";
    private const int SourcePort = 25_192;
    private const int TargetPort = 25_202;
    private const int PartitionCount = 8;
    private const int RecordBytes = 1_000;
    private const int RoundCount = 5;

    private static readonly SteadyLoad Load = new(RecordsPerSecond: 2_000, Acks.All);

    private readonly StandbyTool _target = new($"127.0.0.1:{TargetPort}");

    /// <param name="args">The gigabytes to copy, the partitions to promote, and the seconds of each round.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        if (KafkaTools.MirrorMakerMissing is { } missing)
        {
            await Console.Error.WriteLineAsync(missing);
            return 2;
        }

        var suite = new StandbySuite(server, (long)(1e9 * Argument(0, 3)), (int)Argument(1, 1_000), TimeSpan.FromSeconds(Argument(2, 5)));
        Console.WriteLine("| | target | measured |\n|---|---|---|");
        await suite.MeasureLatencyAsync();
        await suite.MeasurePromotionsAsync();
        await suite.CompareCopiesAsync();
        return 0;

        double Argument(int index, double fallback) =>
            index < args.Length ? double.Parse(args[index], CultureInfo.InvariantCulture) : fallback;
    }

    /// <summary>Alternates rounds with a stopped and a running standby, and compares their medians.</summary>
    private async Task MeasureLatencyAsync()
    {
        await using var source = new NodeCluster(server, SourcePort, 1);
        await using var target = new NodeCluster(server, TargetPort, 1);
        var producer = await FollowUnderLoadAsync(source, PartitionCount);
        var rounds = new List<(double AloneMs, double FollowedMs)>();
        while (rounds.Count < RoundCount)
        {
            target.Terminate(1);
            var aloneMs = await MeasureP99Async();
            target.Start(1);
            await Wait.RetryAsync(_target.SyncAsync, e => e is InvalidOperationException);
            rounds.Add((aloneMs, await MeasureP99Async()));
        }

        Stop(producer);
        var (followed, alone) = (Median(rounds.Select(round => round.FollowedMs)), Median(rounds.Select(round => round.AloneMs)));
        PrintRatio("source producer p99, with and without a standby", "at most 1.2", followed, alone, "ms");

        async Task<double> MeasureP99Async()
        {
            PageCache.Flush();
            producer.Forget();
            await RealTime.PassAsync(roundDuration);
            return producer.Latencies.At(0.99);
        }
    }

    /// <summary>Uses three nodes in each cluster. The times include all of <c>logctl</c>, up to the promotion's final comparison.</summary>
    private async Task MeasurePromotionsAsync()
    {
        await using var source = new NodeCluster(server, SourcePort, 3);
        await using var target = new NodeCluster(server, TargetPort, 3);
        var producer = await FollowUnderLoadAsync(source, promotedPartitionCount);
        var ages = new List<double>();
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < RoundCount * roundDuration; await RealTime.PassAsync(300))
        {
            var pointTime = (await _target.RunAsync("status")).Split("the writes since ")[1].Split(".\n")[0];
            ages.Add((DateTimeOffset.UtcNow - DateTimeOffset.Parse(pointTime, CultureInfo.InvariantCulture)).TotalSeconds);
        }

        Stop(producer);
        Console.WriteLine(
            $"| sync point age, {promotedPartitionCount} partitions at {Load.RecordsPerSecond} records/s | under 5 s "
                + $"| median {Median(ages):F1} s, maximum {ages.Max():F1} s |"
        );
        await TimeAsync(_target, "switchover");
        var former = new StandbyTool(source.Bootstrap);
        await former.FollowAsync(target.Bootstrap);
        foreach (var id in target.Ids)
            target.Kill(id);
        await TimeAsync(former, "failover");

        async Task TimeAsync(StandbyTool standby, string command)
        {
            var clock = Stopwatch.StartNew();
            await standby.RunAsync($"{command} --execute");
            Console.WriteLine($"| {command} of {promotedPartitionCount} partitions | under 10 s | {clock.Elapsed.TotalSeconds:F1} s |");
        }
    }

    private async Task<SteadyProducer> FollowUnderLoadAsync(NodeCluster source, int partitionCount)
    {
        await source.CreateAsync([Topic], partitionCount);
        await source.UntilLedAsync([Topic], partitionCount);
        // The target may still be starting.
        await Wait.RetryAsync(() => _target.FollowAsync(source.Bootstrap), e => e is InvalidOperationException);
        return new(source.Bootstrap, Load, number => new(Topic, (int)(number % partitionCount)));
    }

    /// <summary>Both copy the same uncompressed backlog between two single LogCluster nodes.</summary>
    private async Task CompareCopiesAsync()
    {
        using var cache = new PageCache();
        if (backlogBytes >= 1e9)
            cache.Fill();
        await using var source = new NodeCluster(server, SourcePort, 1);
        await source.CreateAsync([Topic], PartitionCount);
        var (payload, recordCount) = (Payload.Of(RecordBytes), backlogBytes / RecordBytes / PartitionCount);
        for (var index = 0; index < PartitionCount; index++)
            StockClient.Produce(source.Bootstrap, Topic, payload, recordCount, "none", partitionIndex: index);
        var (standby, mirror) = (await CopyByStandbyAsync(source), await CopyByMirrorMakerAsync(source));
        PrintRatio(
            "copy throughput, standby and MirrorMaker 2",
            "at least 2",
            standby.MegabytesPerSecond,
            mirror.MegabytesPerSecond,
            "MB/s"
        );
        PrintRatio(
            "their CPU, including both clusters",
            "at most 0.33",
            standby.CpuSecondsPerGigabyte,
            mirror.CpuSecondsPerGigabyte,
            "s/GB"
        );
    }

    private async Task<CopyFigures> CopyByStandbyAsync(NodeCluster source)
    {
        await using var target = new NodeCluster(server, TargetPort, 1);
        PageCache.Flush();
        await Wait.RetryAsync(() => _target.RunAsync($"start {source.Bootstrap} --execute"), e => e is InvalidOperationException);
        return await WatchCopyAsync(target, () => source.CpuSeconds + target.CpuSeconds);
    }

    /// <summary>MirrorMaker gets a task per core and large batches, because its defaults would limit the throughput.</summary>
    private async Task<CopyFigures> CopyByMirrorMakerAsync(NodeCluster source)
    {
        await using var target = new NodeCluster(server, TargetPort, 1);
        var properties = Path.Combine(target.Directory, "mirror.properties");
        string[] internalTopics = ["checkpoints.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"];
        await File.WriteAllLinesAsync(
            properties,
            [
                "clusters=east,west",
                $"east.bootstrap.servers={source.Bootstrap}",
                $"west.bootstrap.servers={target.Bootstrap}",
                "east->west.enabled=true",
                "east->west.producer.override.batch.size=500000",
                "emit.heartbeats.enabled=false",
                $"tasks.max={Environment.ProcessorCount}",
                $"topics={Topic}",
                "replication.factor=1",
                .. internalTopics.Select(topic => $"{topic}.replication.factor=1"),
            ]
        );
        PageCache.Flush();
        using var mirror = MeasuredProcess.Start("env", "KAFKA_HEAP_OPTS=-Xms1g -Xmx1g", KafkaTools.Script, "mirror-maker", properties);
        return await WatchCopyAsync(target, () => source.CpuSeconds + target.CpuSeconds + ProcessFigures.Of(mirror.Id).CpuSeconds);
    }

    /// <summary>Measures the second half of a copy, which excludes the JVM's startup and most of its compilation.</summary>
    private async Task<CopyFigures> WatchCopyAsync(NodeCluster target, Func<double> cpuSeconds)
    {
        var clock = Stopwatch.StartNew();
        var segments = new DirectoryInfo(Path.Combine(target.Directory, "1"));
        var (half, end) = (await ReachAsync(backlogBytes / 2), await ReachAsync(backlogBytes));
        var gigabytes = (end.Bytes - half.Bytes) / 1e9;
        return new(1e3 * gigabytes / (end.Time - half.Time).TotalSeconds, (end.CpuSeconds - half.CpuSeconds) / gigabytes);

        async Task<(long Bytes, TimeSpan Time, double CpuSeconds)> ReachAsync(long goalBytes)
        {
            for (; clock.Elapsed < Wait.LongTimeout; await RealTime.PassAsync(20))
            {
                var bytes = segments.GetDirectories($"*{Topic}-*").SelectMany(log => log.GetFiles("*.log")).Sum(file => file.Length);
                if (bytes >= goalBytes)
                    return (bytes, clock.Elapsed, cpuSeconds());
            }

            throw new TimeoutException($"The copy did not reach {goalBytes} bytes.");
        }
    }

    private static void Stop(SteadyProducer producer)
    {
        producer.Stop();
        if (producer.Failed > 0)
            throw new InvalidOperationException($"{producer.Failed} records were not acknowledged.");
    }

    private static double Median(IEnumerable<double> values)
    {
        var sorted = values.Order().ToList();
        return sorted[sorted.Count / 2];
    }

    private static void PrintRatio(string title, string target, double first, double second, string unit) =>
        Console.WriteLine($"| {title} | {target} | {first / second:F2}: {first:F2} and {second:F2} {unit} |");

    private sealed record CopyFigures(double MegabytesPerSecond, double CpuSecondsPerGigabyte);
}
