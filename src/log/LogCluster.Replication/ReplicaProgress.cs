namespace LogCluster.Replication;

/// <summary>
/// How far another replica's log goes, learnt by the leader from the replica's fetches: a fetch from an offset says that the replica has
/// everything below it. Both kinds of replication use it. Times are milliseconds of a clock that never goes back.
/// </summary>
internal class ReplicaProgress
{
    public const long Unknown = -1;

    /// <summary>A time that is longer ago than any limit, and far from overflow.</summary>
    public const long Never = long.MinValue / 2;

    private long _previousFetchMs = Never;
    private long _leaderEndAtPreviousFetch = Unknown;

    /// <summary>The end of the replica's log; <see cref="Unknown"/> before its first fetch.</summary>
    public long EndOffset { get; private set; } = Unknown;

    public long LastFetchMs { get; private set; } = Never;

    /// <summary>When the replica last had the whole log.</summary>
    public long LastCaughtUpMs { get; protected set; } = Never;

    public bool HasFetched => LastFetchMs != Never;

    /// <summary>
    /// The replica is alive, but this request says nothing of its log: the log diverges, or the replica fetches a snapshot.
    /// </summary>
    public void OnContact(long monotonicMs) => LastFetchMs = monotonicMs;

    /// <summary>
    /// Notes a fetch. The replica is caught up at this fetch if it asks for the end of the leader's log. It was caught up at its previous
    /// fetch if it now asks for where the leader's log ended then. By this rule of Kafka's, a replica under a load that never pauses stays
    /// in sync.
    /// </summary>
    public void OnFetch(long offset, long leaderEndOffset, long monotonicMs)
    {
        if (offset >= leaderEndOffset)
            LastCaughtUpMs = Math.Max(LastCaughtUpMs, monotonicMs);
        else if (_leaderEndAtPreviousFetch != Unknown && offset >= _leaderEndAtPreviousFetch)
            LastCaughtUpMs = Math.Max(LastCaughtUpMs, _previousFetchMs);
        (EndOffset, LastFetchMs) = (offset, monotonicMs);
        (_previousFetchMs, _leaderEndAtPreviousFetch) = (monotonicMs, Math.Max(leaderEndOffset, _leaderEndAtPreviousFetch));
    }
}
