using LogCluster.Chaos.Faults;
using LogCluster.Chaos.Nodes;

namespace LogCluster.Chaos.Scenarios;

internal sealed class Secured : Scenario
{
    public override string Summary => "With TLS, SCRAM, ACLs and a quota: a leader and the active controller are killed, then all nodes.";

    public override bool IsSecured => true;

    /// <summary>So that clients also log in again on open connections.</summary>
    public override string[] Settings => ["connections.max.reauth.ms=20000"];

    public override IEnumerable<Fault> Plan(Cluster cluster, Random random) => new Kills().Plan(cluster, random).Take(3);
}
