using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Coordinators.Groups.RocketMq;
using LogCluster.Coordinators.Transactions;
using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Replication;
using LogCluster.Rules;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups;

/// <summary>
/// The groups of one partition of <c>__consumer_offsets</c>, on a <see cref="StateMachineHost{TMachine}"/>. Each method that returns a
/// decision is a command. Committed offsets and generations come from the log alone (<see cref="GroupTable"/>). Sessions, waiting members
/// and rebalances in progress are derived state of the leader.
/// </summary>
/// <param name="shard">The partition.</param>
internal sealed class GroupStateMachine(int shard, GroupSettings settings, IGroupContext context) : IStateMachine
{
    private readonly GroupTable _table = new(context.Memory);
    private ICommandHost? _host;

    /// <summary>The shard's state and services for commands; null until this node is the leader.</summary>
    private GroupShard? _led;

    private volatile OrphanSweep? _orphans;

    public GroupTable Table => _table;

    /// <inheritdoc cref="OrphanSweep.IsActive"/>
    public bool MayHaveUnflushedOffsets => _orphans is { IsActive: true };

    public bool HasDerivedState => true;

    public void Attach(ICommandHost host) => _host = host;

    /// <summary>
    /// Applies a record. During loading, unreadable records are reported and skipped, so that other groups stay available. A record that
    /// this leader has just written must be readable.
    /// </summary>
    public void Apply(AppliedRecord record)
    {
        try
        {
            _table.Apply(record);
        }
        catch (Exception e) when (_led is null)
        {
            context.OnFailure(
                shard,
                new InvalidDataException($"The record at offset {record.Offset} cannot be read and was skipped: {e.Message}", e)
            );
        }
    }

    public void ApplyMarker(AppliedMarker end) => _table.ApplyMarker(end);

    public void OnApplied(long nextOffset) { }

    public void Reset()
    {
        _table.Clear();
        (_led, _orphans) = (null, null);
    }

    public Decision<NoReply> OnLeading(HostTimers timers)
    {
        _led = new GroupShard(_table, _host!, timers, settings, context);
        foreach (var entry in _table.All)
        {
            entry.Group?.Resume(DecisionFor(entry));
            HoldFence.Restore(entry, context.Image);
        }

        ScheduleExpiry(NewDecision(0));
        _orphans = new(_led, transaction => context.CheckOrphans(shard, transaction));
        if (_table.Unflushed.All.Count > 0)
            _orphans.Start();
        return default(NoReply);
    }

    private void ScheduleExpiry(GroupDecisionBuilder decision) =>
        decision.Schedule(
            settings.RetentionCheckIntervalMs,
            () => 0,
            later =>
                GroupSweep.Start(
                    [.. _table.All.Select(entry => entry.Id).Union(_table.Resets.GroupIds, StringComparer.Ordinal)],
                    later,
                    (groupId, step) =>
                    {
                        if (!step.Context.TrustsClock(step.WallClockMs))
                            return;
                        _table.Resets.Expire(groupId, step);
                        if (_table.Find(groupId) is { } entry)
                            OffsetExpiry.Sweep(entry, step);
                    },
                    ScheduleExpiry
                )
        );

    /// <summary>Runs a command on one group, which is null if it does not exist. The reply depends on that group only.</summary>
    public Decision<TReply> Decide<TReply>(
        string groupId,
        Func<Group?, GroupDecisionBuilder, Decision<TReply>> command,
        Requester? requester = null
    )
    {
        var entry = _table.Find(groupId);
        var decided = command(entry?.Group, DecisionFor(entry, requester));
        if (entry is null && _table.Find(groupId) is not null)
            requester?.Audit($"created group/{groupId}");
        return decided;
    }

    public Decision<OffsetCommitResponse> CommitOffsets(OffsetCommitRequest request, short version, Requester? requester = null)
    {
        var entry = _table.Find(request.GroupId);
        return OffsetCommits.Decide(entry, request, version, DecisionFor(entry, requester));
    }

    /// <summary>Decides TxnOffsetCommit, and writes the offsets as part of the producer's transaction.</summary>
    /// <param name="refusal">The error from the caller's limit and transaction checks; None if they passed.</param>
    public Decision<TxnOffsetCommitResponse> CommitOffsets(
        TxnOffsetCommitRequest request,
        short version,
        ErrorCode refusal,
        Func<string, Uuid> topicIdOf,
        OffsetsGrant? grant
    )
    {
        var entry = _table.Find(request.GroupId);
        var decision = DecisionFor(entry);
        // The producer retries until the sweep has discarded the orphans, which this transaction's marker would otherwise commit.
        if (refusal == ErrorCode.None && _table.Unflushed.BelongToOther(request.ProducerId, grant?.StartedMs ?? -1))
            refusal = ErrorCode.CoordinatorLoadInProgress;
        TransactionIdentity? unflushed = null;
        if (grant is { IsExempt: true, StartedMs: var startedMs })
        {
            unflushed = new(request.TransactionalId, request.ProducerId, startedMs);
            _orphans!.Start();
        }

        var response = TransactionalCommits.Decide(entry, request, version, refusal, topicIdOf, unflushed, decision);
        return decision.RecordCount == 0
            ? decision.Reply(response)
            : decision.Reply(response) with
            {
                Transaction = new TransactionPart(request.ProducerId, request.ProducerEpoch),
            };
    }

    /// <summary>Writes the marker that commits or aborts a transaction's pending offsets.</summary>
    /// <param name="refusal">The result of the log's marker validation.</param>
    public Decision<ErrorCode> EndTransaction(TransactionMarker marker, ErrorCode refusal) =>
        refusal switch
        {
            // A coordinator that lost its latest records repeats an earlier marker, which must not end a later transaction.
            ErrorCode.None when marker.StartedMs >= 0 && _table.Unflushed.BelongToOther(marker.ProducerId, marker.StartedMs) =>
                ErrorCode.None,
            ErrorCode.None => new Decision<ErrorCode>([], ErrorCode.None)
            {
                Transaction = new TransactionPart(marker.ProducerId, marker.ProducerEpoch, marker.End),
            },
            // The log has the marker already. Without an offset the reply waits until everything in the log is committed.
            ErrorCode.DuplicateSequenceNumber => ErrorCode.None,
            _ => refusal,
        };

    public Decision<StoredOffsets> FetchOffsets(
        string groupId,
        IReadOnlyList<OffsetFetchRequest.OffsetFetchRequestTopics> topics,
        bool requireStable,
        string? memberId,
        int memberEpoch,
        string? client
    )
    {
        var entry = _table.Find(groupId);
        if (entry?.Group?.ValidateFetch(memberId, memberEpoch) is { } error and not ErrorCode.None)
            return DecisionFor(entry).Reply(new StoredOffsets(new() { GroupId = groupId, ErrorCode = error }));
        var decision = NewDecision(OffsetsEndOf(entry));
        return decision.Reply(OffsetFetches.Read(groupId, entry, topics, requireStable, client, decision));
    }

    /// <summary>Lists a group's offsets, and caches the result if its records are below the high watermark.</summary>
    public Decision<OffsetListing> ListOffsets(string groupId, bool requireStable, string? memberId, int memberEpoch, long highWatermark)
    {
        var entry = _table.Find(groupId);
        if (entry?.Group?.ValidateFetch(memberId, memberEpoch) is { } error and not ErrorCode.None)
            return DecisionFor(entry).Reply(new OffsetListing(error, []));
        var listing = OffsetListing.Of(entry, requireStable ? _table.Pending : null);
        if (entry is not null && OffsetsEndOf(entry) <= highWatermark && !_table.Pending.HasAny(groupId))
            _table.Listings.Add(entry.Id, listing);
        return NewDecision(OffsetsEndOf(entry)).Reply(listing);
    }

    /// <summary>Stores a group's first reads of the topics that it subscribes to or has offsets for, as far as memory allows.</summary>
    /// <param name="logs">The offsets of all partitions of these topics, in order.</param>
    public Decision<ErrorCode> RecordFirstReads(string groupId, List<TopicImage> topics, LogRange?[] logs)
    {
        var entry = _table.Find(groupId);
        var (decision, end, bytes) = (DecisionFor(entry), 0, 0L);
        foreach (var topic in topics.TakeWhile(_ => !decision.IsFull))
        {
            var own = logs[end..(end += topic.Partitions.Count)];
            bytes += FirstRead.BytesOf(topic.Name, own.Length);
            if (
                entry?.Group is { } group
                && decision.Image.FindTopic(topic.Id) is not null
                && (group.IsSubscribed(topic.Name) || entry.Offsets.Of(topic.Name).Any() || entry.PendingBytes > 0)
                && _table.Charges?.Admit(groupId, bytes, user: null) != false
            )
                FirstRead.Write(entry, topic, own, decision);
        }

        return decision.Reply(ErrorCode.None);
    }

    /// <inheritdoc cref="FirstRead.WriteStarts"/>
    public Decision<ErrorCode> RecordStarts(string groupId, TopicImage topic, Dictionary<int, long> starts)
    {
        var entry = _table.Find(groupId);
        var decision = DecisionFor(entry);
        if (entry is not null)
            FirstRead.WriteStarts(entry, topic, starts, decision);
        return decision.Reply(ErrorCode.None);
    }

    /// <inheritdoc cref="DeletedHoles.Write"/>
    public Decision<ErrorCode> RecordHoles(string groupId, IReadOnlyDictionary<TopicPartition, DeletedHoles> holes)
    {
        var entry = _table.Find(groupId);
        var decision = DecisionFor(entry);
        if (entry is not null && decision.Image.IsFinalizedAt(ReleaseLevel.V013))
            DeletedHoles.Write(entry, holes, decision);
        return decision.Reply(ErrorCode.None);
    }

    /// <summary>Lists the groups that may be evicted under memory pressure.</summary>
    public Decision<(ErrorCode Error, List<IdleGroup> Groups)> ListIdle()
    {
        var decision = NewDecision(0);
        var entries = context.TrustsClock(decision.WallClockMs) ? _table.All : [];
        return decision.Reply(
            (ErrorCode.None, entries.Select(entry => OffsetExpiry.FindIdle(entry, decision)).OfType<IdleGroup>().ToList())
        );
    }

    /// <summary>Evicts those of these groups that are still idle, and returns them.</summary>
    public Decision<List<IdleGroup>> Evict(string[] groupIds)
    {
        var (decision, evicted) = (NewDecision(0), new List<IdleGroup>());
        foreach (var groupId in groupIds.TakeWhile(_ => !decision.IsFull && context.TrustsClock(decision.WallClockMs)))
        {
            if (_table.Find(groupId) is not { } entry || OffsetExpiry.FindIdle(entry, decision) is not { } idle)
                continue;
            OffsetExpiry.Evict(entry, decision);
            evicted.Add(idle);
        }

        return decision.Reply(evicted);
    }

    public Decision<OffsetDeleteResponse> DeleteOffsets(OffsetDeleteRequest request, Requester? requester = null)
    {
        var entry = _table.Find(request.GroupId);
        var decision = NewDecision(Math.Max(DependsOn(entry), entry?.CommitsEndOffset ?? 0), requester);
        return decision.Reply(OffsetDeletions.Decide(entry, _table.Pending, request, decision));
    }

    public Decision<DeleteGroupsResponse.DeletableGroupResult> DeleteGroup(string groupId, Requester? requester = null)
    {
        var entry = _table.Find(groupId);
        var decision = DecisionFor(entry, requester);
        return decision.Reply(GroupDeletions.Decide(groupId, entry, _table.Pending, decision));
    }

    /// <summary>Lists the groups that match the request. The reply waits until all applied records are committed.</summary>
    public Decision<(ErrorCode Error, List<ListGroupsResponse.ListedGroup> Groups)> List(ListGroupsRequest request)
    {
        var listed = _table.All.Select(entry => GroupDescriptions.Listed(entry, request)).OfType<ListGroupsResponse.ListedGroup>();
        return (ErrorCode.None, listed.Where(group => GroupDescriptions.Matches(group, request)).ToList());
    }

    /// <summary>
    /// Lists the committed offsets of groups with a transaction marker at or after a log offset; -1 selects all groups. The reply waits
    /// until all applied records are committed.
    /// </summary>
    public Decision<ShardPositions?> ListPositions(long markerOffset)
    {
        var positions =
            from entry in _table.MarkerEndOffset > markerOffset ? _table.All : []
            where entry.MarkerEndOffset > markerOffset
            from one in entry.Offsets.All
            select new GroupPosition(
                entry.Id,
                new(one.Topic, one.Partition),
                one.Offset.TopicId,
                one.Offset.Offset,
                one.Offset.Metadata,
                entry.Group is ClassicGroup { IsRocketMq: true }
            );
        // A restored topic has no first reads, so the position in a partition without a commit is saved like a commit.
        var uncommitted =
            from entry in _table.MarkerEndOffset > markerOffset ? _table.All : []
            where entry.MarkerEndOffset > markerOffset && entry.Group is { GroupEndOffset: > 0 }
            from one in FirstRead.UncommittedOf(entry, context.Image)
            where one.Then.IsEmpty && (entry.HasCommitted || !entry.FirstReads[one.Id.Topic].IsInferred)
            select new GroupPosition(entry.Id, one.Id, one.TopicId, one.Then.End, "", entry.Group is ClassicGroup { IsRocketMq: true });
        return new ShardPositions([.. positions, .. uncommitted], _table.MarkerEndOffset);
    }

    /// <summary>Commits offsets from a backup. The group need not be empty, because a <see cref="RestorePause"/> follows.</summary>
    public Decision<ErrorCode> RestorePositions(string groupId, IReadOnlyList<GroupPosition> positions)
    {
        var decision = DecisionFor(_table.Find(groupId));
        // Without its protocol, the offsets of a RocketMQ group would expire.
        if (_table.Find(groupId)?.Group is null && positions.Any(one => one.IsRocketMq) && decision.Image.IsFinalizedAt(ReleaseLevel.V012))
            decision.Apply(GroupRecords.Group(groupId, RocketMqMembership.RecordOf([], generation: 1, decision.TimestampMs)));
        foreach (var one in positions)
        {
            var offset = new CommittedOffset(one.Offset, LeaderEpoch.None, one.Metadata, decision.TimestampMs, null, one.TopicId)
            {
                // A RocketMQ consumer brings its position from the source, where it may have passed lost records. A reset moves it back.
                ReplacedUnderHold = one.IsRocketMq && decision.Image.IsStandbyCopy(one.Partition.Topic) ? one.Offset : null,
            };
            var (topic, partition) = one.Partition;
            decision.Write(
                one.Offset < 0
                    ? GroupRecords.OffsetTombstone(groupId, topic, partition)
                    : GroupRecords.Offset(groupId, topic, partition, offset)
            );
        }

        return decision.Reply(ErrorCode.None);
    }

    /// <inheritdoc cref="RestorePause.Decide"/>
    public Decision<SubscriberList?> PauseSubscribers(PauseSubscribersRequest request)
    {
        var decision = NewDecision(0);
        return decision.Reply<SubscriberList?>(RestorePause.Decide(request, decision));
    }

    /// <summary>Deletes the committed offsets of deleted topics, over the next turns.</summary>
    /// <param name="beforeOffset">The offset of the next record. Later commits are for topics that exist.</param>
    public Decision<NoReply> DeleteOffsetsOf(DeletedTopics topics, long beforeOffset)
    {
        var decision = NewDecision(0);
        GroupSweep.Start([.. _table.All.Select(entry => entry.Id)], decision, (groupId, step) =>
        {
            if (_table.Find(groupId) is { } entry)
                OffsetDeletions.DeleteTopics(entry, _table.Pending, topics, beforeOffset, step);
        });
        return decision.Reply(default(NoReply));
    }

    private GroupDecisionBuilder DecisionFor(GroupEntry? entry, Requester? requester = null) => NewDecision(DependsOn(entry), requester);

    private long OffsetsEndOf(GroupEntry? entry) => Math.Max(entry?.CommitsEndOffset ?? 0, _table.RemovalEndOffset);

    private long DependsOn(GroupEntry? entry) =>
        entry?.Group is { GroupEndOffset: > 0 } group ? group.GroupEndOffset : _table.RemovalEndOffset;

    private GroupDecisionBuilder NewDecision(long dependsOn, Requester? requester = null)
    {
        Invariant.Check(_led is not null);
        return new GroupDecisionBuilder(_led, dependsOn) { Requester = requester };
    }
}
