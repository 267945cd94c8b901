using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator.Tiering;

/// <summary>
/// Sends more through a node than its disk holds, while it is killed, and reads all of it back from MinIO. The node has 512 MiB of memory
/// and default settings. Then it measures many cold readers and a new replica. Prints Markdown.
/// </summary>
internal static class TieringSuite
{
    private const int Port = 24_892;
    private const int DiskMegabytes = 4_000;
    private const int MemoryMegabytes = 512;
    private const int KillCount = 4;
    private const int ReaderCount = 100;
    private const double DefaultGigabytes = 10;

    /// <param name="args">The gigabytes.</param>
    public static async Task<int> RunAsync(string server, string[] args)
    {
        if (MinioProcess.Missing is { } missing)
        {
            await Console.Error.WriteLineAsync(missing);
            return 2;
        }

        var gigabytes = args.Length > 0 ? double.Parse(args[0], CultureInfo.InvariantCulture) : DefaultGigabytes;
        await using var minio = await MinioProcess.StartAsync();
        await using var disk = await SmallDisk.CreateAsync(DiskMegabytes);
        if (!disk.IsMounted)
            Console.WriteLine("Without the right to mount a file system, the node's disk is not small.\n");
        Environment.SetEnvironmentVariable("DOTNET_GCHeapHardLimit", $"{MemoryMegabytes * 3 / 4 << 20:x}");
        await using var node = new LogClusterBroker(server, Port) { Settings = [.. SettingsOf(1, minio), $"log.dirs={disk.Path}/data"] };
        node.Start();
        await FirstProduce.TimeAsync(() => { }, Port);
        await Harness.Clients.StockClient.CreateAsync(node.Bootstrap, NumberedLog.Topic, "remote.storage.enable=true");
        var log = new NumberedLog(node.Bootstrap, (long)(gigabytes * 1e9));

        Console.WriteLine("| | aim | measured |\n|---|---|---|");
        var clock = Stopwatch.StartNew();
        await FillAsync(log, node);
        Console.WriteLine(
            $"| {gigabytes:F0} GB through {DiskMegabytes / 1000} GB of disk, with {KillCount} kills | | {clock.Elapsed.TotalSeconds:F0} s |"
        );
        await UntilCopiedAsync($"{disk.Path}/data/{NumberedLog.Topic}-0", minio);
        log.Read(from: 0, log.Count);
        Console.WriteLine("| read back | byte for byte | equal |");
        await MeasureReadersAsync(log, node);
        await MeasureNewReplicaAsync(server, node, minio);
        return 0;
    }

    private static string[] SettingsOf(int id, MinioProcess minio) =>
        [
            $"node.id={id}",
            $"process.roles={(id == 1 ? "broker,controller" : "broker")}",
            "logcluster.cluster.id=tiering",
            "controller.listener.names=CONTROLLER",
            $"controller.quorum.voters=1@127.0.0.1:{Port + 1}",
            .. id == 1 ? [$"listeners=PLAINTEXT://127.0.0.1:{Port},CONTROLLER://127.0.0.1:{Port + 1}"] : Array.Empty<string>(),
            "offsets.topic.replication.factor=1",
            "default.replication.factor=1",
            "min.insync.replicas=1",
            minio.Setting,
            $"rsm.config.storage.aws.access.key.id={MinioProcess.KeyId}",
            $"rsm.config.storage.aws.secret.access.key={MinioProcess.Secret}",
        ];

    private static async Task FillAsync(NumberedLog log, LogClusterBroker node)
    {
        var writing = Task.Run(log.Write);
        for (var kill = 1; kill <= KillCount; kill++)
        {
            var count = log.Count * kill / (KillCount + 1);
            await Wait.UntilAsync(() => log.AcknowledgedCount >= count || writing.IsCompleted, timeout: Wait.LongTimeout);
            node.Kill();
            node.Launch();
        }

        await writing;
    }

    private static async Task UntilCopiedAsync(string directory, MinioProcess minio)
    {
        var lastSealed = Path.GetFileNameWithoutExtension(
            Directory.GetFiles(directory, "*.log").Order(StringComparer.Ordinal).SkipLast(1).LastOrDefault()
        );
        await Wait.ForAsync(minio.ListAsync, keys => lastSealed is null || keys.Exists(IsItsManifest), Wait.LongTimeout);

        bool IsItsManifest(string key) =>
            key.Contains($"/{lastSealed}-", StringComparison.Ordinal) && key.EndsWith(".rsm-manifest", StringComparison.Ordinal);
    }

    private static async Task MeasureReadersAsync(NumberedLog log, LogClusterBroker node)
    {
        node.Restart();
        await FirstProduce.TimeAsync(() => { }, Port);
        var (count, clock) = (log.Count / 2 / ReaderCount, Stopwatch.StartNew());
        await Task.WhenAll(
            Enumerable
                .Range(0, ReaderCount)
                .Select(reader => Task.Factory.StartNew(() => log.Read(reader * count, count), TaskCreationOptions.LongRunning))
        );
        Console.WriteLine(
            $"| {ReaderCount} cold readers at different offsets | {MemoryMegabytes} MiB | {node.Figures.PeakMegabytes:F0} MiB at the peak, "
                + $"{ReaderCount * count * NumberedLog.RecordBytes / 1e6 / clock.Elapsed.TotalSeconds:F0} MB/s together |"
        );
    }

    private static async Task MeasureNewReplicaAsync(string server, LogClusterBroker node, MinioProcess minio)
    {
        await using var added = new LogClusterBroker(server, Port + 2) { Settings = SettingsOf(2, minio) };
        added.Start();
        using var admin = Harness.Clients.StockClient.Admin(node.Bootstrap);
        await Wait.UntilAsync(() => admin.GetMetadata(Wait.DefaultTimeout).Brokers.Count == 2);
        var clock = Stopwatch.StartNew();
        await new Tool(
            Executables.Logctl,
            "-b",
            node.Bootstrap,
            "partitions",
            "move",
            NumberedLog.Topic,
            "--to",
            "1,2",
            "--execute"
        ).RunAsync();
        await Wait.UntilAsync(
            () => admin.GetMetadata(NumberedLog.Topic, Wait.DefaultTimeout).Topics[0].Partitions[0].InSyncReplicas.Length == 2,
            timeout: Wait.LongTimeout
        );
        var megabytes = added.BytesOf($"{NumberedLog.Topic}-0") / 1e6;
        Console.WriteLine($"| a new replica in sync | 10 s | {clock.Elapsed.TotalSeconds:F1} s, for {megabytes:F0} MB |");
    }
}
