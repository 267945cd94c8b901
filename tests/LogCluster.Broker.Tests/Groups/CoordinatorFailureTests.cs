using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.GroupRequests;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>The partitions of __consumer_offsets fail, move or disappear while coordinators use them.</summary>
public sealed class CoordinatorFailureTests
{
    [Fact]
    public void Clients_cannot_write_to_the_topics_of_coordinators()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            await connection.FindTransactionsAsync("x");
            foreach (var topic in (string[])["__consumer_offsets", "__transaction_state"])
            {
                var refused = await connection.ProduceAsync(topic, Batches.Of("x"));
                Assert.Equal(
                    (ErrorCode.InvalidTopicException, $"Cannot append to internal topic {topic}"),
                    (refused.ErrorCode, refused.ErrorMessage)
                );
            }
        });
    }

    /// <summary>A node alone has no other copy of the batch. It reports the damage at each start, and continues behind it.</summary>
    [Fact]
    public void A_flipped_bit_in_the_offsets_topic_costs_only_the_commit_that_it_hits()
    {
        const int groups = 40;
        using var broker = new TestBroker(("offsets.topic.num.partitions", "1"), ("log.roll.ms", "1000"), ("log.cleaner.enable", "false"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g0");
            for (var i = 0; i < groups; i++)
            {
                await connection.CommitAsync($"g{i}", "t", (0, i));
                await broker.Delay(TimeSpan.FromMilliseconds(100));
            }
        });
        broker.Stop();
        var (disk, directory) = (broker.Machine.Disk, $"{broker.Node.DataDirectory}/__consumer_offsets-0");
        var segments = disk.ListFiles(directory).Where(name => name.EndsWith(".log", StringComparison.Ordinal)).ToList();
        foreach (var segment in (string[])[segments[1], segments[^1]])
        {
            RecordBatchView.TryRead(disk.ReadAllBytes($"{directory}/{segment}"), out var first);
            disk.CorruptByte($"{directory}/{segment}", first.SizeBytes - 1);
        }

        for (var start = 0; start < 2; start++)
        {
            broker.Start();
            broker.Run(async connection =>
            {
                await connection.FindCoordinatorAsync("g0");
                var known = 0;
                for (var i = 0; i < groups; i++)
                    known += (await connection.CommittedAsync($"g{i}")).Length;
                Assert.Equal(groups - 2, known);
            });
            Assert.Equal(
                2,
                broker.Failures.Count(failure =>
                    failure.StartsWith("Coordinator ", StringComparison.Ordinal) && failure.Contains("is damaged", StringComparison.Ordinal)
                )
            );
            broker.Failures.Clear();
            broker.Stop();
        }
    }

    [Fact]
    public void The_offsets_topic_gets_all_its_replicas_while_a_broker_is_down()
    {
        using var cluster = TestCluster.Combined(3, ("offsets.topic.num.partitions", "2"));
        cluster.Stop(3);
        cluster.Run(1, async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            var partition = await cluster.DescribeAsync(1, "__consumer_offsets");
            Assert.Equal([1, 2, 3], partition.ReplicaNodes.Order());
            Assert.Equal([1, 2], partition.IsrNodes.Order());
        });
    }

    [Fact]
    public void Groups_that_commit_while_their_topic_is_deleted_find_another_coordinator()
    {
        using var broker = new TestBroker(("offsets.topic.num.partitions", "3"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            for (var round = 0; round < 10; round++)
            {
                await connection.FindCoordinatorAsync("g");
                using var other = await broker.ConnectAsync();
                var member = await connection.JoinAloneAsync("member");
                for (var i = 0; i < 200; i++)
                    await other.SendAsync(Commit($"g{i}", 9, "t", Uuid.Zero, (0, i)), version: 9);
                await connection.DeleteTopicAsync("__consumer_offsets");
                for (var i = 0; i < 200; i++)
                {
                    var answer = await other.ReceiveAsync<OffsetCommitResponse>();
                    Assert.Contains(
                        answer.Topics[0].Partitions[0].ErrorCode,
                        new[] { ErrorCode.None, ErrorCode.NotCoordinator, ErrorCode.CoordinatorNotAvailable }
                    );
                }

                Assert.Equal(
                    ErrorCode.NotCoordinator,
                    (await connection.CallAsync(Heartbeat("member", member), HeartbeatVersion)).ErrorCode
                );
            }
        });
    }

    [Fact]
    public void Groups_continue_while_their_partitions_move_between_brokers()
    {
        using var cluster = TestCluster.Combined(3, ("offsets.topic.num.partitions", "2"), ("offsets.topic.replication.factor", "1"));
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.FindCoordinatorAsync("g");
            for (var round = 0; round < 6; round++)
            {
                var target = (round % 3) + 1;
                var move = new AlterPartitionReassignmentsRequest
                {
                    TimeoutMs = 5_000,
                    Topics =
                    [
                        new()
                        {
                            Name = "__consumer_offsets",
                            Partitions =
                            [
                                new() { PartitionIndex = 0, Replicas = [target] },
                                new() { PartitionIndex = 1, Replicas = [target] },
                            ],
                        },
                    ],
                };
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(move, version: 1)).ErrorCode);
                for (var i = 0; i < 100; i++)
                {
                    for (var id = 1; id <= 3; id++)
                    {
                        using var client = await cluster.ConnectAsync(id);
                        await client.CallAsync(Commit($"g{i % 7}", 9, "t", Uuid.Zero, (0, i)), version: 9);
                    }
                }

                while ((await cluster.DescribeAsync(target, "__consumer_offsets")).ReplicaNodes is not [var only] || only != target)
                    await cluster.Delay(TimeSpan.FromMilliseconds(20));
            }
        });
        Assert.Empty(cluster.Failures);
        for (var id = 1; id <= 3; id++)
            Assert.False(cluster.Node(id).Failed.IsFaulted);
    }

    [Fact]
    public void A_new_topic_shows_no_offsets_of_a_former_one_that_was_deleted_without_a_coordinator()
    {
        using var cluster = TestCluster.Combined(3, ("offsets.topic.num.partitions", "1"));
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync("t");
            int coordinator;
            using (var any = await cluster.ConnectAsync(1))
            {
                await any.FindCoordinatorAsync("g");
                coordinator = (await cluster.DescribeAsync(1, "__consumer_offsets")).LeaderId;
            }

            using (var connection = await cluster.ConnectAsync(coordinator))
            {
                await connection.FindCoordinatorAsync("g");
                await connection.CommitAsync("g", "t", (0, 1000));
            }

            var survivor = (coordinator % 3) + 1;
            using var other = await cluster.ConnectAsync(survivor);
            cluster.Kill(coordinator);
            await other.DeleteTopicAsync("t");
            await other.CreateTopicAsync("t");
            var next = await cluster.UntilLedByAnotherAsync(survivor, "__consumer_offsets", coordinator);
            using var successor = await cluster.ConnectAsync(next);
            await successor.FindCoordinatorAsync("g");
            Assert.Empty(await successor.CommittedAsync("g"));
        });
    }

    [Fact]
    public void A_topic_that_a_metadata_request_creates_is_in_the_response_of_every_broker()
    {
        using var cluster = TestCluster.Combined(3);
        for (var id = 1; id <= 3; id++)
        {
            cluster.Run(id, async connection =>
            {
                var answer = await connection.CallAsync(
                    new MetadataRequest { Topics = [new() { Name = $"auto{id}" }], AllowAutoTopicCreation = true },
                    version: 12
                );
                Assert.Equal(ErrorCode.None, answer.Topics[0].ErrorCode);
                Assert.NotEmpty(answer.Topics[0].Partitions);
            });
        }
    }
}
