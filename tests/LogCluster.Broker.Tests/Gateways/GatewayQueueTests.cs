using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Gateways.GatewayCluster;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>One share session of a client stands for one at each leader.</summary>
public sealed class GatewayQueueTests
{
    [Fact]
    public void A_worker_that_wants_one_record_at_a_time_gets_those_of_all_leaders() =>
        Run(
            async (cluster, client) =>
            {
                var worker = await Member.StartAsync(cluster, client);
                var received = new List<string>();
                for (var i = 0; i < 9; i++)
                {
                    var records = await worker.FetchAsync(recordsMax: 1);
                    Assert.InRange(records.Count, 0, 1);
                    received.AddRange(records);
                }

                Assert.Equal(["0#1", "1#1", "2#1"], received.Order(StringComparer.Ordinal));
                Assert.Equal(new ErrorCode[3], await worker.AcceptAsync());
            }
        );

    [Fact]
    public void A_dead_leader_resets_only_its_part_of_the_session() =>
        Run(
            async (cluster, client) =>
            {
                var worker = await Member.StartAsync(cluster, client);
                await worker.TakeAsync(3);
                var dead = cluster.Bystander();
                cluster.Kill(dead);
                await cluster.PassAsync(12);
                Assert.Equal(
                    Enumerable.Range(1, 3).Select(id => id != dead),
                    (await worker.AcceptAsync()).Select(error => error == ErrorCode.None)
                );
                Assert.StartsWith($"{dead - 1}#", Assert.Single(await worker.TakeAsync(1)), StringComparison.Ordinal);
            }
        );

    [Fact]
    public void A_hanging_leader_delays_a_worker_once() =>
        Run(
            async (cluster, client) =>
            {
                var worker = await Member.StartAsync(cluster, client);
                await worker.TakeAsync(3);
                await worker.AcceptAsync();
                await client.CallAsync(ProduceAll(Batches.Of("b")), 12);
                // Each delivery waits for the replicas of the queue's state, on any listener.
                var hanging = cluster.Image.Topics["__share_group_state"].Partitions[0].Leader.Value == 2 ? 3 : 2;
                var startedAt = cluster.World.Now;
                cluster.Machine(hanging).Pause(TimeSpan.FromMinutes(1));
                Assert.Equal(2, (await worker.TakeAsync(2)).Count);
                Assert.Empty(await worker.FetchAsync(recordsMax: 100));
                Assert.InRange((cluster.World.Now - startedAt).TotalSeconds, 2, 5);
                Assert.Equal([$"{hanging - 1}#1"], await worker.TakeAsync(1));
            },
            ("share.coordinator.state.topic.replication.factor", "1"),
            ("share.coordinator.state.topic.min.isr", "1")
        );

    [Fact]
    public void A_closed_connection_releases_the_records_at_all_leaders() =>
        Run(
            async (cluster, client) =>
            {
                await (await Member.StartAsync(cluster, client)).TakeAsync(3);
                client.Dispose();
                var closedAt = cluster.World.Now;
                using var other = await cluster.ConnectGatewayAsync(2);
                Assert.Equal(3, (await new Member(cluster, other, "b").TakeAsync(3)).Count);
                Assert.InRange((cluster.World.Now - closedAt).TotalSeconds, 0, 3);
            }
        );

    [Theory]
    [InlineData(true, "#1")]
    [InlineData(false, "#2")]
    public void An_expired_lock_costs_an_attempt_unless_the_gateway_was_hanging(bool hangs, string attempt) =>
        Run(
            async (cluster, client) =>
            {
                var worker = await Member.StartAsync(cluster, client);
                await worker.TakeAsync(3);
                if (hangs)
                    cluster.Machine(1).Pause(TimeSpan.FromSeconds(4));
                await cluster.PassAsync(6);
                Assert.All(await worker.TakeAsync(3), record => Assert.EndsWith(attempt, record, StringComparison.Ordinal));
            },
            ("group.share.min.record.lock.duration.ms", "3000"),
            ("group.share.record.lock.duration.ms", "3000")
        );

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Acknowledgements_on_a_second_connection_count(int gateway) =>
        Run((cluster, client) => AcknowledgeApartAsync(cluster, client, gateway));

    [Fact]
    public void The_injected_bug_of_tying_acknowledgements_to_a_connection_is_detected() =>
        Run(
            cluster => cluster.Gateway = new() { ForwardsAcknowledgementsWithoutSession = false },
            (cluster, client) => Assert.ThrowsAsync<Xunit.Sdk.EqualException>(() => AcknowledgeApartAsync(cluster, client, gateway: 2))
        );

    [Fact]
    public void A_final_request_through_another_gateway_releases_the_records_at_all_leaders() =>
        Run(
            async (cluster, client) =>
            {
                await (await Member.StartAsync(cluster, client)).TakeAsync(3);
                using var second = await cluster.ConnectGatewayAsync(2);
                var close = new ShareAcknowledgeRequest
                {
                    GroupId = Member.Group,
                    MemberId = "a",
                    ShareSessionEpoch = -1,
                };
                Assert.Equal(ErrorCode.None, (await second.CallAsync(close, 2)).ErrorCode);
                var closedAt = cluster.World.Now;
                await new Member(cluster, second, "b").TakeAsync(3);
                Assert.InRange((cluster.World.Now - closedAt).TotalSeconds, 0, 3);
            }
        );

    [Theory]
    [InlineData(5, 1)]
    [InlineData(0, 9)]
    public void Acknowledgements_count_on_a_connection_whose_session_was_reopened_elsewhere(int oldFetches, int newFetches) =>
        Run(
            async (cluster, client) =>
            {
                var worker = await Member.StartAsync(cluster, client);
                await worker.TakeAsync(3);
                for (var i = 0; i < oldFetches; i++)
                    await worker.FetchAsync(recordsMax: 100);
                using var second = await cluster.ConnectGatewayAsync(2);
                worker = new(cluster, second, "a");
                for (var i = 0; i < newFetches; i++)
                    await worker.FetchAsync(recordsMax: 100);
                Assert.Equal(new ErrorCode[3], await worker.AcceptAsync(client));
            }
        );

    [Fact]
    public void Sessions_closed_on_another_connection_do_not_exhaust_the_session_limit() =>
        Run(
            async (cluster, client) =>
            {
                var worker = await Member.StartAsync(cluster, client);
                using var second = await cluster.ConnectGatewayAsync(2);
                foreach (var name in "bcdefghijklm")
                {
                    await worker.FetchAsync(recordsMax: 100);
                    await new Member(cluster, client, $"{name}").FetchAsync(recordsMax: 100);
                    var close = new ShareAcknowledgeRequest
                    {
                        GroupId = Member.Group,
                        MemberId = $"{name}",
                        ShareSessionEpoch = -1,
                    };
                    Assert.Equal(ErrorCode.None, (await second.CallAsync(close, 2)).ErrorCode);
                }
            }
        );

    private static async Task AcknowledgeApartAsync(TestCluster cluster, TestConnection client, int gateway)
    {
        var worker = await Member.StartAsync(cluster, client);
        await worker.TakeAsync(3);
        using (var second = await cluster.ConnectGatewayAsync(gateway))
            Assert.Equal(new ErrorCode[3], await worker.AcceptAsync(second));
        await cluster.PassAsync(40);
        Assert.Empty(await worker.FetchAsync(recordsMax: 100));
        await client.CallAsync(ProduceAll(Batches.Of("b")), 12);
        Assert.Equal(["0#1", "1#1", "2#1"], (await worker.TakeAsync(3)).Order(StringComparer.Ordinal));
    }

    private sealed class Member(TestCluster cluster, TestConnection client, string name)
    {
        public const string Group = "workers";

        private readonly Uuid _topicId = cluster.Image.Topics[Topic].Id;
        private int _epoch;

        /// <summary>Also writes one record into each partition.</summary>
        public static async Task<Member> StartAsync(TestCluster cluster, TestConnection client)
        {
            await client.CallAsync(ProduceAll(Batches.Of("a")), 12);
            await client.CallAsync(
                new IncrementalAlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = ConfigResource.GroupType,
                            ResourceName = Group,
                            Configs = [new() { Name = "share.auto.offset.reset", Value = "earliest" }],
                        },
                    ],
                },
                1
            );
            await client.FindCoordinatorAsync(Group);
            var heartbeat = new ShareGroupHeartbeatRequest
            {
                GroupId = Group,
                MemberId = "a",
                SubscribedTopicNames = [Topic],
            };
            while ((await client.CallAsync(heartbeat, 1)).Assignment is not { TopicPartitions: [_] })
                await cluster.PassAsync(1);
            return new(cluster, client, "a");
        }

        /// <summary>Returns each record as partition#attempt.</summary>
        public async Task<List<string>> FetchAsync(int recordsMax)
        {
            var request = new ShareFetchRequest
            {
                GroupId = Group,
                MemberId = name,
                ShareSessionEpoch = _epoch++,
                MaxWaitMs = 500,
                MaxRecords = recordsMax,
                ShareAcquireMode = 1,
            };
            if (request.ShareSessionEpoch == 0)
                request.Topics =
                [
                    new() { TopicId = _topicId, Partitions = [new(), new() { PartitionIndex = 1 }, new() { PartitionIndex = 2 }] },
                ];
            var response = await client.CallAsync(request, 2);
            Assert.Equal(ErrorCode.None, response.ErrorCode);
            return
            [
                .. response
                    .Responses.SelectMany(topic => topic.Partitions)
                    .SelectMany(one => one.AcquiredRecords, (one, range) => $"{one.PartitionIndex}#{range.DeliveryCount}"),
            ];
        }

        public async Task<List<string>> TakeAsync(int count)
        {
            var records = new List<string>();
            while (records.Count < count)
                records.AddRange(await FetchAsync(recordsMax: 100));
            return records;
        }

        public async Task<ErrorCode[]> AcceptAsync(TestConnection? connection = null)
        {
            var request = new ShareAcknowledgeRequest
            {
                GroupId = Group,
                MemberId = name,
                ShareSessionEpoch = _epoch++,
                Topics = [new() { TopicId = _topicId }],
            };
            for (var index = 0; index < 3; index++)
                request
                    .Topics[0]
                    .Partitions.Add(
                        new()
                        {
                            PartitionIndex = index,
                            AcknowledgementBatches = [new() { AcknowledgeTypes = [(sbyte)AcknowledgeType.Accept] }],
                        }
                    );
            var response = await (connection ?? client).CallAsync(request, 2);
            Assert.Equal(ErrorCode.None, response.ErrorCode);
            var topic = Assert.Single(response.Responses);
            return [.. topic.Partitions.OrderBy(one => one.PartitionIndex).Select(one => one.ErrorCode)];
        }
    }
}
