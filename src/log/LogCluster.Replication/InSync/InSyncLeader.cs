using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

namespace LogCluster.Replication.InSync;

/// <summary>
/// Tracks the ISR and follower progress for one leader epoch. It calculates the high watermark and decides which replicas join or leave the
/// ISR. It uses no lock, clock or I/O; <see cref="PartitionCore"/> creates one per epoch. <see cref="Epoch"/>,
/// <see cref="EpochStartOffset"/>, <see cref="InSync"/> and <see cref="ReplicaCount"/> may be read from any thread.
/// </summary>
internal sealed class InSyncLeader
{
    /// <summary>
    /// The duration of the leader lease. Followers fetch at least every 500 ms, and the controller waits longer than the lease before it
    /// replaces an unresponsive leader.
    /// </summary>
    public const int LeaseMs = 3_000;

    /// <summary>A follower counts as fetching for this long after a fetch, which covers the pauses of a replication throttle.</summary>
    private const int FetchingMs = 60_000;

    private readonly ReplicaParameters _parameters;
    private readonly long _startedMs;
    private volatile InSyncSet _inSync;
    private volatile FollowerProgress[] _followers = [];

    public InSyncLeader(ReplicaParameters parameters, PartitionLeadership leadership, long logEndOffset, long monotonicMs)
    {
        (_parameters, _startedMs) = (parameters, monotonicMs);
        Epoch = leadership.Epoch;
        EpochStartOffset = logEndOffset;
        _inSync = new InSyncSet(leadership.InSyncReplicas, leadership.PartitionEpoch);
        IsRecovering = leadership.IsRecovering;
        TrackReplicas(leadership, monotonicMs);
    }

    public LeaderEpoch Epoch { get; }

    /// <summary>The end of the log when this epoch began.</summary>
    public long EpochStartOffset { get; }

    public InSyncSet InSync => _inSync;

    public int ReplicaCount => _followers.Length + 1;

    /// <summary>
    /// True from an unclean election until the leader reports its recovery to the controller. Meanwhile the leader is the only ISR member
    /// (KIP-704).
    /// </summary>
    public bool IsRecovering { get; private set; }

    /// <summary>
    /// Applies newer metadata within the same leader epoch. If the AlterPartition response arrived first, the ISR and any pending proposal
    /// remain unchanged.
    /// </summary>
    public void Update(PartitionLeadership leadership, long monotonicMs)
    {
        Invariant.Check(leadership.Epoch == Epoch);
        if (leadership.PartitionEpoch > InSync.PartitionEpoch)
        {
            foreach (
                var removed in _followers.Where(follower =>
                    InSync.Members.Contains(follower.Broker) && !leadership.InSyncReplicas.Contains(follower.Broker)
                )
            )
                removed.OnRemovedFromInSync();
            _inSync = InSync.Commit(leadership.InSyncReplicas, leadership.PartitionEpoch);
        }

        if (leadership.PartitionEpoch < InSync.PartitionEpoch)
            return;
        IsRecovering = leadership.IsRecovering;
        TrackReplicas(leadership, monotonicMs);
    }

    private void TrackReplicas(PartitionLeadership leadership, long monotonicMs)
    {
        if (leadership.Replicas.Length == 1 && _followers.Length == 0)
            return;
        var known = _followers;
        _followers =
        [
            .. leadership
                .Replicas.Where(id => id != _parameters.Self)
                .Order()
                .Select(id => Array.Find(known, follower => follower.Broker == id) ?? Track(id)),
        ];

        FollowerProgress Track(NodeId broker)
        {
            var progress = new FollowerProgress(broker);
            if (leadership.InSyncReplicas.Contains(broker))
                progress.AssumeCaughtUp(monotonicMs);
            return progress;
        }
    }

    public FollowerProgress? Find(NodeId broker)
    {
        foreach (var follower in _followers)
        {
            if (follower.Broker == broker)
                return follower;
        }

        return null;
    }

    /// <summary>Returns the offset to which the high watermark may advance, or -1 if the ISR is below <c>min.insync.replicas</c>.</summary>
    public long CommittedUpTo(long logEndOffset, int minInSyncReplicas, long monotonicMs)
    {
        var followers = _followers;
        if (followers.Length == 0)
            return logEndOffset;
        if (!_parameters.Rules.MayCommit(InSync.Members.Length, _parameters.Rules.EffectiveMinInSync(minInSyncReplicas, ReplicaCount)))
            return -1;
        var committed = logEndOffset;
        foreach (var follower in followers)
        {
            if (follower.EndOffset < committed && LimitsHighWatermark(follower, logEndOffset, monotonicMs))
                committed = follower.EndOffset;
        }

        return committed;
    }

    private bool LimitsHighWatermark(FollowerProgress follower, long logEndOffset, long monotonicMs) =>
        _parameters.Rules.LimitsHighWatermark(
            _parameters.Rules.IsInMaximalIsr(InSync.Members.Contains(follower.Broker), InSync.Pending, follower.Broker),
            IsAboutToJoin(follower, logEndOffset, monotonicMs)
        );

    private bool IsAboutToJoin(FollowerProgress follower, long logEndOffset, long monotonicMs) =>
        follower.IsCaughtUp(logEndOffset, monotonicMs, _parameters.ReplicaLagMsMax)
        && !follower.IsStuck(logEndOffset, monotonicMs)
        && IsEligible(follower);

    private bool IsEligible(FollowerProgress follower) =>
        !follower.LacksSpace
        && _parameters.Rules.IsCurrentBrokerEpoch(follower.BrokerEpoch, _parameters.Brokers.EligibleEpochOf(follower.Broker));

    public void RenewLease(FollowerProgress follower, in ReplicaFetch fetch, long monotonicMs)
    {
        if (_parameters.Rules.LeaseStartMs(fetch.SentAfterMs, monotonicMs) is { } startMs)
            follower.LeaseEndMs = Math.Max(follower.LeaseEndMs, startMs + LeaseMs);
    }

    /// <inheritdoc cref="Partition.HasLeaderLease"/>
    public bool HasLease(int minInSyncReplicas, long monotonicMs)
    {
        // Below min.insync.replicas the controller may also elect a former member of the ISR (KIP-966).
        var isBelowMin = IsBelowMin(minInSyncReplicas);
        return _followers
            .Where(follower => isBelowMin || InSync.Members.Contains(follower.Broker) || InSync.Pending?.Contains(follower.Broker) == true)
            .All(follower => monotonicMs <= follower.LeaseEndMs);
    }

    private bool IsBelowMin(int minInSyncReplicas) =>
        InSync.Members.Length < _parameters.Rules.EffectiveMinInSync(minInSyncReplicas, ReplicaCount);

    /// <summary>
    /// Returns whether an in-sync follower has fetched recently; also true early in the epoch, or if the ISR has no followers. True does
    /// not prove that this node is still the leader.
    /// </summary>
    public bool HasFollowerContact(long monotonicMs) =>
        InSync.Members.Length == 1
        || monotonicMs - _startedMs <= LeaseMs
        || _followers.Any(follower => InSync.Members.Contains(follower.Broker) && monotonicMs <= follower.LeaseEndMs);

    /// <summary>
    /// Proposes adding a replica to the ISR. Returns null if the replica has not caught up, or another proposal is pending.
    /// </summary>
    /// <remarks>Call it once for each fetch.</remarks>
    public InSyncProposal? ProposeJoin(FollowerProgress follower, long highWatermark, long logEndOffset, int minInSyncReplicas)
    {
        if (InSync.Members.Contains(follower.Broker))
        {
            follower.ClearCatchUpTarget();
            return null;
        }

        var target = follower.RenewCatchUpTarget(logEndOffset, _parameters.ReplicaLagMsMax);
        var joinOffset = _parameters.Rules.JoinOffset(highWatermark, target, IsBelowMin(minInSyncReplicas));
        var joins =
            !IsRecovering
            && InSync.Pending is null
            && _parameters.Rules.MayJoin(follower.EndOffset, joinOffset, EpochStartOffset)
            && IsEligible(follower);
        return joins ? Propose(InSync.Members.Append(follower.Broker)) : null;
    }

    /// <summary>Proposes removing lagging replicas from the ISR. Returns null if none lags, or another proposal is pending.</summary>
    public InSyncProposal? ProposeRemovalOfLagging(long logEndOffset, long monotonicMs)
    {
        if (InSync.Pending is not null || _followers.Length == 0)
            return null;
        var kept = InSync
            .Members.Where(id =>
                id == _parameters.Self || Find(id)?.IsCaughtUp(logEndOffset, monotonicMs, _parameters.ReplicaLagMsMax) == true
            )
            .ToList();
        return kept.Count < InSync.Members.Length ? Propose(kept) : null;
    }

    /// <summary>Reports leader recovery to the controller by proposing the unchanged ISR. Recovery requires no further step.</summary>
    public InSyncProposal? ProposeRecovered() => IsRecovering && InSync.Pending is null ? Propose(InSync.Members) : null;

    private InSyncProposal Propose(IEnumerable<NodeId> members)
    {
        var proposal = new InSyncProposal(
            _parameters.TopicId,
            _parameters.Partition,
            Epoch,
            InSync.PartitionEpoch,
            [.. members.Order().Select(Member)]
        );
        _inSync = InSync.Propose(proposal);
        return proposal;
    }

    private InSyncMember Member(NodeId broker) =>
        new(broker, broker == _parameters.Self ? _parameters.Brokers.OwnEpoch : Find(broker)?.BrokerEpoch ?? InSyncMember.UnknownEpoch);

    /// <summary>Applies a proposal that the controller accepted. Any accepted proposal also completes leader recovery.</summary>
    public void OnAccepted(ImmutableArray<NodeId> members, int partitionEpoch)
    {
        _inSync = InSync.Commit(members, partitionEpoch);
        IsRecovering = false;
    }

    /// <summary>Discards the pending proposal, which the controller has definitively rejected.</summary>
    public void OnRejected() => _inSync = InSync.Revert();

    /// <summary>
    /// Returns the lowest of the leader's log start offset and the durable ones of its live replicas. An offline broker deletes its records
    /// after it restarts.
    /// </summary>
    public long LowestLogStartOffset(long logStartOffset)
    {
        foreach (var follower in _followers)
        {
            if (follower.DurableStartOffset < logStartOffset && _parameters.Brokers.EligibleEpochOf(follower.Broker) is not null)
                logStartOffset = follower.DurableStartOffset;
        }

        return logStartOffset;
    }

    /// <inheritdoc cref="Partition.FindRetainedFromOffset"/>
    public long FindRetainedFromOffset(CompactionMark mark, long monotonicMs) =>
        _followers
            .Where(follower => IsEligible(follower) && monotonicMs - follower.LastFetchMs <= FetchingMs)
            .Select(follower => _parameters.Rules.RetainedFromOffset(follower.EndOffset, mark))
            .DefaultIfEmpty(long.MaxValue)
            .Min();

    /// <summary>Returns the in-sync followers whose log range includes the offset, according to their latest fetches.</summary>
    public IEnumerable<ReplicaView> FollowersWith(long offset, long monotonicMs) =>
        _followers
            .Where(follower =>
                InSync.Members.Contains(follower.Broker) && follower.LogStartOffset <= offset && follower.EndOffset >= offset
            )
            .Select(follower => new ReplicaView(follower.Broker, follower.EndOffset, monotonicMs - follower.LastCaughtUpMs));
}

/// <summary>A follower's replication progress, extended with the state that only ISR replication needs.</summary>
internal sealed class FollowerProgress(NodeId broker) : ReplicaProgress
{
    /// <summary>A replica counts as stuck if it appends no fetched records for this long, for example because its disk is full.</summary>
    private const long StuckMs = 1_000;

    private long _lastProgressMs = Never;

    /// <summary>
    /// The leader's log end offset, the time and the broker epoch at the previous fetch, if the replica was outside the ISR then.
    /// </summary>
    private (long LeaderEndOffset, long MonotonicMs, long? BrokerEpoch)? _catchUpTarget;

    public NodeId Broker => broker;

    public long LogStartOffset { get; private set; } = Unknown;

    /// <inheritdoc cref="ReplicaFetch.AcknowledgedStartOffset"/>
    public long DurableStartOffset { get; private set; } = Unknown;

    /// <summary>
    /// The broker epoch under which the replica fetches (KIP-903); null before its first fetch, -1 from a broker that does not send it.
    /// </summary>
    public long? BrokerEpoch { get; private set; }

    /// <summary>True if the replica reported a full disk; see <see cref="ReplicaFetch.LacksSpace"/>.</summary>
    public bool LacksSpace { get; private set; }

    /// <summary>When the leader lease from this replica's fetches expires, on the monotonic clock.</summary>
    public long LeaseEndMs { get; set; } = Never;

    /// <summary>Marks an ISR member as caught up when a leader epoch starts, so that it has the full lag timeout to fetch.</summary>
    public void AssumeCaughtUp(long monotonicMs) => LastCaughtUpMs = monotonicMs;

    /// <summary>Clears the caught-up time, so that the high watermark ignores this replica until it catches up again.</summary>
    public void OnRemovedFromInSync() => LastCaughtUpMs = Never;

    /// <summary>Records a fetch. Ignores a fetch with a stale broker epoch, and then returns false.</summary>
    public bool OnFetch(in ReplicaFetch fetch, long leaderEndOffset, long monotonicMs)
    {
        if (BrokerEpoch is { } known && known > fetch.BrokerEpoch && fetch.BrokerEpoch != InSyncMember.UnknownEpoch)
            return false;
        if (fetch.AcknowledgedOffset != EndOffset || fetch.Offset >= leaderEndOffset)
            _lastProgressMs = monotonicMs;
        OnFetch(fetch.Offset, leaderEndOffset, monotonicMs, fetch.AcknowledgedOffset);
        (LogStartOffset, BrokerEpoch, LacksSpace) = (fetch.LogStartOffset, fetch.BrokerEpoch, fetch.LacksSpace);
        DurableStartOffset = fetch.AcknowledgedStartOffset;
        return true;
    }

    /// <summary>
    /// Returns the offset that the latest fetch must reach to count as caught up. Under constant load, a replica never reaches the current
    /// log end offset. The log end offset at its previous fetch therefore suffices, unless an outage separates the two fetches.
    /// </summary>
    public long RenewCatchUpTarget(long leaderEndOffset, long lagMsMax)
    {
        var previous = _catchUpTarget;
        _catchUpTarget = (leaderEndOffset, LastFetchMs, BrokerEpoch);
        return previous is { } target && target.BrokerEpoch == BrokerEpoch && LastFetchMs - target.MonotonicMs <= lagMsMax
            ? target.LeaderEndOffset
            : leaderEndOffset;
    }

    public void ClearCatchUpTarget() => _catchUpTarget = null;

    /// <summary>Returns whether the replica is at the leader's log end offset, or was caught up within <c>lagMsMax</c>.</summary>
    public bool IsCaughtUp(long leaderEndOffset, long monotonicMs, long lagMsMax) =>
        EndOffset == leaderEndOffset || monotonicMs - LastCaughtUpMs <= lagMsMax;

    /// <summary>Returns whether the replica is behind the leader and its fetch offset has stopped advancing.</summary>
    public bool IsStuck(long leaderEndOffset, long monotonicMs) => EndOffset < leaderEndOffset && monotonicMs - _lastProgressMs > StuckMs;
}

/// <summary>A replica's identity, and the broker metadata, rules and lag limit that its decisions use.</summary>
internal sealed record ReplicaParameters(
    NodeId Self,
    Uuid TopicId,
    int Partition,
    IReplicaBrokers Brokers,
    InSyncRules Rules,
    long ReplicaLagMsMax
);
