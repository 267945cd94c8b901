using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Admin.Nodes;

/// <summary>
/// Finds out which controllers respond while they have no leader, because then no broker can describe the quorum. It takes their addresses
/// from the configuration of a broker, and the list of all controllers from any one of them (KIP-919).
/// </summary>
public sealed class ControllerProbe(Cluster cluster)
{
    private const string BootstrapKey = "controller.quorum.bootstrap.servers";
    private const string VotersKey = "controller.quorum.voters";

    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(3);

    /// <summary>
    /// Lists the quorum voters and their addresses, even if there is no leader. Omits voters whose address is not reported.
    /// </summary>
    public async Task<IReadOnlyList<ControllerStatus>> FindAsync()
    {
        if (await cluster.Quorum.TryDescribeAsync() is not { } quorum)
            return cluster.Gaps.HasNoController ? [.. (await ProbeAsync()).Where(controller => controller.Id > 0)] : [];
        return
        [
            .. quorum
                .Partition.CurrentVoters.OrderBy(voter => voter.ReplicaId)
                .SelectMany(voter =>
                    quorum
                        .ListenersOf(voter.ReplicaId)
                        .Take(1)
                        .Select(listener => new ControllerStatus(voter.ReplicaId, new PeerAddress(listener.Host, listener.Port), true))
                ),
        ];
    }

    /// <summary>
    /// Queries each controller's state directly. Empty if the controllers are unreachable, for example on a separate network.
    /// </summary>
    public async Task<IReadOnlyList<ControllerStatus>> ProbeAsync()
    {
        var silent = await cluster.Probes.FindSilentAsync();
        if ((await cluster.DescribeAsync([])).Brokers.Values.FirstOrDefault(broker => !silent.Contains(broker.Id.Value)) is not { } witness)
            return [];
        var asked = await Task.WhenAll((await AddressesAsync(witness)).Select(AskAsync));
        var known = new SortedDictionary<string, ControllerStatus>(StringComparer.Ordinal);
        foreach (var status in asked)
            known[status.Address.ToString()] = status;
        var named = asked.SelectMany(status => status.Controllers).DistinctBy(controller => controller.Id).ToList();
        // An address that only a controller knew is asked now; the others get their ids.
        var missing = await Task.WhenAll(
            named.Where(controller => !known.ContainsKey(controller.Address.ToString())).Select(controller => AskAsync(controller.Address))
        );
        return
        [
            .. asked
                .Concat(missing)
                .Select(status => status with { Id = named.Find(controller => controller.Address == status.Address).Id })
                // The configuration may still name a controller that has left.
                .Where(status => status.Responds || named.Count == 0 || named.Exists(controller => controller.Address == status.Address))
                .OrderBy(status => status.Id)
                .ThenBy(status => status.Address.ToString(), StringComparer.Ordinal),
        ];
    }

    private async Task<List<PeerAddress>> AddressesAsync(BrokerInfo broker)
    {
        var connection = await cluster.ConnectAsync(broker.Id);
        using var response = await connection.SendAsync(ConfigClient.Request([ResourceName.Broker(broker.Id)], [BootstrapKey, VotersKey]));
        var addresses = new List<PeerAddress>();
        foreach (
            var entry in response
                .Body.Results[0]
                .Configs.SelectMany(config =>
                    (config.Value ?? "").Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
                )
        )
        {
            // controller.quorum.voters has ID@HOST:PORT.
            var address = entry[(entry.IndexOf('@', StringComparison.Ordinal) + 1)..];
            var colon = address.LastIndexOf(':');
            if (colon > 0 && int.TryParse(address.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out var port))
                addresses.Add(new PeerAddress(address[..colon].Trim('[', ']'), port));
        }

        return [.. addresses.Distinct()];
    }

    private async Task<ControllerStatus> AskAsync(PeerAddress address)
    {
        try
        {
            using var connection = await cluster.Connections.OpenAsync(address, DefaultTimeout);
            using var response = await connection.SendAsync(
                new DescribeClusterRequest { EndpointType = BrokerConnection.ControllerEndpoints }
            );
            return new ControllerStatus(0, address, true)
            {
                Controllers =
                [
                    .. response.Body.Brokers.Select(controller => (controller.BrokerId, new PeerAddress(controller.Host, controller.Port))),
                ],
            };
        }
        catch (Exception e) when (e is IOException or AdminException)
        {
            return new ControllerStatus(0, address, false) { Refuses = ConnectFailures.IsRefusal(e) };
        }
    }
}

/// <summary>A controller, and whether it responds. The id is 0 if no controller knows it.</summary>
public sealed record ControllerStatus(int Id, PeerAddress Address, bool Responds)
{
    /// <summary>
    /// Whether the controller's host refused the connection. After any other failure, the controller may still be running.
    /// </summary>
    public bool Refuses { get; init; }

    /// <summary>The controllers that this one knows.</summary>
    public IReadOnlyList<(int Id, PeerAddress Address)> Controllers { get; init; } = [];

    public override string ToString() => Id == 0 ? $"{Address}" : $"{Id} ({Address})";
}
