using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

/// <summary>The fence of a switchover interrupts a stream of due messages or dead letters. Each of them still arrives once.</summary>
public sealed class ShipmentTests
{
    private const int FirstDueMs = 10_000;
    private const int IntervalMs = 2;

    private static readonly string[] Bodies = [.. Enumerable.Range(0, 500).Select(number => $"{number}")];

    /// <summary>An exchange alternates between storing and sending a shipment, and the fence must meet both phases.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void An_exchange_delivers_each_delayed_record_once(int laterMs) =>
        SwitchOver(
            async east =>
            {
                await east.CreatePlainAsync();
                await (await east.ConnectAsync(1)).CreateTopicAsync("x", 1, ("exchange.type", "fanout"), ("exchange.bindings", Name));
                await ProduceAsync(east, "x", header: "x-delay-ms");
            },
            west => west.ReadAsync(),
            laterMs
        );

    [Fact]
    public void A_share_group_writes_each_dead_letter_once() =>
        SwitchOver(
            async east =>
            {
                using var kafka = await east.ConnectAsync(1);
                await kafka.CreateTopicAsync("jobs");
                await east.CreatePlainAsync(("errors.deadletterqueue.group.enable", "true"));
                await east.AlterAsync(
                    new(ConfigResource.GroupType, "g"),
                    ("share.record.ttl.header.enable", "true"),
                    ("errors.deadletterqueue.topic.name", Name),
                    ("errors.deadletterqueue.copy.record.enable", "true")
                );
                await kafka.FindCoordinatorAsync("g");
                using var coordinator = await east.ConnectAsync(east.Image.Topics[SystemTopic.Offsets.Name].Partitions[0].Leader.Value);
                await coordinator.FindCoordinatorAsync("g");
                var start = new AlterShareGroupOffsetsRequest
                {
                    GroupId = "g",
                    Topics = [new() { TopicName = "jobs", Partitions = [new()] }],
                };
                Assert.Equal(ErrorCode.None, (await coordinator.CallAsync(start, version: 0)).ErrorCode);
                await ProduceAsync(east, "jobs", header: "x-ttl-ms");
            },
            west => west.ReadAsync()
        );

    [Theory]
    [InlineData("later")]
    [InlineData("")]
    public void An_AMQP_queue_receives_each_delayed_or_expired_message_once(string exchange) =>
        SwitchOver(
            async east =>
            {
                var channel = await east.OpenAmqpAsync(1);
                await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
                await channel.BindAsync(await channel.DeclareAsync("target"), "later");
                await channel.BindAsync("target", "amq.fanout");
                await channel.DeclareAsync("expiring", new() { ["x-dead-letter-exchange"] = "amq.fanout" });
                var confirms = Bodies.Select(
                    (body, index) =>
                        channel.PublishAsync(
                            exchange,
                            "expiring",
                            body,
                            exchange is ""
                                ? new() { ["expiration"] = $"{DelayMsOf(index)}" }
                                : new() { ["headers"] = new Table { ["x-delay"] = DelayMsOf(index) } }
                        )
                );
                Assert.DoesNotContain(false, await Task.WhenAll(confirms));
            },
            async west => [.. await (await west.OpenAmqpAsync(1)).DrainAsync("target")]
        );

    private static int DelayMsOf(int index) => FirstDueMs + (index * IntervalMs);

    private static async Task ProduceAsync(TestCluster cluster, string topic, string header)
    {
        using var leader = await cluster.ConnectAsync(cluster.Image.Topics[topic].Partitions[0].Leader.Value);
        using var batch = new RecordBatchBuilder();
        var records = Bodies.Select((body, index) => new TextRecord("", body, (header, $"{DelayMsOf(index)}")));
        var written = TextRecord.Write(batch, cluster.Machine(1).Time.WallClockMs(), records);
        Assert.Equal(ErrorCode.None, (await leader.ProduceAsync(topic, written)).ErrorCode);
    }

    /// <summary>Switches over as soon as the target has received its first message in the source.</summary>
    private static void SwitchOver(Func<TestCluster, Task> publish, Func<TestCluster, Task<string[]>> read, int laterMs = 0) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await publish(east);
                await west.FollowAsync(east);
                var target = east.Node(1).Replicas!.Partitions.All.First(one => one.TopicPartition.Topic is Name or "target-queue").Log;
                await east.UntilAsync(() => target.LogEndOffset > 0);
                await east.Delay(TimeSpan.FromMilliseconds(laterMs));
                await west.PromoteAsync();
                await west.Delay(TimeSpan.FromSeconds(10));

                Assert.InRange(target.LogEndOffset, 1, Bodies.Length - 1);
                Assert.Equal(Bodies, await read(west));
            },
            count: 3,
            ("errors.deadletterqueue.topic.name.prefix", "")
        );
}
