using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides AssignReplicasToDirs 0 (KIP-858): a broker reports the directories of its replicas. A replica in an offline directory leaves the
/// ISR and cannot lead. A replica on a new disk can lead only after it was in sync.
/// </summary>
internal sealed class DirectoryAssignment(ControllerState state)
{
    private readonly MetadataImage _image = state.Image;
    private readonly ClusterView _view = state.View;
    private readonly List<IMetadataRecord> _records = [];
    private readonly HashSet<TopicIdPartition> _assigned = [];

    public MetadataDecision<AssignReplicasToDirsResponse> Decide(AssignReplicasToDirsRequest request)
    {
        if (state.StaleEpoch(request.BrokerId, request.BrokerEpoch) is { } stale)
            return new(new AssignReplicasToDirsResponse { ErrorCode = stale }, []);
        var broker = _image.Brokers[new NodeId(request.BrokerId)];
        var directories = request.Directories.ConvertAll(directory => new AssignReplicasToDirsResponse.DirectoryData
        {
            Id = directory.Id,
            Topics = directory.Topics.ConvertAll(topic => new AssignReplicasToDirsResponse.TopicData
            {
                TopicId = topic.TopicId,
                Partitions = topic.Partitions.ConvertAll(partition => new AssignReplicasToDirsResponse.PartitionData
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = Assign(broker, directory.Id, topic.TopicId, partition.PartitionIndex),
                }),
            }),
        });
        return new(new AssignReplicasToDirsResponse { Directories = directories }, _records);
    }

    private ErrorCode Assign(BrokerImage broker, Uuid directory, Uuid topicId, int index)
    {
        if (_image.FindTopic(topicId) is not { } topic)
            return ErrorCode.UnknownTopicId;
        if (!topic.Partitions.TryGetValue(index, out var partition))
            return ErrorCode.UnknownTopicOrPartition;
        if (!partition.Replicas.Contains(broker.Id))
            return ErrorCode.NotLeaderOrFollower;
        // Each record builds on the image, so a second one for the same partition would not know about the first. The broker retries what
        // exceeds a batch.
        if (_records.Count >= PartitionSweep.RecordsMax)
            return ErrorCode.RequestTimedOut;
        var isFirst = _assigned.Add(new TopicIdPartition(topicId, index));
        if (!isFirst)
            return ErrorCode.RequestTimedOut;
        if (IsOnNewDisk(broker.Id, partition) && directory != DirectoryIds.Unassigned)
            return ErrorCode.None;
        // A failed replica stays in the ISR while no other replica can take over.
        if (
            directory == DirectoryIds.Lost
            && !partition.InSyncReplicas.Any(other => other != broker.Id && _view.CanLead(other, partition.DirectoryOf(other)))
        )
            return ErrorCode.NotEnoughReplicas;
        var isOnline = directory == DirectoryIds.Unassigned || broker.LogDirectories.Contains(directory);
        var view = isOnline ? _view : _view.WithFenced(broker.Id);
        var change = new PartitionChangeBuilder(view, topic, index, partition)
        {
            Election = view.ElectionFor(topic),
            AssignedDirectory = (broker.Id, directory),
            // Its log may be recopied, so it must not be an eligible leader: the controller would wait for it and elect no other replica.
            UncleanReplica = isOnline ? NodeId.None : broker.Id,
            InSyncReplicas = isOnline ? partition.InSyncReplicas : [.. partition.InSyncReplicas.Where(replica => replica != broker.Id)],
        }.Build();
        if (change is not null)
            _records.Add(change);
        return ErrorCode.None;
    }

    /// <summary>
    /// Returns whether a replica's disk was replaced while other replicas may have its records. The partition retains the old directory id,
    /// which prevents the replica from leading until it is in sync again. A broker that only moved the log first reports its directory as
    /// unassigned.
    /// </summary>
    private bool IsOnNewDisk(NodeId broker, PartitionImage partition) =>
        partition.Replicas.Length > 1 && _view.HasLost(broker, partition.DirectoryOf(broker));
}
