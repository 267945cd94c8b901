using System.Text.Json;
using LogCluster.Interop.Drivers;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// Coordinators of Apache Kafka and LogCluster end transactions in each other's partitions, with the protocol of KIP-890.
/// </summary>
public sealed class MixedTransactionTests
{
    private const int Producers = 3;
    private const int Records = 3_000;

    [KafkaToolsFact]
    public async Task Each_node_coordinates_transactions_in_the_partitions_of_all()
    {
        await using var cluster = await MixedCluster.StartAsync(NodeProgram.Kafka, NodeProgram.LogCluster, NodeProgram.LogCluster);
        // The hash codes of these ids follow each other, so each of the three partitions of __transaction_state has one.
        await Task.WhenAll(Enumerable.Range(0, Producers).Select(id => ProduceAsync(cluster.Bootstrap, $"producer-{id}")));

        var coordinators = (await RowsAsync(cluster, "list")).ConvertAll(row => row.GetProperty("coordinator").GetInt32());
        Assert.Equal(cluster.Nodes.Select(node => node.Id), coordinators.Order());
        var read = await new Tool(
            "kcat",
            "-b",
            cluster.Bootstrap,
            "-C",
            "-t",
            MixedCluster.Topic,
            "-e",
            "-q",
            "-f",
            "%p\n",
            "-X",
            "isolation.level=read_committed"
        ).OutputAsync();
        Assert.Equal(Producers * Records, read.Count(letter => letter == '\n'));
        Assert.Empty(await RowsAsync(cluster, "find-hanging"));

        var logs = Directory
            .GetDirectories(cluster.Nodes[1].DataDirectory, "__transaction_state-*")
            .SelectMany(directory => Directory.GetFiles(directory, "*.log"));
        var decoded = await KafkaDump.ReadAsync(logs, "--transaction-log-decoder");
        Assert.All(Enumerable.Range(0, Producers), id => Assert.Contains($"producer-{id}", decoded, StringComparison.Ordinal));
    }

    /// <summary>Begins another transaction every 50 ms.</summary>
    private static async Task ProduceAsync(string bootstrap, string id)
    {
        var (file, arguments) = KafkaTools.Class(
            "org.apache.kafka.tools.ProducerPerformance",
            "--bootstrap-server",
            bootstrap,
            "--topic",
            MixedCluster.Topic,
            "--num-records",
            $"{Records}",
            "--record-size",
            "100",
            "--throughput",
            "1000",
            "--transactional-id",
            id,
            "--transaction-duration-ms",
            "50"
        );
        await new Tool(file, arguments).RunAsync();
    }

    private static async Task<List<JsonElement>> RowsAsync(MixedCluster cluster, string command)
    {
        var lines = await QuorumText.Logctl(cluster.Bootstrap, "txn", command, "-o", "jsonl").OutputAsync();
        return [.. lines.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => JsonElement.Parse(line))];
    }
}
