using LogCluster.Cli.Tests.Support;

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

    [Theory]
    [InlineData("topic/T --set segment.ms=2w", "segment.ms of topic/T from 7 days to 14 days")]
    [InlineData("topic/T --set retention.bytes=1GB", "retention.bytes of topic/T from -1 to 1000000000")]
    [InlineData("topic/T --unset segment.ms", "segment.ms of topic/T from 7 days to the default")]
    [InlineData("topic/T --append cleanup.policy=compact", "cleanup.policy of topic/T from delete by adding compact")]
    [InlineData("group/T --set share.auto.offset.reset=earliest", "share.auto.offset.reset of group/T from latest to earliest")]
    [InlineData("broker --set log.roll.ms=1d", "log.roll.ms of broker to 1 day")]
    [InlineData("broker --set plugin.token=secret", "plugin.token of broker")]
    public async Task A_preview_shows_the_values_of_a_setting_unless_they_may_be_secret(string change, string expected)
    {
        var topic = await live.NewTopicAsync();
        var result = await live.Logctl.RunAsync($"config alter {change.Replace("T", topic, StringComparison.Ordinal)} --dry-run");
        var preview = result.Succeeded().Errors.Replace(topic, "T", StringComparison.Ordinal);
        Assert.Contains($"Would change {expected}.", preview, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Times_have_milliseconds_in_UTC_or_in_the_local_zone()
    {
        var (topic, logctl) = (await live.NewTopicAsync(), new Logctl(live.Broker.Bootstrap).With("TZ", "Asia/Tokyo"));
        await logctl.LinesAsync($"produce {topic} --timestamp 2024-01-31T12:00:00.123 --local-time", "noon");
        Assert.Equal(["2024-01-31T03:00:00.123Z"], await logctl.LinesAsync($"consume {topic} -f %D"));
        Assert.Equal(["2024-01-31T12:00:00.123+09:00"], await logctl.LinesAsync($"consume {topic} -f %D --local-time"));
    }

    [Fact]
    public async Task JSON_has_colours_only_on_a_terminal_that_wants_them()
    {
        const string Values = "{\"a\\\"\" : [1.50, null]}\n{\"torn\": 1\n";
        var (topic, logctl) = (await live.NewTopicAsync(), new Logctl(live.Broker.Bootstrap).With("TERM", "xterm").With("NO_COLOR", ""));
        await logctl.LinesAsync($"produce {topic}", Values);
        await ShowsAsync("consume", "{\e[94m\"a\\\"\"\e[0m : [\e[36m1.50\e[0m, \e[35mnull\e[0m]}\n{\"torn\": 1\n");
        await ShowsAsync("consume -o jsonl", $"\e[32m\"{topic}\"\e[0m");
        await ShowsAsync("topics list -o json", $"\e[32m\"{topic}\"\e[0m");
        Assert.Equal(Values, (await logctl.RunAsync($"consume {topic}")).Output);
        logctl.With("NO_COLOR", "1");
        await ShowsAsync("consume", Values);

        async Task ShowsAsync(string command, string expected) =>
            Assert.Contains(
                expected,
                (await logctl.RunOnTerminalAsync($"{command} {topic}", "true")).Output.ReplaceLineEndings("\n"),
                StringComparison.Ordinal
            );
    }

    [Fact]
    public async Task A_table_omits_the_binary_header_of_AMQP()
    {
        var topic = await live.NewTopicAsync();
        await live.Logctl.LinesAsync($"produce {topic} --header a=b --header amqp.head=binary", "one");
        Assert.EndsWith(" a=b", (await live.Logctl.LinesAsync($"consume {topic} -o table"))[1], StringComparison.Ordinal);
        Assert.Contains("amqp.head", (await live.Logctl.LinesAsync($"consume {topic} -o jsonl"))[0], StringComparison.Ordinal);
    }
}
