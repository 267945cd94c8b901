using System.Collections.Concurrent;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Offsets;

/// <summary>All stored offsets of a group, for an OffsetFetch that names no topics. Immutable.</summary>
public sealed record OffsetListing(ErrorCode Error, TopicListing[] Topics)
{
    /// <param name="pending">The offsets of open transactions, if the client requires stable offsets (KIP-447).</param>
    internal static OffsetListing Of(GroupEntry? entry, PendingOffsets? pending) =>
        new(ErrorCode.None, entry is null ? [] : [.. entry.Offsets.Topics.Select(topic => new TopicListing(entry, topic, pending))]);
}

/// <summary>A group's stored offsets in one topic. Responses share its lists, so callers must not change them. Thread-safe.</summary>
public sealed class TopicListing
{
    /// <summary>The offsets by partition; null where an open transaction makes the offset unstable.</summary>
    private readonly List<(int Partition, CommittedOffset? Offset)> _offsets = [];
    private List<OffsetFetchResponse.OffsetFetchResponsePartitions>? _results;
    private List<OffsetFetchResponse.OffsetFetchResponsePartition>? _singleGroupResults;

    internal TopicListing(GroupEntry entry, string topic, PendingOffsets? pending)
    {
        Name = topic;
        var newest = long.MinValue;
        foreach (var (partition, offset) in entry.Offsets.Of(topic))
        {
            if (offset.RecordOffset > newest)
                (newest, TopicId) = (offset.RecordOffset, offset.TopicId);
            _offsets.Add((partition, pending?.Has(new OffsetKey(entry.Id, topic, partition)) == true ? null : offset));
        }
    }

    public string Name { get; }

    /// <summary>The topic id of the newest commit. Older commits may belong to a deleted topic of the same name.</summary>
    public Uuid TopicId { get; }

    internal int Count => _offsets.Count;

    /// <summary>Returns the results for OffsetFetch from version 8.</summary>
    public List<OffsetFetchResponse.OffsetFetchResponsePartitions> Results(bool withCommitTimes) =>
        withCommitTimes ? BuildResults(withCommitTimes) : _results ??= BuildResults(withCommitTimes);

    /// <summary>Returns the results for OffsetFetch before version 8.</summary>
    public List<OffsetFetchResponse.OffsetFetchResponsePartition> SingleGroupResults() =>
        _singleGroupResults ??= BuildResults(withCommitTimes: false).ConvertAll(Downgrade);

    /// <summary>Converts a result to the form of OffsetFetch before version 8.</summary>
    public static OffsetFetchResponse.OffsetFetchResponsePartition Downgrade(OffsetFetchResponse.OffsetFetchResponsePartitions result) =>
        new()
        {
            PartitionIndex = result.PartitionIndex,
            CommittedOffset = result.CommittedOffset,
            CommittedLeaderEpoch = result.CommittedLeaderEpoch,
            Metadata = result.Metadata,
            ErrorCode = result.ErrorCode,
        };

    private List<OffsetFetchResponse.OffsetFetchResponsePartitions> BuildResults(bool withCommitTimes) =>
        _offsets.ConvertAll(one =>
        {
            var offset = one.Offset?.BelongsToOtherTopic(TopicId) == false ? one.Offset : null;
            return new OffsetFetchResponse.OffsetFetchResponsePartitions
            {
                PartitionIndex = one.Partition,
                CommittedOffset = offset?.Offset ?? OffsetFetches.NoOffset,
                CommittedLeaderEpoch = offset?.LeaderEpoch.Value ?? -1,
                Metadata = offset?.Metadata ?? "",
                CommitTimestamp = withCommitTimes ? offset?.CommitTimestampMs ?? -1 : -1,
                ErrorCode = one.Offset is null ? ErrorCode.UnstableOffsetCommit : ErrorCode.None,
            };
        });
}

/// <summary>
/// Caches the listings of a shard's groups until their offsets change, so that polling tools bypass the shard's loop. It contains only
/// listings whose records are all committed. Any thread may call <see cref="Find"/>; the other members belong to the loop.
/// </summary>
internal sealed class OffsetListingCache
{
    /// <summary>Bounds the cache of a shard to about 300 kB.</summary>
    private const int PartitionsMax = 2_048;

    private readonly ConcurrentDictionary<string, OffsetListing> _byGroup = new(concurrencyLevel: 1, capacity: 0, StringComparer.Ordinal);
    private int _partitionCount;

    public OffsetListing? Find(string groupId) => _byGroup.TryGetValue(groupId, out var listing) ? listing : null;

    public void Add(string groupId, OffsetListing listing)
    {
        Remove(groupId);
        var count = CountOf(listing);
        if (count is 0 or > PartitionsMax)
            return;
        if (_partitionCount + count > PartitionsMax)
            Clear();
        _byGroup[groupId] = listing;
        _partitionCount += count;
    }

    public void Remove(string groupId)
    {
        if (_partitionCount > 0 && _byGroup.TryRemove(groupId, out var listing))
            _partitionCount -= CountOf(listing);
    }

    public void Clear()
    {
        _byGroup.Clear();
        _partitionCount = 0;
    }

    private static int CountOf(OffsetListing listing) => listing.Topics.Sum(static topic => topic.Count);
}
