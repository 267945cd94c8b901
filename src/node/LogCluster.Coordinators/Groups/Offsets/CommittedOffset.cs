using LogCluster.Core;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>The committed offset of a group for one partition. Immutable.</summary>
/// <param name="Offset">The next offset to read.</param>
/// <param name="LeaderEpoch">The leader epoch of the last record that was read, to detect truncation (KIP-320).</param>
/// <param name="Metadata">Free text of the client.</param>
/// <param name="ExpireTimestampMs">Set by old clients; null where the retention of the broker applies.</param>
/// <param name="TopicId">Zero when unknown. A new topic with the same name does not inherit the offset (KIP-848).</param>
internal sealed record CommittedOffset(
    long Offset,
    LeaderEpoch LeaderEpoch,
    string Metadata,
    long CommitTimestampMs,
    long? ExpireTimestampMs,
    Uuid TopicId
)
{
    /// <summary>
    /// The log offset of this commit's record. Of two commits, the later record wins, regardless of when their transactions ended.
    /// </summary>
    public long RecordOffset { get; init; } = -1;

    /// <summary>
    /// The previously committed offset, if an operator replaced it with this one during a pause; see <see cref="HoldFence"/>.
    /// </summary>
    public long? ReplacedUnderHold { get; init; }

    public static CommittedOffset From(OffsetCommitValue value, long recordOffset) =>
        new(
            value.Offset,
            new LeaderEpoch(value.LeaderEpoch),
            value.Metadata,
            value.CommitTimestamp,
            value.ExpireTimestamp == -1 ? null : value.ExpireTimestamp,
            value.TopicId
        )
        {
            RecordOffset = recordOffset,
            ReplacedUnderHold = value.ReplacedUnderHold < 0 ? null : value.ReplacedUnderHold,
        };

    /// <summary>An estimate of the memory of an offset with this metadata.</summary>
    public static long BytesOf(string? metadata) => 120 + (2L * (metadata?.Length ?? 0));

    public bool BelongsToOtherTopic(Uuid topicId) => !TopicId.IsZero && !topicId.IsZero && TopicId != topicId;

    /// <summary>
    /// Returns whether this offset's retention period, which started at <paramref name="sinceMs"/>, has elapsed (KIP-211).
    /// </summary>
    public bool IsExpired(long wallClockMs, long sinceMs, long retentionMs) =>
        ExpireTimestampMs is { } expireMs ? wallClockMs >= expireMs : wallClockMs - sinceMs >= retentionMs;
}

/// <summary>The committed offsets of one group, by topic and partition.</summary>
internal sealed class OffsetTable
{
    // A list for each topic, because there are many groups and most have few partitions of few topics.
    private readonly SortedList<string, SortedList<int, CommittedOffset>> _byTopic = new(0, StringComparer.Ordinal);

    public bool IsEmpty => _byTopic.Count == 0;

    /// <summary>The estimated memory of all offsets in this table.</summary>
    public long SizeBytes { get; private set; }

    public IEnumerable<string> Topics => _byTopic.Keys;

    public IEnumerable<(string Topic, int Partition, CommittedOffset Offset)> All =>
        from topic in _byTopic
        from partition in topic.Value
        select (topic.Key, partition.Key, partition.Value);

    public IEnumerable<KeyValuePair<int, CommittedOffset>> Of(string topic) =>
        _byTopic.TryGetValue(topic, out var partitions) ? partitions : [];

    public CommittedOffset? Find(string topic, int partition) =>
        _byTopic.TryGetValue(topic, out var partitions) ? partitions.GetValueOrDefault(partition) : null;

    /// <summary>Stores a partition's committed offset. Returns true if the partition had none.</summary>
    public bool Set(string topic, int partition, CommittedOffset offset)
    {
        if (!_byTopic.TryGetValue(topic, out var partitions))
        {
            _byTopic.Add(topic, partitions = new SortedList<int, CommittedOffset>(0));
            SizeBytes += BytesOfTopic(topic);
        }

        var former = partitions.GetValueOrDefault(partition);
        partitions[partition] = offset;
        SizeBytes += CommittedOffset.BytesOf(offset.Metadata) - (former is null ? 0 : CommittedOffset.BytesOf(former.Metadata));
        return former is null;
    }

    /// <summary>Removes a partition's committed offset. Returns false if the partition had none.</summary>
    public bool Remove(string topic, int partition)
    {
        if (!_byTopic.TryGetValue(topic, out var partitions) || !partitions.TryGetValue(partition, out var former))
            return false;
        partitions.Remove(partition);
        SizeBytes -= CommittedOffset.BytesOf(former.Metadata) + (partitions.Count == 0 ? BytesOfTopic(topic) : 0);
        if (partitions.Count == 0)
            _byTopic.Remove(topic);
        return true;
    }

    private static long BytesOfTopic(string topic) => 150 + (2L * topic.Length);
}

/// <summary>Offsets committed in transactions that are still open, by producer (KIP-98).</summary>
/// <param name="count">Called with 1 for each added offset, and with -1 for each removed offset.</param>
internal sealed class PendingOffsets(Action<OffsetKey, CommittedOffset, int> count)
{
    private readonly SortedDictionary<long, SortedDictionary<OffsetKey, CommittedOffset>> _byProducer = [];

    public void Add(long producerId, OffsetKey key, CommittedOffset offset)
    {
        if (!_byProducer.TryGetValue(producerId, out var offsets))
            _byProducer.Add(producerId, offsets = []);
        if (offsets.TryGetValue(key, out var former))
            count(key, former, -1);
        count(key, offset, 1);
        offsets[key] = offset;
    }

    public bool Has(OffsetKey key) => _byProducer.Count > 0 && _byProducer.Values.Any(offsets => offsets.ContainsKey(key));

    public bool HasAny(string groupId) =>
        _byProducer.Count > 0 && _byProducer.Values.Any(offsets => offsets.Keys.Any(key => key.GroupId == groupId));

    /// <summary>
    /// The pending offsets of a group in the order of their keys. If several producers committed the same key, only the newest is included.
    /// </summary>
    public IEnumerable<KeyValuePair<OffsetKey, CommittedOffset>> Of(string groupId) =>
        _byProducer
            .Values.SelectMany(offsets => offsets)
            .Where(offset => offset.Key.GroupId == groupId)
            .OrderBy(offset => offset.Key)
            .ThenByDescending(offset => offset.Value.RecordOffset)
            .DistinctBy(offset => offset.Key)
            .ToList();

    /// <summary>Removes a key's pending offsets from all open transactions, as its tombstone requires.</summary>
    public void Remove(OffsetKey key)
    {
        foreach (var offsets in _byProducer.Values)
        {
            if (offsets.Remove(key, out var offset))
                count(key, offset, -1);
        }
    }

    /// <summary>Removes and returns the pending offsets of a transaction that ended.</summary>
    public IReadOnlyCollection<KeyValuePair<OffsetKey, CommittedOffset>> Remove(long producerId)
    {
        if (!_byProducer.Remove(producerId, out var offsets))
            return [];
        foreach (var (key, offset) in offsets)
            count(key, offset, -1);
        return offsets;
    }

    public void Clear() => _byProducer.Clear();
}

/// <summary>Identifies the offset of a group for a partition. Ordered, so that every iteration has the same order.</summary>
internal readonly record struct OffsetKey(string GroupId, string Topic, int Partition) : IComparable<OffsetKey>
{
    public int CompareTo(OffsetKey other)
    {
        var byGroup = string.CompareOrdinal(GroupId, other.GroupId);
        if (byGroup != 0)
            return byGroup;
        var byTopic = string.CompareOrdinal(Topic, other.Topic);
        return byTopic != 0 ? byTopic : Partition.CompareTo(other.Partition);
    }
}
