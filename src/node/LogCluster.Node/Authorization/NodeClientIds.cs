namespace LogCluster.Node.Authorization;

/// <summary>
/// Recognises the client ids that nodes use among themselves, ours and Kafka's. It guards against accidents, and the authorizer against
/// liars.
/// </summary>
public static class NodeClientIds
{
    private static readonly HashSet<string> Prefixes =
    [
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
        "backup-",
        "schema-reads-",
        "schema-calls-",
        "gateway-probe-",
        "isolation-",
        "clock-",
        "stop check-",
    ];

    /// <summary>The id of the node follows the prefix. Kafka's brokers name themselves to a controller by that id alone.</summary>
    public static bool Contains(string? clientId) =>
        clientId.AsSpan().IndexOfAnyInRange('0', '9') switch
        {
            < 0 => false,
            0 => !clientId.AsSpan().ContainsAnyExceptInRange('0', '9'),
            var length => Prefixes.GetAlternateLookup<ReadOnlySpan<char>>().Contains(clientId.AsSpan(0, length)),
        };
}
