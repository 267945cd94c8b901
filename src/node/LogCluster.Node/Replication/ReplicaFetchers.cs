using LogCluster.Core;
using LogCluster.Networking;
using LogCluster.Node.Runtime;
using LogCluster.Replication.InSync;
using Microsoft.Extensions.Logging;

namespace LogCluster.Node.Replication;

/// <summary>
/// Manages this node's replica fetchers: <c>num.replica.fetchers</c> per leader broker, created on demand. They are idle until
/// <see cref="Start"/>. The partition table calls <see cref="OnRoleChanged"/>. Started and stopped once.
/// </summary>
/// <param name="failed">Receives the unexpected failure of a single partition, from any thread.</param>
internal sealed class ReplicaFetchers(
    NodeId self,
    ImageBrokers brokers,
    IDialer dialer,
    INetwork network,
    FetcherSettings settings,
    ReplicationQuota quota,
    Action<Partition, Exception> failed,
    TimeProvider time,
    ILogger logger,
    BackgroundLoops loops
)
{
    private readonly Lock _lock = new();
    private readonly SortedDictionary<(NodeId Source, int Index), ReplicaFetcher> _fetchers = [];

    // Sorted, so that a simulation replays the same after a change of the number of fetchers.
    private readonly SortedDictionary<TopicPartition, (Partition Partition, ReplicaFetcher Fetcher, LeaderEpoch Epoch)> _assigned = [];
    private int _fetchersPerSource = settings.FetchersPerSource;
    private bool _isStarted;
    private bool _isStopped;

    /// <inheritdoc cref="NodeFailpoints.InterleaveFetcher"/>
    public Action? Interleave { get; init; }

    public void Start()
    {
        lock (_lock)
        {
            _isStarted = true;
            foreach (var fetcher in _fetchers.Values)
                fetcher.Start(loops, dialer);
        }
    }

    /// <summary>Assigns the partition, or its replacement during a refetch, to the fetcher of its current leader, if it has one.</summary>
    public void OnRoleChanged(Partition partition)
    {
        lock (_lock)
        {
            if (_isStopped)
                return;
            partition = partition.Following.Replacement ?? partition;
            var position = partition.Following.Position;
            if (_assigned.TryGetValue(partition.TopicPartition, out var known))
            {
                if (known.Partition == partition && position?.Epoch == known.Epoch)
                    return;
                _assigned.Remove(partition.TopicPartition);
                known.Fetcher.Forget(known.Partition);
            }

            if (position is not { } followed)
                return;
            Assign(partition, followed);
        }
    }

    private void Assign(Partition partition, in FollowerPosition followed)
    {
        var fetcher = FetcherOf(followed.Leader, IndexOf(partition.TopicPartition));
        fetcher.Follow(partition, followed.Epoch);
        _assigned[partition.TopicPartition] = (partition, fetcher, followed.Epoch);
    }

    /// <summary>
    /// Changes the number of fetchers for each leader, and moves partitions between them. A late response to the former fetcher is appended
    /// only if it fits the end of the log.
    /// </summary>
    public void Resize(int fetchersPerSource)
    {
        lock (_lock)
        {
            if (_isStopped || fetchersPerSource == _fetchersPerSource)
                return;
            _fetchersPerSource = fetchersPerSource;
            foreach (var (partition, fetcher, epoch) in _assigned.Values.ToList())
            {
                // With another epoch a change of role follows.
                if (
                    partition.Following.Position is not { } position
                    || position.Epoch != epoch
                    || FetcherOf(position.Leader, IndexOf(partition.TopicPartition)) == fetcher
                )
                    continue;
                fetcher.Forget(partition);
                Assign(partition, position);
            }
        }
    }

    /// <summary>Closes the fetch connections to a broker, which aborts in-flight fetches. Later fetches reconnect.</summary>
    public void Disconnect(NodeId source)
    {
        List<ReplicaFetcher> fetchers;
        lock (_lock)
            fetchers = [.. _fetchers.Where(fetcher => fetcher.Key.Source == source).Select(fetcher => fetcher.Value)];
        fetchers.ForEach(fetcher => fetcher.Disconnect());
    }

    private ReplicaFetcher FetcherOf(NodeId source, int index)
    {
        if (_fetchers.TryGetValue((source, index), out var known))
            return known;
        var client = new PeerClient(dialer, $"broker-{self}-fetcher-{index}", time);
        var leader = new ReplicaSource(self, source, brokers, settings, client);
        var fetcher = new ReplicaFetcher(leader, settings, quota, network, failed, time, logger) { Interleave = Interleave };
        _fetchers.Add((source, index), fetcher);
        if (_isStarted)
            fetcher.Start(loops, dialer);
        return fetcher;
    }

    /// <summary>Chooses the fetcher of a partition. The choice is the same in every process, unlike the hash code of a string.</summary>
    private int IndexOf(TopicPartition partition)
    {
        var hash = partition.Topic.Aggregate(17u, (sum, letter) => unchecked((sum * 31) + letter));
        return (int)(unchecked((hash * 31) + (uint)partition.Partition) % (uint)_fetchersPerSource);
    }

    /// <summary>Stops all fetchers, after which none of them writes to a log.</summary>
    public async Task StopAsync()
    {
        List<ReplicaFetcher> fetchers;
        lock (_lock)
        {
            _isStopped = true;
            fetchers = [.. _fetchers.Values];
        }

        foreach (var fetcher in fetchers)
            await fetcher.StopAsync();
    }
}
