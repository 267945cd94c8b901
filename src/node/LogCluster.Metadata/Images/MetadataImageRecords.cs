using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>
/// The records that rebuild an image from nothing: the content of a snapshot (KIP-630). They cover every part of the image, and equal
/// images have equal records in the same order.
/// </summary>
public static class MetadataImageRecords
{
    /// <summary>The setting that marks a cluster as a copy that shares the original cluster's tiered storage bucket.</summary>
    public const string CopyIdKey = "logcluster.remote.log.storage.copy.id";

    /// <summary>The setting that names the directory of a cluster's backup.</summary>
    public const string BackupIdKey = "logcluster.backup.id";

    /// <summary>
    /// The number of producer ids to skip after metadata loss. It exceeds anything that the lost records can have allocated.
    /// </summary>
    public const long ProducerIdLeap = 1_000_000_000_000;

    /// <summary>Returns the snapshot records of an image. They are created lazily, because an image may be arbitrarily large.</summary>
    public static IEnumerable<IMetadataRecord> Of(MetadataImage image)
    {
        // Features come first, because they determine the record versions of the rest.
        foreach (var (name, level) in image.Features)
        {
            var record = new FeatureLevelRecord { Name = name, FeatureLevel = level };
            if (name == MetadataVersions.FeatureName && image.OwnLevel > 0)
                record.OwnLevel = image.OwnLevel;
            yield return record;
        }

        foreach (var broker in image.Brokers.Values)
            yield return Broker(broker);
        foreach (var controller in image.Controllers.Values)
            yield return Controller(controller);
        foreach (var topic in image.Topics.Values)
        {
            yield return new TopicRecord
            {
                Name = topic.Name,
                TopicId = topic.Id,
                IsPlaceholder = topic.IsPlaceholder,
                CreatedAtMs = topic.CreatedAtMs,
            };
            foreach (var (index, partition) in topic.Partitions)
                yield return Partition(topic.Id, index, partition);
        }

        foreach (var (resource, values) in image.Configs)
        {
            foreach (var (name, value) in values)
            {
                var record = image.Owners.RecordOf(resource, name, value);
                if (resource == ConfigResource.AllBrokers && name == MinInSync.Key)
                    record.MinInSyncOrigin = (sbyte)image.MinInSyncOrigin;
                yield return record;
            }
        }

        // It does not matter which broker received the last block.
        if (image.NextProducerId > 0)
            yield return new ProducerIdsRecord { BrokerId = NodeId.None.Value, NextProducerId = image.NextProducerId };
        foreach (var quota in image.Quotas.Records())
            yield return quota;
        foreach (var credential in image.Credentials.Records())
            yield return credential;
        foreach (var acl in image.Acls.Records())
            yield return acl;
        foreach (var deleted in image.DeletedTopics.Records())
            yield return deleted;
    }

    /// <summary>
    /// Returns the records that make an image safe to use after later records were permanently lost. They advance epochs and producer ids
    /// beyond any that brokers may still use. Because ISRs may be outdated, partitions with at least <c>replicasMin</c> replicas are marked
    /// <see cref="PartitionImage.IsInDoubt"/>.
    /// </summary>
    public static IEnumerable<IMetadataRecord> AfterMetadataLoss(MetadataImage image, int replicasMin = 2)
    {
        yield return new ProducerIdsRecord { BrokerId = NodeId.None.Value, NextProducerId = image.NextProducerId + ProducerIdLeap };
        foreach (var topic in image.Topics.Values)
        {
            foreach (var (index, partition) in topic.Partitions)
            {
                yield return Partition(
                    topic.Id,
                    index,
                    (partition.Replicas.Length >= replicasMin ? partition.InDoubt() : partition) with
                    {
                        LeaderEpoch = new LeaderEpoch(partition.LeaderEpoch.Value + LeaderEpoch.RecoveryLeap),
                        PartitionEpoch = partition.PartitionEpoch + LeaderEpoch.RecoveryLeap,
                    }
                );
            }
        }
    }

    /// <summary>
    /// Returns the snapshot records for a cluster restored from disk copies. Every broker is fenced, so that no node connects to the
    /// original cluster. Every partition is in doubt, because the disks were copied at different times.
    /// </summary>
    public static IEnumerable<IMetadataRecord> OfRestored(MetadataImage image, Uuid copyId)
    {
        var builder = new MetadataImageBuilder();
        var fences = image.Brokers.Values.Select(broker => broker.ChangeRecord(fenced: 1));
        foreach (var record in Of(image).Concat(AfterMetadataLoss(image, replicasMin: 1)).Concat(fences))
            builder.Apply(record);

        // The copy shares the bucket and the topic ids with its source, whose objects it must leave alone.
        if (image.Configs.Values.Any(TopicConfigs.IsTiered))
        {
            builder.Apply(
                new ConfigRecord
                {
                    ResourceType = ConfigResource.BrokerType,
                    Name = CopyIdKey,
                    Value = $"{copyId}",
                }
            );
        }

        // It must not write into the backup of its source either.
        builder.Apply(ConfigResource.AllBrokers.ToRecord(BackupIdKey, null));
        return Of(builder.Build(image.NextOffset));
    }

    private static RegisterBrokerRecord Broker(BrokerImage broker) =>
        new()
        {
            BrokerId = broker.Id.Value,
            IncarnationId = broker.IncarnationId,
            BrokerEpoch = broker.Epoch,
            EndPoints = [.. broker.Endpoints.Select(endpoint => endpoint.ToWire())],
            Features = [.. broker.Features.Select(feature => feature.Value.ToWire(feature.Key))],
            Rack = broker.Rack,
            Fenced = broker.IsFenced,
            InControlledShutdown = broker.IsInControlledShutdown,
            LogDirs = [.. broker.LogDirectories],
            // An empty list means that none is cordoned; null would leave that open.
            CordonedLogDirs = [.. broker.CordonedLogDirectories],
        };

    private static RegisterControllerRecord Controller(ControllerImage controller) =>
        new()
        {
            ControllerId = controller.Id.Value,
            IncarnationId = controller.IncarnationId,
            EndPoints = [.. controller.Endpoints.Select(endpoint => endpoint.ToWire())],
            Features = [.. controller.Features.Select(feature => feature.Value.ToWire(feature.Key))],
        };

    internal static PartitionRecord Partition(Uuid topicId, int index, PartitionImage partition) =>
        new()
        {
            PartitionId = index,
            TopicId = topicId,
            Replicas = Ids(partition.Replicas),
            Isr = Ids(partition.InSyncReplicas),
            RemovingReplicas = Ids(partition.RemovingReplicas),
            AddingReplicas = Ids(partition.AddingReplicas),
            Leader = partition.Leader.Value,
            LeaderRecoveryState = partition.LeaderRecoveryState,
            LeaderEpoch = partition.LeaderEpoch.Value,
            PartitionEpoch = partition.PartitionEpoch,
            Directories = [.. partition.Replicas.Select(partition.DirectoryOf)],
            EligibleLeaderReplicas = IdsOrNull(partition.EligibleLeaderReplicas),
            LastKnownElr = IdsOrNull(partition.LastKnownEligibleLeaderReplicas),
            TargetReplicationFactor = partition.TargetReplicationFactor,
            FirstOffset = partition.FirstOffset,
        };

    private static List<int> Ids(IReadOnlyList<NodeId> nodes) => [.. nodes.Select(node => node.Value)];

    private static List<int>? IdsOrNull(IReadOnlyList<NodeId> nodes) => nodes.Count == 0 ? null : Ids(nodes);
}
