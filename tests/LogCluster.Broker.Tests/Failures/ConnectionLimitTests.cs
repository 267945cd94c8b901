using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Failures;

/// <summary>Clients cannot hold the connections or the memory that other clients and other nodes need.</summary>
public sealed class ConnectionLimitTests
{
    [Fact]
    public void Idle_and_silent_clients_do_not_lock_out_a_follower()
    {
        using var cluster = TestCluster.Combined(3, ("max.connections", "5"));
        var leader = 0;
        cluster.Run(async () => leader = await cluster.CreateReplicatedAsync("t"));
        var follower = (leader % 3) + 1;
        cluster.Stop(follower);
        cluster.Run(async () =>
        {
            Assert.InRange(await CountServedAsync(() => cluster.ConnectAsync(leader)), 1, 5);
            for (var i = 0; i < 20; i++)
                await cluster.ConnectAsync(leader);
        });
        cluster.Start(follower);
        cluster.Run(() => cluster.UntilInSyncAsync(follower, "t", 3));
        Assert.DoesNotContain(cluster.Log, entry =>
            entry.EventId == EventIds.ConnectionRefused && !entry.Message.Contains("client:", StringComparison.Ordinal)
        );
    }

    [Fact]
    public void An_address_with_an_override_has_its_own_limit()
    {
        using var broker = new TestBroker(("max.connections.per.ip", "2"), ("max.connections.per.ip.overrides", "[::1]:1, client:7"));
        broker.Run(async () => Assert.Equal(7, await CountServedAsync(broker.ConnectAsync)));
    }

    [Fact]
    public void The_fetch_of_a_client_that_is_gone_ends()
    {
        using var broker = new TestBroker(("max.connections", "1"));
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            await connection.SendAsync(LongFetch(partitions: 1), version: 12);
            await broker.Delay(TimeSpan.FromSeconds(5));
        });
        broker.Run(async () =>
        {
            await broker.Delay(TimeSpan.FromSeconds(3));
            Assert.Equal(1, await CountServedAsync(broker.ConnectAsync));
        });
    }

    /// <summary>The budget is a sixteenth of the memory, here enough for about 2,000 partitions.</summary>
    [Theory]
    [InlineData(900, 1_000, 1_000)]
    [InlineData(1_500, 0, 100)]
    public void A_fetch_that_the_budget_has_no_room_for_neither_waits_long_nor_spins(int partitions, int firstMs, int nextMs)
    {
        using var broker = new TestBroker { Limits = new(MemoryBytes: 16 << 20, OpenFilesMax: 1_024) };
        broker.Stop();
        broker.Start();
        broker.Run(async holding =>
        {
            await holding.CreateTopicAsync("t");
            await holding.SendAsync(LongFetch(partitions: 1_500), version: 12);
            await broker.Delay(TimeSpan.FromSeconds(1));
            using var late = await broker.ConnectAsync();
            foreach (var expectedMs in new[] { firstMs, nextMs })
            {
                var sentAt = broker.ClientTime.GetTimestamp();
                await late.CallAsync(LongFetch(partitions), version: 12);
                Assert.InRange(broker.ClientTime.GetElapsedTime(sentAt).TotalMilliseconds, expectedMs - 20, expectedMs + 20);
            }
        });
    }

    [Fact]
    public void Large_joins_that_wait_count_in_the_budget_and_keep_no_small_one_out()
    {
        using var broker = new TestBroker(("group.initial.rebalance.delay.ms", "3000")) { Limits = new(16 << 20, OpenFilesMax: 1_024) };
        broker.Stop();
        broker.Start();
        broker.Run(async holding =>
        {
            await holding.FindCoordinatorAsync("g");
            var waiting = holding.CallAsync(LargeJoin("first"), version: 3);
            await broker.Delay(TimeSpan.FromSeconds(1));
            using var late = await broker.ConnectAsync();
            Assert.Equal(ErrorCode.CoordinatorLoadInProgress, (await late.CallAsync(LargeJoin("second"), version: 3)).ErrorCode);
            Assert.Equal(ErrorCode.None, (await late.CallAsync(GroupRequests.Join("small"), version: 3)).ErrorCode);
            Assert.Equal(ErrorCode.None, (await waiting).ErrorCode);
            Assert.Equal(ErrorCode.None, (await late.CallAsync(LargeJoin("second"), version: 3)).ErrorCode);
        });

        static JoinGroupRequest LargeJoin(string group)
        {
            var request = GroupRequests.Join(group);
            request.Protocols[0].Metadata = new byte[600_000];
            return request;
        }
    }

    [Fact]
    public void A_connection_has_few_fetches_that_wait_at_the_same_time()
    {
        const int Fetches = 30;
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t");
            var fetch = Fetch(12, "t", Uuid.Zero, 0);
            fetch.MaxWaitMs = 1_000;
            var sentAt = broker.ClientTime.GetTimestamp();
            for (var i = 0; i < Fetches; i++)
                await connection.SendAsync(fetch, version: 12);
            for (var i = 0; i < Fetches; i++)
                await connection.ReceiveAsync<FetchResponse>();
            Assert.InRange(broker.ClientTime.GetElapsedTime(sentAt).TotalSeconds, Fetches / 3, Fetches + 1);
        });
    }

    [Fact]
    public void Large_syncs_that_wait_count_in_the_budget()
    {
        using var broker = new TestBroker(("group.initial.rebalance.delay.ms", "3000")) { Limits = new(16 << 20, OpenFilesMax: 1_024) };
        broker.Stop();
        broker.Start();
        broker.Run(async first =>
        {
            await first.FindCoordinatorAsync("g");
            using var second = await broker.ConnectAsync();
            var members = await Task.WhenAll(first.JoinAsync(GroupRequests.Join("g")), second.JoinAsync(GroupRequests.Join("g")));
            var leader = members.Single(member => member.MemberId == member.Leader);
            var waiting = SyncAsync(first, members.Single(member => member != leader), 600_000);
            await broker.Delay(TimeSpan.FromSeconds(1));
            Assert.Equal(ErrorCode.RebalanceInProgress, await SyncAsync(second, leader, 600_000));
            Assert.Equal(ErrorCode.None, await SyncAsync(second, leader, 10));
            Assert.Equal(ErrorCode.None, await waiting);
            Assert.Equal(ErrorCode.None, await SyncAsync(second, leader, 600_000));
        });

        static async Task<ErrorCode> SyncAsync(TestConnection connection, JoinGroupResponse member, int bytes) =>
            (await connection.CallAsync(GroupRequests.Sync("g", member, 5, (member.MemberId, new string('a', bytes))), 5)).ErrorCode;
    }

    [Fact]
    public void The_largest_fetch_session_ends_when_all_have_too_many_partitions()
    {
        using var broker = new TestBroker { Limits = new(MemoryBytes: 16 << 20, OpenFilesMax: 1_024) };
        broker.Stop();
        broker.Start();
        broker.Run(async connection =>
        {
            var ids = new List<int>();
            foreach (var count in (int[])[10, 2_000, 100])
            {
                var topic = Topic(12, "unknown", Uuid.Zero, [.. Enumerable.Range(0, count).Select(partition => (partition, 0L))]);
                ids.Add((await connection.CallAsync(new FetchRequest { SessionEpoch = 0, Topics = [topic] }, version: 12)).SessionId);
            }

            var errors = new List<ErrorCode>();
            foreach (var id in ids)
                errors.Add((await connection.CallAsync(new FetchRequest { SessionId = id, SessionEpoch = 1 }, version: 12)).ErrorCode);
            Assert.Equal([ErrorCode.None, ErrorCode.FetchSessionIdNotFound, ErrorCode.None], errors);
        });
    }

    private static FetchRequest LongFetch(int partitions) =>
        new()
        {
            MaxWaitMs = int.MaxValue,
            MinBytes = 1,
            Topics = [Topic(12, "t", Uuid.Zero, [.. Enumerable.Repeat((0, 0L), partitions)])],
        };

    /// <summary>Leaves the connections open.</summary>
    private static async Task<int> CountServedAsync(Func<Task<TestConnection>> connect)
    {
        for (var served = 0; served < 100; served++)
        {
            var connection = await connect();
            await connection.SendAsync(new ApiVersionsRequest(), version: 0);
            if (await connection.ReceiveRawAsync() is null)
                return served;
        }

        return int.MaxValue;
    }
}
