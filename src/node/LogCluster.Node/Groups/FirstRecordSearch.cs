using LogCluster.Core;
using LogCluster.Records;
using LogCluster.Replication.InSync;

namespace LogCluster.Node.Groups;

/// <summary>
/// Finds the first record that a read_committed consumer gets from some offset on, and reads only headers for that. One instance serves
/// one request or one sample, and bounds the work for all its offsets together. Not thread-safe.
/// </summary>
public sealed class FirstRecordSearch
{
    /// <summary>Each offset may pass so many batches, such as a marker, even when the others have used up what they share.</summary>
    private const int OwnBatchesMax = 3;

    private const int SharedBatchesMax = 10_000;

    private int _sharedBatches;

    /// <summary>The last search. Many groups stand before the same aborted batches, so ascending offsets continue from its end.</summary>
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
            // The partition deals with its own disk.
        }

        return new(offset, -1);
    }
}

/// <param name="TimestampMs">The largest of its batch; -1 if the search has stopped at the offset without a record.</param>
public sealed record FirstRecord(long Offset, long TimestampMs);
