using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Gateways;

/// <summary>Clients that do not read, on real sockets: the simulated ones never fill up.</summary>
[Trait("Category", "Timing")]
public sealed class GatewayMemoryTests
{
    private const int BatchBytes = 900_000;
    private const int FetchesToFillASocket = 30;

    [Fact]
    public async Task No_response_waits_for_the_memory_of_clients_that_do_not_read()
    {
        await using var cluster = await ThreadedCluster.StartAsync(
            2,
            [.. ClusterNodes.WithGateway, ("logcluster.queued.max.response.bytes", "24000000")]
        );
        using var reader = await cluster.ConnectAsync(1, ThreadedCluster.GatewayPort);
        await WriteToNode2Async(reader);
        var fetch = Requests.Fetch(12, "t", Uuid.Zero, offset: 0);
        for (var read = 0; read < FetchesToFillASocket; )
            read += await ReadAsync();

        var idlers = await Task.WhenAll(Enumerable.Range(0, 40).Select(_ => cluster.ConnectAsync(1, ThreadedCluster.GatewayPort)));
        foreach (var idler in idlers)
        {
            for (var i = 0; i < FetchesToFillASocket; i++)
                await idler.SendAsync(fetch, 12);
        }

        // The memory fills up, and is free again when the node has closed those connections.
        var budget = cluster.Node(1).Budgets!.ClientResponses;
        await ReadUntilAsync(() => budget.UsedBytes > budget.LimitBytes / 3 * 2).WaitAsync(Wait.DefaultTimeout);
        await ReadUntilAsync(() => budget.UsedBytes < budget.LimitBytes / 3 * 2).WaitAsync(Wait.DefaultTimeout);
        Assert.Equal(0, budget.ShortageCount);
        Array.ForEach(idlers, idler => idler.Dispose());

        async Task<int> ReadAsync() => (await reader.CallAsync(fetch, 12)).Only().Records.Length / BatchBytes;

        async Task ReadUntilAsync(Func<bool> isOver)
        {
            do
            {
                await ReadAsync();
                await RealTime.PassAsync(TimeSpan.FromMilliseconds(50));
            } while (!isOver());
        }
    }

    private static async Task WriteToNode2Async(TestConnection client)
    {
        var request = Requests.CreateTopic("t", partitions: -1);
        (request.Topics[0].ReplicationFactor, request.Topics[0].Assignments) = (-1, [new() { BrokerIds = [2] }]);
        Assert.Equal(ErrorCode.None, (await client.CallAsync(request, 7)).Topics[0].ErrorCode);
        while ((await client.ProduceAsync("t", Batches.OfSize(BatchBytes))).ErrorCode.IsRetriable())
            await RealTime.PassAsync(TimeSpan.FromMilliseconds(50));
    }
}
