using LogCluster.Backup.Restoring;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Standby.Following;

/// <summary>A sync point with its topics indexed by name, and its metadata decoded on first use.</summary>
internal sealed class IndexedPoint(SyncPoint sync)
{
    private static readonly RestoreRequest Everything = new() { Scope = RestoreScope.All };

    private readonly Dictionary<string, SavedTopic> _topics = sync.Point.Topics.ToDictionary(topic => topic.Name, StringComparer.Ordinal);
    private List<(string Name, string Value)>? _defaults;

    public SyncPoint Sync => sync;

    public long TimeMs => sync.Point.TimeMs;

    public List<SavedTopic> Topics => sync.Point.Topics;

    public Selection Selection => field ??= new(Everything, sync.Point);

    /// <summary>The ids of the selected and the internal topics.</summary>
    public IEnumerable<Uuid> TopicIds => Topics.Select(topic => topic.Id).Concat(sync.InternalTopicIds);

    /// <summary>The settings that pause the retention of restored topics, by topic. The selection omits them.</summary>
    private ILookup<string, ConfigRecord> Pauses =>
        field ??= sync
            .Point.Metadata.Select(MetadataRecordCodec.Read)
            .OfType<ConfigRecord>()
            .Where(setting => setting.Name == MetadataImage.RestoreSourceKey)
            .ToLookup(setting => setting.ResourceName, StringComparer.Ordinal);

    public SavedTopic? Find(string topic) => _topics.GetValueOrDefault(topic);

    /// <summary>
    /// Returns whether the source has lost metadata since an earlier point, as after a return to a disk snapshot. Its metadata log is then
    /// shorter, or a restarted broker has registered at an offset where the earlier point saw something else.
    /// </summary>
    public bool HasLostMetadataSince(IndexedPoint? stored) =>
        stored?.Sync is { } earlier
        && (
            sync.MetadataOffset < earlier.MetadataOffset
            || sync.Registrations.Exists(one =>
                one.Offset < earlier.MetadataOffset && !earlier.Registrations.Exists(known => known.IncarnationId == one.IncarnationId)
            )
        );

    /// <summary>Returns whether the source still has any topic of an earlier point. A reinstalled cluster has none.</summary>
    public bool SharesTopicsWith(IndexedPoint earlier) => TopicIds.Intersect(earlier.TopicIds).Any();

    public bool IsOfQueue(string topic) => Selection.IsOfQueue(ConfigResource.Topic(topic));

    /// <inheritdoc cref="TopicCopy.LocalQueueIdOf"/>
    public Uuid LocalIdOf(Uuid queueId) => TopicCopy.LocalQueueIdOf(queueId, sync.Generation);

    /// <inheritdoc cref="ClusterPlanner.FindTopicDefaults"/>
    public List<(string Name, string Value)> DefaultsFor(NodeConfig config) =>
        _defaults ??= ClusterPlanner.FindTopicDefaults(Selection, new(config, TopicConfigs.NoOverrides));

    /// <summary>Returns the settings of a topic's copy: those that a restore would use, and those that are local to this cluster.</summary>
    public List<ConfigRecord> SettingsOf(SavedTopic topic, MetadataImage image, NodeConfig config)
    {
        var resource = ConfigResource.Topic(topic.Name);
        var saved = Selection.Settings[resource].Concat(Pauses[topic.Name]).ToList();
        // Turning tiered storage off would delete remote records, which the source may still have on its disks.
        var keepsTiering =
            !BucketSettings.IsServed(config)
            || (
                TopicConfigs.IsTiered(image.ConfigsOf(resource)) && !TopicConfigs.TurnsTieringOn(saved.Select(one => (one.Name, one.Value)))
            );
        // What the source's topic has inherited is still a default, so a failback does not turn this cluster's defaults into settings.
        var byInheritance = saved.ToLookup(one => topic.InheritedSettings.Contains(TextOf(one)));
        List<ConfigRecord> inherited =
        [
            .. byInheritance[true].Where(one => InheritedDefaults.Overrides(one.Name, one.Value!, new(config, TopicConfigs.NoOverrides))),
            .. from one in DefaultsFor(config)
            where !saved.Exists(own => own.Name == one.Name)
            select resource.ToRecord(one.Name, one.Value),
        ];
        var copy = TopicCopy.Following(
            sync.Generation,
            topic.Id,
            topic.Timeline + 1,
            inherited.Select(TextOf).Order(StringComparer.Ordinal)
        );
        IEnumerable<ConfigRecord> all =
        [
            resource.ToRecord(StandbyKeys.Copy, $"{copy}"),
            .. RestoredRecords.SettingsOf(resource, image).Where(IsLocal),
            .. byInheritance[false].Concat(inherited).Where(one => !IsLocal(one)).Select(Translate),
        ];
        return [.. all.DistinctBy(setting => setting.Name, StringComparer.Ordinal)];

        static string TextOf(ConfigRecord setting) => $"{setting.Name}={setting.Value}";

        bool IsLocal(ConfigRecord setting) =>
            ReplicaThrottle.IsKey(setting.Name) || (keepsTiering && InheritedDefaults.IsOfTiering(setting.Name));

        ConfigRecord Translate(ConfigRecord setting) =>
            setting.Name == AmqpTopics.QueueIdKey && Uuid.TryParse(setting.Value, out var id)
                ? resource.ToRecord(setting.Name, $"{LocalIdOf(id)}")
                : setting;
    }
}
