using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using Confluent.Kafka.Admin;

namespace LogCluster.Interop.Replication;

/// <summary>Placement of replicas, and reads from followers, with stock clients and tools.</summary>
public sealed partial class ReplicaPlacesTests
{
    private const string Topic = "placed";
    private const int Records = 8_000;
    private const int RecordBytes = 1_000;
    private const int SlowBytes = 30_000;
    private const int FastBytes = 100_000_000;

    private static readonly HttpClient Http = new();

    private static readonly byte[] Lines = Encoding.UTF8.GetBytes(
        string.Concat(Enumerable.Repeat(new string('x', RecordBytes) + "\n", Records))
    );

    private static async Task CreateAsync(BrokerCluster cluster, params int[] replicas)
    {
        using var admin = StockClient.Admin(cluster.Bootstrap);
        await admin.CreateTopicsAsync([
            new TopicSpecification
            {
                Name = Topic,
                NumPartitions = 1,
                ReplicasAssignments = new() { [0] = [.. replicas] },
            },
        ]);
    }

    private static Task FillAsync(BrokerCluster cluster) =>
        new Tool("kcat", "-b", cluster.Bootstrap, "-P", "-t", Topic, "-X", "acks=all").RunAsync(write: async input =>
            await input.WriteAsync(Lines)
        );

    [Fact]
    public async Task A_consumer_reads_from_the_replica_in_its_rack()
    {
        var tens = FreeTens();
        await using var cluster = await BrokerCluster.StartAsync(
            "broker.rack=rack-{id}",
            "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
            string.Create(CultureInfo.InvariantCulture, $"logcluster.http.listener=127.0.0.1:{tens}{{id}}")
        );
        await CreateAsync(cluster, 1, 2, 3);
        await FillAsync(cluster);
        var read = await new Tool(
            "kcat",
            "-b",
            cluster.Bootstrap,
            "-C",
            "-t",
            Topic,
            "-o",
            "beginning",
            "-c",
            $"{Records}",
            "-q",
            "-X",
            "client.rack=rack-3"
        ).OutputAsync();
        Assert.Equal(Records, read.Count(letter => letter == '\n'));
        Assert.InRange(await FetchedAsync((tens * 10) + 3), Records * RecordBytes, long.MaxValue);
        // The second replica is a follower, and no client has fetched from it.
        Assert.Equal(0, await FetchedAsync((tens * 10) + 2));
    }

    /// <summary>A number that gives a free port when the id of a node follows it.</summary>
    private static int FreeTens() => (Ports.Free(Enumerable.Range(1, 13)) / 10) + 1;

    /// <summary>The bytes of the topic that the node has sent to clients and followers.</summary>
    private static async Task<long> FetchedAsync(int port)
    {
        var text = await Http.GetStringAsync($"http://127.0.0.1:{port}/metrics");
        return FetchedBytes().Match(text) is { Success: true } match
            ? (long)double.Parse(match.Groups["bytes"].Value, CultureInfo.InvariantCulture)
            : 0;
    }

    [GeneratedRegex(
        """^logcluster_topic_fetched_bytes_total\{topic="placed"\} (?<bytes>\S+)$""",
        RegexOptions.Multiline | RegexOptions.ExplicitCapture
    )]
    private static partial Regex FetchedBytes();

    [KafkaToolsFact]
    public async Task Kafkas_tool_moves_a_replica_with_a_throttle_and_removes_the_throttle()
    {
        await using var cluster = await BrokerCluster.StartAsync();
        await CreateAsync(cluster, 1, 2);
        await FillAsync(cluster);
        var file = Path.Combine(cluster.Nodes[0].DataDirectory, "move.json");
        await File.WriteAllTextAsync(file, $$"""{"version":1,"partitions":[{"topic":"{{Topic}}","partition":0,"replicas":[3,2]}]}""");
        await ReassignAsync(cluster, file, "--execute", "--throttle", $"{SlowBytes}");
        var during = await DescribeAsync(cluster);
        // With the throttle this takes minutes, and without it a moment.
        Assert.Contains("is still in progress", await ReassignAsync(cluster, file, "--verify"), StringComparison.Ordinal);
        await ReassignAsync(cluster, file, "--execute", "--additional", "--throttle", $"{FastBytes}");
        string verified;
        do verified = await ReassignAsync(cluster, file, "--verify");
        while (!verified.Contains("is completed", StringComparison.Ordinal));
        Assert.Contains("leader.replication.throttled.replicas=0:1,0:2", during, StringComparison.Ordinal);
        Assert.Contains("follower.replication.throttled.replicas=0:3", during, StringComparison.Ordinal);
        Assert.DoesNotContain("throttled.replicas=", await DescribeAsync(cluster), StringComparison.Ordinal);
        Assert.Equal(Records, StockClient.EndOffset(cluster.Bootstrap, Topic));
    }

    private static Task<string> ReassignAsync(IBrokers cluster, string file, params string[] more) =>
        KafkaTools
            .Run("reassign-partitions", ["--bootstrap-server", cluster.Bootstrap, "--reassignment-json-file", file, .. more])
            .OutputAsync();

    private static Task<string> DescribeAsync(BrokerCluster cluster) =>
        KafkaTools.Run("configs", "--bootstrap-server", cluster.Bootstrap, "--describe", "--topic", Topic).OutputAsync();

    [KafkaToolsFact]
    public async Task A_node_has_its_partitions_in_two_directories_and_Kafkas_tool_sees_them()
    {
        var (first, second) = (
            Directory.CreateTempSubdirectory("logcluster-first-").FullName,
            Directory.CreateTempSubdirectory("logcluster-second-").FullName
        );
        try
        {
            await using var broker = await BrokerProcess.StartAsync($"log.dirs={first},{second}");
            using var admin = StockClient.Admin(broker.Bootstrap);
            await admin.CreateTopicsAsync([
                new TopicSpecification
                {
                    Name = Topic,
                    NumPartitions = 4,
                    ReplicationFactor = 1,
                },
            ]);
            var described = await KafkaTools
                .Run("log-dirs", "--bootstrap-server", broker.Bootstrap, "--describe", "--topic-list", Topic)
                .OutputAsync();
            Assert.Contains($"\"logDir\":\"{second}\"", described, StringComparison.Ordinal);
            Assert.Equal(2, Directory.GetDirectories(second, $"{Topic}-*").Length);
            await broker.TerminateAsync();
            await broker.StartAgainAsync();
            Assert.Equal(
                4,
                admin.GetMetadata(Topic, Wait.DefaultTimeout).Topics.Single().Partitions.Count(partition => partition.Leader >= 0)
            );
        }
        finally
        {
            Directory.Delete(first, recursive: true);
            Directory.Delete(second, recursive: true);
        }
    }

    [KafkaToolsFact]
    public async Task Kafkas_tool_moves_a_partition_to_another_directory_of_its_node_while_a_client_writes()
    {
        const int Parts = 16;
        await using var broker = await BrokerProcess.StartAsync("log.dirs={data}/one,{data}/two");
        using var admin = StockClient.Admin(broker.Bootstrap);
        await admin.CreateTopicsAsync([
            new TopicSpecification
            {
                Name = Topic,
                NumPartitions = 1,
                ReplicationFactor = 1,
            },
        ]);
        var (one, two) = (Path.Combine(broker.DataDirectory, "one"), Path.Combine(broker.DataDirectory, "two"));
        var (old, target) = Directory.Exists(Path.Combine(one, $"{Topic}-0")) ? (one, two) : (two, one);
        var file = Path.Combine(broker.DataDirectory, "move.json");
        await File.WriteAllTextAsync(
            file,
            $$"""{"version":1,"partitions":[{"topic":"{{Topic}}","partition":0,"replicas":[1],"log_dirs":["{{target}}"]}]}"""
        );

        var filling = new Tool("kcat", "-b", broker.Bootstrap, "-P", "-t", Topic, "-X", "acks=all").RunAsync(write: async input =>
        {
            foreach (var part in Enumerable.Range(0, Parts))
            {
                await input.WriteAsync(Lines.AsMemory(part * Lines.Length / Parts, Lines.Length / Parts));
                await input.FlushAsync();
                await RealTime.PassAsync(200);
            }
        });
        await ReassignAsync(broker, file, "--execute");
        string verified;
        do verified = await ReassignAsync(broker, file, "--verify");
        while (verified.Contains("still in progress", StringComparison.Ordinal));
        await filling;

        Assert.Contains($"Reassignment of replica {Topic}-0-1 completed successfully.", verified, StringComparison.Ordinal);
        Assert.True(Directory.Exists(Path.Combine(target, $"{Topic}-0")));
        Assert.False(Directory.Exists(Path.Combine(old, $"{Topic}-0")));
        Assert.Equal(Records, StockClient.EndOffset(broker.Bootstrap, Topic));
        await broker.RestartAsync(killed: true);
        Assert.Equal(Records, StockClient.EndOffset(broker.Bootstrap, Topic));
    }
}
