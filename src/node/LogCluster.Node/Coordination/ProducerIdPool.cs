using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Hands out producer ids from blocks that the controller allocates (KIP-730). No id is used twice in the life of a cluster. Thread-safe.
/// </summary>
/// <param name="brokerEpoch">The epoch of this broker's registration.</param>
public sealed class ProducerIdPool(NodeId self, Func<long> brokerEpoch)
{
    private readonly AsyncLock _lock = new();
    private ProducerIdBlock _block;
    private int _used;
    private volatile int _failures;

    /// <summary>Set once this broker is registered.</summary>
    public ControllerClient? Controller { get; set; }

    /// <summary>Returns a producer id that was never used; null while no controller responds.</summary>
    public async ValueTask<long?> TryNextAsync()
    {
        var failures = _failures;
        using var turn = await _lock.AcquireAsync();
        if (_used == _block.Count)
        {
            // Requests that queued behind a failed allocation fail too, instead of each waiting for another timeout.
            if (failures != _failures)
                return null;
            if (await TryAllocateAsync() is not { } block)
            {
                _failures++;
                return null;
            }

            (_block, _used) = (block, 0);
        }

        Invariant.Check(_used < _block.Count);
        return _block.FirstId + _used++;
    }

    /// <summary>From now on neither this broker nor the controller gives out a lower id. False while no controller agrees.</summary>
    public async Task<bool> TrySkipToAsync(long firstIdMin)
    {
        using var turn = await _lock.AcquireAsync();
        if (_block.FirstId < firstIdMin && await TryAllocateAsync(firstIdMin) is { } block)
            (_block, _used) = (block, 0);
        return _block.FirstId >= firstIdMin;
    }

    private async Task<ProducerIdBlock?> TryAllocateAsync(long firstIdMin = 0)
    {
        if (Controller is null)
            return null;
        try
        {
            var response = await Controller.AllocateProducerIdsAsync(
                new AllocateProducerIdsRequest
                {
                    BrokerId = self.Value,
                    BrokerEpoch = brokerEpoch(),
                    FirstIdMin = firstIdMin,
                }
            );
            return response.ErrorCode == ErrorCode.None ? new ProducerIdBlock(response.ProducerIdStart, response.ProducerIdLen) : null;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return null;
        }
    }
}
