using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Groups;

/// <summary>
/// Finds the first record that a read_committed consumer would receive from an offset, by reading only batch headers. One instance serves
/// one request or sample, and limits the total work for all its offsets. Not thread-safe.
/// </summary>
public sealed class FirstRecordSearch
{
    /// <summary>
    /// The number of batches, such as transaction markers, that each search may read even after the shared budget is exhausted.
    /// </summary>
    private const int OwnBatchesMax = 3;

    private const int SharedBatchesMax = 10_000;

    private int _sharedBatches;

    /// <summary>
    /// The range that the previous search skipped. Many groups are positioned before the same aborted batches, so a search within this
    /// range resumes at its end.
    /// </summary>
    private (Partition? Partition, long FromOffset, long ToOffset) _passed;

    public FirstRecord Find(Partition partition, long offset)
    {
        var isPassed = _passed.Partition == partition && _passed.FromOffset <= offset && offset <= _passed.ToOffset;
        var found = Search(partition, isPassed ? _passed.ToOffset : offset);
        _passed = (partition, offset, found.Offset);
        return found;
    }

    private FirstRecord Search(Partition partition, long offset)
    {
        try
        {
            Span<byte> bytes = stackalloc byte[RecordBatchLayout.HeaderSizeBytes];
            for (var count = 0; count < OwnBatchesMax || _sharedBatches < SharedBatchesMax; count++)
            {
                _sharedBatches += count < OwnBatchesMax ? 0 : 1;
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
            // The partition handles its own disk failures.
        }

        return new(offset, -1);
    }
}

/// <summary>The offset and timestamp at which a search for the first readable record ended.</summary>
/// <param name="TimestampMs">The maximum timestamp of the record's batch; -1 if the search stopped without finding a record.</param>
public sealed record FirstRecord(long Offset, long TimestampMs);
