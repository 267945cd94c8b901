using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;

namespace LogCluster.LoadGenerator.Clusters;

/// <summary>
/// Measures what one address costs librdkafka on three nodes, with six partitions of three replicas and acks=all. The ways take turns in
/// short rounds, so other work on the machine hits all of them.
/// </summary>
internal static class GatewaySuite
{
    private const int DefaultRounds = 5;
    private const int Partitions = 6;
    private const int Records = 200_000;
    private const int RecordBytes = 1_000;
    private const int Pings = 1_000;
    private const double Megabytes = Records * (RecordBytes / 1e6);

    /// <param name="args">The number of rounds.</param>
    public static async Task<int> RunAsync(string[] args)
    {
        var rounds = args.Length > 0 ? int.Parse(args[0], CultureInfo.InvariantCulture) : DefaultRounds;
        await using var cluster = await BrokerCluster.StartBehindBalancerAsync("log.segment.delete.delay.ms=0");
        (string Name, string Address)[] ways =
        [
            ("direct", cluster.Nodes[0].Bootstrap),
            ("gateway", cluster.Gateways[0]),
            ("HAProxy and gateway", cluster.Bootstrap),
        ];
        using var admin = new AdminClientBuilder(SettingsOf(ways[0].Address)).Build();
        var results = new List<(string Way, double[] Figures)>();
        // The first round warms up.
        for (var round = 0; round <= rounds; round++)
        {
            foreach (var (index, (way, address)) in ways.Index())
            {
                var topic = $"round-{round}-{index}";
                await admin.CreateTopicsAsync([new() { Name = topic, NumPartitions = Partitions }]);
                var figures = await MeasureAsync(address, topic);
                if (round > 0)
                    results.Add((way, figures));
                await admin.DeleteTopicsAsync([topic]);
            }
        }

        Console.WriteLine(
            "| way | produce, MB/s | consume, MB/s | from producer to consumer: median, ms | 99 %, ms |\n|---|---|---|---|---|"
        );
        foreach (var way in results.GroupBy(result => result.Way, result => result.Figures, StringComparer.Ordinal))
        {
            var medians = way.First().Select((_, column) => way.Select(figures => figures[column]).Order().ElementAt(rounds / 2));
            Console.WriteLine(
                $"| {way.Key} | {string.Join(" | ", medians.Select(one => one.ToString("F2", CultureInfo.InvariantCulture)))} |"
            );
        }

        return 0;
    }

    /// <summary>The client id keeps a client at the gateway that it has dialled.</summary>
    private static Dictionary<string, string> SettingsOf(string address) =>
        new(StringComparer.Ordinal)
        {
            ["bootstrap.servers"] = address,
            ["client.id"] = $"address={address}",
            ["socket.nagle.disable"] = "true",
        };

    private static async Task<double[]> MeasureAsync(string address, string topic)
    {
        var message = new Message<Null, byte[]> { Value = Payload.Of(RecordBytes)[0] };
        var partitions = Enumerable.Range(0, Partitions).Select(index => new TopicPartition(topic, index)).ToList();
        using var producer = new ProducerBuilder<Null, byte[]>(
            new ProducerConfig(SettingsOf(address)) { EnableIdempotence = true, QueueBufferingMaxMessages = Records }
        ).Build();
        using var pinger = new ProducerBuilder<Null, byte[]>(new ProducerConfig(SettingsOf(address)) { LingerMs = 0 }).Build();
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(
            new ConsumerConfig(SettingsOf(address))
            {
                GroupId = "none",
                EnableAutoCommit = false,
                FetchQueueBackoffMs = 1,
            }
        ).Build();
        foreach (var partition in partitions)
            await producer.ProduceAsync(partition, message);

        var clock = Stopwatch.StartNew();
        for (var i = Partitions; i < Records; i++)
            producer.Produce(partitions[i % Partitions], message);
        producer.Flush(Wait.LongTimeout);
        var produced = Megabytes / clock.Elapsed.TotalSeconds;

        consumer.Assign(partitions.Select(partition => new TopicPartitionOffset(partition, 0)));
        Receive();
        clock.Restart();
        for (var i = 1; i < Records; i++)
            Receive();
        var consumed = Megabytes / clock.Elapsed.TotalSeconds;

        var latencies = new Latencies();
        for (var i = 0; i < Pings; i++)
        {
            await RealTime.PassAsync(2);
            clock.Restart();
            pinger.Produce(partitions[i % Partitions], message);
            Receive();
            latencies.Add(clock.Elapsed);
        }

        pinger.Flush(Wait.DefaultTimeout);
        return [produced, consumed, latencies.At(0.5), latencies.At(0.99)];

        void Receive() => _ = consumer.Consume(Wait.DefaultTimeout) ?? throw new TimeoutException("a record did not arrive");
    }
}
