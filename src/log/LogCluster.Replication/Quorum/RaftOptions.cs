namespace LogCluster.Replication.Quorum;

/// <summary>The timers of a quorum, in milliseconds; Kafka's <c>controller.quorum.*</c> keys.</summary>
public sealed record RaftOptions
{
    /// <summary>
    /// <c>controller.quorum.election.timeout.ms</c>: a voter without a leader campaigns after one to two times this timeout.
    /// </summary>
    public int ElectionTimeoutMs { get; init; } = 1_000;

    /// <summary>
    /// <c>controller.quorum.fetch.timeout.ms</c>: a follower without a response from its leader campaigns after this time.
    /// </summary>
    public int FetchTimeoutMs { get; init; } = 2_000;

    /// <summary><c>controller.quorum.election.backoff.max.ms</c>: the longest wait after a lost election.</summary>
    public int ElectionBackoffMaxMs { get; init; } = 1_000;

    /// <summary><c>controller.quorum.request.timeout.ms</c>: a request without a response times out after this.</summary>
    public int RequestTimeoutMs { get; init; } = 2_000;

    /// <summary>
    /// The minimum delay before a follower that cannot connect to its leader campaigns; the actual delay is up to twice as long. It can be
    /// much shorter than the fetch timeout, because a dead process closes its connections and a slow one does not.
    /// </summary>
    public int UnreachableGraceMs { get; init; } = 200;

    /// <summary>The pause before a failed fetch is retried.</summary>
    public int RetryBackoffMs { get; init; } = 50;

    /// <summary>
    /// The time after which a leader that cannot reach a majority resigns, because that majority may have elected another leader.
    /// </summary>
    public int CheckQuorumTimeoutMs => FetchTimeoutMs + (FetchTimeoutMs / 2);

    /// <summary>The time without a fetch after which the leader stops tracking an observer.</summary>
    public int ObserverExpiryMs { get; init; } = 300_000;
}
