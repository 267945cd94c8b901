using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.Share;

/// <summary>
/// Handles share group requests (KIP-932) on a <see cref="GroupCoordinator"/>. Errors are returned in the results. Thread-safe.
/// </summary>
/// <param name="states">Reaches the share coordinators of the whole cluster.</param>
public sealed class ShareGroupService(GroupCoordinator coordinator, IShareStates states)
{
    /// <summary>
    /// Handles ShareGroupHeartbeat. It waits for new partitions' share state to be initialized, so that the first member's first response
    /// contains its assignment.
    /// </summary>
    public async Task<ShareGroupHeartbeatResponse> HeartbeatAsync(
        ShareGroupHeartbeatRequest request,
        ClientIdentity client,
        Requester? requester = null
    )
    {
        var flaw = Membership.FlawOf(request.GroupId, request.MemberId, request.MemberEpoch, null, request.RackId);
        if (request is { MemberEpoch: ModernMember.JoinEpoch, SubscribedTopicNames: null or [] })
            flaw ??= "SubscribedTopicNames must be set in first request.";
        if (flaw is not null)
            return ShareHeartbeats.Rejected(new(ErrorCode.InvalidRequest, flaw));
        var (response, change) = await coordinator.RunAsync(
            request.GroupId,
            (group, decision) => ShareHeartbeats.Decide(group, request, client, decision),
            error => (new() { ErrorCode = error }, null),
            requester,
            creates: request.MemberEpoch == ModernMember.JoinEpoch,
            grows: request.MemberEpoch > 0 && request is not { SubscribedTopicNames: null, RackId: null }
        );
        return response
            ?? await CompleteAsync(
                change!,
                (group, _, decision) => ShareHeartbeats.Respond(group, request, decision),
                error => new() { ErrorCode = error }
            );
    }

    public async Task<ShareGroupDescribeResponse> DescribeAsync(ShareGroupDescribeRequest request) =>
        new()
        {
            Groups = await coordinator.DescribeAsync(
                request.GroupIds,
                ShareGroup.TypeName,
                (ShareGroup group, GroupDecisionBuilder decision) => Describe(group, decision.Image),
                Undescribed
            ),
        };

    /// <summary>Builds the error entry for a group that cannot be described.</summary>
    public static ShareGroupDescribeResponse.DescribedGroup Undescribed(string groupId, Fault fault) =>
        new()
        {
            GroupId = groupId,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };

    /// <summary>Returns the partitions whose share state is initialized; empty if the group is not a share group.</summary>
    public Task<(ErrorCode Error, IReadOnlyCollection<TopicIdPartition> Partitions)> PartitionsOfAsync(string groupId) =>
        coordinator.RunAsync<(ErrorCode, IReadOnlyCollection<TopicIdPartition>)>(
            groupId,
            (group, _) => (ErrorCode.None, ((group as ShareGroup)?.Partitions ?? StatePartitions.None).Initialized),
            error => (error, [])
        );

    /// <summary>Sets a share group's start offsets, and creates the group if necessary. Errors: NON_EMPTY_GROUP.</summary>
    /// <param name="isSkip">Discards only the record at each offset.</param>
    public async Task<Fault?> AlterOffsetsAsync(
        string groupId,
        IReadOnlyDictionary<TopicIdPartition, long> startOffsets,
        bool isSkip = false
    )
    {
        // As in Kafka, a reset of no partition creates no group.
        if (startOffsets.Count == 0 && groupId.Length > 0 && await coordinator.RunAsync(groupId, (found, _) => found is null, _ => false))
            return null;
        return await ChangeAsync(groupId, creates: true, (group, decision) =>
        {
            // The new epoch fences partition leaders that still have the old state.
            decision.Apply(group.EpochRecord(group.Epoch + 1, decision));
            return group.Changes.Begin(group, startOffsets, [], decision, isSkip);
        });
    }

    /// <summary>
    /// Deletes an empty share group's state for the given topics, or for all topics. Errors: NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND.
    /// </summary>
    /// <param name="topicIds">Null for all topics, before the group itself is deleted.</param>
    public Task<Fault?> DeleteOffsetsAsync(string groupId, IReadOnlyList<Uuid>? topicIds) =>
        ChangeAsync(groupId, creates: false, (group, decision) =>
            group.Changes.Begin(group, new Dictionary<TopicIdPartition, long>(), topicIds ?? group.Partitions.TopicIds, decision)
        );

    /// <summary>Records a completed start offset change in the group's offset history.</summary>
    public Task<ErrorCode> NoteChangeAsync(string groupId, IReadOnlyList<OffsetChangeValue.Move> moves, Requester requester) =>
        coordinator.RunAsync(
            groupId,
            (_, decision) =>
            {
                decision.Table.Resets.Write(groupId, moves, decision, isQueue: true);
                decision.Apply();
                return ErrorCode.None;
            },
            error => error,
            requester
        );

    private async Task<Fault?> ChangeAsync(string groupId, bool creates, Func<ShareGroup, GroupDecisionBuilder, StateChange> begin)
    {
        if (groupId.Length == 0)
            return FaultOf(ErrorCode.InvalidGroupId);
        var (fault, change) = await coordinator.RunAsync(groupId, Begin, error => (FaultOf(error), null), creates: creates);
        return fault ?? await CompleteAsync(change!, (_, error, _) => FaultOf(error), FaultOf);

        (Fault?, StateChange?) Begin(Group? found, GroupDecisionBuilder decision)
        {
            if (creates)
                found ??= ShareHeartbeats.Create(groupId, decision);
            if (found is not ShareGroup group)
                return (GroupDescriptions.NotOfType(groupId, found, ShareGroup.TypeName), null);
            if (!group.IsEmpty && !(creates && group.IsHoldEffective(decision)))
                return (new(ErrorCode.NonEmptyGroup, "The group is not empty."), null);
            return group.Changes.IsBusy(decision) ? (FaultOf(ErrorCode.CoordinatorLoadInProgress), null) : (null, begin(group, decision));
        }

        static Fault? FaultOf(ErrorCode error) => error == ErrorCode.None ? null : new(error, null);
    }

    private async Task<T> CompleteAsync<T>(
        StateChange change,
        Func<ShareGroup, ErrorCode, GroupDecisionBuilder, T> respond,
        Func<ErrorCode, T> reject
    )
    {
        var error = await change.RunAsync(states);
        return await coordinator.RunAsync(
            change.GroupId,
            (found, decision) =>
                found is ShareGroup group
                    ? respond(group, group.Changes.End(group, change, error, decision), decision)
                    : reject(ErrorCode.CoordinatorNotAvailable),
            reject
        );
    }

    private static ShareGroupDescribeResponse.DescribedGroup Describe(ShareGroup group, MetadataImage image) =>
        new()
        {
            GroupId = group.Id,
            GroupState = group.StateName,
            GroupEpoch = group.Epoch,
            AssignmentEpoch = group.AssignmentEpoch,
            AssignorName = SimpleAssignor.Name,
            Members = [.. group.Members.Select(member => Describe(member, image.TopicNamesById))],
        };

    private static ShareGroupDescribeResponse.Member Describe(ShareMember member, ImmutableSortedDictionary<Uuid, string> names) =>
        new()
        {
            MemberId = member.Id,
            RackId = member.RackId,
            MemberEpoch = member.Epoch,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            SubscribedTopicNames = [.. member.Topics],
            Assignment = new()
            {
                TopicPartitions = member
                    .Assigned.Where(partition => names.ContainsKey(partition.TopicId))
                    .ByTopic(
                        (id, indexes) =>
                            new ShareGroupDescribeResponse.TopicPartitions
                            {
                                TopicId = id,
                                TopicName = names[id],
                                Partitions = indexes,
                            }
                    ),
            },
        };
}
