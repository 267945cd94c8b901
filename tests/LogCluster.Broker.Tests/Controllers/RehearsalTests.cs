using LogCluster.Admin.Outages;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>Compares each rehearsal with the outage itself, on random layouts.</summary>
[Trait("Category", "Slow")]
public sealed class RehearsalTests
{
    private const int NodeCount = 5;

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 12)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_rehearsal_predicts_the_leaders_and_the_failing_writes(int seed)
    {
        var random = new Random(seed);
        using var cluster = TestCluster.Seeded(seed, NodeCount);
        var killed = Enumerable.Range(1, NodeCount).OrderBy(_ => random.Next()).Take(random.Next(1, 3)).ToList();
        var survivor = Enumerable.Range(1, NodeCount).Except(killed).First();
        cluster.Run(survivor, async connection =>
        {
            var topics = Enumerable.Range(0, 20).Select(index => RandomTopic($"t{index}", random));
            var created = await connection.CallAsync(new CreateTopicsRequest { Topics = [.. topics], TimeoutMs = 10_000 }, version: 7);
            Assert.All(created.Topics, topic => Assert.Equal(ErrorCode.None, topic.ErrorCode));
            await cluster.Delay(TimeSpan.FromSeconds(5));

            using var admin = cluster.OpenAdmin(survivor);
            var (rehearsal, scenario) = (await Rehearsal.ReadAsync(admin), new OutageScenario(killed, [], []));
            var predicted = rehearsal.Try(scenario).Partitions.ToDictionary(one => one.Id.Topic, one => one.Impact, StringComparer.Ordinal);
            var loads = rehearsal.PredictLoad(scenario, new Dictionary<TopicPartition, long>());
            killed.ForEach(cluster.Kill);
            await cluster.Delay(TimeSpan.FromSeconds(40));

            var leaders = new List<int>();
            foreach (var topic in created.Topics.Select(topic => topic.Name))
            {
                leaders.Add((await cluster.DescribeAsync(survivor, topic)).LeaderId);
                Assert.Equal(predicted.GetValueOrDefault(topic), await ImpactOfAsync(cluster, topic, leaders[^1]));
            }

            Assert.All(loads, load => Assert.Equal(leaders.Count(leader => leader == load.Broker.Value), load.After.PartitionCount));
        });
    }

    private static CreateTopicsRequest.CreatableTopic RandomTopic(string name, Random random) =>
        new()
        {
            Name = name,
            NumPartitions = -1,
            ReplicationFactor = -1,
            Assignments = [new() { BrokerIds = [.. Enumerable.Range(1, NodeCount).OrderBy(_ => random.Next()).Take(random.Next(1, 5))] }],
            Configs = [new() { Name = "min.insync.replicas", Value = $"{random.Next(1, 4)}" }],
        };

    private static async Task<OutageImpact> ImpactOfAsync(TestCluster cluster, string topic, int leader)
    {
        if (leader < 0)
            return OutageImpact.Offline;
        using var connection = await cluster.ConnectAsync(leader);
        return (await connection.ProduceAsync(topic, Batches.Of("a"))).ErrorCode == ErrorCode.None
            ? OutageImpact.None
            : OutageImpact.NoWrites;
    }
}
