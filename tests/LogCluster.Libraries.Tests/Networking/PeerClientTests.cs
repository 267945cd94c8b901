using System.Collections.Concurrent;
using LogCluster.Core.Buffers;
using LogCluster.Protocol;
using LogCluster.Simulation;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Networking.Tests;

public sealed class PeerClientTests
{
    private static readonly PeerAddress Vanished = new("vanished", 9092);

    /// <summary>Long before the attempt would time out: a node must not wait for a machine that another one has replaced.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_attempt_to_connect_ends_when_the_caller_gives_up(bool isDisposed)
    {
        using var client = new PeerClient(new SilentNetwork(), "test", new FakeTimeProvider());
        var request = client.SendAsync(Vanished, new ApiVersionsRequest(), 0, TimeSpan.FromSeconds(30));
        Assert.False(request.IsCompleted);
        if (isDisposed)
            client.Dispose();
        else
            client.Disconnect(Vanished);
        await Assert.ThrowsAsync<IOException>(() => request.WaitAsync(TimeSpan.FromSeconds(30)));
    }

    /// <summary>The markers of all transactions share one client, and go to the next leader only after their request has failed.</summary>
    [Fact]
    public void Many_requests_to_a_vanished_machine_fail_within_their_timeout()
    {
        var (world, timeout) = (new SimulatedWorld(seed: 1), TimeSpan.FromSeconds(10));
        var node = world.AddNode("node");
        using var client = new PeerClient(new SilentNetwork(), "test", node.Time);
        var failedCount = 0;
        for (var i = 0; i < 100; i++)
            _ = node.Run(SendAsync);
        world.RunFor(timeout);
        Assert.Equal(100, failedCount);

        async Task SendAsync()
        {
            await Assert.ThrowsAsync<IOException>(() => client.SendAsync(Vanished, new ApiVersionsRequest(), 0, timeout));
            failedCount++;
        }
    }

    /// <summary>A controller that resigns sends its last requests while it stops. That once ended a clean stop with an exception.</summary>
    [Fact]
    public async Task Clients_that_are_added_during_the_disposal_are_closed_too()
    {
        for (var round = 0; round < 200; round++)
        {
            var (clients, added) = (
                new PeerClients<int>(new SilentNetwork(), "test", new FakeTimeProvider()),
                new ConcurrentQueue<PeerClient>()
            );
            var adding = Task.Run(() =>
            {
                for (var peer = 0; peer < 1_000; peer++)
                    added.Enqueue(clients.For(peer));
            });
            SpinWait.SpinUntil(() => !added.IsEmpty);
            clients.Dispose();
            await adding;
            var request = added.Last().SendAsync(Vanished, new ApiVersionsRequest(), 0, TimeSpan.FromSeconds(30));
            await Assert.ThrowsAsync<IOException>(() => request.WaitAsync(TimeSpan.FromSeconds(30)));
        }
    }

    /// <summary>No machine responds, not even with a refusal.</summary>
    private sealed class SilentNetwork : INetwork
    {
        public INetwork WithReceiveBudget(MemoryBudget budget) => this;

        public IFrameListener Listen(PeerAddress address) => throw new NotSupportedException();

        public async ValueTask<IFrameChannel> ConnectAsync(PeerAddress peer, CancellationToken cancellation)
        {
            await Task.Delay(Timeout.InfiniteTimeSpan, cancellation);
            throw new NotSupportedException();
        }
    }
}
