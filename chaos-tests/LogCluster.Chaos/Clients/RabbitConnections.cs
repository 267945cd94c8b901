using LogCluster.Chaos.Histories;
using LogCluster.Chaos.Nodes;
using RabbitMQ.Client;
using RabbitMQ.Client.Exceptions;

namespace LogCluster.Chaos.Clients;

/// <summary>Connects RabbitMQ.Client to one node after the other, and notes how each connection ends. Thread-safe.</summary>
internal sealed class RabbitConnections(HistoryWriter history)
{
    private const int RetryPauseMs = 150;

    private int _lastId;
    private volatile bool _isStopped;

    public bool IsStopped => _isStopped;

    /// <summary>No further connection begins.</summary>
    public void Stop() => _isStopped = true;

    /// <summary>Runs some work on one connection after the other, until it returns true. The channel has confirms.</summary>
    /// <param name="onEnd">Learns whether the node has confirmed the close of the channel.</param>
    public async Task RepeatAsync(int firstNode, Func<int, IChannel, Task<bool>> work, Action<bool>? onEnd = null)
    {
        for (var (node, isDone) = (firstNode, false); !isDone && !_isStopped; node++)
        {
            var id = Interlocked.Increment(ref _lastId);
            var factory = new ConnectionFactory
            {
                HostName = Network.AddressOf((node % Cluster.Size) + 1),
                Port = Node.AmqpPort,
                AutomaticRecoveryEnabled = false,
                ContinuationTimeout = Wait.LongTimeout,
            };
            var isClosed = false;
            try
            {
                await using var connection = await factory.CreateConnectionAsync();
                var channel = await connection.CreateChannelAsync(
                    new(publisherConfirmationsEnabled: true, publisherConfirmationTrackingEnabled: true)
                );
                isDone = await work(id, channel);
                await channel.CloseAsync();
                // The client also ends a close quietly when its connection breaks, so only a later response proves its confirmation.
                await connection.CreateChannelAsync();
                history.Add(new AmqpDisconnected(id, Reason: null));
                isClosed = true;
            }
            catch (Exception e)
            {
                // The type of the exception depends on the moment at which the connection breaks.
                if (e is not BrokerUnreachableException)
                    history.Add(new AmqpDisconnected(id, e.GetType().Name));
                await RealTime.PassAsync(RetryPauseMs);
            }

            onEnd?.Invoke(isClosed);
        }
    }
}
