using LogCluster.Broker.Tests.Support;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>The addresses that a node tells its clients.</summary>
public sealed class AdvertisedListenersTests
{
    [Theory]
    [InlineData("PLAINTEXT://0.0.0.0:9092")]
    [InlineData("PLAINTEXT://[::]:9092")]
    public void An_address_that_no_client_can_use_is_rejected(string advertised)
    {
        var rejected = Assert.Throws<BrokerConfigurationException>(() =>
            BrokerNode.Check(NodeConfig.Of([("advertised.listeners", advertised)]), "/")
        );
        Assert.Contains(
            "Specify the host name, such as PLAINTEXT://node1:9092, or remove the setting.",
            rejected.Message,
            StringComparison.Ordinal
        );
    }

    [Theory]
    [InlineData("listeners", "PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093", "is on 0.0.0.0")]
    [InlineData("listeners", "PLAINTEXT://:0,CONTROLLER://:9093", "has port 0")]
    [InlineData("listeners", "INSIDE://:9092,CONTROLLER://:9093", "The inter-broker listener PLAINTEXT")]
    [InlineData("advertised.listeners", "PLAINTEXT://${HOST}:9092", "expected NAME://host:port")]
    [InlineData("controller.quorum.voters", "", "but no controllers")]
    public void A_node_that_the_others_could_not_find_does_not_start(string key, string value, string mentioned)
    {
        var protocols = ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT");
        var config = ClusterNodes.Config(1, ClusterNodes.BothRoles, "1@node1:9093,2@node2:9093", [protocols, (key, value)]);
        Assert.Contains(
            mentioned,
            Assert.Throws<BrokerConfigurationException>(() => BrokerNode.Check(config, "/")).Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void A_node_may_listen_on_all_addresses() => BrokerNode.Check(NodeConfig.Of([("listeners", "PLAINTEXT://0.0.0.0:9092")]), "/");

    [Fact]
    public void Without_a_host_clients_get_the_one_by_which_they_reached_the_node()
    {
        using var broker = new TestBroker(("advertised.listeners", "PLAINTEXT://:1234"));
        broker.Run(async connection =>
        {
            var told = (await connection.CallAsync(new MetadataRequest { Topics = [] }, version: 12)).Brokers[0];
            Assert.Equal(("broker", 1234), (told.Host, told.Port));
        });
    }

    [Theory]
    [InlineData("client", "listeners", "PLAINTEXT://:9092", "127.0.0.1")]
    [InlineData("gateway", "listeners", "PLAINTEXT://:9092", "broker")]
    [InlineData("client", "listeners", "PLAINTEXT://broker:9092", "broker")]
    [InlineData("client", "advertised.listeners", "PLAINTEXT://named:9092", "named")]
    public void Only_clients_of_a_published_port_get_loopback_and_only_by_default(string forwarder, string key, string value, string host)
    {
        using var broker = new TestBroker(meters: null, [forwarder], (key, value));
        broker.Run(async connection =>
            Assert.Equal(host, (await connection.CallAsync(new MetadataRequest { Topics = [] }, version: 12)).Brokers[0].Host)
        );
    }

    [Fact]
    public void A_broker_that_starts_responds_when_it_can_name_itself() =>
        AssertEarlyMetadata(isQuorumLost: false, [1, 2, 3], controller: 3);

    /// <summary>librdkafka would wait for the address of any other controller until its call times out.</summary>
    [Fact]
    public void A_broker_that_stays_fenced_names_a_listed_broker_as_the_controller() =>
        AssertEarlyMetadata(isQuorumLost: true, [1, 2], controller: 1);

    [Fact]
    public void The_list_of_brokers_is_not_empty_while_all_are_fenced() =>
        AssertEarlyMetadata(isQuorumLost: true, [3], controller: 3, otherRoles: "controller");

    private static void AssertEarlyMetadata(bool isQuorumLost, int[] brokers, int controller, string otherRoles = "broker,controller")
    {
        using var cluster = new TestCluster([otherRoles, otherRoles, "broker,controller"]);
        cluster.Stop(3);
        cluster.Run(async () =>
        {
            _ = cluster.Begin(3);
            if (isQuorumLost)
            {
                // Before its first heartbeat can unfence it.
                while (cluster.Node(3).Addresses.Count == 0)
                    await cluster.Delay(TimeSpan.FromMilliseconds(1));
                cluster.Kill(1);
                cluster.Kill(2);
            }

            using var connection = await ConnectAtOnceAsync(cluster, 3);
            var metadata = await connection.CallAsync(new MetadataRequest { Topics = [] }, version: 12);
            Assert.Equal(brokers, metadata.Brokers.Select(broker => broker.NodeId));
            Assert.Equal(controller, metadata.ControllerId);
        });
    }

    private static async Task<TestConnection> ConnectAtOnceAsync(TestCluster cluster, int id)
    {
        while (true)
        {
            try
            {
                return await cluster.ConnectAsync(id);
            }
            catch (IOException)
            {
                await cluster.Delay(TimeSpan.FromMilliseconds(1));
            }
        }
    }
}
