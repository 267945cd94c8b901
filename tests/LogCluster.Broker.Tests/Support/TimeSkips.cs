using LogCluster.Simulation;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Skips time. A node distrusts a bare clock step, so these methods also accept the new time, as an operator would.</summary>
internal static class TimeSkips
{
    public static void SkipTime(this TestBroker broker, TimeSpan step) => Skip(broker.Node, broker.Machine, step);

    public static void SkipTime(this TestCluster cluster, TimeSpan step, params int[] nodes) =>
        Array.ForEach(nodes, id => Skip(cluster.Node(id), cluster.Machine(id), step));

    private static void Skip(BrokerNode node, SimulatedNode machine, TimeSpan step)
    {
        machine.ClockSkew += step;
        node.Replicas!.Environment.Runtime.Clock.Accept();
    }
}
