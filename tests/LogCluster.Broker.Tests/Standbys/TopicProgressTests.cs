using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Rules;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

/// <summary>One topic that is unavailable, short-lived or compacted delays neither the others nor the sync points.</summary>
public sealed class TopicProgressTests
{
    private const string QueueTopic = "jobs-queue";

    private static readonly (string, string) OneCoordinator = ("offsets.topic.num.partitions", "1");

    [Fact]
    public void A_failover_serves_the_available_topics_and_promotes_the_others_when_they_return() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FailOverWithoutNodeAsync(east, west, Name);
                Assert.Equal(["copied"], await (await west.OpenAmqpAsync(1)).DrainAsync("jobs"));
                Assert.IsType<Finding.TopicsDeferred>(Assert.Single(StandbyChecks.Of(await west.DescribeStandbyAsync()).Problems));
                await west.End(1);
                await west.Begin(1);
                await west.Begin(3);

                await west.UntilAsync(() => west.Image.Standby.Role == StandbyRole.None);
                Assert.Empty(west.Image.Standby.Promotion!.Problems);
                await west.FillAsync(5, 8);
                Assert.Equal(ValuesOf(0, 8), await west.ReadAsync());
                Assert.Equal(8 + OffsetGaps.Default, west.LogOf(3).LogEndOffset);
                using var kafka = await ConnectToGroupsAsync(west);
                Assert.Equal([$"{Name}-0=2"], await kafka.CommittedAsync("g"));
            },
            count: 3,
            OneCoordinator
        );

    [Fact]
    public void A_deferred_queue_keeps_its_name_bindings_and_messages() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FailOverWithoutNodeAsync(east, west, QueueTopic);
                Assert.Equal(ValuesOf(0, 5), await west.ReadAsync());
                await west.Begin(3);

                await west.UntilAsync(() => west.Image.Standby.Role == StandbyRole.None);
                Assert.Empty(west.Image.Standby.Promotion!.Problems);
                var channel = await west.OpenAmqpAsync(1);
                await channel.PublishAsync("amq.fanout", "", "bound");
                await channel.FillAsync("jobs", "direct");
                Assert.Equal(["copied", "bound", "direct"], await channel.DrainAsync("jobs"));
            },
            count: 3,
            OneCoordinator
        );

    [Fact]
    public void Stop_with_force_deletes_only_the_deferred_topics() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await FailOverWithoutNodeAsync(east, west, Name);
                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Stop }, "back online");
                await west.ExecuteAsync(new() { Command = StandbyCommand.Stop, Force = true });

                Assert.True(west.Image.Standby is { Role: StandbyRole.None, AwaitsFence: true } && west.Image.FindTopic(Name) is null);
                Assert.Equal(["copied"], await (await west.OpenAmqpAsync(1)).DrainAsync("jobs"));
            },
            count: 3,
            OneCoordinator
        );

    [Fact]
    public void A_topic_that_is_behind_on_a_full_disk_deletes_what_the_source_has_deleted() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                using var kafka = await east.ConnectAsync(1);
                await east.CreatePlainAsync(("file.delete.delay.ms", "0"), ("internal.segment.bytes", "1000000"));
                var disk = west.Machine(1).Disk;
                disk.Faults.FreesDeletedFiles = true;
                await PourAsync(40);
                await west.FollowAsync(east, new() { LagMs = 10_000 });
                disk.Faults.CapacityBytes -= disk.GetFreeBytes("/") - 20_000_000;
                west.Kill(1);
                await PourAsync(30);
                await kafka.TrimAsync(30);
                await west.Begin(1);

                await west.SyncAsync();
                Assert.Equal((30, 70), (west.LogOf(1).LogStartOffset, west.LogOf(1).LogEndOffset));

                async Task PourAsync(int count)
                {
                    for (var number = 0; number < count; number++)
                        await kafka.ProduceAsync(Name, Batches.Of(new string('x', 900_000)));
                }
            }
        );

    [Fact]
    public void Sync_points_continue_beside_short_lived_queues() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east, new() { BytesPerSecond = 20_000 });
                var channel = await east.OpenAmqpAsync(1);
                for (var number = 0; number < 60; number++)
                {
                    await channel.FillAsync(await channel.DeclareAsync($"job-{number}"), new string('x', 100_000));
                    if (number > 0)
                        await channel.CallAsync("queue.delete", $"job-{number - 1}");
                    await east.Delay(TimeSpan.FromMilliseconds(500));
                    Assert.InRange((await west.DescribeStandbyAsync()).PointAgeMs, 0, 10_000);
                }
            }
        );

    [Fact]
    public void No_sync_point_lacks_a_key_that_the_source_has_compacted_before_it_was_copied() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                using var kafka = await east.ConnectAsync(1);
                await east.CreatePlainAsync(("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("segment.ms", "1000"));
                await west.FollowAsync(east, new() { BytesPerSecond = 1_024, LagMs = 600_000 });
                await PutAsync(Enumerable.Range(0, 60).Select(number => $"early-{number}").Append("price"));
                await east.Delay(TimeSpan.FromSeconds(5));
                await PutAsync(Enumerable.Range(0, 60).Select(number => $"late-{number}").Append("price"));
                await east.Delay(TimeSpan.FromSeconds(2));
                var lastMs = (await west.DescribeStandbyAsync()).PointTimeMs;
                await kafka.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs + 5_000, "roll", "1"));
                await east.UntilAsync(() => east.LogOf(1).CompactedOffset > 121);
                Assert.InRange(west.LogOf(1).LogEndOffset, 0, 60);

                while (await west.DescribeStandbyAsync() is var report && report.PointTimeMs == lastMs)
                    await west.Delay(TimeSpan.FromMilliseconds(200));
                Assert.InRange(west.LogOf(1).LogEndOffset, 122, 123);

                async Task PutAsync(IEnumerable<string> keys)
                {
                    foreach (var key in keys)
                        await kafka.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, key, new string('x', 1_000)));
                }
            }
        );

    [Fact]
    public void The_offsets_of_an_idle_source_fit_into_a_small_throttle() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                using var kafka = await east.ConnectAsync(1);
                for (var number = 0; number < 500; number++)
                {
                    await kafka.FindCoordinatorAsync($"group-{number}");
                    await kafka.CommitAsync($"group-{number}", Name, (0, 0));
                }

                await west.FollowAsync(east, new() { BytesPerSecond = 1_024 });
                await west.SyncAsync();
                for (var count = 0; count < 10; count++, await west.Delay(TimeSpan.FromSeconds(1)))
                    Assert.InRange((await west.DescribeStandbyAsync()).PointAgeMs, 0, 3_000);
            }
        );

    private static Task<TestConnection> ConnectToGroupsAsync(TestCluster cluster) =>
        cluster.ConnectAsync(cluster.Image.Topics[SystemTopic.Offsets.Name].Partitions[0].Leader.Value);

    /// <summary>Loses the source, and node 3 of the standby, which has the only replica of one topic.</summary>
    private static async Task FailOverWithoutNodeAsync(TestCluster east, TestCluster west, string offline)
    {
        await east.CreatePlainAsync();
        await east.FillAsync(0, 5);
        await (await east.ConnectAsync(1)).FindCoordinatorAsync("g");
        using var coordinator = await ConnectToGroupsAsync(east);
        await coordinator.CommitAsync("g", Name, (0, 2));
        var channel = await east.OpenAmqpAsync(1);
        await channel.FillAsync(await channel.DeclareAsync("jobs"), "copied");
        await channel.BindAsync("jobs", "amq.fanout");
        await west.FollowAsync(east);
        using var admin = west.OpenAdmin(1);
        await admin.Reassignments.ReassignAsync([(new(offline, 0), [3])]);
        await west.UntilAsync(() => west.Image.Topics[offline].Partitions[0].Replicas.Length == 1);
        await west.SyncAsync();
        Array.ForEach([1, 2, 3], east.Kill);
        west.Kill(3);

        var outcome = await west.PromoteAsync(StandbyCommand.Failover);
        Assert.True(outcome.IsCompared);
        Assert.Equal([offline], west.Image.Topics.Keys.Where(west.Image.IsStandbyCopy));
    }
}
