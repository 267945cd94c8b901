using LogCluster.LoadGenerator.Amqp;

namespace LogCluster.LoadGenerator.Cores;

/// <summary>
/// Measures how far a node can use more cores. It runs each load with the nodes on 1, 2, 4 and more of them, while the clients may use
/// all. A further run has a <see cref="SerialProfile"/>. Prints Markdown.
/// </summary>
internal static class CoreSuite
{
    private const string Topic = "load";
    private const int InFlight = 5;
    private static readonly int Connections = Math.Max(32, 4 * Environment.ProcessorCount);
    private static readonly TimeSpan RunTime = TimeSpan.FromSeconds(3);

    private static readonly Load[] Loads =
    [
        new("produce-1k"),
        new("fetch-16k", Records: 16, Fetches: true),
        new("durable-16k", Records: 16, Policy: "group"),
        new("durable-16k-wide", Records: 16, Partitions: 500, Policy: "group"),
        new("durable-256k", Records: 256, Policy: "group"),
        new("replicate-16k", Records: 16, Nodes: 3),
        new("queues", Shape: new(BodyBytes: 100, Window: 500, Prefetch: 500)),
        new("queues-replicated", Nodes: 3, Shape: new(BodyBytes: 1_000, Window: 500, Prefetch: 500)),
    ];

    /// <param name="names">The loads to run; none for all.</param>
    public static async Task<int> RunAsync(string server, string[] names)
    {
        List<int> counts = [1];
        while (counts[^1] < Environment.ProcessorCount)
            counts.Add(Math.Min(2 * counts[^1], Environment.ProcessorCount));
        Console.WriteLine($"| load | records per second on {string.Join(", ", counts)} cores | kB written each | shares of a node's CPU |");
        Console.WriteLine("|---|---|---|---|");
        foreach (var load in names is [] ? Loads : names.Select(name => Loads.Single(known => known.Name == name)))
        {
            var runs = new List<Run>();
            foreach (var cores in counts)
                runs.Add(await MeasureAsync(server, load, cores, isProfiled: false));
            var rates = string.Join("; ", runs.Select(run => $"{run.Records / RunTime.TotalSeconds:N0}"));
            var shares = (await MeasureAsync(server, load, counts[^1], isProfiled: true)).Shares;
            Console.WriteLine($"| {load.Name} | {rates} | {runs[^1].WrittenBytes / 1e3 / runs[^1].Records:F1} | {shares} |");
        }

        return 0;
    }

    private static async Task<Run> MeasureAsync(string server, Load load, int cores, bool isProfiled)
    {
        // The nodes inherit the variable, and size their threads and defaults by it.
        Environment.SetEnvironmentVariable("DOTNET_PROCESSOR_COUNT", $"{cores}");
        await using var cluster = AmqpSuite.Start(server, load.Nodes);
        var brokers = await AmqpSuite.ReachAsync(cluster);
        foreach (var id in brokers.ProcessIds)
            await new Tool("taskset", "--all-tasks", "--cpu-list", "--pid", $"0-{cores - 1}", $"{id}").RunAsync();
        var batches = new BatchLoad(cluster.PortOf(1), Topic, load.Partitions);
        await batches.SetQuotasAsync();
        await batches.CreateAsync(load.Nodes, ("flush.policy", load.Policy));
        await cluster.UntilLedAsync([Topic], load.Partitions);
        await batches.ProduceAsync(load.Records, Connections, InFlight, RunTime / 6);

        var writtenBytes = ProcessFigures.WrittenBytesOf(cluster.ProcessIdOf(1));
        var profile = isProfiled
            ? SerialProfile.TakeAsync(brokers.ProcessIds, RunTime, $"{cluster.Directory}/profile")
            : Task.FromResult("");
        var records = await RunAsync(load, batches, brokers);
        return new(records, ProcessFigures.WrittenBytesOf(cluster.ProcessIdOf(1)) - writtenBytes, await profile);
    }

    private static async Task<long> RunAsync(Load load, BatchLoad batches, AmqpBrokers brokers)
    {
        if (load.Shape is { } shape)
            return (await Task.WhenAll(Enumerable.Range(0, Connections / 4).Select(node => shape.RunAsync(brokers, RunTime, node)))).Sum();
        var running = load.Fetches
            ? batches.FetchAsync(Connections, RunTime)
            : batches.ProduceAsync(load.Records, Connections, InFlight, RunTime);
        return (long)(await running).Batches * load.Records;
    }

    /// <param name="Records">In each batch.</param>
    /// <param name="Shape">Null for a load of Kafka's protocol.</param>
    private sealed record Load(
        string Name,
        int Records = 1,
        int Partitions = 16,
        int Nodes = 1,
        string Policy = "async",
        bool Fetches = false,
        AmqpShape? Shape = null
    );

    private sealed record Run(long Records, long WrittenBytes, string Shares);
}
