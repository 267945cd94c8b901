using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Admin.Connections;

/// <summary>A broker that responds here, but tells clients an address that leads nowhere: <c>advertised.listeners</c> is wrong.</summary>
/// <param name="Resolves">The advertised host has an address.</param>
public sealed record WrongAdvertisedAddress(int Broker, PeerAddress RespondsAt, PeerAddress Advertised, bool Resolves)
{
    private const sbyte BrokerResource = 4;

    public string Sentence =>
        $"Broker {Broker} responds at {RespondsAt}, but sends clients to {Advertised}, "
        + $"which {(Resolves ? "does not respond" : "does not resolve")}. Check advertised.listeners "
        + "(in a container: LOGCLUSTER_ADVERTISED_LISTENERS).";

    /// <summary>Checks whether a silent broker is the very one behind <paramref name="connection"/>; null if it is another.</summary>
    public static async Task<WrongAdvertisedAddress?> FindAsync(ClusterAccess access, BrokerConnection connection, BrokerInfo broker)
    {
        if (connection.Address == broker.Address || !await IsAsync(connection, broker))
            return null;
        return new(broker.Id.Value, connection.Address, broker.Address, await access.ResolveAsync(broker.Address));
    }

    /// <summary>A broker describes only its own configuration.</summary>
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
