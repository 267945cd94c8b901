using System.Collections;
using LogCluster.Server.Configuration;

namespace LogCluster.Server.Tests;

public sealed class EnvironmentSettingsTests
{
    private static string[] Read(params string[] variables) =>
        [.. EnvironmentSettings.Read(Environment(variables)).Select(value => $"{value.Key}={value.Value}")];

    internal static Hashtable Environment(string[] variables)
    {
        var environment = new Hashtable();
        foreach (var variable in variables)
            environment[variable.Split('=', 2)[0]] = variable.Split('=', 2)[1];
        return environment;
    }

    [Fact]
    public void Variables_of_the_apache_kafka_image_are_settings() =>
        Assert.Equal(
            ["listener.security.protocol.map=A:PLAINTEXT", "node.id=3"],
            Read("KAFKA_NODE_ID=3", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT")
        );

    [Fact]
    public void Our_own_variables_come_last_and_so_count_more() =>
        Assert.Equal(
            ["num.partitions=1", "num.partitions=2", "num.partitions=3"],
            Read("LOGCLUSTER_NUM_PARTITIONS=3", "KAFKA_CFG_NUM_PARTITIONS=2", "KAFKA_NUM_PARTITIONS=1")
        );

    [Fact]
    public void Two_underscores_stand_for_one_and_three_for_a_hyphen() => Assert.Equal(["a_b.c-d=x"], Read("LOGCLUSTER_A__B_C___D=x"));

    [Theory]
    [InlineData("KAFKA_HEAP_OPTS")]
    [InlineData("KAFKA_LOG4J_ROOT_LOGLEVEL")]
    [InlineData("KAFKA_PORT")]
    [InlineData("KAFKA_PORT_9092_TCP_ADDR")]
    [InlineData("KAFKA_SERVICE_HOST")]
    [InlineData("LOGCLUSTER_SERVICE_PORT_KAFKA")]
    [InlineData("LOGCLUSTER_PORT")]
    [InlineData("LOGCLUSTER_VERSION")]
    [InlineData("CLUSTER_ID")]
    public void Variables_that_are_no_settings_are_skipped(string name)
    {
        Assert.Empty(Read($"{name}=x"));
        Assert.Empty(EnvironmentSettings.Ignored(Environment([$"{name}=x"])));
    }

    [Fact]
    public void Other_variables_of_Kafka_are_ignored_by_name()
    {
        string[] variables = ["KAFKA_NUM_PARTITION=3", "KAFKA_NUM_PARTITIONS=3"];
        Assert.Single(Read(variables));
        Assert.Equal(
            ["KAFKA_NUM_PARTITION (the nearest known key is num.partitions)"],
            EnvironmentSettings.Ignored(Environment(variables))
        );
    }

    [Theory]
    [InlineData("LOGCLUSTER_HEADLESS")]
    [InlineData("LOGCLUSTER_0")]
    [InlineData("LOGCLUSTER_EXTERNAL_BOOTSTRAP")]
    [InlineData("KAFKA_UI")]
    public void The_links_of_any_Kubernetes_service_are_skipped(string service)
    {
        string[] links =
        [
            "SERVICE_HOST=10.0.0.1",
            "SERVICE_PORT=80",
            "SERVICE_PORT_TCP_CLIENT=80",
            "PORT=tcp://10.0.0.1:80",
            "PORT_80_TCP_PORT=80",
            "PORT_80_TCP=tcp://10.0.0.1:80",
            "PORT_80_TCP_ADDR=10.0.0.1",
            "PORT_53_UDP_PROTO=udp",
        ];
        string[] variables = [.. links.Select(link => $"{service}_{link}")];
        Assert.Empty(Read(variables));
        Assert.Empty(EnvironmentSettings.Ignored(Environment(variables)));
    }

    [Fact]
    public void A_port_with_a_plain_number_is_no_service_link() => Assert.Equal(["client.port=80"], Read("LOGCLUSTER_CLIENT_PORT=80"));
}
