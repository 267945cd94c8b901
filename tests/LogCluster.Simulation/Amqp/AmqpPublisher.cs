using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>Publishes bursts to <c>amq.fanout</c>, to which all these queues are bound.</summary>
internal sealed class AmqpPublisher(ClusterWorkload workload, List<AmqpLedger> queues, string name) : AmqpActor(workload, name)
{
    protected override async Task RunAsync()
    {
        for (var stream = 0; !Shared.IsEnding; stream++)
            await TryAsync(channel => PublishAsync(channel, $"{Name}.{stream}"));
    }

    private async Task PublishAsync(AmqpChannel channel, string stream)
    {
        for (var number = 0; !Shared.IsEnding && Random.Next(40) > 0; await Delay(Random.Next(800)))
        {
            List<Task> confirms = [];
            for (var left = Random.Next(1, 5); left > 0; left--, await Delay(Random.Next(4)))
                confirms.Add(ConfirmAsync(channel, stream, $"{stream}-{number++}"));
            await Task.WhenAll(confirms);
        }
    }

    private async Task ConfirmAsync(AmqpChannel channel, string key, string body)
    {
        if (!await channel.PublishAsync("amq.fanout", key, body))
            return;
        World.Trace($"{Name}: {body} is confirmed");
        queues.ForEach(queue => queue.OnConfirmed(body));
    }
}
