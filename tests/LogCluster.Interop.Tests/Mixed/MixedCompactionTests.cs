using System.Text;
using Confluent.Kafka.Admin;
using LogCluster.Interop.Drivers;

namespace LogCluster.Interop.Mixed;

/// <summary>Apache Kafka and LogCluster copy what the other has compacted: a log with gaps.</summary>
[Trait("Category", "Long")]
public sealed class MixedCompactionTests
{
    private const int Keys = 100;
    private const int Rounds = 40;
    private const int ValueBytes = 1_000;
    private const int SegmentBytes = 1 << 20;

    /// <summary>All that the sealed segments have is older than the last value of its key.</summary>
    private const int CompactedMax = SegmentBytes / ValueBytes + Keys;

    [KafkaToolsFact]
    public async Task Each_program_copies_what_the_other_has_compacted()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.Kafka, NodeProgram.LogCluster);
        var (kafka, own) = (cluster.Nodes[0], cluster.Nodes[2]);
        (string Topic, MixedNode From, MixedNode To)[] moves = [("compacted-by-kafka", kafka, own), ("compacted-by-us", own, kafka)];
        using (var admin = StockClient.Admin(cluster.Bootstrap))
            await admin.CreateTopicsAsync(moves.Select(move => Compacted(move.Topic, move.From)));
        foreach (var (topic, _, _) in moves)
            await WriteAsync(cluster.Bootstrap, topic);
        foreach (var (topic, _, _) in moves)
            await CompactedAsync(cluster.Bootstrap, topic);
        await cluster.MoveAsync([.. moves.Select(move => (move.Topic, 0, new[] { move.To.Id }))]);
        foreach (var (topic, _, to) in moves)
        {
            await cluster.LedByAsync(topic, to);
            var records = Read(cluster.Bootstrap, topic);
            Assert.InRange(records.Count, Keys, CompactedMax);
            Assert.Equal(
                Enumerable.Range(0, Keys).Select(key => $"{Rounds - 1}"),
                Enumerable.Range(0, Keys).Select(key => records.Last(record => record.Key == $"{key}").Round)
            );
            await KafkaDump.ReadAsync(Directory.GetFiles(Path.Combine(to.DataDirectory, $"{topic}-0"), "*.log"));
        }
    }

    private static TopicSpecification Compacted(string topic, MixedNode node) =>
        new()
        {
            Name = topic,
            NumPartitions = 1,
            ReplicasAssignments = new() { [0] = [node.Id] },
            Configs = new()
            {
                ["cleanup.policy"] = "compact",
                ["segment.bytes"] = $"{SegmentBytes}",
                ["min.cleanable.dirty.ratio"] = "0.01",
                ["min.insync.replicas"] = "1",
            },
        };

    /// <summary>
    /// One round after the other. A new leader may refuse the first batch, and its retry must not follow later values of the same keys.
    /// </summary>
    private static async Task WriteAsync(string bootstrap, string topic)
    {
        using var producer = StockClient.Producer(bootstrap);
        var padding = new string('.', ValueBytes);
        for (var round = 0; round < Rounds; round++)
            await Task.WhenAll(
                Enumerable
                    .Range(0, Keys)
                    .Select(key => producer.ProduceAsync(topic, new() { Key = $"{key}", Value = $"{round} {padding}" }))
            );
    }

    private static Task CompactedAsync(string bootstrap, string topic) =>
        Wait.UntilAsync(() => Read(bootstrap, topic).Count <= CompactedMax, timeout: Wait.LongTimeout);

    private static List<(string Key, string Round)> Read(string bootstrap, string topic)
    {
        using var consumer = StockClient.Consumer(bootstrap, topic, reportsEnds: true);
        var records = new List<(string, string)>();
        while (consumer.Consume(Wait.DefaultTimeout) is { IsPartitionEOF: false } record)
            records.Add((Encoding.UTF8.GetString(record.Message.Key), Encoding.UTF8.GetString(record.Message.Value).Split(' ')[0]));
        return records;
    }
}
