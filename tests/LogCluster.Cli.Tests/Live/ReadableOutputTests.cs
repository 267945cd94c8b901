namespace LogCluster.Cli.Tests.Live;

public sealed class ReadableOutputTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    [Fact]
    public async Task People_get_durations_and_programs_get_numbers()
    {
        var topic = live.NewName("kept");
        await live.Logctl.LinesAsync($"topics create {topic} --config retention.ms=7d --timeout 1m");
        await live.Logctl.LinesAsync($"topics alter {topic} --set segment.ms=90m");
        var describe = $"config describe topic/{topic} --key retention.ms --key segment.ms";
        await live.Logctl.UntilAsync("604800000; 5400000", describe, "value");
        var table = await live.Logctl.LinesAsync(describe);
        Assert.Matches("^retention.ms +7 days ", table[1]);
        Assert.Matches("^segment.ms +1 h 30 min ", table[2]);
    }
}
