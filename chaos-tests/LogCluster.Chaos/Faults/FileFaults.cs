using System.Buffers.Binary;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Faults;

/// <summary>Damage to the files of a node that was killed, while the other nodes have everything.</summary>
internal static class FileFaults
{
    /// <summary>No checksum covers the base offset, the length, the leader epoch and the format of a batch.</summary>
    private const int UncheckedBytes = 17;

    private const int LengthPosition = 8;
    private const int BatchOverheadBytes = 12;
    private static readonly TimeSpan BackupAge = TimeSpan.FromSeconds(4);

    /// <summary>Flips a bit in one batch of each partition of a topic.</summary>
    public static Fault FlipBits(Node node, string topic, Random random) =>
        Damage("flipped bits", node, () => ForEachLog(node, topic, path =>
            {
                var bytes = File.ReadAllBytes(path);
                var batches = new List<(int Start, int Length)>();
                for (var at = 0; at + UncheckedBytes < bytes.Length; )
                {
                    var length = BatchOverheadBytes + BinaryPrimitives.ReadInt32BigEndian(bytes.AsSpan(at + LengthPosition));
                    batches.Add((at, Math.Min(length, bytes.Length - at)));
                    at += length;
                }

                if (batches.Count == 0)
                    return;
                var (start, size) = random.Any(batches);
                bytes[start + random.Next(UncheckedBytes, size)] ^= (byte)(1 << random.Next(8));
                File.WriteAllBytes(path, bytes);
            }));

    /// <summary>Takes away the end of each partition of a topic.</summary>
    public static Fault Truncate(Node node, string topic, Random random) =>
        Damage("truncated files", node, () => ForEachLog(node, topic, path =>
            {
                using var file = File.OpenWrite(path);
                file.SetLength((long)(file.Length * random.NextDouble()));
            }));

    public static Fault Wipe(Node node) =>
        new(
            "wiped directory",
            $"{node}",
            TimeSpan.Zero,
            async () =>
            {
                await node.KillAsync();
                await Cluster.WipeAsync(node);
            },
            node.StartAsync
        );

    /// <summary>Replaces the directories of the node by copies that are some seconds old.</summary>
    public static Fault RestoreBackup(Node node) =>
        new(
            "old backup",
            $"{node}",
            TimeSpan.Zero,
            async () =>
            {
                var backup = Directory.CreateTempSubdirectory("logcluster-backup-").FullName;
                await node.KillAsync();
                foreach (var (index, directory) in node.LogDirectories.Index())
                    await new Tool("cp", "-a", directory, Path.Combine(backup, $"{index}")).RunAsync();
                await node.StartAsync();
                await RealTime.PassAsync(BackupAge);
                await node.KillAsync();
                await Cluster.EmptyAsync(node);
                foreach (var (index, directory) in node.LogDirectories.Index())
                    await new Tool("cp", "-a", $"{Path.Combine(backup, $"{index}")}/.", directory).RunAsync();
                Directory.Delete(backup, recursive: true);
            },
            node.StartAsync
        );

    private static Fault Damage(string name, Node node, Action damage) =>
        new(
            name,
            $"{node}",
            TimeSpan.Zero,
            async () =>
            {
                await node.KillAsync();
                damage();
            },
            node.StartAsync
        );

    private static void ForEachLog(Node node, string topic, Action<string> change)
    {
        foreach (var replica in node.ReplicasOf(topic).Order(StringComparer.Ordinal))
            change(Directory.GetFiles(replica, "*.log").Order(StringComparer.Ordinal).Last());
    }
}
