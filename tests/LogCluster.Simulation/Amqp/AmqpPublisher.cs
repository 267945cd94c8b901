using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>Publishes bursts to <c>amq.fanout</c>, to which all these queues are bound.</summary>
internal sealed class AmqpPublisher(ClusterWorkload workload, List<AmqpLedger> queues, string name) : AmqpActor(workload, name)
{
    public bool UsesAmqp10 { get; init; }

    /// <summary>Another AMQP 1.0 target, or null.</summary>
    public string? Address { get; init; }

    /// <summary>Returns the AMQP 1.0 sections that precede a body.</summary>
    public Func<string, TypedValue[]> SectionsOf { get; init; } = _ => [];

    protected override async Task RunAsync()
    {
        for (var number = 0; !Shared.IsEnding; number++)
        {
            var stream = $"{Name}.{number}";
            await (
                UsesAmqp10
                    ? TryAmqp10Async(client => PublishAsync(client, stream))
                    : TryAsync(channel => PublishAsync(body => channel.PublishAsync("amq.fanout", stream, body), stream))
            );
        }
    }

    private async Task PublishAsync(Amqp10Client client, string stream)
    {
        var link = await client.SenderAsync(Address ?? $"/exchanges/amq.fanout/{stream}");
        await PublishAsync(async body => await link.SendAsync(body, SectionsOf(body)) == Descriptor.Accepted, stream);
    }

    private async Task PublishAsync(Func<string, Task<bool>> publish, string stream)
    {
        for (var number = 0; !Shared.IsEnding && Random.Next(40) > 0; await Delay(Random.Next(800)))
        {
            List<Task> confirms = [];
            for (var left = Random.Next(1, 5); left > 0; left--, await Delay(Random.Next(4)))
                confirms.Add(ConfirmAsync(publish, $"{stream}-{number++}"));
            await Task.WhenAll(confirms);
        }
    }

    private async Task ConfirmAsync(Func<string, Task<bool>> publish, string body)
    {
        if (!await publish(body))
            return;
        World.Trace($"{Name}: {body} is confirmed");
        queues.ForEach(queue => queue.OnConfirmed(body));
    }
}
