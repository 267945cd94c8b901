using System.Net;
using LogCluster.Metadata.Configuration;
using LogCluster.Networking;

namespace LogCluster.Node.Settings;

/// <summary>The gateway and PROXY protocol settings for running behind a load balancer. Immutable.</summary>
/// <param name="Listeners">The listeners that present the cluster as one broker.</param>
/// <param name="Balancers">Null without the PROXY protocol.</param>
public sealed record GatewaySettings(IReadOnlyList<string> Listeners, Balancers? Balancers)
{
    /// <summary>
    /// The broker id that a gateway presents. Java clients number their coordinator connections downward from the largest int32.
    /// </summary>
    public const int BrokerId = 1_000_000_000;

    private const string ListenersKey = "logcluster.gateway.listeners";
    private const string ProxiedKey = "logcluster.proxy.protocol.listeners";
    private const string SourcesKey = "logcluster.proxy.protocol.sources";

    public static GatewaySettings None { get; } = new([], Balancers: null);

    public bool Includes(string listener) => Listeners.Count > 0 && Listeners.Contains(listener, StringComparer.Ordinal);

    /// <summary>Parses the networks of the trusted load balancers. Throws <see cref="BrokerConfigurationException"/>.</summary>
    public static IReadOnlyList<IPNetwork> ProxySourcesOf(NodeConfig config) => [.. config.ProxyProtocolSources.Select(NetworkOf)];

    /// <summary>Parses the gateway settings. Throws <see cref="BrokerConfigurationException"/> if they are invalid.</summary>
    internal static GatewaySettings From(NodeConfig config, NodeSettings node)
    {
        var gateways = NamesOf(ListenersKey, config.GatewayListeners, node);
        if (gateways.Contains(node.InterBrokerListener))
            throw new BrokerConfigurationException(
                $"{ListenersKey} lists {node.InterBrokerListener}, which is the inter-broker listener. Give the gateway its own listener."
            );
        if (gateways.Count > 0 && node.Self.Value == BrokerId)
            throw new BrokerConfigurationException($"node.id is {BrokerId}, which {ListenersKey} reserves for the whole cluster.");
        var proxied = NamesOf(ProxiedKey, config.ProxyProtocolListeners, node);
        var sources = ProxySourcesOf(config);
        if (proxied.Count > 0 != sources.Count > 0)
            throw new BrokerConfigurationException($"The PROXY protocol requires both {ProxiedKey} and {SourcesKey}.");
        return new(gateways, proxied.Count > 0 ? new(proxied, sources) : null);
    }

    private static List<string> NamesOf(string key, IEnumerable<string> given, NodeSettings node)
    {
        var names = given.Select(name => name.ToUpperInvariant()).ToList();
        return names.Find(name => node.Listeners.All(listener => listener.Name != name)) is { } unknown
            ? throw new BrokerConfigurationException($"{key} lists {unknown}, which is not a client listener.")
            : names;
    }

    private static IPNetwork NetworkOf(string source) =>
        IPNetwork.TryParse(source, out var network) ? network
        : IPAddress.TryParse(source, out var address) ? new(address, address.GetAddressBytes().Length * 8)
        : throw new BrokerConfigurationException($"{SourcesKey} has {source}, but requires addresses or networks, such as 10.0.0.0/24.");
}
