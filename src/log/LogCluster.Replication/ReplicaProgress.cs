namespace LogCluster.Replication;

/// <summary>
/// Tracks a follower's progress on the leader, for both Raft and ISR replication. A fetch acknowledges all records below its offset. Times
/// are milliseconds on the monotonic clock.
/// </summary>
internal class ReplicaProgress
{
    public const long Unknown = -1;

    /// <summary>The time of an event that never happened: older than any timeout, but safe from overflow.</summary>
    public const long Never = long.MinValue / 2;

    private long _previousFetchMs = Never;
    private long _leaderEndAtPreviousFetch = Unknown;

    /// <summary>The end of the replica's acknowledged records; <see cref="Unknown"/> before its first fetch.</summary>
    public long EndOffset { get; private set; } = Unknown;

    public long LastFetchMs { get; private set; } = Never;

    /// <summary>When the replica last had the whole log.</summary>
    public long LastCaughtUpMs { get; protected set; } = Never;

    public bool HasFetched => LastFetchMs != Never;

    /// <summary>
    /// Records contact with the replica without updating its offset, because its log diverges or it is fetching a snapshot.
    /// </summary>
    public void OnContact(long monotonicMs) => LastFetchMs = monotonicMs;

    /// <summary>
    /// Records a fetch. The replica is caught up now if it fetches at the leader's log end offset. It was caught up at its previous fetch
    /// if it has reached the log end offset of that time. As in Kafka, this keeps a replica in sync under continuous load.
    /// </summary>
    /// <param name="acknowledgedOffset">A lower offset to acknowledge, if the replica has not flushed all its records yet.</param>
    public void OnFetch(long offset, long leaderEndOffset, long monotonicMs, long? acknowledgedOffset = null)
    {
        if (offset >= leaderEndOffset)
            LastCaughtUpMs = Math.Max(LastCaughtUpMs, monotonicMs);
        else if (_leaderEndAtPreviousFetch != Unknown && offset >= _leaderEndAtPreviousFetch)
            LastCaughtUpMs = Math.Max(LastCaughtUpMs, _previousFetchMs);
        (EndOffset, LastFetchMs) = (acknowledgedOffset ?? offset, monotonicMs);
        (_previousFetchMs, _leaderEndAtPreviousFetch) = (monotonicMs, Math.Max(leaderEndOffset, _leaderEndAtPreviousFetch));
    }
}
