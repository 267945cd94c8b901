using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Decides whether recovery may believe a batch that raises the leader epoch. No checksum covers a batch's epoch, and a false one would win
/// an election against longer logs. The next batch normally confirms it. Without one, the evidence is:
/// <list type="number">
/// <item>The first batch of the next segment.</item>
/// <item>The epoch checkpoint, which is flushed before the recovery point advances.</item>
/// <item>The journal, to which <see cref="LogRecoveryReport.UnconfirmedEpoch"/> passes the question.</item>
/// </list>
/// Used once, by one thread.
/// </summary>
/// <param name="stored">The latest epoch in the checkpoint; <see cref="LeaderEpoch.None"/> if it has none.</param>
/// <param name="completeEndOffset">The offset below which the checkpoint has every epoch.</param>
internal sealed class EpochEvidence(LeaderEpoch stored, long completeEndOffset)
{
    /// <summary>The highest epoch of the batches so far, if it exceeds the stored one.</summary>
    private LeaderEpoch? _raised;

    /// <summary>The last batch so far, if nothing confirms its epoch; otherwise null.</summary>
    public UnconfirmedEpoch? Unconfirmed { get; private set; }

    /// <summary>Returns the bound for the last batch of a segment.</summary>
    /// <param name="next">The following segment; null if there is none.</param>
    public EpochBound BoundBefore(LogSegment? next)
    {
        if (next is null)
            return new(stored, completeEndOffset);
        var walker = new BatchWalker(next.File, 0, next.SizeBytes, stackalloc byte[BatchWalker.BufferBytes]);
        return !walker.MoveNext() ? new(stored, completeEndOffset)
            : walker.Current.LeaderEpoch > stored ? new(walker.Current.LeaderEpoch, long.MaxValue)
            : new(stored, long.MaxValue);
    }

    /// <summary>Accounts for the next valid batch of the log.</summary>
    public void Add(in RecordBatchHeader batch)
    {
        var highest = _raised ?? stored;
        Unconfirmed = batch.LeaderEpoch > highest ? new(batch, highest) : null;
        if (Unconfirmed is not null)
            _raised = batch.LeaderEpoch;
    }
}

/// <summary>A log's last batch, whose epoch is higher than any other evidence shows. It was never acknowledged, or is corrupt.</summary>
/// <param name="Before">The highest confirmed epoch; <see cref="LeaderEpoch.None"/> if there is none.</param>
internal sealed record UnconfirmedEpoch(RecordBatchHeader Batch, LeaderEpoch Before);
