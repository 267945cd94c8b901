using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>Decides CreatePartitions (KIP-195): a topic can gain partitions but never lose any.</summary>
internal sealed class PartitionCreation(ControllerState state, Random random, MutationAllowance? allowance)
{
    private readonly MetadataImage _image = state.Image;
    private readonly ClusterView _view = state.View;
    private readonly List<IMetadataRecord> _records = [];
    private readonly PartitionLimits _limits = new(state.Image, state.LimitReport);
    private readonly PartitionBudget _budget = new();

    /// <summary>Whether the request copies a topic of a standby's source.</summary>
    public bool IsOfStandby { get; init; }

    public MetadataDecision<CreatePartitionsResponse> Decide(CreatePartitionsRequest request)
    {
        var response = new CreatePartitionsResponse();
        foreach (var named in request.Topics.GroupBy(topic => topic.Name, StringComparer.Ordinal))
        {
            var fault = named.Skip(1).Any() ? new Fault(ErrorCode.InvalidRequest, "Duplicate topic name.") : AddPartitions(named.First());
            response.Results.Add(
                new()
                {
                    Name = named.Key,
                    ErrorCode = fault?.Code ?? ErrorCode.None,
                    ErrorMessage = fault?.Message,
                }
            );
        }

        response.ThrottleTimeMs = allowance?.ThrottleTimeMs ?? 0;
        return new(response, request.ValidateOnly ? [] : _records);
    }

    private Fault? AddPartitions(CreatePartitionsRequest.CreatePartitionsTopic wanted)
    {
        if (_image.FindTopic(wanted.Name) is not { } topic)
            return Fault.UnknownTopic with { Message = null };
        var role = _image.RoleOf(topic.Name);
        if (!IsOfStandby && role.AvailabilityRefuses(TopicOperation.AddPartitions) is { } foreign)
            return foreign;
        var present = topic.Partitions.Count;
        if (wanted.Count == present)
            return new Fault(ErrorCode.InvalidPartitions, $"Topic already has {present} partition(s).");
        if (wanted.Count < present)
        {
            return new Fault(
                ErrorCode.InvalidPartitions,
                $"The topic {topic.Name} currently has {present} partition(s); {wanted.Count} would not be an increase."
            );
        }

        if (role.KindRefuses(TopicOperation.AddPartitions) is { } fixedCount)
            return fixedCount;
        var added = wanted.Count - present;
        if (wanted.Assignments is { } assignments && assignments.Count != added)
        {
            return new Fault(
                ErrorCode.InvalidReplicaAssignment,
                $"Attempted to add {added} additional partition(s), but only {assignments.Count} assignment(s) were specified."
            );
        }

        if (_budget.Spend(added) is { } tooMany)
            return tooMany;
        return wanted.Assignments is null ? PlaceOnBrokers(topic, added) : PlaceAsAssigned(topic, wanted.Assignments);
    }

    private Fault? PlaceOnBrokers(TopicImage topic, int added)
    {
        var factor = topic.Partitions.Values.First().ReplicationFactor;
        var placer = new ReplicaPlacer(_view, random);
        if (placer.FaultOf(factor) is { } fault)
            return new Fault(ErrorCode.InvalidReplicationFactor, fault);
        return Add(topic, [.. Enumerable.Range(0, added).Select(_ => placer.Place(factor))]);
    }

    private Fault? PlaceAsAssigned(TopicImage topic, List<CreatePartitionsRequest.CreatePartitionsAssignment> assignments)
    {
        foreach (var assignment in assignments)
        {
            if (ReplicaAssignment.FaultOf(_image, assignment.BrokerIds, topic.Partitions.Values.First().ReplicationFactor) is { } fault)
                return fault;
        }

        return Add(topic, [.. assignments.Select(assignment => assignment.BrokerIds.Select(id => new NodeId(id)).ToArray())]);
    }

    private Fault? Add(TopicImage topic, List<NodeId[]> placements)
    {
        var records = new List<PartitionRecord>();
        foreach (var replicas in placements)
        {
            var index = topic.Partitions.Count + records.Count;
            if (ReplicaAssignment.TryCreateRecord(_view, topic.Id, index, replicas) is not { } record)
                return ReplicaAssignment.NoActiveReplica(index);
            record.TargetReplicationFactor = topic.Partitions[0].TargetReplicationFactor;
            records.Add(record);
        }

        if ((_limits.Check(topic.Name, records.Count) ?? allowance?.Spend(records.Count)) is { } refusal)
            return refusal;
        _limits.Add(topic.Name, records.Count);
        if (!IsOfStandby)
            TopicContinuity.Continue(state, topic.Name, records);
        _records.AddRange(records);
        return null;
    }
}
