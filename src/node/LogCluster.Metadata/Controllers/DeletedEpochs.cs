using System.Text;
using LogCluster.Core;
using LogCluster.Metadata.Images;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Remembers the leader epochs of recently deleted topics. A new topic of the same name starts above them, so running consumers detect a
/// truncation to offset 0 (KIP-320) instead of continuing at their old positions. It also covers the deletions that
/// <see cref="DeletedTopicImage"/> lacks, such as those before an upgrade is finalized. Snapshots omit this list. Not thread-safe.
/// </summary>
internal sealed class DeletedEpochs
{
    /// <summary>The number of deletions to remember. Each topic creation scans them.</summary>
    private const int CountMax = 1_000;

    /// <summary>A ring buffer. A hash collision is harmless, because any first epoch is valid.</summary>
    private (uint NameHash, int NextEpoch)[] _entries = [];
    private int _next;

    public void Add(TopicImage topic)
    {
        Array.Resize(ref _entries, CountMax);
        _entries[_next] = (
            HashOf(topic.Name),
            topic.Partitions.Values.Select(partition => partition.LeaderEpoch.Value + 1).DefaultIfEmpty().Max()
        );
        _next = (_next + 1) % CountMax;
    }

    /// <summary>Returns the lowest leader epoch above those of the deleted topics with this name; 0 if none is known.</summary>
    public int NextOf(string topic)
    {
        var hash = HashOf(topic);
        return _entries.Where(entry => entry.NameHash == hash).Select(entry => entry.NextEpoch).DefaultIfEmpty().Max();
    }

    private static uint HashOf(string topic) => Crc32C.Compute(Encoding.UTF8.GetBytes(topic));
}
