using LogCluster.Networking;

namespace LogCluster.Admin.Connections;

/// <summary>Finds the brokers that do not respond, and detects whether a wrong advertised address is the cause.</summary>
public sealed class BrokerProbes(Cluster cluster, ClusterAccess access)
{
    /// <summary>A broker that takes longer to accept a connection is reported as silent.</summary>
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(3);

    /// <summary>Connects to these brokers at the same time, and returns the ids of those that do not respond.</summary>
    public async Task<IReadOnlySet<int>> FindSilentAsync(IEnumerable<BrokerInfo> brokers)
    {
        var probes = await Task.WhenAll(
            brokers.Select(async broker => (Broker: broker, Fault: await ProbeAsync(cluster.AddressOf(broker), broker.Id)))
        );
        var silent = Array.FindAll(probes, probe => probe.Fault is not null);
        foreach (var (broker, fault) in silent)
            await NoteWrongAddressAsync(broker, fault!);
        return silent.Select(probe => probe.Broker.Id.Value).ToHashSet();
    }

    /// <summary>Records whether a broker is unreachable because its advertised address is wrong or leads to another cluster.</summary>
    internal async Task NoteWrongAddressAsync(BrokerInfo silent, Exception fault)
    {
        if (cluster.OpenBootstrapConnection is { Versions.IsGateway: false } any && silent.Id != access.LocalBroker)
            cluster.Gaps.WrongAddress ??= await WrongAdvertisedAddress.FindAsync(access, any, silent, fault);
    }

    /// <summary>Returns the ids of unfenced brokers that do not respond, and records them in <see cref="Cluster.Gaps"/>.</summary>
    public async Task<IReadOnlySet<int>> FindSilentAsync()
    {
        var silent = await FindSilentAsync((await cluster.DescribeBrokersCachedAsync()).Brokers.Values);
        foreach (var id in silent)
            cluster.Gaps.AddBroker(id);
        return silent;
    }

    /// <summary>Returns why the broker at an address does not respond; null if it does.</summary>
    private async Task<Exception?> ProbeAsync(PeerAddress address, NodeId broker)
    {
        try
        {
            await access.ResolveAsync(address);
            await cluster
                .Connections.GetAsync(address, broker)
                .WaitAsync(cluster.Timeout < ProbeTimeout ? cluster.Timeout : ProbeTimeout, cluster.Time);
            return null;
        }
        catch (Exception e) when (e is IOException or TimeoutException)
        {
            return e;
        }
    }
}
