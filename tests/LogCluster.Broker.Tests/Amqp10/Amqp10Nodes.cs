using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp10;

/// <summary>Connects AMQP 1.0 clients to simulated nodes.</summary>
internal static class Amqp10Nodes
{
    public static readonly TimeSpan Moment = TimeSpan.FromSeconds(2);

    /// <summary>Runs a scenario on a new node, with an AMQP 1.0 client and an AMQP 0-9-1 channel.</summary>
    public static void Run(Func<TestBroker, Amqp10Client, AmqpChannel, Task> scenario, params (string, string)[] config)
    {
        using var broker = AmqpNodes.One(config);
        broker.RunAmqp(async channel => await scenario(broker, await broker.OpenAmqp10Async(), channel));
        Assert.Empty(broker.Failures);
    }

    public static async Task<Amqp10Client> OpenAmqp10Async(this TestBroker broker, AmqpLogin? login = null) =>
        await new Amqp10Client(await broker.OpenChannelAsync(AmqpClient.Port), broker.ClientTime).OpenAsync(login ?? new());

    public static async Task<Amqp10Client> OpenAmqp10Async(this TestCluster cluster, int id) =>
        await new Amqp10Client(await cluster.OpenChannelAsync(id, AmqpClient.Port), cluster.ClientTime).OpenAsync(new());

    /// <summary>Expects an error from the node, and returns its performative and condition.</summary>
    public static async Task<string> ErrorAsync(this Task call)
    {
        await Task.WhenAny(call);
        var error = Assert.IsType<Amqp10ClosedException>(call.Exception?.InnerException);
        return $"{error.Scope} {error.Condition}";
    }

    /// <summary>Expects that the node closes the link, its session or its connection.</summary>
    public static Task<string> ErrorAsync(this Amqp10Link link) => link.UntilAsync(() => false, TimeSpan.FromMinutes(3)).ErrorAsync();
}
