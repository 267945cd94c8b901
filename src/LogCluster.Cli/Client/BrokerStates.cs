using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Cli.Client;

/// <summary>
/// A registered broker. A fenced one is out of service for the controller; a silent one does not accept connections from here.
/// </summary>
internal sealed record BrokerState(BrokerInfo Info, bool IsFenced, bool Responds);

/// <summary>Describes all registered brokers, also those that Metadata omits because they are fenced (KIP-1073).</summary>
internal static class BrokerStates
{
    private const short FencedBrokersVersion = 2;

    /// <summary>In the order of their ids.</summary>
    public static async Task<IReadOnlyList<BrokerState>> DescribeBrokersAsync(this Cluster cluster)
    {
        var brokers = await cluster.RegisteredBrokersAsync();
        var silent = await cluster.FindSilentAsync(brokers.Select(broker => broker.Info));
        foreach (var (info, _) in brokers.Where(broker => !broker.IsFenced && silent.Contains(broker.Info.Id.Value)))
            cluster.Gaps.AddBroker(info.Id.Value);
        return [.. brokers.Select(broker => new BrokerState(broker.Info, broker.IsFenced, !silent.Contains(broker.Info.Id.Value)))];
    }

    /// <summary>The same without a connection to each of them.</summary>
    public static async Task<IReadOnlyList<(BrokerInfo Info, bool IsFenced)>> RegisteredBrokersAsync(this Cluster cluster)
    {
        var any = await cluster.AnyAsync();
        using var response = await any.SendAsync(
            new DescribeClusterRequest { IncludeFencedBrokers = any.Negotiate(ApiKey.DescribeCluster) >= FencedBrokersVersion }
        );
        response.Body.ErrorCode.ThrowIfError("The cluster", response.Body.ErrorMessage);
        return
        [
            .. response
                .Body.Brokers.OrderBy(broker => broker.BrokerId)
                .Select(broker =>
                    (new BrokerInfo(new NodeId(broker.BrokerId), new PeerAddress(broker.Host, broker.Port), broker.Rack), broker.IsFenced)
                ),
        ];
    }
}
