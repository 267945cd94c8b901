namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>
/// One member's lock on a queue. Only the process that obtained a grant can release it, because a delayed request may come from a previous
/// process with the same client id. Requests do not identify their process. A request continues the grant if its id is higher, and its
/// connection is not older than that process. Expiry times are monotonic milliseconds.
/// </summary>
/// <param name="Connection">The client address of the last lock request.</param>
/// <param name="RequestId">The highest id of that process's lock requests.</param>
/// <param name="StartedAtMs">The wall clock time of that process's first known connection; 0 if it is unknown.</param>
/// <param name="EarlierGrantsExpireMs">The time at which the grants to all earlier processes have expired.</param>
internal sealed record QueueLease(string Connection, int RequestId, long StartedAtMs, long ExpiresMs, long EarlierGrantsExpireMs)
{
    /// <summary>The time in which a starting client connects to all nodes, including their clock skew.</summary>
    private const int StartupMsMax = 5_000;

    public static QueueLease None { get; } = new("", 0, 0, long.MinValue, long.MinValue);

    public QueueLease Renewed(LockOrigin origin, long expiresMs) =>
        Precedes(origin) ? this with { Connection = origin.Connection, RequestId = origin.RequestId, ExpiresMs = expiresMs }
        : origin.Connection == Connection ? this with { ExpiresMs = expiresMs }
        : new(origin.Connection, origin.RequestId, origin.ConnectedAtMs, expiresMs, EarlierGrantsExpireMs: ExpiresMs);

    public QueueLease Released() => this with { ExpiresMs = EarlierGrantsExpireMs };

    /// <summary>Returns whether the owner of the grant has sent a request after its last lock request.</summary>
    public bool Precedes(LockOrigin origin) =>
        unchecked(origin.RequestId - RequestId) > 0
        && (origin.Connection == Connection || (StartedAtMs > 0 && origin.ConnectedAtMs >= StartedAtMs - StartupMsMax));
}

/// <summary>The origin of a lock or unlock request.</summary>
/// <param name="Connection">The client address.</param>
/// <param name="ConnectedAtMs">The wall clock time at which the node accepted the connection; 0 if it is unknown.</param>
/// <param name="RequestId">The client's request id, which increases across all connections of a process.</param>
internal sealed record LockOrigin(string Connection, long ConnectedAtMs, int RequestId);
