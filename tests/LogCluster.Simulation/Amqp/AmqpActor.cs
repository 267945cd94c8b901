using LogCluster.Networking;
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
    protected Task<bool> TryAsync(Func<AmqpChannel, Task> work, int? nodeId = null) => TryOnSocketAsync(nodeId, async socket =>
        {
            using var client = new AmqpClient(socket, Time);
            await client.LogInAsync(new(HeartbeatSeconds: 10));
            await work(await client.OpenAsync());
        });

    /// <summary>The same for AMQP 1.0. No fault excuses a detach, because clients restore only connections.</summary>
    protected Task<bool> TryAmqp10Async(Func<Amqp10Client, Task> work) => TryOnSocketAsync(nodeId: null, async socket =>
        {
            using var client = new Amqp10Client(socket, Time);
            await work(await client.OpenAsync(new(HeartbeatSeconds: 10)));
        });

    private static bool IsExcused(IOException failure) =>
        failure switch
        {
            AmqpClosedException closed => closed.Code is (int)ReplyCode.ConnectionForced or (int)ReplyCode.InternalError,
            Amqp10ClosedException closed => closed
                is { Scope: Descriptor.Close, Condition: "amqp:connection:forced" or "amqp:internal-error" },
            _ => true,
        };

    private async Task<bool> TryOnSocketAsync(int? nodeId, Func<IFrameChannel, Task> work)
    {
        try
        {
            var node = Cluster.NameOf(nodeId ?? AnyNode());
            var socket = await Network.ConnectAsync(new(node, AmqpClient.Port), CancellationToken.None);
            World.Trace($"{Name}: connected to {node}");
            await work(socket);
            return true;
        }
        catch (IOException e) when (IsExcused(e))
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
