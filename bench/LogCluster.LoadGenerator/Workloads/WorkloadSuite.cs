using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Workloads;

/// <summary>
/// Runs workloads on LogCluster and on Kafka in turn, in rounds whose order changes. Writes a table and plots to <c>artifacts/bench</c>.
/// </summary>
internal static class WorkloadSuite
{
    private const int Port = 24_092;
    private const int OtherPort = 24_392;
    private static readonly TimeSpan JvmWarmUpTime = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan FullRateTime = TimeSpan.FromSeconds(15);

    /// <summary>The defaults are too long for runs of seconds.</summary>
    private static readonly string[] Settings =
    [
        "log.initial.task.delay.ms=1000",
        "log.retention.check.interval.ms=1000",
        "log.segment.delete.delay.ms=1000",
        "group.initial.rebalance.delay.ms=500",
    ];

    private static readonly RoundTable<WorkloadFigures> Table = new(
        ("records/s in", "F0", figures => figures.RecordsIn),
        ("records/s out", "F0", figures => figures.RecordsOut),
        ("CPU s/GB in", "F2", figures => figures.CpuPerGigabyte),
        ("resident MB", "F0", figures => figures.ResidentMegabytes),
        ("acknowledged, median ms", "F2", figures => figures.Acknowledged.At(0.5)),
        ("99 %", "F2", figures => figures.Acknowledged.At(0.99)),
        ("end to end, median ms", "F2", figures => figures.EndToEnd.At(0.5)),
        ("99 %", "F2", figures => figures.EndToEnd.At(0.99)),
        ("99.9 %", "F2", figures => figures.EndToEnd.At(0.999)),
        ("delay before the client, 99 %", "F2", figures => figures.Delays.At(0.99)),
        ("steal time, %", "F0", figures => figures.Disturbance.StolenPercent),
        ("evicted from the page cache, MB", "F0", figures => figures.Disturbance.EvictedMegabytes)
    );

    /// <param name="args">See <see cref="WorkloadOptions"/>.</param>
    public static async Task<int> RunAsync(SuiteOptions suite, string[] args)
    {
        var options = WorkloadOptions.Parse(args);
        var output = Directory.CreateDirectory("artifacts/bench").FullName;
        await using var table = new StreamWriter(Path.Combine(output, "workloads.md")) { AutoFlush = true };
        await using var clusters = await ComparedClusters.StartAsync(suite, Port, OtherPort, options.Nodes, Settings);
        foreach (var kafka in clusters.All.OfType<KafkaCluster>())
            await WorkloadRun.MeasureAsync(kafka, options.Workloads[0], run: 0, JvmWarmUpTime);
        Print(
            table,
            [
                $"{DateTime.UtcNow:yyyy-MM-dd HH:mm} UTC, {Environment.ProcessorCount} cores, load "
                    + $"{File.ReadAllText("/proc/loadavg").Split(' ')[0]}, nodes: "
                    + $"{options.Nodes}, {options.Rounds} rounds of {options.Time.TotalSeconds} s",
                "",
                .. Table.Head,
            ]
        );
        foreach (var listed in options.Workloads)
        {
            var workload = options.Percent is { } percent ? await AtPercentOfAsync(clusters.All[^1], listed, percent) : listed;
            var rounds = await clusters.MeasureAsync(options.Rounds, (cluster, round) =>
                WorkloadRun.MeasureAsync(cluster, workload, round, options.Time)
            );
            Print(table, Table.Rows(workload.Name, rounds));
            // At the full rate, latencies only tell how long the queue of the client is.
            if (workload is { RecordsPerSecond: > 0, Groups: > 0 })
                LatencyPlot.Save(workload, rounds, output);
        }

        return 0;
    }

    /// <summary>
    /// Measures how many records per second a cluster takes from the producers and gives to each group. Returns the workload at a share of
    /// that rate.
    /// </summary>
    private static async Task<Workload> AtPercentOfAsync(MeasuredCluster cluster, Workload workload, int percent)
    {
        var figures = await WorkloadRun.MeasureAsync(
            cluster,
            workload with
            {
                Name = $"{workload.Name}-full",
                RecordsPerSecond = 0,
            },
            run: 0,
            FullRateTime
        );
        var fullRate = workload.Groups == 0 ? figures.RecordsIn : Math.Min(figures.RecordsIn, figures.RecordsOut / workload.Groups);
        var rate = (int)(fullRate * percent / 100);
        await Console.Error.WriteLineAsync($"{cluster.Name} holds {fullRate:F0} records per second; {percent} % of that are {rate}.");
        return workload with { Name = $"{workload.Name}-at-{percent}-percent", RecordsPerSecond = rate };
    }

    private static void Print(StreamWriter table, IEnumerable<string> lines)
    {
        foreach (var line in lines)
        {
            Console.WriteLine(line);
            table.WriteLine(line);
        }
    }
}
