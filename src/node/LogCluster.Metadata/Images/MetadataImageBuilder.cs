using System.Collections.Immutable;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>
/// Applies metadata records to an image. It holds back the records of a metadata transaction (KIP-868) until the transaction ends. Not
/// thread-safe.
/// </summary>
public sealed class MetadataImageBuilder
{
    private readonly IPartitionObserver? _observer;
    private readonly SortedDictionary<Uuid, ImmutableSortedDictionary<int, PartitionImage>.Builder> _openTopics = [];
    private readonly List<IMetadataRecord> _transaction = [];
    private bool _inTransaction;
    private MetadataImage _image = MetadataImage.Empty;

    public MetadataImageBuilder() { }

    internal MetadataImageBuilder(IPartitionObserver observer) => _observer = observer;

    /// <summary>Topics created, changed or removed since the last <see cref="Build"/>.</summary>
    public SortedSet<Uuid> ChangedTopics { get; } = [];

    /// <summary>True inside a metadata transaction: the records applied so far are not a valid state of the cluster.</summary>
    public bool IsInTransaction => _inTransaction;

    /// <summary>Returns the image that would result from applying records.</summary>
    internal static MetadataImage Preview(MetadataImage image, IEnumerable<IMetadataRecord> records)
    {
        var builder = new MetadataImageBuilder { _image = image };
        foreach (var record in records)
            builder.Apply(record);
        return builder.Build(image.NextOffset);
    }

    public void Reset()
    {
        _image = MetadataImage.Empty;
        _openTopics.Clear();
        _transaction.Clear();
        _inTransaction = false;
        ChangedTopics.Clear();
        _observer?.OnReset();
    }

    public void Apply(IMetadataRecord record)
    {
        switch (record)
        {
            case BeginTransactionRecord:
                _inTransaction = true;
                break;
            case EndTransactionRecord:
                _inTransaction = false;
                foreach (var held in _transaction)
                    ApplyNow(held);
                _transaction.Clear();
                break;
            case AbortTransactionRecord:
                _inTransaction = false;
                _transaction.Clear();
                break;
            default:
                if (_inTransaction)
                    _transaction.Add(record);
                else
                    ApplyNow(record);
                break;
        }
    }

    /// <summary>Returns the image up to <paramref name="nextOffset"/> and clears <see cref="ChangedTopics"/>.</summary>
    public MetadataImage Build(long nextOffset)
    {
        if (_openTopics.Count > 0)
        {
            var topics = _image.Topics.ToBuilder();
            foreach (var (id, partitions) in _openTopics)
            {
                var name = _image.TopicNamesById[id];
                topics[name] = topics[name] with { Partitions = partitions.ToImmutable() };
            }

            _image = _image with { Topics = topics.ToImmutable() };
            _openTopics.Clear();
        }

        ChangedTopics.Clear();
        return _image = _image with { NextOffset = nextOffset };
    }

    private void ApplyNow(IMetadataRecord record)
    {
        switch (record)
        {
            case TopicRecord topic:
                _image = _image with
                {
                    Topics = _image.Topics.SetItem(
                        topic.Name,
                        new TopicImage(topic.Name, topic.TopicId, ImmutableSortedDictionary<int, PartitionImage>.Empty)
                        {
                            IsPlaceholder = topic.IsPlaceholder,
                            CreatedAtMs = topic.CreatedAtMs,
                        }
                    ),
                    TopicNamesById = _image.TopicNamesById.SetItem(topic.TopicId, topic.Name),
                };
                ChangedTopics.Add(topic.TopicId);
                break;
            case PartitionRecord partition:
                Set(partition.TopicId, partition.PartitionId, PartitionChanges.Create(partition));
                break;
            case PartitionChangeRecord change:
                Set(change.TopicId, change.PartitionId, PartitionChanges.Merge(Partitions(change.TopicId)[change.PartitionId], change));
                break;
            case ClearElrRecord cleared:
                ClearEligible(cleared.TopicName);
                break;
            case RemoveTopicRecord removed:
                RemoveTopic(removed.TopicId);
                break;
            case NoOpRecord { DeletedTopics: [_, ..] deleted }:
                _image = _image with { DeletedTopics = deleted.Aggregate(_image.DeletedTopics, (image, topic) => image.With(topic)) };
                break;
            case ConfigRecord config:
                ApplyConfig(config);
                break;
            case FeatureLevelRecord feature:
                _image = _image with
                {
                    Features =
                        feature.FeatureLevel == 0
                            ? _image.Features.Remove(feature.Name)
                            : _image.Features.SetItem(feature.Name, feature.FeatureLevel),
                    OwnLevel = feature.OwnLevel < 0 ? _image.OwnLevel : feature.OwnLevel,
                };
                break;
            case ProducerIdsRecord producerIds:
                _image = _image with { NextProducerId = producerIds.NextProducerId };
                break;
            case UnregisterControllerRecord gone:
                _image = _image with { Controllers = _image.Controllers.Remove(new NodeId(gone.ControllerId)) };
                break;
            case RegisterControllerRecord controller:
                _image = _image with
                {
                    Controllers = _image.Controllers.SetItem(new NodeId(controller.ControllerId), BrokerChanges.Create(controller)),
                };
                break;
            default:
                _image = _image with
                {
                    Brokers = BrokerChanges.Apply(_image.Brokers, record),
                    Acls = _image.Acls.With(record),
                    Credentials = _image.Credentials.With(record),
                    Quotas = _image.Quotas.With(record),
                };
                break;
        }

        // Kafka applies the stored minimum to every topic, so all nodes must do the same from this record on.
        if (
            record is RegisterBrokerRecord or RegisterControllerRecord
            && _image is { MinInSyncOrigin: MinInSyncOrigin.ReplicationFactor, HasKafkaNode: true }
        )
            _image = _image with { MinInSyncOrigin = MinInSyncOrigin.Controller };
    }

    private ImmutableSortedDictionary<int, PartitionImage>.Builder Partitions(Uuid topicId)
    {
        ChangedTopics.Add(topicId);
        if (_openTopics.TryGetValue(topicId, out var partitions))
            return partitions;
        var topic = _image.FindTopic(topicId);
        Invariant.Check(topic is not null);
        return _openTopics[topicId] = topic.Partitions.ToBuilder();
    }

    private void Set(Uuid topicId, int index, PartitionImage partition)
    {
        var partitions = Partitions(topicId);
        var old = partitions.GetValueOrDefault(index);
        partitions[index] = partition;
        _observer?.OnChanged(topicId, index, old, partition);
    }

    /// <summary>
    /// Clears the eligible leader replicas of one topic, or of all topics when the name is empty (KIP-966). Only partitions that have some
    /// count as changed.
    /// </summary>
    private void ClearEligible(string topicName)
    {
        IEnumerable<TopicImage> topics =
            topicName.Length == 0 ? _image.Topics.Values
            : _image.FindTopic(topicName) is { } named ? [named]
            : [];
        foreach (var topic in topics.ToList())
        {
            foreach (var (index, partition) in CurrentPartitions(topic))
            {
                if (partition.EligibleLeaderReplicas.Length + partition.LastKnownEligibleLeaderReplicas.Length > 0)
                    Set(
                        topic.Id,
                        index,
                        PartitionChanges.Merge(partition, new PartitionChangeRecord { EligibleLeaderReplicas = [], LastKnownElr = [] })
                    );
            }
        }
    }

    private ImmutableSortedDictionary<int, PartitionImage> CurrentPartitions(TopicImage topic) =>
        _openTopics.TryGetValue(topic.Id, out var changed) ? changed.ToImmutable() : topic.Partitions;

    private void RemoveTopic(Uuid topicId)
    {
        var name = _image.TopicNamesById[topicId];
        if (_observer is not null)
        {
            foreach (var (index, partition) in CurrentPartitions(_image.Topics[name]))
                _observer.OnChanged(topicId, index, partition, null);
        }

        _openTopics.Remove(topicId);
        _image = _image with
        {
            Topics = _image.Topics.Remove(name),
            TopicNamesById = _image.TopicNamesById.Remove(topicId),
            Configs = _image.Configs.Remove(ConfigResource.Topic(name)),
            Owners = _image.Owners.Without(ConfigResource.Topic(name)),
        };
        ChangedTopics.Add(topicId);
    }

    private void ApplyConfig(ConfigRecord config)
    {
        var resource = new ConfigResource(config.ResourceType, config.ResourceName);
        var values = _image.ConfigsOf(resource);
        values = config.Value is { } value ? values.SetItem(config.Name, value) : values.Remove(config.Name);
        _image = _image with
        {
            Configs = values.IsEmpty ? _image.Configs.Remove(resource) : _image.Configs.SetItem(resource, values),
            Owners = _image.Owners.With(resource, config, values),
        };
        if (resource.Type == ConfigResource.TopicType && _image.FindTopic(resource.Name) is { } topic)
            ChangedTopics.Add(topic.Id);
        if (resource == ConfigResource.AllBrokers && config.Name == MinInSync.Key)
            _image = _image with { MinInSyncOrigin = (MinInSyncOrigin)config.MinInSyncOrigin };
        if (resource != ConfigResource.AllBrokers || config.Name != StandbyKeys.State)
            return;
        _image = _image with { Standby = StandbyKeys.Decode<StandbyState>(config.Value) };
        // The role may hide, show or fence any topic.
        ChangedTopics.UnionWith(_image.TopicNamesById.Keys);
    }
}

/// <summary>Observes every partition that a record creates, changes or removes.</summary>
internal interface IPartitionObserver
{
    /// <summary>
    /// Called for each changed partition. <paramref name="old"/> is null for a new partition, and <paramref name="now"/> is null for a
    /// deleted one.
    /// </summary>
    void OnChanged(Uuid topicId, int partition, PartitionImage? old, PartitionImage? now);

    /// <summary>Called when the builder is reset. Every partition reported afterwards counts as new.</summary>
    void OnReset();
}
