using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>
/// A request that waits does not delay a stop. A supervisor would lose its patience, and kill the node before it has closed its logs.
/// </summary>
public sealed class PromptStopTests
{
    /// <summary>Without a quorum, a broker first waits 3 s for a controller that could move its partitions.</summary>
    private static readonly TimeSpan StopMax = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(1);

    [Fact]
    public void Producers_that_wait_for_an_id_do_not_delay_a_stop()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            await LoseQuorumAndProducerIdsAsync(cluster);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            for (var producer = 0; producer < 3; producer++)
                await (await cluster.ConnectAsync(1)).SendAsync(
                    new InitProducerIdRequest { TransactionalId = null },
                    TransactionRequests.InitVersion
                );
            await AssertStopsAsync(cluster, 1);
        });
    }

    [Fact]
    public void Producers_that_wait_for_an_id_share_one_timeout()
    {
        using var cluster = TestCluster.Combined(3, ("controller.socket.timeout.ms", "10000"));
        cluster.Run(async () =>
        {
            await LoseQuorumAndProducerIdsAsync(cluster);
            await cluster.Delay(TimeSpan.FromSeconds(10));
            var started = cluster.ClientTime.GetTimestamp();
            var responses = new List<Task<InitProducerIdResponse>>();
            for (var producer = 0; producer < 3; producer++)
                responses.Add(
                    (await cluster.ConnectAsync(1)).CallAsync(
                        new InitProducerIdRequest { TransactionalId = null },
                        TransactionRequests.InitVersion
                    )
                );
            foreach (var response in responses)
                Assert.Equal(ErrorCode.CoordinatorLoadInProgress, (await response).ErrorCode);
            // They may join a prefetch that is already waiting.
            Assert.InRange(cluster.ClientTime.GetElapsedTime(started).TotalSeconds, 0, 15);
        });
    }

    [Fact]
    public void A_pending_rebalance_does_not_delay_a_stop()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async first =>
        {
            await first.JoinAloneAsync("g");
            using var second = await cluster.ConnectAsync(1);
            // This version needs no second request with a member id.
            await second.SendAsync(GroupRequests.Join("g"), version: 3);
            await AssertStopsAsync(cluster, 1);
        });
    }

    [Fact]
    public void A_new_voter_that_never_catches_up_does_not_delay_a_stop()
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(1, async connection =>
        {
            var upgrade = new UpdateFeaturesRequest { FeatureUpdates = [new() { Feature = "kraft.version", MaxVersionLevel = 1 }] };
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(upgrade, version: 2)).ErrorCode);
            var request = new AddRaftVoterRequest
            {
                ClusterId = null,
                TimeoutMs = 60_000,
                VoterId = 7,
                VoterDirectoryId = Uuid.Random(new Random(1)),
                Listeners =
                [
                    new()
                    {
                        Name = "CONTROLLER",
                        Host = "nowhere",
                        Port = 9093,
                    },
                ],
            };
            var response = connection.CallAsync(request, version: 0);
            await cluster.Delay(Moment);
            Assert.False(response.IsCompleted);
            await AssertStopsAsync(cluster, 1);
        });
    }

    private static async Task AssertStopsAsync(TestCluster cluster, int id)
    {
        await cluster.Delay(Moment);
        var stop = cluster.End(id);
        await cluster.Delay(StopMax);
        Assert.True(stop.IsCompletedSuccessfully, $"The node has not stopped after {StopMax.TotalSeconds} s.");
        Assert.Empty(cluster.Failures);
    }

    private static async Task LoseQuorumAndProducerIdsAsync(TestCluster cluster)
    {
        await cluster.Delay(Moment / 2);
        cluster.Kill(2);
        cluster.Kill(3);
        var request = new InitProducerIdRequest { TransactionalId = null };
        using var connection = await cluster.ConnectAsync(1);
        for (var i = 0; i < ProducerIdBlock.Size; i++)
            Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, TransactionRequests.InitVersion)).ErrorCode);
    }
}
