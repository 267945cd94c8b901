using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>Converts between a consumer group's state and its Kafka-format records.</summary>
internal sealed class ConsumerRecords(string groupId) : IModernRecords<ConsumerMember, ValueSet<TopicIdPartition>>
{
    /// <summary>Returns the id of the consumer group that a record belongs to; null for a key of another kind of group.</summary>
    public static string? GroupIdOf(IGroupRecordKey key) =>
        key switch
        {
            ConsumerGroupMetadataKey known => known.GroupId,
            ConsumerGroupMemberMetadataKey known => known.GroupId,
            ConsumerGroupTargetAssignmentMetadataKey known => known.GroupId,
            ConsumerGroupTargetAssignmentMemberKey known => known.GroupId,
            ConsumerGroupCurrentMemberAssignmentKey known => known.GroupId,
            ConsumerGroupRegularExpressionKey known => known.GroupId,
            _ => null,
        };

    public StateRecord Epoch(int? epoch, long metadataHash) =>
        GroupRecords.Of(
            new ConsumerGroupMetadataKey { GroupId = groupId },
            epoch is null ? null : new ConsumerGroupMetadataValue { Epoch = epoch.Value, MetadataHash = metadataHash }
        );

    public StateRecord Member(string memberId, ConsumerMember? member) =>
        GroupRecords.Of(
            new ConsumerGroupMemberMetadataKey { GroupId = groupId, MemberId = memberId },
            member is null ? null : MetadataOf(member)
        );

    public StateRecord TargetEpoch(int? epoch, long assignedAtMs) =>
        GroupRecords.Of(
            new ConsumerGroupTargetAssignmentMetadataKey { GroupId = groupId },
            epoch is null
                ? null
                : new ConsumerGroupTargetAssignmentMetadataValue { AssignmentEpoch = epoch.Value, AssignmentTimestamp = assignedAtMs }
        );

    public StateRecord Target(string memberId, ValueSet<TopicIdPartition>? target) =>
        GroupRecords.Of(
            new ConsumerGroupTargetAssignmentMemberKey { GroupId = groupId, MemberId = memberId },
            target is null ? null : ValueOf(target)
        );

    public StateRecord CurrentAssignment(string memberId, ConsumerMember? member) =>
        GroupRecords.Of(
            new ConsumerGroupCurrentMemberAssignmentKey { GroupId = groupId, MemberId = memberId },
            member is null ? null : AssignmentOf(member)
        );

    public StateRecord Regex(string regex, ConsumerGroupRegularExpressionValue? resolved) =>
        GroupRecords.Of(new ConsumerGroupRegularExpressionKey { GroupId = groupId, RegularExpression = regex }, resolved);

    public static ConsumerMember Read(ConsumerMember member, ConsumerGroupMemberMetadataValue value) =>
        member with
        {
            InstanceId = value.InstanceId,
            RackId = value.RackId,
            Client = new(value.ClientId, value.ClientHost),
            RebalanceTimeoutMs = value.RebalanceTimeoutMs,
            Topics = new(value.SubscribedTopicNames),
            Regex = value.SubscribedTopicRegex ?? "",
            Assignor = value.ServerAssignor,
            Classic = value.ClassicMemberMetadata is { SupportedProtocols.Count: > 0 } classic
                ? new(
                    classic.SessionTimeoutMs,
                    classic.SupportedProtocols.ConvertAll(protocol => new MemberProtocol(protocol.Name, protocol.Metadata.ToArray()))
                )
                : null,
        };

    public static ConsumerMember Read(ConsumerMember member, ConsumerGroupCurrentMemberAssignmentValue value) =>
        member with
        {
            Epoch = value.MemberEpoch,
            PreviousEpoch = value.PreviousMemberEpoch,
            State = (MemberState)value.State,
            Assigned = Read(value.AssignedPartitions, value.MemberEpoch),
            Revoking = Read(value.PartitionsPendingRevocation, value.MemberEpoch),
        };

    public static ValueSet<TopicIdPartition> Read(ConsumerGroupTargetAssignmentMemberValue value) =>
        new(value.TopicPartitions.SelectMany(topic => PartitionLists.Of(topic.TopicId, topic.Partitions)));

    private static ImmutableSortedDictionary<TopicIdPartition, int> Read(
        List<ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions> topics,
        int memberEpoch
    ) =>
        ConsumerMember.Nothing.SetItems(
            topics.SelectMany(topic =>
                ConsumerMember.WithEpochs(PartitionLists.Of(topic.TopicId, topic.Partitions), topic.AssignmentEpochs, memberEpoch)
            )
        );

    private static ConsumerGroupMemberMetadataValue MetadataOf(ConsumerMember member) =>
        new()
        {
            InstanceId = member.InstanceId,
            RackId = member.RackId,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            SubscribedTopicNames = [.. member.Topics],
            SubscribedTopicRegex = member.Regex,
            RebalanceTimeoutMs = member.RebalanceTimeoutMs,
            ServerAssignor = member.Assignor,
            ClassicMemberMetadata = member.Classic is { } classic
                ? new() { SessionTimeoutMs = classic.TimeoutMs, SupportedProtocols = [.. classic.Protocols.Select(ValueOf)] }
                : null,
        };

    private static ConsumerGroupCurrentMemberAssignmentValue AssignmentOf(ConsumerMember member) =>
        new()
        {
            MemberEpoch = member.Epoch,
            PreviousMemberEpoch = member.PreviousEpoch,
            State = (sbyte)member.State,
            AssignedPartitions = ValueOf(member.Assigned),
            PartitionsPendingRevocation = ValueOf(member.Revoking),
        };

    private static ConsumerGroupMemberMetadataValue.ClassicProtocol ValueOf(MemberProtocol protocol) =>
        new() { Name = protocol.Name, Metadata = protocol.Metadata };

    private static ConsumerGroupTargetAssignmentMemberValue ValueOf(ValueSet<TopicIdPartition> target) =>
        new()
        {
            TopicPartitions = target.ByTopic(
                (id, indexes) => new ConsumerGroupTargetAssignmentMemberValue.TopicPartition { TopicId = id, Partitions = indexes }
            ),
        };

    private static List<ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions> ValueOf(
        ImmutableSortedDictionary<TopicIdPartition, int> epochs
    ) =>
        epochs.Keys.ByTopic(
            (id, indexes) =>
                new ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions
                {
                    TopicId = id,
                    Partitions = indexes,
                    AssignmentEpochs = indexes.ConvertAll(index => epochs[new(id, index)]),
                }
        );
}
