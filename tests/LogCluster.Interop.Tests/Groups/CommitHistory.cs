using System.Buffers.Binary;
using System.Text;
using Confluent.Kafka;

namespace LogCluster.Interop.Groups;

/// <summary>
/// Reads a group's commits from <c>__consumer_offsets</c>. When a committed offset decreases, the history shows whether the coordinator
/// accepted a lower commit, or returned a stale offset.
/// </summary>
internal static class CommitHistory
{
    private const string OffsetsTopic = "__consumer_offsets";
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    /// <summary>Returns the commits of one partition in log order. Compaction may have removed old commits.</summary>
    public static List<(long Offset, DateTime Time)> Read(string bootstrap, string group, string topic, int partition)
    {
        // An OffsetCommit key has the version 1, and its value starts with a version and the offset.
        byte[] key = [0, 1, .. Text(group), .. Text(topic), 0, 0, 0, checked((byte)partition)];
        using var admin = StockClient.Admin(bootstrap);
        using var consumer = StockClient.Consumer(bootstrap, OffsetsTopic, reportsEnds: true);
        var commits = new List<(long, DateTime)>();
        foreach (var shard in admin.GetMetadata(OffsetsTopic, Timeout).Topics[0].Partitions)
        {
            consumer.Assign(new TopicPartitionOffset(OffsetsTopic, shard.PartitionId, Offset.Beginning));
            while (consumer.Consume(Timeout) is { IsPartitionEOF: false, Message: var record })
            {
                if (record.Value is { } value && key.AsSpan().SequenceEqual(record.Key))
                    commits.Add((BinaryPrimitives.ReadInt64BigEndian(value.AsSpan(sizeof(short))), record.Timestamp.UtcDateTime));
            }
        }

        return commits;
    }

    private static byte[] Text(string text) => [0, checked((byte)text.Length), .. Encoding.ASCII.GetBytes(text)];
}
