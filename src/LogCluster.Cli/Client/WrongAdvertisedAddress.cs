using System.Net;
using System.Net.Sockets;
using LogCluster.Protocol;

namespace LogCluster.Cli.Client;

/// <summary>A broker that responds here, but tells clients an address that leads nowhere: <c>advertised.listeners</c> is wrong.</summary>
/// <param name="Sentence">For the user.</param>
internal sealed record WrongAdvertisedAddress(int Broker, string Sentence)
{
    private const sbyte BrokerResource = 4;

    /// <summary>Null unless <paramref name="connection"/> leads to this broker, whose advertised address does not respond.</summary>
    public static async Task<WrongAdvertisedAddress?> FindAsync(BrokerConnection connection, BrokerInfo broker)
    {
        if (connection.Address == broker.Address || !await IsAsync(connection, broker))
            return null;
        var fault = await ResolvesAsync(broker.Address.Host) ? "does not respond" : "does not resolve";
        return new(
            broker.Id.Value,
            $"Broker {broker.Id} responds at {connection.Address}, but sends clients to {broker.Address}, which {fault}. "
                + "Check advertised.listeners."
        );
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

    private static async Task<bool> ResolvesAsync(string host)
    {
        try
        {
            return (await Dns.GetHostAddressesAsync(host)).Length > 0;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
