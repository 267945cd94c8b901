using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Admin.Health;

/// <summary>Finds the obstacles to a rolling migration from Apache Kafka to LogCluster, or to its rollback.</summary>
public static class MigrationCheck
{
    private const sbyte DefaultSource = 5;
    private const string AmqpTopology = "__amqp_topology";
    private const string ShareStates = "__share_group_state";
    private const string PlugInKey = "remote.log.storage.manager.class.name";

    private static readonly string[] OwnGroupKeys =
    [
        GroupSample.ExpectedDelayKey,
        GroupSample.HeldKey,
        "share.max.records.per.second",
        "share.ordering",
        "share.record.ttl.header.enable",
        "share.record.ttl.ms",
        "share.retry.backoff.max.ms",
        "share.retry.backoff.ms",
    ];

    public static async Task<List<HealthCheck>> RunAsync(AdminClient admin)
    {
        var metadata = await admin.Cluster.DescribeAsync(null);
        List<HealthCheck> checks =
        [
            await HealthReport.CheckAsync("features", () => FeaturesAsync(admin)),
            await HealthReport.CheckAsync("plug-ins", () => PluginsAsync(admin, metadata)),
            await HealthReport.CheckAsync("replicas", () => PartitionChecks.ReplicasAsync(admin)),
            await HealthReport.CheckAsync("roll", () => RollAsync(admin, metadata)),
            await HealthReport.CheckAsync("way back", () => WayBackAsync(admin, metadata)),
            await HealthReport.CheckAsync("metadata", () => ExtensionsAsync(admin, metadata)),
        ];
        if (metadata.Topics.ContainsKey(AmqpTopology))
            checks.Add(new("AMQP", new Finding.AmqpEnds(), []));
        if (metadata.Topics.Keys.Any(topic => TopicKinds.SuggestedBy(topic).IsOfRocketMq()))
            checks.Add(new("RocketMQ", new Finding.RocketMqEnds(), []));
        return checks;
    }

    private static async Task<(Finding?, List<Finding>)> FeaturesAsync(AdminClient admin)
    {
        var levels = (await (await admin.Cluster.AnyAsync()).DescribeFeaturesAsync()).FinalizedFeatures;
        if (!levels.Exists(level => level.Name == "metadata.version"))
            return (null, [new Finding.NoKRaft()]);
        var unsupported = levels.Where(level =>
            level.MaxVersionLevel > 0 && !SupportedFeatures.Contains(level.Name, level.MaxVersionLevel)
        );
        return (
            new Finding.NoObstacle(),
            [.. unsupported.Select(level => new Finding.FeatureUnsupported(level.Name, level.MaxVersionLevel))]
        );
    }

    private static async Task<(Finding?, List<Finding>)> PluginsAsync(AdminClient admin, ClusterMetadata metadata)
    {
        var found = new List<Finding>();
        foreach (var broker in metadata.Brokers.Values)
        {
            var configs = await ConfigClient.ReadAllAsync(await admin.Cluster.ConnectAsync(broker.Id), ResourceName.Broker(broker.Id));
            found.AddRange(
                configs
                    .Where(config => config.ConfigSource != DefaultSource && NeedsJava(config.Name, config.Value ?? ""))
                    .Select(config => new Finding.NeedsJava(config.Name, config.Value!))
            );
            found.AddRange(configs.Select(config => ObstacleOfTiering(config.Name)).OfType<Finding>());
        }

        return (new Finding.NoObstacle(), [.. found.Distinct()]);
    }

    /// <summary>
    /// Returns the migration obstacle that a tiered storage setting implies, or null. Only its name is checked, because Kafka hides plugin
    /// values.
    /// </summary>
    private static Finding.Tiered? ObstacleOfTiering(string key) =>
        key.Split('.') switch
        {
            ["rsm", "config", "encryption", "keyPairId"] => new("has encrypted chunks"),
            ["rsm", "config", "storage", "gcs", ..] => new("is in Google Cloud Storage"),
            ["rsm", "config", "storage", "azure", ..] => new("is in Azure Blob Storage"),
            ["rsm", "config", "iceberg", ..] => new("has Iceberg tables"),
            _ => null,
        };

    private static bool NeedsJava(string key, string value) =>
        key.Split('.') switch
        {
            ["rsm", "config", ..] => false,
            ["remote", "log", "storage", "manager", "class", "name"] => value
                is not ("" or "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
            [.., "class"] or [.., "class", "name"] or [.., "reporters" or "assignors"] => value
                .Split(',', StringSplitOptions.TrimEntries)
                .Any(name =>
                    name.Contains('.', StringComparison.Ordinal) && !name.StartsWith("org.apache.kafka.", StringComparison.Ordinal)
                ),
            [.., "enabled", "mechanisms"] => value.Contains("GSSAPI", StringComparison.Ordinal),
            _ => false,
        };

    /// <summary>
    /// Reports the interruptions that a rolling migration would cause. They do not block it, but the operator must plan for them.
    /// </summary>
    private static async Task<(Finding?, List<Finding>)> RollAsync(AdminClient admin, ClusterMetadata metadata)
    {
        var minima = await admin.Configs.MinInSyncAsync(metadata.Topics.Keys);
        var paused = metadata.Topics.Values.Where(topic =>
            topic.Partitions.Any(partition => partition.Replicas.Count <= minima.GetValueOrDefault(topic.Name, 1))
        );
        var quorum = await admin.Cluster.Quorum.DescribeAsync();
        return (new Finding.RollPauses([.. paused.Select(topic => topic.Name)], quorum.Partition.CurrentVoters.Count), []);
    }

    /// <summary>
    /// Returns whether a broker lacks a required tiered storage plugin. Kafka ignores LogCluster's bucket address, and would serve only
    /// local segments.
    /// </summary>
    private static async Task<bool> LacksPlugInAsync(AdminClient admin, ClusterMetadata metadata)
    {
        var switches = await admin.Configs.ReadTopicsAsync(metadata.Topics.Keys, "remote.storage.enable");
        if (!switches.Any(config => bool.TryParse(config.Value, out var isOn) && isOn))
            return false;
        foreach (var id in metadata.Brokers.Values.Select(broker => broker.Id))
        {
            var configs = await ConfigClient.ReadAllAsync(await admin.Cluster.ConnectAsync(id), ResourceName.Broker(id), [PlugInKey]);
            if (!configs.Any(config => config.Value is { Length: > 0 }))
                return true;
        }

        return false;
    }

    /// <summary>Lists the metadata that a returning Kafka node would drop. A cluster of Kafka brokers has none.</summary>
    private static async Task<(Finding?, List<Finding>)> ExtensionsAsync(AdminClient admin, ClusterMetadata metadata)
    {
        foreach (var id in metadata.Brokers.Values.Select(broker => broker.Id))
        {
            var broker = await admin.Cluster.ConnectAsync(id);
            if (NodeSoftware.Of(broker.Versions) is { IsKafka: true })
                continue;
            var result = await broker.Rpc.CallAsync(RpcCalls.DescribeMetadataExtensions, new());
            if (!result.IsSuccess)
                throw new AdminException($"Broker {id} cannot list what Kafka would drop: {result.Error.Message}.") { Error = result.Code };
            return (result.Response.Level > 0 ? new Finding.LevelDropped() : new Finding.NoObstacle(), [.. LossesOf(result.Response)]);
        }

        return (new Finding.NoObstacle(), []);
    }

    private static IEnumerable<Finding> LossesOf(MetadataExtensions found)
    {
        if (found.CatalogEntryCount + found.PasswordHashCount > 0)
            yield return new Finding.CatalogDropped(found.CatalogEntryCount, found.PasswordHashCount);
        if (found.OwnedResourceCount > 0)
            yield return new Finding.OwnersDropped(found.OwnedResourceCount);
        if (found.AccessKeyCount > 0)
            yield return new Finding.AccessKeysDropped(found.AccessKeyCount);
        if (found.HasBackup)
            yield return new Finding.BackupEnds();
        if (found.HasStandbyRole)
            yield return new Finding.StandbyEnds();
    }

    private static async Task<(Finding?, List<Finding>)> WayBackAsync(AdminClient admin, ClusterMetadata metadata)
    {
        var settings = await admin.Configs.ReadTopicOverridesAsync(
            metadata.Topics.Keys,
            [.. TopicKinds.MarkerKeys, "flush.policy", "schema.validation.key", "schema.validation.value"]
        );
        // One line speaks for all topics of AMQP, and for the states of queues, whose flush policy its first durable queue sets.
        var ofAmqp = ClassifiedTopic.From(settings).Where(topic => topic.Kind.IsOfQueue()).Select(topic => topic.Name).ToList();
        if (metadata.Topics.ContainsKey(AmqpTopology))
            ofAmqp.AddRange([AmqpTopology, ShareStates]);
        var journaled = settings
            .Where(config => config.Key == "flush.policy")
            .ExceptBy(ofAmqp, config => config.Topic, StringComparer.Ordinal);
        var demands = settings.Where(config =>
            config.Key.StartsWith("schema.", StringComparison.Ordinal) && config.Value is "id" or "full"
        );
        List<Finding> found =
        [
            .. journaled.Concat(demands).Select(config => new Finding.OwnSetting(ResourceName.Topic(config.Topic), config.Key)),
        ];
        foreach (var group in (await admin.Groups.ListAsync()).Select(group => ResourceName.Group(group.Group)))
        {
            var configs = await ConfigClient.ReadAllAsync(await admin.Cluster.AnyAsync(), group, OwnGroupKeys);
            found.AddRange(
                configs.Where(config => config.ConfigSource != DefaultSource).Select(config => new Finding.OwnSetting(group, config.Name))
            );
        }

        if (await LacksPlugInAsync(admin, metadata))
            found.Add(new Finding.PlugInMissing());
        var unreadable = (await admin.Directories.ListTieredAsync()).Where(log => log.Tier!.HasCustomKeys);
        if (unreadable.Select(log => log.Partition.Topic).Distinct(StringComparer.Ordinal).ToList() is [_, ..] topics)
            found.Add(new Finding.CustomObjectKeys(topics));
        var client = new ExchangeClient(admin);
        var exchanges = await client.FindAsync();
        foreach (var exchange in exchanges)
        {
            if (
                (await client.ReportAsync(exchange)).Values.Sum(report =>
                    report.Delayed + report.Prepared + report.Undelivered + report.SourceLeft
                )
                is > 0
                    and var count
            )
                found.Add(new Finding.ExchangeNotDrained(exchange.Topic.Name, count));
        }

        return (
            exchanges.Count == 0
                ? new Finding.NoObstacle()
                : new Finding.ExchangesDrained(exchanges.ConvertAll(exchange => exchange.Topic.Name)),
            found
        );
    }
}
