using System.Buffers.Binary;
using System.Net.Sockets;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Networking.Tcp;

namespace LogCluster.Networking.Tests;

public sealed class TcpFramesTests
{
    private static byte[] Bytes(int length, int seed = 1)
    {
        var bytes = new byte[length];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    private static byte[] Size(int size)
    {
        var bytes = new byte[4];
        BinaryPrimitives.WriteInt32BigEndian(bytes, size);
        return bytes;
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(1_000)]
    [InlineData(5_000_000)]
    public async Task A_frame_arrives_unchanged(int length)
    {
        await using var server = new TestServer();
        using var channel = await server.ConnectAsync();
        for (var i = 0; i < 3; i++)
        {
            var sent = Bytes(length, i);
            await channel.SendAsync(TestServer.FrameOf(sent));
            using var received = await channel.ReceiveAsync();
            Assert.Equal(sent, received!.Span.ToArray());
        }
    }

    /// <summary>
    /// All bytes arrive at once, so the system reports them once. The first frame ends at or near the end of what one call receives.
    /// </summary>
    [Theory]
    [InlineData((16 * 1024) - 5)]
    [InlineData((16 * 1024) - 4)]
    [InlineData((16 * 1024) - 3)]
    [InlineData((32 * 1024) - 4)]
    public async Task A_frame_behind_one_that_fills_the_buffer_is_received(int length)
    {
        await using var server = new TestServer { Handler = _ => Task.FromResult<WireWriter?>(TestServer.FrameOf([])) };
        using var socket = await server.ConnectSocketAsync();
        await socket.SendAsync((byte[])[.. Size(length), .. Bytes(length), .. Size(1), 7]);
        await using var responses = new NetworkStream(socket);
        var received = Bytes(8);
        await responses.ReadExactlyAsync(received).AsTask().WaitAsync(TimeSpan.FromSeconds(30));
        Assert.Equal([.. Size(0), .. Size(0)], received);
    }

    [Fact]
    public async Task Small_regions_leave_together_with_the_rest_of_their_frame()
    {
        await using var server = new TestServer();
        server.Handler = _ =>
        {
            var frame = Frame.Begin();
            frame.WriteNullableRecords(new RecordData(new MemoryRegion(Bytes(1_000, 1))));
            frame.WriteNullableRecords(new RecordData(new MemoryRegion(Bytes(1_000, 2))));
            return Task.FromResult<WireWriter?>(frame);
        };
        using var socket = await server.ConnectSocketAsync();
        await socket.SendAsync(Size(0));
        var received = new byte[10_000];
        Assert.Equal(4 + 4 + 1_000 + 4 + 1_000, await socket.ReceiveAsync(received));
    }

    [Fact]
    public async Task A_pooled_body_arrives_unchanged_and_is_released()
    {
        var (pool, bytes) = (new BodyPool(idleBytesMax: 0), Bytes(5_000_000));
        await using var server = new TestServer();
        using var channel = await server.ConnectAsync();
        var (frame, body) = (Frame.Begin(), pool.Copy(bytes));
        foreach (var part in new[] { ..100_000, 100_000..100_008, 100_008.. })
            frame.WriteBody(body[part]);
        BodyPool.Release(body);
        await channel.SendAsync(frame);
        using var received = await channel.ReceiveAsync();
        Assert.Equal(bytes, received!.Span.ToArray());
        Assert.Equal(0, pool.LeasedBytes);
    }

    [Fact]
    public async Task An_offloaded_step_uses_another_thread_with_the_context_of_its_caller()
    {
        var network = new TcpNetwork(new());
        await network.RunOnLoopAsync(async () =>
        {
            var caller = Environment.CurrentManagedThreadId;
            var (thread, context) = await network.OffloadAsync(() => (Environment.CurrentManagedThreadId, SynchronizationContext.Current));
            Assert.NotEqual(caller, thread);
            Assert.Same(SynchronizationContext.Current, context);
            await Assert.ThrowsAsync<IOException>(() => network.OffloadAsync<int>(() => throw new IOException()));
        });
    }

    private static MemoryRegion Region(byte[] bytes, bool inFile) => inFile ? new FileRegion(bytes) : new MemoryRegion(bytes);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Regions_are_inserted_into_the_frame_and_disposed(bool inFile)
    {
        var (first, second, empty) = (Region(Bytes(700_000, 1), inFile), Region(Bytes(10, 2), inFile), Region([], inFile));
        await using var server = new TestServer();
        server.Handler = _ =>
        {
            var frame = TestServer.FrameOf([1, 2]);
            frame.WriteNullableRecords(new RecordData(first));
            frame.WriteNullableRecords(new RecordData(second));
            frame.WriteInt8(3);
            frame.WriteNullableRecords(new RecordData(empty));
            return Task.FromResult<WireWriter?>(frame);
        };
        using var channel = await server.ConnectAsync();
        await channel.SendAsync(TestServer.FrameOf([]));
        using var received = await channel.ReceiveAsync();
        byte[] expected = [1, 2, .. Size(700_000), .. Bytes(700_000, 1), .. Size(10), .. Bytes(10, 2), 3, .. Size(0)];
        Assert.Equal(expected, received!.Span.ToArray());
        await Wait.UntilAsync(() => first.IsDisposed && second.IsDisposed && empty.IsDisposed);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_slow_reader_receives_everything(bool inFile)
    {
        var region = Region(Bytes(8_000_000), inFile);
        await using var server = new TestServer();
        server.Handler = _ =>
        {
            var frame = Frame.Begin();
            frame.WriteNullableRecords(new RecordData(region));
            return Task.FromResult<WireWriter?>(frame);
        };
        using var socket = await server.ConnectSocketAsync(receiveBufferBytes: 8_192);
        await socket.SendAsync(Size(0));
        await Wait.UntilAsync(() => socket.Available > 0);
        Assert.False(region.IsDisposed);
        var (received, buffer) = (new MemoryStream(), new byte[100_000]);
        while (received.Length < 8_000_008)
            received.Write(buffer.AsSpan(0, await socket.ReceiveAsync(buffer)));
        Assert.Equal(Bytes(8_000_000), received.ToArray()[8..]);
        await Wait.UntilAsync(() => region.IsDisposed);
    }

    [Fact]
    public async Task Only_a_large_region_is_sent_from_its_file()
    {
        var (large, small) = (new FileRegion(Bytes(100_000)), new FileRegion(Bytes(1_000)));
        await using var server = new TestServer();
        server.Handler = _ =>
        {
            var frame = Frame.Begin();
            frame.WriteNullableRecords(new RecordData(large));
            frame.WriteNullableRecords(new RecordData(small));
            return Task.FromResult<WireWriter?>(frame);
        };
        using var channel = await server.ConnectAsync();
        await channel.SendAsync(TestServer.FrameOf([]));
        using var received = await channel.ReceiveAsync();
        Assert.Equal([.. Size(100_000), .. Bytes(100_000), .. Size(1_000), .. Bytes(1_000)], received!.Span.ToArray());
        Assert.Equal((1, 0), (large.TimesLent, small.TimesLent));
    }

    [Fact]
    public async Task A_file_shorter_than_its_region_closes_the_connection()
    {
        var region = new FileRegion(Bytes(100_000), missing: 50_000);
        await using var server = new TestServer();
        server.Handler = _ =>
        {
            var frame = Frame.Begin();
            frame.WriteNullableRecords(new RecordData(region));
            return Task.FromResult<WireWriter?>(frame);
        };
        using var channel = await server.ConnectAsync();
        await channel.SendAsync(TestServer.FrameOf([]));
        await Assert.ThrowsAnyAsync<IOException>(async () => (await channel.ReceiveAsync())?.Dispose());
        await Wait.UntilAsync(() => region.IsDisposed && server.ConnectionCount == 0);
        Assert.Empty(server.Failures);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_disconnect_within_a_response_disposes_the_region(bool inFile)
    {
        var region = Region(Bytes(8_000_000), inFile);
        await using var server = new TestServer();
        server.Handler = _ =>
        {
            var frame = Frame.Begin();
            frame.WriteNullableRecords(new RecordData(region));
            return Task.FromResult<WireWriter?>(frame);
        };
        var socket = await server.ConnectSocketAsync(receiveBufferBytes: 8_192);
        await socket.SendAsync(Size(0));
        await Wait.UntilAsync(() => socket.Available > 0);
        socket.Dispose();
        await Wait.UntilAsync(() => region.IsDisposed && server.ConnectionCount == 0);
        Assert.Empty(server.Failures);
    }

    [Theory]
    [InlineData(new byte[] { 0, 0 })]
    [InlineData(new byte[] { 0, 0, 0, 9, 1, 2 })]
    public async Task A_disconnect_within_a_frame_affects_no_other_connection(byte[] sent)
    {
        await using var server = new TestServer();
        using var other = await server.ConnectAsync();
        using (var socket = await server.ConnectSocketAsync())
            await socket.SendAsync(sent);
        await other.SendAsync(TestServer.FrameOf([7]));
        using var answer = await other.ReceiveAsync();
        Assert.Equal([7], answer!.Span.ToArray());
        await Wait.UntilAsync(() => server.ConnectionCount == 1);
        Assert.Equal(1, server.StartedCount);
        Assert.Empty(server.LogLines);
        Assert.Empty(server.Failures);
    }

    [Theory]
    [InlineData(-1)]
    [InlineData(int.MinValue)]
    [InlineData(1_001)]
    [InlineData(0x47455420)]
    public async Task An_invalid_frame_size_closes_the_connection_with_one_log_line(int size)
    {
        await using var server = new TestServer(options: new TcpNetworkOptions { FrameBytesMax = 1_000 });
        using var other = await server.ConnectAsync();
        using var socket = await server.ConnectSocketAsync();
        await socket.SendAsync(Size(size));
        Assert.Equal(0, await socket.ReceiveAsync(new byte[1]));
        Assert.Single(server.LogLines);
        await other.SendAsync(TestServer.FrameOf(Bytes(1_000)));
        using var answer = await other.ReceiveAsync();
        Assert.Equal(1_000, answer!.Length);
        Assert.Empty(server.Failures);
    }

    [Fact]
    public async Task A_frame_waits_for_the_receive_budget()
    {
        var budget = new MemoryBudget("test", 100_000);
        var network = new TcpNetwork(new TcpNetworkOptions { ReceiveBudget = budget });
        using var listener = network.Listen(new PeerAddress("127.0.0.1", 0));
        using var sender = await new TcpNetwork(new()).ConnectAsync(listener.Address, CancellationToken.None);
        using var receiver = await listener.AcceptAsync();
        await sender.SendAsync(TestServer.FrameOf(Bytes(70_000)));
        var first = await receiver!.ReceiveAsync();
        await sender.SendAsync(TestServer.FrameOf(Bytes(60_000)));
        Assert.Equal(70_000, budget.UsedBytes);
        var second = receiver.ReceiveAsync().AsTask();
        await Wait.UntilAsync(() => budget.AwaitedBytes > 0);
        Assert.False(second.IsCompleted);
        first!.Dispose();
        (await second)!.Dispose();
        Assert.Equal(0, budget.UsedBytes);
        // It exceeds the whole budget, but no other frame holds memory.
        await sender.SendAsync(TestServer.FrameOf(Bytes(110_000)));
        (await receiver.ReceiveAsync())!.Dispose();
        Assert.Equal(0, budget.UsedBytes);
    }

    [Fact]
    public async Task An_incomplete_frame_releases_its_budget()
    {
        var budget = new MemoryBudget("test", 100_000);
        await using var server = new TestServer(new ConnectionLimits { RequestBudget = budget });
        using (var socket = await server.ConnectSocketAsync())
        {
            await socket.SendAsync(Size(90_000));
            await Wait.UntilAsync(() => budget.UsedBytes == 90_000);
        }

        await Wait.UntilAsync(() => budget.UsedBytes == 0);
    }

    [Fact]
    public async Task An_address_in_use_and_an_unreachable_peer_throw_an_IOException()
    {
        await using var server = new TestServer();
        Assert.Contains(
            $"{server.Address}",
            Assert.Throws<IOException>(() => server.Network.Listen(server.Address)).Message,
            StringComparison.Ordinal
        );
        await server.StopAsync();
        await Assert.ThrowsAsync<IOException>(async () => await server.ConnectAsync());
    }
}
