using LogCluster.Node.Records;

namespace LogCluster.Broker.Tests.Fetching;

public sealed class FollowerPollsTests
{
    [Theory]
    [InlineData(48, 500, 1_003, 497)]
    [InlineData(48, 500, 1_400, 100)]
    [InlineData(48, 500, 1_499, 500)]
    [InlineData(48, 0, 1_400, 0)]
    [InlineData(3, 500, 1_400, 500)]
    public void Polls_in_a_wide_cluster_expire_together_but_never_later(int brokers, int waitMs, long nowMs, int expectedMs) =>
        Assert.Equal(expectedMs, FollowerPolls.AlignedWaitMs(waitMs, brokers, new StoppedClock(nowMs)));

    private sealed class StoppedClock(long nowMs) : TimeProvider
    {
        public override DateTimeOffset GetUtcNow() => DateTimeOffset.FromUnixTimeMilliseconds(nowMs);
    }
}
