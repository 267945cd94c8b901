namespace LogCluster.LoadGenerator.Scale;

/// <summary>
/// Measures what it costs to start, search, stop and delete, with many of one thing and with ten times as many. The aim is at most twelve
/// times the cost. Costs are CPU seconds of the node, except for the stop, after which there is no process to ask.
/// </summary>
internal static class ScaleSuite
{
    private const int Port = 24_392;
    private const double RatioMax = 12;

    /// <summary>The kernel counts CPU in steps of 10 ms, so a ratio takes a smaller cost as this one.</summary>
    private const double SecondsMin = 0.05;

    /// <summary>Deleted files go at once, and a compaction does not add its cost to others.</summary>
    private static readonly string[] Settings =
    [
        "log.initial.task.delay.ms=0",
        "log.retention.check.interval.ms=200",
        "log.segment.delete.delay.ms=0",
        "log.retention.ms=-1",
        "log.cleaner.threads=0",
    ];

    private static readonly (string Name, int Count, Func<int, Multitude> Create)[] All =
    [
        ("partitions", 5_000, count => new ManyLogs(count / 1_000, 1_000)),
        ("topics", 1_000, count => new ManyLogs(count, 1)),
        ("segments", 2_000, count => new ManySegments(count)),
        ("aborts", 50_000, count => new ManyAborts(count)),
        ("producers", 50_000, count => new ManyProducers(count)),
        ("groups", 10_000, count => new ManyGroups(count)),
    ];

    /// <param name="args">The names of the things to measure, with commas between them.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        var chosen = All.Where(thing => args.Length == 0 || args[0].Split(',').Contains(thing.Name)).ToList();
        if (chosen.Count == 0)
        {
            await Console.Error.WriteLineAsync($"Choose from {string.Join(", ", All.Select(thing => thing.Name))}.");
            return 2;
        }

        Console.WriteLine("| how many | start after kill -9 | search | stop | clean start | delete |\n|---|---|---|---|---|---|");
        foreach (var (name, count, create) in chosen)
        {
            var (few, many) = (await MeasureAsync(server, create(count)), await MeasureAsync(server, create(10 * count)));
            PrintRow($"{count:N0} {name}", few.Select(seconds => $"{seconds:F2}"));
            PrintRow($"{10 * count:N0} {name}", many.Select(seconds => $"{seconds:F2}"));
            var ratios = few.Zip(many, (first, second) => Math.Max(second, SecondsMin) / Math.Max(first, SecondsMin));
            PrintRow("ratio", ratios.Select(ratio => $"**{ratio:F1}**{(ratio > RatioMax ? " (missed)" : "")}"));
        }

        return 0;
    }

    private static async Task<double[]> MeasureAsync(string server, Multitude things)
    {
        await using var broker = new LogClusterBroker(server, Port) { Settings = Settings };
        await FirstProduce.TimeAsync(broker.Start, Port);
        await things.UseAsync(broker, things.CreateAsync);
        broker.Kill();
        things.WriteFiles(broker.DataDirectory);
        var recovery = await StartAsync(broker, things);
        var search = await CpuSecondsAsync(broker, things, things.SearchAsync);
        var stop = broker.Terminate().TotalSeconds;
        return [recovery, search, stop, await StartAsync(broker, things), await CpuSecondsAsync(broker, things, things.DeleteAsync)];
    }

    private static async Task<double> StartAsync(LogClusterBroker broker, Multitude things)
    {
        await FirstProduce.TimeAsync(broker.Start, Port);
        await things.UseAsync(broker, things.LoadedAsync);
        return broker.Figures.CpuSeconds;
    }

    private static async Task<double> CpuSecondsAsync(LogClusterBroker broker, Multitude things, Func<Task> work)
    {
        var before = broker.Figures.CpuSeconds;
        await things.UseAsync(broker, work);
        return broker.Figures.CpuSeconds - before;
    }

    private static void PrintRow(string title, IEnumerable<string> cells) =>
        Console.WriteLine($"| {title} | {string.Join(" | ", cells)} |");
}
