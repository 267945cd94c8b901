using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Clusters;

/// <summary>Measures how the cost of an idle broker with 300 replicas grows with the number of brokers. Prints Markdown.</summary>
internal static class WideSuite
{
    private const int Port = 25_301;
    private const int LeadersPerBroker = 100;

    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan MeasuredTime = TimeSpan.FromSeconds(20);

    /// <param name="args">The cluster sizes, from 3 to 100 brokers. Each broker needs about 110 MB of memory.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        Console.WriteLine("| brokers | idle CPU per broker | resident MB per broker |\n|---|---|---|");
        foreach (var count in args is [] ? [3, 12, 48] : args.Select(text => int.Parse(text, CultureInfo.InvariantCulture)))
        {
            await using var cluster = new NodeCluster(server, Port, count, settings: "min.insync.replicas=2");

            // A topic with a replica on every broker can be created only when all have registered.
            await cluster.CreateAsync(["everywhere"], partitions: 1);
            await cluster.CreateAsync(["idle"], count * LeadersPerBroker, replicationFactor: 3);
            await cluster.UntilLedAsync(["idle"], count * LeadersPerBroker);
            await Task.Delay(SettlingTime);
            var (clock, cpuBefore) = (Stopwatch.StartNew(), cluster.CpuSeconds);
            await Task.Delay(MeasuredTime);
            var cores = (cluster.CpuSeconds - cpuBefore) / clock.Elapsed.TotalSeconds / count;
            Console.WriteLine($"| {count} | {cores:P1} | {cluster.Ids.Average(id => cluster.FiguresOf(id).ResidentMegabytes):F0} |");
        }

        return 0;
    }
}
