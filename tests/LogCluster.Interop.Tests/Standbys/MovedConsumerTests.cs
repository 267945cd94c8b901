using Confluent.Kafka;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Standbys;

/// <summary>Running consumers know one address, which HAProxy moves to a standby that has already accepted new records.</summary>
[Trait("Category", "Slow")]
public sealed class MovedConsumerTests
{
    private const string Topic = "events";

    private readonly string _address = $"127.0.0.1:{Ports.Free()}";

    [KafkaStreamsFact]
    public async Task Consumers_skip_nothing_after_a_switchover_or_a_failover_that_lost_records_they_had_read()
    {
        var (eastListener, westListener) = ($"127.0.0.1:{Ports.Free()}", $"127.0.0.1:{Ports.Free()}");
        await using var east = await StartAsync(eastListener);
        await using var west = await StartAsync(westListener);
        var (onEast, onWest) = (new StandbyTool(east.Bootstrap), new StandbyTool(west.Bootstrap));
        await CreateTopicAndGroupsAsync(east);
        await using var consumers = new RunningConsumers(_address, Topic);
        using (await Balancer.ForwardAsync((_address, eastListener)))
        {
            await onWest.FollowAsync(east.Bootstrap);
            await consumers.UntilReadAsync(await WriteAsync(east, "first", 10, 10));
            await onWest.RunAsync("switchover --execute");
        }

        var switched = await WriteAsync(west, "switched", 10, 10);
        using (await Balancer.ForwardAsync((_address, westListener)))
        {
            await consumers.UntilReadAsync(switched);
            await onEast.FollowAsync(west.Bootstrap);
            await east.TerminateAsync();
            await consumers.UntilReadAsync(await WriteAsync(west, "lost", 5, 5));
            await west.KillAsync();
        }

        await east.StartAgainAsync();
        await onEast.RunAsync("failover --offset-gap 0 --execute");
        Assert.Equal(20, StockClient.EndOffset(east.Bootstrap, Topic));
        // Without a gap, new records reuse the lost offsets. The consumers' position is inside one log, and beyond the other's end.
        var reused = await WriteAsync(east, "reused", 8, 2);
        using (await Balancer.ForwardAsync((_address, eastListener)))
            await consumers.UntilReadAsync(reused);
    }

    private async Task<BrokerProcess> StartAsync(string listener)
    {
        var node = BrokerProcess.Create();
        node = node.With(
            $"listeners=PLAINTEXT://{node.Bootstrap},CLIENTS://{listener}",
            $"advertised.listeners=PLAINTEXT://{node.Bootstrap},CLIENTS://{_address}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT",
            "offsets.topic.num.partitions=3",
            "group.initial.rebalance.delay.ms=0"
        );
        await node.StartAgainAsync();
        return node;
    }

    private static async Task CreateTopicAndGroupsAsync(BrokerProcess node)
    {
        var commits = RunningConsumers.Groups.Select(group =>
            $"offsets commit {group} --offset {Topic}:0=0 --offset {Topic}:1=0 --execute"
        );
        foreach (var line in commits.Prepend($"topics create {Topic} --partitions 2"))
            await QuorumText.Logctl(node.Bootstrap, line.Split(' ')).RunAsync();
    }

    /// <summary>Writes the given number of records to each partition, and returns their values.</summary>
    private static async Task<List<string>> WriteAsync(BrokerProcess node, string prefix, params int[] counts)
    {
        using var producer = StockClient.Producer(node.Bootstrap, idempotent: true);
        var reports = await Task.WhenAll(
            from partition in Enumerable.Range(0, counts.Length)
            from number in Enumerable.Range(0, counts[partition])
            select producer.ProduceAsync(new TopicPartition(Topic, partition), new() { Value = $"{prefix}-{partition}/{number}" })
        );
        return [.. reports.Select(report => report.Value)];
    }
}
