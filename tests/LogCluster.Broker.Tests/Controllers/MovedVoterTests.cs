using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Net;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>A restarted voter counts toward a majority only after another voter has reached it at its address.</summary>
public sealed class MovedVoterTests : IDisposable
{
    private readonly TestCluster _cluster = BlankNodes.Create(3);

    public MovedVoterTests()
    {
        _cluster.StartAll();
        _cluster.WaitForVoters(1, 2, 3);
    }

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_voter_with_a_new_port_votes_again()
    {
        _cluster.Stop(3);
        _cluster.Overrides = id => id == 3 ? [("listeners", $"PLAINTEXT://node3:{ClusterNodes.BrokerPort},CONTROLLER://node3:9999")] : [];
        _cluster.Start(3);
        _cluster.World.RunFor(TimeSpan.FromSeconds(15));
        Assert.Equal(9999, _cluster.Image.Controllers[new(3)].Endpoints[0].Port);

        _cluster.Kill(1);
        _cluster.World.RunFor(TimeSpan.FromSeconds(15));
        Assert.True(_cluster.Node(2).IsActiveController || _cluster.Node(3).IsActiveController);
    }

    [Fact]
    public void A_voter_that_no_other_can_reach_logs_a_warning()
    {
        _cluster.Stop(3);
        _cluster.World.Links.Firewall = (_, to) =>
            to.Port == ClusterNodes.ControllerPort && to.Host == "node3" ? FirewallAction.Reject : FirewallAction.Accept;
        _cluster.Start(3);
        _cluster.World.RunFor(TimeSpan.FromSeconds(40));
        Assert.Equal(3, Assert.Single(_cluster.Log, entry => entry.EventId == EventIds.VoterUnconfirmed).Node);
    }
}
