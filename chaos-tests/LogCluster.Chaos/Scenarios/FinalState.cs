using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using Confluent.Kafka;
using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;
using Node = LogCluster.Chaos.Nodes.Node;

namespace LogCluster.Chaos.Scenarios;

/// <summary>Writes into the history what the partitions have when all clients have stopped.</summary>
internal static class FinalState
{
    private const int ChecksumLength = 12;
    private static readonly TimeSpan CatchUpMax = TimeSpan.FromSeconds(10);

    /// <summary>Afterwards only the bucket has the records of the tiered topics.</summary>
    public static Task AwaitEmptyDisksAsync(Cluster cluster) =>
        Wait.UntilAsync(
            () =>
                cluster
                    .Nodes.SelectMany(node => Workload.Tiered.SelectMany(node.ReplicasOf))
                    .All(replica => new DirectoryInfo(replica).GetFiles("*.log") is [{ Exists: true, Length: 0 }]),
            goal: "the tiered topics to leave the disks"
        );

    public static void Read(Cluster cluster, HistoryWriter history)
    {
        using var consumer = StockClient.Consumer(cluster.Bootstrap, Workload.Ordered, reportsEnds: true);
        var left = Workload.All.ToDictionary(
            partition => partition,
            partition => consumer.QueryWatermarkOffsets(partition, Wait.DefaultTimeout).High
        );
        // The last record of a transaction is a marker, which consumers do not get.
        foreach (var (partition, end) in left.Where(partition => partition.Key.Topic != Workload.Copied))
            history.Add(new LogEnd(RecordProducer.NameOf(partition), end));
        foreach (var empty in left.Where(partition => partition.Value == 0).ToList())
            left.Remove(empty.Key);
        consumer.Assign(left.Keys.Select(partition => new TopicPartitionOffset(partition, Offset.Beginning)));
        // If no record comes, the checker notices that a log ends too early.
        while (left.Count > 0 && consumer.Consume(Wait.DefaultTimeout) is { } read)
        {
            if (read.IsPartitionEOF)
                left.Remove(read.TopicPartition);
            else
                history.Add(
                    new RecordStored(RecordProducer.NameOf(read.TopicPartition), read.Offset, Encoding.UTF8.GetString(read.Message.Value))
                );
        }
    }

    /// <summary>
    /// Followers copy the bytes of their leader, so in the end all replicas have the same, unless each compacts its own. The last records
    /// may take a moment.
    /// </summary>
    public static async Task CompareReplicasAsync(Cluster cluster, HistoryWriter history)
    {
        var clock = Stopwatch.StartNew();
        foreach (var partition in Workload.All.Where(partition => partition.Topic != Workload.Compacted))
        {
            List<ReplicaContent> replicas = [];
            await Wait.IsReachedAsync(
                () =>
                {
                    replicas = [.. cluster.Nodes.Select(node => ContentOf(node, partition)).OfType<ReplicaContent>()];
                    return Task.FromResult(replicas.DistinctBy(replica => replica.Checksum).Count() <= 1);
                },
                CatchUpMax - clock.Elapsed
            );
            replicas.ForEach(history.Add);
        }
    }

    /// <summary>Stops all nodes and checks their files. Whatever the faults did, recovery and repair must have left them sound.</summary>
    public static async Task VerifyFilesAsync(Cluster cluster, HistoryWriter history)
    {
        var logctl = Executables.Logctl;
        await Task.WhenAll(
            cluster
                .Nodes.Concat(cluster.Pair?.Standby.Nodes ?? [])
                .Select(async node =>
                {
                    await node.TerminateAsync();
                    foreach (var directory in node.LogDirectories)
                    {
                        var (exitCode, output, errors) = await new Tool(logctl, "log", "verify", directory).TryAsync();
                        history.Add(new DirectoryVerified(node.Host, exitCode, (output + errors).Trim()));
                    }
                })
        );
    }

    private static ReplicaContent? ContentOf(Node node, TopicPartition partition)
    {
        var name = RecordProducer.NameOf(partition);
        if (node.ReplicasOf(partition.Topic).FirstOrDefault(replica => Path.GetFileName(replica) == name) is not { } directory)
            return null;
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        foreach (var segment in Directory.GetFiles(directory, "*.log").Order(StringComparer.Ordinal))
            hash.AppendData(File.ReadAllBytes(segment));
        return new ReplicaContent(node.Id, name, Convert.ToHexStringLower(hash.GetHashAndReset())[..ChecksumLength]);
    }
}
