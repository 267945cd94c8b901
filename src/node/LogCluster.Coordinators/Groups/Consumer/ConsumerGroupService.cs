using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>
/// Handles consumer group requests (KIP-848) on a <see cref="GroupCoordinator"/>. Errors are returned in the responses. Thread-safe.
/// </summary>
public sealed class ConsumerGroupService(GroupCoordinator coordinator, IGroupContext context)
{
    /// <summary>The first version in which a client chooses its own member id (KIP-1082).</summary>
    private const short OwnMemberIdVersion = 1;

    /// <summary>The default of <c>max.poll.interval.ms</c>, which clients send as their rebalance timeout.</summary>
    private const int UsualRebalanceTimeoutMs = 300_000;

    private const sbyte ClassicMemberType = 0;
    private const sbyte ConsumerMemberType = 1;

    /// <summary>
    /// Handles ConsumerGroupHeartbeat, with which a member joins, updates its subscription, receives its assignment or leaves.
    /// </summary>
    /// <param name="mayDescribe">Whether the caller may see a topic. Limits its regular expression; called later, on any thread.</param>
    public Task<ConsumerGroupHeartbeatResponse> HeartbeatAsync(
        ConsumerGroupHeartbeatRequest request,
        short version,
        ClientIdentity client,
        Func<string, bool> mayDescribe,
        Requester? requester = null
    )
    {
        if (version < OwnMemberIdVersion && request is { MemberId: "", MemberEpoch: ModernMember.JoinEpoch })
            request.MemberId = coordinator.UniqueId();
        var fault = request is { MemberEpoch: ModernMember.JoinEpoch, TopicPartitions: null } ? CompleteJoin(request) : null;
        fault ??= Validate(request);
        if (fault is not null)
            return Task.FromResult(ConsumerHeartbeats.Rejected(fault));
        var heartbeat = new ConsumerHeartbeat(request, client, mayDescribe);
        return coordinator.RunAsync(
            request.GroupId,
            (group, decision) => ConsumerHeartbeats.Decide(group, heartbeat, decision),
            error => new() { ErrorCode = error },
            requester,
            creates: request.MemberEpoch == ModernMember.JoinEpoch,
            grows: request.MemberEpoch > 0 && request is not { SubscribedTopicNames: null, SubscribedTopicRegex: null, RackId: null }
        );
    }

    /// <summary>
    /// Handles ConsumerGroupDescribe. A group of another type gets GROUP_ID_NOT_FOUND, after which clients try DescribeGroups.
    /// </summary>
    public async Task<ConsumerGroupDescribeResponse> DescribeAsync(ConsumerGroupDescribeRequest request) =>
        new()
        {
            Groups = await coordinator.DescribeAsync(
                request.GroupIds,
                ConsumerGroup.TypeName,
                (ConsumerGroup group, GroupDecisionBuilder decision) => Describe(group, decision),
                Undescribed
            ),
        };

    /// <summary>Builds the error entry for a group that cannot be described.</summary>
    public static ConsumerGroupDescribeResponse.DescribedGroup Undescribed(string groupId, Fault fault) =>
        new()
        {
            GroupId = groupId,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };

    /// <summary>
    /// Fills in the missing fields of a partial join, which librdkafka may send when it subscribes right after unsubscribing.
    /// INVALID_REQUEST would stop that client permanently. Without a subscription, returns an error that makes it rejoin with all fields.
    /// </summary>
    private static Fault? CompleteJoin(ConsumerGroupHeartbeatRequest request)
    {
        if (request is { MemberId: not "", SubscribedTopicNames: null, SubscribedTopicRegex: null })
            return new(ErrorCode.UnknownMemberId, "The member has no subscription. It must join again with all its fields.");
        request.TopicPartitions = [];
        if (request.RebalanceTimeoutMs == -1)
            request.RebalanceTimeoutMs = UsualRebalanceTimeoutMs;
        return null;
    }

    private Fault? Validate(ConsumerGroupHeartbeatRequest request)
    {
        if (FlawOf(request) is { } flaw)
            return new(ErrorCode.InvalidRequest, flaw);
        if (
            request.ServerAssignor is { } name
            && ConsumerAssignors.EnabledBy(context.Config).ToList() is var enabled
            && !enabled.Contains(name)
        )
            return new(
                ErrorCode.UnsupportedAssignor,
                $"ServerAssignor {Excerpt.Of(name)} is not supported. Supported assignors: {string.Join(", ", enabled)}."
            );
        return request.SubscribedTopicRegex is { Length: > 0 } regex ? RegexResolver.Validate(regex) : null;
    }

    private static string? FlawOf(ConsumerGroupHeartbeatRequest request) =>
        Membership.FlawOf(request.GroupId, request.MemberId, request.MemberEpoch, request.InstanceId, request.RackId)
        ?? request switch
        {
            { MemberEpoch: ModernMember.JoinEpoch, RebalanceTimeoutMs: -1 } => "RebalanceTimeoutMs must be provided in first request.",
            { MemberEpoch: ModernMember.JoinEpoch, TopicPartitions: not [] } => "TopicPartitions must be empty when (re-)joining.",
            { MemberEpoch: ModernMember.JoinEpoch, SubscribedTopicNames: null, SubscribedTopicRegex: null } =>
                "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",

            _ => null,
        };

    private static ConsumerGroupDescribeResponse.DescribedGroup Describe(ConsumerGroup group, GroupDecisionBuilder decision) =>
        new()
        {
            GroupId = group.Id,
            GroupState = group.StateName,
            GroupEpoch = group.Epoch,
            AssignmentEpoch = group.AssignmentEpoch,
            AssignorName = group.AssignorOf(decision.Context.Config),
            Members = [.. group.Members.Select(member => MemberOf(member, group.TargetOf(member.Id), decision.Image))],
        };

    private static ConsumerGroupDescribeResponse.Member MemberOf(
        ConsumerMember member,
        IEnumerable<TopicIdPartition>? target,
        MetadataImage image
    ) =>
        new()
        {
            MemberId = member.Id,
            InstanceId = member.InstanceId,
            RackId = member.RackId,
            MemberEpoch = member.Epoch,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            SubscribedTopicNames = [.. member.Topics],
            SubscribedTopicRegex = member.Regex,
            Assignment = AssignmentOf(member.Owned, image),
            TargetAssignment = AssignmentOf(target ?? [], image),
            MemberType = member.Classic is null ? ConsumerMemberType : ClassicMemberType,
        };

    private static ConsumerGroupDescribeResponse.Assignment AssignmentOf(IEnumerable<TopicIdPartition> partitions, MetadataImage image) =>
        new()
        {
            TopicPartitions = partitions
                .Where(partition => image.TopicNamesById.ContainsKey(partition.TopicId))
                .ByTopic(
                    (id, indexes) =>
                        new ConsumerGroupDescribeResponse.TopicPartitions
                        {
                            TopicId = id,
                            TopicName = image.TopicNamesById[id],
                            Partitions = indexes,
                        }
                ),
        };
}
