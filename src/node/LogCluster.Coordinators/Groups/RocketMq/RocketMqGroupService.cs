using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>
/// Runs the commands of RocketMQ consumer groups, which the caller has authorized. A command adopts an empty group with its offsets. It
/// returns INCONSISTENT_GROUP_PROTOCOL while Kafka clients use the group, and POLICY_VIOLATION at a tenant or memory limit. Thread-safe.
/// </summary>
public sealed class RocketMqGroupService(GroupCoordinator groups)
{
    /// <summary>
    /// Updates the members of one node, stores their commits, and returns the group's members. At a limit, only the new members and the
    /// new offsets are rejected.
    /// </summary>
    public async Task<MemberList> ReportAsync(MemberReport report)
    {
        var list = await groups.RunWithinLimitsAsync(
            report.Group,
            report.Members.Select(member => member.Client.Id),
            report.Commits.Select(commit => new TopicPartition(commit.Position.Topic, commit.Position.Partition)),
            (group, decision) => Report(group, report, mayGrow: true, decision),
            Reject
        );
        return list.ErrorCode != ErrorCode.PolicyViolation
            ? list
            : await groups.RunWithinLimitsAsync(
                report.Group,
                members: [],
                offsets: [],
                (group, decision) => group is null ? list : Report(group, report, mayGrow: false, decision),
                Reject
            );

        static MemberList Reject(ErrorCode error) => new() { ErrorCode = error };
    }

    /// <inheritdoc cref="RocketMqMembership.Lock"/>
    public Task<LockedQueues> LockAsync(LockQueues request) =>
        groups.RunWithinLimitsAsync<LockedQueues>(
            request.Group,
            [request.Client.Id],
            offsets: [],
            (group, decision) =>
                Adopt(request.Group, group, decision) is { } members
                    ? new() { Queues = members.Lock(request, decision) }
                    : new() { ErrorCode = ErrorCode.InconsistentGroupProtocol },
            error => new() { ErrorCode = error }
        );

    /// <inheritdoc cref="RocketMqMembership.Unlock"/>
    public Task<LockedQueues> UnlockAsync(UnlockQueues request) =>
        groups.RunAsync<LockedQueues>(
            request.Group,
            (group, decision) =>
            {
                (group as ClassicGroup)?.RocketMq?.Unlock(request, decision);
                return new();
            },
            error => new() { ErrorCode = error }
        );

    /// <summary>Creates a group without members, unless it exists.</summary>
    public Task<ErrorCode> CreateAsync(string groupId, Requester requester) =>
        groups.RunAsync(
            groupId,
            (group, decision) => Adopt(groupId, group, decision) is null ? ErrorCode.InconsistentGroupProtocol : ErrorCode.None,
            error => error,
            requester,
            creates: true
        );

    /// <inheritdoc cref="RocketMqOffsets.Reset"/>
    public Task<RocketMqGroup> ResetAsync(ResetGroupOffsets request, Requester requester) =>
        groups.RunWithinLimitsAsync<RocketMqGroup>(
            request.Group,
            members: [],
            request.Positions.Select(position => new TopicPartition(position.Topic, position.Partition)),
            (group, decision) =>
                group is null ? new() { ErrorCode = ErrorCode.GroupIdNotFound }
                : Adopt(request.Group, group, decision) is { } members
                    ? new() { Positions = RocketMqOffsets.Reset(request, members, decision) }
                : new() { ErrorCode = ErrorCode.InconsistentGroupProtocol },
            error => new() { ErrorCode = error },
            requester
        );

    /// <summary>
    /// Returns the RocketMQ clients and the committed offsets of a group of any type. For a single queue, it returns the offset at which
    /// the group continues (<see cref="OffsetService.FetchAsync"/>).
    /// </summary>
    public async Task<RocketMqGroup> InspectAsync(InspectGroup request)
    {
        if (groups.MayBeDeposed(request.Group))
            return new() { ErrorCode = ErrorCode.CoordinatorLoadInProgress };
        var topicId = Uuid.Zero;
        var found = await groups.RunWithinLimitsAsync(
            request.Group,
            [],
            [],
            (_, decision) =>
            {
                topicId = decision.Image.FindTopic(request.Queue?.Topic ?? "")?.Id ?? Uuid.Zero;
                return Inspect(request, decision);
            },
            error => new() { ErrorCode = error }
        );
        if (!found.Exists || request.Queue is not { } queue)
            return found;
        OffsetFetchRequest.OffsetFetchRequestTopics topic = new()
        {
            Name = queue.Topic,
            TopicId = topicId,
            PartitionIndexes = [queue.Partition],
        };
        var fetched = await groups.Offsets.FetchAsync(request.Group, [topic], requireStable: false);
        found.ErrorCode = fetched.ErrorCode;
        if (fetched.Topics is not [{ Partitions: [{ CommittedOffset: >= 0 and var offset }] }])
            return found;
        if (found.Positions is [])
            found.Positions.Add(
                new()
                {
                    Topic = queue.Topic,
                    TopicId = topicId,
                    Partition = queue.Partition,
                    ResetId = -1,
                }
            );
        found.Positions[0].Offset = offset;
        return found;
    }

    /// <summary>Lists this node's RocketMQ groups. If one shard is not ready, the result is an error.</summary>
    /// <param name="topic">Selects the groups that subscribe to this topic or have offsets for it; null for all.</param>
    public Task<(ErrorCode Error, List<string> Groups)> ListAsync(string? topic) =>
        groups.ListAsync(entry =>
            entry.Group is ClassicGroup { IsRocketMq: true } group
            && (topic is null || group.IsSubscribed(topic) || entry.Offsets.Of(topic).Any())
        );

    private static MemberList Report(Group? group, MemberReport report, bool mayGrow, GroupDecisionBuilder decision)
    {
        // A client that only reads must not create the group, or recreate it after a deletion.
        if (report is { Members: [], Commits: [] } && group is not ClassicGroup { IsRocketMq: true } && MayAdopt(group))
            return new() { IsPaused = decision.Image.IsHeld(report.Group) };
        if (Adopt(report.Group, group, decision) is not { } members)
            return new() { ErrorCode = ErrorCode.InconsistentGroupProtocol };
        members.Report(report, mayGrow, decision);
        var errors = report.Commits.ConvertAll(commit => RocketMqOffsets.Commit(report.Group, commit, members, mayGrow, decision));
        var entry = decision.Table.Find(report.Group)!;
        return new()
        {
            IsPaused = entry.Group!.IsHeldIn(decision.Image),
            TimestampMs = decision.TimestampMs,
            CommitResults = errors.ConvertAll(error => new MemberList.CommitResult { ErrorCode = error }),
            ClientIds = [.. members.Connected.Select(member => member.Id)],
            Users = [.. members.Connected.Select(member => member.User)],
            Filters = RocketMqSubscriptions.FiltersOf(members.Connected),
            Resets = [.. RocketMqOffsets.PositionsOf(entry.Offsets.All.Where(one => one.Offset.ReplacedUnderHold is not null), decision)],
        };
    }

    private static RocketMqGroup Inspect(InspectGroup request, GroupDecisionBuilder decision)
    {
        if (decision.Table.Find(request.Group) is not { } entry)
            return new();
        // Without the topic in this node's metadata, its offsets would appear to be missing.
        if (request.Queue is { Topic: var topic } && decision.Image.FindTopic(topic) is null)
            return new() { ErrorCode = ErrorCode.UnknownTopicOrPartition };
        var members = (entry.Group as ClassicGroup)?.RocketMq;
        var offsets =
            request.Queue is not { } queue ? entry.Offsets.All
            : entry.Offsets.Find(queue.Topic, queue.Partition) is { } offset ? [(queue.Topic, queue.Partition, offset)]
            : [];
        return new()
        {
            Exists = true,
            HasLocks = members?.HasLocks == true,
            Clients = request.Queue is null && members is not null ? [.. members.Connected.Select(member => member.Client!)] : [],
            Positions = [.. RocketMqOffsets.PositionsOf(offsets, decision)],
        };
    }

    private static bool MayAdopt(Group? group) => group is null or ClassicGroup { MayExpire: true } or ModernGroup { MayChangeType: true };

    /// <summary>Returns the membership of a group, and first creates or converts the group. Null if Kafka clients use it.</summary>
    private static RocketMqMembership? Adopt(string groupId, Group? group, GroupDecisionBuilder decision)
    {
        if (group is not ClassicGroup { IsRocketMq: true })
        {
            if (!MayAdopt(group))
                return null;
            var record = RocketMqMembership.RecordOf([], ((group as ClassicGroup)?.Generation ?? 0) + 1, decision.TimestampMs);
            decision.Apply([.. group is ModernGroup ? group.Tombstones() : [], GroupRecords.Group(groupId, record)]);
        }

        var adopted = (ClassicGroup)decision.Table.Find(groupId)!.Group!;
        return adopted.RocketMq ??= new(adopted, decision);
    }
}
