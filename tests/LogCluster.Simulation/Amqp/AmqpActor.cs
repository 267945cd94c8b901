using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Queues;

namespace LogCluster.Simulation.Amqp;

/// <summary>A program behind a load balancer: each of its connections goes to any node.</summary>
internal abstract class AmqpActor(ClusterWorkload workload, string name) : RetryingClient(workload, name)
{
    /// <summary>After the faults, anything that a client waits for must happen within this time.</summary>
    protected static readonly TimeSpan ProgressMax = TimeSpan.FromSeconds(40);

    /// <summary>Virtual time, which no jump of a clock changes.</summary>
    protected long WorldMs => World.Now.Ticks / TimeSpan.TicksPerMillisecond;

    /// <summary>False if a fault has ended the connection. No fault excuses a refusal that blames the client.</summary>
    /// <param name="nodeId">Null for any node.</param>
    protected async Task<bool> TryAsync(Func<AmqpChannel, Task> work, int? nodeId = null)
    {
        try
        {
            var node = ClusterNodes.NameOf(nodeId ?? AnyNode());
            using var client = new AmqpClient(await Network.ConnectAsync(new(node, AmqpClient.Port), CancellationToken.None), Time);
            await client.LogInAsync(new(HeartbeatSeconds: 10));
            World.Trace($"{Name}: connected to {node}");
            await work(await client.OpenAsync());
            return true;
        }
        catch (IOException e)
            when (e is not AmqpClosedException { Code: not ((int)ReplyCode.ConnectionForced or (int)ReplyCode.InternalError) })
        {
            World.Trace($"{Name}: {e.Message}");
            await Delay(Random.Next(50, 500));
            return false;
        }
        catch (Exception e)
        {
            throw World.Fail($"{Name}: {e.Message}");
        }
    }

    protected async Task RepeatAsync(Func<AmqpChannel, Task> work)
    {
        while (!await TryAsync(work))
        {
            // The work is safe to repeat.
        }
    }
}
