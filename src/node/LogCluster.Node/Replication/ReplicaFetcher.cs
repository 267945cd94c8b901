using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Networking;
using LogCluster.Node.Logging;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using LogCluster.Replication.InSync;
using LogCluster.Storage.Checkpoints;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Replicates partitions from one leader in a fetch-and-append loop. If a partition is added during a long poll, a second request in the
/// session adds it and completes the first. A failing partition does not delay the others. Throttled replicas outside the ISR wait while
/// the quota is exceeded (KIP-73). Any thread may call <see cref="Follow"/> and <see cref="Forget"/>; started and stopped once.
/// </summary>
/// <param name="failed">Receives the unexpected failure of a single partition.</param>
internal sealed partial class ReplicaFetcher(
    ReplicaSource source,
    FetcherSettings settings,
    ReplicationQuota quota,
    INetwork network,
    Action<Partition, Exception> failed,
    TimeProvider time,
    ILogger logger
) : IDisposable
{
    /// <summary>The number of partitions to append to before yielding the thread.</summary>
    private static int PartitionsPerTurnMax => Knob.Of(64);

    /// <summary>The interval at which a partition's ongoing replication failure is logged again.</summary>
    private static readonly TimeSpan FailureLogInterval = TimeSpan.FromMinutes(10);

    /// <summary>The pause for throttled partitions. It is shorter than a quota sample, so they resume promptly.</summary>
    private static readonly TimeSpan ThrottlePause = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();
    private readonly List<(Partition Partition, LeaderEpoch? Epoch)> _assignments = [];
    private readonly AsyncSignal _wakes = new(time);
    private readonly Dictionary<TopicIdPartition, FollowedPartition> _followed = [];
    private readonly PartitionQueue _outdated = new();
    private readonly UnsyncedPartitions _unsynced = new(time);
    private readonly StartCheckpoints _startCheckpoints = new(network, failed, time);
    private readonly FetcherSession _session = new();
    private readonly RetryTimer _backoff = new(time, settings.BackoffMax);
    private volatile bool _isStopping;

    /// <summary>When the leader became unreachable; null while it responds.</summary>
    private long? _unreachableSince;
    private Task? _loop;

    /// <inheritdoc cref="NodeFailpoints.InterleaveFetcher"/>
    public Action? Interleave { get; init; }

    public void Start(BackgroundLoops loops, IDialer dialer) =>
        _loop ??= dialer.RunOnLoopAsync(() => loops.RunAsync("replica fetcher", RunAsync));

    public async Task StopAsync()
    {
        _isStopping = true;
        _wakes.Close();
        source.Dispose();
        if (_loop is not null)
            await _loop;
        await _startCheckpoints.Completion;
    }

    public void Disconnect() => source.Disconnect();

    public void Dispose() => source.Dispose();

    /// <summary>Follows the partition under this leader epoch from the next fetch on.</summary>
    public void Follow(Partition partition, LeaderEpoch epoch) => Assign(partition, epoch);

    public void Forget(Partition partition) => Assign(partition, null);

    private void Assign(Partition partition, LeaderEpoch? epoch)
    {
        lock (_lock)
            _assignments.Add((partition, epoch));
        _wakes.Set();
    }

    private async Task RunAsync()
    {
        while (!_isStopping)
        {
            var wakes = _wakes.Version;
            ApplyAssignments();
            // Without partitions, no fetch would detect that the leader is reachable again.
            if (_followed.Count == 0)
                _unreachableSince = null;
            var pause = UpdateSession();
            // Read the backoff once: if it expired between two reads, the fetcher would wait indefinitely.
            var left = _backoff.Left;
            if (_session.Count == 0 || left > TimeSpan.Zero)
                await _wakes.WaitAsync(wakes, left > TimeSpan.Zero ? left : pause);
            else
                await FetchAsync(wakes, pause);
        }
    }

    private void ApplyAssignments()
    {
        lock (_lock)
        {
            foreach (var (partition, epoch) in _assignments)
            {
                var key = new TopicIdPartition(partition.TopicId, partition.TopicPartition.Partition);
                if (epoch is { } known)
                    _followed[key] = new FollowedPartition(partition, known, new RetryTimer(time, settings.BackoffMax));
                else
                    _followed.Remove(key);
                _outdated.Add(key);
            }

            _assignments.Clear();
        }
    }

    /// <summary>
    /// Adds due partitions to the fetch session with their current offsets. Returns the time until the next partition is due.
    /// </summary>
    /// <param name="onlyNew">For use during a fetch: partitions of the session wait for its response.</param>
    private TimeSpan UpdateSession(bool onlyNew = false)
    {
        var pause = Timeout.InfiniteTimeSpan;
        for (var count = _outdated.Count; count > 0; count--)
        {
            var key = _outdated.Take();
            if (onlyNew && _session.Contains(key))
            {
                _outdated.Add(key);
                continue;
            }

            _followed.TryGetValue(key, out var followed);
            if (followed is not null && PauseOf(followed) is var left && left > TimeSpan.Zero)
            {
                pause = pause == Timeout.InfiniteTimeSpan || left < pause ? left : pause;
                _session.Forget(key);
                _outdated.Add(key);
                continue;
            }

            // Another leader epoch comes with another assignment.
            if (
                followed is { HasFailed: false }
                && followed.Partition.Following.Position is { } position
                && position.Epoch == followed.Epoch
            )
            {
                (followed.FetchOffset, followed.RequestedAtMs) = (position.Offset, time.WallClockMs());
                var wanted = source.Describe(key.Partition, position);
                if (followed.Partition.Log.DurableStart.Offset is var durableStart && durableStart < position.LogStartOffset)
                    wanted.DurableStartOffset = durableStart;
                if (followed.FetchesAhead)
                    wanted.DurableOffset = followed.Partition.Log.Journal.AcknowledgeableOffset;
                if (followed.Partition.Faults.LacksSpace)
                {
                    // The leader keeps a replica that asks for nothing out of the ISR. It still learns which records it may delete.
                    wanted.PartitionMaxBytes = 0;
                    _outdated.Add(key);
                }

                _session.Set(key, wanted);
            }
            else
            {
                _session.Forget(key);
            }
        }

        return pause;
    }

    private TimeSpan PauseOf(FollowedPartition followed)
    {
        if (!followed.FetchesAhead && !followed.Partition.IsSynced)
            return UnsyncedPartitions.WaitMax;
        if (followed.IsSeekingBucket)
            return ThrottlePause;
        var left = followed.Backoff.Left;
        return left < ThrottlePause && IsThrottled(followed.Partition) && !followed.IsCaughtUp && quota.IsExceeded ? ThrottlePause : left;
    }

    private static bool IsThrottled(Partition partition) =>
        partition.Settings.ThrottledAsFollower.Contains(partition.TopicPartition.Partition);

    private async Task FetchAsync(long wakes, TimeSpan pause)
    {
        // A new partition sends the next fetch early; responses are still handled in order.
        for (Fetch? next = Send(); next is { } fetch; )
        {
            (next, wakes, pause) = await WaitForResponseOrNewPartitionsAsync(fetch, wakes, pause);
            await HandleAsync(fetch);
        }
    }

    private Fetch Send() => new(this);

    private async Task<BrokerResponse<FetchResponse>> RequestAsync(Fetch fetch)
    {
        try
        {
            return await source.FetchAsync(_session, mayWait: _unsynced.IsEmpty);
        }
        finally
        {
            fetch.IsAnswered = true;
            _wakes.Set();
        }
    }

    /// <summary>
    /// Waits for a fetch response. If partitions must join the session meanwhile, sends and returns a second fetch, which completes the
    /// first.
    /// </summary>
    private async Task<(Fetch? Next, long Wakes, TimeSpan Pause)> WaitForResponseOrNewPartitionsAsync(
        Fetch underWay,
        long wakes,
        TimeSpan pause
    )
    {
        while (!_session.IsFull)
        {
            await _wakes.WaitAsync(wakes, pause);
            Interleave?.Invoke();
            // Read the version before the check. Otherwise a response that arrives between both would never wake this loop.
            wakes = _wakes.Version;
            if (_isStopping || underWay.IsAnswered)
                break;
            ApplyAssignments();
            pause = UpdateSession(onlyNew: true);
            if (_session.HasChanges)
                return (Send(), wakes, pause);
        }

        return (null, wakes, pause);
    }

    private async Task HandleAsync(Fetch fetch)
    {
        try
        {
            using var response = await fetch.Answer;
            if (response.Body.ErrorCode != ErrorCode.None)
            {
                _session.OnRejected(response.Body.ErrorCode);
                if (response.Body.ErrorCode is not (ErrorCode.FetchSessionIdNotFound or ErrorCode.InvalidFetchSessionEpoch))
                    _backoff.OnFailure();
                return;
            }

            if (fetch.IsFull)
                _session.OnStarted(response.Body.SessionId);
            _backoff.OnSuccess();
            if (_unreachableSince is { } since)
                LogLeaderReachable(source.Source, new Duration(time.GetElapsedTime(since)));
            _unreachableSince = null;
            _unsynced.OnResponse(_outdated);
            await HandleAsync(response.Body);
            await _startCheckpoints.StartAsync();
            if (!_unsynced.IsEmpty)
                await _unsynced.WaitAsync();
        }
        catch (IOException e)
        {
            _session.OnLost();
            _backoff.OnFailure();
            if (_isStopping || _unreachableSince is not null)
                return;
            _unreachableSince = time.GetTimestamp();
            LogLeaderUnreachable(source.Source, e.Message);
        }
    }

    private async Task HandleAsync(FetchResponse response)
    {
        var taken = 0;
        foreach (var topic in response.Responses)
        {
            foreach (var answer in topic.Partitions)
            {
                var key = new TopicIdPartition(topic.TopicId, answer.PartitionIndex);
                if (_isStopping || !_followed.TryGetValue(key, out var followed))
                    continue;
                _outdated.Add(key);
                source.OnResult(answer.ErrorCode);
                await TryAppendAsync(followed, answer);
                _startCheckpoints.OnFetched(followed.Partition, answer.RequiresDurableStart);
                if (!followed.Partition.IsSynced)
                    _unsynced.Add(followed, answer.MayFetchAhead);
                if (++taken % PartitionsPerTurnMax == 0)
                    await Task.Yield();
            }
        }
    }

    /// <summary>
    /// Applies the response for one partition. An unexpected failure delays only this partition. Throws <see cref="IOException"/> if the
    /// leader is unreachable.
    /// </summary>
    private async ValueTask TryAppendAsync(FollowedPartition followed, FetchResponse.PartitionData answer)
    {
        try
        {
            if (Append(followed, answer) == ErrorCode.OffsetOutOfRange)
                await ReconcileAsync(followed);
        }
        catch (Exception e) when (e is not IOException)
        {
            followed.Backoff.OnFailure();
            failed(followed.Partition, e);
        }
    }

    /// <summary>
    /// Appends a partition's fetched records. Returns OFFSET_OUT_OF_RANGE if the caller must look up the leader's log bounds.
    /// </summary>
    private ErrorCode Append(FollowedPartition followed, FetchResponse.PartitionData answer)
    {
        if (answer.ErrorCode == ErrorCode.OffsetOutOfRange)
            return answer.ErrorCode;
        if (MustStartFromBucket(followed, answer))
        {
            followed.HasSoughtBucket = followed.IsSeekingBucket = true;
            _ = StartFromBucketAsync(followed, isOnlyWay: answer.ErrorCode != ErrorCode.None);
            return ErrorCode.None;
        }

        // This node has no object store, so retries cannot help. Report it to the operator.
        if (answer.ErrorCode == ErrorCode.OffsetMovedToTieredStorage && !followed.Partition.Log.Config.IsTiered)
            return Report(followed, new FollowOutcome(answer.ErrorCode));
        if (answer.ErrorCode != ErrorCode.None)
        {
            // The leader is changing, or does not know the partition yet. A later fetch may succeed.
            followed.Backoff.OnFailure();
            return answer.ErrorCode;
        }

        var diverging = answer.DivergingEpoch is { EndOffset: >= 0 } part
            ? new OffsetAndEpoch(part.EndOffset, new LeaderEpoch(part.Epoch))
            : (OffsetAndEpoch?)null;
        var outcome = followed.Partition.Following.ApplyFetchResponse(
            followed.Epoch,
            new FetchedPartition(followed.FetchOffset, answer.Records.Memory, answer.HighWatermark, answer.LogStartOffset, diverging)
            {
                Mark = CompactionMark.FromWire(answer.MarkEndOffset, answer.MarkId),
                RequestedAtMs = followed.RequestedAtMs,
            }
        );
        if (outcome.Error == ErrorCode.None && IsThrottled(followed.Partition))
            quota.Record(answer.Records.Length);
        followed.IsCaughtUp = diverging is null && followed.Partition.Log.LogEndOffset >= answer.HighWatermark;
        return Report(followed, outcome);
    }

    /// <summary>
    /// Returns whether the replica should start after the remote segments: the leader's disk lacks the next records, or an empty replica
    /// can skip the uploaded records.
    /// </summary>
    private bool MustStartFromBucket(FollowedPartition followed, FetchResponse.PartitionData answer)
    {
        var log = followed.Partition.Log;
        if (!log.Config.IsTiered || followed.IsSeekingBucket)
            return false;
        return answer.ErrorCode == ErrorCode.OffsetMovedToTieredStorage
            || (
                settings.SkipsCopied
                && !followed.HasSoughtBucket
                && answer.ErrorCode == ErrorCode.None
                && answer.HighWatermark > log.LogEndOffset
                && log.LogEndOffset == log.LogStartOffset
                && !followed.Partition.Leadership.InSyncReplicas.Contains(source.Self)
            );
    }

    /// <summary>
    /// Restarts the replica's log at the end of a remote segment. Runs outside the fetch loop, because the object store may be slow. The
    /// partition is not fetched meanwhile.
    /// </summary>
    private async Task StartFromBucketAsync(FollowedPartition followed, bool isOnlyWay)
    {
        var (partition, name) = (followed.Partition, followed.Partition.TopicPartition);
        try
        {
            var logStart = await source.FindAsync(name, followed.Epoch, OffsetQuery.Earliest);
            var localStart = await source.FindAsync(name, followed.Epoch, OffsetQuery.EarliestLocal);
            if (logStart is null || localStart is null || partition.Log.Tier.Remote is not { } remote)
                throw new IOException("its leader or its settings are changing");
            var start = await remote.FindStartAsync(
                offsetMin: Math.Max(localStart.Value, Math.Max(logStart.Value, partition.Log.LogEndOffset) + 1),
                prefersLatest: settings.SkipsCopied,
                isRequired: localStart > Math.Max(logStart.Value, partition.Log.LogEndOffset),
                epoch => source.FindEndOfEpochAsync(name, followed.Epoch, epoch)
            );
            if (start is null && isOnlyWay)
                throw new IOException($"no remote segment ends at or after offset {localStart}");
            if (
                start is not null
                && partition.Following.StartBehindRemotePart(followed.Epoch, logStart.Value, start).Error == ErrorCode.None
            )
                LogStartedFromBucket(name, start.Offset);
        }
        catch (IOException e)
        {
            if (!isOnlyWay || _isStopping)
                return;
            await Task.Delay(settings.BackoffMax, time);
            if (followed.FailureLoggedAt is { } loggedAt && time.GetElapsedTime(loggedAt) < FailureLogInterval)
                return;
            followed.FailureLoggedAt = time.GetTimestamp();
            LogStartFromBucketFailed(name, e.Message);
        }
        catch (Exception e)
        {
            failed(partition, e);
        }
        finally
        {
            followed.IsSeekingBucket = false;
        }
    }

    private ErrorCode Report(FollowedPartition followed, in FollowOutcome outcome)
    {
        var name = followed.Partition.TopicPartition;
        if (outcome.TruncatedFrom is { } end && end > followed.Partition.Log.LogEndOffset)
            LogTruncated(name, end, followed.Partition.Log.LogEndOffset, source.Source, followed.Epoch);
        if (outcome.IsSaved)
            LogTruncatedRecordsSaved(name, source.Source, followed.Partition.Log.Directory);
        if (outcome.LostBelowHighWatermark > 0)
            LogCommittedRecordsLost(name, outcome.LostBelowHighWatermark, source.Source);
        switch (outcome.Error)
        {
            case ErrorCode.None:
                followed.Backoff.OnSuccess();
                followed.FailureLoggedAt = null;
                break;
            case ErrorCode.OffsetOutOfRange or ErrorCode.FencedLeaderEpoch:
                break;
            default:
                followed.Backoff.OnFailure();
                followed.HasFailed = followed.Partition.Log.IsFailed;
                if (followed.FailureLoggedAt is not { } loggedAt || time.GetElapsedTime(loggedAt) >= FailureLogInterval)
                    LogFailure(followed, outcome.Error);
                break;
        }

        return outcome.Error;
    }

    private void LogFailure(FollowedPartition followed, ErrorCode error)
    {
        followed.FailureLoggedAt = time.GetTimestamp();
        if (error == ErrorCode.CorruptMessage)
            LogLeaderDamaged(followed.Partition.TopicPartition, followed.Partition.Log.LogEndOffset, source.Source);
        else if (error == ErrorCode.OffsetMovedToTieredStorage)
            LogLeaderTiered(source.Source, followed.Partition.TopicPartition, followed.Partition.Log.LogEndOffset);
        else
            LogAppendFailed(followed.Partition.TopicPartition, source.Source, error);
    }

    /// <summary>
    /// Realigns a follower whose log end offset is outside the leader's log, after either lost records or this node had a long outage.
    /// </summary>
    private async Task ReconcileAsync(FollowedPartition followed)
    {
        if (await source.FindBoundsAsync(followed.Partition.TopicPartition, followed.Epoch) is var (start, end))
        {
            var outcome = followed.Partition.Following.FollowFromBounds(followed.Epoch, start, end);
            if (Report(followed, outcome) == ErrorCode.None && outcome.TruncatedFrom is not null)
                return;
            var log = followed.Partition.Log;
            LogUnreconciled(
                followed.Partition.TopicPartition,
                log.LogEndOffset,
                log.LeaderEpochs.Latest,
                source.Source,
                start,
                end,
                followed.Epoch
            );
        }

        // The leader is changing, or its log changed meanwhile.
        followed.Backoff.OnFailure();
    }

    /// <summary>An in-flight fetch request. A full fetch starts a new session.</summary>
    private sealed class Fetch
    {
        private volatile bool _isAnswered;

        public Fetch(ReplicaFetcher fetcher)
        {
            IsFull = fetcher._session.IsFull;
            Answer = fetcher.RequestAsync(this);
        }

        public bool IsFull { get; }

        /// <summary>The response has arrived, or the request has failed.</summary>
        public bool IsAnswered
        {
            get => _isAnswered;
            set => _isAnswered = value;
        }

        public Task<BrokerResponse<FetchResponse>> Answer { get; }
    }

    [LoggerMessage(EventId = EventIds.LeaderUnreachable, Level = LogLevel.Warning, Message = "Cannot fetch from leader {Leader}: {Reason}")]
    private partial void LogLeaderUnreachable(NodeId leader, string reason);

    [LoggerMessage(
        EventId = EventIds.LeaderReachable,
        Level = LogLevel.Information,
        Message = "Resumed fetching from leader {Leader} after {Duration}"
    )]
    private partial void LogLeaderReachable(NodeId leader, Duration duration);

    [LoggerMessage(
        EventId = EventIds.Truncated,
        Level = LogLevel.Information,
        Message = "Truncated {Partition} from offset {From} to {Offset} to match leader {Leader} in epoch {Epoch}"
    )]
    private partial void LogTruncated(TopicPartition partition, long from, long offset, NodeId leader, LeaderEpoch epoch);

    [LoggerMessage(
        EventId = EventIds.Unreconciled,
        Level = LogLevel.Warning,
        Message = "Could not reconcile {Partition}, which ends at offset {Offset} in epoch {Latest}, with leader {Leader}, "
            + "which has offsets {First} to {Last} in epoch {Epoch}"
    )]
    private partial void LogUnreconciled(
        TopicPartition partition,
        long offset,
        LeaderEpoch latest,
        NodeId leader,
        long first,
        long last,
        LeaderEpoch epoch
    );

    [LoggerMessage(
        EventId = EventIds.CommittedRecordsLost,
        Level = LogLevel.Error,
        Message = "{Partition} lost {Count} committed offsets: leader {Leader} does not have them"
    )]
    private partial void LogCommittedRecordsLost(TopicPartition partition, long count, NodeId leader);

    [LoggerMessage(
        EventId = EventIds.TruncatedRecordsSaved,
        Level = LogLevel.Warning,
        Message = "{Partition} had records from before the metadata was recovered that leader {Leader} lacks. "
            + "They may have been acknowledged, and are kept as *.log.truncated in {Directory}"
    )]
    private partial void LogTruncatedRecordsSaved(TopicPartition partition, NodeId leader, string directory);

    [LoggerMessage(
        EventId = EventIds.AppendFailed,
        Level = LogLevel.Error,
        Message = "Could not append records fetched from leader {Leader} to {Partition}: {Reason}"
    )]
    private partial void LogAppendFailed(TopicPartition partition, NodeId leader, ErrorCode reason);

    [LoggerMessage(
        EventId = EventIds.LeaderDamaged,
        Level = LogLevel.Error,
        Message = "The batch of {Partition} at offset {Offset} is damaged on leader {Leader}, "
            + "so this replica cannot copy it and stays out of the ISR. Run \"logctl log verify\" on the data of that node"
    )]
    private partial void LogLeaderDamaged(TopicPartition partition, long offset, NodeId leader);

    [LoggerMessage(
        EventId = EventIds.LeaderTiered,
        Level = LogLevel.Error,
        Message = "Leader {Leader} has moved {Partition} at offset {Offset} to tiered storage, but this node has no bucket. "
            + "This replica stays out of the ISR: configure the leader's bucket on this node, or reassign the replica"
    )]
    private partial void LogLeaderTiered(NodeId leader, TopicPartition partition, long offset);

    [LoggerMessage(
        EventId = EventIds.StartedFromBucket,
        Level = LogLevel.Information,
        Message = "This replica of {Partition} begins at offset {Offset}, because earlier records are in tiered storage"
    )]
    private partial void LogStartedFromBucket(TopicPartition partition, long offset);

    [LoggerMessage(
        EventId = EventIds.StartFromBucketFailed,
        Level = LogLevel.Warning,
        Message = "This replica of {Partition} requires tiered storage to catch up, and stays out of the ISR for now: {Reason}"
    )]
    private partial void LogStartFromBucketFailed(TopicPartition partition, string reason);
}
