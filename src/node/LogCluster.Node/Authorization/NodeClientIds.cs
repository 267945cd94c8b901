namespace LogCluster.Node.Authorization;

/// <summary>
/// Recognizes the client ids that LogCluster and Kafka nodes use for internal requests. This check only prevents accidents; the authorizer
/// protects against spoofed ids.
/// </summary>
public static class NodeClientIds
{
    private static readonly HashSet<string> Prefixes =
    [
        with(StringComparer.Ordinal),
        "broker-",
        "raft-client-",
        "discovery-",
        "lifecycle-",
        "registration-",
        "replication-",
        "admin-",
        "markers-",
        "transactions-",
        "group-lag-",
        "share-state-",
        "queues-",
        "exchanges-",
        "amqp-links-",
        "amqp-writes-",
        "rocketmq-leases-",
        "rocketmq-links-",
        "rocketmq-writes-",
        "backup-",
        "standby-",
        "schema-reads-",
        "schema-calls-",
        "gateway-probe-",
        "isolation-",
        "clock-",
        "stop check-",
    ];

    /// <summary>
    /// Returns whether a client id is a known prefix followed by a node id. A bare node id also matches, because Kafka brokers send that to
    /// controllers.
    /// </summary>
    public static bool Contains(string? clientId) =>
        clientId.AsSpan().IndexOfAnyInRange('0', '9') switch
        {
            < 0 => false,
            0 => !clientId.AsSpan().ContainsAnyExceptInRange('0', '9'),
            var length => Prefixes.GetAlternateLookup<ReadOnlySpan<char>>().Contains(clientId.AsSpan(0, length)),
        };
}
