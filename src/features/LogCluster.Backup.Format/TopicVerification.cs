using LogCluster.Core.Buffers;
using LogCluster.Core.Waiting;
using LogCluster.Records;

namespace LogCluster.Backup.Format;

/// <summary>The result of verifying all data that a restore point contains for one topic.</summary>
/// <param name="RecordCount">Without markers, but with aborted records.</param>
/// <param name="Damage">The end of a sentence for each object that is missing or damaged.</param>
public sealed record TopicVerification(long RecordCount, long SizeBytes, IReadOnlyList<string> Damage)
{
    private const int ReadsAtOnce = 4;

    /// <summary>
    /// Checks that the extents cover each offset, that each has its checksum, and that its batches have theirs and are in order. Throws
    /// <see cref="IOException"/> if the store fails.
    /// </summary>
    public static async Task<TopicVerification> RunAsync(BackupArchive archive, RestorePoint.SavedTopic topic)
    {
        var damage = new SortedSet<string>(StringComparer.Ordinal);
        var recordCount = 0L;
        List<RestorePoint.Extent> extents = [];
        await TryAsync(async () =>
            extents = [.. (await new ExtentIndex(archive, topic).ReadWholeAsync()).SelectMany(partition => partition)]
        );
        await extents.ForEachAsync(ReadsAtOnce, extent => TryAsync(() => ReadAsync(extent)));
        return new(recordCount, extents.Sum(extent => (long)extent.LengthBytes), [.. damage]);

        async Task ReadAsync(RestorePoint.Extent extent)
        {
            using var buffer = new PooledBuffer(extent.LengthBytes);
            await archive.ReadAsync(topic.Id, extent, buffer.Memory);
            Interlocked.Add(ref recordCount, CountRecords(buffer.Span, extent));
        }

        async Task TryAsync(Func<Task> check)
        {
            try
            {
                await check();
            }
            catch (InvalidDataException e)
            {
                lock (damage)
                    damage.Add(e.Message);
            }
        }
    }

    private static long CountRecords(ReadOnlySpan<byte> batches, RestorePoint.Extent extent)
    {
        var (count, nextOffset) = (0L, 0L);
        while (!batches.IsEmpty)
        {
            var isSound = RecordBatchView.TryRead(batches, out var batch) == BatchReadStatus.Complete && batch.IsCrcValid();
            if (!isSound || batch.BaseOffset < nextOffset || batch.LastOffset < extent.FromOffset || batch.LastOffset >= extent.EndOffset)
                throw new InvalidDataException(
                    $"{extent.Pack} has a damaged batch after the offset {Math.Max(nextOffset, extent.FromOffset)}"
                );
            count += batch.Header.IsControl ? 0 : batch.Header.RecordCount;
            nextOffset = batch.Header.NextOffset;
            batches = batches[batch.SizeBytes..];
        }

        return count;
    }
}
