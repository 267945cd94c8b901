using LogCluster.Core.Buffers;
using LogCluster.Records;

namespace LogCluster.Backup.Format;

/// <summary>The result of verifying all data that a restore point contains for one topic.</summary>
/// <param name="RecordCount">The number of records, including aborted records but excluding transaction markers.</param>
/// <param name="Damage">A description, as a clause, of each missing or corrupt object.</param>
public sealed record TopicVerification(long RecordCount, long SizeBytes, IReadOnlyList<string> Damage)
{
    private const int MemoryBytes = 64 << 20;

    /// <summary>
    /// Verifies a topic's backup: offset coverage, extent checksums, batch checksums and batch order. Throws <see cref="IOException"/> if
    /// the store fails.
    /// </summary>
    public static async Task<TopicVerification> RunAsync(BackupArchive archive, RestorePoint.SavedTopic topic)
    {
        var damage = new SortedSet<string>(StringComparer.Ordinal);
        var (recordCount, sizeBytes) = (0L, 0L);
        var reader = new ExtentReader(archive, topic.Id, new MemoryBudget("verify", MemoryBytes));
        await foreach (var page in new ExtentIndex(archive, topic).ReadWholeAsync((_, cause) => damage.Add(cause)))
        {
            await foreach (var (extent, batches, problem) in reader.ReadAsync(page))
            {
                sizeBytes += extent.LengthBytes;
                if (problem is null && CountRecords(batches.Span, extent) is { } count)
                    recordCount += count;
                else
                    damage.Add(problem ?? $"{extent.Pack} has a damaged batch after offset {extent.FromOffset}");
            }
        }

        return new(recordCount, sizeBytes, [.. damage]);
    }

    private static long? CountRecords(ReadOnlySpan<byte> batches, RestorePoint.Extent extent)
    {
        var (count, nextOffset) = (0L, 0L);
        while (!batches.IsEmpty)
        {
            var isSound = RecordBatchView.TryRead(batches, out var batch) == BatchReadStatus.Complete && batch.IsCrcValid();
            if (!isSound || batch.BaseOffset < nextOffset || batch.LastOffset < extent.FromOffset || batch.LastOffset >= extent.EndOffset)
                return null;
            count += batch.Header.IsControl ? 0 : batch.Header.RecordCount;
            nextOffset = batch.Header.NextOffset;
            batches = batches[batch.SizeBytes..];
        }

        return count;
    }
}
