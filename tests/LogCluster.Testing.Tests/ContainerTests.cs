using System.Net.Sockets;
using RabbitMQ.Client;

namespace LogCluster.Testing.Tests;

/// <summary>A second loopback address stands for that of a container engine. <c>make image-test</c> uses a real container.</summary>
public sealed class ContainerTests
{
    private const string Host = "127.0.0.2";

    [Theory]
    [InlineData(SaslMechanism.Plain)]
    [InlineData(SaslMechanism.ScramSha512)]
    public async Task A_container_gets_its_own_address_of_the_node_with_TLS_and_a_login(SaslMechanism mechanism)
    {
        await using var kafka = await TestCluster.StartAsync(
            new()
            {
                HostForContainers = Host,
                UseTls = true,
                Users = { ["shop"] = "secret" },
            }
        );
        using var producer = kafka.Producer(config =>
            (config.BootstrapServers, config.SaslMechanism) = (kafka.BootstrapServersForContainers, mechanism)
        );
        await producer.SendAsync("t", "a");
        using var admin = new DependentAdminClientBuilder(producer.Handle).Build();
        Assert.Equal(Host, Assert.Single(admin.GetMetadata(Wait.DefaultTimeout).Brokers).Host);
        using var consumer = kafka.Consumer("t");
        Assert.Equal(["a"], consumer.Take(1));
    }

    [Fact]
    public async Task A_container_publishes_over_AMQP()
    {
        await using var kafka = await TestCluster.StartAsync(new() { HostForContainers = Host });
        var factory = new ConnectionFactory
        {
            Uri = kafka.AmqpUriForContainers(),
            ContinuationTimeout = Wait.DefaultTimeout,
            HandshakeContinuationTimeout = Wait.DefaultTimeout,
        };
        Assert.Equal(Host, factory.HostName);
        await using var connection = await factory.CreateConnectionAsync();
        await using var channel = await connection.CreateChannelAsync();
        await channel.QueueDeclareAsync("jobs", durable: true, exclusive: false, autoDelete: false);
        await channel.BasicPublishAsync("", "jobs", "a"u8.ToArray());
        using var consumer = kafka.Consumer("jobs-queue");
        Assert.Equal(["a"], consumer.Take(1));
    }

    [Fact]
    public async Task Without_the_option_a_cluster_stays_on_loopback()
    {
        await using var kafka = await TestCluster.StartAsync();
        var fault = Assert.Throws<InvalidOperationException>(() => kafka.BootstrapServersForContainers);
        Assert.Contains("HostForContainers", fault.Message, StringComparison.Ordinal);
        using var client = new TcpClient();
        await Assert.ThrowsAsync<SocketException>(() => client.ConnectAsync(Host, kafka.AmqpUri().Port));
    }

    [Fact]
    public Task A_host_with_a_port_is_refused() =>
        Assert.ThrowsAsync<ArgumentException>(() => TestCluster.StartAsync(new() { HostForContainers = "host.docker.internal:9092" }));
}
