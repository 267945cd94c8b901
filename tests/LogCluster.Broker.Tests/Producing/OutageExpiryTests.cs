using LogCluster.Broker.Tests.Support;
using LogCluster.Core;

namespace LogCluster.Broker.Tests.Producing;

/// <summary>Exchanges and queues resend a batch after an outage of any length, so its producer must not expire meanwhile.</summary>
[Trait("Category", "Slow")]
public sealed class OutageExpiryTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_retry_after_a_long_outage_is_still_a_duplicate(int victimCount)
    {
        using var cluster = TestCluster.Combined(3, ("producer.id.expiration.ms", "120000"), ("log.initial.task.delay.ms", "0"));
        cluster.Run(1, async connection =>
        {
            await cluster.CreateReplicatedAsync("source");
            var creation = Requests.CreateTopic("target", -1);
            (creation.Topics[0].ReplicationFactor, creation.Topics[0].Assignments) = (-1, [new() { BrokerIds = [1] }]);
            await connection.CallAsync(creation, Requests.CreateTopicsVersion);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            Assert.Equal(0, await SendAsync(connection));
        });
        int[] victims = [.. Enumerable.Range(2, victimCount)];
        Array.ForEach(victims, cluster.Kill);
        cluster.World.RunFor(TimeSpan.FromMinutes(4));
        Array.ForEach(victims, cluster.Start);
        cluster.World.RunFor(TimeSpan.FromSeconds(30));
        cluster.Run(1, async connection => Assert.Equal(0, await SendAsync(connection)));

        cluster.World.RunFor(TimeSpan.FromMinutes(12));
        cluster.Run(1, async connection => Assert.Equal(1, await SendAsync(connection)));
    }

    private static async Task<long> SendAsync(TestConnection connection)
    {
        var response = await connection.ProduceAsync("target", Batches.Idempotent(producerId: 7, epoch: 0, sequence: 0, "letter"));
        Assert.Equal(ErrorCode.None, response.ErrorCode);
        return response.BaseOffset;
    }
}
