using LogCluster.Broker;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Server.Configuration;

namespace LogCluster.Server.Tests;

/// <summary>Variables that were written for the images of Apache, Confluent and Bitnami.</summary>
public sealed class ContainerImagesTests
{
    private const string Roles = "KAFKA_PROCESS_ROLES=broker,controller";
    private const string ZooKeeper = "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181";
    private const string OneReplica = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1";
    private const string BitnamiRoles = "KAFKA_CFG_PROCESS_ROLES=broker,controller";

    /// <param name="variables">With spaces between them.</param>
    /// <param name="paths">The files and directories that exist, with spaces between them.</param>
    private static NodeConfig? Load(string variables, string paths, out string? fault)
    {
        var config = ConfigSources.Load(
            null,
            EnvironmentSettingsTests.Environment(variables.Split(' ')),
            [],
            out fault,
            paths.Split(' ').Contains
        );
        try
        {
            return config is null ? null : BrokerNode.Check(config, "/");
        }
        catch (BrokerConfigurationException e)
        {
            fault = e.Message;
            return null;
        }
    }

    [Theory]
    [InlineData("KAFKA_CFG_NODE_ID=0", "", "node.id", "0")]
    [InlineData("KAFKA_NODE_ID=3 CLUSTER_ID=a", "", "logcluster.cluster.id", "a")]
    [InlineData("CLUSTER_ID=a", "", "logcluster.cluster.id", null)]
    [InlineData("KAFKA_KRAFT_CLUSTER_ID=b", "", "logcluster.cluster.id", "b")]
    [InlineData("KAFKA_KRAFT_CLUSTER_ID=b KAFKA_CLUSTER_ID=c", "", "logcluster.cluster.id", "c")]
    [InlineData("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:19092 KAFKA_LISTENERS=", "", "listeners", "PLAINTEXT://:19092")]
    [InlineData("KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:19092 KAFKA_LISTENERS=PLAINTEXT://:1", "", "listeners", "PLAINTEXT://:1")]
    [InlineData(Roles, "/var/lib/kafka", "log.dirs", "/var/lib/kafka/data")]
    [InlineData($"{ZooKeeper} {OneReplica} KAFKA_BROKER_ID=1", "/var/lib/kafka", "log.dirs", "/var/lib/kafka/data")]
    [InlineData(Roles, "/tmp/kafka-logs", "log.dirs", "/tmp/kafka-logs")]
    [InlineData(Roles, "", "log.dirs", null)]
    [InlineData($"{Roles} KAFKA_LOG_DIR=/mine", "/var/lib/kafka", "log.dirs", null)]
    [InlineData("KAFKA_LOG_RETENTION_MS=1", "/var/lib/kafka", "log.dirs", null)]
    [InlineData(BitnamiRoles, "/bitnami", "log.dirs", "/bitnami/kafka/data")]
    [InlineData(BitnamiRoles, "", "offsets.topic.replication.factor", "3")]
    [InlineData($"{BitnamiRoles} KAFKA_CFG_MAX_REQUEST_SIZE=1 KAFKA_CLIENT_PASSWORDS=", "", "node.id", "1")]
    [InlineData(BitnamiRoles, "", "ssl.client.auth", "required")]
    [InlineData($"{BitnamiRoles} KAFKA_TLS_CLIENT_AUTH=none", "", "ssl.client.auth", "none")]
    [InlineData("KAFKA_SSL_KEYSTORE_FILENAME=a KAFKA_SSL_KEYSTORE_LOCATION=/a", "", "ssl.keystore.location", "/a")]
    public void A_node_does_what_the_image_does(string variables, string paths, string key, string? value)
    {
        var config = Load(variables, paths, out var fault);
        Assert.Null(fault);
        Assert.Equal(value, config!.Text(key));
    }

    [Fact]
    public void The_cluster_id_of_Apaches_image_is_only_a_default()
    {
        const string Listeners = "KAFKA_LISTENERS=PLAINTEXT://:9092,C://:9093 KAFKA_CONTROLLER_LISTENER_NAMES=C";
        var id = Load($"{Listeners} KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093", "", out _)!.Effective("logcluster.cluster.id");
        Assert.Equal(("5L6g3nShT-eMCtK--X86sw", ConfigSource.Default), (id.Value, id.Source));
    }

    [Theory]
    [InlineData("KAFKA_CLIENT_PASSWORDS=secret", "", "KAFKA_CLIENT_PASSWORDS is set")]
    [InlineData("KAFKA_INTER_BROKER_PASSWORD_FILE=/secret", "", "KAFKA_INTER_BROKER_PASSWORD_FILE is set")]
    [InlineData("KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092", "", "GSSAPI")]
    [InlineData("KAFKA_CFG_AUTHORIZER_CLASS_NAME=Standard", "", "authorizers are not supported")]
    [InlineData("KAFKA_CFG_NUM_PARTITION=3", "", "the nearest known key is num.partitions")]
    [InlineData("KAFKA_NODE_ID_COMMAND=hostname", "", "KAFKA_NODE_ID_COMMAND")]
    [InlineData("KAFKA_INITIAL_CONTROLLERS=1@a:9093:id", "", "AUTO_JOIN_ENABLE")]
    [InlineData("KAFKA_BROKER_ID=2 KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181", "", "zookeeper.connect is not supported")]
    [InlineData($"{ZooKeeper} {OneReplica} KAFKA_BROKER_ID=0", "", "zookeeper.connect is not supported")]
    [InlineData($"{ZooKeeper} {OneReplica}", "", "zookeeper.connect is not supported")]
    [InlineData($"{ZooKeeper} KAFKA_BROKER_ID=1", "", "zookeeper.connect is not supported")]
    [InlineData("KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181 KAFKA_CFG_BROKER_ID=1", "", "zookeeper.connect is not supported")]
    [InlineData(Roles, "/var/lib/kafka data/meta.properties", "Set log.dirs")]
    [InlineData(
        "PATH=/",
        "/mnt/shared/config/server.properties",
        "Cannot read the configuration file /mnt/shared/config/server.properties"
    )]
    [InlineData("KAFKA_CLIENT_USERS=a", "", "KAFKA_CLIENT_USERS is set")]
    [InlineData("KAFKA_TLS_CLIENT_AUTH=required KAFKA_CFG_SSL_CLIENT_AUTH=none", "", "differ")]
    [InlineData("KAFKA_SSL_TRUSTSTORE_FILENAME=a", "", "Set ssl.truststore.location")]
    [InlineData("KAFKA_SSL_KEY_CREDENTIALS=a", "", "Set ssl.key.password")]
    [InlineData("KAFKA_OPTS=-Dcom.sun.net.ssl.checkRevocation=true", "", "revoked")]
    [InlineData("KAFKA_OPTS=-Djavax.net.ssl.trustStore=/secret", "", "only Java reads")]
    public void A_node_refuses_what_it_cannot_honour(string variables, string paths, string mentioned)
    {
        Assert.Null(Load(variables, paths, out var fault));
        Assert.Contains(mentioned, fault, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", fault, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("KAFKA_TLS_SSL_HOST_CLIENT_AUTH", "ssl_host")]
    [InlineData("KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH", "sasl_ssl")]
    [InlineData("KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_SSL_CLIENT_AUTH", "sasl_plaintext")]
    [InlineData("KAFKA_CFG_LISTENER_NAME_SASL_SSL_CLIENT_AUTH", "sasl")]
    public void A_variable_of_Bitnami_reaches_its_listener(string variable, string listener) =>
        Assert.Equal("required", Load($"{variable}=required", "", out _)!.OfListeners[$"listener.name.{listener}.ssl.client.auth"].Value);

    [Theory]
    [InlineData("KAFKA_NUM_PARTITIONS=2", "PLAINTEXT://localhost:9092")]
    [InlineData("LOGCLUSTER_CONTAINER=true", "PLAINTEXT://:9092")]
    [InlineData("LOGCLUSTER_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092", "PLAINTEXT://:9092")]
    [InlineData("LOGCLUSTER_LISTENERS=PLAINTEXT://:9092", "PLAINTEXT://:9092")]
    public void A_node_without_addresses_binds_to_loopback_and_an_image_opens_only_the_Kafka_port(string variable, string listener)
    {
        var environment = EnvironmentSettingsTests.Environment([variable]);
        var config = BrokerNode.Check(ConfigSources.Load(null, environment, [], out _, _ => false)!, "/");
        Assert.Equal([listener], config.List("listeners"), StringComparer.Ordinal);
        Assert.Empty(config.List("rocketmq.listeners"));
    }
}
