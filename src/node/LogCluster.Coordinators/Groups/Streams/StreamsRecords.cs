using System.Collections.Immutable;
using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>Converts between a streams group's state and its Kafka-format records.</summary>
internal sealed class StreamsRecords(string groupId) : IModernRecords<StreamsMember, ValueSet<StreamsTask>>
{
    /// <summary>The stored value of the first member state. Streams records number member states from 1.</summary>
    private const int FirstState = 1;

    /// <summary>Returns the id of the streams group that a record belongs to; null for a key of another kind of group.</summary>
    public static string? GroupIdOf(IGroupRecordKey key) =>
        key switch
        {
            StreamsGroupMetadataKey known => known.GroupId,
            StreamsGroupMemberMetadataKey known => known.GroupId,
            StreamsGroupTargetAssignmentMetadataKey known => known.GroupId,
            StreamsGroupTargetAssignmentMemberKey known => known.GroupId,
            StreamsGroupCurrentMemberAssignmentKey known => known.GroupId,
            StreamsGroupTopologyKey known => known.GroupId,
            _ => null,
        };

    public StateRecord Epoch(int? epoch, long metadataHash) =>
        Epoch(epoch is null ? null : new() { Epoch = epoch.Value, MetadataHash = metadataHash });

    public StateRecord Epoch(StreamsGroupMetadataValue? value) => GroupRecords.Of(new StreamsGroupMetadataKey { GroupId = groupId }, value);

    public StateRecord Topology(StreamsTopology? topology) =>
        GroupRecords.Of(new StreamsGroupTopologyKey { GroupId = groupId }, topology?.Value);

    public StateRecord Member(string memberId, StreamsMember? member) =>
        GroupRecords.Of(
            new StreamsGroupMemberMetadataKey { GroupId = groupId, MemberId = memberId },
            member is null ? null : MetadataOf(member)
        );

    public StateRecord TargetEpoch(int? epoch, long assignedAtMs) =>
        GroupRecords.Of(
            new StreamsGroupTargetAssignmentMetadataKey { GroupId = groupId },
            epoch is null
                ? null
                : new StreamsGroupTargetAssignmentMetadataValue { AssignmentEpoch = epoch.Value, AssignmentTimestamp = assignedAtMs }
        );

    public StateRecord Target(string memberId, ValueSet<StreamsTask>? target) =>
        GroupRecords.Of(
            new StreamsGroupTargetAssignmentMemberKey { GroupId = groupId, MemberId = memberId },
            target is null ? null : ValueOf(target)
        );

    public StateRecord CurrentAssignment(string memberId, StreamsMember? member) =>
        GroupRecords.Of(
            new StreamsGroupCurrentMemberAssignmentKey { GroupId = groupId, MemberId = memberId },
            member is null ? null : AssignmentOf(member)
        );

    public static StreamsMember Read(StreamsMember member, StreamsGroupMemberMetadataValue value) =>
        member with
        {
            InstanceId = value.InstanceId,
            RackId = value.RackId,
            Client = new(value.ClientId, value.ClientHost),
            RebalanceTimeoutMs = value.RebalanceTimeoutMs,
            TopologyEpoch = value.TopologyEpoch,
            ProcessId = value.ProcessId,
            Endpoint = value.UserEndpoint is { } endpoint ? (endpoint.Host, endpoint.Port) : null,
            Tags = new(value.ClientTags.Select(tag => (tag.Key, tag.Value))),
        };

    public static StreamsMember Read(StreamsMember member, StreamsGroupCurrentMemberAssignmentValue value)
    {
        return member with
        {
            Epoch = value.MemberEpoch,
            PreviousEpoch = value.PreviousMemberEpoch,
            State = (MemberState)(value.State - FirstState),
            Assigned = TasksOf(value.ActiveTasks, value.StandbyTasks, value.WarmupTasks),
            Revoking = TasksOf(value.ActiveTasksPendingRevocation, value.StandbyTasksPendingRevocation, value.WarmupTasksPendingRevocation),
        };

        ImmutableSortedDictionary<StreamsTask, int> TasksOf(params List<StreamsGroupCurrentMemberAssignmentValue.TaskIds>[] byRole) =>
            StreamsMember.Nothing.SetItems(
                TaskLists.Read(byRole, (ids, role) =>
                    StreamsMember.WithEpochs(TaskLists.Of(ids.SubtopologyId, ids.Partitions, role), ids.AssignmentEpochs, value.MemberEpoch)
                )
            );
    }

    public static ValueSet<StreamsTask> Read(StreamsGroupTargetAssignmentMemberValue value) =>
        new(
            TaskLists.Read([value.ActiveTasks, value.StandbyTasks, value.WarmupTasks], (ids, role) =>
                TaskLists.Of(ids.SubtopologyId, ids.Partitions, role)
            )
        );

    private static StreamsGroupMemberMetadataValue MetadataOf(StreamsMember member) =>
        new()
        {
            InstanceId = member.InstanceId,
            RackId = member.RackId,
            ClientId = member.Client.ClientId,
            ClientHost = member.Client.Host,
            RebalanceTimeoutMs = member.RebalanceTimeoutMs,
            TopologyEpoch = member.TopologyEpoch,
            ProcessId = member.ProcessId,
            UserEndpoint = member.Endpoint is var (host, port) ? new() { Host = host, Port = port } : null,
            ClientTags = [.. member.Tags.Select(tag => new StreamsGroupMemberMetadataValue.KeyValue { Key = tag.Key, Value = tag.Value })],
        };

    private static StreamsGroupCurrentMemberAssignmentValue AssignmentOf(StreamsMember member)
    {
        var value = new StreamsGroupCurrentMemberAssignmentValue
        {
            MemberEpoch = member.Epoch,
            PreviousMemberEpoch = member.PreviousEpoch,
            State = (sbyte)(member.State + FirstState),
        };
        (value.ActiveTasks, value.StandbyTasks, value.WarmupTasks) = member.Assigned.Keys.ByRole(IdsOf);
        (value.ActiveTasksPendingRevocation, value.StandbyTasksPendingRevocation, value.WarmupTasksPendingRevocation) =
            member.Revoking.Keys.ByRole(IdsOf);
        foreach (var ids in value.ActiveTasks.Concat(value.ActiveTasksPendingRevocation))
            ids.AssignmentEpochs = ids.Partitions.ConvertAll(partition => member.OwnedSince(new(ids.SubtopologyId, partition))!.Value);
        return value;

        static StreamsGroupCurrentMemberAssignmentValue.TaskIds IdsOf(string id, List<int> partitions) =>
            new() { SubtopologyId = id, Partitions = partitions };
    }

    private static StreamsGroupTargetAssignmentMemberValue ValueOf(ValueSet<StreamsTask> target)
    {
        var value = new StreamsGroupTargetAssignmentMemberValue();
        (value.ActiveTasks, value.StandbyTasks, value.WarmupTasks) = target.ByRole(
            (id, partitions) => new StreamsGroupTargetAssignmentMemberValue.TaskIds { SubtopologyId = id, Partitions = partitions }
        );
        return value;
    }
}
