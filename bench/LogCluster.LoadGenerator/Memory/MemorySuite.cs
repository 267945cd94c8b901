using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Memory;

/// <summary>
/// A node with 512 MiB serves a <see cref="Crowd"/>, which then goes away without a word. Last, the node restarts on what the crowd has
/// left. The <see cref="NeighborSuite"/> follows. Prints Markdown. The exit code is 1 if a node exceeds its memory or reports a failure.
/// </summary>
internal static class MemorySuite
{
    private const int Port = 24_592;
    private const int LimitMegabytes = 512;

    /// <param name="args">The seconds of each part, and then "crowd" or "neighbor" for only that part.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        var duration = TimeSpan.FromSeconds(args is [var seconds, ..] ? int.Parse(seconds, CultureInfo.InvariantCulture) : 600);
        var fits = args is [_, "neighbor"] || await RunCrowdAsync(server, duration / 10);
        fits &= args is [_, "crowd"] || await NeighborSuite.RunAsync(server, duration);
        return fits ? 0 : 1;
    }

    private static async Task<bool> RunCrowdAsync(string server, TimeSpan tenth)
    {
        // In a container, the runtime gives the heap three quarters of the limit.
        Environment.SetEnvironmentVariable("DOTNET_GCHeapHardLimit", $"{LimitMegabytes * 3 / 4 << 20:x}");
        await using var node = new LogClusterBroker(server, Port)
        {
            Settings =
            [
                $"logcluster.http.listener=127.0.0.1:{Port + 2}",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "allow.everyone.if.no.acl.found=true",
            ],
        };
        node.Start();
        var crowd = new Crowd(Port);
        await crowd.CreateAsync();
        Console.WriteLine(
            "| phase | resident MiB (peak) | CPU | read, written MB/s | collector stops | a quiet producer: 99 %, longest "
                + "| budgets used up |\n|---|---|---|---|---|---|---|"
        );
        using var leave = new CancellationTokenSource();
        var busy = crowd.RunAsync(leave.Token);
        var fits = await MeasureAsync(node, "busy", 5 * tenth, hasQuietProducer: true);
        await leave.CancelAsync();
        await busy;
        fits &= await MeasureAsync(node, "sessions and locks run out", 2 * tenth, hasQuietProducer: true);
        fits &= await MeasureAsync(node, "abandoned", tenth, hasQuietProducer: true);
        fits &= await MeasureAsync(node, "abandoned, no client at all", tenth, hasQuietProducer: false);
        node.Restart();
        (await CrowdClient.ConnectAsync(Port)).Dispose();
        await Task.Delay(tenth / 2);
        fits &= await MeasureAsync(node, "after a restart", tenth, hasQuietProducer: false);
        Console.WriteLine($"\nThe crowd's work: {crowd.Tally}.\n");
        return fits;
    }

    private static async Task<bool> MeasureAsync(LogClusterBroker node, string phase, TimeSpan duration, bool hasQuietProducer)
    {
        var metricsBefore = await NodeMetrics.ReadAsync(Port + 2);
        var (before, ioBefore, clock) = (node.Figures, FileBytesOf(node), Stopwatch.StartNew());
        var latencies = new Latencies();
        await (hasQuietProducer ? ProduceQuietlyAsync(duration, latencies) : Task.Delay(duration));
        var (after, ioAfter, seconds) = (node.Figures, FileBytesOf(node), clock.Elapsed.TotalSeconds);
        var metrics = await NodeMetrics.ReadAsync(Port + 2);
        Console.WriteLine(
            $"| {phase}, {seconds:F0} s | {after.ResidentMegabytes:F0} ({after.PeakMegabytes:F0}) "
                + $"| {(after.CpuSeconds - before.CpuSeconds) / seconds:P1} "
                + $"| {(ioAfter.Read - ioBefore.Read) / 1e6 / seconds:F2}, {(ioAfter.Written - ioBefore.Written) / 1e6 / seconds:F2} "
                + $"| {Growth("dotnet_gc_pause_seconds_total"):F2} s "
                + $"| {(hasQuietProducer ? $"{latencies.At(0.99):F1}, {latencies.At(1):F0} ms" : "")} "
                + $"| {metrics.ShortagesSince(metricsBefore)} |"
        );
        metrics.Failures.ForEach(Console.Error.WriteLine);
        return after.PeakMegabytes <= LimitMegabytes && metrics.Failures is [];

        double Growth(string name) => metrics[name] - metricsBefore[name];
    }

    /// <summary>About a hundred records per second, one at a time.</summary>
    private static async Task ProduceQuietlyAsync(TimeSpan duration, Latencies latencies)
    {
        using var client = await CrowdClient.ConnectAsync(Port);
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < duration; await Task.Delay(10))
            await latencies.TimeAsync(() => client.ProduceAsync(Crowd.QuietTopic, new(), recordCount: 1));
    }

    /// <summary>Includes what the page cache has served.</summary>
    private static (double Read, double Written) FileBytesOf(LogClusterBroker node)
    {
        var lines = File.ReadAllLines($"/proc/{node.ProcessId}/io");
        return (NodeMetrics.LastNumberOf(lines[0]), NodeMetrics.LastNumberOf(lines[1]));
    }
}
