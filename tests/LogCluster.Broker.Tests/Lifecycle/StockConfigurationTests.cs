using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Checkpoints;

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
        ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"),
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
    public void A_node_takes_the_broker_id_of_an_older_file()
    {
        using var broker = new TestBroker(("broker.id", "5"));
        Assert.Equal(5, broker.Node.Self.Value);
    }
}
