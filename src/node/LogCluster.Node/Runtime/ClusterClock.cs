using LogCluster.Core;

namespace LogCluster.Node.Runtime;

/// <summary>
/// Supplies the time by which a node deletes or delivers data. Followers copy their leader's deletions, so one wrong clock could empty all
/// replicas. Credentials, sessions and transactions must always expire, and do not use this class. Thread-safe.
/// <para>
/// The cluster's time is kept as an offset from the monotonic clock, so every read detects a step of the wall clock. The offset is
/// <em>assumed</em> at startup, and <em>confirmed</em> once most of the compared nodes share it, or after a short restart. The wall clock
/// is trusted while it matches a confirmed offset. A lone node has no peers to confirm a new time, so after a step it follows the
/// monotonic clock until an operator accepts that time. After a longer restart, it also accepts a time that has lasted an hour
/// (<see cref="ReviewAlone"/>), because downtime is indistinguishable from a clock that is ahead.
/// </para>
/// </summary>
public sealed class ClusterClock(TimeProvider time)
{
    /// <summary>
    /// The maximum skew at which two clocks agree. It is small relative to retention periods, and tolerates machines without NTP.
    /// </summary>
    private const long SkewMsMax = 300_000;

    /// <summary>The longest apparent downtime after which a restarted node trusts its clock without another node's confirmation.</summary>
    private const long DowntimeMsMax = TimeSpan.MillisecondsPerHour;

    /// <summary>The longest plausible downtime of a lone node, such as a machine that is switched off overnight.</summary>
    private const long LoneJumpMsMax = TimeSpan.MillisecondsPerDay;

    /// <summary>How long a new time must last before a lone node accepts it. NTP corrects a wrong clock well within this period.</summary>
    private const long ProbationMs = TimeSpan.MillisecondsPerHour;

    /// <summary>
    /// The probation for delays and TTLs after a plausible downtime. It is shorter, because new messages wait for it too, and it still
    /// covers the first NTP synchronization after a boot.
    /// </summary>
    private const long DeliveryProbationMs = 10 * TimeSpan.MillisecondsPerMinute;

    private volatile Estimate _estimate = new(time.WallClockMs() - time.MonotonicMs(), IsConfirmed: false);

    /// <summary>The untrusted offset of a lone node, and when it first appeared. Only <see cref="ReviewAlone"/> uses it.</summary>
    private (long OffsetMs, long SinceMs)? _probation;

    /// <summary>
    /// Returns whether this node has no peers to compare clocks with, or that its deletions could affect. Set before the broker registers.
    /// </summary>
    public Func<bool> IsAlone { get; set; } = () => false;

    /// <summary>Whether every wall clock time is trusted, as in Kafka (<c>logcluster.clock.trusted</c>).</summary>
    public bool TrustsAnyTime { get; init; }

    /// <summary>Whether tombstone removal and offset expiry may run now.</summary>
    public bool IsTrusted => Trusts(time.WallClockMs());

    /// <summary>
    /// The current time for retention: the wall clock if it is trusted. Otherwise a lone node follows its monotonic clock, and any
    /// other node returns 0, so that nothing expires.
    /// </summary>
    public long RetentionMs =>
        time.WallClockMs() is var wallClockMs && Trusts(wallClockMs) ? wallClockMs
        : IsAlone() ? Math.Min(wallClockMs, ClusterMs)
        : 0;

    /// <summary>
    /// The time for message TTLs and delays: the wall clock, or the cluster's time if the wall clock is ahead of it. Suspending this clock
    /// would deliver expired messages, and withhold due messages.
    /// </summary>
    public long DeliveryMs
    {
        get
        {
            var (wallClockMs, clusterMs) = (time.WallClockMs(), ClusterMs);
            if (wallClockMs - clusterMs <= SkewMsMax || Trusts(wallClockMs))
                return wallClockMs;
            return _estimate.DeliveryOffsetMs is { } offsetMs && Agree(offsetMs, wallClockMs - time.MonotonicMs())
                ? wallClockMs
                : clusterMs;
        }
    }

    /// <summary>The timestamp for new records; see <see cref="TimestampOf"/>.</summary>
    public long TimestampMs => TimestampOf(time.WallClockMs());

    /// <summary>How far the wall clock is ahead of the cluster's time; negative if it is behind.</summary>
    public long SkewMs => WallOffsetMs - _estimate.OffsetMs;

    /// <summary>Whether the cluster's time still assumes that no time has passed while the node was down.</summary>
    internal bool IsAssumed => !_estimate.IsConfirmed;

    /// <summary>Whether a lone node accepts its current wall clock time without an operator, once that time has lasted an hour.</summary>
    internal bool AcceptsAfterProbation => IsAssumed && !_estimate.FollowsRejectedStep;

    /// <summary>Whether a lone node's unconfirmed time is most likely the result of an ordinary downtime.</summary>
    internal bool IsPlausibleDowntime => AcceptsAfterProbation && SkewMs is > 0 and <= LoneJumpMsMax && IsAlone();

    private long ClusterMs => time.MonotonicMs() + _estimate.OffsetMs;

    private long WallOffsetMs => time.WallClockMs() - time.MonotonicMs();

    /// <summary>
    /// Returns the timestamp to store for a wall clock time that the caller has just read. If the wall clock is behind, that is the
    /// cluster's time. Otherwise the new data would look expired to the other replicas, and here once the clock is corrected.
    /// </summary>
    public long TimestampOf(long wallClockMs) =>
        ClusterMs is var clusterMs && clusterMs - wallClockMs > SkewMsMax && !TrustsAnyTime && (!IsAssumed || IsAlone())
            ? clusterMs
            : wallClockMs;

    /// <summary>Returns the cluster's time in place of a wall clock time that differs from it, unless that time is only assumed.</summary>
    public long Correct(long wallClockMs) => IsAssumed || Trusts(wallClockMs) ? wallClockMs : ClusterMs;

    /// <summary>Returns whether a wall clock time that the caller has just read is reliable enough for deleting data.</summary>
    public bool Trusts(long wallClockMs)
    {
        var estimate = _estimate;
        var skewMs = wallClockMs - time.MonotonicMs() - estimate.OffsetMs;
        return TrustsAnyTime || (Math.Abs(skewMs) <= SkewMsMax && (estimate.IsConfirmed || IsAlone()));
    }

    /// <summary>Makes the current wall clock time the cluster's time, until a majority of the nodes contradicts it.</summary>
    public void Accept() => _estimate = new(WallOffsetMs, IsConfirmed: true);

    /// <summary>Confirms the time of a lone node if it is trusted, or has passed its probation. One loop calls this regularly.</summary>
    internal void ReviewAlone()
    {
        var wallClockMs = time.WallClockMs();
        var offsetMs = wallClockMs - time.MonotonicMs();
        if (!Trusts(wallClockMs))
        {
            if (_probation is not { } known || !Agree(offsetMs, known.OffsetMs))
                _probation = known = (offsetMs, time.MonotonicMs());
            var (lastedMs, estimate) = (time.MonotonicMs() - known.SinceMs, _estimate);
            // A concurrent Accept takes precedence.
            if (lastedMs >= DeliveryProbationMs && IsPlausibleDowntime)
                Interlocked.CompareExchange(ref _estimate, estimate with { DeliveryOffsetMs = offsetMs }, estimate);
            if (lastedMs < ProbationMs || !AcceptsAfterProbation)
                return;
        }

        (_estimate, _probation) = (new(offsetMs, IsConfirmed: true), null);
    }

    /// <summary>Returns whether most of the compared nodes share a time that differs from this node's wall clock.</summary>
    /// <param name="peerOffsetsMs">See <see cref="Compare"/>.</param>
    internal bool IsOutvoted(IReadOnlyCollection<long> peerOffsetsMs) =>
        MajorityOf([WallOffsetMs, .. peerOffsetsMs]) is { } sharedMs && !Agree(sharedMs, WallOffsetMs);

    /// <summary>Returns whether most of the compared nodes, and at least one other node, share this node's wall clock time.</summary>
    /// <param name="peerOffsetsMs">See <see cref="Compare"/>; may be empty.</param>
    internal bool HasMajority(IReadOnlyCollection<long> peerOffsetsMs) =>
        peerOffsetsMs.Count > 0 && MajorityOf([WallOffsetMs, .. peerOffsetsMs]) is { } sharedMs && Agree(sharedMs, WallOffsetMs);

    /// <summary>
    /// Compares clocks with other nodes, and adopts the majority's time. A tie retains the confirmed offset, so only a stepped clock loses
    /// trust.
    /// </summary>
    /// <param name="peerOffsetsMs">The wall clock of at least one other node, minus this node's monotonic clock.</param>
    internal void Compare(IReadOnlyCollection<long> peerOffsetsMs)
    {
        Invariant.Check(peerOffsetsMs.Count > 0);
        List<long> offsets = [WallOffsetMs, .. peerOffsetsMs];
        if (MajorityOf(offsets) is { } sharedMs)
            _estimate = new(sharedMs, IsConfirmed: true);
        else if (!_estimate.IsConfirmed)
            _estimate = new(offsets.Min(), IsConfirmed: false);
    }

    /// <summary>
    /// Continues from the last time that the previous process trusted. A wall clock that follows it closely is confirmed. Otherwise the
    /// node assumes that no time has passed, because it cannot distinguish a long outage from a wrong clock.
    /// </summary>
    /// <param name="hadRejectedStep">Whether that process saw its clock jump. A restart does not make such a time more credible.</param>
    internal void ResumeFrom(long lastTrustedMs, bool hadRejectedStep)
    {
        Invariant.Check(!_estimate.IsConfirmed);
        var isPlausible = time.WallClockMs() - lastTrustedMs is >= -SkewMsMax and <= DowntimeMsMax;
        _estimate = new((isPlausible ? time.WallClockMs() : lastTrustedMs) - time.MonotonicMs(), IsConfirmed: isPlausible)
        {
            FollowsRejectedStep = hadRejectedStep && !isPlausible,
        };
    }

    /// <summary>
    /// Confirms the assumed offset, because the other nodes cannot report their time. A clock that differs stays untrusted.
    /// </summary>
    internal void ConfirmAssumed() => _estimate = _estimate with { IsConfirmed = true };

    private static long? MajorityOf(List<long> offsets) =>
        offsets.FindIndex(offset => 2 * offsets.Count(other => Agree(offset, other)) > offsets.Count) is >= 0 and var shared
            ? offsets[shared]
            : null;

    private static bool Agree(long offsetMs, long otherMs) => Math.Abs(offsetMs - otherMs) <= SkewMsMax;

    /// <param name="DeliveryOffsetMs">A wall clock offset that delays and TTLs already follow, although deletions do not.</param>
    private sealed record Estimate(long OffsetMs, bool IsConfirmed, long? DeliveryOffsetMs = null)
    {
        /// <summary>Whether the previous process stopped after a clock step that was not accepted.</summary>
        public bool FollowsRejectedStep { get; init; }
    }
}
