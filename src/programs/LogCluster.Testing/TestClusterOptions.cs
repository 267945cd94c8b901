namespace LogCluster.Testing;

/// <summary>The configuration of a <see cref="TestCluster"/>. The default is one node without security.</summary>
public sealed class TestClusterOptions
{
    /// <summary>
    /// The number of nodes, from 1 to 9; the default is 1. With three or more, topics have three replicas and survive the loss of a node.
    /// </summary>
    public int NodeCount { get; init; } = 1;

    /// <summary>Whether clients must use TLS. <see cref="TestCluster.CaCertificatePem"/> has the certificate to trust.</summary>
    public bool UseTls { get; init; }

    /// <summary>Whether the cluster has a schema registry, at <see cref="TestCluster.SchemaRegistryUrl"/>.</summary>
    public bool UseSchemaRegistry { get; init; }

    /// <summary>Passwords by user name. With any entry, clients must authenticate: with SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN.</summary>
    public IDictionary<string, string> Users { get; } = new Dictionary<string, string>(StringComparer.Ordinal);

    /// <summary>
    /// The name of the super user, who must be in <see cref="Users"/>. If set, all other users require ACLs. Null, the default, disables
    /// authorization.
    /// </summary>
    public string? SuperUser { get; init; }

    /// <summary>
    /// The name under which containers reach this computer, such as <c>host.docker.internal</c>. Each node then opens more ports, on
    /// all IPv4 addresses, so other computers may reach them too. Null, the default, keeps the cluster on loopback.
    /// </summary>
    public string? HostForContainers { get; init; }

    /// <summary>
    /// The first node's RocketMQ name server port. Set 9876 for code that connects to <c>localhost:9876</c>; startup fails if the port is
    /// in use. The default, 0, selects a free port, so that tests can run in parallel.
    /// </summary>
    public int RocketMqPort { get; init; }

    /// <summary>
    /// Settings of every node, as in Kafka's <c>server.properties</c>. The cluster chooses ids, roles, listeners and voters itself.
    /// </summary>
    public IDictionary<string, string> Settings { get; } = new Dictionary<string, string>(StringComparer.Ordinal);

    /// <summary>
    /// The time limit for startup and each wait operation, after which they throw <see cref="TimeoutException"/>. The default is a minute.
    /// </summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromMinutes(1);
}
