using System.Buffers.Binary;
using System.Net.Sockets;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Failures;

[Trait("Category", "Timing")]
public sealed class SeparateBudgetsTests
{
    private const int AnnouncedBytes = 100_000_000;
    private const int SentBytes = 131_072;

    /// <summary>Enough of them that the node takes many seconds to get rid of all.</summary>
    private const int GreedyClients = 12;

    /// <summary>As in Kafka, 0 sets no limit for requests, so the default holds.</summary>
    [Fact]
    public void The_configuration_sets_the_budgets_of_clients()
    {
        var config = NodeConfig.Of(("queued.max.request.bytes", "0"), ("logcluster.queued.max.response.bytes", "2000000"));
        var budgets = new NodeBudgets(config, heapBytes: 400_000_000);
        Assert.Equal((100_000_000, 2_000_000), (budgets.ClientRequests.LimitBytes, budgets.ClientResponses.LimitBytes));
    }

    [Fact]
    public async Task Controllers_and_other_brokers_are_served_while_clients_use_up_their_memory()
    {
        await using var cluster = await ThreadedCluster.StartAsync(1, ("queued.max.request.bytes", "1000000"));
        using var follower = await cluster.ConnectAsync(1);
        using var broker = await cluster.ConnectAsync(1, ThreadedCluster.ControllerPort);
        await FetchAsync(follower);
        var greedy = new List<TcpClient>();
        for (var i = 0; i < GreedyClients; i++)
            greedy.Add(await BeginFrameAsync(cluster.HostOf(1)));
        var waiting = await UntilOneWaitsAsync(cluster);

        await FetchAsync(follower);
        var heartbeat = await broker.CallAsync(new BrokerHeartbeatRequest { BrokerId = 1 }, version: 1);
        using var leader = await cluster.ConnectAsync(1);
        using var coordinator = await cluster.ConnectAsync(1);
        // Only the first request of a connection passes without a budget.
        for (var i = 0; i < 2; i++)
        {
            await leader.CallAsync(new AddPartitionsToTxnRequest(), version: 4);
            await coordinator.CallAsync(new WriteTxnMarkersRequest(), version: 1);
        }

        Assert.Equal(ErrorCode.StaleBrokerEpoch, heartbeat.ErrorCode);
        Assert.False(waiting.IsCompleted);
        greedy.ForEach(client => client.Dispose());
        await waiting;
    }

    private static async Task FetchAsync(TestConnection follower)
    {
        var fetch = new FetchRequest
        {
            ReplicaState = new() { ReplicaId = 2 },
            MinBytes = 0,
        };
        Assert.Equal(ErrorCode.None, (await follower.CallAsync(fetch, FetchVersion)).ErrorCode);
    }

    private static async Task<TcpClient> BeginFrameAsync(string host)
    {
        var client = new TcpClient();
        await client.ConnectAsync(host, ThreadedCluster.BrokerPort);
        var bytes = new byte[sizeof(int) + SentBytes];
        BinaryPrimitives.WriteInt32BigEndian(bytes, AnnouncedBytes);
        await client.GetStream().WriteAsync(bytes);
        return client;
    }

    /// <summary>Calls the node until a call is not answered at once.</summary>
    private static async Task<Task> UntilOneWaitsAsync(ThreadedCluster cluster)
    {
        while (true)
        {
            var call = DescribeAsync(cluster);
            if (await Task.WhenAny(call, RealTime.PassAsync(TimeSpan.FromMilliseconds(500))) != call)
                return call;
            await call;
        }
    }

    private static async Task DescribeAsync(ThreadedCluster cluster)
    {
        using var client = await cluster.ConnectAsync(1);
        await client.CallAsync(new ApiVersionsRequest(), version: 0);
        // Too large for the memory that is spared for small requests.
        await client.CallAsync(new ListGroupsRequest { StatesFilter = [.. Enumerable.Repeat("Stable", 10_000)] }, version: 5);
    }
}
