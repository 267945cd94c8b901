using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;
using LogCluster.LoadGenerator.Clusters;

namespace LogCluster.LoadGenerator.Transactions;

/// <summary>
/// Measures what transactions cost on three nodes: throughput with a commit every 10 ms, 100 ms and 1 s beside plain acks=all, and how long
/// a commit takes. LogCluster and Kafka run at the same time and take turns in short rounds, so other work on the machine hits both.
/// </summary>
internal static class TransactionSuite
{
    private const int Port = 20_692;
    private const int KafkaPort = 23_192;
    private const int Nodes = 3;
    private const int DefaultRounds = 5;
    private const string Topic = "transactions";

    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(3);

    private static readonly string[] Settings = ["log.initial.task.delay.ms=1000", "log.retention.check.interval.ms=1000"];

    /// <summary>Without retention a fast machine fills its disk.</summary>
    private static readonly Dictionary<string, string> Retention = new(StringComparer.Ordinal)
    {
        ["segment.bytes"] = "268435456",
        ["retention.bytes"] = "1",
        ["file.delete.delay.ms"] = "1000",
    };

    /// <summary>Null for a producer without transactions.</summary>
    private static readonly TimeSpan?[] Intervals =
    [
        null,
        TimeSpan.FromMilliseconds(10),
        TimeSpan.FromMilliseconds(100),
        TimeSpan.FromSeconds(1),
    ];

    /// <param name="args">The number of rounds.</param>
    public static async Task<int> RunAsync(SuiteOptions options, string[] args)
    {
        var rounds = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : DefaultRounds;
        Console.WriteLine(
            $"{DateTime.UtcNow:yyyy-MM-dd HH:mm} UTC, {Environment.ProcessorCount} cores, "
                + $"load {File.ReadAllText("/proc/loadavg").Split(' ')[0]}"
        );
        await using var own = new NodeCluster(options.Server, Port, Nodes, settings: Settings);
        await using var kafka = options.KafkaDirectory is { } scripts ? new KafkaCluster(scripts, KafkaPort, Nodes, Settings) : null;
        var clusters = new MeasuredCluster?[] { own, kafka }
            .OfType<MeasuredCluster>()
            .ToList();
        foreach (var cluster in clusters)
            await cluster.CreateAsync([Topic], Nodes, Retention);
        var rows = clusters.SelectMany(cluster => Intervals.Select(interval => new TransactionRow(cluster, interval))).ToList();
        // The first round warms up clients, JIT and JVM.
        for (var round = 0; round <= rounds; round++)
        {
            foreach (var row in rows.OrderBy(row => (row.Interval, row.Cluster.Name)))
            {
                var (megabytes, commits) = TransactionalLoad.Run(row.Cluster.Bootstrap, Topic, Nodes, row.Interval, RoundTime);
                if (round > 0)
                    row.Add(megabytes, commits);
            }
        }

        Print(rows);
        return 0;
    }

    private static void Print(List<TransactionRow> rows)
    {
        Console.WriteLine();
        Console.WriteLine("| commit every | cluster | MB/s | of plain | commit, median | 99 % |");
        Console.WriteLine("|---|---|---|---|---|---|");
        foreach (var group in rows.GroupBy(row => row.Interval))
        {
            foreach (var row in group)
                Console.WriteLine(
                    $"| {NameOf(row.Interval)} | {row.Cluster.Name} | {row.Megabytes:F1} | "
                        + $"{row.Megabytes / rows.Find(one => one.Cluster == row.Cluster && one.Interval is null)!.Megabytes:F2} |"
                        + $" {row.Commits} |"
                );
            if (group.ToList() is [var own, var kafka])
                Console.WriteLine($"| | ratio | **{own.Megabytes / kafka.Megabytes:F2}** | | {own.CommitsOver(kafka)} |");
        }
    }

    private static string NameOf(TimeSpan? interval) => interval is { } time ? $"{time.TotalMilliseconds} ms" : "no transactions";
}

/// <summary>The rounds of one cluster with one interval.</summary>
internal sealed class TransactionRow(MeasuredCluster cluster, TimeSpan? interval)
{
    private readonly List<double> _megabytes = [];
    private readonly Latencies _commits = new();

    public MeasuredCluster Cluster => cluster;

    public TimeSpan? Interval => interval;

    /// <summary>The median of the rounds, a second.</summary>
    public double Megabytes => _megabytes.Order().ElementAt(_megabytes.Count / 2);

    public string Commits =>
        interval is null ? " | " : string.Create(CultureInfo.InvariantCulture, $"{_commits.At(0.5):F1} ms | {_commits.At(0.99):F1} ms");

    public void Add(double megabytes, IEnumerable<TimeSpan> commits)
    {
        _megabytes.Add(megabytes);
        foreach (var commit in commits)
            _commits.Add(commit);
    }

    public string CommitsOver(TransactionRow other) =>
        interval is null
            ? " | "
            : string.Create(
                CultureInfo.InvariantCulture,
                $"**{_commits.At(0.5) / other._commits.At(0.5):F2}** | **{_commits.At(0.99) / other._commits.At(0.99):F2}**"
            );
}

/// <summary>A producer of Confluent.Kafka that sends as fast as it can.</summary>
internal static class TransactionalLoad
{
    /// <summary>The topic of <see cref="RunSmall"/>, which the caller creates.</summary>
    public const string SmallTopic = "small-transactions";

    private const int RecordBytes = 1_000;
    private const double BytesPerMegabyte = 1e6;

    /// <summary>Few enough that a flush before the commit takes milliseconds.</summary>
    private const int UnacknowledgedMax = 2_000;

    /// <summary>Returns the acknowledged megabytes a second, and how long each commit took after its records were acknowledged.</summary>
    public static (double Megabytes, List<TimeSpan> Commits) Run(
        string bootstrap,
        string topic,
        int partitions,
        TimeSpan? interval,
        TimeSpan time
    )
    {
        using var producer = new ProducerBuilder<Null, byte[]>(
            new ProducerConfig
            {
                BootstrapServers = bootstrap,
                EnableIdempotence = true,
                TransactionalId = interval is null ? null : "bench",
                LingerMs = 1,
                BatchSize = 1_000_000,
                QueueBufferingMaxMessages = UnacknowledgedMax,
                DeliveryReportFields = "none",
            }
        ).Build();
        if (interval is not null)
            producer.InitTransactions(Wait.DefaultTimeout);
        var payload = Payload.Of(RecordBytes);
        var commits = new List<TimeSpan>();
        var sent = 0L;
        var clock = Stopwatch.StartNew();
        while (clock.Elapsed < time)
        {
            if (interval is null)
            {
                sent += Send(producer, topic, partitions, payload, time);
                continue;
            }

            producer.BeginTransaction();
            sent += Send(producer, topic, partitions, payload, interval.Value);
            var started = Stopwatch.GetTimestamp();
            producer.CommitTransaction(Wait.DefaultTimeout);
            commits.Add(Stopwatch.GetElapsedTime(started));
        }

        return (sent * RecordBytes / BytesPerMegabyte / clock.Elapsed.TotalSeconds, commits);
    }

    /// <summary>Commits one record and one consumer offset at a time, and returns the transactions per second.</summary>
    public static double RunSmall(string bootstrap, TimeSpan time)
    {
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(new ConsumerConfig { GroupId = SmallTopic })
            .SetLogHandler((_, _) => { })
            .Build();
        var group = consumer.ConsumerGroupMetadata;
        using var producer = new ProducerBuilder<Null, byte[]>(
            new ProducerConfig
            {
                BootstrapServers = bootstrap,
                TransactionalId = SmallTopic,
                LingerMs = 0,
                SocketNagleDisable = true,

                // With the default of 100 ms, a single retry would take as long as many transactions.
                RetryBackoffMs = 1,
            }
        ).Build();
        producer.InitTransactions(Wait.DefaultTimeout);
        var (partition, message) = (new TopicPartition(SmallTopic, 0), new Message<Null, byte[]> { Value = new byte[RecordBytes] });

        // The first transaction also looks up the leader and the group coordinator.
        Commit(offset: 0);
        var (count, clock) = (0, Stopwatch.StartNew());
        while (clock.Elapsed < time)
            Commit(++count);
        return count / clock.Elapsed.TotalSeconds;

        void Commit(long offset)
        {
            producer.BeginTransaction();
            producer.ProduceAsync(partition, message).GetAwaiter().GetResult();
            producer.SendOffsetsToTransaction([new(partition, offset)], group, Wait.DefaultTimeout);
            producer.CommitTransaction(Wait.DefaultTimeout);
        }
    }

    /// <summary>Completes when the records are acknowledged, and returns their number.</summary>
    private static long Send(IProducer<Null, byte[]> producer, string topic, int partitions, byte[][] payload, TimeSpan time)
    {
        var clock = Stopwatch.StartNew();
        var sent = 0L;
        while (clock.Elapsed < time)
        {
            try
            {
                producer.Produce(new TopicPartition(topic, (int)(sent % partitions)), new() { Value = payload[sent % payload.Length] });
                sent++;
            }
            catch (ProduceException<Null, byte[]> e) when (e.Error.Code == ErrorCode.Local_QueueFull)
            {
                Thread.Sleep(1);
            }
        }

        producer.Flush(Wait.DefaultTimeout);
        return sent;
    }
}
