using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Simulated nodes that listen for AMQP, and channels to them. Each channel has confirms, and a connection of its own.</summary>
internal static class AmqpNodes
{
    public static readonly (string, string) Listener = ("amqp.listeners", $"PLAINTEXT://:{AmqpClient.Port}");

    public static TestBroker One(params (string Key, string Value)[] config) => new([Listener, .. config]);

    public static TestCluster Three(params (string Key, string Value)[] config) => TestCluster.Combined(3, [Listener, .. config]);

    public static void RunAmqp(this TestBroker broker, Func<AmqpChannel, Task> scenario) =>
        broker.Run(async () => await scenario(await broker.OpenAmqpAsync()));

    public static void RunAmqp(this TestCluster cluster, int id, Func<AmqpChannel, Task> scenario)
    {
        cluster.Run(async () => await scenario(await cluster.OpenAmqpAsync(id)));
        Assert.Empty(cluster.Failures);
    }

    public static async Task<AmqpChannel> OpenAmqpAsync(this TestBroker broker, AmqpLogin? login = null) =>
        await OpenAsync(new(await broker.OpenChannelAsync(AmqpClient.Port), broker.ClientTime), login);

    public static async Task<AmqpChannel> OpenAmqpAsync(this TestCluster cluster, int id, AmqpLogin? login = null) =>
        await OpenAsync(new(await cluster.OpenChannelAsync(id, AmqpClient.Port), cluster.ClientTime), login);

    /// <summary>Publishes through the default exchange, and expects a confirm for each.</summary>
    public static async Task FillAsync(this AmqpChannel channel, string queue, params IEnumerable<string> bodies) =>
        Assert.DoesNotContain(false, await Task.WhenAll(bodies.Select(body => channel.PublishAsync("", queue, body))));

    /// <summary>Expects that the node closes the channel or the connection, and returns its code.</summary>
    public static async Task<int> RefusalAsync(this Task call)
    {
        await Task.WhenAny(call);
        return Assert.IsType<AmqpClosedException>(call.Exception?.InnerException).Code;
    }

    private static async Task<AmqpChannel> OpenAsync(AmqpClient client, AmqpLogin? login)
    {
        await client.LogInAsync(login ?? new());
        return await client.OpenAsync();
    }
}
