using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Coordinators.Groups;

/// <summary>Describes groups for ListGroups and DescribeGroups.</summary>
internal static class GroupDescriptions
{
    /// <summary>The first version in which an unknown group is an error (KIP-1043).</summary>
    private const short GroupNotFoundVersion = 6;

    public static ListGroupsResponse.ListedGroup? Listed(GroupEntry entry, ListGroupsRequest request) =>
        entry.Group is { } group
            ? new()
            {
                GroupId = group.Id,
                ProtocolType = group.ListedProtocolType,
                GroupState = group.StateName,
                GroupType = request.WantsOwnTypes && group is ClassicGroup { IsRocketMq: true } ? ConsumerProtocol.RocketMq : group.Type,
                UsedAtMs = request.WantsOwnTypes ? entry.UsedAtMs : 0,
            }
            : null;

    /// <summary>Returns whether a group matches the state and type filters, ignoring case. An empty filter matches everything.</summary>
    public static bool Matches(ListGroupsResponse.ListedGroup group, ListGroupsRequest request) =>
        Matches(request.StatesFilter, group.GroupState) && Matches(request.TypesFilter, group.GroupType);

    private static bool Matches(List<string> filter, string value) =>
        filter.Count == 0 || filter.Exists(wanted => wanted.Trim().Equals(value, StringComparison.OrdinalIgnoreCase));

    public static DescribeGroupsResponse.DescribedGroup Described(string groupId, Group? found, short version)
    {
        if (found is not ClassicGroup group)
            return NotFound(groupId, found, version);
        var isStable = group.State == ClassicGroupState.Stable;
        return new DescribeGroupsResponse.DescribedGroup
        {
            GroupId = groupId,
            GroupState = group.State.ToString(),
            ProtocolType = group.ProtocolType ?? "",
            ProtocolData = isStable || group.IsRocketMq ? group.Protocol ?? "" : "",
            Members =
            [
                .. group.Members.Select(member => new DescribeGroupsResponse.DescribedGroupMember
                {
                    MemberId = member.Id,
                    GroupInstanceId = member.InstanceId,
                    ClientId = member.ClientId,
                    ClientHost = member.ClientHost,
                    MemberMetadata = isStable ? member.MetadataOf(group.Protocol) : default,
                    // The member still reads these partitions while the group rebalances.
                    MemberAssignment = member.Assignment,
                }),
            ],
        };
    }

    /// <summary>The error for a group that does not exist, or has another type than the request expects.</summary>
    public static Fault NotOfType(string groupId, Group? found, string type) =>
        new(
            ErrorCode.GroupIdNotFound,
            found is null ? $"Group {Excerpt.Of(groupId)} not found." : $"Group {Excerpt.Of(groupId)} is not a {type} group."
        );

    private static DescribeGroupsResponse.DescribedGroup NotFound(string groupId, Group? found, short version)
    {
        var dead = new DescribeGroupsResponse.DescribedGroup { GroupId = groupId, GroupState = nameof(ClassicGroupState.Dead) };
        if (version >= GroupNotFoundVersion)
            (dead.ErrorCode, dead.ErrorMessage) = NotOfType(groupId, found, "classic");
        return dead;
    }

    public static GroupSummary Summary(Group group, GroupDecisionBuilder decision) =>
        new(group.Type, group.StateName, [.. group.Summarize(decision.Image)])
        {
            IsHeld = group.HasPauseIn(decision.Image),
            IsHoldEffective = group.IsHoldEffective(decision),
            ExpectedDelayMs = decision.ConfigOf(group.Id).Long(GroupSample.ExpectedDelayKey),
            Offsets = decision
                .Table.Find(group.Id)!
                .Offsets.All.Where(one =>
                    one.Offset.Offset >= 0 && decision.Image.FindTopic(one.Topic) is { } topic && !one.Offset.BelongsToOtherTopic(topic.Id)
                )
                .ToDictionary(one => new TopicPartition(one.Topic, one.Partition), one => one.Offset.Offset),
            // A consumer that assigns partitions itself may ignore the others on purpose.
            Uncommitted = group.GroupEndOffset > 0 ? FirstRead.RangesOf(decision.Table.Find(group.Id)!, group, decision.Image) : [],
            FirstReadAtMs = decision.Table.Find(group.Id)!.FirstReads.Values.Min(read => (long?)read.TimestampMs),
            HoleCounts = DeletedHoles.Of(decision.Table.Find(group.Id)!, decision.Image),
            FetchedAtMs = group.FirstFetch?.WallClockMs,
            ResetAtMs = decision.Table.Resets.LastChangeMsOf(group.Id),
        };
}
