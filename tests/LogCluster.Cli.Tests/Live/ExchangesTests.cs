using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

public sealed class ExchangesTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private Logctl Logctl => live.Logctl;

    [Fact]
    public async Task A_delayed_message_is_listed_and_cancelled()
    {
        var topic = await live.NewTopicAsync();
        (await Logctl.RunAsync($"produce {topic} --delay 1s", "x")).Failed(1, $"exchanges create --for {topic}");
        await Logctl.LinesAsync($"exchanges create --for {topic}");
        await Logctl.LinesAsync($"produce {topic} --delay 30m --header x-message-id=17", "later");
        await Logctl.LinesAsync($"produce {topic} --delay 1s", "soon");
        Assert.Equal(["soon"], await Logctl.LinesAsync($"consume {topic} --follow --count 1"));
        await Logctl.UntilAsync("delayed 17", $"exchanges pending {topic}.delayed", "state", "id");
        Assert.Contains(
            $"exchanges pending {topic}.delayed",
            (await Logctl.RunAsync("migrate check")).EndedWith(1).Output,
            StringComparison.Ordinal
        );
        (await Logctl.RunAsync($"exchanges cancel {topic}.delayed 18 --execute")).Failed(1, "no pending message");
        await Logctl.LinesAsync($"exchanges cancel {topic}.delayed 17 --execute");
        await Logctl.UntilAsync("0 0", $"exchanges describe {topic}.delayed", "delayed", "due");
        Assert.Equal(["soon"], await Logctl.LinesAsync($"consume {topic}"));
    }

    [Fact]
    public async Task An_invalid_delay_is_explained_and_a_fraction_is_accepted()
    {
        var topic = await live.NewTopicAsync();
        await Logctl.LinesAsync($"exchanges create --for {topic}");
        await Logctl.LinesAsync($"produce {topic}.delayed --header x-delay-ms=20.5", "fraction");
        Assert.Equal(["fraction"], await Logctl.LinesAsync($"consume {topic} --follow --count 1"));
        Assert.DoesNotContain("rejection", (await Logctl.RunAsync($"exchanges describe {topic}.delayed")).Output, StringComparison.Ordinal);

        (await Logctl.RunAsync($"produce {topic}.delayed --header x-delay-ms=soon", "never")).EndedWith(1);

        var described = await Logctl.RunAsync($"exchanges describe {topic}.delayed");
        Assert.Contains("header x-delay-ms is 'soon'", described.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_unroutable_message_is_reported_and_redriven()
    {
        var (topic, dead) = (await live.NewTopicAsync(), await live.NewTopicAsync());
        await Logctl.LinesAsync(
            $"exchanges create events --type topic --bind {topic}:order.# --config exchange.deduplication.window.ms=600000"
        );
        await Logctl.LinesAsync("produce events --key refund.eu --header x-message-id=1 --header x-delay-ms=1", "refund");
        await Logctl.UntilAsync("unroutable", "exchanges pending events", "state");
        Assert.Contains("match no binding", (await Logctl.RunAsync("health")).Output, StringComparison.Ordinal);
        await Logctl.LinesAsync($"config alter topic/events --set exchange.deadletter.topic={dead}");
        await Logctl.UntilAsync("refund", $"deadletters show {dead}", "value");
        await Logctl.LinesAsync($"exchanges bind events {topic}:refund.*");
        await Logctl.LinesAsync($"exchanges unbind events {topic}:order.# --execute");
        (await Logctl.RunAsync($"exchanges unbind events {topic}:order.# --execute")).Failed(1, $"It has: {topic}:refund.*");
        await Logctl.LinesAsync($"deadletters redrive {dead} --execute");
        Assert.Equal(["refund"], await Logctl.LinesAsync($"consume {topic} --follow --count 1"));
        // The exchange would have waited for the old delay again.
        Assert.DoesNotContain(
            "x-delay-ms",
            (await Logctl.RunAsync($"consume {topic} -o jsonl")).Succeeded().Output,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task The_topics_of_the_chart_can_be_exchanges()
    {
        using var directory = new TemporaryDirectory();
        var file = directory.Write(
            "t.json",
            """[{"name":"in","config":{"exchange.type":"fanout","exchange.bindings":"out"}},{"name":"out"}]"""
        );
        await Logctl.LinesAsync($"topics apply {file}");
        await Logctl.LinesAsync($"topics apply {file}");
        await Logctl.LinesAsync("produce in", "v");
        Assert.Equal(["v"], await Logctl.LinesAsync("consume out --follow --count 1"));
    }
}
