using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;

namespace LogCluster.LoadGenerator.Clusters;

/// <summary>
/// Measures small batches with Kafka's own tools: the CPU of the nodes while <c>producer-perf</c> sends at a fixed rate, and the latencies
/// of <c>e2e-latency</c>. Both use acks=all and records of 1 KB. Compares with Kafka or earlier nodes, in rounds whose order changes.
/// </summary>
internal static partial class SmallBatchSuite
{
    private const int Port = 20_892;
    private const int OtherPort = 23_392;
    private const int Partitions = 16;
    private const int Rounds = 3;
    private const int MeasuredSeconds = 8;

    /// <summary>The tool has no warm-up. In a shorter run, the start of its JVM would set the 99th percentile.</summary>
    private const int RoundTrips = 20_000;

    /// <summary>Until the JVM of a tool has compiled its code, and until that of a Kafka node has.</summary>
    private const int ToolWarmUpSeconds = 6,
        NodeWarmUpSeconds = 40;

    private static readonly RoundTable<Figures> Table = new(
        ("cores", "F3", figures => figures.Cores),
        ("records/s", "F0", figures => figures.RecordsPerSecond),
        ("end to end, mean ms", "F2", figures => figures.MeanMs),
        ("99 %, whole ms", "F0", figures => figures.TailMs)
    );

    /// <param name="args">The number of nodes, and the records per second.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var nodes = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : 3;
        var rate = args.Length > 1 ? int.Parse(args[1], CultureInfo.InvariantCulture) : 8_000;
        if (options.KafkaDirectory is null)
        {
            await Console.Error.WriteLineAsync("This benchmark needs Kafka's tools: set KAFKA_HOME.");
            return 2;
        }

        var tools = Path.Combine(options.KafkaDirectory, "kafka");
        await using var clusters = await ComparedClusters.StartAsync(options, Port, OtherPort, nodes);
        foreach (var cluster in clusters.All)
        {
            await cluster.CreateAsync(["steady"], Partitions);
            await cluster.CreateAsync(["round-trips"], 1);
            if (cluster is KafkaCluster)
                await MeasureAsync(tools, cluster, rate, NodeWarmUpSeconds);
        }

        var rounds = await clusters.MeasureAsync(Rounds, (cluster, _) => MeasureAsync(tools, cluster, rate, ToolWarmUpSeconds));
        Console.WriteLine(string.Join('\n', [.. Table.Head, .. Table.Rows($"nodes: {nodes}", rounds)]));
        return 0;
    }

    private static async Task<Figures> MeasureAsync(string tools, MeasuredCluster cluster, int rate, int warmUpSeconds)
    {
        var records = rate * (warmUpSeconds + MeasuredSeconds);
        var producing = RunToolAsync(
            tools,
            $"producer-perf --bootstrap-server {cluster.Bootstrap} --topic steady --num-records {records} --throughput {rate} "
                + "--record-size 1024"
        );
        await Task.Delay(TimeSpan.FromSeconds(warmUpSeconds));
        var before = cluster.CpuSeconds;
        await Task.Delay(TimeSpan.FromSeconds(MeasuredSeconds));
        var cores = (cluster.CpuSeconds - before) / MeasuredSeconds;
        var produced = Produced.Matches(await producing)[^1];
        var trips = Trips.Match(
            await RunToolAsync(
                tools,
                $"e2e-latency --bootstrap-server {cluster.Bootstrap} --topic round-trips --num-records {RoundTrips} --producer-acks "
                    + "all --record-size 1024"
            )
        );
        return new(cores, Number(produced, "rate"), Number(trips, "mean"), Number(trips, "tail"));
    }

    private static async Task<string> RunToolAsync(string tools, string arguments)
    {
        using var process = Process.Start(
            new ProcessStartInfo(tools, arguments) { UseShellExecute = false, RedirectStandardOutput = true }
        )!;
        var output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        return process.ExitCode == 0 ? output : throw new InvalidOperationException($"kafka {arguments} failed: {output}");
    }

    [GeneratedRegex(@"(?<rate>[\d.]+) records/sec", RegexOptions.None, matchTimeoutMilliseconds: 10_000)]
    private static partial Regex Produced { get; }

    [GeneratedRegex(@"Avg latency: (?<mean>[\d.]+).* 99th = (?<tail>\d+)", RegexOptions.Singleline, matchTimeoutMilliseconds: 10_000)]
    private static partial Regex Trips { get; }

    private static double Number(Match match, string name) => double.Parse(match.Groups[name].Value, CultureInfo.InvariantCulture);

    private sealed record Figures(double Cores, double RecordsPerSecond, double MeanMs, double TailMs);
}
