using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// What the batches on both sides of a batch say of its base offset and leader epoch, which no checksum covers. Batches do not overlap, and
/// epochs do not go back.
/// </summary>
/// <param name="PreviousEnd">The offset after the batch before it, or the base offset of the segment.</param>
/// <param name="PreviousEpoch">Null if unknown.</param>
/// <param name="NextOffset">Where the next batch or segment starts; <see cref="long.MaxValue"/> if unknown.</param>
/// <param name="NextEpoch">Null if unknown.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct BatchNeighbours(long PreviousEnd, LeaderEpoch? PreviousEpoch, long NextOffset, LeaderEpoch? NextEpoch)
{
    /// <summary>
    /// True if the offsets of a batch fit between its neighbours. Only compaction leaves a gap before a batch. In a log without gaps no
    /// wrong offset fits.
    /// </summary>
    public bool HavePlaceFor(in RecordBatchHeader batch) =>
        batch.BaseOffset == PreviousEnd || (batch.BaseOffset > PreviousEnd && batch.NextOffset <= NextOffset);

    /// <param name="epoch">That of the batch.</param>
    /// <param name="known">
    /// That of its offset in the epoch history. If they differ, the disk has changed one of them: the other one fits the neighbours.
    /// </param>
    public bool Allow(LeaderEpoch epoch, LeaderEpoch known)
    {
        if (epoch == known || known == LeaderEpoch.None)
            return true;
        var (first, last) = (PreviousEpoch ?? epoch, NextEpoch ?? epoch);
        var isKnownRight = known >= first && known <= last;
        return epoch >= first && epoch <= last && !isKnownRight && (PreviousEpoch ?? NextEpoch) is not null;
    }
}
