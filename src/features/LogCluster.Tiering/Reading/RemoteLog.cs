using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Replication.InSync;
using LogCluster.Storage;
using LogCluster.Storage.Checkpoints;
using LogCluster.Storage.Segments;
using LogCluster.Tiering.Objects;
using LogCluster.Tiering.Segments;

namespace LogCluster.Tiering.Reading;

/// <summary>
/// Serves reads from one replica's remote segments. It looks up offsets in the <see cref="SegmentChain"/> for the replica's leader epochs,
/// so it never serves records of a divergent log. An offset without a segment is an error and is never skipped. Thread-safe.
/// </summary>
public sealed class RemoteLog : IRemoteLog
{
    private const int QuotaPollMs = 250;

    private readonly TieringContext _node;
    private readonly SegmentReader _reader;

    /// <summary>Signals, by reaching 1, that the segment metadata has been loaded.</summary>
    private readonly OffsetMonitor _known;

    /// <summary>The current error, if any, for each <see cref="BucketOperation"/>.</summary>
    private readonly string?[] _problems = new string?[3];

    private volatile SegmentChain? _chain;
    private volatile UploadTrend _trend = new();
    private long _readFailedMs;
    private volatile RemoteSegment? _failedSegment;

    /// <summary>
    /// The monotonic time until which the log counts as unreadable. It covers the retry of a failed download, even one that hangs.
    /// </summary>
    private long _unreadableUntilMs = long.MinValue;

    public RemoteLog(Partition replica, TieringContext node)
    {
        (Replica, _node) = (replica, node);
        Name = new(replica.TopicPartition.Topic, new(replica.TopicId, replica.TopicPartition.Partition));
        _known = new(node.Time);
        _reader = new(node.Bucket, node.Cache, OnDownloaded);
        Eviction = new(Name, node);
        Lost = new(Name, () => replica.Log, node);
    }

    public Partition Replica { get; }

    public RemotePartition Name { get; }

    internal LostRecords Lost { get; }

    internal EvictionGuard Eviction { get; }

    public long ConfirmedEndOffset => Eviction.EndOffset;

    public bool IsUnreadable => Lost.EndOffset > 0 || _node.MonotonicMs < Volatile.Read(ref _unreadableUntilMs);

    public RemoteStatus Status
    {
        get
        {
            var (view, copiedEnd) = (Replica.Log.View, Replica.Log.Tier.CopiedEndOffset);
            var remoteBytes = _chain?.Within(view.LogStartOffset, long.MaxValue).Sum(extent => extent.SizeBytes) ?? 0;
            var pendingBytes = Replica.Log.Config.Tier is { IsCopyDisabled: false } ? view.SealedBytesFrom(copiedEnd) : 0;
            var trend = _trend;
            var ofCopies = _node.Identity.Problem
                ?? _problems[(int)BucketOperation.Copy]
                ?? (trend.IsFallingBehind && Replica.IsLeader ? "uploads are slower than the producers" : null);
            var other = Array.Find(_problems, problem => problem is not null) ?? Eviction.Problem;
            return new(remoteBytes, pendingBytes, Lost.Problem ?? ofCopies ?? other)
            {
                UncopiedBytes = Replica.Log.Tier.UncopiedBytes,
                UncopiedBytesPerSecond = trend.BytesPerSecond,
                IsCopyBehind = ofCopies is not null,
                LostEndOffset = Lost.EndOffset,
                // Only LogCluster records checksums. The plugin can read the custom metadata that it wrote itself.
                HasCustomKeys =
                    _node.Bucket.Keys.OverridesKeysOf(Name.Topic)
                    || _chain?.Extents.Any(extent => extent.Segment is { Checksum: not null, CustomMetadata: not null }) == true,
            };
        }
    }

    private void OnDownloaded(RemoteSegment segment, Exception? fault)
    {
        if (fault is FileNotFoundException)
            Lost.OnMissing(segment);
        _failedSegment = fault is null ? null : segment;
        var untilMs = _node.MonotonicMs + (2 * (long)Bucket.StallMax.TotalMilliseconds);
        Volatile.Write(ref _unreadableUntilMs, fault is null ? long.MinValue : untilMs);
        Report(
            BucketOperation.Read,
            fault is null ? null : $"{_node.Bucket.Keys.Of(segment, SegmentKeys.Log)} cannot be read: {fault.Message}"
        );
    }

    /// <summary>Records the outcome of an operation, and logs the first failure after a success.</summary>
    /// <param name="problem">The error, as a clause; null after a success.</param>
    public void Report(BucketOperation operation, string? problem)
    {
        if (operation == BucketOperation.Read && problem is not null)
            Volatile.Write(ref _readFailedMs, _node.MonotonicMs);
        if (Interlocked.Exchange(ref _problems[(int)operation], problem) is null && problem is not null && !Replica.IsClosed)
            _node.Logger.LogTieringFailed(Name, problem);
    }

    /// <summary>
    /// Updates the <see cref="UploadTrend"/>, and clears a read error older than one window, because the reader may never retry. Calls must
    /// not overlap.
    /// </summary>
    public void Observe(bool hasCopyDue, long windowMs)
    {
        var monotonicMs = _node.MonotonicMs;
        _trend = _trend.After(monotonicMs, Replica.Log.Tier.UncopiedBytes, hasCopyDue, windowMs);
        if (_failedSegment is { } failed && failed.EndOffset <= Replica.Log.LogStartOffset)
            OnDownloaded(failed, fault: null);
        if (monotonicMs - Volatile.Read(ref _readFailedMs) >= windowMs)
            Report(BucketOperation.Read, problem: null);
    }

    /// <summary>Refreshes the segment metadata. Throws <see cref="IOException"/>.</summary>
    public async Task RefreshAsync() => await _node.Catalog.RefreshAsync(Name.Id);

    /// <summary>Enables reads. Call it once the log's epochs and start offset reflect the segment metadata.</summary>
    public void OnKnown() => _known.Advance(1);

    /// <summary>
    /// Returns the remote segment chain that matches a leader epoch history, as of the last metadata refresh; null before the first
    /// refresh.
    /// </summary>
    public SegmentChain? ChainOf(IReadOnlyList<EpochStart> history)
    {
        if (_node.Catalog.Find(Name.Id) is not { } segments)
            return null;
        return _chain is { } known && ReferenceEquals(known.Segments, segments) && ReferenceEquals(known.History, history)
            ? known
            : _chain = new(segments, history, _node.Rules);
    }

    internal SegmentChain? Chain => _known.Current > 0 ? ChainOf(Replica.Log.LeaderEpochs.Entries) : null;

    public ReadResult Read(LogView view, in LogRead read)
    {
        if (Chain is not { } chain)
            return ReadResult.Pending(_known.Current > 0 ? null : _known);
        var extents = chain.Within(read.Offset, view.LocalStartOffset);
        if (extents.FirstOrDefault() is not { } extent || extent.FromOffset > read.Offset)
            return ReadResult.Failed(OnGap(read.Offset) ? ErrorCode.KafkaStorageError : ErrorCode.OffsetOutOfRange);

        // Another download would make the read look pending, and tools would keep waiting. Maintenance notices restored objects.
        if (Lost.Contains(read.Offset))
            return ReadResult.Failed(ErrorCode.KafkaStorageError);
        var result = _reader.Read(extent, extents.Skip(1), read);
        if (result.Slice is null || !read.CommittedOnly || result.AbortedTransactions is not null)
            return result;
        try
        {
            var aborted = new List<AbortedTransaction>();
            if (CollectAborted(chain, view, read, result.NextOffset, aborted) is not { } obstacle)
                return result with { AbortedTransactions = aborted };
            result.Slice.Dispose();
            return obstacle;
        }
        catch
        {
            result.Slice.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Reports an offset that no segment contains. Returns false, without reporting, if retention has just passed the offset.
    /// </summary>
    private bool OnGap(long offset)
    {
        if (offset < Replica.Log.LogStartOffset)
            return false;
        Report(BucketOperation.Read, $"no local or known remote segment contains offset {offset}");
        return true;
    }

    /// <summary>
    /// Collects the aborted transactions that overlap a read. It scans the remote, then the local transaction indexes until the last stable
    /// offset reaches the end of the read. Returns null on success, or else the pending or failed read result.
    /// </summary>
    private ReadResult? CollectAborted(SegmentChain chain, LogView view, in LogRead read, long endOffset, List<AbortedTransaction> found)
    {
        var coveredTo = read.Offset;
        foreach (
            var (segment, fromOffset, extentEnd) in chain
                .Within(read.Offset, view.LocalStartOffset)
                .TakeWhile(next => next.FromOffset == coveredTo)
        )
        {
            coveredTo = extentEnd;
            Lookup missing = default;
            if ((segment.MayHaveAborts ? _reader.FindOutline(segment, read.User, out missing)?.Aborted : []) is not { } aborted)
                return SegmentReader.ResultOf(missing);
            foreach (var entry in aborted.Where(entry => entry.LastOffset >= fromOffset && entry.LastOffset < extentEnd))
            {
                if (entry.FirstOffset < endOffset)
                    found.Add(entry);
                if (entry.LastStableOffset >= endOffset)
                    return null;
            }

            if (!_node.Rules.SeeksAbortsInLaterSegments)
                return null;
        }

        if (coveredTo < view.LocalStartOffset)
            return ReadResult.Failed(OnGap(coveredTo) ? ErrorCode.KafkaStorageError : ErrorCode.OffsetOutOfRange);
        return LogTier.TryCollectAborted(view, read.Offset, endOffset, found) ? null : ReadResult.Pending(_known);
    }

    public async Task<FoundRecord?> FindByTimestampAsync(LogView view, long timestampMs, LookupClient? user, CancellationToken cancellation)
    {
        foreach (var extent in await ExtentsAsync(view, cancellation))
        {
            if (extent.Segment.MaxTimestampMs < timestampMs)
                continue;
            await AwaitQuotaAsync(user, cancellation);
            if (await _reader.FindByTimestampAsync(extent, timestampMs, user, cancellation) is { } found)
                return found;
        }

        return null;
    }

    public async Task<long> FindMaxTimestampAsync(LogView view, long timestampMsMin, LookupClient? user, CancellationToken cancellation)
    {
        var largestMs = -1L;
        foreach (var extent in (await ExtentsAsync(view, cancellation)).OrderByDescending(extent => extent.Segment.MaxTimestampMs))
        {
            if (extent.Segment.MaxTimestampMs < timestampMsMin || extent.Segment.MaxTimestampMs <= largestMs)
                break;
            await AwaitQuotaAsync(user, cancellation);
            largestMs = Math.Max(largestMs, await _reader.FindMaxTimestampAsync(extent, user, cancellation));
        }

        return largestMs;
    }

    /// <summary>Waits while a client is above its fetch quota. Muting its connection is not enough, because it can open another.</summary>
    private async Task AwaitQuotaAsync(LookupClient? user, CancellationToken cancellation)
    {
        while (user?.IsThrottled() == true && !Replica.IsClosed)
            await _node.PauseAsync(QuotaPollMs, cancellation);
    }

    /// <summary>
    /// Returns all extents below the local start offset. Throws <see cref="IOException"/> on a gap, which would make a consumer skip
    /// records.
    /// </summary>
    private async Task<IEnumerable<Extent>> ExtentsAsync(LogView view, CancellationToken cancellation)
    {
        for (var waitedMs = 0; _known.Current == 0 && waitedMs < 30_000 && !Replica.IsClosed; waitedMs += 250)
        {
            cancellation.ThrowIfCancellationRequested();
            await _known.WaitForAsync(1, TimeSpan.FromMilliseconds(250));
        }

        var startOffset = Math.Max(view.LogStartOffset, Replica.Log.LogStartOffset);
        return Chain is { } chain && chain.EndOfRunFrom(startOffset) >= view.LocalStartOffset
            ? chain.Within(startOffset, view.LocalStartOffset)
            : throw new IOException($"not all remote segments of {Name} are known");
    }

    public long FindEndOfOlder(LogView view, long timestampMs)
    {
        var endOffset = view.LogStartOffset;
        foreach (var extent in Chain?.Within(endOffset, view.LocalStartOffset) ?? [])
        {
            if (extent.FromOffset > endOffset || extent.Segment.MaxTimestampMs >= timestampMs)
                break;
            endOffset = extent.EndOffset;
        }

        return endOffset;
    }

    public async Task<ReplicaStart?> FindStartAsync(
        long offsetMin,
        bool prefersLatest,
        bool isRequired,
        Func<LeaderEpoch, Task<OffsetAndEpoch>> endOfEpoch
    )
    {
        var segments = await _node.Catalog.RefreshAsync(Name.Id);
        var ends = new Dictionary<LeaderEpoch, OffsetAndEpoch>();
        RemoteSegment? lost = null;
        var candidates = segments.ById.Values.Where(segment => _node.Rules.Counts(segment) && segment.EndOffset >= offsetMin);
        foreach (var segment in candidates.OrderBy(segment => prefersLatest ? -segment.EndOffset : segment.EndOffset))
        {
            // Only a segment that the leader's log has to its end shows the state of that log.
            var epoch = segment.EpochAt(segment.EndOffset - 1);
            if (!ends.TryGetValue(epoch, out var end))
                ends[epoch] = end = await endOfEpoch(epoch);
            if (end.Epoch != epoch || end.Offset < segment.EndOffset)
                continue;
            try
            {
                return await _reader.LoadStartAsync(segment);
            }
            catch (IOException e) when (isRequired && e.InnerException is FileNotFoundException)
            {
                await _node.Identity.RequireAsync();
                lost = segment.StartOffset < offsetMin ? segment : lost;
            }
        }

        if (lost is null)
            return null;

        // Maintenance restores the earlier epochs from the segment metadata.
        _node.Logger.LogTieringFailed(Name, $"this replica starts at offset {offsetMin} without producer state, whose objects are lost");
        return new(offsetMin, [.. lost.Epochs.Where(entry => entry.StartOffset < offsetMin)], []);
    }
}
