using System.Collections.Concurrent;
using LogCluster.Admin.Connections;
using LogCluster.Networking;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Groups;

/// <summary>Reads and changes the start offsets of share groups (KIP-932), which commit no offsets.</summary>
internal sealed class QueueClient(Cluster cluster)
{
    /// <summary>Returns the start offsets of a share group; none for another type, or on a cluster without share groups.</summary>
    /// <param name="isForDisplay">
    /// Whether to return <see cref="GroupOffset.Unknown"/> and record a gap instead of waiting for offline state.
    /// </param>
    /// <param name="wantsOutlines">Asks for <see cref="QueueState.Outline"/>.</param>
    public async Task<SortedDictionary<TopicPartition, GroupOffset>> FetchAsync(
        string group,
        bool isForDisplay = false,
        bool wantsOutlines = false
    )
    {
        var offsets = new SortedDictionary<TopicPartition, GroupOffset>();
        var error = await cluster.Coordinators.CallAsync(group, async coordinator =>
        {
            if (!coordinator.Supports(ApiKey.DescribeShareGroupOffsets))
                return ErrorCode.UnsupportedVersion;
            using var response = await coordinator.SendAsync(
                new DescribeShareGroupOffsetsRequest { Groups = [new() { GroupId = group, Topics = null }], WantsOutlines = wantsOutlines }
            );
            foreach (var topic in response.Body.Groups[0].Topics)
            {
                foreach (var partition in topic.Partitions.Where(partition => partition.StartOffset >= 0))
                    offsets[new(topic.TopicName, partition.PartitionIndex)] = new(partition.StartOffset, partition.LeaderEpoch, null)
                    {
                        Queue = QueueState.Of(partition.Lag, VersionPrefix.Decode<QueueNotes>(partition.Notes)),
                    };
            }

            var offline = (
                from topic in response.Body.Groups[0].Topics
                from partition in topic.Partitions
                where
                    partition.ErrorCode != ErrorCode.None
                    && !partition.ErrorCode.IsDenial()
                    && partition.ErrorCode != ErrorCode.UnknownTopicOrPartition
                select new TopicPartition(topic.TopicName, partition.PartitionIndex)
            ).ToList();
            if (offline.Count == 0)
                return response.Body.Groups[0].ErrorCode;
            if (!isForDisplay)
                return ErrorCode.CoordinatorNotAvailable;
            offline.ForEach(id => offsets[id] = GroupOffset.Unknown);
            cluster.Gaps.AddOffline(new(OfflineKind.Queue, group));
            return ErrorCode.None;
        });
        if (error is not (ErrorCode.UnsupportedVersion or ErrorCode.GroupIdNotFound))
            error.ThrowIfError($"Offsets of group {group}");
        return offsets;
    }

    /// <summary>Returns the record locks by member id; null if a leader is unavailable or does not report them, as in Kafka.</summary>
    public async Task<ILookup<string, RecordLocks.Member>?> ReadLocksAsync(string group, IReadOnlyCollection<TopicPartition> partitions)
    {
        var byLeader = new ConcurrentDictionary<PeerAddress, RecordLocks?>();
        var unreached = await cluster.Leaders.TryForEachAsync(
            partitions,
            async (leader, _) =>
            {
                byLeader[leader.Address] = (await leader.Rpc.CallAsync(RpcCalls.DescribeRecordLocks, new() { GroupId = group })).Response;
                return [];
            },
            TimeSpan.Zero
        );
        return unreached.Count > 0 || byLeader.Values.Contains(null)
            ? null
            : byLeader.Values.SelectMany(locks => locks!.Members).ToLookup(member => member.MemberId, StringComparer.Ordinal);
    }

    /// <summary>Sets start offsets, and creates the group if needed.</summary>
    /// <param name="isSkip">Whether to discard only the record at each offset. The coordinator must support <c>QueueOutline</c>.</param>
    public Task<ErrorCode> TryAlterAsync(string group, IReadOnlyDictionary<TopicPartition, long> offsets, bool isSkip = false) =>
        cluster.Coordinators.CallAsync(group, async coordinator =>
        {
            var request = new AlterShareGroupOffsetsRequest { GroupId = group };
            foreach (var topic in offsets.GroupBy(entry => entry.Key.Topic, StringComparer.Ordinal))
            {
                request.Topics.Add(new() { TopicName = topic.Key });
                foreach (var (id, offset) in topic)
                    request
                        .Topics[^1]
                        .Partitions.Add(
                            new()
                            {
                                PartitionIndex = id.Partition,
                                StartOffset = isSkip ? -1 : offset,
                                SkippedOffset = isSkip ? offset : -1,
                            }
                        );
            }

            using var response = await coordinator.SendAsync(request);
            return response
                .Body.Responses.SelectMany(topic => topic.Partitions, (_, partition) => partition.ErrorCode)
                .FirstOrDefault(code => code != ErrorCode.None, response.Body.ErrorCode);
        });

    /// <summary>
    /// Waits until the leader has loaded the changed queue state, or returns silently at the timeout. Resuming the queue earlier could
    /// deliver a discarded record.
    /// </summary>
    public async Task WaitForLoadAsync(string group, TopicPartition partition)
    {
        var delay = new RetryDelay(cluster.Time, cluster.Timeout);
        while (
            !delay.IsOver
            && (await FetchAsync(group, wantsOutlines: true)).GetValueOrDefault(partition).Queue?.Outline is { IsLoaded: false }
        )
            await delay.WaitAsync();
    }

    /// <summary>
    /// Deletes the state of a queue for these partitions. Throws <see cref="AdminException"/> unless the partitions are whole topics.
    /// </summary>
    public async Task<ErrorCode> TryDeleteAsync(string group, IReadOnlyCollection<TopicPartition> partitions)
    {
        var topics = partitions.Select(partition => partition.Topic).ToHashSet(StringComparer.Ordinal);
        if ((await FetchAsync(group)).Keys.Except(partitions).Any(kept => topics.Contains(kept.Topic)))
            throw new AdminException($"Share group {group} can only delete the offsets of whole topics.");
        var request = new DeleteShareGroupOffsetsRequest { GroupId = group };
        foreach (var topic in topics)
            request.Topics.Add(new() { TopicName = topic });
        return await cluster.Coordinators.CallAsync(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(request);
            return response
                .Body.Responses.Select(topic => topic.ErrorCode)
                .FirstOrDefault(code => code != ErrorCode.None, response.Body.ErrorCode);
        });
    }
}

/// <summary>A share group's record counts by state for one partition. Apache Kafka reports only <c>Open</c>.</summary>
/// <param name="Open">All that are neither accepted nor dead; null if the leader does not respond.</param>
/// <param name="Waiting">In a backoff, behind another record of their key, or on their way to the dead letters.</param>
/// <param name="Dead">Rejected, expired or out of attempts, since the start offset was last set.</param>
public sealed record QueueState(long? Open, long? Acquired, long? Waiting, long? Dead)
{
    /// <summary>Why dead-letter delivery is blocked; null if it is not blocked.</summary>
    internal WaitReason? WaitReason { get; private init; }

    /// <summary>Whether the queue has AMQP consumers, which are not group members.</summary>
    internal bool IsConsumed { get; private init; }

    /// <summary>The per-offset outline of the queue state. Null if not requested, or on Apache Kafka.</summary>
    internal QueueOutline? Outline { get; private init; }

    /// <summary>The progress of each priority; null unless the outline was requested and the queue has priorities.</summary>
    internal PriorityProgress? Priorities { get; private init; }

    public long? Available => Open is { } open ? Math.Max(0, open - (Acquired + Waiting ?? 0)) : null;

    internal static QueueState Of(long lag, QueueNotes? notes) =>
        new(lag < 0 ? null : lag, notes?.Acquired, notes?.Waiting, notes?.Dead)
        {
            WaitReason = WaitReason.Of(notes),
            IsConsumed = notes?.IsConsumed == true,
            Priorities = notes is { Outline.IsEmpty: false } ? PriorityProgress.Of(notes) : null,
            Outline = notes is null ? null : VersionPrefix.Decode<QueueOutline>(notes.Outline),
        };
}
