using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Topics;

/// <summary>Sends ListOffsets and OffsetForLeaderEpoch to the leaders of partitions.</summary>
public sealed class OffsetClient(Cluster cluster)
{
    public const long Latest = -1;
    public const long Earliest = -2;
    public const long MaxTimestamp = -3;

    /// <summary>How long a display waits for a partition whose leader is moving.</summary>
    private static readonly TimeSpan DisplayTimeout = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Whether a leader with too few in-sync replicas also searches its uncommitted records. Otherwise it stops at the high watermark, and
    /// a new leader cannot report the end offset at all (KIP-207). Apache Kafka ignores this.
    /// </summary>
    internal bool IncludesUncommitted { get; init; }

    public Task<SortedDictionary<TopicPartition, ListedOffset>> FindAsync(
        IEnumerable<TopicPartition> partitions,
        long timestamp,
        bool isCommittedOnly = false
    ) => FindAsync(partitions.ToDictionary(partition => partition, _ => timestamp), isCommittedOnly);

    /// <summary>
    /// Finds each partition's first offset at or after a timestamp in ms. The timestamp may also be <c>Latest</c>, <c>Earliest</c> or
    /// <c>MaxTimestamp</c>.
    /// </summary>
    public async Task<SortedDictionary<TopicPartition, ListedOffset>> FindAsync(
        IReadOnlyDictionary<TopicPartition, long> timestamps,
        bool isCommittedOnly = false
    )
    {
        var found = new SortedDictionary<TopicPartition, ListedOffset>();
        await cluster.Leaders.ForEachAsync([.. timestamps.Keys.Order()], (leader, partitions) =>
            FindAsync(leader, partitions, timestamps, isCommittedOnly, found)
        );
        return found;
    }

    /// <summary>Finds offsets for a display: it omits partitions whose leader is missing or slow, and notes the gap.</summary>
    public async Task<SortedDictionary<TopicPartition, ListedOffset>> FindKnownAsync(
        IEnumerable<PartitionPlace> places,
        long timestamp,
        bool isCommittedOnly = false
    )
    {
        var all = places.ToList();
        var led = all.Where(place => place.Info.Leader != NodeId.None).ToList();
        if (led.Count < all.Count)
            cluster.Gaps.HasLeaderless = true;
        var timestamps = led.ToDictionary(place => place.Id, _ => timestamp);
        var found = new SortedDictionary<TopicPartition, ListedOffset>();
        var left = await cluster.Leaders.TryForEachAsync(
            [.. timestamps.Keys.Order()],
            (leader, partitions) => FindAsync(leader, partitions, timestamps, isCommittedOnly, found),
            DisplayTimeout
        );
        var unknown = left.Select(entry => entry.Partition).ToHashSet();
        foreach (var place in led.Where(place => unknown.Contains(place.Id)))
            cluster.Gaps.AddBroker(place.Info.Leader.Value);
        return found;
    }

    /// <summary>
    /// Counts the records in an offset range of each partition, without offset gaps, transaction markers and aborted records. The result
    /// is an upper bound. Each offset counts as a record if the leader is unavailable, or runs Apache Kafka or an older release.
    /// </summary>
    internal async Task<Dictionary<TopicPartition, long>> CountAsync(Dictionary<TopicPartition, (long From, long To)> ranges)
    {
        var counts = ranges.ToDictionary(range => range.Key, range => range.Value.To - range.Value.From);
        await cluster.Leaders.TryForEachAsync([.. ranges.Keys.Where(id => counts[id] > 0).Order()], CountAtAsync, DisplayTimeout);
        return counts;

        async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> CountAtAsync(
            BrokerConnection leader,
            IReadOnlyList<TopicPartition> partitions
        )
        {
            var request = new ListOffsetsRequest { ReplicaId = -1, TimeoutMs = cluster.TimeoutMs };
            foreach (var (topic, indexes) in partitions.ByTopic())
            {
                request.Topics.Add(new() { Name = topic });
                foreach (var index in indexes)
                {
                    var (from, to) = ranges[new(topic, index)];
                    request
                        .Topics[^1]
                        .Partitions.Add(
                            new()
                            {
                                PartitionIndex = index,
                                Timestamp = Earliest,
                                FromOffset = from,
                                UpToOffset = to,
                            }
                        );
                }
            }

            using var response = await leader.SendAsync(request);
            var results = response
                .Body.Topics.SelectMany(
                    topic => topic.Partitions,
                    (topic, one) => (Id: new TopicPartition(topic.Name, one.PartitionIndex), one)
                )
                .ToList();
            lock (counts)
            {
                foreach (var (id, one) in results.Where(result => result.one.RecordCount >= 0))
                    counts[id] = one.RecordCount;
            }

            return [.. results.Where(result => result.one.ErrorCode.IsRetriable()).Select(result => (result.Id, result.one.ErrorCode))];
        }
    }

    /// <summary>
    /// Finds the offset after the last record of a leader epoch in each partition (KIP-101). It is null if the log does not
    /// contain that epoch, and so may have diverged earlier (KIP-279).
    /// </summary>
    internal async Task<Dictionary<TopicPartition, long?>> FindEpochEndsAsync(Dictionary<TopicPartition, LeaderEpoch> epochs)
    {
        var found = new Dictionary<TopicPartition, long?>();
        await cluster.Leaders.ForEachAsync(epochs.Keys, async (leader, partitions) =>
        {
            var request = new OffsetForLeaderEpochRequest { ReplicaId = -1 };
            foreach (var (topic, indexes) in partitions.ByTopic())
            {
                request.Topics.Add(new() { Topic = topic });
                foreach (var index in indexes)
                    request.Topics[^1].Partitions.Add(new() { Partition = index, LeaderEpoch = epochs[new(topic, index)].Value });
            }

            using var response = await leader.SendAsync(request);
            var ends = response.Body.Topics.SelectMany(topic =>
                topic.Partitions.Select(end => (Id: new TopicPartition(topic.Topic, end.Partition), end.ErrorCode, Result: end))
            );
            var byRetry = ends.ToLookup(end => end.ErrorCode.IsRetriable());
            foreach (var (id, error, end) in byRetry[false])
            {
                error.ThrowIfError($"{id}");
                lock (found)
                    found[id] = end.EndOffset >= 0 && end.LeaderEpoch == epochs[id].Value ? end.EndOffset : null;
            }

            return [.. byRetry[true].Select(end => (end.Id, end.ErrorCode))];
        });
        return found;
    }

    private async Task<IReadOnlyList<(TopicPartition Partition, ErrorCode Error)>> FindAsync(
        BrokerConnection leader,
        IReadOnlyList<TopicPartition> partitions,
        IReadOnlyDictionary<TopicPartition, long> timestamps,
        bool isCommittedOnly,
        SortedDictionary<TopicPartition, ListedOffset> found
    )
    {
        var request = new ListOffsetsRequest
        {
            ReplicaId = -1,
            IsolationLevel = (sbyte)(isCommittedOnly ? 1 : 0),
            TimeoutMs = cluster.TimeoutMs,
            WantsRemovals = partitions.Any(id => timestamps[id] == Earliest),
            IncludesUncommitted = IncludesUncommitted,
        };
        foreach (var (topic, indexes) in partitions.ByTopic())
        {
            request.Topics.Add(new() { Name = topic });
            foreach (var index in indexes)
                request.Topics[^1].Partitions.Add(new() { PartitionIndex = index, Timestamp = timestamps[new(topic, index)] });
        }

        using var response = await leader.SendAsync(request);
        var retries = new List<(TopicPartition, ErrorCode)>();
        foreach (var topic in response.Body.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                var id = new TopicPartition(topic.Name, partition.PartitionIndex);
                if (partition.ErrorCode.IsRetriable())
                {
                    retries.Add((id, partition.ErrorCode));
                    continue;
                }

                partition.ErrorCode.ThrowIfError($"{id}");
                lock (found)
                    found[id] = new ListedOffset(partition.Offset, partition.Timestamp, partition.LeaderEpoch)
                    {
                        LastRemoval = partition.LastRemoval is { } last
                            ? new((RemovalCause)last.Cause, last.FromOffset, last.EndOffset, last.Timestamp)
                            : null,
                        StalledHighWatermark = partition.StalledHighWatermark >= 0 ? partition.StalledHighWatermark : null,
                    };
            }
        }

        return retries;
    }
}

/// <summary>
/// A result of ListOffsets. The offset is -1 if no record is late enough. The timestamp is in ms, or -1 if there is none.
/// </summary>
public readonly record struct ListedOffset(long Offset, long TimestampMs, int LeaderEpoch)
{
    /// <summary>
    /// The leader's most recent record deletion since startup, reported with the earliest offset. Null if there was none, and on Apache
    /// Kafka.
    /// </summary>
    public RecordRemoval? LastRemoval { get; init; }

    /// <summary>The high watermark of a leader that has also searched its uncommitted records; otherwise null.</summary>
    internal long? StalledHighWatermark { get; init; }

    /// <summary>The offset, limited to the high watermark.</summary>
    internal long CommittedOffset => Math.Min(Offset, StalledHighWatermark ?? Offset);
}
