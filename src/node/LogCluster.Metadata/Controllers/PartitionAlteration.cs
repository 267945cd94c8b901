using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides AlterPartition 2-3 (KIP-497, KIP-704, KIP-841, KIP-903): a leader changes its ISR. The leader must name its current leader epoch
/// and have seen the last change of the partition. It may add only active replicas, in the incarnation that it names. A reassignment ends
/// with the change that brings all of its new replicas in sync.
/// </summary>
internal sealed class PartitionAlteration(ControllerState state)
{
    private const long AnyEpoch = -1;

    private readonly MetadataImage _image = state.Image;
    private readonly ClusterView _view = state.View;
    private readonly List<IMetadataRecord> _records = [];
    private readonly HashSet<TopicIdPartition> _altered = [];

    public MetadataDecision<AlterPartitionResponse> Decide(AlterPartitionRequest request)
    {
        if (state.StaleEpoch(request.BrokerId, request.BrokerEpoch) is { } stale)
            return new(new AlterPartitionResponse { ErrorCode = stale }, []);
        var response = new AlterPartitionResponse();
        foreach (var requested in request.Topics)
        {
            var topic = _image.FindTopic(requested.TopicId);
            response.Topics.Add(
                new()
                {
                    TopicId = requested.TopicId,
                    Partitions = requested.Partitions.ConvertAll(partition =>
                        topic is null ? Reject(partition, ErrorCode.UnknownTopicId) : Alter(new NodeId(request.BrokerId), topic, partition)
                    ),
                }
            );
        }

        return new(response, _records);
    }

    private AlterPartitionResponse.PartitionData Alter(NodeId leader, TopicImage topic, AlterPartitionRequest.PartitionData requested)
    {
        if (!topic.Partitions.TryGetValue(requested.PartitionIndex, out var partition))
            return Reject(requested, ErrorCode.UnknownTopicOrPartition);
        var inSync = InSyncOf(requested);
        if (FaultOf(leader, partition, requested, inSync) is { } fault)
            return Reject(requested, fault);
        // A second change in the same request does not know about the first.
        if (!_altered.Add(new TopicIdPartition(topic.Id, requested.PartitionIndex)))
            return Reject(requested, ErrorCode.InvalidUpdateVersion);
        var change = new PartitionChangeBuilder(_view, topic, requested.PartitionIndex, partition)
        {
            Election = _view.ElectionFor(topic),
            InSyncReplicas = [.. inSync.Select(replica => replica.Id)],
            LeaderRecoveryState = requested.LeaderRecoveryState,
        }.Build();
        if (change is null)
            return Accept(requested, partition);
        _records.Add(change);
        var altered = PartitionChanges.Merge(partition, change);
        // Only the end of a reassignment replaces the requesting leader. The error makes it read the metadata before it continues.
        return altered.Leader == leader ? Accept(requested, altered) : Reject(requested, ErrorCode.NewLeaderElected);
    }

    private static List<(NodeId Id, long Epoch)> InSyncOf(AlterPartitionRequest.PartitionData requested) =>
        requested.NewIsrWithEpochs.Count > 0
            ? [.. requested.NewIsrWithEpochs.Select(replica => (new NodeId(replica.BrokerId), replica.BrokerEpoch))]
            : [.. requested.NewIsr.Select(replica => (new NodeId(replica), AnyEpoch))];

    private ErrorCode? FaultOf(
        NodeId leader,
        PartitionImage partition,
        AlterPartitionRequest.PartitionData requested,
        List<(NodeId Id, long Epoch)> inSync
    )
    {
        // The leader knows a later state than this controller, so this controller has been replaced.
        if (requested.LeaderEpoch > partition.LeaderEpoch.Value || requested.PartitionEpoch > partition.PartitionEpoch)
            return ErrorCode.NotController;
        if (requested.LeaderEpoch < partition.LeaderEpoch.Value)
            return ErrorCode.FencedLeaderEpoch;
        if (leader != partition.Leader)
            return ErrorCode.InvalidRequest;
        if (requested.PartitionEpoch < partition.PartitionEpoch)
            return ErrorCode.InvalidUpdateVersion;
        if (
            !inSync.TrueForAll(replica => partition.Replicas.Contains(replica.Id))
            || inSync.DistinctBy(replica => replica.Id).Count() != inSync.Count
        )
            return ErrorCode.InvalidRequest;
        if (!inSync.Exists(replica => replica.Id == leader) || !IsValidRecovery(partition, requested.LeaderRecoveryState, inSync.Count))
            return ErrorCode.InvalidRequest;
        return inSync.TrueForAll(IsEligible) ? null : ErrorCode.IneligibleReplica;
    }

    /// <summary>
    /// Validates a requested leader recovery state. A recovering leader must be the only ISR member, and a recovered leader cannot return
    /// to recovering.
    /// </summary>
    private static bool IsValidRecovery(PartitionImage partition, sbyte recovery, int inSyncCount) =>
        recovery == LeaderRecovery.Recovered
        || (recovery == LeaderRecovery.Recovering && inSyncCount == 1 && partition.LeaderRecoveryState == LeaderRecovery.Recovering);

    private bool IsEligible((NodeId Id, long Epoch) replica) =>
        _view.IsActive(replica.Id) && (replica.Epoch == AnyEpoch || _image.Brokers[replica.Id].Epoch == replica.Epoch);

    private static AlterPartitionResponse.PartitionData Reject(AlterPartitionRequest.PartitionData requested, ErrorCode code) =>
        new() { PartitionIndex = requested.PartitionIndex, ErrorCode = code };

    private static AlterPartitionResponse.PartitionData Accept(AlterPartitionRequest.PartitionData requested, PartitionImage partition) =>
        new()
        {
            PartitionIndex = requested.PartitionIndex,
            LeaderId = partition.Leader.Value,
            LeaderEpoch = partition.LeaderEpoch.Value,
            Isr = [.. partition.InSyncReplicas.Select(replica => replica.Value)],
            LeaderRecoveryState = partition.LeaderRecoveryState,
            PartitionEpoch = partition.PartitionEpoch,
        };
}
