using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Node.Replication;
using LogCluster.Node.Runtime;
using LogCluster.Protocol;

namespace LogCluster.Node.Coordination;

/// <summary>
/// Hands out producer ids from blocks that the controller allocates (KIP-730). No id is used twice in the life of a cluster. Thread-safe.
/// </summary>
public sealed class ProducerIdPool(NodeId self, NodeReplication replication, NodeRuntime runtime)
{
    /// <summary>The number of new producers that a prefetching pool can always serve during a controller outage.</summary>
    private const int ReserveCount = ProducerIdBlock.Size / 2;

    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    private readonly AsyncLock _allocation = new();
    private readonly AsyncSignal _wakes = new(runtime.Time);

    /// <summary>The unused ids, in ascending order.</summary>
    private readonly ConcurrentQueue<long> _ids = new();
    private volatile int _failures;

    /// <summary>The controller client that allocates producer id blocks; null until this broker is registered.</summary>
    public ControllerClient? Controller { get; set; }

    /// <summary>Whether this process has handed out an id.</summary>
    public bool HasAssigned { get; private set; }

    /// <summary>Returns a producer id that was never used; null if the pool is empty and no controller responds.</summary>
    public async ValueTask<long?> TryNextAsync()
    {
        long id;
        while (!_ids.TryDequeue(out id) || WasSkipped(id))
        {
            if (!await TryRefillAsync(countMin: 1))
                return null;
        }

        if (_ids.Count < ReserveCount)
            _wakes.Set();
        HasAssigned = true;
        return id;
    }

    /// <summary>Prefetches producer id blocks from the controller, until <see cref="StopPrefetching"/> is called.</summary>
    public async Task PrefetchAsync()
    {
        while (!_wakes.IsClosed && runtime.Failpoints.PrefetchesProducerIds)
        {
            var seen = _wakes.Version;
            if (await TryRefillAsync(ReserveCount))
                await _wakes.WaitAsync(seen, Timeout.InfiniteTimeSpan);
            else
                await _wakes.DelayAsync(RetryInterval);
        }
    }

    public void StopPrefetching() => _wakes.Close();

    /// <summary>
    /// Ensures that neither this broker nor the controller allocates an id below <c>firstIdMin</c> from now on. Returns false if no
    /// controller confirms this.
    /// </summary>
    public async Task<bool> TrySkipToAsync(long firstIdMin)
    {
        using var turn = await _allocation.AcquireAsync();
        if (_ids.TryPeek(out var next) && next >= firstIdMin)
            return true;
        if (await TryAllocateAsync(firstIdMin) is not { } block)
            return false;
        _ids.Clear();
        Add(block);
        return block.FirstId >= firstIdMin;
    }

    /// <summary>
    /// Returns whether a restore has skipped past this id while this broker was unreachable. The restored records may contain the id.
    /// </summary>
    private bool WasSkipped(long id) => replication.Image.NextProducerId - id > MetadataImageRecords.ProducerIdLeap;

    private async Task<bool> TryRefillAsync(int countMin)
    {
        var failures = _failures;
        using var turn = await _allocation.AcquireAsync();
        if (_ids.Count >= countMin)
            return true;
        // Requests that queued behind a failed allocation fail too, instead of each waiting for another timeout.
        if (failures != _failures)
            return false;
        if (await TryAllocateAsync() is not { } block)
        {
            _failures++;
            return false;
        }

        Add(block);
        return true;
    }

    private void Add(ProducerIdBlock block)
    {
        Invariant.Check(block.Count > 0);
        for (var i = 0; i < block.Count; i++)
            _ids.Enqueue(block.FirstId + i);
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
                    BrokerEpoch = replication.OwnEpoch,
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
