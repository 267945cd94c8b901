using System.Buffers;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Records;
using LogCluster.Replication.InSync;
using LogCluster.Storage;

namespace LogCluster.DeliveryEngine.Queues;

/// <summary>
/// Caches unpacked batches for members that fetch a few records at a time, so later deliveries need no read or decompression. The more
/// batches are in use, the less of each is cached. All queues of a node share the cache. Thread-safe.
/// </summary>
public sealed class BatchExcerpts(MemoryBudget budget, TimeProvider time)
{
    /// <summary>The maximum decompressed batch size for excerpts. Larger batches are sent whole.</summary>
    private const int DecompressedBytesMax = 32 << 20;
    private const long CacheBytesMax = 128 << 20;

    private static readonly TimeSpan IdleTimeMax = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The unpacked batches. The key has the leader epoch, because a truncation may give the same offsets to other records.
    /// </summary>
    private readonly BudgetedCache<(TopicIdPartition, LeaderEpoch, long BaseOffset), UnpackedBatch> _cache = new(
        budget,
        Math.Min(CacheBytesMax, budget.LimitBytes / 3),
        time
    );

    private static int AheadBytesMax => Knob.Of(DecompressedBytesMax);

    /// <summary>
    /// Writes a batch containing only the records at the given ascending offsets. Returns false if a record is missing, or the source batch
    /// is corrupt or too large. Throws <see cref="IOException"/>.
    /// </summary>
    public bool TryWrite(Partition partition, LeaderEpoch epoch, long baseOffset, List<long> offsets, IBufferWriter<byte> target)
    {
        var key = (new TopicIdPartition(partition.TopicId, partition.TopicPartition.Partition), epoch, baseOffset);
        var batch = _cache.Find(key);
        if (batch?.Covers(offsets[0], offsets[^1]) != true)
        {
            using var cursor = new LogCursor(partition.Log, offsets[0], bytesMax: 1);
            if (!cursor.MoveNext())
                return false;
            var aheadBytes = Math.Min(AheadBytesMax, _cache.LimitBytes / (2 * (_cache.Count + 1)));
            batch = new(cursor.View, offsets[0], offsets[^1], aheadBytes, DecompressedBytesMax);
            _cache.Set(key, batch, batch.SizeBytes);
        }
        if (offsets[^1] == batch.LastOffset)
            _cache.Remove(key);
        return batch.TryWriteExcerpt(offsets, target);
    }

    /// <summary>Frees the batches that no member uses any more.</summary>
    public void RemoveIdle() => _cache.RemoveIdle(IdleTimeMax);
}
