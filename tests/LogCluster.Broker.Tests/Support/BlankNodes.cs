using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Support;

/// <summary>Nodes that are not formatted, and find or create their cluster by themselves.</summary>
internal static class BlankNodes
{
    public static TestCluster Create(int count, params (string Key, string Value)[] config) =>
        TestCluster.Unstarted(
            count,
            [
                ("controller.quorum.voters", ""),
                ("controller.quorum.bootstrap.servers", string.Join(',', Enumerable.Range(1, count).Select(id => $"node{id}:9093"))),
                ("controller.quorum.auto.join.enable", "true"),
                .. config,
            ]
        );

    public static void StartAll(this TestCluster cluster)
    {
        var started = Task.WhenAll(cluster.Begin(1), cluster.Begin(2), cluster.Begin(3));
        cluster.Run(() => started);
    }

    public static void WaitForVoters(this TestCluster cluster, params int[] expected) => cluster.Run(expected[0], async connection =>
        {
            while (!(await DescribeVotersAsync(connection)).Keys.SequenceEqual(expected))
                await cluster.Delay(TimeSpan.FromMilliseconds(100));
        });

    /// <summary>The directory of each voter, by its id.</summary>
    public static SortedDictionary<int, Uuid> DescribeVoters(this TestCluster cluster)
    {
        SortedDictionary<int, Uuid> voters = [];
        cluster.Run(1, async connection => voters = await DescribeVotersAsync(connection));
        return voters;
    }

    private static async Task<SortedDictionary<int, Uuid>> DescribeVotersAsync(TestConnection connection)
    {
        var request = new DescribeQuorumRequest
        {
            Topics = [new() { TopicName = "__cluster_metadata", Partitions = [new() { PartitionIndex = 0 }] }],
        };
        var quorum = (await connection.CallAsync(request, 2)).Topics.Single().Partitions.Single();
        return new(quorum.CurrentVoters.ToDictionary(voter => voter.ReplicaId, voter => voter.ReplicaDirectoryId));
    }
}
