using LogCluster.Node.Groups;
using LogCluster.Node.Records;
using LogCluster.Rules;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Broker.Tests;

public sealed class TrafficHistoryTests
{
    [Fact]
    public void It_keeps_the_ended_periods_of_three_hours()
    {
        var time = new FakeTimeProvider();
        var history = new TrafficHistory(time);
        for (var second = 0; second < (5 * 3600) + 2; second++)
        {
            var startedAt = time.GetTimestamp();
            history.OnAppended(records: 10, bytes: 1_000, startedAt);
            history.OnFetched(7);
            time.Advance(TimeSpan.FromMilliseconds(2));
            history.OnAcknowledged(startedAt);
            time.Advance(TimeSpan.FromMilliseconds(998));
        }

        var report = history.Since(0);
        Assert.Equal(3 * 3_600_000, report.Periods.Count * report.PeriodMs);
        Assert.All(report.Periods, one =>
            Assert.Equal(
                (50, 5_000, 35, 10_000, 2_000),
                (one.Records, one.ProducedBytes, one.FetchedBytes, one.LatencyMicros, one.LatencyMicrosMax)
            )
        );
    }

    [Fact]
    public void It_follows_a_step_of_the_wall_clock_within_one_period()
    {
        var time = new SteppedClock();
        var history = new TrafficHistory(time);
        history.OnFetched(1);
        time.Step = TimeSpan.FromHours(1);
        time.Advance(TimeSpan.FromSeconds(5));
        var steppedMs = time.GetUtcNow().ToUnixTimeMilliseconds();
        history.OnFetched(7);
        time.Advance(TimeSpan.FromSeconds(5));
        Assert.Equal(7, Assert.Single(history.Since(steppedMs).Periods).FetchedBytes);
    }

    [Fact]
    public void The_lag_of_three_hours_is_thinned_out_evenly()
    {
        var history = new LagHistory();
        history.KeepOnly(["g"]);
        const long EndMs = 8 * 3_600_000;
        for (var atMs = 0L; atMs <= EndMs; atMs += 15_000)
            history.Add(new("g", atMs, [], [new(PartitionLag.Of(new("t", 0), 0, 0, atMs), 0, atMs)]));

        var lags = history.Of("g", _ => true);
        Assert.InRange(lags.Count, 90, 100);
        Assert.Equal(EndMs, lags[^1].Records);
        Assert.InRange(EndMs - lags[0].AtMs, 170 * 60_000, 180 * 60_000);
        Assert.All(lags.Zip(lags.Skip(1)), pair => Assert.InRange(pair.Second.AtMs - pair.First.AtMs, 1, 5 * 60_000));
        Assert.Empty(history.Of("g", topic => topic is not "t"));
        history.KeepOnly([]);
        Assert.Empty(history.Of("g", _ => true));
    }

    private sealed class SteppedClock : TimeProvider
    {
        private readonly FakeTimeProvider _steady = new();

        public TimeSpan Step { get; set; }

        public override long TimestampFrequency => _steady.TimestampFrequency;

        public override long GetTimestamp() => _steady.GetTimestamp();

        public override DateTimeOffset GetUtcNow() => _steady.GetUtcNow() + Step;

        public void Advance(TimeSpan duration) => _steady.Advance(duration);
    }
}
