namespace LogCluster.Architecture.Tests;

public sealed class ClockTests
{
    /// <summary>A time is named wallClockMs or monotonicMs, so that a reader sees when the time of day measures a duration.</summary>
    [Fact]
    public void The_present_time_is_named_after_its_clock() =>
        Assert.DoesNotContain(Repository.Code("src"), file => File.ReadAllText(file).Contains("nowMs", StringComparison.OrdinalIgnoreCase));

    /// <summary>The node project also displays times, so <c>BannedSymbols.WallClock.txt</c> cannot cover it.</summary>
    [Theory]
    [InlineData("LogMaintenance.cs")]
    [InlineData("PartitionMaintenance.cs")]
    [InlineData("LogCleaner.cs")]
    public void Log_maintenance_never_reads_the_raw_wall_clock(string name) =>
        Assert.DoesNotMatch(
            @"[Tt]ime\.(WallClockMs|GetUtcNow)",
            File.ReadAllText(Repository.Code("src").Single(file => Path.GetFileName(file) == name))
        );
}
