using System.Globalization;
using System.Text.Json;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.Interop.Nodes;
using LogCluster.Records;

namespace LogCluster.Interop.Mixed;

/// <summary>
/// Three nodes in one quorum with static voters. The test chooses whether Kafka or LogCluster runs each of them. Disposing kills them and
/// deletes their data.
/// </summary>
internal sealed class MixedCluster : IAsyncDisposable
{
    public const string Topic = "mixed";
    public const int Partitions = 6;

    private const string ClusterId = "e3xtC2ZqSVWV-9h0vCPgYA";
    private const int Count = 3;

    private readonly string _directory;

    private MixedCluster(string directory, MixedNode[] nodes) => (_directory, Nodes) = (directory, nodes);

    /// <summary>Node 1, 2 and 3.</summary>
    public IReadOnlyList<MixedNode> Nodes { get; }

    public string Bootstrap => string.Join(',', Nodes.Select(node => node.Bootstrap));

    /// <summary>Formats the nodes with Kafka's program, starts each with the given program, and creates the topic.</summary>
    public static Task<MixedCluster> StartAsync(params NodeProgram[] programs) => StartAsync(kafkaHome: null, programs);

    /// <param name="kafkaHome">See <see cref="MixedNode.KafkaHome"/>.</param>
    public static Task<MixedCluster> StartAsync(string? kafkaHome, params NodeProgram[] programs) =>
        StartAsync(kafkaHome, release: null, programs);

    /// <param name="release">See <see cref="MixedNode.Release"/>.</param>
    public static async Task<MixedCluster> StartAsync(string? kafkaHome, string? release, NodeProgram[] programs)
    {
        var directory = Directory.CreateTempSubdirectory("logcluster-mixed-").FullName;
        int[] controllers = [.. Enumerable.Range(0, Count).Select(_ => Ports.Free())];
        var voters = string.Join(
            ',',
            controllers.Select((port, i) => string.Create(CultureInfo.InvariantCulture, $"{i + 1}@127.0.0.1:{port}"))
        );
        var cluster = new MixedCluster(
            directory,
            [
                .. Enumerable
                    .Range(1, Count)
                    .Select(id => new MixedNode(id, Ports.Free(), Path.Combine(directory, $"{id}"))
                    {
                        KafkaHome = kafkaHome,
                        Release = release,
                    }),
            ]
        );
        try
        {
            foreach (var (node, controllerPort) in cluster.Nodes.Zip(controllers))
                await node.FormatAsync(ClusterId, voters, controllerPort);
            await Task.WhenAll(cluster.Nodes.Zip(programs, (node, program) => node.StartAsync(program)));
            await cluster.CreateTopicAsync();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    private async Task CreateTopicAsync()
    {
        using var admin = StockClient.Admin(Bootstrap);
        await Wait.UntilAsync(() => admin.GetMetadata(Wait.DefaultTimeout).Brokers.Count == Count);
        await admin.CreateTopicsAsync([
            new TopicSpecification
            {
                Name = Topic,
                NumPartitions = Partitions,
                ReplicationFactor = Count,
            },
        ]);
        await AllInSyncAsync();
        await LeadersReadyAsync(Bootstrap);
    }

    /// <summary>
    /// Completes when every partition of the new topic is served by its leader. A Kafka node that becomes ready between the first two
    /// batches of a producer rejects the first and appends the second (KAFKA-15591). librdkafka reports both as delivered.
    /// </summary>
    public static Task LeadersReadyAsync(string bootstrap)
    {
        return Wait.UntilAsync(AreLeadersReady);

        bool AreLeadersReady()
        {
            try
            {
                return EndOffsetOf(bootstrap) == 0;
            }
            catch (KafkaException)
            {
                return false;
            }
        }
    }

    /// <summary>Completes when all replicas are in sync, according to another node than the one that just started.</summary>
    public async Task AllInSyncAsync(MixedNode? except = null)
    {
        using var admin = StockClient.Admin(Nodes.First(node => node != except).Bootstrap);
        await Wait.UntilAsync(
            () =>
                admin
                    .GetMetadata(Wait.DefaultTimeout)
                    .Topics.All(topic => topic.Partitions.All(partition => partition.InSyncReplicas.Length == partition.Replicas.Length)),
            timeout: Wait.LongTimeout
        );
    }

    /// <summary>Makes a node the preferred leader of every partition, and elects it with Kafka's own programs.</summary>
    public async Task LeadAllFromAsync(MixedNode leader)
    {
        int[] replicas = [.. Nodes.OrderBy(node => node != leader).Select(node => node.Id)];
        await MoveAsync([.. Enumerable.Range(0, Partitions).Select(index => (Topic, index, replicas))]);
        await KafkaTools
            .Run("leader-election", "--bootstrap-server", Bootstrap, "--election-type", "preferred", "--all-topic-partitions")
            .RunAsync();
        await LedByAsync(Topic, leader);
    }

    /// <summary>Assigns replicas with Kafka's own tool. They may still have to copy the log.</summary>
    public async Task MoveAsync(params (string Topic, int Partition, int[] Replicas)[] moves)
    {
        var assigned = string.Join(
            ',',
            moves.Select(move =>
                $$"""{"topic":"{{move.Topic}}","partition":{{move.Partition}},"replicas":[{{string.Join(',', move.Replicas)}}]}"""
            )
        );
        var file = Path.Combine(_directory, "moves.json");
        await File.WriteAllTextAsync(file, $$"""{"version":1,"partitions":[{{assigned}}]}""");
        await KafkaTools
            .Run("reassign-partitions", "--bootstrap-server", Bootstrap, "--reassignment-json-file", file, "--execute")
            .RunAsync();
    }

    /// <summary>Completes when the node leads every partition of the topic.</summary>
    public async Task LedByAsync(string topic, MixedNode leader)
    {
        using var admin = StockClient.Admin(Bootstrap);
        await Wait.UntilAsync(() =>
            admin.GetMetadata(topic, Wait.DefaultTimeout).Topics.Single().Partitions.All(partition => partition.Leader == leader.Id)
        );
    }

    /// <summary>Raises kraft.version to 1 with Kafka's own tool, as soon as every voter has registered with the leader.</summary>
    public async Task UpgradeQuorumAsync()
    {
        var upgrade = KafkaTools.Run("features", "--bootstrap-server", Bootstrap, "upgrade", "--feature", "kraft.version=1");
        var (exitCode, output, errors) = await Wait.ForAsync(upgrade.TryAsync, result =>
            !(result.Output + result.Errors).Contains("not all of the voters support it", StringComparison.Ordinal)
        );
        Assert.True(exitCode == 0, output + errors);
    }

    /// <summary>The directories of the voters, ordered by node; none for static voters.</summary>
    public async Task<IReadOnlyList<string>> VoterDirectoriesAsync()
    {
        var lines = await QuorumText.Logctl(Bootstrap, "quorum", "describe", "-o", "jsonl").OutputAsync();
        var directories = new List<string>();
        foreach (var line in lines.Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            using var row = JsonDocument.Parse(line);
            if (
                row.RootElement.GetProperty("role").GetString() != "observer"
                && row.RootElement.GetProperty("directory").GetString() is { } directory
            )
                directories.Add(directory);
        }

        return directories;
    }

    /// <summary>The bytes of a partition's segments on the disk of a node.</summary>
    public static byte[] LogOf(MixedNode node, int partition) =>
        [
            .. Directory
                .GetFiles(Path.Combine(node.DataDirectory, string.Create(CultureInfo.InvariantCulture, $"{Topic}-{partition}")), "*.log")
                .Order(StringComparer.Ordinal)
                .SelectMany(File.ReadAllBytes),
        ];

    /// <summary>The producer epoch of a committed record, from the longest replica. All replicas must be in sync.</summary>
    public static short ProducerEpochAt(IEnumerable<MixedNode> nodes, int partition, long offset)
    {
        foreach (var batch in new RecordBatchEnumerator(nodes.Select(node => LogOf(node, partition)).MaxBy(log => log.Length)))
        {
            if (offset < batch.Header.NextOffset)
                return batch.Header.ProducerEpoch;
        }

        throw new InvalidDataException($"No replica of {Topic}-{partition} contains offset {offset}.");
    }

    public long EndOffset() => EndOffsetOf(Bootstrap);

    /// <summary>The sum of the end offsets of all partitions of the topic.</summary>
    public static long EndOffsetOf(string bootstrap)
    {
        using var consumer = StockClient.Consumer(bootstrap, Topic);
        return Enumerable
            .Range(0, Partitions)
            .Sum(index => consumer.QueryWatermarkOffsets(new TopicPartition(Topic, index), Wait.DefaultTimeout).High.Value);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var node in Nodes)
            await node.DisposeAsync();
        Directory.Delete(_directory, recursive: true);
    }

    /// <summary>Moves all partitions of a coordinator's topic to one node.</summary>
    public async Task CoordinateOnAsync(MixedNode node, string topic = "__consumer_offsets")
    {
        await MoveAsync([.. Enumerable.Range(0, 3).Select(index => (topic, index, new[] { node.Id }))]);
        await LedByAsync(topic, node);
    }
}
