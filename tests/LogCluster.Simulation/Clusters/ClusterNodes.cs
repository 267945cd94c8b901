using LogCluster.Metadata.Configuration;
using LogCluster.Simulation.Scenarios;

namespace LogCluster.Simulation.Clusters;

/// <summary>The configuration of the nodes: node N runs on the machine <c>nodeN</c>, and controllers are static voters.</summary>
public static class ClusterNodes
{
    public const string BothRoles = "broker,controller";
    public const string BrokerRole = "broker";
    public const int BrokerPort = SimulatedBroker.Port;
    public const int ControllerPort = 9093;
    public const int GatewayPort = 9095;

    /// <summary>With these settings, each broker also has a gateway on <see cref="GatewayPort"/>.</summary>
    public static (string Key, string Value)[] WithGateway =>
        [
            ("logcluster.gateway.listeners", "ONE"),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,ONE:PLAINTEXT"),
        ];

    public static string NameOf(int id) => NameOf(id, site: "");

    /// <param name="site">A prefix that distinguishes a second cluster in the same world.</param>
    public static string NameOf(int id, string site) => $"{site}node{id}";

    /// <summary>controller.quorum.voters, from the process.roles of node 1, 2, ...</summary>
    public static string Voters(IReadOnlyList<string> roles, string site = "") =>
        string.Join(
            ',',
            Enumerable
                .Range(1, roles.Count)
                .Where(id => IsController(roles[id - 1]))
                .Select(id => $"{id}@{NameOf(id, site)}:{ControllerPort}")
        );

    public static NodeConfig Config(int id, string roles, string voters, IEnumerable<(string Key, string Value)> settings, string site = "")
    {
        List<string> listeners = [];
        if (roles.Contains(BrokerRole, StringComparison.Ordinal))
            listeners.Add($"PLAINTEXT://{NameOf(id, site)}:{BrokerPort}");
        if (listeners.Count > 0 && settings.Contains(WithGateway[0]))
            listeners.Add($"ONE://{NameOf(id, site)}:{GatewayPort}");
        if (IsController(roles))
            listeners.Add($"CONTROLLER://{NameOf(id, site)}:{ControllerPort}");
        return NodeConfig.Of([
            ("node.id", $"{id}"),
            ("process.roles", roles),
            ("log.dirs", SimulatedBroker.DataDirectory),
            ("logcluster.cluster.id", $"{site}the-cluster"),
            ("listeners", string.Join(',', listeners)),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", voters),
            ("group.initial.rebalance.delay.ms", "0"),
            .. settings,
        ]) with
        {
            HostName = new Lazy<string>(NameOf(id, site)),
        };
    }

    private static bool IsController(string roles) => roles.Contains("controller", StringComparison.Ordinal);
}
