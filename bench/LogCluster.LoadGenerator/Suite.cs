using System.Diagnostics;
using System.Globalization;

namespace LogCluster.LoadGenerator;

/// <summary>Runs every case with one broker and then with the other, and prints Markdown tables.</summary>
internal static class Suite
{
    private const int FirstPort = 19_292;
    private const int PortStep = 2_500;
    private const int Starts = 5;
    private const double BytesPerGigabyte = 1e9;
    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(5);

    public static async Task<int> RunAsync(SuiteOptions options)
    {
        Console.WriteLine(
            $"{DateTime.UtcNow:yyyy-MM-dd HH:mm} UTC, {Environment.ProcessorCount} cores, "
                + $"load {File.ReadAllText("/proc/loadavg").Split(' ')[0]}"
        );
        if (options.Partitions > 0)
        {
            await ManyPartitions.RunAsync(options.Server, FirstPort, options.Partitions);
            return 0;
        }

        if (options.ImagePartitions > 0)
        {
            await LargeImage.RunAsync(options.Server, FirstPort, options.ImagePartitions);
            return 0;
        }

        if (options.Earlier is null)
            await PrintStartsAsync(options);
        var rows = new List<Row>();
        using var cache = new PageCache();
        foreach (var make in Brokers(options))
        {
            await using var broker = make();
            broker.Start();
            await FirstProduce.TimeAsync(() => { }, broker.Port);
            await Task.Delay(IdleTime);
            var idle = broker.Figures;
            WarmUp(broker);
            foreach (var bytes in options.RecordBytes)
            {
                foreach (var codec in options.Codecs)
                {
                    cache.Fill();
                    rows.Add(Measure(broker, bytes, codec, bytes < 1_000 ? options.Gigabytes / 5 : options.Gigabytes));
                }
            }

            PrintMemory(broker, idle, options.ThroughGigabytes);
        }

        PrintRows(rows);
        return 0;
    }

    /// <summary>Starts a stopped broker. Returns the time to its first acknowledged record, and its memory after a pause.</summary>
    public static async Task<(double StartupMs, double ResidentMegabytes)> StartIdleAsync(Broker broker)
    {
        PageCache.Prefault();
        var startup = await FirstProduce.TimeAsync(broker.Launch, broker.Port);
        await Task.Delay(IdleTime);
        return (startup.TotalMilliseconds, broker.Figures.ResidentMegabytes);
    }

    private static IEnumerable<Func<Broker>> Brokers(SuiteOptions options)
    {
        yield return () => new LogClusterBroker(options.Server, FirstPort);
        if (options.Earlier is { } earlier)
            yield return () => new LogClusterBroker(earlier, FirstPort + PortStep, "earlier");
        else if (options.KafkaDirectory is { } kafka)
            yield return () => new KafkaBroker(kafka, FirstPort + PortStep);
    }

    private static async Task PrintStartsAsync(SuiteOptions options)
    {
        var own = new List<double>();
        var kafka = new List<double>();
        for (var i = 0; i < Starts; i++)
        {
            await using (var broker = new LogClusterBroker(options.Server, FirstPort))
                own.Add((await FirstProduce.TimeAsync(broker.Start, broker.Port)).TotalMilliseconds);
            if (options.KafkaDirectory is null)
                continue;
            await using (var broker = new KafkaBroker(options.KafkaDirectory, FirstPort + PortStep))
            {
                broker.Format();
                kafka.Add((await FirstProduce.TimeAsync(broker.Launch, broker.Port)).TotalMilliseconds);
            }
        }

        PrintStart("LogCluster, formatting included", own);
        if (kafka.Count > 0)
            PrintStart("Kafka, formatted before", kafka);
    }

    private static void PrintStart(string name, List<double> ms)
    {
        ms.Sort();
        Console.WriteLine($"start to first acknowledged produce, {name}: median {ms[ms.Count / 2]:F0} ms ({ms[0]:F0} to {ms[^1]:F0})");
    }

    /// <summary>Runs a mixed load for about 10 s, until JIT and JVM have compiled the code.</summary>
    private static void WarmUp(Broker broker)
    {
        var payload = Payload.Of(1_000);
        for (var i = 0; i < 3; i++)
        {
            StockClient.Produce(broker.Bootstrap, $"warm-{i}", payload, 300_000, "none");
            StockClient.Consume(broker.Bootstrap, $"warm-{i}", 300_000);
        }
    }

    private static Row Measure(Broker broker, int recordBytes, string codec, double gigabytes)
    {
        var payload = Payload.Of(recordBytes);
        var count = (long)(gigabytes * BytesPerGigabyte / recordBytes);
        var topic = $"bench-{recordBytes}-{codec}";
        var produced = Timed(broker.ProcessId, gigabytes, () => StockClient.Produce(broker.Bootstrap, topic, payload, count, codec));
        var consumed = Timed(broker.ProcessId, gigabytes, () => StockClient.Consume(broker.Bootstrap, topic, count));
        var row = new Row(broker.Name, recordBytes, codec, produced, consumed);
        Console.Error.WriteLine(row);
        return row;
    }

    /// <summary>Measures work that transfers so many gigabytes through a broker process.</summary>
    public static Cost Timed(int processId, double gigabytes, Action work)
    {
        var before = ProcessFigures.Of(processId);
        var clock = Stopwatch.StartNew();
        work();
        var seconds = clock.Elapsed.TotalSeconds;
        var after = ProcessFigures.Of(processId);
        return new Cost(
            gigabytes * 1_000 / seconds,
            (after.CpuSeconds - before.CpuSeconds) / gigabytes,
            (after.UserSeconds - before.UserSeconds) / gigabytes
        );
    }

    private static void PrintMemory(Broker broker, ProcessFigures idle, double gigabytes)
    {
        var payload = Payload.Of(1_000);
        var perTopic = (long)(BytesPerGigabyte / 1_000);
        for (var i = 0; i < gigabytes; i++)
        {
            StockClient.Produce(broker.Bootstrap, "through", payload, perTopic, "none");
        }

        StockClient.Consume(broker.Bootstrap, "through", (long)(gigabytes * perTopic));
        var after = broker.Figures;
        Console.WriteLine(
            $"resident memory, {broker.Name}: idle {idle.ResidentMegabytes:F0} MB, "
                + $"after {gigabytes:F0} GB in and out {after.ResidentMegabytes:F0} MB, peak {after.PeakMegabytes:F0} MB"
        );
    }

    private static void PrintRows(List<Row> rows)
    {
        Console.WriteLine();
        Console.WriteLine("| records | codec | broker | in, MB/s | in, CPU s/GB | of it user | out, MB/s | out, CPU s/GB | of it user |");
        Console.WriteLine("|---|---|---|---|---|---|---|---|---|");
        foreach (var group in rows.GroupBy(row => (row.RecordBytes, row.Codec)))
        {
            foreach (var row in group)
                Console.WriteLine($"| {row.RecordBytes} B | {row.Codec} | {row.Broker} | {row.In} | {row.Out} |");
            if (group.Count() == 2)
                Console.WriteLine($"| | | ratio | {group.First().In.Over(group.Last().In)} | {group.First().Out.Over(group.Last().Out)} |");
        }
    }

    private sealed record Row(string Broker, int RecordBytes, string Codec, Cost In, Cost Out);

    /// <summary>The throughput, and the CPU seconds of the broker for a gigabyte of records.</summary>
    public sealed record Cost(double MegabytesPerSecond, double CpuPerGigabyte, double UserPerGigabyte)
    {
        public string Over(Cost other) =>
            $"{MegabytesPerSecond / other.MegabytesPerSecond:F2} | **{CpuPerGigabyte / other.CpuPerGigabyte:F2}** | "
            + $"{UserPerGigabyte / other.UserPerGigabyte:F2}";

        public override string ToString() => $"{MegabytesPerSecond:F0} | {CpuPerGigabyte:F2} | {UserPerGigabyte:F2}";
    }
}

/// <summary>The options of the suite.</summary>
/// <param name="Server">The executable of the node.</param>
/// <param name="KafkaDirectory">A directory with the scripts <c>cluster</c> and <c>kafka</c>; null measures LogCluster alone.</param>
/// <param name="Earlier">The executable of an earlier LogCluster to compare with, instead of Kafka.</param>
/// <param name="Gigabytes">The record bytes of each case with 1 KB records. Cases with 100 B records get a fifth.</param>
/// <param name="ThroughGigabytes">The load before the memory is measured again.</param>
/// <param name="Partitions">Measures a node with so many partitions instead of load; 0 to skip it.</param>
/// <param name="ImagePartitions">Measures the start of a node in a cluster with so many partitions on other nodes; 0 to skip it.</param>
internal sealed record SuiteOptions(
    string Server,
    string? KafkaDirectory,
    string? Earlier,
    double Gigabytes,
    double ThroughGigabytes,
    string[] Codecs,
    int[] RecordBytes,
    int Partitions,
    int ImagePartitions
)
{
    private static readonly string[] AllCodecs = ["none", "gzip", "snappy", "lz4", "zstd"];

    public static SuiteOptions Parse(string[] args)
    {
        var options = new SuiteOptions(args[0], null, null, 1, 10, AllCodecs, [100, 1000], 0, 0);
        for (var i = 1; i < args.Length; i += 2)
        {
            if (i + 1 == args.Length)
                throw new ArgumentException($"{args[i]} is neither a suite nor an option with a value. bench/run lists the arguments.");
            options = args[i] switch
            {
                "--kafka" => options with { KafkaDirectory = args[i + 1] },
                "--earlier" => options with { Earlier = args[i + 1] },
                "--gigabytes" => options with { Gigabytes = double.Parse(args[i + 1], CultureInfo.InvariantCulture) },
                "--through" => options with { ThroughGigabytes = double.Parse(args[i + 1], CultureInfo.InvariantCulture) },
                "--codecs" => options with { Codecs = args[i + 1].Split(',') },
                "--records" => options with { RecordBytes = [.. args[i + 1].Split(',').Select(int.Parse)] },
                "--partitions" => options with { Partitions = int.Parse(args[i + 1], CultureInfo.InvariantCulture) },
                "--image" => options with { ImagePartitions = int.Parse(args[i + 1], CultureInfo.InvariantCulture) },
                _ => throw new ArgumentException($"Unknown option {args[i]}."),
            };
        }

        return options;
    }
}
