using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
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

    public static async Task<Amqp10Client> OpenAmqp10Async(this TestBroker broker, AmqpLogin? login = null, string? clientId = null) =>
        await new Amqp10Client(await broker.OpenChannelAsync(AmqpClient.Port), broker.ClientTime).OpenAsync(login ?? new(), clientId);

    public static async Task<Amqp10Client> OpenAmqp10Async(this TestCluster cluster, int id, string? clientId = null) =>
        await new Amqp10Client(await cluster.OpenChannelAsync(id, AmqpClient.Port), cluster.ClientTime).OpenAsync(new(), clientId);

    /// <summary>Drains a link, accepts its messages, and returns their bodies.</summary>
    public static async Task<List<string>> TakeAsync(this Amqp10Link link, int credit = 100_000)
    {
        await link.FlowAsync(credit, drains: true);
        List<string> bodies = [.. link.Deliveries.Select(delivery => delivery.Body)];
        while (link.Deliveries.TryDequeue(out var delivery))
            link.Settle(delivery, Descriptor.Accepted);
        return bodies;
    }

    /// <summary>Sends the numbers from 0, each as its body and as the property n.</summary>
    public static async Task SendNumbersAsync(this Amqp10Link link, int count, params TypedValue[] sections)
    {
        for (var n = 0; n < count - 1; n++)
        {
            await link.UntilAsync(() => link.Credit > 0);
            link.Transfer(MessageOf(n));
        }

        Assert.Equal(Descriptor.Accepted, (await link.SendAsync(MessageOf(count - 1))).Descriptor);

        byte[] MessageOf(int n) =>
            Amqp10Client.Message($"{n}", [.. sections, Amqp10Client.Described(Descriptor.ApplicationProperties, new Table { ["n"] = n })]);
    }

    /// <summary>Returns the message section that delays a delivery from now on.</summary>
    public static TypedValue DeliveryDelayOf(this TimeProvider time, int seconds) =>
        Amqp10Client.Described(
            Descriptor.MessageAnnotations,
            new Table { ["x-opt-delivery-time"] = time.GetUtcNow().AddSeconds(seconds).ToUnixTimeMilliseconds() }
        );

    /// <summary>Makes a topic reject all records, or accept them again.</summary>
    public static Task BlockAsync(this TestConnection connection, string topic, bool isBlocked = true) =>
        connection.ConfigureTopicAsync(topic, "max.message.bytes", isBlocked ? "1" : "1000000");

    /// <summary>Returns the record batches of a topic, including aborted ones.</summary>
    public static async Task<byte[]> ReadLogAsync(this TestConnection connection, string topic)
    {
        var fetch = new FetchRequest { Topics = [new() { Topic = topic, Partitions = [new() { PartitionMaxBytes = 1 << 20 }] }] };
        return (await connection.CallAsync(fetch, version: 11)).Responses[0].Partitions[0].Records!.Memory.ToArray();
    }

    public static async Task ConfigureTopicAsync(this TestConnection connection, string topic, string key, string value)
    {
        var change = new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = ConfigResource.TopicType,
            ResourceName = topic,
            Configs = [new() { Name = key, Value = value }],
        };
        var response = await connection.CallAsync(new IncrementalAlterConfigsRequest { Resources = [change] }, version: 1);
        Assert.Equal(ErrorCode.None, response.Responses[0].ErrorCode);
    }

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
