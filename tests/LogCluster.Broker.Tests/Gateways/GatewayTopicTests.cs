using LogCluster.Node.Settings;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>Programs that see one broker still create replicated topics.</summary>
public sealed class GatewayTopicTests
{
    [Theory]
    [InlineData(1, null, 3, false, 3)]
    [InlineData(1, null, 1, false, 2)]
    [InlineData(1, "3", 2, false, 3)]
    [InlineData(1, "1", 3, false, 1)]
    [InlineData(2, "3", 3, false, 2)]
    [InlineData(1, null, 3, true, 1)]
    public void A_replication_factor_of_1_below_min_ISR_is_raised(
        short requested,
        string? minInSync,
        int defaultFactor,
        bool isTool,
        int expected
    ) =>
        Run(
            async (cluster, _) =>
            {
                using var client = await cluster.ConnectGatewayAsync();
                var versions = NodeSoftware.NewRequest();
                versions.WantsNodes = isTool;
                await client.CallAsync(versions, 3);
                var topic = new CreateTopicsRequest.CreatableTopic
                {
                    Name = "new",
                    NumPartitions = 1,
                    ReplicationFactor = requested,
                };
                if (minInSync is not null)
                    topic.Configs.Add(new() { Name = "min.insync.replicas", Value = minInSync });
                Assert.Equal(
                    expected,
                    (await client.CallAsync(new CreateTopicsRequest { Topics = [topic] }, 7)).Topics[0].ReplicationFactor
                );
                await cluster.PassAsync(1);
                Assert.Equal(expected, cluster.Image.Topics["new"].Partitions[0].Replicas.Length);
            },
            ("min.insync.replicas", "2"),
            ("default.replication.factor", $"{defaultFactor}")
        );

    [Fact]
    public void An_explicit_assignment_is_applied_or_its_rejection_explains_the_gateway() =>
        Run(
            async (_, client) =>
            {
                List<int> listed = [GatewaySettings.BrokerId];
                var create = new CreateTopicsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "new",
                            NumPartitions = -1,
                            ReplicationFactor = -1,
                            Assignments = [new() { BrokerIds = listed }],
                        },
                    ],
                };
                AssertExplained((await client.CallAsync(create, 7)).Topics[0].ErrorMessage);
                create.Topics[0].Assignments[0].BrokerIds = [2];
                Assert.Equal(1, (await client.CallAsync(create, 7)).Topics[0].ReplicationFactor);
                var grow = new CreatePartitionsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = "new",
                            Count = 2,
                            Assignments = [new() { BrokerIds = listed }],
                        },
                    ],
                };
                AssertExplained((await client.CallAsync(grow, 3)).Results[0].ErrorMessage);
                var move = new AlterPartitionReassignmentsRequest
                {
                    Topics = [new() { Name = "new", Partitions = [new() { Replicas = listed }] }],
                };
                AssertExplained((await client.CallAsync(move, 0)).Responses[0].Partitions[0].ErrorMessage);
            },
            ("min.insync.replicas", "2")
        );

    private static void AssertExplained(string? message) => Assert.Contains("whole cluster", message, StringComparison.Ordinal);
}
