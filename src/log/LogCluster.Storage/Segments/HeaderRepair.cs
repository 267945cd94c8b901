using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Repairs corrupt base offsets and leader epochs from the adjacent batches. No checksum covers these fields, so the records are still
/// valid. If a batch exactly fills the gap between its neighbours, its offset is certain.
/// </summary>
public static class HeaderRepair
{
    /// <summary>Finds the header corrections that a segment file needs. Compaction gaps and torn writes need none.</summary>
    /// <param name="endOffset">Where the next segment starts; null for the last one.</param>
    /// <param name="epochs">The epoch history of the log, as far as it is known.</param>
    /// <param name="bound">The highest epoch that the segment's last batch can have, if that is known.</param>
    public static IReadOnlyList<HeaderChange> Find(
        IDiskFile file,
        int sizeBytes,
        long baseOffset,
        long? endOffset,
        IReadOnlyList<EpochStart> epochs,
        EpochBound? bound = null
    )
    {
        var changes = new List<HeaderChange>();
        var walker = new BatchWalker(file, 0, sizeBytes, stackalloc byte[BatchWalker.BufferBytes]);
        var (end, before) = (baseOffset, (LeaderEpoch?)null);
        for (var isBatch = walker.MoveNext(); isBatch; )
        {
            var (batch, position) = (walker.Current, walker.Position);
            isBatch = walker.MoveNext();
            var nextOffset =
                isBatch ? walker.Current.BaseOffset
                : walker.Status == BatchReadStatus.Complete ? endOffset
                : null;
            var offset = end + batch.LastOffsetDelta + 1 == nextOffset ? end : batch.BaseOffset;
            var epoch =
                isBatch && before is { } first ? EpochBetween(first, walker.Current.LeaderEpoch, batch.LeaderEpoch, offset, epochs)
                : (isBatch ? walker.Current.LeaderEpoch : bound?.At(offset)) is { } max
                    ? EpochAtEdge(before, max, batch.LeaderEpoch, offset, epochs)
                : batch.LeaderEpoch;
            if (offset != batch.BaseOffset || epoch != batch.LeaderEpoch)
                changes.Add(new HeaderChange(position, batch.BaseOffset, offset, batch.LeaderEpoch, epoch));
            (end, before) = (offset + batch.LastOffsetDelta + 1, epoch);
        }

        return changes;
    }

    /// <summary>Quickly checks whether <see cref="Find"/> might correct this batch. False means that it certainly would not.</summary>
    internal static bool MayChange(in RecordBatchHeader batch, in BatchNeighbours neighbours) =>
        (batch.BaseOffset != neighbours.PreviousEnd && neighbours.PreviousEnd + batch.LastOffsetDelta + 1 == neighbours.NextOffset)
        || batch.LeaderEpoch < neighbours.PreviousEpoch
        || batch.LeaderEpoch > neighbours.NextEpoch;

    private static LeaderEpoch EpochBetween(
        LeaderEpoch first,
        LeaderEpoch last,
        LeaderEpoch found,
        long offset,
        IReadOnlyList<EpochStart> epochs
    )
    {
        if (first > last || (found >= first && found <= last))
            return found;
        var known = epochs.LastOrDefault(entry => entry.StartOffset <= offset, new EpochStart(first, 0)).Epoch;
        return known >= first && known <= last ? known : first;
    }

    /// <summary>
    /// Returns the epoch of a segment's first or last batch. With only one neighbour, the epoch history must explain the difference by one
    /// flipped bit.
    /// </summary>
    private static LeaderEpoch EpochAtEdge(
        LeaderEpoch? min,
        LeaderEpoch max,
        LeaderEpoch found,
        long offset,
        IReadOnlyList<EpochStart> epochs
    )
    {
        var known = epochs.LastOrDefault(entry => entry.StartOffset <= offset, new EpochStart(found, 0)).Epoch;
        return found > max && known <= max && known >= (min ?? known) && BitOperations.IsPow2(found.Value ^ known.Value) ? known : found;
    }

    /// <summary>Writes the changes and makes them durable. The file must have no readers meanwhile.</summary>
    public static void Apply(IDiskFile file, IReadOnlyList<HeaderChange> changes)
    {
        if (changes.Count == 0)
            return;
        Span<byte> field = stackalloc byte[sizeof(long)];
        foreach (var change in changes)
        {
            BinaryPrimitives.WriteInt64BigEndian(field, change.Offset);
            file.Write(change.Position + RecordBatchLayout.BaseOffsetAt, field);
            BinaryPrimitives.WriteInt32BigEndian(field, change.Epoch.Value);
            file.Write(change.Position + RecordBatchLayout.LeaderEpochAt, field[..sizeof(int)]);
        }

        file.Flush();
    }
}

/// <summary>The highest leader epoch that the batches below an offset can have.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct EpochBound(LeaderEpoch Max, long EndOffset)
{
    /// <summary>Returns the highest epoch of a batch at this offset; null if it may have any.</summary>
    public LeaderEpoch? At(long offset) => offset < EndOffset ? Max : null;
}

/// <summary>A batch header correction: the file position, and the found and correct values of the base offset and leader epoch.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct HeaderChange(int Position, long FoundOffset, long Offset, LeaderEpoch FoundEpoch, LeaderEpoch Epoch);
