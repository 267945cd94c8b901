using System.Net;
using System.Net.Sockets;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using LogCluster.Interop.Nodes;

namespace LogCluster.Interop.Gateways;

/// <summary>Behind HAProxy, a client keeps its name and its address.</summary>
public sealed class ProxiedLoginTests
{
    [Fact]
    public async Task Each_leader_sees_the_user_and_the_address_of_a_client_with_TLS()
    {
        using var authority = new TestAuthority();
        await using var cluster = await BrokerCluster.StartBehindBalancerAsync(
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,ONE:SASL_SSL",
            authority.Store("node", authority.Issue("CN=node")),
            "ssl.keystore.type=PEM",
            "sasl.enabled.mechanisms=PLAIN",
            "listener.name.one.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_shop=\"p\";",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS"
        );
        var direct = cluster.Nodes[0].Bootstrap;
        await QuorumText.Logctl(direct, "topics", "create", "orders", "--partitions", "3").RunAsync();
        using var admin = StockClient.Admin(direct);
        await admin.CreateAclsAsync([
            new()
            {
                Pattern = new()
                {
                    Type = ResourceType.Topic,
                    Name = "orders",
                    ResourcePatternType = ResourcePatternType.Literal,
                },
                Entry = new()
                {
                    Principal = "User:shop",
                    Host = "127.0.0.1",
                    Operation = AclOperation.Describe,
                    PermissionType = AclPermissionType.Allow,
                },
            },
        ]);
        var login = StockClient.ScramLogin(authority.PathOf("ca.crt"), "shop", "p");
        (login["sasl.mechanism"], login["bootstrap.servers"]) = ("PLAIN", cluster.Bootstrap);

        for (var partition = 0; partition < 3; partition++)
        {
            using var producer = new ProducerBuilder<Null, string>(login).SetLogHandler((_, _) => { }).Build();
            var refusal = await Assert.ThrowsAnyAsync<KafkaException>(() =>
                producer.ProduceAsync(new TopicPartition("orders", partition), new() { Value = "a" })
            );
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, refusal.Error.Code);
        }

        await Wait.UntilAsync(() => cluster.Nodes.Any(node => Says(node, "User:shop at 127.0.0.1 is denied")));
    }

    [Fact]
    public async Task AMQP_takes_the_header_of_a_listed_balancer_and_no_listener_that_of_another_peer()
    {
        var (port, balanced) = (Ports.Free(), Ports.Free());
        await using var node = await BrokerProcess.StartAsync(
            $"amqp.listeners=PLAINTEXT://127.0.0.1:{port}",
            "logcluster.proxy.protocol.listeners=PLAINTEXT",
            $"logcluster.proxy.protocol.sources={BrokerCluster.BalancerSource}/32",
            // Only the address in the header lets the client in.
            $"max.connections.per.ip.overrides={BrokerCluster.BalancerSource}:0"
        );
        using var balancer = await Balancer.StartAsync($"127.0.0.1:{balanced}", BrokerCluster.BalancerSource, [$"127.0.0.1:{port}"]);
        using var client = await AmqpSocket.ConnectAsync("127.0.0.1", balanced);
        Assert.Equal((0, 0), await client.DeclareAsync("jobs", type: null));

        using var liar = new TcpClient();
        await liar.ConnectAsync(IPAddress.Loopback, node.Port);
        await liar.GetStream().WriteAsync("PROXY TCP4 10.1.2.3 10.0.0.1 4000 9092\r\n"u8.ToArray());
        await Wait.UntilAsync(() => Says(node, "The peer sends a PROXY header"));
    }

    private static bool Says(BrokerProcess node, string text) => node.Lines.Any(line => line.Contains(text, StringComparison.Ordinal));
}
