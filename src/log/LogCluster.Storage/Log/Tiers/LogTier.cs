using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;

namespace LogCluster.Storage;

/// <summary>
/// Connects a log to its remote segments in the object store (KIP-405). Thread-safe.
/// <code>
/// log start offset        local start offset       copied end offset       log end offset
///        |---- only in the bucket ----|---- in both ----|---- only on disk ----|
/// </code>
/// Invariant: a local segment is deleted only below the copied end offset, or below the log start offset.
/// </summary>
public sealed class LogTier
{
    private readonly PartitionLog _owner;
    private readonly LocalLog _log;

    internal LogTier(PartitionLog owner, LocalLog log) => (_owner, _log) = (owner, log);

    /// <summary>The remote part of the log. Null until the node attaches it; remote reads are pending until then.</summary>
    public IRemoteLog? Remote
    {
        get => _log.Remote;
        set => _log.Remote = value;
    }

    /// <summary>The offset below which all local records are uploaded; -1 while it is unknown.</summary>
    public long CopiedEndOffset => _log.CopiedEndOffset;

    /// <summary>The size of all segments not yet uploaded, including the active segment.</summary>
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

    /// <summary>Returns a consistent snapshot of the log view, leader epochs and truncation count.</summary>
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

    /// <summary>
    /// Prepends older leader epochs. A log that lost its epoch checkpoint can itself rebuild only the epochs of its local segments.
    /// </summary>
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

    /// <summary>Returns whether a segment is due for upload with <see cref="BeginCopy"/>.</summary>
    public bool HasCopyDue(long lastStableOffset, long wallClockMs, bool isUrgent) =>
        NextToCopy(_log.View, lastStableOffset, wallClockMs, isUrgent) >= 0;

    /// <summary>
    /// Opens the oldest sealed segment that is due for upload and ends at or below the last stable offset; null if there is none. The
    /// caller disposes the result. Throws <see cref="IOException"/>.
    /// </summary>
    /// <param name="isUrgent">True to ignore <c>remote.copy.lag.ms</c> and <c>remote.copy.lag.bytes</c>, because disk space is low.</param>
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

    /// <summary>
    /// Returns whether the active segment has exceeded local retention. The segment must then roll, or an idle log would retain it
    /// indefinitely.
    /// </summary>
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
    /// Collects the aborted transactions that overlap an offset range and have their markers in local segments. False if the view is
    /// outdated. Throws <see cref="IOException"/>.
    /// </summary>
    public static bool TryCollectAborted(LogView view, long offset, long endOffset, List<AbortedTransaction> found)
    {
        if (LogReader.TryCollectAborted(view, 0, offset, endOffset) is not { } local)
            return false;
        found.AddRange(local);
        return true;
    }

    /// <summary>
    /// Like <see cref="PartitionLog.FindByTimestamp"/>, but also searches the object store. Throws <see cref="IOException"/> or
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

    /// <summary>
    /// Like <see cref="PartitionLog.FindMaxTimestamp"/>, but also searches the object store. Throws the same exceptions as
    /// <c>FindByTimestampAsync</c>.
    /// </summary>
    public async ValueTask<FoundRecord?> FindMaxTimestampAsync(LookupClient? user, CancellationToken cancellation)
    {
        var local = _owner.FindMaxTimestamp();
        var view = _log.View;
        var remoteMs = view.HasRemotePart ? await Attached.FindMaxTimestampAsync(view, local?.TimestampMs ?? -1, user, cancellation) : -1;
        return remoteMs < 0 || remoteMs < local?.TimestampMs ? local : await FindByTimestampAsync(remoteMs, user, cancellation) ?? local;
    }

    /// <summary>
    /// Returns an offset below which all records are older than the timestamp; null if the whole log is older. It downloads nothing, so
    /// remote results have segment granularity.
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

/// <summary>A log's view, leader epochs and truncation count at one instant; see <see cref="LogTier.Snapshot"/>.</summary>
public sealed record TierSnapshot(LogView View, IReadOnlyList<EpochStart> Epochs, int Truncations);
