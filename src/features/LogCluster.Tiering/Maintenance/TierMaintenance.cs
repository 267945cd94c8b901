using LogCluster.Core;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Tiering.Reading;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Maintenance;

/// <summary>
/// Runs the maintenance passes for one replica of a tiered log. A pass needs only segment metadata, so retention continues during an object
/// store outage. Owned by the loop of the <see cref="RemoteLogManager"/>.
/// <list type="number">
/// <item>Each replica determines the uploaded end offset, and deletes the segments that need not stay on its disk.</item>
/// <item>The leader applies total retention by advancing the log start offset, which its followers adopt.</item>
/// <item>The leader then deletes the remote segments below that offset.</item>
/// </list>
/// The log start offset advances only on the evidence of a metadata record, never because a segment is missing.
/// </summary>
internal sealed class TierMaintenance(RemoteLog remote)
{
    private long _wantedEndOffset;

    public RemoteLog Remote => remote;

    /// <summary>The monotonic time of the next maintenance pass, unless a segment rolls earlier.</summary>
    public long DueMs { get; set; }

    /// <summary>The offset below which the next pass may expire records by time. Queues still need the later records.</summary>
    public long ExpiryEndOffset { get; set; }

    /// <summary>The leader epoch during the last maintenance pass.</summary>
    public LeaderEpoch Epoch { get; private set; } = LeaderEpoch.None;

    /// <summary>Remote segments to delete, oldest first, as of the last maintenance pass.</summary>
    public IReadOnlyList<RemoteSegment> Deletable { get; private set; } = [];

    public TransferSlot Upload { get; } = new();

    public TransferSlot Deletion { get; } = new();

    /// <summary>
    /// The extents whose local copies may be deleted once the remote copies are confirmed, as of the last maintenance pass.
    /// </summary>
    public IReadOnlyList<Extent> Evictable { get; private set; } = [];

    public TransferSlot Confirmation { get; } = new();

    public SegmentProbe LastProbe { get; set; } = SegmentProbe.Never;

    /// <summary>The running search for lost offsets. The task never faults.</summary>
    public Task LossCheck { get; set; } = Task.CompletedTask;

    /// <summary>The segment id of the latest upload, which prevents a running upload from being treated as abandoned.</summary>
    public Uuid UploadId { get; set; }

    /// <summary>The offset below which a follower that is low on disk space needs records uploaded. Thread-safe.</summary>
    public long WantedEndOffset
    {
        get => Volatile.Read(ref _wantedEndOffset);
        set => Volatile.Write(ref _wantedEndOffset, value);
    }

    public UploadHealth Health { get; set; }

    private Partition Replica => remote.Replica;

    private PartitionLog Log => Replica.Log;

    /// <summary>Whether a sealed segment has not been uploaded yet. A follower detects the upload only by polling.</summary>
    public bool AwaitsCopy =>
        Log.Config.Tier is { IsCopyDisabled: false }
        && Math.Max(Log.Tier.CopiedEndOffset, Log.LocalStartOffset) < Log.View.ActiveBaseOffset;

    /// <summary>
    /// Runs one maintenance pass on segment metadata that was refreshed in this leader epoch. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="abandonedBeforeMs">Unfinished uploads first seen before this monotonic time are abandoned.</param>
    public void Run(LeaderEpoch epoch, long wallClockMs, long abandonedBeforeMs, bool isShortOfSpace, PassTrigger trigger)
    {
        (Epoch, Deletable, Evictable) = (epoch, [], []);
        RestoreEpochs();
        var snapshot = Log.Tier.Snapshot();
        if (remote.ChainOf(snapshot.Epochs) is not { } chain)
            return;
        Log.Tier.OnCopied(snapshot, chain.CopiedEndFrom(snapshot.View.LocalStartOffset));
        if (Replica.CanAppend && Replica.Leadership.Epoch == epoch)
        {
            if (Log.Config.IsTiered)
                Lead(chain, snapshot.View, wallClockMs, trigger);
            var isTiered = Log.Config.IsTiered;
            var deletable = chain.Segments.ById.Values.Where(IsDeletable(chain, isTiered, wallClockMs, abandonedBeforeMs));
            Deletable = [.. deletable.OrderBy(segment => segment.StartOffset)];
            AssertUnneeded(chain, isTiered);
        }

        remote.OnKnown();
        if (Log.Config.IsTiered)
        {
            Evict(wallClockMs, isShortOfSpace);
            var endOffset = Log.Retention.FindEvictableEndOffset(Replica.HighWatermark.Current, wallClockMs, isShortOfSpace);
            Evictable = [.. chain.Within(Math.Max(Log.LogStartOffset, Log.LocalStartOffset), endOffset)];
        }

        if (Evictable.Count == 0)
            remote.Eviction.Reset();
    }

    private void Evict(long wallClockMs, bool isShortOfSpace)
    {
        if (Replica.DeleteOldSegments(wallClockMs, isShortOfSpace) == 0)
            return;
        Replica.SignalChange();
        if (isShortOfSpace)
            Log.Retention.PurgeDeleted(long.MaxValue);
    }

    /// <summary>Asserts that the log no longer reads from any segment selected for deletion.</summary>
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

    private void Lead(SegmentChain chain, LogView view, long wallClockMs, PassTrigger trigger)
    {
        // A former leader has deleted these, and this replica has not heard of it, or has forgotten it in a crash.
        var firstKnown = chain.Within(view.LogStartOffset, view.LocalStartOffset).FirstOrDefault()?.FromOffset ?? view.LocalStartOffset;
        DeleteBelow(Math.Min(firstKnown, chain.Segments.DeletedEndOffset), RemovalCause.Leader);
        if (Log.Config.DeletesByRetention)
            ApplyRetention(chain, view, wallClockMs);

        // A truncation may have cut into the last segment of the bucket. New replicas then wait for the next copy.
        var blocksNewReplicas =
            view.HasRemotePart && Log is { SegmentCount: 1, SizeBytes: > 0 } && !chain.HasReplicaStartFrom(view.LocalStartOffset);
        var isDue = trigger == PassTrigger.Interval && Log.Tier.IsActiveSegmentDue(wallClockMs);
        if (isDue || (blocksNewReplicas && Log.Config.Tier is { IsCopyDisabled: false }))
        {
            Log.Roll(wallClockMs);
            Replica.SignalChange();
        }
    }

    /// <summary>
    /// Applies time and size retention. Each offset counts once: as remote below the local start offset, and as local from there on.
    /// </summary>
    private void ApplyRetention(SegmentChain chain, LogView view, long wallClockMs)
    {
        var extents = chain.Within(Log.LogStartOffset, view.LocalStartOffset).ToList();
        var plan = PlanRetention(extents, wallClockMs);
        plan.ForEach(step => DeleteBelow(step.EndOffset, step.Cause));
        if (plan.Count < extents.Count)
            return;

        // The records before a local segment that retention removes are older, so they go too, even if the list lacks them.
        var endOffset = Replica.HighWatermark.Current;
        var retained = Math.Max(
            Log.Retention.FirstRetainedOffset(Math.Min(endOffset, ExpiryEndOffset), wallClockMs),
            Log.Retention.FirstRetainedOffset(endOffset, wallClockMs: 0)
        );
        if (retained > view.LocalStartOffset)
            DeleteBelow(retained, Log.Retention.CauseOfFirst(wallClockMs));
    }

    /// <summary>Returns the end offset and removal cause of each remote extent that exceeds time or size retention, oldest first.</summary>
    private List<(long EndOffset, RemovalCause Cause)> PlanRetention(List<Extent> extents, long wallClockMs)
    {
        var (plan, retentionBytes) = (new List<(long, RemovalCause)>(), Log.Config.RetentionBytes);
        var excessBytes = extents.Sum(extent => extent.SizeBytes) + Log.SizeBytes - retentionBytes;
        foreach (var extent in extents)
        {
            excessBytes -= extent.SizeBytes;
            var isOld = extent.EndOffset <= ExpiryEndOffset && IsExpired(extent.Segment, wallClockMs);
            if (!isOld && (retentionBytes < 0 || excessBytes < 0))
                break;
            plan.Add((extent.EndOffset, isOld ? RemovalCause.Time : RemovalCause.Size));
        }

        return plan;
    }

    private void DeleteBelow(long offset, RemovalCause cause)
    {
        if (offset > Log.LogStartOffset)
            _ = Replica.DeleteBelow(offset, cause);
    }

    private bool IsExpired(RemoteSegment segment, long wallClockMs) =>
        Log.Config is { DeletesByRetention: true, RetentionMs: >= 0 and var retentionMs }
        && wallClockMs - segment.MaxTimestampMs > retentionMs
        && (!Log.Config.RetainsByAppendTime || wallClockMs - segment.LastAppendMs > retentionMs);

    /// <summary>
    /// Returns a predicate for deletable segments. A segment outside the chain is kept until retention expires it: it may be divergent, or
    /// this replica may have lost its epochs.
    /// </summary>
    private Func<RemoteSegment, bool> IsDeletable(SegmentChain chain, bool isTiered, long wallClockMs, long abandonedBeforeMs)
    {
        var used = chain.Extents.Select(extent => extent.Segment.Id).ToHashSet();
        var startOffset = Log.LogStartOffset;
        return segment =>
            segment.State switch
            {
                SegmentState.CopyStarted => segment.SeenMs < abandonedBeforeMs && (segment.Id != UploadId || Upload.IsFree),
                SegmentState.CopyFinished => !isTiered
                    || segment.EndOffset <= startOffset
                    || (!used.Contains(segment.Id) && IsExpired(segment, wallClockMs)),
                _ => true,
            };
    }
}

/// <summary>The reason for a maintenance pass.</summary>
internal enum PassTrigger
{
    /// <summary>A full interval has elapsed. Only this pass rolls a due segment, or else each upload would trigger the next.</summary>
    Interval,

    /// <summary>A transfer has finished, or the leadership or the disk space has changed.</summary>
    Change,
}

/// <summary>Records the store id and monotonic time of a check of the oldest remote segment.</summary>
internal sealed record SegmentProbe(string? StoreId, long AtMs)
{
    public static SegmentProbe Never { get; } = new(StoreId: null, AtMs: 0);
}

/// <summary>The upload health of one partition.</summary>
internal enum UploadHealth
{
    Healthy,

    /// <summary>The last upload failed. Such partitions retry one at a time, with a common backoff.</summary>
    Failing,
}
