using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Tiering;

/// <summary>
/// Measures what a backup into MinIO costs a producer, the speed of a restore, and the objects of an idle cluster. It checks each
/// restored byte. Prints Markdown.
/// </summary>
internal sealed class BackupSuite(LogClusterBroker node, MinioProcess minio, long sizeBytes)
{
    private const int Port = 24_992;
    private const int IdlePartitionCount = 10_000;
    private const int IdleRoundCount = 5;
    private const double DefaultGigabytes = 2;

    private double Megabytes => sizeBytes / 1e6;

    /// <param name="args">The gigabytes.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        if (MinioProcess.Missing is { } missing)
        {
            await Console.Error.WriteLineAsync(missing);
            return 2;
        }

        Environment.SetEnvironmentVariable("AWS_ACCESS_KEY_ID", MinioProcess.KeyId);
        Environment.SetEnvironmentVariable("AWS_SECRET_ACCESS_KEY", MinioProcess.Secret);
        await using var store = await MinioProcess.StartAsync();
        await using var broker = new LogClusterBroker(server, Port);
        broker.Start();
        await FirstProduce.TimeAsync(() => { }, Port);
        var suite = new BackupSuite(
            broker,
            store,
            (long)(1e9 * (args is [var given] ? double.Parse(given, CultureInfo.InvariantCulture) : DefaultGigabytes))
        );
        Console.WriteLine("| | aim | measured |\n|---|---|---|");
        await suite.MeasureProducerAsync();
        await suite.MeasureRestoreAsync();
        await suite.MeasureIdleAsync();
        return 0;
    }

    /// <summary>With so short a lag the copy runs all the time, which is the worst case.</summary>
    private async Task MeasureProducerAsync()
    {
        var alone = 0.0;
        for (var run = 0; run < 2; run++)
        {
            alone = await ProduceAsync();
            await LogctlAsync($"topics delete {NumberedLog.Topic} --execute");
        }

        await LogctlAsync($"backup start {minio.BackupAddress} --lag 2s");
        var beside = await ProduceAsync();
        Console.WriteLine(
            $"| a producer at full speed beside the copy, to its own rate | 0.9 | {beside / alone:F2}: {beside:F0} and {alone:F0} MB/s |"
        );
        await LogctlAsync("backup start --lag 1d");
        await LogctlAsync("backup now");
    }

    private async Task<double> ProduceAsync()
    {
        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, NumberedLog.Topic);
        return await RateOfAsync(() => Task.Run(new NumberedLog(node.Bootstrap, sizeBytes).Write));
    }

    private async Task MeasureRestoreAsync()
    {
        await LogctlAsync($"topics delete {NumberedLog.Topic} --execute");
        string[] packs = [.. (await minio.ListAsync()).Where(key => key.EndsWith(".pack", StringComparison.Ordinal))];
        var plain = await RateOfAsync(() => minio.DownloadAsync(packs));
        var cpuBefore = node.Figures.CpuSeconds;
        var restored = await RateOfAsync(() => LogctlAsync($"restore topic {NumberedLog.Topic} --execute"));
        var cpuAfter = node.Figures.CpuSeconds;
        Console.WriteLine($"| a restore, to a plain download | 0.7 | {restored / plain:F2}: {restored:F0} and {plain:F0} MB/s |");
        var copied = await RateOfAsync(() => LogctlAsync("backup now"));
        Console.WriteLine($"| the copy of one partition | | {copied:F0} MB/s |");
        Console.WriteLine(
            $"| the node's CPU for each GB | | {(node.Figures.CpuSeconds - cpuAfter) * 1e9 / sizeBytes:F1} s to copy, "
                + $"{(cpuAfter - cpuBefore) * 1e9 / sizeBytes:F1} s to restore |"
        );
        var log = new NumberedLog(node.Bootstrap, sizeBytes);
        log.Read(from: 0, log.Count);
        Console.WriteLine(
            $"| {Megabytes:F0} MB read back | byte for byte | equal; the node had {node.Figures.PeakMegabytes:F0} MiB at its peak |"
        );
    }

    /// <summary>A listing has the first thousand keys, so this has a place of its own, which sorts first.</summary>
    private async Task MeasureIdleAsync()
    {
        await LogctlAsync($"topics delete {NumberedLog.Topic} --execute");
        await LogctlAsync($"topics create idle --partitions {IdlePartitionCount} --timeout 2m");
        await LogctlAsync($"backup start {minio.BackupAddress.Replace("backups", "asleep", StringComparison.Ordinal)}");
        await LogctlAsync("backup now --timeout 2m");
        await RealTime.PassAsync(3_000);
        var (before, clock) = (await minio.ListAsync(), Stopwatch.StartNew());
        for (var round = 0; round < IdleRoundCount; round++)
            await LogctlAsync("backup now");
        var added = (await minio.ListAsync()).Except(before, StringComparer.Ordinal).Count();
        Console.WriteLine(
            $"| objects in a round of {IdlePartitionCount} idle partitions | a handful | {(double)added / IdleRoundCount:F1}, "
                + $"in {clock.Elapsed.TotalSeconds / IdleRoundCount:F1} s |"
        );
    }

    private async Task<double> RateOfAsync(Func<Task> work)
    {
        var clock = Stopwatch.StartNew();
        await work();
        return Megabytes / clock.Elapsed.TotalSeconds;
    }

    private Task LogctlAsync(string line) => new Tool(Executables.Logctl, ["-b", node.Bootstrap, .. line.Split(' ')]).RunAsync();
}
