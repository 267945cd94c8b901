using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Fetching;

/// <summary>A consumer that sends LastFetchedEpoch learns where its records diverge from the log (KIP-595).</summary>
public sealed class ConsumerDivergenceTests
{
    [Fact]
    public void Only_the_leader_reports_a_divergence()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            var former = await cluster.CreateReplicatedAsync("t");
            using (var first = await cluster.ConnectAsync(former))
                await first.ProduceAsync("t", Batches.Of("a"));
            cluster.Kill(former);
            var next = await cluster.UntilLedByAnotherAsync((former % 3) + 1, "t", former);
            await cluster.Delay(TimeSpan.FromSeconds(5));
            using var leader = await cluster.ConnectAsync(next);
            using var follower = await cluster.ConnectAsync(6 - former - next);
            await leader.ProduceAsync("t", Batches.Of("b", "c"));

            Assert.Equal(["b", "c"], Batches.ValuesOf((await FetchAsync(leader, offset: 1, lastEpoch: 0)).Records));
            for (var offset = 2; offset <= 4; offset++)
            {
                var diverged = await FetchAsync(leader, offset, lastEpoch: 0);
                Assert.Equal((ErrorCode.None, 0), (diverged.ErrorCode, diverged.Records.Length));
                Assert.True(diverged.DivergingEpoch is { Epoch: 0, EndOffset: 1 });
            }

            Assert.Equal(ErrorCode.OffsetOutOfRange, (await FetchAsync(leader, offset: 2, lastEpoch: 9)).ErrorCode);
            Assert.Equal(ErrorCode.NotLeaderOrFollower, (await FetchAsync(follower, offset: 2, lastEpoch: 0)).ErrorCode);
        });
    }

    private static async Task<FetchResponse.PartitionData> FetchAsync(TestConnection connection, long offset, int lastEpoch)
    {
        var request = Requests.Fetch(12, "t", Uuid.Zero, offset);
        request.Topics[0].Partitions[0].LastFetchedEpoch = lastEpoch;
        return (await connection.CallAsync(request, 12)).Only();
    }
}
