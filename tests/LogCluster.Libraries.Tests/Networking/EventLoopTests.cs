using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking.Tcp;

namespace LogCluster.Networking.Tests;

/// <summary>These tests run alone, because they hold up the loop that all others share.</summary>
[CollectionDefinition(nameof(EventLoopTests), DisableParallelization = true)]
[Collection(nameof(EventLoopTests))]
[Trait("Category", "Timing")]
public sealed class EventLoopTests
{
    private readonly TcpNetwork _network = new(new TcpNetworkOptions());

    private static async Task EchoAsync(IFrameChannel channel, byte value)
    {
        await channel.SendAsync(TestServer.FrameOf([value]));
        using var echo = await channel.ReceiveAsync().AsTask().WaitAsync(Wait.DefaultTimeout);
        Assert.Equal([value], echo!.Span.ToArray());
    }

    [Fact]
    public async Task Connections_are_served_while_more_calls_block_than_there_are_processors()
    {
        using var disk = new ManualResetEventSlim();
        Task[] blocked =
        [
            .. Enumerable
                .Range(0, Environment.ProcessorCount + 20)
                .Select(_ => _network.RunOnLoopAsync(() => Task.FromResult(disk.Wait(2 * Wait.DefaultTimeout)))),
        ];
        await using var server = new TestServer();
        using var channel = await server.ConnectAsync();
        await EchoAsync(channel, 1);
        Assert.DoesNotContain(blocked, call => call.IsCompleted);
        disk.Set();
        await Task.WhenAll(blocked);
    }

    [Fact]
    public Task Work_that_a_thread_queued_before_it_blocked_runs_on_another_one() =>
        _network.RunOnLoopAsync(() =>
        {
            // By the second time another thread waits for the sockets.
            for (var i = 0; i < 3; i++)
            {
                var queued = _network.RunOnLoopAsync(() => Task.CompletedTask);
                Assert.True(SpinWait.SpinUntil(() => queued.IsCompleted, Wait.DefaultTimeout));
            }

            return Task.CompletedTask;
        });

    [Fact]
    public Task A_low_priority_waiter_does_not_wait_for_a_full_round_of_long_callbacks() =>
        _network.RunOnLoopAsync(async () =>
        {
            var waiter = _network.GiveWayAsync();
            for (var turn = 0; !waiter.IsCompleted; turn++)
            {
                Assert.True(turn < 100);
                Thread.SpinWait(100_000);
                await Task.Yield();
            }
        });

    [Fact]
    public async Task Work_that_never_ends_does_not_keep_the_loop_from_its_sockets()
    {
        using var stop = new CancellationTokenSource(2 * Wait.DefaultTimeout);
        var busy = Task.WhenAll(
            Enumerable
                .Range(0, 1_000)
                .Select(_ =>
                    _network.RunOnLoopAsync(async () =>
                    {
                        while (!stop.IsCancellationRequested)
                            await Task.Yield();
                    })
                )
        );
        await using var server = new TestServer();
        using var channel = await server.ConnectAsync();
        await EchoAsync(channel, 1);
        Assert.False(busy.IsCompleted);
        await stop.CancelAsync();
        await busy;
    }

    [Fact]
    public async Task Work_that_computes_gets_hardly_more_threads_than_there_are_processors()
    {
        // Threads of the last test retire.
        await RealTime.PassAsync(500);
        var running = 0;
        var together = new int[Environment.ProcessorCount + 48];
        await Task.WhenAll(
            Enumerable
                .Range(0, together.Length)
                .Select(i =>
                    _network.RunOnLoopAsync(() =>
                    {
                        together[i] = Interlocked.Increment(ref running);
                        for (var endMs = Environment.TickCount64 + 80; Environment.TickCount64 < endMs; )
                            Thread.SpinWait(100);
                        return Task.FromResult(Interlocked.Decrement(ref running));
                    })
                )
        );
        Assert.InRange(together.Max(), 1, Environment.ProcessorCount + 6);
    }

    [Fact]
    public async Task Connections_with_slow_requests_let_others_go_first()
    {
        const int Clients = 30;
        var (slowCount, slowCountWhenServed) = (0, 0);
        await using var server = new TestServer();
        server.Handler = bytes =>
        {
            if (bytes[0] == 1)
                Volatile.Write(ref slowCountWhenServed, Volatile.Read(ref slowCount));
            for (var endMs = Environment.TickCount64 + 40; bytes[0] == 0 && Environment.TickCount64 < endMs; )
                Thread.SpinWait(100);
            Interlocked.Add(ref slowCount, bytes[0] == 0 ? 1 : 0);
            return Task.FromResult<WireWriter?>(TestServer.FrameOf(bytes));
        };
        using var other = await server.ConnectSocketAsync();
        var slow = await Task.WhenAll(Enumerable.Range(0, Clients).Select(_ => server.ConnectSocketAsync()));
        foreach (var client in slow)
            await client.SendAsync(Enumerable.Repeat<byte[]>([0, 0, 0, 1, 0], 20).SelectMany(frame => frame).ToArray());
        await Wait.UntilAsync(() => Volatile.Read(ref slowCount) >= 2 * Clients);

        await other.SendAsync(new byte[] { 0, 0, 0, 1, 1 });
        var slowCountWhenSent = Volatile.Read(ref slowCount);
        await other.ReceiveAsync(new byte[5]).WaitAsync(Wait.DefaultTimeout);
        // In the order of their arrival, each slow client would have had a turn.
        Assert.InRange(Volatile.Read(ref slowCountWhenServed), 1, slowCountWhenSent + Environment.ProcessorCount + (Clients / 2));
        Array.ForEach(slow, client => client.Dispose());
    }

    [Fact]
    public async Task Controllers_are_served_while_the_loop_of_clients_is_far_behind()
    {
        using var stop = new CancellationTokenSource(2 * Wait.DefaultTimeout);
        var started = 0;
        // More than the loop ever gets threads for.
        var busy = Task.WhenAll(
            Enumerable
                .Range(0, Environment.ProcessorCount + 100)
                .Select(_ =>
                    _network.RunOnLoopAsync(() =>
                    {
                        Interlocked.Increment(ref started);
                        return Task.FromResult(stop.Token.WaitHandle.WaitOne());
                    })
                )
        );
        var network = _network.ForControllers();
        using var listener = network.Listen(new PeerAddress("127.0.0.1", 0));
        await Wait.UntilAsync(() => Volatile.Read(ref started) >= Environment.ProcessorCount + 64);
        using var client = await network.ConnectAsync(listener.Address, stop.Token);
        using var controller = (await listener.AcceptAsync())!;
        var receiving = network.RunOnLoopAsync(async () => (await controller.ReceiveAsync())!.Dispose());
        await client.SendAsync(TestServer.FrameOf([1]));
        await receiving.WaitAsync(Wait.DefaultTimeout);
        await stop.CancelAsync();
        await busy;
    }

    [Fact]
    public Task A_failure_reaches_the_caller_and_not_the_loop() =>
        Assert.ThrowsAsync<InvalidOperationException>(() => _network.RunOnLoopAsync(() => throw new InvalidOperationException()));

    [Fact]
    public async Task No_wake_up_is_lost_between_many_connections_and_other_threads()
    {
        await using var server = new TestServer { Handler = bytes => Task.Run<WireWriter?>(() => TestServer.FrameOf(bytes)) };
        await Task.WhenAll(
            Enumerable
                .Range(0, 16)
                .Select(_ =>
                    Task.Run(async () =>
                    {
                        using var channel = await server.ConnectAsync();
                        for (var i = 0; i < 500; i++)
                            await EchoAsync(channel, (byte)i);
                    })
                )
        );
    }

    [Fact]
    public async Task Frames_that_arrive_together_with_the_end_of_their_connection_are_all_received()
    {
        using var listener = _network.Listen(new PeerAddress("127.0.0.1", 0));
        using (var client = new Socket(SocketType.Stream, ProtocolType.Tcp))
        {
            await client.ConnectAsync("127.0.0.1", listener.Address.Port);
            // More than one buffer, whose end divides a frame.
            await client.SendAsync(Enumerable.Range(0, 4_000).SelectMany(i => new byte[] { 0, 0, 0, 1, (byte)i }).ToArray());
        }

        using var channel = (await listener.AcceptAsync())!;
        for (var i = 0; i < 4_000; i++)
        {
            using var frame = await channel.ReceiveAsync();
            Assert.Equal((byte)i, frame!.Span[0]);
        }

        Assert.Null(await channel.ReceiveAsync().AsTask().WaitAsync(Wait.DefaultTimeout));
    }

    [Fact]
    public async Task A_frame_waits_for_the_next_one_only_if_that_was_announced()
    {
        await using var server = new TestServer();
        using var channel = await server.ConnectAsync();
        await channel.SendAsync(TestServer.FrameOf([1]), hasMore: true);
        Assert.Equal(0, channel.SentBytes);
        await channel.SendAsync(TestServer.FrameOf([2]));
        Assert.Equal(10, channel.SentBytes);
    }

    [Fact]
    public async Task A_response_does_not_wait_for_a_request_that_has_none()
    {
        await using var server = new TestServer { Handler = bytes => Task.FromResult(bytes[0] == 0 ? null : TestServer.FrameOf(bytes)) };
        using var client = await server.ConnectSocketAsync();
        await client.SendAsync(new byte[] { 0, 0, 0, 1, 7, 0, 0, 0, 1, 0 });
        Assert.Equal(5, await client.ReceiveAsync(new byte[10]).WaitAsync(Wait.DefaultTimeout));
    }

    [Fact]
    public async Task A_response_that_waits_for_memory_arrives_when_it_may_overdraw()
    {
        var budget = new MemoryBudget("responses", 10_000);
        budget.Charge(9_000);
        await using var server = new TestServer();
        using var known = await server.ConnectAsync();
        using var channel = await _network.WithReceiveBudget(budget).ConnectAsync(known.Remote, CancellationToken.None);
        for (var round = 0; round < 2; round++)
        {
            await channel.SendAsync(TestServer.FrameOf(new byte[200_000]));
            var receiving = channel.ReceiveAsync().AsTask();
            await Wait.UntilAsync(() => budget.IsExhausted);

            channel.Overdraw(true);
            using (await receiving.WaitAsync(Wait.DefaultTimeout))
                Assert.Equal(209_000, budget.UsedBytes);
            channel.Overdraw(false);
        }
    }

    [Fact]
    public async Task A_low_limit_for_requests_refuses_no_response()
    {
        await using var server = new TestServer { Handler = _ => Task.FromResult<WireWriter?>(TestServer.FrameOf(new byte[5_000])) };
        using var known = await server.ConnectAsync();
        using var channel = await new TcpNetwork(new() { FrameBytesMax = 1_000 }).ConnectAsync(known.Remote, CancellationToken.None);

        await channel.SendAsync(TestServer.FrameOf([1]));

        using var response = await channel.ReceiveAsync();
        Assert.Equal(5_000, response!.Length);
    }

    [Fact]
    public async Task A_refused_connection_says_so()
    {
        using var bound = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        bound.Bind(new System.Net.IPEndPoint(System.Net.IPAddress.Loopback, 0));
        var address = new PeerAddress("127.0.0.1", ((System.Net.IPEndPoint)bound.LocalEndPoint!).Port);
        var failure = await Assert.ThrowsAsync<IOException>(async () => await _network.ConnectAsync(address, CancellationToken.None));
        Assert.Equal($"Cannot connect to {address}: Connection refused.", failure.Message);
    }
}
