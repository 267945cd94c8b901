using LogCluster.Rules;

namespace LogCluster.Server.Configuration;

/// <summary>Explains how to replace RabbitMQ's peer discovery with a controller quorum that still requires authentication.</summary>
internal static class RabbitClusterAdvice
{
    private const int NodesMin = 3;

    /// <summary>Returns the startup error, which ends with environment variables in Compose syntax.</summary>
    /// <param name="discovery">The settings that name peers or a discovery backend; not empty.</param>
    public static string For(List<RabbitSetting> discovery)
    {
        var hosts = discovery
            .Select(one => one.Value.Split('@').ElementAtOrDefault(1))
            .OfType<string>()
            .Distinct(StringComparer.Ordinal)
            .ToList();
        while (hosts.Count < NodesMin)
            hosts.Add($"HOST{hosts.Count + 1}");
        var perNode = hosts.Select(
            (host, index) =>
                $"""
                    On {host}:
                      LOGCLUSTER_NODE_ID: '{index + 1}'
                      LOGCLUSTER_ADVERTISED_LISTENERS: 'PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093'
                    """
        );
        return $$"""
            {{discovery[0].Origin}} configures a RabbitMQ cluster, but LogCluster nodes find each other differently.
            Do not just remove it: each node would then have its own queues. To form a cluster of at least three nodes, add these
            environment variables, and choose a secret NODE_PASSWORD. A cluster creates no guest user, so also set a default user or
            load definitions. See docs/getting-started/containers.md.
            On every node:
              LOGCLUSTER_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: '{{string.Join(',', hosts.Select(host => $"{host}:9093"))}}'
              LOGCLUSTER_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE: 'true'
              LOGCLUSTER_CONTROLLER_LISTENER_NAMES: 'CONTROLLER'
              LOGCLUSTER_INTER_BROKER_LISTENER_NAME: 'PLAINTEXT'
              LOGCLUSTER_LISTENERS: 'PLAINTEXT://:9092,CONTROLLER://:9093'
              LOGCLUSTER_LISTENER_SECURITY_PROTOCOL_MAP: 'PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT'
              LOGCLUSTER_DEFAULT_REPLICATION_FACTOR: '3'
              LOGCLUSTER_MIN_INSYNC_REPLICAS: '2'
              LOGCLUSTER_SASL_ENABLED_MECHANISMS: 'SCRAM-SHA-256,SCRAM-SHA-512'
              LOGCLUSTER_SASL_MECHANISM_INTER_BROKER_PROTOCOL: 'SCRAM-SHA-512'
              LOGCLUSTER_SASL_MECHANISM_CONTROLLER_PROTOCOL: 'SCRAM-SHA-512'
              LOGCLUSTER_SASL_JAAS_CONFIG: '{{NodeLogin}}'
              LOGCLUSTER_INITIAL_SCRAM_USERS: 'SCRAM-SHA-512=[name=logcluster-node,password=${NODE_PASSWORD:?}]'
              LOGCLUSTER_SUPER_USERS: 'User:logcluster-node'
              LOGCLUSTER_AUTHORIZER_CLASS_NAME: '{{AccessPolicy.ClassName}}'
              LOGCLUSTER_AMQP_ADMINISTRATOR_MANAGES_CLUSTER: 'true'
            {{string.Join('\n', perNode)}}
            """;
    }

    /// <summary>The credentials of the nodes. Compose stops while the variable is unset, so no cluster gets a known password.</summary>
    private static string NodeLogin =>
        """org.apache.kafka.common.security.scram.ScramLoginModule required username="logcluster-node" password="${NODE_PASSWORD:?}";""";
}
