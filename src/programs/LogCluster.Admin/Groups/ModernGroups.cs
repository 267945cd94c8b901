using LogCluster.Admin.Connections;
using LogCluster.Protocol;

namespace LogCluster.Admin.Groups;

/// <summary>Describes consumer, streams and share groups. Each type has an API of its own.</summary>
internal static class ModernGroups
{
    private const sbyte ClassicMemberType = 0;

    /// <summary>Describes groups of unknown types by trying each type. Omits the groups that no request can describe.</summary>
    public static async Task<List<GroupDescription>> FindAsync(BrokerConnection coordinator, List<string> names)
    {
        List<GroupDescription> found = [];
        foreach (var type in new[] { "consumer", "share", "streams" })
        {
            try
            {
                var described = await DescribeAsync(coordinator, type, names);
                found.AddRange(described.Where(one => one.Error == ErrorCode.None).Select(one => one.Group));
            }
            catch (AdminException)
            {
                // Older Kafka versions do not support every type.
            }
        }

        return found;
    }

    public static async Task<List<(ErrorCode Error, GroupDescription Group)>> DescribeAsync(
        BrokerConnection coordinator,
        string type,
        List<string> names
    )
    {
        switch (type)
        {
            case "consumer":
                using (var response = await coordinator.SendAsync(new ConsumerGroupDescribeRequest { GroupIds = names }))
                    return response.Body.Groups.ConvertAll(group =>
                        (
                            group.ErrorCode,
                            Of(
                                group.GroupId,
                                group.GroupState,
                                group.AssignorName,
                                (group.GroupEpoch, group.AssignmentEpoch),
                                group.Members.Select(MemberOf)
                            )
                        )
                    );
            case "streams":
                using (var response = await coordinator.SendAsync(new StreamsGroupDescribeRequest { GroupIds = names }))
                    return response.Body.Groups.ConvertAll(group =>
                        (
                            group.ErrorCode,
                            Of(
                                group.GroupId,
                                group.GroupState,
                                group.AssignorName,
                                (group.GroupEpoch, group.AssignmentEpoch),
                                group.Members.Select(member => MemberOf(member, group.Topology))
                            )
                        )
                    );
            case "share":
                using (var response = await coordinator.SendAsync(new ShareGroupDescribeRequest { GroupIds = names }))
                    return response.Body.Groups.ConvertAll(group =>
                        (
                            group.ErrorCode,
                            Of(
                                group.GroupId,
                                group.GroupState,
                                group.AssignorName,
                                (group.GroupEpoch, group.AssignmentEpoch),
                                group.Members.Select(MemberOf)
                            )
                        )
                    );
            default:
                return names.ConvertAll(name => (ErrorCode.UnsupportedVersion, Of(name, "", "", default, [])));
        }

        GroupDescription Of(string id, string state, string? assignor, (int Group, int Target) epochs, IEnumerable<MemberInfo> members) =>
            new(id, state, type, assignor ?? "", [.. members.OrderBy(member => member.MemberId, StringComparer.Ordinal)])
            {
                Type = type,
                Epoch = epochs.Group,
                TargetEpoch = epochs.Target,
            };
    }

    private static MemberInfo MemberOf(ConsumerGroupDescribeResponse.Member member)
    {
        return new(member.MemberId, member.InstanceId, member.ClientId, member.ClientHost, Of(member.Assignment))
        {
            Epoch = member.MemberEpoch,
            Target = Of(member.TargetAssignment),
            IsClassic = member.MemberType == ClassicMemberType,
            Topics = member.SubscribedTopicNames,
            Regex = member.SubscribedTopicRegex,
        };

        static List<TopicPartition> Of(ConsumerGroupDescribeResponse.Assignment assignment) =>
            Flatten(assignment.TopicPartitions.Select(topic => (topic.TopicName, topic.Partitions)));
    }

    private static MemberInfo MemberOf(ShareGroupDescribeResponse.Member member) =>
        new(
            member.MemberId,
            null,
            member.ClientId,
            member.ClientHost,
            Flatten(member.Assignment.TopicPartitions.Select(topic => (topic.TopicName, topic.Partitions)))
        )
        {
            Epoch = member.MemberEpoch,
            Topics = member.SubscribedTopicNames,
        };

    /// <summary>
    /// Converts a streams group member to a <c>MemberInfo</c>. An active task reads its partition of each input of its subtopology.
    /// </summary>
    private static MemberInfo MemberOf(StreamsGroupDescribeResponse.Member member, StreamsGroupDescribeResponse.Topology? topology)
    {
        return new(member.MemberId, member.InstanceId, member.ClientId, member.ClientHost, Of(member.Assignment))
        {
            Epoch = member.MemberEpoch,
            Target = Of(member.TargetAssignment),
            Topics = [.. topology?.Subtopologies?.SelectMany(part => part.SourceTopics) ?? []],
        };

        List<TopicPartition> Of(StreamsGroupDescribeResponse.Assignment assignment) =>
            Flatten(
                from tasks in assignment.ActiveTasks
                from part in topology?.Subtopologies ?? []
                where part.SubtopologyId == tasks.SubtopologyId
                from topic in part.SourceTopics.Concat(part.RepartitionSourceTopics.Select(topic => topic.Name))
                select (topic, tasks.Partitions)
            );
    }

    private static List<TopicPartition> Flatten(IEnumerable<(string Name, List<int> Partitions)> topics) =>
        [.. topics.SelectMany(topic => topic.Partitions, (topic, index) => new TopicPartition(topic.Name, index)).Order()];
}
