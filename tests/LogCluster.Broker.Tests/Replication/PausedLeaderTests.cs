using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>
/// A broker that was paused for longer than its session still believes that it leads. It must learn what the controller decided before it
/// answers anybody.
/// </summary>
public sealed class PausedLeaderTests
{
    private const string Topic = "t";
    private const string Group = "g";
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(15);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_paused_leader_returns_no_stale_committed_offset(int seed)
    {
        using var cluster = TestCluster.Seeded(seed, 3, ("offsets.topic.num.partitions", "1"), ("offsets.topic.replication.factor", "3"));
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync(Topic, 1);
            var paused = await CoordinatorAsync(cluster, askedNode: 1);
            using var old = await cluster.ConnectAsync(paused);
            await old.FindCoordinatorAsync(Group);
            await old.CommitAsync(Group, Topic, (0, 476));

            cluster.Machine(paused).Pause(Pause);
            var request = old.CallAsync(new OffsetFetchRequest { Groups = [new() { GroupId = Group, Topics = null }] }, version: 9);
            var other = paused % 3 + 1;
            while (await CoordinatorAsync(cluster, other) == paused)
                await cluster.Delay(TimeSpan.FromMilliseconds(100));
            using (var connection = await cluster.ConnectAsync(await CoordinatorAsync(cluster, other)))
            {
                await connection.FindCoordinatorAsync(Group);
                await connection.CommitAsync(Group, Topic, (0, 26_644));
            }

            Assert.False(request.IsCompleted);
            Assert.Equal(ErrorCode.NotCoordinator, Assert.Single((await request).Groups).ErrorCode);
        });
    }

    /// <summary>The paused leader has missed a batch. By its own log the next one is out of order, which is fatal for a producer.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_paused_leader_gives_an_idempotent_producer_a_retriable_error(int seed)
    {
        using var cluster = TestCluster.Seeded(seed, 3);
        cluster.Run(async () =>
        {
            var paused = await cluster.CreateReplicatedAsync(Topic, 1);
            using var old = await cluster.ConnectAsync(paused);
            Assert.Equal(ErrorCode.None, (await old.ProduceAsync(Topic, Batch(sequence: 0))).ErrorCode);

            cluster.Machine(paused).Pause(Pause);
            var request = old.ProduceAsync(Topic, Batch(sequence: 2));
            var leader = await cluster.UntilLedByAnotherAsync(paused % 3 + 1, Topic, paused);
            await cluster.UntilLedByAnotherAsync(leader, Topic, paused);
            using var connection = await cluster.ConnectAsync(leader);
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(Topic, Batch(sequence: 1))).ErrorCode);

            Assert.False(request.IsCompleted);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await request).ErrorCode);
            var retried = await connection.ProduceAsync(Topic, Batch(sequence: 2));
            Assert.Equal((ErrorCode.None, 2), (retried.ErrorCode, retried.BaseOffset));
        });

        static byte[] Batch(int sequence) => Batches.Idempotent(producerId: 7, epoch: 0, sequence, "v");
    }

    [Fact]
    public void A_broker_without_a_controller_keeps_serving()
    {
        using var cluster = new TestCluster(["controller", "broker"]);
        cluster.Run(async () =>
        {
            using var connection = await cluster.ConnectAsync(2);
            await connection.CallAsync(
                new CreateTopicsRequest
                {
                    Topics =
                    [
                        new()
                        {
                            Name = Topic,
                            NumPartitions = 1,
                            ReplicationFactor = 1,
                        },
                    ],
                    TimeoutMs = 10_000,
                },
                version: 7
            );
            cluster.Kill(1);
            await cluster.Delay(TimeSpan.FromSeconds(30));
            for (var i = 0; i < 20; i++)
            {
                var started = cluster.ClientTime.GetTimestamp();
                Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(Topic, Batches.Of("a"))).ErrorCode);
                Assert.True(cluster.ClientTime.GetElapsedTime(started) < TimeSpan.FromSeconds(1));
                await cluster.Delay(TimeSpan.FromMilliseconds(700));
            }
        });
    }

    private static async Task<int> CoordinatorAsync(TestCluster cluster, int askedNode)
    {
        using var connection = await cluster.ConnectAsync(askedNode);
        while (true)
        {
            var found = (await connection.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = [Group] }, version: 6)).Coordinators[0];
            if (found.ErrorCode == ErrorCode.None)
                return found.NodeId;
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
        }
    }
}
