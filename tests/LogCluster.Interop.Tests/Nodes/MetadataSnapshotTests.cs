using System.Globalization;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Nodes;

/// <summary>A node that was down for too long fetches a snapshot of the metadata instead of the log (KIP-630).</summary>
public sealed class MetadataSnapshotTests
{
    private const int TopicsPerBatch = 40;

    private static readonly string[] SmallLogs =
    [
        "metadata.log.max.record.bytes.between.snapshots=4000",
        "metadata.max.retention.bytes=20000",
        "metadata.log.segment.bytes=8388608",
    ];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_node_installs_a_snapshot_if_the_log_was_deleted_while_it_was_down(bool isWiped)
    {
        await using var cluster = await BrokerCluster.StartAsync(SmallLogs);
        await CreateAsync(cluster.Nodes[0].Bootstrap, "before");
        var (away, others) = (cluster.Nodes[2], cluster.Nodes.Take(2).ToList());
        await away.KillAsync();
        await CreateAsync(cluster.Nodes[0].Bootstrap, "meanwhile");
        var reached = await QuorumText.HighWatermarkAsync(cluster);
        await Wait.UntilAsync(async () =>
        {
            await CreateAsync(cluster.Nodes[0].Bootstrap, $"more-{Guid.NewGuid():N}");
            return others.TrueForAll(node => FirstOffset(node) > reached);
        });

        if (isWiped)
            await cluster.StartWipedAsync(3);
        else
            await away.StartAgainAsync();
        away = cluster.Nodes[2];
        Assert.InRange(FirstOffset(away), reached + 1, long.MaxValue);
        Assert.NotEmpty(Directory.GetFiles(MetadataOf(away), "*.checkpoint"));
        using var admin = StockClient.Admin(away.Bootstrap);
        var topics = admin.GetMetadata(Wait.DefaultTimeout).Topics.Select(topic => topic.Topic).ToHashSet();
        Assert.All(Names("before").Concat(Names("meanwhile")), topic => Assert.Contains(topic, topics));

        // The node votes: it forms a majority with one of the others.
        await QuorumText.VotesAsync(cluster, 3);
        await cluster.Nodes[await QuorumText.LeaderAsync(cluster) is var leader and < 3 ? leader - 1 : 0].KillAsync();
        await CreateAsync(away.Bootstrap, "after");
    }

    private static string MetadataOf(BrokerProcess node) => Path.Combine(node.DataDirectory, "__cluster_metadata-0");

    private static long FirstOffset(BrokerProcess node) =>
        Directory
            .GetFiles(MetadataOf(node), "*.log")
            .Min(file => long.Parse(Path.GetFileNameWithoutExtension(file), CultureInfo.InvariantCulture));

    private static IEnumerable<string> Names(string stem) => Enumerable.Range(0, TopicsPerBatch).Select(i => $"{stem}-{i}");

    private static async Task CreateAsync(string bootstrap, string stem)
    {
        using var admin = StockClient.Admin(bootstrap);
        await admin.CreateTopicsAsync(
            Names(stem)
                .Select(name => new TopicSpecification
                {
                    Name = name,
                    NumPartitions = 1,
                    ReplicationFactor = 2,
                }),
            new() { OperationTimeout = Wait.DefaultTimeout, RequestTimeout = Wait.DefaultTimeout }
        );
    }
}
