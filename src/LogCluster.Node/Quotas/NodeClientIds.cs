namespace LogCluster.Node.Quotas;

/// <summary>
/// Recognises the client ids that nodes use among themselves, ours and Kafka's. It guards against accidents, and the authorizer against
/// liars.
/// </summary>
public static class NodeClientIds
{
    private static readonly string[] Prefixes =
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
        "stop check-",
    ];

    /// <summary>The id of the node follows the prefix. Kafka's brokers name themselves to a controller by that id alone.</summary>
    public static bool Contains(string? clientId) =>
        clientId is { Length: > 0 }
        && (
            clientId.All(char.IsAsciiDigit)
            || Prefixes.Any(prefix =>
                clientId.Length > prefix.Length
                && clientId.StartsWith(prefix, StringComparison.Ordinal)
                && char.IsAsciiDigit(clientId[prefix.Length])
            )
        );
}
