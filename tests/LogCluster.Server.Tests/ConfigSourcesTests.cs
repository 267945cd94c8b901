using System.Collections;
using System.Text;
using LogCluster.Metadata.Configuration;
using LogCluster.Server.Configuration;

namespace LogCluster.Server.Tests;

public sealed class ConfigSourcesTests : IDisposable
{
    private readonly string _file = Path.GetTempFileName();

    public void Dispose() => File.Delete(_file);

    [Fact]
    public void The_command_line_overrides_the_environment_and_that_overrides_the_file()
    {
        File.WriteAllText(_file, "num.partitions=2\nlog.retention.ms=20\nlog.segment.bytes=2000000");
        var environment = new Hashtable
        {
            ["LOGCLUSTER_NUM_PARTITIONS"] = "3",
            ["LOGCLUSTER_LOG_RETENTION_MS"] = "30",
            ["OTHER"] = "x",
        };
        var config = ConfigSources.Load(_file, environment, ["num.partitions=4"], out var fault);
        Assert.Null(fault);
        Assert.Equal((4, 30, 2_000_000), (config!.NumPartitions, config.LogRetentionMs, config.LogSegmentBytes));
        Assert.Equal("--set", config.Effective("num.partitions").Origin);
        Assert.Equal("LOGCLUSTER_LOG_RETENTION_MS", config.Effective("log.retention.ms").Origin);
        Assert.Equal($"{_file}:3", config.Effective("log.segment.bytes").Origin);
        Assert.False(config.IsGiven("log.flush.interval.ms"));
    }

    [Fact]
    public void An_environment_variable_needs_the_prefix_only_once_and_the_full_name_overrides_it()
    {
        const string Prefix = "logcluster.";
        Assert.All(ConfigTable.Of(ConfigScope.Broker).Where(key => key.Name.StartsWith(Prefix, StringComparison.Ordinal)), key =>
        {
            Assert.Null(ConfigTable.Find(ConfigScope.Broker, key.Name[Prefix.Length..]));
            var name = key.Name.Replace('.', '_').ToUpperInvariant();
            var values = EnvironmentSettings.Read(new Hashtable { [name] = "short", [$"LOGCLUSTER_{name}"] = "full" });
            Assert.Equal([$"{key.Name}=short", $"{key.Name}=full"], values.Select(value => $"{value.Key}={value.Value}"));
        });
    }

    [Fact]
    public void The_environment_may_name_the_file()
    {
        File.WriteAllText(_file, "num.partitions=2");
        var config = ConfigSources.Load(null, new Hashtable { ["LOGCLUSTER_CONFIG"] = _file }, [], out _);
        Assert.Equal(2, config!.NumPartitions);
    }

    [Theory]
    [InlineData("num.partition=1", "num.partitions")]
    [InlineData("num.partitions=x", "num.partitions")]
    [InlineData("num.partitions=0", "num.partitions")]
    [InlineData("log.retention.hours=0", "log.retention.hours")]
    [InlineData("replica.lag.time.max.ms=100", "replica.fetch.wait.max.ms")]
    [InlineData("broker.heartbeat.interval.ms=0", "broker.heartbeat.interval.ms")]
    [InlineData("max.connections.per.ip.overrides=10.0.0.0/8:5", "one host name or address")]
    [InlineData("nothing", "name=value")]
    [InlineData("=1", "name=value")]
    public void A_fault_is_reported_in_one_sentence(string assignment, string mentioned)
    {
        Assert.Null(ConfigSources.Load(null, new Hashtable(), [assignment], out var fault));
        Assert.Contains(mentioned, fault, StringComparison.Ordinal);
        Assert.EndsWith(".", fault, StringComparison.Ordinal);
    }

    [Fact]
    public void A_file_in_latin1_is_rejected_instead_of_garbled()
    {
        File.WriteAllText(_file, "ssl.key.password=grün", Encoding.Latin1);
        Assert.Null(ConfigSources.Load(_file, new Hashtable(), [], out var fault));
        Assert.Contains($"{_file} is not UTF-8 text", fault, StringComparison.Ordinal);
    }

    [Fact]
    public void An_empty_variable_is_named()
    {
        Assert.Null(ConfigSources.Load(null, new Hashtable { ["KAFKA_LOG_RETENTION_MS"] = "" }, [], out var fault));
        Assert.Equal("log.retention.ms is empty (KAFKA_LOG_RETENTION_MS); give it a value, or remove it.", fault);
    }

    [Fact]
    public void Keys_of_topics_and_clients_do_not_stop_the_start()
    {
        File.WriteAllText(_file, "fetch.message.max.bytes=9");
        var config = ConfigSources.Load(_file, new Hashtable { ["KAFKA_CFG_MAX_MESSAGE_BYTES"] = "9" }, [], out _);
        Assert.Equal(["fetch.message.max.bytes", "max.message.bytes"], config!.Ignored);
    }

    [Fact]
    public void The_keys_for_sockets_reach_the_network()
    {
        string[] settings =
        [
            "socket.listen.backlog.size=1",
            "socket.receive.buffer.bytes=2",
            "socket.send.buffer.bytes=3",
            "socket.request.max.bytes=4",
        ];
        var options = NodeHost.NetworkOptions(ConfigSources.Load(null, new Hashtable(), settings, out _)!);
        Assert.Equal((1, 2, 3, 4), (options.Backlog, options.ReceiveBufferBytes, options.SendBufferBytes, options.FrameBytesMax));
    }

    [Fact]
    public void A_file_that_cannot_be_read_is_named()
    {
        Assert.Null(ConfigSources.Load("/no/such/file", new Hashtable(), [], out var fault));
        Assert.Contains("/no/such/file", fault, StringComparison.Ordinal);
    }

    [Fact]
    public void A_value_may_contain_an_equals_sign()
    {
        var config = ConfigSources.Load(null, new Hashtable(), ["broker.rack = a=b "], out _);
        Assert.Equal("a=b", config!.BrokerRack);
    }

    [Fact]
    public void A_value_may_refer_to_a_variable_or_to_a_file()
    {
        File.WriteAllText(_file, "rack=a");
        string[] providers =
        [
            "config.providers=env,file",
            "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
            "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
        ];
        var config = ConfigSources.Load(
            null,
            new Hashtable { ["NODE_IP"] = "10.0.0.7" },
            [.. providers, "advertised.listeners=OUT://${env:NODE_IP}:31001", $"broker.rack=${{file:{_file}:rack}}-${{other:x}}"],
            out _
        );
        Assert.Equal(("OUT://10.0.0.7:31001", "a-${other:x}"), (config!.Text("advertised.listeners"), config.BrokerRack));
    }

    [Theory]
    [InlineData("EnvVarConfigProvider", "broker.rack refers to ${env:ZONE}, which does not exist.")]
    [InlineData("VaultConfigProvider", "VaultConfigProvider")]
    public void A_reference_that_leads_nowhere_stops_the_start(string provider, string mentioned)
    {
        Assert.Null(
            ConfigSources.Load(
                null,
                new Hashtable(),
                ["config.providers=env", $"config.providers.env.class={provider}", "broker.rack=${env:ZONE}"],
                out var fault
            )
        );
        Assert.Contains(mentioned, fault, StringComparison.Ordinal);
    }
}
