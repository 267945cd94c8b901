using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Replication;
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
    private readonly GroupTable _table = new();
    private HostTimers? _timers;

    public GroupTable Table => _table;

    public bool HasDerivedState => true;

    /// <summary>
    /// Skips unreadable records of the log, so that the other groups stay available. A record that a command of this leader has just
    /// written must be readable.
    /// </summary>
    public void Apply(AppliedRecord record)
    {
        try
        {
            _table.Apply(record);
        }
        catch (Exception e) when (_timers is null)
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
        _timers = null;
    }

    public Decision<NoReply> OnLeading(HostTimers timers)
    {
        _timers = timers;
        foreach (var entry in _table.All)
        {
            if (entry.Classic is { Members.Count: > 0 } group)
                Resume(group, NewDecision(group.GroupEndOffset));
        }

        ScheduleExpiry(NewDecision(0));
        return default(NoReply);
    }

    /// <summary>Gives every member a full session to send a heartbeat. A group above the current size limit has to rebalance.</summary>
    private void Resume(ClassicGroup group, GroupDecisionBuilder decision)
    {
        foreach (var member in group.Members)
            Sessions.Restart(group, member, settings.Rules.SessionAfterLoadingMs(member), decision);
        if (group.Members.Count <= settings.SizeMax)
            return;
        decision.Schedule(
            0,
            () => group.GroupEndOffset,
            later =>
            {
                if (group.State == ClassicGroupState.Stable)
                    Rebalances.Prepare(group, new(RebalanceCause.GroupTooLarge, "the group has more members than group.max.size"), later);
            }
        );
    }

    private void ScheduleExpiry(GroupDecisionBuilder decision) =>
        decision.Schedule(
            settings.RetentionCheckIntervalMs,
            () => 0,
            later =>
                GroupSweep.Start(
                    [.. _table.All.Select(entry => entry.Id)],
                    later,
                    (groupId, step) =>
                    {
                        if (_table.Find(groupId) is { } entry)
                            OffsetExpiry.Sweep(entry, _table.Pending, step);
                    },
                    ScheduleExpiry
                )
        );

    public Decision<JoinGroupResponse> Join(JoinCommand join)
    {
        var entry = _table.Find(join.GroupId);
        if (entry?.Modern is not null)
            return DecisionFor(entry).Reply(JoinReplies.Rejected("", ErrorCode.InconsistentGroupProtocol));
        if (entry?.Classic is null && !join.IsNewMember)
            return DecisionFor(entry).Reply(JoinReplies.Rejected(join.MemberId, ErrorCode.UnknownMemberId));
        var decision = Joins.Decide(_table.AddClassic(join.GroupId), join, DecisionFor(entry));
        _table.RemoveIfUnused(join.GroupId);
        return decision;
    }

    public Decision<SyncGroupResponse> Sync(SyncCommand sync)
    {
        var entry = _table.Find(sync.GroupId);
        return entry?.Classic is { State: not ClassicGroupState.Empty } group
            ? Syncs.Decide(group, sync, DecisionFor(entry))
            : DecisionFor(entry).Reply(new SyncGroupResponse { ErrorCode = ErrorCode.UnknownMemberId });
    }

    public Decision<HeartbeatResponse> Heartbeat(HeartbeatRequest request)
    {
        var entry = _table.Find(request.GroupId);
        var decision = DecisionFor(entry);
        var error = entry?.Classic is { } group
            ? Sessions.Heartbeat(group, request.MemberId, request.GroupInstanceId, request.GenerationId, decision)
            : ErrorCode.UnknownMemberId;
        return decision.Reply(new HeartbeatResponse { ErrorCode = error });
    }

    public Decision<LeaveGroupResponse> Leave(LeaveGroupRequest request)
    {
        var entry = _table.Find(request.GroupId);
        var decision = DecisionFor(entry);
        return decision.Reply(entry?.Classic is { } group ? Leaves.Decide(group, request, decision) : Leaves.NoGroup(request));
    }

    public Decision<OffsetCommitResponse> CommitOffsets(OffsetCommitRequest request, short version)
    {
        var entry = _table.Find(request.GroupId);
        var decision = DecisionFor(entry);
        return decision.Reply(OffsetCommits.Decide(entry, request, version, decision));
    }

    /// <param name="refusal">What the log says to a part of this transaction.</param>
    public Decision<TxnOffsetCommitResponse> CommitOffsets(TxnOffsetCommitRequest request, ErrorCode refusal, Func<string, Uuid> topicIdOf)
    {
        var entry = _table.Find(request.GroupId);
        var decision = DecisionFor(entry);
        var response = TransactionalCommits.Decide(entry, request, refusal, topicIdOf, decision);
        return decision.RecordCount == 0
            ? decision.Reply(response)
            : decision.Reply(response) with
            {
                Transaction = new TransactionPart(request.ProducerId, request.ProducerEpoch),
            };
    }

    /// <param name="refusal">What the log says to the marker.</param>
    public static Decision<ErrorCode> EndTransaction(TransactionMarker marker, ErrorCode refusal) =>
        refusal switch
        {
            ErrorCode.None => new Decision<ErrorCode>([], ErrorCode.None)
            {
                Transaction = new TransactionPart(marker.ProducerId, marker.ProducerEpoch, marker.End),
            },
            // The log has the marker already. Without an offset the reply waits until everything in the log is committed.
            ErrorCode.DuplicateSequenceNumber => ErrorCode.None,
            _ => refusal,
        };

    public Decision<OffsetFetchResponse.OffsetFetchResponseGroup> FetchOffsets(
        string groupId,
        IReadOnlyList<OffsetFetchRequest.OffsetFetchRequestTopics>? topics,
        bool requireStable
    )
    {
        var entry = _table.Find(groupId);
        var dependsOn = Math.Max(entry?.CommitsEndOffset ?? 0, _table.RemovalEndOffset);
        return NewDecision(dependsOn).Reply(OffsetFetches.Read(groupId, entry, _table.Pending, topics, requireStable));
    }

    public Decision<OffsetDeleteResponse> DeleteOffsets(OffsetDeleteRequest request)
    {
        var entry = _table.Find(request.GroupId);
        var decision = NewDecision(Math.Max(DependsOn(entry), entry?.CommitsEndOffset ?? 0));
        return decision.Reply(OffsetDeletions.Decide(entry, _table.Pending, request, decision));
    }

    public Decision<DeleteGroupsResponse.DeletableGroupResult> DeleteGroup(string groupId)
    {
        var entry = _table.Find(groupId);
        var decision = DecisionFor(entry);
        return decision.Reply(GroupDeletions.Decide(groupId, entry, _table.Pending, decision));
    }

    public Decision<DescribeGroupsResponse.DescribedGroup> Describe(string groupId, short version)
    {
        var entry = _table.Find(groupId);
        return DecisionFor(entry).Reply(GroupDescriptions.Described(groupId, entry?.Classic, version));
    }

    /// <summary>The reply depends on everything that has been applied.</summary>
    public Decision<(ErrorCode Error, List<ListGroupsResponse.ListedGroup> Groups)> List(ListGroupsRequest request)
    {
        var listed = _table.All.Select(GroupDescriptions.Listed).OfType<ListGroupsResponse.ListedGroup>();
        return (ErrorCode.None, listed.Where(group => GroupDescriptions.Matches(group, request)).ToList());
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

    private GroupDecisionBuilder DecisionFor(GroupEntry? entry) => NewDecision(DependsOn(entry));

    private long DependsOn(GroupEntry? entry) => entry?.GroupEndOffset ?? _table.RemovalEndOffset;

    private GroupDecisionBuilder NewDecision(long dependsOn)
    {
        Invariant.Check(_timers is not null);
        return new GroupDecisionBuilder(_timers, settings, context, dependsOn);
    }
}
