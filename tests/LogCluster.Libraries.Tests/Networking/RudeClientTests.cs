using System.Buffers.Binary;
using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking.Tcp;

namespace LogCluster.Networking.Tests;

/// <summary>A misbehaving client affects no other client.</summary>
[Trait("Category", "Slow")]
public sealed class RudeClientTests
{
    private const int LargeFrameBytes = 100 * 1024 * 1024;

    /// <summary>A smaller first frame would pass without a budget.</summary>
    private const int PoliteFrameBytes = 20_000;

    /// <summary>Less than the time after which the server closes any connection that stalls.</summary>
    private static readonly TimeSpan ReactionTimeMax = TimeSpan.FromSeconds(20);

    private static async Task BeginFrameAsync(Socket socket, int size, int sentBytes = 0)
    {
        var bytes = new byte[4 + sentBytes];
        BinaryPrimitives.WriteInt32BigEndian(bytes, size);
        await socket.SendAsync(bytes);
    }

    private static async Task AssertServesAsync(TestServer server)
    {
        using var polite = await server.ConnectAsync();
        await polite.SendAsync(TestServer.FrameOf(new byte[PoliteFrameBytes]));
        using var answer = await polite.ReceiveAsync().AsTask().WaitAsync(ReactionTimeMax);
        Assert.Equal(PoliteFrameBytes, answer!.Length);
    }

    [Fact]
    public async Task A_reset_before_the_file_part_of_a_response_closes_only_that_connection()
    {
        await using var server = new TestServer();
        using var socket = await server.ConnectSocketAsync();
        using var region = new FileRegion(new byte[200_000])
        {
            Lending = () =>
            {
                socket.Close(timeout: 0);
                Assert.True(SpinWait.SpinUntil(() => server.LastConnection!.IsAbandoned, ReactionTimeMax));
            },
        };
        var isFirst = true;
        server.Handler = bytes =>
        {
            var frame = TestServer.FrameOf(bytes);
            if (isFirst)
                frame.WriteNullableRecords(new RecordData(region));
            isFirst = false;
            return Task.FromResult<WireWriter?>(frame);
        };
        await BeginFrameAsync(socket, size: 10, sentBytes: 10);
        // The count is also 0 before the server accepts the connection.
        await Wait.UntilAsync(() => region.TimesLent > 0 && server.ConnectionCount == 0, timeout: ReactionTimeMax);
        Assert.Equal(1, region.TimesLent);
        Assert.Empty(server.Failures);
        await AssertServesAsync(server);
    }

    [Fact]
    public async Task Announcing_a_large_frame_uses_almost_no_memory()
    {
        var limits = new ConnectionLimits { RequestBudget = new MemoryBudget("test", 2 * LargeFrameBytes) };
        await using var server = new TestServer(limits);
        var sockets = new List<Socket>();
        for (var i = 0; i < 8; i++)
        {
            sockets.Add(await server.ConnectSocketAsync());
            await BeginFrameAsync(sockets[^1], LargeFrameBytes);
        }

        await Wait.UntilAsync(() => limits.RequestBudget.UsedBytes > 0, timeout: ReactionTimeMax);
        await AssertServesAsync(server);
        Assert.True(limits.RequestBudget.UsedBytes < 2 * 1024 * 1024);
        sockets.ForEach(socket => socket.Dispose());
        await Wait.UntilAsync(() => limits.RequestBudget.UsedBytes == 0, timeout: ReactionTimeMax);
    }

    [Fact]
    public async Task Exhausted_memory_closes_the_connection_that_was_stuck_the_longest()
    {
        var limits = new ConnectionLimits
        {
            RequestBudget = new MemoryBudget("test", 1_000_000),
            StallMaxWhenShort = TimeSpan.FromMilliseconds(500),
        };
        await using var server = new TestServer(limits);
        using var first = await server.ConnectSocketAsync();
        await BeginFrameAsync(first, LargeFrameBytes, sentBytes: 131_072);
        await Wait.UntilAsync(() => limits.RequestBudget.UsedBytes > 1_000_000, timeout: ReactionTimeMax);
        using var polite = await server.ConnectAsync();
        await polite.SendAsync(TestServer.FrameOf(new byte[PoliteFrameBytes]));
        using var answer = await polite.ReceiveAsync().AsTask().WaitAsync(ReactionTimeMax);
        Assert.Equal(PoliteFrameBytes, answer!.Length);
        Assert.Contains("stuck the longest", Assert.Single(server.LogLines), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Exhausted_memory_closes_a_connection_whose_large_request_trickles()
    {
        var limits = new ConnectionLimits
        {
            RequestBudget = new MemoryBudget("test", 1_000_000),
            StallMaxWhenShort = TimeSpan.FromSeconds(1.5),
        };
        await using var server = new TestServer(limits);
        using var slow = await server.ConnectSocketAsync();
        await BeginFrameAsync(slow, LargeFrameBytes, sentBytes: 131_072);
        await Wait.UntilAsync(() => limits.RequestBudget.UsedBytes > 1_000_000, timeout: ReactionTimeMax);
        var served = AssertServesAsync(server);
        while (!served.IsCompleted)
        {
            slow.Send(new byte[5_000], SocketFlags.None, out _);
            await RealTime.PassAsync(250);
        }

        await served;
    }

    [Fact]
    public async Task A_small_request_does_not_queue_behind_large_ones()
    {
        var budget = new MemoryBudget("test", 1_000_000) { Spare = new MemoryBudget("spare", 100_000) };
        await using var server = new TestServer(new ConnectionLimits { RequestBudget = budget });
        using var large = await server.ConnectSocketAsync();
        await BeginFrameAsync(large, LargeFrameBytes, sentBytes: 131_072);
        await Wait.UntilAsync(() => budget.UsedBytes > 1_000_000, timeout: ReactionTimeMax);
        await AssertServesAsync(server);
        Assert.Empty(server.LogLines);
        Assert.Equal(0, budget.Spare.UsedBytes);
    }

    /// <summary>At its limit of running requests the server does not read, so it does not come to the end of the stream.</summary>
    [Fact]
    public async Task A_client_that_is_gone_keeps_no_place_while_its_requests_wait()
    {
        var waiting = new TaskCompletionSource<WireWriter?>();
        await using var server = new TestServer(
            new ConnectionLimits
            {
                ConnectionsMax = 1,
                InFlightMax = 1,
                IdleMax = TimeSpan.FromSeconds(1),
            }
        );
        server.Handler = _ => waiting.Task;
        try
        {
            using (var gone = await server.ConnectSocketAsync())
            {
                await BeginFrameAsync(gone, size: 10, sentBytes: 10);
                await Wait.UntilAsync(() => server.StartedCount == 1, timeout: ReactionTimeMax);
            }

            await Wait.UntilAsync(
                () =>
                {
                    using var next = new TcpClient(server.Address.Host, server.Address.Port);
                    next.Client.Send(new byte[Frame.SizeFieldBytes], SocketFlags.None, out _);
                    return server.StartedCount > 1;
                },
                timeout: ReactionTimeMax
            );
        }
        finally
        {
            waiting.SetResult(null);
        }
    }

    [Fact]
    public async Task Exhausted_memory_closes_clients_that_do_not_read_their_responses()
    {
        const int responseBytes = 8 * 1024 * 1024;
        var limits = new ConnectionLimits
        {
            ResponseBudget = new MemoryBudget("test", 3 * responseBytes),
            StallMaxWhenShort = TimeSpan.FromMilliseconds(500),
        };
        await using var server = new TestServer(limits);
        server.Handler = bytes =>
            Task.FromResult<WireWriter?>(TestServer.FrameOf(new byte[bytes.Length == PoliteFrameBytes ? PoliteFrameBytes : responseBytes]));
        var sockets = new List<Socket>();
        for (var i = 0; i < 10; i++)
        {
            sockets.Add(await server.ConnectSocketAsync(receiveBufferBytes: 4_096));
            await BeginFrameAsync(sockets[^1], size: 10, sentBytes: 10);
        }

        await Wait.UntilAsync(() => limits.ResponseBudget.AwaitedBytes > 0, timeout: ReactionTimeMax);
        await AssertServesAsync(server);
        sockets.ForEach(socket => socket.Dispose());
        await Wait.UntilAsync(() => limits.ResponseBudget.UsedBytes == 0, timeout: ReactionTimeMax);
        Assert.Empty(server.Failures);
    }

    [Fact]
    public async Task A_request_that_stops_arriving_closes_its_connection()
    {
        await using var server = new TestServer(new ConnectionLimits { RequestStallMax = TimeSpan.FromSeconds(1) });
        using var socket = await server.ConnectSocketAsync();
        await BeginFrameAsync(socket, size: 1_000, sentBytes: 500);
        await Wait.UntilAsync(
            () => server.StartedCount == 0 && server.LogLines.Any() && server.ConnectionCount == 0,
            timeout: ReactionTimeMax
        );
        Assert.Contains("stopped arriving", Assert.Single(server.LogLines), StringComparison.Ordinal);
    }

    /// <summary>The clients need ten times the available memory, and each holds some while it waits for more.</summary>
    [Fact]
    public async Task Slow_clients_that_make_progress_all_complete_when_memory_is_exhausted()
    {
        const int clients = 20;
        const int frameBytes = 4_000_000;
        var limits = new ConnectionLimits
        {
            RequestBudget = new MemoryBudget("test", 2 * frameBytes),
            StallMaxWhenShort = TimeSpan.FromSeconds(1),
        };
        await using var server = new TestServer(limits);
        server.Handler = bytes => Task.FromResult<WireWriter?>(TestServer.FrameOf(bytes.AsSpan(0, 1)));
        await Task.WhenAll(
            Enumerable
                .Range(0, clients)
                .Select(async _ =>
                {
                    using var socket = await server.ConnectSocketAsync();
                    await BeginFrameAsync(socket, frameBytes);
                    for (var sent = 0; sent < frameBytes; sent += frameBytes / 10)
                    {
                        await socket.SendAsync(new byte[frameBytes / 10]);
                        await RealTime.PassAsync(100);
                    }

                    Assert.Equal(5, await ReceiveAsync(socket, 5));
                })
        );
        Assert.Empty(server.LogLines);
        Assert.Equal(0, limits.RequestBudget.UsedBytes);
    }

    private static async Task<int> ReceiveAsync(Socket socket, int bytes)
    {
        var buffer = new byte[bytes];
        var received = 0;
        while (
            received < bytes
            && await socket.ReceiveAsync(buffer.AsMemory(received)).AsTask().WaitAsync(TimeSpan.FromSeconds(60)) is var count and > 0
        )
            received += count;
        return received;
    }

    [Fact]
    public async Task A_growing_frame_above_the_whole_budget_is_received_alone()
    {
        var budget = new MemoryBudget("test", 1_000);
        var network = new TcpNetwork(new TcpNetworkOptions()).WithReceiveBudget(budget);
        using var listener = network.Listen(new PeerAddress("127.0.0.1", 0));
        using var sender = await new TcpNetwork(new()).ConnectAsync(listener.Address, CancellationToken.None);
        using var receiver = await listener.AcceptAsync();
        var sent = new byte[3_000_000];
        new Random(1).NextBytes(sent);
        var sending = sender.SendAsync(TestServer.FrameOf(sent)).AsTask();
        using (var received = await receiver!.ReceiveAsync().AsTask().WaitAsync(ReactionTimeMax))
            Assert.Equal(sent, received!.Span.ToArray());
        await sending;
        Assert.Equal(0, budget.UsedBytes);
    }
}
