using LogCluster.Core;

namespace LogCluster.Node.Runtime;

/// <summary>
/// Supplies the time by which a node deletes data. Followers copy their leader's deletions, so one wrong clock could empty all replicas.
/// Credentials, sessions and transactions must always expire, and do not use this class. Thread-safe.
/// <para>
/// The cluster's time is kept as an offset from the monotonic clock, so every read detects a step of the wall clock. The offset is
/// <em>assumed</em> at startup, and <em>confirmed</em> once most of the compared nodes share it, or after a short restart. The wall clock
/// is trusted while it matches a confirmed offset, or while the node is alone.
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

    private volatile Estimate _estimate = new(time.WallClockMs() - time.MonotonicMs(), IsConfirmed: false);

    /// <summary>
    /// Returns whether this node has no peers to compare clocks with, or that its deletions could affect. Set before the broker registers.
    /// </summary>
    public Func<bool> IsAlone { get; set; } = () => false;

    /// <summary>Whether retention, tombstone removal and offset expiry may run now.</summary>
    public bool IsTrusted => Trusts(time.WallClockMs());

    /// <summary>The current time for retention: the wall clock if it is trusted, or otherwise 0, so that nothing expires.</summary>
    public long RetentionMs => time.WallClockMs() is var wallClockMs && Trusts(wallClockMs) ? wallClockMs : 0;

    /// <summary>
    /// The time for message TTLs: the wall clock, or the cluster's time if the wall clock is ahead of it. Suspending TTLs would deliver
    /// expired messages.
    /// </summary>
    public long TtlMs
    {
        get
        {
            var (wallClockMs, clusterMs) = (time.WallClockMs(), time.MonotonicMs() + _estimate.OffsetMs);
            return wallClockMs - clusterMs <= SkewMsMax || IsAlone() ? wallClockMs : clusterMs;
        }
    }

    /// <summary>
    /// Returns the timestamp to store for a wall clock time that the caller has just read. If the wall clock is behind, that is the
    /// cluster's time. Otherwise the new data would look expired to the other replicas, and here once the clock is corrected.
    /// </summary>
    public long TimestampOf(long wallClockMs)
    {
        var estimate = _estimate;
        var clusterMs = time.MonotonicMs() + estimate.OffsetMs;
        return clusterMs - wallClockMs > SkewMsMax && estimate.IsConfirmed && !IsAlone() ? clusterMs : wallClockMs;
    }

    /// <summary>Returns whether a wall clock time that the caller has just read is reliable enough for deleting data.</summary>
    public bool Trusts(long wallClockMs) =>
        (_estimate is { IsConfirmed: true } estimate && Agree(wallClockMs - time.MonotonicMs(), estimate.OffsetMs)) || IsAlone();

    /// <summary>
    /// Compares clocks with other nodes, and adopts the majority's time. A tie retains the confirmed offset, so only a stepped clock loses
    /// trust.
    /// </summary>
    /// <param name="peerOffsetsMs">The wall clock of at least one other node, minus this node's monotonic clock.</param>
    internal void Compare(IReadOnlyCollection<long> peerOffsetsMs)
    {
        Invariant.Check(peerOffsetsMs.Count > 0);
        List<long> offsets = [time.WallClockMs() - time.MonotonicMs(), .. peerOffsetsMs];
        var shared = offsets.FindIndex(offset => 2 * offsets.Count(other => Agree(offset, other)) > offsets.Count);
        if (shared >= 0)
            _estimate = new(offsets[shared], IsConfirmed: true);
        else if (!_estimate.IsConfirmed)
            _estimate = new(offsets.Min(), IsConfirmed: false);
    }

    /// <summary>
    /// Continues from the last time that the previous process trusted. A wall clock that follows it closely is confirmed. Otherwise the
    /// node assumes that no time has passed, because it cannot distinguish a long outage from a wrong clock.
    /// </summary>
    internal void ResumeFrom(long lastTrustedMs)
    {
        Invariant.Check(!_estimate.IsConfirmed);
        var isPlausible = time.WallClockMs() - lastTrustedMs is >= -SkewMsMax and <= DowntimeMsMax;
        _estimate = new((isPlausible ? time.WallClockMs() : lastTrustedMs) - time.MonotonicMs(), IsConfirmed: isPlausible);
    }

    /// <summary>
    /// Confirms the assumed offset, because the other nodes cannot report their time. A clock that differs stays untrusted.
    /// </summary>
    internal void ConfirmAssumed() => _estimate = _estimate with { IsConfirmed = true };

    private static bool Agree(long offsetMs, long otherMs) => Math.Abs(offsetMs - otherMs) <= SkewMsMax;

    private sealed record Estimate(long OffsetMs, bool IsConfirmed);
}
