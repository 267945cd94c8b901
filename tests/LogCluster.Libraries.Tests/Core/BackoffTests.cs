using LogCluster.Core.Waiting;

namespace LogCluster.Core.Tests;

public sealed class BackoffTests
{
    private static readonly Backoff Policy = Backoff.FromMs(20, 100);

    [Theory]
    [InlineData(1, 0, 20)]
    [InlineData(3, 40, 80)]
    [InlineData(4, 80, 100)]
    [InlineData(int.MaxValue, 100, 100)]
    public void The_delay_doubles_up_to_its_maximum(int failureCount, int previousMs, int expectedMs)
    {
        Assert.Equal(expectedMs, Policy.DelayMsAfter(failureCount));
        Assert.Equal(TimeSpan.FromMilliseconds(expectedMs), Policy.Next(TimeSpan.FromMilliseconds(previousMs)));
    }
}
