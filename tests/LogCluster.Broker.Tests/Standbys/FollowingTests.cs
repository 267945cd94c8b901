using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

public sealed class FollowingTests
{
    [Fact]
    public void Settings_partitions_and_the_log_start_follow_the_source_but_retention_does_not_run() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync(("retention.ms", "30000"));
                await east.FillAsync(0, 20);
                await west.FollowAsync(east);
                using var kafka = await east.ConnectAsync(1);
                await kafka.TrimAsync(6);
                await kafka.CallAsync(
                    new CreatePartitionsRequest
                    {
                        Topics =
                        [
                            new()
                            {
                                Name = Name,
                                Count = 3,
                                Assignments = null,
                            },
                        ],
                    },
                    version: 3
                );
                await east.AlterAsync(ConfigResource.Topic(Name), ("max.message.bytes", "1234"));
                await west.SyncAsync();
                east.Kill(1);
                await west.Delay(TimeSpan.FromSeconds(70));

                Assert.Equal((6, 3), (west.LogOf(1).LogStartOffset, west.Image.Topics[Name].Partitions.Count));
                Assert.Equal("1234", west.Image.ConfigsOf(ConfigResource.Topic(Name))["max.message.bytes"]);
                Assert.False((await west.DescribeStandbyAsync()).IsReady);
                Assert.InRange(
                    west.Node(1).Replicas!.Partitions.Find(SystemTopic.SyncPoints.Name, 0)!.Log is var log
                        ? log.LogEndOffset - log.LogStartOffset
                        : 0,
                    1,
                    2
                );
            }
        );

    [Fact]
    public void A_standby_that_has_caught_up_does_not_make_the_source_read_after_each_append() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await west.FollowAsync(east);
                var readCount = east.Machine(1).Disk.ReadCount;
                await east.FillAsync(0, 1_000);
                await west.UntilAsync(() => west.LogOf(1).LogEndOffset == 1_000);
                Assert.InRange(east.Machine(1).Disk.ReadCount - readCount, 1, 750);
            }
        );

    [Fact]
    public void A_recreated_topic_is_blocked_until_a_resync() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                using var kafka = await east.ConnectAsync(1);
                await kafka.CreateTopicAsync("other");
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                await kafka.DeleteTopicAsync(Name);
                Assert.Equal(CopyStatus.Deleted, (await west.SyncAsync()).Topics.Single(topic => topic.Name == Name).Status);
                await east.CreatePlainAsync();
                await east.FillAsync(20, 23);
                await west.SyncAsync(blockedBy: "created it again");
                Assert.Equal(10, west.LogOf(1).LogEndOffset);
                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Switchover }, "not ready");
                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Resync, Topics = ["other"] }, "not blocked");
                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Resync, Topics = [Name] }, "only copy");

                await west.ExecuteAsync(
                    new()
                    {
                        Command = StandbyCommand.Resync,
                        Topics = [Name],
                        Force = true,
                    }
                );
                await west.SyncAsync();
                await west.PromoteAsync();
                Assert.Equal(ValuesOf(20, 23), await west.ReadAsync());
            }
        );

    [Fact]
    public void A_source_without_any_known_topic_leaves_the_sync_point_unchanged() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                await (await east.ConnectAsync(1)).DeleteTopicAsync(Name);
                await west.Delay(TimeSpan.FromSeconds(10));
                Assert.Contains("none of the copied topics", (await west.DescribeStandbyAsync()).RetryReason, StringComparison.Ordinal);
                await west.PromoteAsync(StandbyCommand.Failover);
                Assert.Equal(ValuesOf(0, 10), await west.ReadAsync());
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_queue_that_the_source_has_lost_with_its_metadata_survives(bool isDeclaredAgain) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                var disk = new DiskDamage(east.Machine(1).Disk, east.World.Random, keepsQuorum: false, _ => { });
                var (snapshot, channel) = (disk.Copy(), await east.OpenAmqpAsync(1));
                await channel.FillAsync(await channel.DeclareAsync("jobs"), "a");
                await west.FollowAsync(east);
                west.Kill(1);
                east.Kill(1);
                disk.Restore(snapshot);
                await east.Begin(1);
                foreach (var queue in isDeclaredAgain ? ["jobs", "more", "most"] : Array.Empty<string>())
                    await (await east.OpenAmqpAsync(1)).DeclareAsync(queue);
                await west.Begin(1);
                await west.Delay(TimeSpan.FromSeconds(10));

                Assert.Single((await west.DescribeStandbyAsync()).Topics, topic => topic.Status == CopyStatus.Blocked);
                await west.TryPromoteAsync(StandbyCommand.Failover);
                Assert.Equal(["a"], await (await west.OpenAmqpAsync(1)).DrainAsync("jobs"));
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_lost_tail_blocks_the_topic_even_within_one_leader_epoch(bool restarts) =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east);
                west.Kill(1);
                east.LogOf(1).TruncateTo(6, 0);
                if (restarts)
                {
                    east.Kill(1);
                    await east.Begin(1);
                }

                await east.FillAsync(20, 30);
                await west.Begin(1);
                await west.SyncAsync(blockedBy: restarts ? "lost offsets 6-9" : "another record at offset 9");
                await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Stop }, "the source lacks them");
                if (!restarts)
                    await west.ExpectRejectionAsync(new() { Command = StandbyCommand.Resync, Topics = [Name] }, "only copy");

                await west.ExecuteAsync(
                    new()
                    {
                        Command = StandbyCommand.Resync,
                        Topics = [Name],
                        Force = !restarts,
                    }
                );
                await west.SyncAsync();
                await west.PromoteAsync();
                Assert.Equal(await east.ReadAsync(), await west.ReadAsync());
                Assert.Equal(restarts, west.ReadTruncated().Contains(ValueOf(9), StringComparison.Ordinal));
            }
        );

    [Fact]
    public void All_replicas_restart_inside_a_batch_when_retention_has_passed_them() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 3);
                await west.FollowAsync(east);
                int[] nodes = [1, 2, 3];
                Array.ForEach(nodes, west.Kill);
                await east.FillAsync(3, 10);
                using var kafka = await east.ConnectAsync(east.Leader());
                await kafka.ProduceAsync(Name, Batches.Of("a", "b", "c"));
                await kafka.TrimAsync(11);
                await Task.WhenAll(nodes.Select(west.Begin));
                await west.SyncAsync();
                await west.PromoteAsync();
                await west.UntilAsync(() => nodes.All(node => west.LogOf(node) is { LogStartOffset: 11, LogEndOffset: 13 }));
            },
            count: 3
        );

    [Fact]
    public void A_compacted_topic_is_compacted_too_and_is_blocked_after_missing_a_tombstone() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                using var kafka = await east.ConnectAsync(1);
                await east.CreatePlainAsync(
                    ("cleanup.policy", "compact"),
                    ("delete.retention.ms", "1"),
                    ("min.cleanable.dirty.ratio", "0")
                );
                await kafka.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "deleted", "back"));
                await west.FollowAsync(east);
                await OverwriteAsync();
                await west.UntilAsync(() => west.LogOf(1) is { LogEndOffset: 21, SizeBytes: < 3_000 });
                west.Kill(1);
                await kafka.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "deleted", null));
                await OverwriteAsync();
                await west.Begin(1);
                await west.SyncAsync(blockedBy: "tombstones");

                await west.ExecuteAsync(new() { Command = StandbyCommand.Resync, Topics = [Name] });
                await west.SyncAsync();
                await west.PromoteAsync();
                Assert.Equal(await east.ReadAsync(), await west.ReadAsync());

                async Task OverwriteAsync()
                {
                    foreach (var value in ValuesOf(0, 20))
                    {
                        await kafka.ProduceAsync(Name, Batches.Keyed(Batches.FirstTimestampMs, "k", value));
                        await east.Delay(TimeSpan.FromSeconds(1));
                    }
                }
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_tiered_topic_is_copied_from_the_object_store_and_stays_tiered_after_a_failback(bool standbyHasStore)
    {
        using var east = Create(1);
        using var west = east.Peer(1, (Settings[0].Key, standbyHasStore ? "s3://bucket/west" : ""));
        east.FillAndOffload(1);
        east.Run(async () =>
        {
            await west.FollowAsync(east);
            await west.UntilAsync(() => west.LogOf(1).LocalStartOffset > 0 == standbyHasStore);
            await west.PromoteAsync();
            await west.FillAsync(40, 60);
            Assert.Equal(ValuesOf(0, 60), await west.ReadAsync());

            Assert.Equal(40, (await east.FollowAsync(west)).Topics[0].CommonOffsets);
            await east.UntilAsync(() => east.LogOf(1).LocalStartOffset > 50);
            await east.PromoteAsync();
            Assert.Equal(ValuesOf(0, 60), await east.ReadAsync());
        });
    }

    [Fact]
    public void A_gateway_serves_as_the_source_across_a_leader_change() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await east.CreatePlainAsync();
                await east.FillAsync(0, 10);
                await west.FollowAsync(east, new() { Source = StandbyOperations.AddressOf(east, ClusterNodes.GatewayPort) });
                var leader = east.Leader();
                await east.End(leader);
                await east.Begin(leader);
                await east.FillAsync(10, 20);
                await west.PromoteAsync();
                Assert.Equal(ValuesOf(0, 20), await west.ReadAsync());
            },
            count: 3,
            ClusterNodes.WithGateway
        );

    [Fact]
    public void A_throttled_initial_copy_shows_its_progress_and_does_not_stop_the_other_topics() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                await (await east.ConnectAsync(1)).CreateTopicAsync("small");
                await east.CreatePlainAsync();
                await east.FillAsync(0, 200);
                await west.FollowAsync(east, new() { Exclude = [Name], BytesPerSecond = 1_024 });
                await west.ExecuteAsync(new() { Source = StandbyOperations.AddressOf(east), Exclude = [] });
                await west.Delay(TimeSpan.FromSeconds(50));

                var report = await west.DescribeStandbyAsync();
                Assert.True(
                    report
                        is {
                            IsReady: false,
                            PointAgeMs: < 10_000,
                            Topics: [{ Status: CopyStatus.Following }, { Status: CopyStatus.Copying }]
                        }
                );
                Assert.InRange(report.Topics[1].LagOffsets, 70, 120);
                Assert.InRange(report.Topics[1].RemainingBytes, 30_000, 60_000);
                await west.SyncAsync();
            }
        );

    [Fact]
    public void Deleted_copies_are_removed_after_a_day_and_queues_at_once() =>
        ClusterPair.Run(
            async (east, west) =>
            {
                var channel = await east.OpenAmqpAsync(1);
                await east.CreatePlainAsync();
                await channel.FillAsync(await channel.DeclareAsync("gone"), "a");
                await channel.FillAsync(await channel.DeclareAsync("again"), "old");
                await west.FollowAsync(east);
                await (await east.ConnectAsync(1)).DeleteTopicAsync(Name);
                await channel.CallAsync("queue.delete", "gone");
                await channel.CallAsync("queue.delete", "again");
                await channel.FillAsync(await channel.DeclareAsync("again"), "new");
                await west.SyncAsync();
                Assert.Equal(["again-queue", Name], (await west.SyncAsync()).Topics.Select(topic => topic.Name));

                west.SkipTime(TimeSpan.FromHours(25), 1);
                await west.UntilAsync(() => west.Image.FindTopic(Name) is null, seconds: 120);
                await west.PromoteAsync();
                Assert.Equal(["new"], await (await west.OpenAmqpAsync(1)).DrainAsync("again"));
            }
        );
}
