using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Networking.Tests;

public sealed class BrokerClientTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_slow_response_outlasts_the_timeout_only_on_request_and_until_it_falls_silent(bool timesOutOnSilence)
    {
        var (time, timeout) = (new FakeTimeProvider(), TimeSpan.FromSeconds(30));
        using var channel = new TricklingChannel();
        using var client = new BrokerClient(channel, "test", time) { TimesOutOnSilence = timesOutOnSilence };
        var response = await client.PipelineAsync(new ApiVersionsRequest(), version: 0, timeout);
        for (var receivedBytes = 1; receivedBytes <= 3; receivedBytes++)
        {
            channel.Incoming = new(HeldBytes: 10, receivedBytes);
            time.Advance(timeout);
            Assert.Equal(!timesOutOnSilence, client.IsBroken);
        }

        time.Advance(timeout);
        Assert.True(client.IsBroken);
        await Assert.ThrowsAsync<IOException>(() => response);
    }

    /// <summary>A channel whose first frame never arrives completely.</summary>
    private sealed class TricklingChannel : IFrameChannel
    {
        private readonly TaskCompletionSource<PooledBuffer?> _end = new();

        public PeerAddress Local => new("local", 1);

        public PeerAddress Remote => new("remote", 9092);

        public IncomingFrame Incoming { get; set; }

        public long SentBytes => 0;

        public bool HasPeerClosed => false;

        public void UseFraming(Framing framing) => throw new NotSupportedException();

        public void UseReceiveBudget(MemoryBudget budget) => throw new NotSupportedException();

        public ValueTask<PooledBuffer?> ReceiveAsync() => new(_end.Task);

        public ValueTask SendAsync(WireWriter frame, bool hasMore = false)
        {
            frame.Dispose();
            return ValueTask.CompletedTask;
        }

        public void Dispose() => _end.TrySetResult(null);
    }
}
