using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Share;

/// <summary>Converts between a share group's state and its Kafka-format records.</summary>
internal sealed class ShareRecords(string groupId) : IModernRecords<ShareMember, ValueSet<TopicIdPartition>>
{
    /// <summary>Returns the id of the share group that a record belongs to; null for a key of another kind of group.</summary>
    public static string? GroupIdOf(IGroupRecordKey key) =>
        key switch
        {
            ShareGroupMetadataKey known => known.GroupId,
            ShareGroupMemberMetadataKey known => known.GroupId,
            ShareGroupTargetAssignmentMetadataKey known => known.GroupId,
            ShareGroupTargetAssignmentMemberKey known => known.GroupId,
            ShareGroupCurrentMemberAssignmentKey known => known.GroupId,
            ShareGroupStatePartitionMetadataKey known => known.GroupId,
            _ => null,
        };

    public StateRecord Epoch(int? epoch, long metadataHash) =>
        GroupRecords.Of(
            new ShareGroupMetadataKey { GroupId = groupId },
            epoch is null ? null : new ShareGroupMetadataValue { Epoch = epoch.Value, MetadataHash = metadataHash }
        );

    public StateRecord Member(string memberId, ShareMember? member) =>
        GroupRecords.Of(
            new ShareGroupMemberMetadataKey { GroupId = groupId, MemberId = memberId },
            member is null ? null : MetadataOf(member)
        );

    public StateRecord TargetEpoch(int? epoch, long assignedAtMs) =>
        GroupRecords.Of(
            new ShareGroupTargetAssignmentMetadataKey { GroupId = groupId },
            epoch is null
                ? null
                : new ShareGroupTargetAssignmentMetadataValue { AssignmentEpoch = epoch.Value, AssignmentTimestamp = assignedAtMs }
        );

    public StateRecord Target(string memberId, ValueSet<TopicIdPartition>? target) =>
        GroupRecords.Of(
            new ShareGroupTargetAssignmentMemberKey { GroupId = groupId, MemberId = memberId },
            target is null ? null : ValueOf(target)
        );

    public StateRecord CurrentAssignment(string memberId, ShareMember? member) =>
        GroupRecords.Of(
            new ShareGroupCurrentMemberAssignmentKey { GroupId = groupId, MemberId = memberId },
            member is null ? null : AssignmentOf(member)
        );

    /// <summary>
    /// Builds the record that lists the partitions with share state. It omits deleted topics, whose state the share coordinators remove.
    /// </summary>
    public StateRecord Partitions(StatePartitions shared, MetadataImage image)
    {
        var names = image.TopicNamesById;
        return GroupRecords.Of(
            new ShareGroupStatePartitionMetadataKey { GroupId = groupId },
            new ShareGroupStatePartitionMetadataValue
            {
                InitializingTopics = InfosOf(shared.Initializing),
                InitializedTopics = InfosOf(shared.Initialized),
                DeletingTopics =
                [
                    .. shared
                        .Deleting.Where(names.ContainsKey)
                        .Select(id => new ShareGroupStatePartitionMetadataValue.TopicInfo { TopicId = id, TopicName = names[id] }),
                ],
            }
        );

        List<ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo> InfosOf(IEnumerable<TopicIdPartition> partitions) =>
            partitions
                .Where(partition => names.ContainsKey(partition.TopicId))
                .ByTopic(
                    (id, indexes) =>
                        new ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo
                        {
                            TopicId = id,
                            TopicName = names[id],
                            Partitions = indexes,
                        }
                );
    }

    public static ShareMember Read(ShareMember member, ShareGroupMemberMetadataValue value) =>
        member with
        {
            RackId = value.RackId,
            Client = new(value.ClientId, value.ClientHost),
            Topics = new(value.SubscribedTopicNames),
        };

    public static ShareMember Read(ShareMember member, ShareGroupCurrentMemberAssignmentValue value) =>
        member with
        {
            Epoch = value.MemberEpoch,
            PreviousEpoch = value.PreviousMemberEpoch,
            Assigned = new(value.AssignedPartitions.SelectMany(topic => PartitionLists.Of(topic.TopicId, topic.Partitions))),
        };

    public static ValueSet<TopicIdPartition> Read(ShareGroupTargetAssignmentMemberValue value) =>
        new(value.TopicPartitions.SelectMany(topic => PartitionLists.Of(topic.TopicId, topic.Partitions)));

    public static StatePartitions Read(ShareGroupStatePartitionMetadataValue value) =>
        new(Read(value.InitializingTopics), Read(value.InitializedTopics), new(value.DeletingTopics.Select(topic => topic.TopicId)));

    private static ValueSet<TopicIdPartition> Read(List<ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo> topics) =>
        new(topics.SelectMany(topic => PartitionLists.Of(topic.TopicId, topic.Partitions)));

    private static ShareGroupMemberMetadataValue MetadataOf(ShareMember member) =>
        new()
        {
            RackId = member.RackId,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            SubscribedTopicNames = [.. member.Topics],
        };

    private static ShareGroupCurrentMemberAssignmentValue AssignmentOf(ShareMember member) =>
        new()
        {
            MemberEpoch = member.Epoch,
            PreviousMemberEpoch = member.PreviousEpoch,
            AssignedPartitions = member.Assigned.ByTopic(
                (id, indexes) => new ShareGroupCurrentMemberAssignmentValue.TopicPartitions { TopicId = id, Partitions = indexes }
            ),
        };

    private static ShareGroupTargetAssignmentMemberValue ValueOf(ValueSet<TopicIdPartition> target) =>
        new()
        {
            TopicPartitions = target.ByTopic(
                (id, indexes) => new ShareGroupTargetAssignmentMemberValue.TopicPartition { TopicId = id, Partitions = indexes }
            ),
        };
}
