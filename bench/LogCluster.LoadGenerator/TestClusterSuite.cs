using System.Diagnostics;
using System.Net;
using LogCluster.Testing;

namespace LogCluster.LoadGenerator;

/// <summary>Measures what a cluster costs a test: the time to the first acknowledged record, and resident memory.</summary>
internal static class TestClusterSuite
{
    public static async Task<int> RunAsync(SuiteOptions options)
    {
        Console.WriteLine("| start | to the first record, ms | more memory, MB |\n|---|---|---|");
        var clusters = new List<TestCluster>();
        await MeasureAsync("the first test cluster of a process", nodeCount: 1, rounds: 1);
        await MeasureAsync("each of 50 more", nodeCount: 1, rounds: 50);
        await MeasureAsync("each of 9 with three nodes", nodeCount: 3, rounds: 9);
        foreach (var cluster in clusters)
            await cluster.DisposeAsync();
        if (options.KafkaDirectory is null)
            return 0;
        await using var kafka = new KafkaBroker(options.KafkaDirectory, port: 19392);
        kafka.Format();
        Print("a Kafka process", await FirstProduce.TimeAsync(kafka.Launch, kafka.Port), kafka.Figures.ResidentMegabytes);
        return 0;

        async Task MeasureAsync(string name, int nodeCount, int rounds)
        {
            var (before, times) = (ResidentMegabytes(), new List<TimeSpan>());
            for (var round = 0; round < rounds; round++)
            {
                var clock = Stopwatch.StartNew();
                clusters.Add(await TestCluster.StartAsync(new() { NodeCount = nodeCount }));
                var leader = clusters[^1].Nodes[0];
                if (nodeCount > 1)
                {
                    await clusters[^1].CreateTopicAsync("first");
                    leader = await clusters[^1].WaitForLeaderAsync("first");
                }

                await FirstProduce.TimeAsync(() => { }, IPEndPoint.Parse(leader.Address).Port);
                times.Add(clock.Elapsed);
            }

            Print(name, times.Order().ElementAt(rounds / 2), (ResidentMegabytes() - before) / rounds);
        }
    }

    private static double ResidentMegabytes() => ProcessFigures.Of(Environment.ProcessId).ResidentMegabytes;

    private static void Print(string name, TimeSpan time, double megabytes) =>
        Console.WriteLine($"| {name} | {time.TotalMilliseconds:N0} | {megabytes:N1} |");
}
