using LogCluster.Cli.Commands.Common;
using LogCluster.Security.Sasl;
using LogCluster.Security.Tls;

namespace LogCluster.Cli.Commands.Security;

/// <summary>Generates the files of a new cluster: mutual TLS between nodes, TLS and SCRAM for clients, and the authorizer.</summary>
/// <param name="root">The absolute base path for references between the files.</param>
/// <param name="port">The client port. Controllers use port + 1, and inter-broker traffic uses port + 2.</param>
/// <param name="isForDebian">Whether to use the Debian package's paths, the only paths that its service can access.</param>
internal sealed class SecureCluster(string root, IReadOnlyList<string> hosts, int port, bool isForDebian)
{
    public const string DebianConfiguration = "/etc/logcluster";

    /// <summary>The distance from the client port to the metrics port, as from 9092 to 9464.</summary>
    public const int MetricsPortOffset = 372;

    private const string DebianData = "/var/lib/logcluster";

    private readonly string _password = NewPassword.Generate();

    public string Bootstrap => Addresses(hosts, port);

    public List<ClusterFile> MakeFiles()
    {
        using var authority = new CertificateAuthority();
        List<ClusterFile> files =
        [
            new("ca.pem", "the CA certificate that all nodes and clients trust", authority.CertificatePem, IsPublic: true),
            new("ca.key", "signs node certificates; do not copy it to the nodes", authority.KeyPem),
            new("admin.properties", "admin credentials for logctl and Java clients", JavaClient),
            new("admin.librdkafka.conf", "admin credentials for librdkafka and kcat -F", NativeClient),
        ];
        var credentials = ScramNotation.Of("admin", _password);
        foreach (var (id, host) in hosts.Select((host, index) => (index + 1, host)))
        {
            files.Add(
                new(
                    $"node-{id}/node.pem",
                    $"the key and certificate of {host}, until {authority.NodesValidUntil:yyyy-MM-dd}",
                    authority.Issue(host)
                )
            );
            files.Add(new($"node-{id}/server.properties", $"the configuration of {host}", Node(id, host, credentials)));
        }

        return files;
    }

    private string JavaClient =>
        $"""
            bootstrap.servers={Bootstrap}
            security.protocol=SASL_SSL
            ssl.truststore.type=PEM
            ssl.truststore.location={PathOf("ca.pem")}
            sasl.mechanism=SCRAM-SHA-512
            sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="{_password}";
            """;

    private string NativeClient =>
        $"""
            bootstrap.servers={Bootstrap}
            security.protocol=SASL_SSL
            ssl.ca.location={Path.Combine(root, "ca.pem")}
            ssl.endpoint.identification.algorithm=https
            sasl.mechanism=SCRAM-SHA-512
            sasl.username=admin
            sasl.password={_password}
            """;

    private string Node(int id, string host, string credentials) =>
        $"""
            node.id={id}
            process.roles=broker,controller
            log.dirs={(isForDebian ? DebianData : PathOf($"node-{id}/data"))}
            controller.quorum.bootstrap.servers={Addresses(hosts, port + 1)}
            controller.quorum.auto.join.enable=true

            # Clients authenticate with SCRAM, and nodes with mTLS.
            listeners=CLIENT://{Addresses([host], port)},CONTROLLER://{Addresses([host], port + 1)},BROKER://{Addresses([host], port + 2)}
            listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL,BROKER:SSL
            controller.listener.names=CONTROLLER
            inter.broker.listener.name=BROKER
            listener.name.controller.ssl.client.auth=required
            listener.name.broker.ssl.client.auth=required
            listener.name.http.ssl.client.auth=requested
            sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512
            ssl.keystore.type=PEM
            ssl.keystore.location={PathOnNode($"node-{id}/node.pem")}
            ssl.truststore.type=PEM
            ssl.truststore.location={PathOnNode("ca.pem")}

            # Health and metrics. Node-level endpoints require no authentication, so keep this port inside your network.
            logcluster.http.listener=https://{Addresses([host], port + MetricsPortOffset)}

            # All other users may do only what ACLs allow.
            authorizer.class.name={AccessPolicy.ClassName}
            super.users=User:admin;User:{CertificateAuthority.NodeSubject}

            # The first password of admin, salted and hashed. Only a new cluster reads it.
            logcluster.initial.scram.users={credentials}
            """;

    private string PathOnNode(string name) => isForDebian ? $"{DebianConfiguration}/{Path.GetFileName(name)}" : PathOf(name);

    /// <summary>Returns the path of a file, escaped for a properties file, which Java reads as Latin-1.</summary>
    private string PathOf(string name) =>
        string.Concat(Path.Combine(root, name).Select(letter => letter is < ' ' or > '~' or '\\' ? $"\\u{(int)letter:x4}" : $"{letter}"));

    private static string Addresses(IEnumerable<string> hosts, int port) =>
        string.Join(',', hosts.Select(host => host.Contains(':', StringComparison.Ordinal) ? $"[{host}]:{port}" : $"{host}:{port}"));
}

/// <summary>A generated file of a secure cluster. Only its owner may read it, unless it is public.</summary>
internal sealed record ClusterFile(string Name, string Purpose, string Content, bool IsPublic = false);
