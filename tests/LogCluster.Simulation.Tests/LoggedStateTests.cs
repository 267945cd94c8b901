using LogCluster.Simulation.Reloads;

namespace LogCluster.Simulation.Tests;

/// <summary>A batch with the timestamp <see cref="BatchMs"/> has arrived an hour later.</summary>
[Trait("Category", "Smoke")]
public sealed class LoggedStateTests
{
    private const long HourMs = 3_600_000;
    private const long BatchMs = 10 * HourMs;
    private const long ArrivalMs = BatchMs + HourMs;
    private const long NowMs = ArrivalMs + HourMs;

    [Theory]
    [InlineData(ArrivalMs, true)]
    [InlineData(ArrivalMs + 1, false)]
    [InlineData(ArrivalMs - 1, false)]
    [InlineData(BatchMs - HourMs, false)]
    public void A_snapshot_may_replace_an_old_timestamp_only_by_the_time_of_arrival(long snapshotMs, bool isExcused) =>
        Assert.Equal(isExcused, LoggedState.DiffersByArrival(loaded: (snapshotMs, snapshotMs), live: (BatchMs, ArrivalMs), NowMs));

    [Fact]
    public void A_snapshot_must_keep_the_timestamp_of_a_batch_that_was_new() =>
        Assert.False(LoggedState.DiffersByArrival(loaded: (BatchMs + 1, BatchMs + 1), live: (BatchMs, BatchMs + 1), NowMs));

    [Fact]
    public void A_batch_that_is_read_again_may_be_older_than_the_live_state_from_a_snapshot() =>
        Assert.True(LoggedState.DiffersByArrival(loaded: (BatchMs, NowMs), live: (ArrivalMs, ArrivalMs), NowMs));
}
