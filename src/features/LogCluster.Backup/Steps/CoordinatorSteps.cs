using LogCluster.Backup.Runtime;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Coordinators.Transactions;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.StateMachines;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Steps;

/// <summary>Reads and restores the state of this broker's group, share and transaction coordinators. Thread-safe.</summary>
internal sealed class CoordinatorSteps(BackupContext node)
{
    private const int MarkerTimeoutMs = 2_000;

    private static readonly RetryPolicy MarkerPolls = RetryPolicy.Every(2);

    private async Task<GroupOffsetsResponse> ReadGroupOffsetsAsync(int shard, long markerOffset)
    {
        var listed = await node.Services.Groups.ListPositionsAsync(shard, markerOffset) ?? throw NotReady(SystemTopic.Offsets, shard);
        return new()
        {
            Shards = [new() { Shard = shard, MarkerOffset = listed.MarkerEndOffset }],
            Positions = listed.Positions.ConvertAll(one => new SavedPosition
            {
                Group = one.GroupId,
                Topic = one.Partition.Topic,
                TopicId = one.TopicId,
                Partition = one.Partition.Partition,
                Offset = one.Offset,
                Metadata = one.Metadata,
                IsRocketMq = one.IsRocketMq,
            }),
        };
    }

    /// <summary>Returns the share partition states in one partition of <c>__share_group_state</c>.</summary>
    public async Task<SavedShareList> ReadSharesAsync(int shard)
    {
        var response = new SavedShareList();
        foreach (var (key, state) in await node.Queues.Coordinator.ListAsync(shard) ?? throw NotReady(SystemTopic.ShareState, shard))
        {
            var value = new ShareSnapshotValue
            {
                StartOffset = state.StartOffset,
                DeliveryCompleteCount = state.DoneCount,
                Notes = VersionPrefix.Encode(state.Notes),
                StateBatches = [.. state.Ranges.Select(range => range.ToBatch())],
            };
            response.Shares.Add(
                new()
                {
                    Group = key.GroupId,
                    TopicId = key.Partition.TopicId,
                    Partition = key.Partition.Partition,
                    State = VersionPrefix.Encode(value),
                }
            );
        }

        return response;
    }

    /// <summary>Waits for the markers of the transactions that are committing now. Returns the topics that still lack one.</summary>
    public Task<AwaitMarkersResponse> AwaitMarkersAsync(int shard) => AwaitMarkersAsync(shard, MarkerTimeoutMs, []);

    /// <summary>Pauses commits, and waits up to half of the lease for the markers of earlier commits.</summary>
    public async Task<AwaitMarkersResponse> PauseCommitsAsync(CommitLeaseRequest request)
    {
        node.Services.Transactions.Coordinator.Commits.Pause(request.LeaseId, request.DurationMs);
        var timeoutMs = request.DurationMs / 2;
        var shards = await request.Shards.Select(shard => AwaitMarkersAsync(shard, timeoutMs, request.StuckTopics)).InOrderAsync();
        return new()
        {
            Topics = [.. shards.SelectMany(shard => shard.Topics)],
            HasQueueCommits = node.Services.Transactions.Coordinator.HasQueueCommits,
        };
    }

    /// <summary>Returns the committed offsets in several partitions of <c>__consumer_offsets</c>.</summary>
    public async Task<GroupOffsetsResponse> ReadAllGroupOffsetsAsync(GroupOffsetsRequest request) =>
        Combine(await request.Shards.Select(cursor => ReadGroupOffsetsAsync(cursor.Shard, cursor.MarkerOffset)).InOrderAsync());

    public static GroupOffsetsResponse Combine(IReadOnlyCollection<GroupOffsetsResponse> parts) =>
        new() { Positions = [.. parts.SelectMany(part => part.Positions)], Shards = [.. parts.SelectMany(part => part.Shards)] };

    private async Task<AwaitMarkersResponse> AwaitMarkersAsync(int shard, long timeoutMs, List<string> stuckTopics)
    {
        List<(long Offset, TopicPartition Partition)>? earlier = null;
        var missing = await node.RetryAsync(MarkerPolls, node.MonotonicMs + timeoutMs, ListStillMissingAsync, isFinal: markers =>
            markers.TrueForAll(one => stuckTopics.Contains(QueueParticipants.TopicOf(one.Partition)))
        );
        var topics = missing.ConvertAll(one => new AwaitMarkersResponse.UnmarkedTopic
        {
            Name = QueueParticipants.TopicOf(one.Partition),
            Problem = $"{one.Partition} lacks the marker of a committed transaction",
        });
        return new() { Topics = topics };

        async Task<List<(long Offset, TopicPartition Partition)>> ListStillMissingAsync()
        {
            var unmarked = await node.Services.Transactions.Coordinator.ListUnmarkedAsync(shard)
                ?? throw NotReady(SystemTopic.Transactions, shard);
            return earlier = earlier is null ? unmarked : [.. earlier.Intersect(unmarked)];
        }
    }

    /// <summary>
    /// Restores the committed offsets of one group. It skips visible topics, so a delayed request cannot rewind an active group.
    /// </summary>
    public async Task WritePositionsAsync(List<SavedPosition> positions)
    {
        var hidden = positions
            .Where(one => node.Image.IsHidden(one.Topic) && node.Image.FindTopic(one.TopicId) is not null)
            .Select(one => new GroupPosition(
                one.Group,
                new(one.Topic, one.Partition),
                one.TopicId,
                one.Offset + node.Failpoints.OffsetError,
                one.Metadata,
                one.IsRocketMq
            ));
        Failures.Check(await node.Services.Groups.RestorePositionsAsync(positions[0].Group, [.. hidden]));
    }

    public async Task<SubscriberList> PauseSubscribersAsync(PauseSubscribersRequest request)
    {
        var response = new SubscriberList();
        foreach (var shard in request.Shards.Distinct())
        {
            var listed = await node.Services.Groups.PauseSubscribersAsync(shard, request) ?? throw NotReady(SystemTopic.Offsets, shard);
            response.Groups.AddRange(listed.Groups);
        }

        return response;
    }

    public async Task WriteShareAsync(SavedShare share)
    {
        var value = VersionPrefix.DecodeRecord<ShareSnapshotValue>(share.State, out _);
        var state = new ShareState(0, 0, value.StartOffset, value.DeliveryCompleteCount)
        {
            Ranges = value.StateBatches.ConvertAll(StateRange.From),
            Notes = VersionPrefix.Decode<QueueNotes>(value.Notes) is { } notes ? Translate(notes) : null,
        };
        Failures.Check(await node.Queues.Coordinator.RestoreAsync(new(share.Group, new(share.TopicId, share.Partition)), state));
    }

    /// <summary>
    /// Creates the share group for restored states. A share group with members is not changed. Throws
    /// <see cref="PermanentFailureException"/> if a group of another type has the name.
    /// </summary>
    public async Task CreateShareGroupAsync(List<SavedShare> shares)
    {
        var partitions = shares.ToDictionary(share => new TopicIdPartition(share.TopicId, share.Partition), _ => ShareState.NoOffset);
        var error = (await node.Queues.Groups.AlterOffsetsAsync(shares[0].Group, partitions))?.Code ?? ErrorCode.None;
        if (error == ErrorCode.GroupIdNotFound)
            throw new PermanentFailureException("a consumer group has the same name; delete that group");
        if (error.IsRetriable())
            Failures.Check(error);
    }

    public async Task WriteSchemasAsync(RestoreSchemasRequest request)
    {
        if (
            !await node.RequireRegistry()
                .TryRestoreAsync(request.Records.ConvertAll(one => new StateRecord(one.Key, one.Value)), request.Offset)
        )
            throw new RetryLaterException("the schemas cannot be written, or another registry is still running");
    }

    public async Task SkipProducerIdsAsync(long firstIdMin)
    {
        if (!await node.Services.Transactions.ProducerIds.TrySkipToAsync(firstIdMin))
            throw new RetryLaterException($"broker {node.Self} cannot allocate producer ids");
    }

    /// <summary>
    /// Adapts a queue's saved delivery state to the restored log. Every unacknowledged message counts as redelivered, because it may have
    /// been delivered after the restore point.
    /// </summary>
    private QueueNotes Translate(QueueNotes saved)
    {
        var declared = VersionPrefix.Decode<DeclaredNotes>(saved.Declared);
        if (declared is not null)
            RestoredShipments.Translate(declared, node.Image);

        // A restore aborts open transactions, and the restored cluster may reuse their producer ids.
        declared?.Prepared.Clear();
        declared?.RecentCommits.Clear();
        return new()
        {
            Serial = saved.Serial,
            Dead = saved.Dead,
            WasConsumed = saved.WasConsumed,
            InFlight = RestoredShipments.Translate(saved.InFlight, node.Image),
            Declared = VersionPrefix.Encode(declared),
        };
    }

    private static RetryLaterException NotReady(SystemTopic coordinators, int shard) =>
        new($"the coordinator of {coordinators.Name}-{shard} is not ready");
}
