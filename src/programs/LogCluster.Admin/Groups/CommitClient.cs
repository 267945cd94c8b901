using LogCluster.Admin.Connections;
using LogCluster.Admin.Logs;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Admin.Groups;

/// <summary>Reads, commits and deletes group offsets. For a share group, it operates on the start offsets.</summary>
public sealed class CommitClient(Cluster cluster)
{
    /// <summary>The last version that identifies topics by name.</summary>
    private const short VersionMax = 9;

    /// <summary>The first version that can wait for open transactions (KIP-447).</summary>
    private const short StableVersion = 7;

    private readonly QueueClient _queues = new(cluster);

    /// <summary>Returns the committed offsets of a group, without those of open transactions. Empty for a group that has none.</summary>
    /// <param name="isStable">Waits for the end of transactions that commit offsets of the group.</param>
    public async Task<SortedDictionary<TopicPartition, GroupOffset>> FetchAsync(string group, bool isStable = false)
    {
        var (error, offsets) = await cluster.Coordinators.CallAsync<SortedDictionary<TopicPartition, GroupOffset>>(
            group,
            async coordinator =>
            {
                var version = coordinator.Negotiate(ApiKey.OffsetFetch, VersionMax);
                if (version < OffsetFetchLayouts.AllTopicsVersion)
                    throw new AdminException(
                        $"{coordinator.Address} does not support OffsetFetch in a version that {cluster.ClientId} supports."
                    );
                var request = OffsetFetchLayouts.RequestFor(group, version);
                (request.RequireStable, request.WantsCommitTimes) = (isStable && version >= StableVersion, true);
                using var response = await coordinator.SendAsync(request, version);
                return OffsetsOf(response.Body.ToGroup(group));
            }
        );
        if (error != ErrorCode.GroupIdNotFound)
            error.ThrowIfError($"Offsets of group {group}");
        return offsets is { Count: > 0 } ? offsets : await _queues.FetchAsync(group);
    }

    /// <summary>Fetches the committed offsets of groups by their names, with one request to each coordinator.</summary>
    public async Task<Dictionary<string, SortedDictionary<TopicPartition, GroupOffset>>> FetchManyAsync(IReadOnlyList<string> groups)
    {
        var found = await cluster.Coordinators.TryForEachAsync(groups, FetchBatchAsync);
        foreach (var group in groups.Where(group => !found.ContainsKey(group)))
            found[group] = await FetchAsync(group);
        return found;
    }

    /// <summary>
    /// Fetches each group's offsets for display, in input order. If a coordinator is unavailable, reads them from a replica. Offsets whose
    /// share group state is offline are <see cref="GroupOffset.Unknown"/>.
    /// </summary>
    public async Task<List<SortedDictionary<TopicPartition, GroupOffset>>> OfAsync(IReadOnlyList<GroupDescription> groups)
    {
        var fetched = await FetchManyAsync([
            .. groups.Where(group => group is { CopiedOffsets: null, IsQueue: false }).Select(group => group.Group),
        ]);
        foreach (var queue in groups.Where(group => group.IsQueue))
            fetched[queue.Group] = await _queues.FetchAsync(queue.Group, isForDisplay: true);
        return [.. groups.Select(group => group.CopiedOffsets ?? fetched[group.Group])];
    }

    private static async Task<Dictionary<string, SortedDictionary<TopicPartition, GroupOffset>>> FetchBatchAsync(
        BrokerConnection coordinator,
        List<string> groups
    )
    {
        var found = new Dictionary<string, SortedDictionary<TopicPartition, GroupOffset>>(StringComparer.Ordinal);
        if (coordinator.Negotiate(ApiKey.OffsetFetch, VersionMax) < OffsetFetchLayouts.BatchedVersion)
            return found;
        var request = new OffsetFetchRequest
        {
            Topics = [],
            Groups = [],
            WantsCommitTimes = true,
        };
        foreach (var group in groups)
            request.Groups.Add(new() { GroupId = group, Topics = null });
        using var response = await coordinator.SendAsync(request, VersionMax);
        foreach (var group in response.Body.Groups)
        {
            if (OffsetsOf(group) is (ErrorCode.None, { } offsets))
                found[group.GroupId] = offsets;
        }

        return found;
    }

    private static (ErrorCode, SortedDictionary<TopicPartition, GroupOffset>?) OffsetsOf(OffsetFetchResponse.OffsetFetchResponseGroup group)
    {
        var offsets = new SortedDictionary<TopicPartition, GroupOffset>();
        foreach (var topic in group.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                if (partition.ErrorCode != ErrorCode.None)
                    return (partition.ErrorCode, null);
                if (partition.CommittedOffset >= 0)
                    offsets[new TopicPartition(topic.Name, partition.PartitionIndex)] = new(
                        partition.CommittedOffset,
                        partition.CommittedLeaderEpoch,
                        partition.Metadata
                    )
                    {
                        CommittedAtMs = partition.CommitTimestamp < 0 ? null : partition.CommitTimestamp,
                    };
            }
        }

        return (group.ErrorCode, offsets);
    }

    /// <summary>
    /// Commits offsets and returns the error code. Without a member id, the commit succeeds only if the group is empty or paused.
    /// </summary>
    public Task<ErrorCode> TryCommitAsync(
        string group,
        IReadOnlyDictionary<TopicPartition, GroupOffset> offsets,
        string memberId = "",
        int generation = -1
    ) =>
        TrySendAsync(
            new()
            {
                GroupId = group,
                MemberId = memberId,
                GenerationIdOrMemberEpoch = generation,
                IsReset = memberId.Length == 0,
            },
            offsets
        );

    /// <summary>
    /// Commits offsets only for partitions without a committed offset, even while the group is active. Requires LogCluster.
    /// </summary>
    internal async Task FillGapsAsync(string group, IReadOnlyDictionary<TopicPartition, long> offsets)
    {
        var error = await TrySendAsync(
            new() { GroupId = group, FillsGapsOnly = true },
            offsets.ToDictionary(entry => entry.Key, entry => new GroupOffset(entry.Value, -1, null))
        );
        error.ThrowIfError($"The first offsets of group {group}");
    }

    private async Task<ErrorCode> TrySendAsync(OffsetCommitRequest request, IReadOnlyDictionary<TopicPartition, GroupOffset> offsets)
    {
        if (offsets.Count == 0)
            return ErrorCode.None;
        foreach (var (topic, indexes) in offsets.Keys.ByTopic())
            request.Topics.Add(
                new() { Name = topic, Partitions = indexes.ConvertAll(index => CommitOf(index, offsets[new(topic, index)])) }
            );
        return await cluster.Coordinators.CallAsync(request.GroupId, async coordinator =>
        {
            using var response = await coordinator.SendAsync(request, VersionMax);
            var errors = response.Body.Topics.SelectMany(topic => topic.Partitions).Select(partition => partition.ErrorCode);
            return errors.FirstOrDefault(code => code != ErrorCode.None);
        });
    }

    private static OffsetCommitRequest.OffsetCommitRequestPartition CommitOf(int index, GroupOffset offset) =>
        new()
        {
            PartitionIndex = index,
            CommittedOffset = offset.Offset,
            CommittedLeaderEpoch = offset.LeaderEpoch,
            CommittedMetadata = offset.Metadata ?? "",
        };

    public Task CommitAsync(string group, IReadOnlyDictionary<TopicPartition, long> offsets) =>
        CommitAsync(
            group,
            offsets.OrderBy(entry => entry.Key).ToDictionary(entry => entry.Key, entry => new GroupOffset(entry.Value, -1, null)),
            isQueue: false
        );

    /// <summary>Commits offsets for a group as an administrator, and throws on failure.</summary>
    /// <param name="isQueue">If the group does not exist, it becomes a share group.</param>
    public async Task CommitAsync(string group, IReadOnlyDictionary<TopicPartition, GroupOffset> offsets, bool isQueue)
    {
        var error = isQueue ? ErrorCode.GroupIdNotFound : await TryCommitAsync(group, offsets);
        if (error == ErrorCode.GroupIdNotFound)
            error = await _queues.TryAlterAsync(group, offsets.ToDictionary(entry => entry.Key, entry => entry.Value.Offset));
        ThrowIfRefused(group, error);
    }

    /// <summary>Fetches a share group's start offsets and its per-offset delivery state.</summary>
    internal Task<SortedDictionary<TopicPartition, GroupOffset>> OutlineAsync(string group) =>
        _queues.FetchAsync(group, wantsOutlines: true);

    /// <summary>Discards one record of a stopped or paused share group.</summary>
    internal async Task SkipAsync(string group, TopicPartition partition, long offset)
    {
        ThrowIfRefused(
            group,
            await _queues.TryAlterAsync(group, new Dictionary<TopicPartition, long> { [partition] = offset }, isSkip: true)
        );
        await _queues.WaitForLoadAsync(group, partition);
    }

    /// <summary>Discards the records below these offsets in a stopped or paused share group. It never moves the group back.</summary>
    internal async Task EndBelowAsync(string group, IReadOnlyDictionary<TopicPartition, long> ends)
    {
        var starts = await _queues.FetchAsync(group);
        var ahead = ends.Where(end => end.Value > starts.GetValueOrDefault(end.Key).Offset).ToDictionary();
        if (ahead.Count == 0)
            return;
        ThrowIfRefused(group, await _queues.TryAlterAsync(group, ahead));
        foreach (var partition in ahead.Keys)
            await _queues.WaitForLoadAsync(group, partition);
    }

    private static void ThrowIfRefused(string group, ErrorCode error)
    {
        if (error == ErrorCode.UnknownMemberId)
            throw new AdminException($"Group {group} has a member again, so nothing was committed ({error.Name()}).");
        // The consumers of an AMQP queue are no members, so only the coordinator can refuse for them.
        if (error == ErrorCode.NonEmptyGroup)
            throw new AdminException($"Group {group} has running consumers ({error.Name()}). Stop them first.", AdminFault.GroupNotHeld);
        error.ThrowIfError($"Offsets of group {group}");
    }

    public async Task DeleteAsync(string group, IReadOnlyCollection<TopicPartition> partitions)
    {
        var request = new OffsetDeleteRequest { GroupId = group };
        foreach (var (topic, indexes) in partitions.ByTopic())
        {
            request.Topics.Add(new() { Name = topic });
            foreach (var index in indexes)
                request.Topics[^1].Partitions.Add(new() { PartitionIndex = index });
        }

        var error = await cluster.Coordinators.CallAsync(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(request);
            var errors = response.Body.Topics.SelectMany(topic => topic.Partitions).Select(partition => partition.ErrorCode);
            return errors.Prepend(response.Body.ErrorCode).FirstOrDefault(code => code != ErrorCode.None);
        });
        if (error == ErrorCode.GroupIdNotFound)
            error = await _queues.TryDeleteAsync(group, partitions);
        error.ThrowIfError($"Offsets of group {group}");
    }

    /// <summary>Reads the offsets of a group without a coordinator from a replica of its partition.</summary>
    internal async Task<SortedDictionary<TopicPartition, GroupOffset>> ReadFromReplicaAsync(
        NodeId replica,
        TopicPartition partition,
        string group,
        CancellationToken cancellation
    )
    {
        var offsets = new SortedDictionary<TopicPartition, GroupOffset>();
        var fetcher = new RecordFetcher(cluster, new FetchSettings { Replica = replica, MaxWaitMs = 0 });
        fetcher.Positions[partition] = 0;
        await foreach (var record in fetcher.ReadAsync(cancellation))
        {
            var read = record.Key is null ? null : GroupRecordFrame.ReadKey(record.Key, out _);
            if (read is not OffsetCommitKey key || key.Group != group)
                continue;
            var committed = new TopicPartition(key.Topic, key.Partition);
            if (
                record.Value is not null
                && GroupRecordFrame.ReadValue(read.RecordType, record.Value, out _, out _) is OffsetCommitValue value
            )
                offsets[committed] = new GroupOffset(value.Offset, value.LeaderEpoch, value.Metadata);
            else
                offsets.Remove(committed);
        }

        return offsets;
    }
}

/// <summary>A committed offset of a group; the epoch is -1 if there is none.</summary>
public readonly record struct GroupOffset(long Offset, int LeaderEpoch, string? Metadata)
{
    /// <summary>The placeholder for a partition that the group reads, but whose offset is currently unavailable.</summary>
    public static GroupOffset Unknown { get; } = new(-1, -1, null);

    /// <summary>The offset; null for <see cref="Unknown"/>.</summary>
    public long? KnownOffset => Offset < 0 ? null : Offset;

    /// <summary>The records of a share group by state; null for other groups.</summary>
    public QueueState? Queue { get; init; }

    /// <summary>The time of the commit; null on Apache Kafka, which does not report it.</summary>
    public long? CommittedAtMs { get; init; }
}
