using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Each message that comes again has the flag redelivered, and few others have.</summary>
public sealed class AmqpRedeliveryTests
{
    private const int Backlog = 40;

    [Theory]
    [InlineData("stop", 0, 0)]
    [InlineData("stop", 3, 0)]
    [InlineData("kill", 0, DeliveryMarks.LeadMin)]
    [InlineData("power loss", 0, DeliveryMarks.LeadMin)]
    [InlineData("power loss", 3, DeliveryMarks.LeadMin)]
    public void After_a_restart_the_held_messages_have_the_flag_and_at_most_a_lead_more(string ending, int priorityMax, int surplusMax)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await FillAsync(channel, "untouched", priorityMax);
            await FillAsync(channel, "jobs", priorityMax);
            await channel.ConsumeAsync("jobs", prefetch: 2);
            await channel.NextAsync();
            await channel.NextAsync();
        });
        if (ending == "stop")
            broker.Stop();
        else
            broker.Kill(powerLoss: ending == "power loss");
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            Assert.Equal(0, await CountFlaggedAsync(channel, "untouched"));
            Assert.InRange(await CountFlaggedAsync(channel, "jobs"), 2, 2 + surplusMax);
        });
    }

    [Fact]
    public void A_queue_at_rest_stores_its_exact_mark()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await FillAsync(channel, "jobs", priorityMax: 0);
            for (var i = 0; i < 20; i++)
                await channel.GetAsync("jobs");
            await broker.Delay(TimeSpan.FromSeconds(5));
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel => Assert.Equal(20, await CountFlaggedAsync(channel, "jobs")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_leader_that_gives_way_hands_over_its_exact_mark(bool stops)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, channel => FillAsync(channel, "jobs", priorityMax: 0));
        var topic = cluster.Image.Topics.Values.Single(one => one.Name.StartsWith("jobs", StringComparison.Ordinal));
        var leader = topic.Partitions[0].Leader.Value;
        var other = (leader % 3) + 1;
        cluster.RunAmqp(other, async channel =>
        {
            await channel.ConsumeAsync("jobs", prefetch: 5);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            if (stops)
                _ = cluster.End(leader);
            else
                await MoveAsync(cluster, topic.Name, other);
            await cluster.UntilLedByAnotherAsync(other, topic.Name, leader);
            await channel.CloseAsync();
            Assert.Equal(5, await CountFlaggedAsync(await channel.Client.OpenAsync(), "jobs"));
        });
    }

    private static async Task MoveAsync(TestCluster cluster, string topic, int target)
    {
        using var kafka = await cluster.ConnectAsync(target);
        var move = new AlterPartitionReassignmentsRequest
        {
            TimeoutMs = 10_000,
            Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = 0, Replicas = [target, (target % 3) + 1] }] }],
        };
        Assert.Equal(ErrorCode.None, (await kafka.CallAsync(move, version: 1)).ErrorCode);
    }

    private static async Task FillAsync(AmqpChannel channel, string queue, int priorityMax) =>
        await channel.FillAsync(
            await channel.DeclareAsync(queue, new() { ["x-max-priority"] = priorityMax }),
            Enumerable.Range(0, Backlog).Select(number => $"{number}")
        );

    /// <summary>Takes the whole backlog, in which the flagged messages must come first.</summary>
    private static async Task<int> CountFlaggedAsync(AmqpChannel channel, string queue)
    {
        List<bool> flags = [];
        while (await channel.GetAsync(queue, noAck: true) is { } message)
            flags.Add(message.Has("redelivered"));
        Assert.Equal(Backlog, flags.Count);
        Assert.Equal(flags.OrderDescending(), flags);
        return flags.Count(flag => flag);
    }
}
