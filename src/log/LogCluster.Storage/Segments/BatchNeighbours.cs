using System.Runtime.InteropServices;

namespace LogCluster.Storage.Segments;

/// <summary>
/// Validates a batch's base offset and leader epoch, which no checksum covers, against the adjacent batches. Offsets must not overlap, and
/// epochs must not decrease.
/// </summary>
/// <param name="PreviousEnd">The offset after the batch before it, or the base offset of the segment.</param>
/// <param name="PreviousEpoch">The leader epoch of the previous batch; null if unknown.</param>
/// <param name="NextOffset">Where the next batch or segment starts; <see cref="long.MaxValue"/> if unknown.</param>
/// <param name="NextEpoch">The leader epoch of the next batch; null if unknown.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct BatchNeighbours(long PreviousEnd, LeaderEpoch? PreviousEpoch, long NextOffset, LeaderEpoch? NextEpoch)
{
    /// <summary>
    /// Returns whether a batch's offsets fit between the adjacent batches. Only compaction leaves gaps, so in a gapless log this detects
    /// every wrong offset.
    /// </summary>
    public bool HavePlaceFor(in RecordBatchHeader batch) =>
        batch.BaseOffset == PreviousEnd || (batch.BaseOffset > PreviousEnd && batch.NextOffset <= NextOffset);

    /// <summary>Returns whether a batch's leader epoch is plausible, given the epoch history and the adjacent batches.</summary>
    /// <param name="epoch">The leader epoch in the batch header.</param>
    /// <param name="known">
    /// The epoch of the batch's offset in the epoch history. If the two differ, one is corrupt, and the adjacent batches decide which.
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
