using LogCluster.Core;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Upkeep;

/// <summary>
/// The decisions for one replica of a tiered log. They need the list of segments, but never the bucket, so retention goes on while that is
/// away. Belongs to the loop of the <see cref="RemoteLogManager"/>.
/// <list type="number">
/// <item>Each replica finds how far the bucket has its records, and deletes the segments that need not stay on its disk.</item>
/// <item>The leader applies the whole retention by moving the log start offset, which its followers take over.</item>
/// <item>The leader then deletes what is below that offset in the bucket.</item>
/// </list>
/// The log start offset moves only for a reason that a record shows. That a segment is missing from the list is none.
/// </summary>
internal sealed class TierMaintenance(RemoteLog remote)
{
    private volatile bool _hasTransferred;

    public RemoteLog Remote => remote;

    /// <summary>When it next looks at the log, on the monotonic clock, unless a segment rolls before.</summary>
    public long DueMs { get; set; }

    /// <summary>The leader epoch of its last look.</summary>
    public LeaderEpoch Epoch { get; private set; } = LeaderEpoch.None;

    /// <summary>When it may next copy, and delete. A failure of one does not hold up the other.</summary>
    public (long CopyMs, long DeleteMs) RetryAt { get; set; }

    /// <summary>The segments that its last look has found to delete, oldest first.</summary>
    public IReadOnlyList<RemoteSegment> Deletable { get; private set; } = [];

    /// <summary>The copy or deletion under way; it never fails.</summary>
    public Task Transfer { get; set; } = Task.CompletedTask;

    /// <summary>A transfer has ended, and no look has seen its result yet. The transfer sets it, from any thread.</summary>
    public bool HasTransferred
    {
        get => _hasTransferred;
        set => _hasTransferred = value;
    }

    /// <summary>The bucket has not taken its last copy.</summary>
    public bool HasCopyFailed { get; set; }

    /// <summary>When its last transfer began, so that the partitions take turns.</summary>
    public long TransferredMs { get; set; }

    private Partition Replica => remote.Replica;

    private PartitionLog Log => Replica.Log;

    /// <summary>A sealed segment waits for its copy, which a follower learns of only by looking.</summary>
    public bool AwaitsCopy =>
        Log.Config.Tier is { IsCopyDisabled: false }
        && Math.Max(Log.Tier.CopiedEndOffset, Log.LocalStartOffset) < Log.View.ActiveBaseOffset;

    /// <summary>Acts on a list of segments that was refreshed under this epoch. Throws <see cref="IOException"/>.</summary>
    /// <param name="abandonedBeforeMs">A copy that was seen before this monotonic time and has not finished was given up.</param>
    /// <param name="isRegular">
    /// An interval has passed since the last look. If every look could roll, each copy would cause the next.
    /// </param>
    public void Run(LeaderEpoch epoch, long wallClockMs, long abandonedBeforeMs, bool isShortOfSpace, bool isRegular)
    {
        (Epoch, Deletable) = (epoch, []);
        RestoreEpochs();
        var snapshot = Log.Tier.Snapshot();
        if (remote.ChainOf(snapshot.Epochs) is not { } chain)
            return;
        Log.Tier.OnCopied(snapshot, chain.CopiedEndFrom(snapshot.View.LocalStartOffset));
        if (Replica.CanAppend && Replica.Leadership.Epoch == epoch)
        {
            if (Log.Config.IsTiered)
                Lead(chain, snapshot.View, wallClockMs, isRegular);
            var isTiered = Log.Config.IsTiered;
            var deletable = chain.Segments.ById.Values.Where(IsDeletable(chain, isTiered, wallClockMs, abandonedBeforeMs));
            Deletable = [.. deletable.OrderBy(segment => segment.StartOffset)];
            AssertUnneeded(chain, isTiered);
        }

        remote.OnKnown();
        if (!Log.Config.IsTiered || Replica.DeleteOldSegments(wallClockMs, isShortOfSpace) == 0)
            return;
        Replica.SignalChange();
        if (isShortOfSpace)
            Log.Retention.PurgeDeleted(long.MaxValue);
    }

    /// <summary>Asserts that no segment that is about to be deleted serves an offset of the log.</summary>
    private void AssertUnneeded(SegmentChain chain, bool isTiered)
    {
        if (Deletable.Count == 0 || !isTiered)
            return;
        var needed = chain.Within(Log.LogStartOffset, long.MaxValue).Select(extent => extent.Segment.Id).ToHashSet();
        Invariant.Check(!Deletable.Any(segment => needed.Contains(segment.Id)));
    }

    private void RestoreEpochs()
    {
        var snapshot = Log.Tier.Snapshot();
        if (
            remote.ChainOf(snapshot.Epochs)?.FindEarlierEpochs(snapshot.View.LogStartOffset, snapshot.View.LocalStartOffset)
            is [_, ..] earlier
        )
        {
            Log.Tier.RestoreEpochs(snapshot, earlier);
        }
        else if (snapshot.Epochs is [var first, ..] && first.StartOffset > snapshot.View.LocalStartOffset)
        {
            // Compaction has removed the first batches. The gap needs an epoch too, or no copy of that segment would count.
            Log.Tier.RestoreEpochs(snapshot, [first with { StartOffset = snapshot.View.LocalStartOffset }]);
        }
    }

    private void Lead(SegmentChain chain, LogView view, long wallClockMs, bool isRegular)
    {
        // A former leader has deleted these, and this replica has not heard of it, or has forgotten it in a crash.
        var firstKnown = chain.Within(view.LogStartOffset, view.LocalStartOffset).FirstOrDefault()?.FromOffset ?? view.LocalStartOffset;
        DeleteBelow(Math.Min(firstKnown, chain.Segments.DeletedEndOffset), RemovalCause.Leader);
        if (Log.Config.DeletesByRetention)
            ApplyRetention(chain, view, wallClockMs);

        // A truncation may have cut into the last segment of the bucket. New replicas then wait for the next copy.
        var blocksNewReplicas =
            view.HasRemotePart && Log is { SegmentCount: 1, SizeBytes: > 0 } && !chain.HasReplicaStartFrom(view.LocalStartOffset);
        if ((isRegular && Log.Tier.IsActiveSegmentDue(wallClockMs)) || (blocksNewReplicas && Log.Config.Tier is { IsCopyDisabled: false }))
        {
            Log.Roll(wallClockMs);
            Replica.SignalChange();
        }
    }

    /// <summary>Each offset counts once: in the bucket below the local start offset, and on the disk from there on.</summary>
    private void ApplyRetention(SegmentChain chain, LogView view, long wallClockMs)
    {
        var config = Log.Config;
        var extents = chain.Within(Log.LogStartOffset, view.LocalStartOffset).ToList();
        var excessBytes = extents.Sum(extent => extent.SizeBytes) + Log.SizeBytes - config.RetentionBytes;
        foreach (var extent in extents)
        {
            excessBytes -= extent.SizeBytes;
            var isOld = IsExpired(extent.Segment, wallClockMs);
            if (!isOld && (config.RetentionBytes < 0 || excessBytes < 0))
                return;
            DeleteBelow(extent.EndOffset, isOld ? RemovalCause.Time : RemovalCause.Size);
        }

        // The records before a local segment that retention removes are older, so they go too, even if the list lacks them.
        if (
            Log.Retention.FirstRetainedOffset(Replica.HighWatermark.Current, wallClockMs) is var retained
            && retained > view.LocalStartOffset
        )
            DeleteBelow(retained, Log.Retention.CauseOfFirst(wallClockMs));
    }

    private void DeleteBelow(long offset, RemovalCause cause)
    {
        if (offset > Log.LogStartOffset)
            _ = Replica.DeleteBelow(offset, cause);
    }

    private bool IsExpired(RemoteSegment segment, long wallClockMs) =>
        Log.Config is { DeletesByRetention: true, RetentionMs: >= 0 and var retentionMs }
        && wallClockMs - segment.MaxTimestampMs > retentionMs;

    /// <summary>
    /// A segment outside the chain may be of a replaced log, or its epochs may be lost here. So it stays for the retention.
    /// </summary>
    private Func<RemoteSegment, bool> IsDeletable(SegmentChain chain, bool isTiered, long wallClockMs, long abandonedBeforeMs)
    {
        var used = chain.Extents.Select(extent => extent.Segment.Id).ToHashSet();
        var startOffset = Log.LogStartOffset;
        return segment =>
            segment.State switch
            {
                SegmentState.CopyStarted => segment.SeenMs < abandonedBeforeMs,
                SegmentState.CopyFinished => !isTiered
                    || segment.EndOffset <= startOffset
                    || (!used.Contains(segment.Id) && IsExpired(segment, wallClockMs)),
                _ => true,
            };
    }
}
