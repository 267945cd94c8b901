using System.Buffers.Binary;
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
    public static IReadOnlyList<HeaderChange> Find(
        IDiskFile file,
        int sizeBytes,
        long baseOffset,
        long? endOffset,
        IReadOnlyList<EpochStart> epochs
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
                isBatch && before is { } first
                    ? EpochBetween(first, walker.Current.LeaderEpoch, batch.LeaderEpoch, offset, epochs)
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

/// <summary>A batch header correction: the file position, and the found and correct values of the base offset and leader epoch.</summary>
[StructLayout(LayoutKind.Auto)]
public readonly record struct HeaderChange(int Position, long FoundOffset, long Offset, LeaderEpoch FoundEpoch, LeaderEpoch Epoch);
