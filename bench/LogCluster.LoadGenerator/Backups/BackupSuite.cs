using System.Diagnostics;
using System.Globalization;
using System.Net;
using Confluent.Kafka;
using LogCluster.LoadGenerator.Tiering;

namespace LogCluster.LoadGenerator.Backups;

/// <summary>
/// Measures what a backup into MinIO costs a producer, the restore throughput, the commit delay, and the objects of an idle cluster.
/// It checks each restored byte. Prints Markdown.
/// </summary>
internal sealed class BackupSuite(LogClusterBroker node, MinioProcess minio, long sizeBytes, string logctl)
{
    private const int Port = 24_992;
    private const int IdlePartitionCount = 10_000;
    private const int IdleRoundCount = 5;
    private const int LatencyMs = 30;
    private const int PointCount = 20;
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

        SetCredentials();
        await using var store = await MinioProcess.StartAsync();
        await using var broker = new LogClusterBroker(server, Port);
        broker.Start();
        await FirstProduce.TimeAsync(() => { }, Port);
        var suite = new BackupSuite(
            broker,
            store,
            (long)(1e9 * (args is [var given] ? double.Parse(given, CultureInfo.InvariantCulture) : DefaultGigabytes)),
            Executables.Logctl
        );
        Console.WriteLine("| | aim | measured |\n|---|---|---|");
        await suite.MeasureProducerAsync();
        await suite.MeasureRestoreAsync();
        await suite.MeasureCommitsAsync();
        await suite.MeasureIdleAsync();
        return 0;
    }

    /// <summary>Returns each round's restore throughput relative to a plain download, and checks the last restore.</summary>
    public static async Task<double[]> MeasureRestoreRatiosAsync(string server, string logctl, long sizeBytes, int rounds)
    {
        SetCredentials();
        await using var store = await MinioProcess.StartAsync();
        await using var broker = new LogClusterBroker(server, Port);
        await FirstProduce.TimeAsync(broker.Start, Port);
        var suite = new BackupSuite(broker, store, sizeBytes, logctl);
        await suite.ProduceAsync();
        await suite.LogctlAsync($"backup start {store.BackupAddress} --lag 1d");
        await suite.LogctlAsync("backup now --timeout 2m");
        var (packs, atMs) = (await suite.ListPacksAsync(), DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
        await store.DownloadAsync(packs);
        var ratios = await Rounds.RepeatAsync(rounds, async () =>
        {
            await suite.LogctlAsync($"topics delete {NumberedLog.Topic} --execute");
            PageCache.Flush();
            var plain = await suite.RateOfAsync(() => store.DownloadAsync(packs));
            return await suite.RateOfAsync(() => suite.LogctlAsync($"restore topic {NumberedLog.Topic} --at @{atMs} --execute")) / plain;
        });
        var log = new NumberedLog(broker.Bootstrap, sizeBytes);
        log.Read(from: 0, log.Count);
        return ratios;
    }

    private static void SetCredentials()
    {
        Environment.SetEnvironmentVariable("AWS_ACCESS_KEY_ID", MinioProcess.KeyId);
        Environment.SetEnvironmentVariable("AWS_SECRET_ACCESS_KEY", MinioProcess.Secret);
    }

    private async Task<string[]> ListPacksAsync() =>
        [.. (await minio.ListAsync()).Where(key => key.EndsWith(".pack", StringComparison.Ordinal))];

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
        var packs = await ListPacksAsync();
        var (direct, at) = (minio.BackupAddress.Split("http://")[1], $"--at @{DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()}");
        using (var proxy = new LatencyProxy(IPEndPoint.Parse(direct), LatencyMs))
        {
            var distant = minio.BackupAddress.Replace(direct, $"{proxy.Address}", StringComparison.Ordinal);
            await CompareAsync(
                $"a restore with {LatencyMs} ms per request",
                packs,
                $"{at} --from {distant}",
                "--connect-to",
                $"::{proxy.Address}"
            );
            await LogctlAsync($"topics delete {NumberedLog.Topic} --execute");
        }

        var cpuBefore = node.Figures.CpuSeconds;
        await CompareAsync("a restore", packs, at);
        var cpuAfter = node.Figures.CpuSeconds;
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

    /// <summary>Compares a restore with a sequential download that discards its bytes, and a parallel download to disk.</summary>
    private async Task CompareAsync(string title, string[] packs, string restoreOptions, params string[] curlOptions)
    {
        var directory = Directory.CreateTempSubdirectory("logcluster-download-");
        var plain = await RateOfAsync(() => minio.DownloadToAsync("/dev/null", packs, curlOptions));
        var stored = await RateOfAsync(async () =>
        {
            await minio.DownloadToAsync(
                $"{directory.FullName}/#1",
                packs,
                [.. curlOptions, "--create-dirs", "--parallel", "--parallel-max", "8"]
            );
            await new Tool("sync", [.. packs.Select(key => $"{directory.FullName}/{key}")]).RunAsync();
        });
        directory.Delete(recursive: true);
        var restored = await RateOfAsync(() => LogctlAsync($"restore topic {NumberedLog.Topic} {restoreOptions} --execute"));
        Console.WriteLine($"| {title}, to a plain download | 0.7 | {restored / plain:F2}: {restored:F0} and {plain:F0} MB/s |");
        Console.WriteLine($"| the same, to 8 parallel downloads to disk | | {restored / stored:F2}: {restored:F0} and {stored:F0} MB/s |");
    }

    /// <summary>Commits continuously on three nodes. Each second's longest commit bounds the delay by its restore point.</summary>
    private async Task MeasureCommitsAsync()
    {
        var directory = Directory.CreateTempSubdirectory("logcluster-commits-");
        await using (var cluster = await BrokerCluster.StartAsync())
        {
            await LogctlAsync(cluster.Bootstrap, "topics create commits --partitions 50");
            await LogctlAsync(cluster.Bootstrap, "offsets commit readers --offset commits:0=0 --execute");
            using var producer = new ProducerBuilder<Null, string>(
                new ProducerConfig { BootstrapServers = cluster.Bootstrap, TransactionalId = "bench" }
            ).Build();
            producer.InitTransactions(TimeSpan.FromMinutes(1));
            var alone = MeasureLongestCommits(producer);
            await LogctlAsync(cluster.Bootstrap, $"backup start {directory.FullName} --lag 2s");
            await LogctlAsync(cluster.Bootstrap, "backup now");
            var beside = MeasureLongestCommits(producer);
            Console.WriteLine($"| the longest commit per restore point | delayed by under 100 ms | {beside}; without a backup {alone} |");
        }

        directory.Delete(recursive: true);
    }

    private static string MeasureLongestCommits(IProducer<Null, string> producer)
    {
        const int WarmUpSeconds = 3;
        var (longestMs, clock) = (new double[WarmUpSeconds + PointCount], Stopwatch.StartNew());
        for (var second = 0; second < longestMs.Length; second = (int)clock.Elapsed.TotalSeconds)
        {
            producer.BeginTransaction();
            producer.Produce("commits", new() { Value = "x" });
            producer.Flush(TimeSpan.FromMinutes(1));
            var startedAt = clock.Elapsed;
            producer.CommitTransaction();
            longestMs[second] = Math.Max(longestMs[second], (clock.Elapsed - startedAt).TotalMilliseconds);
        }

        var sorted = longestMs.Skip(WarmUpSeconds).Order().ToList();
        return $"median {sorted[PointCount / 2]:F0} ms, maximum {sorted[^1]:F0} ms";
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

    private Task LogctlAsync(string line) => LogctlAsync(node.Bootstrap, line);

    private Task LogctlAsync(string bootstrap, string line) => new Tool(logctl, ["-b", bootstrap, .. line.Split(' ')]).RunAsync();
}
