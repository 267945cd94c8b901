using System.Buffers.Binary;
using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.Core.Wire;
using LogCluster.LoadGenerator.Clusters;
using LogCluster.Networking;
using LogCluster.Networking.Tcp;
using LogCluster.Protocol;
using LogCluster.Records;
using ErrorCode = LogCluster.Core.ErrorCode;

namespace LogCluster.LoadGenerator.Compaction;

/// <summary>
/// Measures the compaction of a partition with millions of keys, and whether it disturbs a producer. Afterwards every key must have its
/// last value.
/// </summary>
internal static class CompactionSuite
{
    private const int Port = 24_092;
    private const int KafkaPort = 24_592;
    private const int DefaultKeys = 10_000_000;
    private const int Rounds = 3;
    private const int RecordsPerBatch = 10_000;
    private const int RecordsPerSecond = 1_000;
    private const short ProduceVersion = 7;
    private const string Topic = "keys";
    private const string Steady = "steady";

    /// <summary>Has no common factor with the number of keys, so the rounds write each key once, in another order.</summary>
    private const long Stride = 7_368_787;

    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(10);

    /// <summary>Longer than the pause between two compactions.</summary>
    private static readonly TimeSpan UnchangedTime = TimeSpan.FromSeconds(25);
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(15);

    /// <param name="args">The number of keys.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var keys = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : DefaultKeys;
        Console.WriteLine($"{keys:N0} keys, each written {Rounds} times, load {File.ReadAllText("/proc/loadavg").Split(' ')[0]}");
        Console.WriteLine("| broker | before | after | time | CPU | peak memory | produce 99 % before | meanwhile |");
        Console.WriteLine("|---|---|---|---|---|---|---|---|");
        await using (var own = new LogClusterBroker(options.Server, Port))
            await MeasureAsync(own, keys);
        if (options.KafkaDirectory is { } scripts)
        {
            await using var kafka = new KafkaBroker(scripts, KafkaPort);
            await MeasureAsync(kafka, keys);
        }

        return 0;
    }

    private static async Task MeasureAsync(Broker broker, int keys)
    {
        broker.Start();
        await FirstProduce.TimeAsync(() => { }, broker.Port);
        using var admin = new AdminClientBuilder(new AdminClientConfig { BootstrapServers = broker.Bootstrap })
            .SetLogHandler((_, _) => { })
            .Build();
        await admin.CreateTopicsAsync([
            new()
            {
                Name = Steady,
                NumPartitions = 1,
                ReplicationFactor = 1,
            },
            new()
            {
                Name = Topic,
                NumPartitions = 1,
                ReplicationFactor = 1,
                Configs = new(StringComparer.Ordinal) { ["segment.bytes"] = $"{16 << 20}", ["min.cleanable.dirty.ratio"] = "0.01" },
            },
        ]);
        var producer = new SteadyProducer(broker.Bootstrap, new(RecordsPerSecond, Acks.All), _ => new(Steady, 0));
        await Task.Delay(QuietTime);
        await WriteAsync(broker.Port, keys);
        var before = broker.BytesOf($"{Topic}-0");
        producer.Forget();
        await Task.Delay(QuietTime);
        var quiet = producer.Latencies.At(0.99);
        producer.Forget();
        var cpuBefore = broker.Figures.CpuSeconds;
        await admin.IncrementalAlterConfigsAsync(
            new()
            {
                [new() { Type = ResourceType.Topic, Name = Topic }] =
                [
                    new()
                    {
                        Name = "cleanup.policy",
                        Value = "compact",
                        IncrementalOperation = AlterConfigOpType.Set,
                    },
                ],
            }
        );
        var (took, meanwhile, figures) = await UntilCompactedAsync(broker, producer, before);
        producer.Stop();
        Console.WriteLine(
            $"| {broker.Name} | {before / 1e6:F0} MB | {broker.BytesOf($"{Topic}-0") / 1e6:F0} MB | {took.TotalSeconds:F0} s | "
                + $"{figures.CpuSeconds - cpuBefore:F0} s | {figures.PeakMegabytes:F0} MB | {quiet:F1} ms | {meanwhile:F1} ms |"
        );
        Check(broker, keys);
    }

    /// <summary>Returns the figures at the last change of the log, so that the wait for another one does not count.</summary>
    private static async Task<(TimeSpan Took, double TailMs, ProcessFigures Figures)> UntilCompactedAsync(
        Broker broker,
        SteadyProducer producer,
        long before
    )
    {
        var clock = Stopwatch.StartNew();
        var (bytes, changed, tailMs, figures) = (before, TimeSpan.Zero, 0.0, broker.Figures);
        while (bytes == before || clock.Elapsed - changed < UnchangedTime)
        {
            if (clock.Elapsed > Timeout)
                throw new InvalidOperationException($"{broker.Name} did not compact the topic within {Timeout.TotalMinutes} minutes");
            await Task.Delay(200);
            if (broker.BytesOf($"{Topic}-0") is var now && now != bytes)
                (bytes, changed, tailMs, figures) = (now, clock.Elapsed, producer.Latencies.At(0.99), broker.Figures);
        }

        return (changed, tailMs, figures);
    }

    private static async Task WriteAsync(int port, int keys)
    {
        using var client = await BrokerClient.ConnectAsync(
            new TcpNetwork(new TcpNetworkOptions()),
            new PeerAddress("127.0.0.1", port),
            "bench",
            TimeProvider.System,
            Timeout
        );
        var (key, value) = (new byte[sizeof(int)], new byte[sizeof(int)]);
        for (var written = 0L; written < (long)keys * Rounds; )
        {
            using var batch = new RecordBatchBuilder();
            for (var i = 0; i < RecordsPerBatch; i++, written++)
            {
                BinaryPrimitives.WriteInt32BigEndian(key, (int)(written * Stride % keys));
                BinaryPrimitives.WriteInt32BigEndian(value, (int)(written / keys));
                batch.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), key, value);
            }

            var request = new ProduceRequest
            {
                Acks = -1,
                TimeoutMs = (int)Timeout.TotalMilliseconds,
                TopicData = [new() { Name = Topic, PartitionData = [new() { Index = 0, Records = new RecordData(batch.Build()) }] }],
            };
            using var response = await client.SendAsync(request, ProduceVersion, Timeout);
            if (response.Body.Responses[0].PartitionResponses[0].ErrorCode is var error and not ErrorCode.None)
                throw new InvalidOperationException($"the broker returned {error}");
        }
    }

    private static void Check(Broker broker, int keys)
    {
        var last = new sbyte[keys];
        Array.Fill(last, (sbyte)-1);
        var config = new ConsumerConfig
        {
            BootstrapServers = broker.Bootstrap,
            GroupId = "bench",
            EnableAutoCommit = false,
            EnablePartitionEof = true,
        };
        using var consumer = new ConsumerBuilder<byte[], byte[]>(config).Build();
        consumer.Assign(new TopicPartitionOffset(Topic, 0, Offset.Beginning));
        var count = 0L;
        for (; consumer.Consume(Timeout) is { IsPartitionEOF: false } record; count++)
            last[BinaryPrimitives.ReadInt32BigEndian(record.Message.Key)] = (sbyte)
                BinaryPrimitives.ReadInt32BigEndian(record.Message.Value);
        var wrong = last.Count(round => round != Rounds - 1);
        Console.WriteLine($"{broker.Name}: {count:N0} records left, {wrong} keys without their last value");
        if (wrong > 0)
            throw new InvalidOperationException("the compaction lost records");
    }
}
