using Confluent.Kafka;

namespace LogCluster.Server.Tests.Authentication;

public sealed class SecuredClusterTests
{
    [Fact]
    [Trait("Category", "Slow")]
    public async Task Three_blank_nodes_form_a_cluster_over_SASL_SSL_renew_their_logins_and_restart()
    {
        using var ca = new TestAuthority();
        var addresses = Enumerable.Range(0, 6).Select(_ => $"127.0.0.1:{Ports.Free()}").ToArray();
        string[] common =
        [
            ca.Trust,
            ca.Store("node", ca.Issue("CN=node")),
            SecuredNode.ScramLogin("node"),
            "listener.name.controller.ssl.client.auth=required",
            "listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL",
            "security.inter.broker.protocol=SASL_SSL",
            "controller.listener.names=CONTROLLER",
            "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
            "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
            "sasl.mechanism.controller.protocol=SCRAM-SHA-256",
            $"logcluster.initial.scram.users=SCRAM-SHA-512=[name=node,password={SecuredNode.Password}]",
            "connections.max.reauth.ms=3000",
            $"controller.quorum.bootstrap.servers={string.Join(',', addresses[3..])}",
            "controller.quorum.auto.join.enable=true",
            "default.replication.factor=3",
            "min.insync.replicas=3",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:node",
        ];
        await using BrokerProcess first = Create(0),
            second = Create(1),
            third = Create(2);
        BrokerProcess[] nodes = [first, second, third];
        await Task.WhenAll(nodes.Select(SecuredNode.StartAsync));
        var config = new ProducerConfig
        {
            BootstrapServers = addresses[0],
            SecurityProtocol = SecurityProtocol.SaslSsl,
            SslCaLocation = ca.PathOf("ca.crt"),
            SaslMechanism = SaslMechanism.ScramSha512,
            SaslUsername = "node",
            SaslPassword = SecuredNode.Password,
            EnableIdempotence = true,
            MessageTimeoutMs = 60_000,
        };
        var values = Enumerable.Range(0, 48).Select(i => string.Join(' ', Enumerable.Range(i, 120_000))).ToArray();
        await ProduceAsync(values[..40]);
        await Task.WhenAll(nodes.Select(node => node.KillAsync()));
        await Task.WhenAll(nodes.Select(SecuredNode.StartAsync));
        await ProduceAsync(values[40..]);
        var file = ca.Write(
            "client.properties",
            "security.protocol=SASL_SSL",
            "sasl.mechanism=SCRAM-SHA-512",
            ca.Trust,
            SecuredNode.ScramLogin("node")
        );
        var read = await new Tool(
            Executables.Logctl,
            "consume",
            "large",
            "--from",
            "earliest",
            "-b",
            addresses[1],
            "--command-config",
            file
        ).OutputAsync();
        Assert.True(read == string.Join('\n', values) + '\n');
        Assert.DoesNotMatch(
            $"{SecuredNode.Password}|Exception|without authentication|before authenticating",
            string.Join('\n', nodes.SelectMany(node => node.Lines))
        );

        BrokerProcess Create(int i) =>
            BrokerProcess.Create([.. common, $"node.id={i + 1}", $"listeners=SASL_SSL://{addresses[i]},CONTROLLER://{addresses[i + 3]}"]);

        async Task ProduceAsync(string[] part)
        {
            using var producer = new ProducerBuilder<Null, string>(config).Build();
            await Task.WhenAll(part.Select(value => producer.ProduceAsync("large", new() { Value = value })));
        }
    }

    [Fact]
    public async Task A_node_without_security_says_so_and_loads_no_OpenSSL()
    {
        await using var node = await BrokerProcess.StartAsync(
            $"listeners=PLAINTEXT://:{Ports.Free()}",
            "listener.name.typo.ssl.client.auth=required"
        );
        Assert.DoesNotMatch("libssl", await File.ReadAllTextAsync($"/proc/{node.ProcessId}/maps"));
        await node.TerminateAsync();
        Assert.Matches("listener.name.typo", string.Join('\n', node.Lines));
        Assert.Contains("connect without authentication on PLAINTEXT://:", string.Join('\n', node.Lines), StringComparison.Ordinal);
    }
}
