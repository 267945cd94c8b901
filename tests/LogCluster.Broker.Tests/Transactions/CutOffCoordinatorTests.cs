using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Transactions;

/// <summary>The coordinator of a group is cut off from the other nodes, but not from its clients.</summary>
public sealed class CutOffCoordinatorTests
{
    /// <summary>Less than the session of a broker, so no other node coordinates the group yet.</summary>
    private static readonly TimeSpan Silence = TimeSpan.FromSeconds(5);

    /// <summary>An application that copies records in transactions would go back to an old offset, and copy them again.</summary>
    [Fact]
    public void It_does_not_return_committed_offsets_that_may_be_old()
    {
        using var cluster = new TransactionCluster();
        cluster.Run(async () =>
        {
            using var client = await cluster.Nodes.ConnectAsync(cluster.GroupNode);
            Assert.Equal((ErrorCode.None, ErrorCode.None), (await FetchAsync(requireStable: true), await FetchAsync(requireStable: false)));
            foreach (var other in new[] { cluster.Coordinator, cluster.Leader })
            {
                cluster.Nodes.World.Links.Block(ClusterNodes.NameOf(cluster.GroupNode), ClusterNodes.NameOf(other));
                cluster.Nodes.World.Links.Block(ClusterNodes.NameOf(other), ClusterNodes.NameOf(cluster.GroupNode));
            }

            await cluster.Nodes.Delay(Silence);
            Assert.Equal(ErrorCode.CoordinatorLoadInProgress, await FetchAsync(requireStable: true));
            Assert.Equal(ErrorCode.None, await FetchAsync(requireStable: false));

            async Task<ErrorCode> FetchAsync(bool requireStable) =>
                (
                    await client.CallAsync(
                        new OffsetFetchRequest { RequireStable = requireStable, Groups = [new() { GroupId = cluster.Group }] },
                        version: 9
                    )
                )
                    .Groups[0]
                    .ErrorCode;
        });
    }
}
