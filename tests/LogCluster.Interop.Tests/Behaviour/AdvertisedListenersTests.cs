namespace LogCluster.Interop.Behaviour;

/// <summary>The address that clients get in the metadata.</summary>
public sealed class AdvertisedListenersTests
{
    [Fact]
    public async Task Without_advertised_listeners_clients_get_the_address_that_they_connected_to()
    {
        await using var broker = await BrokerProcess.StartAsync("listeners=PLAINTEXT://0.0.0.0:0");

        // Linux accepts connections on all of 127.0.0.0/8.
        foreach (var host in new[] { "127.0.0.1", "127.0.0.2" })
        {
            using var admin = StockClient.Admin($"{host}:{broker.Port}");
            Assert.Equal((host, broker.Port), Advertised(admin));
        }
    }

    [Fact]
    public async Task Advertised_listeners_are_returned_as_configured()
    {
        await using var broker = await BrokerProcess.StartAsync("advertised.listeners=PLAINTEXT://broker.example:1234");
        using var admin = StockClient.Admin(broker.Bootstrap);
        Assert.Equal(("broker.example", 1234), Advertised(admin));
    }

    [Fact]
    public async Task An_advertised_address_that_leads_nowhere_is_a_fault_of_the_configuration()
    {
        foreach (var command in new[] { "serve", "config" })
        {
            var refused = await Command.RunAsync([command, "--set", "advertised.listeners=PLAINTEXT://0.0.0.0:9092"]);
            Assert.Equal(1, refused.ExitCode);
            Assert.StartsWith(
                "advertised.listeners sends clients to 0.0.0.0:9092",
                Assert.Single(refused.Errors.Trim().Split('\n')),
                StringComparison.Ordinal
            );
        }
    }

    private static (string Host, int Port) Advertised(Confluent.Kafka.IAdminClient admin)
    {
        var broker = Assert.Single(admin.GetMetadata(Wait.DefaultTimeout).Brokers);
        return (broker.Host, broker.Port);
    }
}
