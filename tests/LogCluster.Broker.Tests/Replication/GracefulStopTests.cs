using LogCluster.Broker.Tests.Support;
using LogCluster.Core;

namespace LogCluster.Broker.Tests.Replication;

/// <summary>
/// A clean stop of a leader, seen by a producer with acks=all, in virtual time. The producer loses no record and sees no error except a
/// change of leader. The next leader accepts records soon, although the fetchers of the other brokers are in a long poll at that moment.
/// </summary>
public sealed class GracefulStopTests
{
    private const string Topic = "t";
    private const int Partitions = 12;
    private static readonly TimeSpan UnavailableMax = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(2);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_partition_accepts_records_again_within_200_ms(int stopped)
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync(Topic, Partitions);
            var partition = 0;
            while ((await cluster.DescribeAsync(1, Topic, partition)).LeaderId != stopped)
                partition++;
            await cluster.Delay(TimeSpan.FromSeconds(3));
            var stop = cluster.Machine(stopped).Run(cluster.Node(stopped).StopAsync);
            var longest = await ProduceUntilAsync(cluster, partition, stopped, stop);
            Assert.True(longest < UnavailableMax, $"Nothing was acknowledged for {longest.TotalMilliseconds} ms.");
        });
    }

    /// <summary>Clients would take NOT_LEADER_OR_FOLLOWER for a promise that the batch was not written.</summary>
    [Fact]
    public void A_batch_that_the_next_leader_may_have_is_not_refused()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync(Topic, 1);
            var leader = (await cluster.DescribeAsync(1, Topic)).LeaderId;
            await cluster.Delay(TimeSpan.FromSeconds(3));
            using var connection = await cluster.ConnectAsync(leader);
            cluster.Kill((leader % 3) + 1);
            var produced = connection.ProduceAsync(Topic, Batches.Of("a"));
            // The batch has to arrive before the leadership moves.
            await cluster.Delay(TimeSpan.FromMilliseconds(60));
            var stop = cluster.End(leader);
            Assert.Equal(ErrorCode.NotEnoughReplicasAfterAppend, (await produced).ErrorCode);
            await stop;
        });
    }

    /// <summary>After a sequence error librdkafka would write the first batch again, under another epoch.</summary>
    [Fact]
    public void A_batch_gets_no_sequence_error_while_an_earlier_one_is_about_to_come_again()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync(Topic, 1);
            var partition = await cluster.DescribeAsync(1, Topic);
            var (leader, next) = (partition.LeaderId, partition.ReplicaNodes[1]);
            using (var first = await cluster.ConnectAsync(leader))
                Assert.Equal(ErrorCode.None, (await first.ProduceAsync(Topic, Batches.Idempotent(7, 0, 0, "a"))).ErrorCode);
            using var connection = await cluster.ConnectAsync(next);
            async Task<ErrorCode> ProduceAsync(int sequence) =>
                (await connection.ProduceAsync(Topic, Batches.Idempotent(7, 0, sequence, "a"))).ErrorCode;

            Assert.Equal(ErrorCode.NotLeaderOrFollower, await ProduceAsync(0));
            var stop = cluster.End(leader);
            while ((await cluster.DescribeAsync(next, Topic)).LeaderId != next)
                await cluster.Delay(TimeSpan.FromMilliseconds(10));
            await cluster.Delay(TimeSpan.FromMilliseconds(100));
            Assert.Equal(ErrorCode.NotEnoughReplicas, await ProduceAsync(2));
            Assert.Equal(ErrorCode.None, await ProduceAsync(0));

            // A gap that stays is reported.
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(ErrorCode.OutOfOrderSequenceNumber, await ProduceAsync(2));
            await stop;
        });
    }

    /// <summary>
    /// One record after the other until the node has stopped and another leads; returns the longest time without an acknowledgement.
    /// </summary>
    private static async Task<TimeSpan> ProduceUntilAsync(TestCluster cluster, int partition, int leader, Task stop)
    {
        var time = cluster.ClientTime;
        var (former, longest, last) = (leader, TimeSpan.Zero, time.GetTimestamp());
        var connection = await cluster.ConnectAsync(leader);
        while (!stop.IsCompleted || leader == former)
        {
            var answer = await connection.ProduceAsync(Topic, Batches.Of("a"), partition: partition);
            if (answer.ErrorCode == ErrorCode.None)
            {
                longest = time.GetElapsedTime(last) is var gap && gap > longest ? gap : longest;
                last = time.GetTimestamp();
                await cluster.Delay(Pace);
                continue;
            }

            Assert.True(answer.ErrorCode is ErrorCode.NotLeaderOrFollower or ErrorCode.NotEnoughReplicasAfterAppend, $"{answer.ErrorCode}");
            connection.Dispose();
            leader = (await cluster.DescribeAsync(former == 1 ? 2 : 1, Topic, partition)).LeaderId;
            connection = await cluster.ConnectAsync(leader);
        }

        connection.Dispose();
        return longest;
    }
}
