using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Joins a log to its segments in the bucket (KIP-405). Thread-safe.
/// <code>
/// log start offset        local start offset       copied end offset       log end offset
///        |---- only in the bucket ----|---- in both ----|---- only on disk ----|
/// </code>
/// Invariant: a segment leaves the disk only below the copied end offset, or below the log start offset.
/// </summary>
public sealed class LogTier
{
    private readonly PartitionLog _owner;
    private readonly LocalLog _log;

    internal LogTier(PartitionLog owner, LocalLog log) => (_owner, _log) = (owner, log);

    /// <summary>Null until the node has attached it. Reads of old records are pending until then.</summary>
    public IRemoteLog? Remote
    {
        get => _log.Remote;
        set => _log.Remote = value;
    }

    /// <summary>The bucket has all records from the local start offset to below this one; -1 while that is not known.</summary>
    public long CopiedEndOffset => _log.CopiedEndOffset;

    /// <summary>The size of the segments that the bucket lacks, with the active one.</summary>
    public long UncopiedBytes
    {
        get
        {
            var view = _log.View;
            return view.SealedBytesFrom(CopiedEndOffset) + view.ActiveSizeBytes;
        }
    }

    /// <summary>The size of the active segment, which must roll before its upload.</summary>
    public long ActiveBytes => _log.View.ActiveSizeBytes;

    /// <summary>The view and the leader epochs of one moment.</summary>
    public TierSnapshot Snapshot()
    {
        lock (_log.Sync)
            return new(_log.View, _log.Files.Epochs.Entries, _log.Files.Unflushed.Truncations);
    }

    /// <summary>Sets <see cref="CopiedEndOffset"/>, unless a truncation may have replaced records since the snapshot.</summary>
    public void OnCopied(TierSnapshot snapshot, long endOffset)
    {
        lock (_log.Sync)
        {
            if (snapshot.Truncations == _log.Files.Unflushed.Truncations && _log.Config.IsTiered)
                _log.CopiedEndOffset = Math.Min(endOffset, snapshot.View.LogEndOffset);
        }
    }

    /// <summary>Puts epochs before the oldest known one. A log that has lost its file can rebuild only those on its disk.</summary>
    public void RestoreEpochs(TierSnapshot snapshot, IReadOnlyList<EpochStart> earlier)
    {
        lock (_log.Sync)
        {
            _log.CheckUsable();
            if (!ReferenceEquals(snapshot.Epochs, _log.Files.Epochs.Entries))
                return;
            _log.Files.Epochs.Replace([.. earlier.Concat(snapshot.Epochs).DistinctBy(entry => entry.Epoch)]);
            _log.Files.Epochs.TruncateFromStart(_log.View.LogStartOffset);
        }
    }

    /// <summary>Whether <see cref="BeginCopy"/> would find a segment.</summary>
    public bool HasCopyDue(long lastStableOffset, long wallClockMs, bool isUrgent) =>
        NextToCopy(_log.View, lastStableOffset, wallClockMs, isUrgent) >= 0;

    /// <summary>
    /// Begins to copy the oldest sealed segment that the bucket lacks, if it ends at or below the last stable offset. Null without one.
    /// The caller disposes it. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="isUrgent">The disk is short of space, so <c>remote.copy.lag.ms</c> and <c>.bytes</c> do not count.</param>
    public SegmentCopy? BeginCopy(long lastStableOffset, long wallClockMs, bool isUrgent)
    {
        var (view, epochs, _) = Snapshot();
        var index = NextToCopy(view, lastStableOffset, wallClockMs, isUrgent);
        if (index < 0 || !view.Segments[index].TryLease())
            return null;
        try
        {
            return new SegmentCopy(_owner, view, index, epochs);
        }
        catch
        {
            view.Segments[index].Release();
            throw;
        }
    }

    private int NextToCopy(LogView view, long lastStableOffset, long wallClockMs, bool isUrgent)
    {
        if (_log.Config.Tier is not { IsCopyDisabled: false } tier || CopiedEndOffset < 0)
            return -1;
        var index = view.IndexOf(Math.Max(CopiedEndOffset, view.LocalStartOffset));
        if (index == view.Segments.Length - 1 || view.EndOffsetOf(index) > lastStableOffset)
            return -1;
        var isOldEnough = tier.CopyLagMs >= 0 && Math.Max(0, wallClockMs - view.WrittenMsOf(index)) >= tier.CopyLagMs;
        var isFarEnough = tier.CopyLagBytes >= 0 && RetentionPolicy.SizeBytes(view, index + 1) >= tier.CopyLagBytes;
        return isOldEnough || isFarEnough || isUrgent || (tier.CopyLagMs < 0 && tier.CopyLagBytes < 0) ? index : -1;
    }

    /// <summary>Whether the active segment is beyond the local retention. It must then roll, or an idle log would keep it.</summary>
    public bool IsActiveSegmentDue(long wallClockMs)
    {
        var view = _log.View;
        return view.ActiveSizeBytes > 0
            && _log.Config.Tier is { IsCopyDisabled: false } tier
            && (
                tier.LocalRetentionBytes == 0
                || (tier.LocalRetentionMs >= 0 && wallClockMs - view.WrittenMsOf(view.Segments.Length - 1) > tier.LocalRetentionMs)
            );
    }

    /// <summary>
    /// Adds the aborted transactions with offsets in a range whose markers are on disk. False if the view is outdated. Throws
    /// <see cref="IOException"/>.
    /// </summary>
    public static bool TryCollectAborted(LogView view, long offset, long endOffset, List<AbortedTransaction> found)
    {
        if (LogReader.TryCollectAborted(view, 0, offset, endOffset) is not { } local)
            return false;
        found.AddRange(local);
        return true;
    }

    /// <summary>
    /// As <see cref="PartitionLog.FindByTimestamp"/>, on disk and in the bucket. Throws <see cref="IOException"/>, and
    /// <see cref="OperationCanceledException"/>.
    /// </summary>
    public async ValueTask<FoundRecord?> FindByTimestampAsync(long timestampMs, LookupClient? user, CancellationToken cancellation)
    {
        while (true)
        {
            var view = _log.View;
            if (view.HasRemotePart && await Attached.FindByTimestampAsync(view, timestampMs, user, cancellation) is { } old)
                return old;
            var found = _owner.FindByTimestamp(timestampMs);

            // A segment that has left the disk meanwhile was in neither search.
            if (!_log.Config.IsTiered || _log.View.LocalStartOffset == view.LocalStartOffset)
                return found;
        }
    }

    /// <summary>As <see cref="PartitionLog.FindMaxTimestamp"/>, on disk and in the bucket. Throws as the search by time does.</summary>
    public async ValueTask<FoundRecord?> FindMaxTimestampAsync(LookupClient? user, CancellationToken cancellation)
    {
        var local = _owner.FindMaxTimestamp();
        var view = _log.View;
        var remoteMs = view.HasRemotePart ? await Attached.FindMaxTimestampAsync(view, local?.TimestampMs ?? -1, user, cancellation) : -1;
        return remoteMs < 0 || remoteMs < local?.TimestampMs ? local : await FindByTimestampAsync(remoteMs, user, cancellation) ?? local;
    }

    /// <summary>
    /// An offset below which all records are older than the timestamp; null if the whole log is. It waits for no download, so in the
    /// bucket it is only exact to a segment.
    /// </summary>
    public long? FindEndOfOlder(long timestampMs)
    {
        var view = _log.View;
        var endOffset = view.HasRemotePart ? Remote?.FindEndOfOlder(view, timestampMs) ?? view.LogStartOffset : view.LocalStartOffset;
        if (endOffset < view.LocalStartOffset)
            return endOffset;
        var found = _owner.FindByTimestamp(timestampMs)?.Offset;
        return _log.View.LocalStartOffset == view.LocalStartOffset ? found : endOffset;
    }

    private IRemoteLog Attached => Remote ?? throw new IOException($"the remote segments of {_log.Partition} are not known yet");
}

/// <summary>See <see cref="LogTier.Snapshot"/>.</summary>
public sealed record TierSnapshot(LogView View, IReadOnlyList<EpochStart> Epochs, int Truncations);
