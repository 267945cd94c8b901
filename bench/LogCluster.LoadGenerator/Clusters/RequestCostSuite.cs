using System.Globalization;

namespace LogCluster.LoadGenerator.Clusters;

/// <summary>
/// Measures what one small produce request costs a single node: CPU time, instructions and system calls. The two counts are stable on a
/// noisy machine, where CPU time is not. Compares with Kafka or earlier nodes, in rounds whose order changes. Prints Markdown.
/// </summary>
internal static class RequestCostSuite
{
    private const int Port = 20_892;
    private const int OtherPort = 23_392;
    private static readonly TimeSpan RunTime = TimeSpan.FromSeconds(3);

    /// <summary>The time for each workload in which the JVM of a Kafka node compiles its code.</summary>
    private static readonly TimeSpan KafkaWarmUpTime = TimeSpan.FromSeconds(10);

    public static readonly Load[] Loads =
    [
        new("1 client", Partitions: 1, Connections: 1, InFlight: 1),
        new("50 clients", Partitions: 16, Connections: 50, InFlight: 1),
        new("50 clients, 5 in flight", Partitions: 16, Connections: 50, InFlight: 5),
        new("1,000 partitions", Partitions: 1_000, Connections: 50, InFlight: 5),
        new("16 KB batches", Partitions: 16, Connections: 8, InFlight: 5, Records: 16),
    ];

    private static readonly RoundTable<Figures> Table = new(
        ("requests/s", "F0", figures => figures.RequestsPerSecond),
        ("CPU µs per request", "F1", figures => figures.CpuMicroseconds),
        ("instructions per request", "F0", figures => figures.Instructions),
        ("system calls per request", "F2", figures => figures.SystemCalls)
    );

    /// <param name="args">The number of rounds.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var roundCount = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : 3;
        var instructions = await PerfCounter.OpenAsync("instructions");
        var systemCalls = await PerfCounter.OpenAsync("raw_syscalls:sys_enter");
        await using var clusters = await ComparedClusters.StartAsync(options, Port, OtherPort, nodes: 1);
        Console.WriteLine(string.Join('\n', Table.Head));
        foreach (var load in Loads)
        {
            foreach (var cluster in clusters.All)
            {
                await load.CreateTopicAsync(cluster);
                await load.ProduceAsync(cluster, cluster is KafkaCluster ? KafkaWarmUpTime : RunTime / 3);
            }

            Console.WriteLine(string.Join('\n', Table.Rows(load.Name, await clusters.MeasureAsync(roundCount, MeasureAsync))));

            // Counting slows the node down, so each figure has a separate run.
            async Task<Figures> MeasureAsync(MeasuredCluster cluster, int round)
            {
                var (requestsPerSecond, cpuMicroseconds) = await load.MeasureCpuAsync(cluster, RunTime);
                return new(
                    requestsPerSecond,
                    cpuMicroseconds,
                    await instructions.CountPerOperationAsync(cluster.ProcessIdOf(1), () => load.ProduceAsync(cluster, RunTime / 3)),
                    await systemCalls.CountPerOperationAsync(cluster.ProcessIdOf(1), () => load.ProduceAsync(cluster, RunTime / 3))
                );
            }
        }

        if (instructions.Problem is { } noInstructions)
            Console.WriteLine($"\nInstructions per request are unavailable: {noInstructions}");
        if (systemCalls.Problem is { } noSystemCalls)
            Console.WriteLine($"\nSystem calls per request are unavailable: {noSystemCalls}");
        return 0;
    }

    /// <param name="InFlight">The number of concurrent requests on each connection.</param>
    /// <param name="Records">The number of records in each request.</param>
    public sealed record Load(string Name, int Partitions, int Connections, int InFlight, int Records = 1)
    {
        private string Topic => string.Concat(Name.Where(char.IsAsciiLetterOrDigit));

        public async Task CreateTopicAsync(MeasuredCluster cluster)
        {
            await cluster.CreateAsync([Topic], Partitions);
            await cluster.UntilLedAsync([Topic], Partitions);
        }

        /// <summary>Returns the number of acknowledged requests.</summary>
        public async Task<int> ProduceAsync(MeasuredCluster cluster, TimeSpan time) =>
            (await new BatchLoad(cluster.PortOf(1), Topic, Partitions).ProduceAsync(Records, Connections, InFlight, time)).Batches;

        public async Task<(double RequestsPerSecond, double CpuMicroseconds)> MeasureCpuAsync(MeasuredCluster cluster, TimeSpan time)
        {
            var cpuSeconds = cluster.CpuSeconds;
            var requests = await ProduceAsync(cluster, time);
            return (requests / time.TotalSeconds, (cluster.CpuSeconds - cpuSeconds) * 1e6 / requests);
        }
    }

    private sealed record Figures(double RequestsPerSecond, double CpuMicroseconds, double Instructions, double SystemCalls);
}
