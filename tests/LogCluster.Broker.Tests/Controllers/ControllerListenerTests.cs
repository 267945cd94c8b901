using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>What the listener of a controller tells clients that were given controllers alone (KIP-919).</summary>
public sealed class ControllerListenerTests
{
    [Theory]
    [ReleasedVersions(ApiKey.DescribeCluster)]
    public void Every_controller_is_registered_and_listed_by_the_others(short version)
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(2)));
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(2, TestCluster.ControllerPort);
            var brokers = await connection.CallAsync(new DescribeClusterRequest(), version);
            Assert.Equal(ErrorCode.MismatchedEndpointType, brokers.ErrorCode);
            if (version == 0)
                return;
            var answer = await connection.CallAsync(new DescribeClusterRequest { EndpointType = 2 }, version);
            Assert.Equal((ErrorCode.None, 2, "the-cluster"), (answer.ErrorCode, answer.EndpointType, answer.ClusterId));
            Assert.Equal(cluster.ActiveController(), answer.ControllerId);
            Assert.Equal(
                [(1, "node1", 9093), (2, "node2", 9093), (3, "node3", 9093)],
                answer.Brokers.Select(node => (node.BrokerId, node.Host, node.Port))
            );
            Assert.Equal(
                ErrorCode.UnsupportedEndpointType,
                (await connection.CallAsync(new DescribeClusterRequest { EndpointType = 9 }, version)).ErrorCode
            );
        });
    }

    /// <summary>Without the quorum's epoch, which versions before 9 cannot name, a fetch gets an error.</summary>
    [Theory]
    [ReleasedVersions(ApiKey.Fetch)]
    public void Every_version_of_Fetch_gets_a_response(short version)
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(cluster.ActiveController(), TestCluster.ControllerPort);
            var response = await connection.CallAsync(Fetch(version, "__cluster_metadata", Uuid.MetadataTopic, offset: 0), version);
            var partition = Assert.Single(Assert.Single(response.Responses).Partitions);
            Assert.Equal(ErrorCode.FencedLeaderEpoch, partition.ErrorCode);
        });
    }

    [Fact]
    public void A_controller_registers_again_after_a_restart()
    {
        using var cluster = TestCluster.Combined(3);
        var killed = cluster.ActiveController();
        cluster.Kill(killed);
        cluster.Start(killed);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(2)));
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(killed, TestCluster.ControllerPort);
            Assert.Equal(
                [1, 2, 3],
                (await connection.CallAsync(new DescribeClusterRequest { EndpointType = 2 }, 2)).Brokers.Select(node => node.BrokerId)
            );
        });
    }

    /// <summary>Voters of the configuration do not stand in the log: no finalized level of kraft.version is told.</summary>
    [Fact]
    public void Voters_of_the_configuration_cannot_be_changed_by_requests()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(1, async connection =>
        {
            var answer = await connection.CallAsync(new ApiVersionsRequest { ClientSoftwareName = "test", ClientSoftwareVersion = "1" }, 4);
            Assert.Equal(
                [
                    "eligible.leader.replicas.version",
                    "group.version",
                    "metadata.version",
                    "share.version",
                    "streams.version",
                    "transaction.version",
                ],
                answer.FinalizedFeatures.Select(feature => feature.Name)
            );
        });
    }
}
