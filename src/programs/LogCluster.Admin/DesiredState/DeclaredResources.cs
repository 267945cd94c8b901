using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;

namespace LogCluster.Admin.DesiredState;

/// <summary>
/// Separates the topics and settings that users declare from those that the cluster maintains. The latter are never exported or removed.
/// </summary>
internal static class DeclaredResources
{
    /// <summary>The settings that record a running operation or a node's decision, rather than a user's intent.</summary>
    private static readonly HashSet<string> OperationalKeys =
    [
        with(StringComparer.Ordinal),
        "consumption.held",
        "follower.replication.throttled.replicas",
        "key.partitioner.detected",
        "leader.replication.throttled.replicas",
        "restore.incomplete",
        "restore.origin",
        "restore.source",
        "rocketmq.grpc.group",
        "standby.copy",
        "standby.deferred",
        ExchangeSource.Key,
        .. TopicKinds.MarkerKeys.Where(key => key != ExchangeClient.TypeKey),
    ];

    public static bool IsDeclared(TopicInfo topic, IReadOnlyDictionary<string, string> settings) =>
        topic is { IsInternal: false, Name: not (RegistryCall.Topic or ['_', '_', ..]) }
        && TopicKinds.Of(topic.Name, settings) is TopicKind.Ordinary or TopicKind.Exchange;

    public static SortedDictionary<string, string> SettingsOf(IReadOnlyDictionary<string, string> settings) =>
        new(settings.Where(setting => !OperationalKeys.Contains(setting.Key)).ToDictionary(StringComparer.Ordinal), StringComparer.Ordinal);

    /// <summary>Reads the selected topics that users have declared, with their settings.</summary>
    public static async Task<List<(TopicInfo Topic, SortedDictionary<string, string> Config)>> ReadTopicsAsync(
        AdminClient admin,
        Func<string, bool> isSelected
    )
    {
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics.Values.Where(one => !one.IsInternal && isSelected(one.Name)).ToList();
        var settings = await admin.Configs.ReadOverridesAsync(topics.Select(topic => ResourceName.Topic(topic.Name)));
        return
        [
            .. from topic in topics
            where settings.TryGetValue(topic.Name, out var own) && IsDeclared(topic, own)
            select (topic, SettingsOf(settings[topic.Name])),
        ];
    }

    /// <summary>Reads the selected groups that have declared settings. It omits the groups of AMQP queues.</summary>
    public static async Task<List<WantedGroup>> ReadGroupsAsync(AdminClient admin, Func<string, bool> isSelected)
    {
        var names = (await admin.Configs.ListConfiguredGroupsAsync()).Where(isSelected);
        return
        [
            .. from own in await admin.Configs.ReadOverridesAsync(names.Select(ResourceName.Group))
            let config = SettingsOf(own.Value)
            where config.Count > 0 && AmqpTopics.QueueIdIn(own.Value) is null
            select new WantedGroup(own.Key, config),
        ];
    }
}
