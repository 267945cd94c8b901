using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.RocketMq.Wire;
using LogCluster.Rules;
using LogCluster.Simulation.RocketMq;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

public sealed class DelayLevelTests : IDisposable
{
    private readonly TestBroker _broker = new(Listener, ("rocketmq.delay.levels", "3s 12s"));

    public void Dispose() => _broker.Dispose();

    [Theory]
    [InlineData("1s  2m\t3h 4d ", "1000 120000 10800000 345600000")]
    [InlineData("", null)]
    [InlineData("5", null)]
    [InlineData("0s", null)]
    [InlineData("-1s", null)]
    [InlineData("500ms", null)]
    [InlineData("1s,5s", null)]
    [InlineData("1s 3651d", null)]
    public void The_setting_has_the_syntax_of_RocketMQ(string text, string? expectedMs) =>
        Assert.Equal(
            expectedMs,
            RocketMqDelayLevels.TryParse(text) is { } levels
                ? string.Join(' ', Enumerable.Range(1, levels.LevelMax).Select(levels.DelayMsOf))
                : null
        );

    [Fact]
    public void A_message_has_the_delay_of_its_level_and_a_higher_level_is_rejected() =>
        _broker.RunRocketMq(async client =>
        {
            await client.CallAsync(SendOf("t", "m", "DELAY=3")).ExpectAsync(ResponseCode.MessageIllegal, "rocketmq.delay.levels");
            await client.SendAsync("t", "m", "DELAY=2");
            await ExpectAfterAsync(client, "t", seconds: 12);
        });

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_retry_beyond_the_levels_has_the_last_one(bool isSentBack) =>
        _broker.RunRocketMq(async client =>
        {
            await client.SendAsync("t", "m");
            var copy = SendOf("%RETRY%g", "m", "DELAY=19");
            copy["j"] = "16";
            await client.CallAsync(isSentBack ? RequestOf(RequestCode.SendBack, "group=g originTopic=t offset=0") : copy).ExpectAsync();
            await ExpectAfterAsync(client, "%RETRY%g", seconds: 12);
        });

    [Fact]
    public void A_changed_setting_applies_without_a_restart() =>
        _broker.RunRocketMq(async client =>
        {
            using var kafka = await _broker.ConnectAsync();
            await client.CallAsync(SendOf("t", "m", "DELAY=3")).ExpectAsync(ResponseCode.MessageIllegal);
            Assert.NotEqual(ErrorCode.None, await SetLevelsAsync(kafka, "1s,2s"));
            Assert.Equal(ErrorCode.None, await SetLevelsAsync(kafka, "1s 2s 7s"));
            await client.SendAsync("t", "m", "DELAY=3");
            await ExpectAfterAsync(client, "t", seconds: 7);
        });

    private static async Task<ErrorCode> SetLevelsAsync(TestConnection kafka, string levels)
    {
        var change = new IncrementalAlterConfigsRequest { Resources = [new() { ResourceType = 4, ResourceName = "" }] };
        change.Resources[0].Configs = [new() { Name = RocketMqDelayLevels.Key, Value = levels }];
        return (await kafka.CallAsync(change, 1)).Responses[0].ErrorCode;
    }

    private async Task ExpectAfterAsync(RocketMqClient client, string topic, int seconds)
    {
        var started = _broker.World.Now;
        Assert.Equal(["m"], BodiesOf(await client.PullAsync("g", topic, 0, "suspendTimeoutMillis=15000")));
        Assert.InRange((_broker.World.Now - started).TotalSeconds, seconds - 0.5, seconds + 1);
    }
}
