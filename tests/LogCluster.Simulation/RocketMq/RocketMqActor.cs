using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.RocketMq;

/// <summary>A RocketMQ client that often changes its node, and repeats a step until it is done.</summary>
internal abstract class RocketMqActor(ClusterWorkload workload, string name) : RetryingClient(workload, name)
{
    public const string Topic = "orders";

    private int _lastRequestId;

    protected virtual bool IsDone => Shared.IsEnding;

    protected abstract Task StepAsync(RocketMqClient client);

    protected override async Task RunAsync()
    {
        for (; !IsDone; await Delay(Random.Next(1_500)))
        {
            RocketMqClient? client = null;
            try
            {
                var channel = await Network.ConnectAsync(
                    Cluster.AddressOf(AnyNode()) with
                    {
                        Port = RocketMqClient.Port,
                    },
                    CancellationToken.None
                );
                client = new(channel, Time, Name) { LastRequestId = _lastRequestId, Timeout = TimeSpan.FromSeconds(3) };
                for (var steps = Random.Next(1, 30); steps > 0 && !IsDone; steps--, await Delay(Random.Next(600)))
                    await StepAsync(client);
            }
            catch (IOException e)
            {
                World.Trace($"{Name}: {e.Message}");
            }

            _lastRequestId = client?.LastRequestId ?? _lastRequestId;
            client?.Dispose();
        }
    }
}
