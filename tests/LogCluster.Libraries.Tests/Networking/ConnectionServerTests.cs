using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;

namespace LogCluster.Networking.Tests;

public sealed class ConnectionServerTests
{
    private static TaskCompletionSource<WireWriter?> Pending() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private static async Task<bool> IsClosedAsync(IFrameChannel channel)
    {
        try
        {
            using var frame = await channel.ReceiveAsync().AsTask().WaitAsync(TimeSpan.FromSeconds(30));
            return frame is null;
        }
        catch (IOException)
        {
            return true;
        }
    }

    [Fact]
    public async Task Responses_are_sent_in_the_order_of_the_requests()
    {
        await using var server = new TestServer();
        var pending = Enumerable.Range(0, 5).Select(_ => Pending()).ToArray();
        server.Handler = bytes => pending[bytes[0]].Task;
        using var channel = await server.ConnectAsync();
        for (byte i = 0; i < 5; i++)
            await channel.SendAsync(TestServer.FrameOf([i]));
        await Wait.UntilAsync(() => server.StartedCount == 5);
        foreach (var i in new byte[] { 4, 2, 0, 3, 1 })
            pending[i].SetResult(i == 3 ? null : TestServer.FrameOf([i]));
        foreach (var i in new byte[] { 0, 1, 2, 4 })
        {
            using var answer = await channel.ReceiveAsync();
            Assert.Equal([i], answer!.Span.ToArray());
        }
    }

    [Fact]
    public async Task The_number_of_running_requests_is_limited()
    {
        await using var server = new TestServer(new ConnectionLimits { InFlightMax = 2 });
        var pending = Enumerable.Range(0, 4).Select(_ => Pending()).ToArray();
        server.Handler = bytes => bytes.Length == 1 ? pending[bytes[0]].Task : Task.FromResult<WireWriter?>(TestServer.FrameOf(bytes));
        using var channel = await server.ConnectAsync();
        for (byte i = 0; i < 4; i++)
            await channel.SendAsync(TestServer.FrameOf([i]));
        await Wait.UntilAsync(() => server.StartedCount == 2);
        // A later request of another connection overtakes the two that wait.
        using var other = await server.ConnectAsync();
        await other.SendAsync(TestServer.FrameOf([]));
        (await other.ReceiveAsync())!.Dispose();
        Assert.Equal(3, server.StartedCount);
        pending[0].SetResult(TestServer.FrameOf([0]));
        await Wait.UntilAsync(() => server.StartedCount == 4);
        foreach (var last in pending.Skip(1))
            last.SetResult(null);
        await Wait.UntilAsync(() => server.StartedCount == 5);
    }

    [Fact]
    public async Task An_early_response_does_not_hold_the_budget_that_the_previous_one_needs()
    {
        var limits = new ConnectionLimits { ResponseBudget = new MemoryBudget("test", 100) };
        await using var server = new TestServer(limits);
        var pending = Enumerable.Range(0, 4).Select(_ => Pending()).ToArray();
        server.Handler = bytes => pending[bytes[0]].Task;
        using var one = await server.ConnectAsync();
        using var other = await server.ConnectAsync();
        for (byte i = 0; i < 4; i++)
            await (i < 2 ? one : other).SendAsync(TestServer.FrameOf([i]));
        await Wait.UntilAsync(() => server.StartedCount == 4);
        // The second response of each connection is ready first; together they use the whole budget.
        foreach (var i in new[] { 1, 3, 0, 2 })
        {
            pending[i].SetResult(TestServer.FrameOf(new byte[46]));
            await RealTime.PassAsync(20);
        }

        for (var i = 0; i < 4; i++)
        {
            using var answer = await (i < 2 ? one : other).ReceiveAsync().AsTask().WaitAsync(TimeSpan.FromSeconds(30));
            Assert.Equal(46, answer!.Length);
        }

        await Wait.UntilAsync(() => limits.ResponseBudget.UsedBytes == 0);
    }

    [Fact]
    public async Task Connections_above_the_limits_are_refused()
    {
        await using var server = new TestServer(new ConnectionLimits { ConnectionsPerAddressMax = 2 });
        using var first = await server.ConnectAsync();
        var second = await server.ConnectAsync();
        await Wait.UntilAsync(() => server.ConnectionCount == 2);
        using (var third = await server.ConnectAsync())
            Assert.True(await IsClosedAsync(third));
        Assert.Contains("max.connections.per.ip", Assert.Single(server.LogLines), StringComparison.Ordinal);
        second.Dispose();
        await Wait.UntilAsync(() => server.ConnectionCount == 1);
        using var fourth = await server.ConnectAsync();
        await fourth.SendAsync(TestServer.FrameOf([1]));
        Assert.Equal(1, (await fourth.ReceiveAsync())!.Length);

        await using var small = new TestServer(new ConnectionLimits { ConnectionsMax = 1 });
        using var only = await small.ConnectAsync();
        await Wait.UntilAsync(() => small.ConnectionCount == 1);
        using var refused = await small.ConnectAsync();
        Assert.True(await IsClosedAsync(refused));
    }

    [Fact]
    public async Task An_idle_connection_is_closed_unless_a_request_is_running()
    {
        await using var server = new TestServer(new ConnectionLimits { IdleMax = TimeSpan.FromSeconds(1) });
        var pending = Pending();
        server.Handler = _ => pending.Task;
        using var busy = await server.ConnectAsync();
        await busy.SendAsync(TestServer.FrameOf([1]));
        using var idle = await server.ConnectAsync();
        Assert.True(await IsClosedAsync(idle));
        pending.SetResult(TestServer.FrameOf([2]));
        Assert.Equal(1, (await busy.ReceiveAsync())!.Length);
    }

    [Fact]
    public async Task A_stop_closes_connections_and_waits_for_their_requests()
    {
        await using var server = new TestServer();
        var pending = Pending();
        server.Handler = _ => pending.Task;
        using var channel = await server.ConnectAsync();
        await channel.SendAsync(TestServer.FrameOf([1]));
        await Wait.UntilAsync(() => server.StartedCount == 1);
        var stop = server.StopAsync();
        Assert.True(await IsClosedAsync(channel));
        // Another server starts and stops meanwhile.
        await new TestServer().DisposeAsync();
        Assert.False(stop.IsCompleted);
        var region = new MemoryRegion([1]);
        var answer = TestServer.FrameOf([2]);
        answer.WriteNullableRecords(new RecordData(region));
        pending.SetResult(answer);
        await stop;
        Assert.True(region.IsDisposed);
        Assert.Empty(server.Failures);
        Assert.Equal(0, server.ConnectionCount);
    }

    [Fact]
    public async Task An_invalid_request_closes_its_connection_with_one_log_line()
    {
        await using var server = new TestServer();
        server.Handler = bytes =>
            bytes[0] switch
            {
                1 => throw new InvalidFrameException("at once"),
                2 => Task.FromException<WireWriter?>(new InvalidFrameException("later")),
                _ => Task.FromResult<WireWriter?>(TestServer.FrameOf(bytes)),
            };
        using var other = await server.ConnectAsync();
        foreach (var bad in new byte[] { 1, 2 })
        {
            using var channel = await server.ConnectAsync();
            await channel.SendAsync(TestServer.FrameOf([bad]));
            Assert.True(await IsClosedAsync(channel));
            await Wait.UntilAsync(() => server.LogLines.Count() == bad);
        }

        await other.SendAsync(TestServer.FrameOf([3]));
        Assert.Equal(1, (await other.ReceiveAsync())!.Length);
        Assert.Empty(server.Failures);
    }

    [Fact]
    public async Task An_unexpected_failure_is_reported_and_closes_only_its_connection()
    {
        await using var server = new TestServer();
        server.Handler = bytes =>
            bytes[0] == 1
                ? throw new InvalidOperationException("at once")
                : Task.FromException<WireWriter?>(new InvalidOperationException("later"));
        foreach (var bad in new byte[] { 1, 2 })
        {
            using var channel = await server.ConnectAsync();
            await channel.SendAsync(TestServer.FrameOf([bad]));
            await Wait.UntilAsync(() => server.Failures.Count == bad);
            Assert.True(await IsClosedAsync(channel));
        }

        await Wait.UntilAsync(() => server.ConnectionCount == 0);
    }
}
