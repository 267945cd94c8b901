namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>
/// One member's lock on a queue. Only the connection that obtained a grant can release it: a request on another connection may be a delayed
/// one from a previous process with the same client id. Times are monotonic milliseconds.
/// </summary>
/// <param name="Connection">The client address of the last lock request.</param>
/// <param name="RequestId">The highest id of that connection's lock requests.</param>
/// <param name="EarlierGrantsExpireMs">The time at which the grants to all earlier connections have expired.</param>
internal sealed record QueueLease(string Connection, int RequestId, long ExpiresMs, long EarlierGrantsExpireMs)
{
    public static QueueLease None { get; } = new("", 0, long.MinValue, long.MinValue);

    public QueueLease Renewed(string connection, int requestId, long expiresMs) =>
        connection == Connection
            ? new(connection, Precedes(connection, requestId) ? requestId : RequestId, expiresMs, EarlierGrantsExpireMs)
            : new(connection, requestId, expiresMs, EarlierGrantsExpireMs: ExpiresMs);

    public QueueLease Released() => this with { ExpiresMs = EarlierGrantsExpireMs };

    /// <summary>Returns whether the client has certainly sent a request after its last lock request.</summary>
    public bool Precedes(string connection, int requestId) => connection == Connection && unchecked(requestId - RequestId) > 0;
}
