using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Grpc.Leases;

/// <summary>
/// Renews the leases of a push consumer, which chooses no invisible duration, until it settles their messages or disconnects. Only
/// leases whose messages were sent are listed, so all others expire. Thread-safe.
/// </summary>
internal sealed class AutoRenewal(RocketMqContext node, LeaseRouter router)
{
    /// <summary>The time for which a message stays invisible after its push consumer has disappeared.</summary>
    public const int LeaseMs = 30_000;

    /// <summary>The time after which the message of a stuck listener is delivered again, as in RocketMQ.</summary>
    private const int RenewMsMax = 3 * 3_600_000;

    private readonly Dictionary<(TopicIdPartition Partition, string LeaseId), long> _sinceMs = [];

    /// <summary>The last receive of each topic that has returned messages.</summary>
    private readonly Dictionary<string, (string AttemptId, string LeaseId)> _latest = new(StringComparer.Ordinal);

    public void Add(string topic, string attemptId, string leaseId, IEnumerable<TopicIdPartition> partitions)
    {
        lock (_sinceMs)
        {
            _latest[topic] = (attemptId, leaseId);
            foreach (var partition in partitions)
                _sinceMs[(partition, leaseId)] = node.MonotonicMs;
        }
    }

    /// <summary>Lets the lease of a lost response expire. A client repeats the attempt id of a receive that has failed.</summary>
    public void OnReceive(string topic, string attemptId)
    {
        lock (_sinceMs)
        {
            if (attemptId.Length > 0 && _latest.TryGetValue(topic, out var last) && last.AttemptId == attemptId)
                Remove(_sinceMs.Keys.Where(key => key.LeaseId == last.LeaseId));
        }
    }

    /// <summary>Renews all leases, and forgets those that are settled. Call it several times per <see cref="LeaseMs"/>.</summary>
    public async Task RenewAsync()
    {
        ILookup<TopicIdPartition, string> due;
        lock (_sinceMs)
        {
            Remove(_sinceMs.Where(lease => node.MonotonicMs - lease.Value > RenewMsMax).Select(lease => lease.Key));
            due = _sinceMs.Keys.ToLookup(key => key.Partition, key => key.LeaseId);
        }

        await Task.WhenAll(due.Select(RenewAsync));
    }

    private async Task RenewAsync(IGrouping<TopicIdPartition, string> leases)
    {
        if (await router.RenewAsync(leases.Key, [.. leases], LeaseMs) is not { } held)
            return;
        lock (_sinceMs)
            Remove(leases.Except(held, StringComparer.Ordinal).Select(id => (leases.Key, id)));
    }

    private void Remove(IEnumerable<(TopicIdPartition, string)> keys) => keys.ToList().ForEach(key => _sinceMs.Remove(key));
}
