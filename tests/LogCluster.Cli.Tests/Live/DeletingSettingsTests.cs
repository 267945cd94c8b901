using LogCluster.Cli.Tests.Support;

namespace LogCluster.Cli.Tests.Live;

/// <summary>A setting that deletes data shows how much, and requires <c>--execute</c>.</summary>
public sealed class DeletingSettingsTests(LiveBroker live) : IClassFixture<LiveBroker>
{
    private const string OldRecords = "--timestamp 2023-11-14";

    private Logctl Logctl => live.Logctl;

    [Theory]
    [InlineData("config alter topic/TOPIC --set retention.ms=1d", "retention.ms", "older than that: 3 records")]
    [InlineData("topics alter TOPIC --partitions 2 --set retention.bytes=1", "retention.bytes", "beyond that size: about 4 records")]
    [InlineData("config alter topic/TOPIC --append cleanup.policy=compact", "cleanup.policy", "each key, in currently 4 records")]
    [InlineData("topics apply FILE", "retention.ms", "older than that: 3 records")]
    public async Task A_stricter_limit_requires_execute(string command, string key, string amount)
    {
        var topic = await live.NewTopicAsync(1);
        await Logctl.LinesAsync($"produce {topic} --key k {OldRecords}", "a\nb\nc");
        await Logctl.LinesAsync($"produce {topic} --key k", "d");
        using var directory = new TemporaryDirectory();
        var file = directory.Write("topics.json", $$$"""[{"name": "{{{topic}}}", "partitions": 2, "config": {"retention.ms": "1d"}}]""");
        var typed = command.Replace("TOPIC", topic, StringComparison.Ordinal).Replace("FILE", file, StringComparison.Ordinal);

        (await Logctl.RunAsync(typed)).Failed(1, amount).Failed(1, "Use --execute to make the change in cluster ");
        (await Logctl.RunAsync($"{typed} --dry-run")).Failed(0, amount).Failed(0, $" at {live.Broker.Bootstrap}.");
        Assert.NotEqual(["topic"], await Logctl.ColumnsAsync($"config describe topic/{topic} --key {key}", "source"));
        Assert.Equal(["1"], await Logctl.ColumnsAsync($"topics list {topic}", "partitions"));
        await Logctl.LinesAsync($"{typed} --execute");
        Assert.Equal(["topic"], await Logctl.ColumnsAsync($"config describe topic/{topic} --key {key}", "source"));
    }

    [Fact]
    public async Task A_limit_that_deletes_nothing_applies_immediately()
    {
        var topic = await live.NewTopicAsync(1);
        await Logctl.LinesAsync($"produce {topic}", "new");
        await Logctl.LinesAsync($"config alter topic/{topic} --set retention.ms=1d --set retention.bytes=1GB");
        Assert.Empty((await Logctl.RunAsync($"config alter topic/{topic} --set retention.ms=2d")).Succeeded().Errors);
        Assert.Equal(["172800000"], await Logctl.ColumnsAsync($"config describe topic/{topic} --key retention.ms", "value"));
    }

    [Fact]
    public async Task The_TTL_of_a_share_group_shows_the_records_that_expire()
    {
        var topic = await live.NewTopicAsync(1);
        await Logctl.LinesAsync($"queues create {topic}-workers --topic {topic}");
        await Logctl.LinesAsync($"produce {topic} {OldRecords}", "a\nb");
        await Logctl.LinesAsync($"produce {topic}", "new");
        var typed = $"config alter group/{topic}-workers --set share.record.ttl.ms=86400000";
        (await Logctl.RunAsync(typed)).Failed(1, "older than that: up to 2 records");
        await Logctl.LinesAsync($"{typed} --execute");
        await Logctl.LinesAsync($"config alter group/{topic}-workers --set share.record.ttl.ms=172800000");
    }

    [Fact]
    public async Task Inherited_limits_count_for_the_topics_that_use_them()
    {
        await using var node = await BrokerProcess.StartAsync();
        var logctl = new Logctl(node.Bootstrap);
        await logctl.LinesAsync("config alter broker --set log.retention.ms=-1");
        await logctl.LinesAsync("topics create inherits");
        await logctl.LinesAsync("topics create own --config retention.ms=-1");
        await logctl.LinesAsync($"produce inherits {OldRecords}", "a\nb");
        await logctl.LinesAsync($"produce own {OldRecords}", "a\nb\nc");

        (await logctl.RunAsync("config alter broker --set log.retention.ms=1d")).Failed(1, "older than that: 2 records");
        (await logctl.RunAsync("config alter broker --unset log.retention.ms")).Failed(1, "older than that: 2 records");
        await logctl.LinesAsync("config alter broker --unset log.retention.ms --execute");
        (await logctl.RunAsync("config alter topic/own --unset retention.ms")).Failed(1, "older than that: 3 records");
        // Kafka's script has no --execute.
        await logctl.LinesAsync("config --alter --topic own --delete-config retention.ms");
    }

    [Fact]
    public async Task A_policy_shows_the_messages_that_it_removes()
    {
        await using var node = await AmqpNodes.StartWithVariablesAsync("RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=secret");
        var logctl = new Logctl(node.Nodes[0].Bootstrap).With("LOGCLUSTER_USER", "app").With("LOGCLUSTER_PASSWORD", "secret");
        await logctl.LinesAsync("queues create jobs");
        await logctl.LinesAsync("queues publish jobs", "a\nb\nc\nd\ne");
        await logctl.UntilAsync("5", "queues list", "ready");

        const string Cap = "amqp policies set cap --pattern jobs --definition max-length=2";
        (await logctl.RunAsync(Cap)).Failed(1, "max-length removes up to 3 messages from jobs");
        (await logctl.RunAsync($"{Cap},max-lenght=3 --dry-run")).Failed(1, "invalid key 'max-lenght'");
        (await logctl.RunAsync("amqp policies set ttl --pattern x --definition message-ttl=soon --dry-run")).Failed(1, "message-ttl");
        (await logctl.RunAsync("amqp operator-policies set ae --pattern x --definition alternate-exchange=a --dry-run")).Failed(
            1,
            "limits"
        );
        Assert.Empty(await logctl.ColumnsAsync("amqp policies list", "name"));
        await logctl.LinesAsync("amqp policies set full --pattern jobs --priority 1 --definition max-length=2,overflow=reject-publish");
        await logctl.LinesAsync(Cap);
        (await logctl.RunAsync("amqp policies delete full")).Failed(0, "max-length removes up to 3 messages from jobs");
        (await logctl.RunAsync("amqp operator-policies set ttl --pattern . --definition message-ttl=1")).Failed(1, "up to 5 messages");
        await logctl.LinesAsync($"{Cap} --priority 2 --execute");
        await logctl.UntilAsync("2", "queues list", "ready");
    }
}
