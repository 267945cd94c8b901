using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol;
using LogCluster.Storage.Checkpoints;
using Microsoft.Extensions.Logging;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>A node on the settings of the server.properties that Kafka comes with. It formats itself.</summary>
public sealed class StockConfigurationTests
{
    private static readonly (string Key, string Value)[] Stock =
    [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.quorum.bootstrap.servers", "localhost:9093"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("inter.broker.listener.name", "PLAINTEXT"),
        ("advertised.listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ("controller.listener.names", "CONTROLLER"),
        (
            "listener.security.protocol.map",
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"
        ),
        ("num.network.threads", "3"),
        ("num.io.threads", "8"),
        ("socket.send.buffer.bytes", "102400"),
        ("socket.receive.buffer.bytes", "102400"),
        ("socket.request.max.bytes", "104857600"),
        ("log.dirs", "/tmp/kraft-combined-logs"),
        ("num.partitions", "1"),
        ("num.recovery.threads.per.data.dir", "1"),
        ("offsets.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
        ("log.retention.hours", "168"),
        ("log.segment.bytes", "1073741824"),
        ("log.retention.check.interval.ms", "300000"),
    ];

    [Fact]
    public void A_node_with_the_settings_of_Kafkas_server_properties_formats_itself_and_starts_again()
    {
        using var broker = new TestBroker(Stock);
        var ignored = Assert.Single(broker.Log, entry => entry.EventId == EventIds.SettingsWithoutEffect).Message;
        Assert.All(["num.network.threads", "num.io.threads"], key => Assert.Contains(key, ignored, StringComparison.Ordinal));
        broker.Run(async connection => await connection.CreateTopicAsync("t"));
        var meta = MetaProperties.Read(broker.Machine.Disk, "/tmp/kraft-combined-logs")!;
        Assert.False(meta.DirectoryId.IsZero);
        Assert.True(broker.Node.IsActiveController);
        broker.Stop();
        broker.Start();
        Assert.Equal(meta, MetaProperties.Read(broker.Machine.Disk, "/tmp/kraft-combined-logs"));
        broker.Run(async connection => await connection.CreateTopicAsync("u"));
    }

    [Fact]
    public void One_warning_names_the_keys_of_older_versions_and_of_vendors()
    {
        using var broker = new TestBroker(("log.message.format.version", "3.0"), ("confluent.support.metrics.enable", "false"));
        var warning = Assert
            .Single(broker.Log, entry => entry.Level == LogLevel.Warning && entry.EventId != EventIds.ListenersOpen)
            .Message;
        Assert.EndsWith(": confluent.support.metrics.enable, log.message.format.version", warning, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("max.message.bytes", "message.max.bytes")]
    [InlineData("fetch.message.max.bytes", "message.max.bytes")]
    [InlineData("retention.ms", "log.retention.ms")]
    public void The_warning_for_a_key_of_topics_or_clients_names_the_key_of_the_broker(string key, string own)
    {
        using var broker = new TestBroker((key, "5000000"));
        var warning = Assert.Single(broker.Log, entry => entry.EventId == EventIds.ForeignSettings).Message;
        Assert.EndsWith($": {key} (the broker's key is {own})", warning, StringComparison.Ordinal);
    }

    [Fact]
    public void A_dynamic_change_without_effect_is_logged_once()
    {
        string[] idle = ["background.threads", "listener.name.plaintext.max.connections"];
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            foreach (var key in idle.Concat(["max.connections", "leader.replication.throttled.rate"]))
            {
                var request = new IncrementalAlterConfigsRequest
                {
                    Resources =
                    [
                        new()
                        {
                            ResourceType = 4,
                            ResourceName = "1",
                            Configs = [new() { Name = key, Value = "300" }],
                        },
                    ],
                };
                Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, version: 1)).Responses[0].ErrorCode);
            }

            await broker.Delay(TimeSpan.FromSeconds(1));
        });
        var lines = broker.Log.Where(entry => entry.EventId is EventIds.SettingsWithoutEffect or EventIds.ForeignSettings);
        Assert.Equal(idle, lines.Select(entry => entry.Message.Split(": ")[^1]));
    }

    [Theory]
    [InlineData("PLAINTEXT://localhost:9092", "", 0)]
    [InlineData("PLAINTEXT://[::1]:9092,CONTROLLER://:9093", "1@localhost:9093", 0)]
    [InlineData("PLAINTEXT://:9092", "", 3000)]
    [InlineData("PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093", "1@localhost:9093,2@localhost:9193", 3000)]
    public void Only_a_lone_node_on_loopback_does_not_wait_for_more_members_of_a_group(string listeners, string voters, int delayMs)
    {
        var config =
            voters.Length == 0
                ? NodeConfig.Of(("listeners", listeners))
                : NodeConfig.Of(
                    ("listeners", listeners),
                    ("controller.listener.names", "CONTROLLER"),
                    ("controller.quorum.voters", voters)
                );
        Assert.Equal(delayMs, BrokerNode.Check(config, "/").GroupInitialRebalanceDelayMs);
    }

    [Theory]
    [InlineData("leader.imbalance.check.interval.seconds")]
    [InlineData("unclean.leader.election.interval.ms")]
    [InlineData("replica.lag.time.max.ms")]
    [InlineData("log.initial.task.delay.ms")]
    public void A_node_works_with_the_largest_number_for_never(string key)
    {
        using var broker = new TestBroker((key, $"{long.MaxValue}"));
        broker.Run(connection => connection.CreateTopicAsync("t"));
        Assert.Empty(broker.Failures);
    }

    [Fact]
    public void A_node_takes_the_directory_of_an_older_file()
    {
        using var broker = new TestBroker(("log.dir", "/one"));
        Assert.True(broker.Machine.Disk.FileExists("/one/meta.properties"));
    }

    [Fact]
    public void A_node_takes_the_broker_id_of_an_older_file()
    {
        using var broker = new TestBroker(("broker.id", "5"));
        Assert.Equal(5, broker.Node.Self.Value);
    }
}
