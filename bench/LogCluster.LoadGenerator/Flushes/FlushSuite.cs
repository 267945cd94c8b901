using System.Diagnostics;
using System.Globalization;
using LogCluster.Core.Wire;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;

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
    private const int RecordBytes = 1_000;
    private const short CreateTopicsVersion = 5;
    private const short ProduceVersion = 7;
    private const double BatchMegabytes = RecordsPerBatch * RecordBytes / 1e6;
    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(120);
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
            await CreateAsync(row);
        // The first round warms up and creates files.
        for (var round = 0; round <= rounds; round++)
        {
            foreach (var row in rows)
            {
                var (batches, latencies) = await LoadAsync(row, Connections, InFlight);
                var single = await LoadAsync(row, connections: 1, inFlight: 1);
                if (round > 0)
                    row.Add(batches * BatchMegabytes / RoundTime.TotalSeconds, latencies, single.Latencies);
            }
        }

        Print(rows);
        return 0;
    }

    private static Task<BrokerClient> ConnectAsync(FlushRow row) =>
        BrokerClient.ConnectAsync(
            new TcpNetwork(new TcpNetworkOptions()),
            new PeerAddress("127.0.0.1", row.Broker.Port),
            "bench",
            TimeProvider.System,
            Timeout
        );

    private static async Task CreateAsync(FlushRow row)
    {
        using var client = await ConnectAsync(row);
        var request = new CreateTopicsRequest
        {
            TimeoutMs = (int)Timeout.TotalMilliseconds,
            Topics =
            [
                new()
                {
                    Name = row.Topic,
                    NumPartitions = row.Partitions,
                    ReplicationFactor = 1,
                    Configs =
                    [
                        .. row.Configs.Select(config => new CreateTopicsRequest.CreatableTopicConfig
                        {
                            Name = config.Key,
                            Value = config.Value,
                        }),
                    ],
                },
            ],
        };
        using var response = await client.SendAsync(request, CreateTopicsVersion, Timeout);
        Check(response.Body.Topics[0].ErrorCode);
    }

    /// <summary>
    /// Each connection sends batches to one partition after the other. Returns how many were acknowledged in the time of a round.
    /// </summary>
    private static async Task<(int Batches, Latencies Latencies)> LoadAsync(FlushRow row, int connections, int inFlight)
    {
        PageCache.Flush();
        var latencies = new Latencies();
        var clock = Stopwatch.StartNew();
        var batches = await Task.WhenAll(
            Enumerable
                .Range(0, connections)
                .Select(async first =>
                {
                    using var client = await ConnectAsync(row);
                    var partition = first;
                    var counts = await Task.WhenAll(
                        Enumerable
                            .Range(0, inFlight)
                            .Select(async _ =>
                            {
                                var count = 0;
                                for (; clock.Elapsed < RoundTime; count++)
                                    await latencies.TimeAsync(() =>
                                        ProduceAsync(client, row.Topic, Interlocked.Add(ref partition, connections) % row.Partitions)
                                    );
                                return count;
                            })
                    );
                    return counts.Sum();
                })
        );
        return (batches.Sum(), latencies);
    }

    private static async Task<bool> ProduceAsync(BrokerClient client, string topic, int partition)
    {
        using var batch = new RecordBatchBuilder();
        for (var i = 0; i < RecordsPerBatch; i++)
            batch.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), NullableBytes.Null, Value);
        var request = new ProduceRequest
        {
            Acks = -1,
            TimeoutMs = (int)Timeout.TotalMilliseconds,
            TopicData = [new() { Name = topic, PartitionData = [new() { Index = partition, Records = new RecordData(batch.Build()) }] }],
        };
        using var response = await client.SendAsync(request, ProduceVersion, Timeout);
        Check(response.Body.Responses[0].PartitionResponses[0].ErrorCode);
        return true;
    }

    private static readonly byte[] Value = Payload.Of(RecordBytes)[0];

    private static void Check(Core.ErrorCode error)
    {
        if (error != Core.ErrorCode.None)
            throw new InvalidOperationException($"the broker returned {error}");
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

    public string Topic => $"{policy.Split('.')[0]}-{partitions}";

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
