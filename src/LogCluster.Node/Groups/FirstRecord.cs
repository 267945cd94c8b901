using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Groups;

/// <summary>The first record that a read_committed consumer gets from some offset on. The search reads only headers.</summary>
/// <param name="TimestampMs">The largest of its batch; -1 if the search has stopped at the offset without a record.</param>
public sealed record FirstRecord(long Offset, long TimestampMs)
{
    private const int BatchesMax = 5_000;

    public static FirstRecord Find(Partition partition, long offset)
    {
        try
        {
            Span<byte> bytes = stackalloc byte[RecordBatchLayout.HeaderSizeBytes];
            for (var count = 0; count < BatchesMax; count++)
            {
                var read = partition.Reading.Read(offset, LeaderEpoch.None, bytes.Length, minOneBatch: true, true);
                using var slice = read.Slice;
                if (slice is not { Length: >= RecordBatchLayout.HeaderSizeBytes })
                    break;
                slice.CopyTo(0, bytes);
                if (RecordBatchHeader.TryRead(bytes, out var batch) != BatchReadStatus.Complete)
                    break;
                if (batch is { IsControl: false, RecordCount: > 0 } && !read.IsAborted(batch))
                    return new(Math.Max(offset, batch.BaseOffset), batch.MaxTimestampMs);
                offset = batch.NextOffset;
            }
        }
        catch (IOException)
        {
            // The partition deals with its own disk.
        }

        return new(offset, -1);
    }
}
