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
    public void Variables_of_the_apache_kafka_image_are_settings() => Assert.Equal(
        ["listener.security.protocol.map=A:PLAINTEXT", "node.id=3"],
        Read("KAFKA_NODE_ID=3", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT"));

    [Fact]
    public void Our_own_variables_come_last_and_so_count_more() =>
        Assert.Equal(
            ["num.partitions=1", "num.partitions=2", "num.partitions=3"],
            Read("LOGCLUSTER_NUM_PARTITIONS=3", "KAFKA_CFG_NUM_PARTITIONS=2", "KAFKA_NUM_PARTITIONS=1"));

    [Fact]
    public void Two_underscores_stand_for_one_and_three_for_a_hyphen() =>
        Assert.Equal(["a_b.c-d=x"], Read("LOGCLUSTER_A__B_C___D=x"));

    [Theory]
    [InlineData("KAFKA_HEAP_OPTS")]
    [InlineData("KAFKA_LOG4J_ROOT_LOGLEVEL")]
    [InlineData("KAFKA_PORT")]
    [InlineData("KAFKA_PORT_9092_TCP_ADDR")]
    [InlineData("KAFKA_SERVICE_HOST")]
    [InlineData("LOGCLUSTER_SERVICE_PORT_KAFKA")]
    [InlineData("LOGCLUSTER_PORT")]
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
        Assert.Equal(["KAFKA_NUM_PARTITION"], EnvironmentSettings.Ignored(Environment(variables)));
    }
}
