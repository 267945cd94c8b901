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
            var request = new DescribeQuorumRequest
            {
                Topics = [new() { TopicName = "__cluster_metadata", Partitions = [new() { PartitionIndex = 0 }] }],
            };
            while (
                !(await connection.CallAsync(request, 2))
                    .Topics.Single()
                    .Partitions.Single()
                    .CurrentVoters.Select(voter => voter.ReplicaId)
                    .Order()
                    .SequenceEqual(expected)
            )
                await cluster.Delay(TimeSpan.FromMilliseconds(100));
        });
}
