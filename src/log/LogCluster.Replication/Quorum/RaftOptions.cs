namespace LogCluster.Replication.Quorum;

/// <summary>The timers of a quorum, in milliseconds; Kafka's <c>controller.quorum.*</c> keys.</summary>
public sealed record RaftOptions
{
    /// <summary><c>controller.quorum.election.timeout.ms</c>: a voter without a leader campaigns after once to twice this time.</summary>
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
    /// A follower that cannot connect to its leader campaigns after one to two times this delay. It can be much shorter than the fetch
    /// timeout, because a dead process closes its connections and a slow one does not.
    /// </summary>
    public int UnreachableGraceMs { get; init; } = 200;

    /// <summary>The pause before a failed fetch is retried.</summary>
    public int RetryBackoffMs { get; init; } = 50;

    /// <summary>A leader without contact to a majority resigns after this time: the majority may have another leader by now.</summary>
    public int CheckQuorumTimeoutMs => FetchTimeoutMs + (FetchTimeoutMs / 2);

    /// <summary>An observer that has not fetched for so long is forgotten.</summary>
    public int ObserverExpiryMs { get; init; } = 300_000;
}
