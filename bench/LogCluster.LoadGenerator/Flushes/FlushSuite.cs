using System.Globalization;

namespace LogCluster.LoadGenerator.Flushes;

/// <summary>
/// Measures what durable acknowledgements cost on one node: records acknowledged from memory, after a flush for all partitions
/// (flush.policy=group), and after a flush for each batch (flush.messages=1), there also by Kafka. Both brokers run at the same time and
/// the topics take turns in short rounds, so other work on the machine hits all of them.
/// </summary>
internal static class FlushSuite
{
    private const int Port = 34_292;
    private const int KafkaPort = 34_592;
    private const int DefaultRounds = 4;
    private const int Connections = 32;

    /// <summary>As many as a producer of Apache Kafka sends.</summary>
    private const int InFlight = 5;
    private const int RecordsPerBatch = 16;
    private const double BatchMegabytes = RecordsPerBatch * BatchLoad.RecordBytes / 1e6;
    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(2);
    private static readonly int[] PartitionCounts = [1, 100, 1_000];

    /// <param name="args">The number of rounds.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var rounds = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : DefaultRounds;
        Console.WriteLine(
            $"{DateTime.UtcNow:yyyy-MM-dd HH:mm} UTC, {Environment.ProcessorCount} cores, "
                + $"load {File.ReadAllText("/proc/loadavg").Split(' ')[0]}"
        );
        await using var own = new LogClusterBroker(options.Server, Port);
        await using var kafka = options.KafkaDirectory is { } scripts ? new KafkaBroker(scripts, KafkaPort) : null;
        own.Start();
        kafka?.Start();
        foreach (var broker in new Broker?[] { own, kafka }.OfType<Broker>())
            await FirstProduce.TimeAsync(() => { }, broker.Port);
        var rows = new List<FlushRow>();
        foreach (var partitions in PartitionCounts)
        {
            rows.Add(new FlushRow(own, "async", partitions));
            rows.Add(new FlushRow(own, "group", partitions, ("flush.policy", "group")));
            rows.Add(new FlushRow(own, "flush.messages=1", partitions, ("flush.messages", "1")));
            if (kafka is not null)
                rows.Add(new FlushRow(kafka, "flush.messages=1", partitions, ("flush.messages", "1")));
        }

        foreach (var row in rows)
            await row.Load.CreateAsync(replicas: 1, row.Configs);
        // The first round warms up and creates files.
        for (var round = 0; round <= rounds; round++)
        {
            foreach (var row in rows)
            {
                var (batches, latencies) = await row.Load.ProduceAsync(RecordsPerBatch, Connections, InFlight, RoundTime);
                var single = await row.Load.ProduceAsync(RecordsPerBatch, connections: 1, inFlight: 1, RoundTime);
                if (round > 0)
                    row.Add(batches * BatchMegabytes / RoundTime.TotalSeconds, latencies, single.Latencies);
            }
        }

        Print(rows);
        return 0;
    }

    private static void Print(List<FlushRow> rows)
    {
        Console.WriteLine();
        Console.WriteLine(
            $"| partitions | broker | acknowledged | MB/s, {Connections} connections with {InFlight} batches in flight | of async | "
                + "median, 99 % | one connection: median, 99 % |"
        );
        Console.WriteLine("|---|---|---|---|---|---|---|");
        foreach (var row in rows)
        {
            var memory = rows.First(other => other.Partitions == row.Partitions);
            Console.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"| {row.Partitions} | {row.Broker.Name} | {row.Policy} | {row.Megabytes:F1} | "
                        + $"{row.Megabytes / memory.Megabytes:F2} | {row.Loaded} ms | {row.Single} ms |"
                )
            );
        }
    }
}

/// <summary>The measurements of one topic. The medians of all rounds count, as other work on the machine disturbs single ones.</summary>
internal sealed class FlushRow(Broker broker, string policy, int partitions, params (string Key, string Value)[] configs)
{
    private readonly List<double> _megabytes = [];
    private readonly List<(double Median, double Slow)> _loaded = [];
    private readonly List<(double Median, double Slow)> _single = [];

    public Broker Broker => broker;

    public string Policy => policy;

    public int Partitions => partitions;

    public (string Key, string Value)[] Configs => configs;

    public BatchLoad Load => new(broker.Port, $"{policy.Split('.')[0]}-{partitions}", partitions);

    public double Megabytes => MedianOf(_megabytes);

    public string Loaded => Text(_loaded);

    public string Single => Text(_single);

    public void Add(double megabytes, Latencies loaded, Latencies single)
    {
        _megabytes.Add(megabytes);
        _loaded.Add((loaded.At(0.5), loaded.At(0.99)));
        _single.Add((single.At(0.5), single.At(0.99)));
    }

    private static string Text(List<(double Median, double Slow)> latencies) =>
        string.Create(
            CultureInfo.InvariantCulture,
            $"{MedianOf(latencies.Select(one => one.Median)):F1}, {MedianOf(latencies.Select(one => one.Slow)):F1}"
        );

    private static double MedianOf(IEnumerable<double> values)
    {
        var sorted = values.Order().ToList();
        return sorted[sorted.Count / 2];
    }
}
