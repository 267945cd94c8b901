using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Standbys;

/// <summary>Declares and deletes a queue at the source. It completes when the standby has created and deleted its copy.</summary>
internal sealed class QueueChurner(ClusterWorkload source, SimulatedCluster standby) : AmqpActor(source, "churner")
{
    protected override async Task RunAsync()
    {
        var queue = $"queue-{NowMs}";
        await RepeatAsync(channel => channel.DeclareAsync(queue));
        while (!HasCopy())
            await Delay(100);
        await RepeatAsync(channel => channel.CallAsync("queue.delete", queue));
        while (HasCopy())
            await Delay(100);

        bool HasCopy() => standby.Truth.Newest.Topics.Keys.Any(topic => topic.StartsWith(queue, StringComparison.Ordinal));
    }
}
