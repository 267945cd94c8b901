using LogCluster.Chaos.Clients;
using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Gateway : Scenario
{
    private const int Port = Node.Port + 5;

    private static string Host => Network.AddressOf(Network.Clients);

    public static string Address => $"{Host}:{Port}";

    public override string Summary => "The clients know only HAProxy, before the gateways. A leader is killed, and another stands still.";

    /// <summary>A client may first lose its gateway, and then wait for a new leader.</summary>
    public override TimeSpan SilenceMax => TimeSpan.FromSeconds(45);

    public override string[] Settings
    {
        get
        {
            var own = $"PLAINTEXT://{Node.AddressMark}:{Node.Port},CONTROLLER://{Node.AddressMark}:{Node.ControllerPort}";
            return
            [
                $"listeners={own},ONE://{Node.AddressMark}:{Port}",
                $"advertised.listeners={own},ONE://{Address}",
                .. Balancer.SettingsFor(Host),
            ];
        }
    }

    public static Task<Balancer> StartBalancerAsync(Cluster cluster) =>
        Balancer.StartAsync(Address, Host, cluster.Nodes.Select(node => $"{node.Address}:{Port}"));

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random)
    {
        yield return ProcessFaults.Kill(cluster.LeaderOf(Workload.Ordered, random.Next(3)), random.Seconds(1, 4));
        yield return ProcessFaults.Pause(cluster.LeaderOf(Workload.Ordered, random.Next(3)), random.Seconds(10, 12));
    }
}
