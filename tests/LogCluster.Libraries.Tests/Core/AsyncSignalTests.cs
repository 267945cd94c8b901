using LogCluster.Core.Waiting;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Core.Tests;

public sealed class AsyncSignalTests
{
    private readonly AsyncSignal _signal = new(new FakeTimeProvider());

    [Fact]
    public async Task An_event_between_the_check_and_the_wait_is_not_missed()
    {
        var seen = _signal.Version;
        _signal.Set();

        Assert.Equal(WaitOutcome.Reached, await _signal.WaitAsync(seen, TimeSpan.Zero));
        Assert.Equal(WaitOutcome.TimedOut, await _signal.WaitAsync(_signal.Version, TimeSpan.Zero));
    }

    [Fact]
    public async Task A_delay_ignores_events_and_ends_when_the_signal_closes()
    {
        var delay = _signal.DelayAsync(TimeSpan.FromHours(1)).AsTask();
        _signal.Set();
        _signal.Close();

        Assert.Equal(WaitOutcome.Closed, await delay);
    }
}
