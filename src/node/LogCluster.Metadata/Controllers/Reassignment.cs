using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides AlterPartitionReassignments (KIP-455) and lists those in progress. New replicas join the old ones first. The old ones leave when
/// the leader reports the new ones in sync. A partition that already has its target replicas does not change.
/// </summary>
internal sealed class Reassignment(ControllerState state)
{
    private readonly MetadataImage _image = state.Image;
    private readonly ClusterView _view = state.View;
    private readonly List<IMetadataRecord> _records = [];
    private readonly HashSet<TopicIdPartition> _changed = [];

    public MetadataDecision<AlterPartitionReassignmentsResponse> Decide(AlterPartitionReassignmentsRequest request)
    {
        var response = new AlterPartitionReassignmentsResponse
        {
            AllowReplicationFactorChange = request.AllowReplicationFactorChange,
            ErrorMessage = null,
        };
        foreach (var topic in request.Topics)
        {
            response.Responses.Add(
                new()
                {
                    Name = topic.Name,
                    Partitions = topic.Partitions.ConvertAll(partition =>
                        Result(partition, Reassign(topic.Name, partition, request.AllowReplicationFactorChange))
                    ),
                }
            );
        }

        return new(response, _records);
    }

    /// <summary>Lists the reassignments in progress, of all topics or of the requested ones. Unknown partitions are left out.</summary>
    public ListPartitionReassignmentsResponse List(ListPartitionReassignmentsRequest request)
    {
        var requested = request.Topics is null
            ? state
                .Index.Moving.GroupBy(key => key.TopicId)
                .Select(keys => (_image.FindTopic(keys.Key), keys.Select(key => key.Partition)))
                .OrderBy(topic => topic.Item1!.Name, StringComparer.Ordinal)
            : request.Topics.Select(topic => (_image.FindTopic(topic.Name), topic.PartitionIndexes.Order().AsEnumerable()));
        var response = new ListPartitionReassignmentsResponse { ErrorMessage = null };
        foreach (var (topic, indexes) in requested)
        {
            if (topic is null)
                continue;
            var moving = indexes.Where(index => topic.Partitions.TryGetValue(index, out var partition) && partition.IsMoving).ToList();
            if (moving.Count > 0)
                response.Topics.Add(
                    new() { Name = topic.Name, Partitions = [.. moving.Select(index => Describe(index, topic.Partitions[index]))] }
                );
        }

        return response;
    }

    private Fault? Reassign(string name, AlterPartitionReassignmentsRequest.ReassignablePartition wanted, bool mayChangeFactor)
    {
        if (_image.FindTopic(name) is not { } topic)
            return new Fault(ErrorCode.UnknownTopicOrPartition, $"Unable to find a topic named {Excerpt.Of(name)}.");
        if (!topic.Partitions.TryGetValue(wanted.PartitionIndex, out var partition))
            return new Fault(ErrorCode.UnknownTopicOrPartition, $"Unable to find partition {name}:{wanted.PartitionIndex}.");
        if (_records.Count >= PartitionSweep.RecordsMax)
            return new Fault(ErrorCode.PolicyViolation, "Excessively large number of records per request.");
        if (_changed.Contains(new TopicIdPartition(topic.Id, wanted.PartitionIndex)))
            return new Fault(ErrorCode.InvalidRequest, $"The partition {name}:{wanted.PartitionIndex} is named more than once.");
        if (wanted.Replicas is null)
            return Cancel(topic, wanted.PartitionIndex, partition);
        if (ReplicaAssignment.FaultOf(_image, wanted.Replicas) is { } fault)
            return fault;
        var original = OriginalReplicas(partition);
        if (!mayChangeFactor && wanted.Replicas.Count != original.Count)
        {
            return new Fault(
                ErrorCode.InvalidReplicationFactor,
                $"The replication factor is changed from {original.Count} to {wanted.Replicas.Count}"
            );
        }

        Start(topic, wanted.PartitionIndex, partition, original, [.. wanted.Replicas.Select(replica => new NodeId(replica))]);
        return null;
    }

    /// <summary>Returns a partition's replicas, excluding any that the current reassignment adds.</summary>
    private static List<NodeId> OriginalReplicas(PartitionImage partition) =>
        [.. partition.Replicas.Where(replica => !partition.AddingReplicas.Contains(replica))];

    private void Start(TopicImage topic, int index, PartitionImage partition, List<NodeId> original, List<NodeId> target)
    {
        var removing = original.Except(target).ToList();
        var inSync = partition.InSyncReplicas.Where(replica => original.Contains(replica) || target.Contains(replica)).ToList();
        // Replicas that only an earlier reassignment added leave at once, unless no other replica is in sync. Then they may
        // be the only ones with all records, also when they are down and so outside the ISR.
        if (inSync.Count == 0)
        {
            inSync = [.. partition.InSyncReplicas];
            var mayBeComplete = inSync.Union(partition.EligibleLeaderReplicas).Union(partition.LastKnownEligibleLeaderReplicas);
            removing.AddRange((partition.IsInDoubt ? partition.Replicas : mayBeComplete).Except(original).Except(target));
        }

        Add(
            topic,
            index,
            new PartitionChangeBuilder(_view, topic, index, partition)
            {
                Replicas = [.. target, .. removing],
                AddingReplicas = [.. target.Except(original)],
                RemovingReplicas = removing,
                InSyncReplicas = inSync,
            }
        );
    }

    private Fault? Cancel(TopicImage topic, int index, PartitionImage partition)
    {
        if (!partition.IsMoving)
            return new Fault(ErrorCode.NoReassignmentInProgress, null);
        var original = OriginalReplicas(partition);
        var inSync = partition.InSyncReplicas.Where(original.Contains).ToList();
        if (inSync.Count == 0 && !_view.AllowsUncleanElection(topic))
        {
            return new Fault(
                ErrorCode.InvalidReplicaAssignment,
                $"Unable to revert partition assignment for {topic.Name}:{index} because it would require an unclean leader election."
            );
        }

        Add(
            topic,
            index,
            new PartitionChangeBuilder(_view, topic, index, partition)
            {
                Election = _view.ElectionFor(topic),
                Replicas = original,
                AddingReplicas = [],
                RemovingReplicas = [],
                InSyncReplicas = inSync.Count > 0 ? inSync : [original[0]],
            }
        );
        return null;
    }

    private void Add(TopicImage topic, int index, PartitionChangeBuilder builder)
    {
        var (partition, change) = (topic.Partitions[index], builder.Build());
        if (change is null)
            return;
        // An operator who changes the replica count, or cancels its growth, overrides the default for good.
        if (builder.Replicas.Count - builder.RemovingReplicas.Count != partition.ReplicationFactor && MayGrow(topic, partition))
            change.TargetReplicationFactor = PartitionImage.FixedReplicationFactor;
        _changed.Add(new TopicIdPartition(topic.Id, index));
        _records.Add(change);
    }

    private bool MayGrow(TopicImage topic, PartitionImage partition) =>
        _image.IsFinalizedAt(ReleaseLevel.V013) && (partition.TargetReplicationFactor > 0 || _image.RoleOf(topic.Name).System is not null);

    private static ListPartitionReassignmentsResponse.OngoingPartitionReassignment Describe(int index, PartitionImage partition) =>
        new()
        {
            PartitionIndex = index,
            Replicas = [.. partition.Replicas.Select(replica => replica.Value)],
            AddingReplicas = [.. partition.AddingReplicas.Select(replica => replica.Value)],
            RemovingReplicas = [.. partition.RemovingReplicas.Select(replica => replica.Value)],
        };

    private static AlterPartitionReassignmentsResponse.ReassignablePartitionResponse Result(
        AlterPartitionReassignmentsRequest.ReassignablePartition requested,
        Fault? fault
    ) =>
        new()
        {
            PartitionIndex = requested.PartitionIndex,
            ErrorCode = fault?.Code ?? ErrorCode.None,
            ErrorMessage = fault?.Message,
        };
}
