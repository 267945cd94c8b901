namespace LogCluster.Architecture.Tests;

public sealed class ClockTests
{
    /// <summary>A time is named wallClockMs or monotonicMs, so that a reader sees when the time of day measures a duration.</summary>
    [Fact]
    public void The_present_time_is_named_after_its_clock() =>
        Assert.DoesNotContain(Repository.Code("src"), file => File.ReadAllText(file).Contains("nowMs", StringComparison.OrdinalIgnoreCase));
}
