using LogCluster.Core;
using LogCluster.Node.Partitions;

namespace LogCluster.Node.Replication;

/// <summary>
/// Removes lagging followers from the ISR of partitions that this node leads. It checks twice within <c>replica.lag.time.max.ms</c>, as
/// Kafka does. Stopped once.
/// </summary>
internal sealed class IsrMaintenance(PartitionTable partitions, TimeSpan lagMax, TimeProvider time) : IDisposable
{
    /// <summary>The number of partitions to check before yielding the thread.</summary>
    private static int PartitionsPerTurnMax => Knob.Of(256);

    private readonly CancellationTokenSource _stop = new();

    public void Stop() => _stop.Cancel();

    public void Dispose() => _stop.Dispose();

    /// <summary>Checks the followers periodically until <see cref="Stop"/> is called.</summary>
    public async Task RunAsync()
    {
        try
        {
            while (true)
            {
                await Task.Delay(lagMax / 2, time, _stop.Token);
                var checkedCount = 0;
                foreach (var partition in partitions.All)
                {
                    partition.CheckFollowers();
                    if (++checkedCount % PartitionsPerTurnMax == 0)
                        await Task.Yield();
                }
            }
        }
        catch (OperationCanceledException)
        {
            // The node is stopping.
        }
    }
}
