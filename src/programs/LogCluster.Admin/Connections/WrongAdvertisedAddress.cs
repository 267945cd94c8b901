using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Admin.Connections;

/// <summary>
/// Describes a wrong <c>advertised.listeners</c> address: it belongs to another cluster, or is unreachable although the broker is running.
/// </summary>
/// <param name="RespondsAt">The address of the broker that reported the advertised address.</param>
/// <param name="Resolves">Whether the advertised host name resolves.</param>
public sealed record WrongAdvertisedAddress(int Broker, PeerAddress RespondsAt, PeerAddress Advertised, bool Resolves)
{
    private const sbyte BrokerResource = 4;

    /// <summary>The id of the cluster that responds at the advertised address; null if none does.</summary>
    public string? OtherCluster { get; init; }

    public string Sentence => $"{Problem}. Check advertised.listeners (in a container: LOGCLUSTER_ADVERTISED_LISTENERS).";

    private string Problem =>
        OtherCluster is not null
            ? $"Broker {Broker} of the cluster at {RespondsAt} sends clients to {Advertised}, "
                + $"where another cluster responds, with the id {OtherCluster}"
            : $"Broker {Broker} responds at {RespondsAt}, but sends clients to {Advertised}, "
                + $"which {(Resolves ? "does not respond" : "does not resolve")}";

    /// <summary>
    /// Detects whether an unreachable broker advertises a wrong address. Returns null unless the address belongs to another cluster, or
    /// <paramref name="connection"/> already reaches that broker.
    /// </summary>
    /// <param name="fault">Why the connection to the advertised address failed.</param>
    public static async Task<WrongAdvertisedAddress?> FindAsync(
        ClusterAccess access,
        BrokerConnection connection,
        BrokerInfo broker,
        Exception fault
    )
    {
        if (fault is OtherClusterException other)
            return new(broker.Id.Value, connection.Address, broker.Address, Resolves: true) { OtherCluster = other.ClusterId };
        if (connection.Address == broker.Address || !await IsAsync(connection, broker))
            return null;
        return new(broker.Id.Value, connection.Address, broker.Address, await access.ResolveAsync(broker.Address));
    }

    /// <summary>
    /// Returns whether a connection leads to this broker, using the fact that a broker describes only its own configuration.
    /// </summary>
    private static async Task<bool> IsAsync(BrokerConnection connection, BrokerInfo broker)
    {
        try
        {
            using var response = await connection.SendAsync(
                new DescribeConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = BrokerResource,
                            ResourceName = broker.Id.ToString(),
                            ConfigurationKeys = ["node.id"],
                        },
                    ],
                }
            );
            return response.Body.Results[0].ErrorCode == ErrorCode.None;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
