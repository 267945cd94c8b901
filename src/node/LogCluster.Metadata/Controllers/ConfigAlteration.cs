using System.Collections.Immutable;
using System.Text;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Metadata.Partitions;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Decides IncrementalAlterConfigs and AlterConfigs for the values in the metadata: those of topics, brokers, groups and client metrics. It
/// changes a resource completely or not at all. A broker checks its own configuration before it forwards the request.
/// </summary>
/// <param name="isOfNode">
/// Whether a node sent the request for itself. Only a node may attach a topic or group to an AMQP queue, or detach it.
/// </param>
internal sealed class ConfigAlteration(MetadataImage image, NodeConfig node, OwnerClaims claims, bool isOfNode)
{
    private readonly List<IMetadataRecord> _records = [];
    private readonly SettingsBudget _budget = new();
    private readonly ExchangeGraph _exchanges = new(image);

    public MetadataDecision<IncrementalAlterConfigsResponse> Decide(IncrementalAlterConfigsRequest request)
    {
        var response = new IncrementalAlterConfigsResponse();
        foreach (var requested in request.Resources)
        {
            var resource = new ConfigResource(requested.ResourceType, requested.ResourceName);
            var values = ConfigChanges.Apply(image, node, resource, requested.Configs, out var fault);
            var named = requested.Configs.Where(config =>
                (ConfigOperation)config.ConfigOperation is ConfigOperation.Set or ConfigOperation.Append
            );
            fault ??= Change(resource, values, named.Select(config => (config.Name, config.Value)), isIncremental: true);
            response.Responses.Add(
                new()
                {
                    ResourceType = requested.ResourceType,
                    ResourceName = requested.ResourceName,
                    ErrorCode = fault?.Code ?? ErrorCode.None,
                    ErrorMessage = fault?.Message,
                }
            );
        }

        return new(response, request.ValidateOnly ? [] : _records);
    }

    public MetadataDecision<AlterConfigsResponse> Decide(AlterConfigsRequest request)
    {
        var response = new AlterConfigsResponse();
        foreach (var requested in request.Resources)
        {
            var values = new SortedDictionary<string, string>(StringComparer.Ordinal);
            foreach (var config in requested.Configs)
                values[config.Name] = config.Value!;
            var resource = new ConfigResource(requested.ResourceType, requested.ResourceName);
            KeepAutomaticValues(image.ConfigsOf(resource), values);
            BackupKeys.Keep(image.ConfigsOf(resource), values);
            var fault = requested.Configs.Find(config => config.Value is null) is { } missing
                ? new Fault(ErrorCode.InvalidRequest, $"Null value not supported for : {Excerpt.Of(missing.Name)}")
                : Change(resource, values, named: [], isIncremental: false);
            response.Responses.Add(
                new()
                {
                    ResourceType = requested.ResourceType,
                    ResourceName = requested.ResourceName,
                    ErrorCode = fault?.Code ?? ErrorCode.None,
                    ErrorMessage = fault?.Message,
                }
            );
        }

        return new(response, request.ValidateOnly ? [] : _records);
    }

    /// <summary>Validates a resource's new values and adds their records. Returns the error, or null on success.</summary>
    /// <param name="named">The values that the caller has set or appended one by one.</param>
    private Fault? Change(
        ConfigResource resource,
        SortedDictionary<string, string> values,
        IEnumerable<(string Key, string? Value)> named,
        bool isIncremental
    )
    {
        if (FaultOf(resource, values) is { } fault)
            return fault;
        var protection = new ProtectedSettings(image, resource, values) { IsOfNode = isOfNode };
        if (protection.CheckChange(node, namesRemovals: isIncremental) is { } forbidden)
            return forbidden;
        // An appended list may be too long for a record.
        if (values.FirstOrDefault(pair => Encoding.UTF8.GetByteCount(pair.Value) > WireLimits.StringBytesMax).Key is { } tooLong)
            return new Fault(
                ErrorCode.InvalidConfig,
                $"The value of {Excerpt.Of(tooLong)} would be longer than {WireLimits.StringBytesMax} bytes."
            );
        var old = image.ConfigsOf(resource);
        // The caller becomes the owner of the dead-lettering. Otherwise it could read records with the previous owner's permissions.
        if (
            resource.Type == ConfigResource.GroupType
            && RoutePermissions.StartsCopyingExpired(new(node, old), new(node, values.ToImmutableSortedDictionary(StringComparer.Ordinal)))
        )
            named = named.Append((RoutePermissions.DeadLetterKey, values.GetValueOrDefault(RoutePermissions.DeadLetterKey)));
        List<ConfigRecord> changes =
        [
            .. values
                .Where(pair => old.GetValueOrDefault(pair.Key) != pair.Value)
                .Select(pair => claims.Change(resource, pair.Key, old.GetValueOrDefault(pair.Key), pair.Value)),
            .. old.Keys.Where(key => !values.ContainsKey(key)).Select(key => resource.ToRecord(key, null)),
            .. named
                .Where(setting => old.GetValueOrDefault(setting.Key) == values.GetValueOrDefault(setting.Key))
                .Select(setting =>
                    StoredMinInSync.IsClaimedBy(image, resource, setting.Key)
                        ? resource.ToRecord(setting.Key, old[setting.Key])
                        : claims.TakeOver(image, resource, setting.Key, setting.Value)
                )
                .OfType<ConfigRecord>(),
        ];
        if (_budget.Add(changes) is { } tooMuch)
            return tooMuch;
        foreach (var change in changes)
        {
            _records.Add(change);
            if (EligibleLeaders.RecordAfterChange(image, resource, change.Name) is { } follows)
                _records.Add(follows);
        }

        return null;
    }

    private Fault? FaultOf(ConfigResource resource, SortedDictionary<string, string> values)
    {
        switch (resource.Type)
        {
            case ConfigResource.TopicType:
                return FaultOfTopic(resource.Name, values);
            case ConfigResource.BrokerType:
                return FaultOfBroker(resource.Name, values);
            case ConfigResource.ClientMetricsType:
                return ClientMetricsConfigs.Validate(resource.Name, values) is { } metrics
                    ? new Fault(metrics.Code, metrics.Message)
                    : null;
            case ConfigResource.GroupType when resource.Name.Length == 0:
                return new Fault(ErrorCode.InvalidRequest, "Default group resources are not allowed.");
            case ConfigResource.GroupType:
                return GroupConfigs.Validate(node, values) is { } group ? new Fault(ErrorCode.InvalidConfig, group) : null;
            default:
                return new Fault(ErrorCode.InvalidRequest, $"Unknown resource type {resource.Type}");
        }
    }

    /// <summary>
    /// Preserves the store id, the copy id and the detected partitioner, although AlterConfigs removes all keys that it does not name.
    /// Without the copy id, a restored cluster would delete the remote segments of its source.
    /// </summary>
    private static void KeepAutomaticValues(ImmutableSortedDictionary<string, string> old, SortedDictionary<string, string> values)
    {
        if (old.TryGetValue(MetadataImageRecords.CopyIdKey, out var id))
            values.TryAdd(MetadataImageRecords.CopyIdKey, id);
        if (old.TryGetValue(StoreIdSetting.Key, out var storeId))
            values.TryAdd(StoreIdSetting.Key, storeId);
        if (old.TryGetValue(TopicPartitioners.DetectedKey, out var partitioner))
            values.TryAdd(TopicPartitioners.DetectedKey, partitioner);
    }

    /// <summary>Rejects a second object store id, so that the first broker wins when several register their stores concurrently.</summary>
    private Fault? FaultOfStoreId(string? id)
    {
        var old = image.ConfigsOf(ConfigResource.AllBrokers).GetValueOrDefault(StoreIdSetting.Key);
        return StoreIdSetting.IsId(old) && StoreIdSetting.IsId(id) && id != old
            ? new(ErrorCode.InvalidConfig, $"{StoreIdSetting.Key} is already set. To replace it, run logctl cluster adopt-store.")
            : null;
    }

    private Fault? FaultOfTopic(string topic, SortedDictionary<string, string> values)
    {
        if (topic.Length == 0)
            return new Fault(ErrorCode.InvalidRequest, "Default topic resources are not allowed.");
        if (TopicNames.FaultOf(topic) is { } badName)
            return new Fault(ErrorCode.InvalidTopicException, badName);
        if (TopicConfigs.Validate(node, values.Select(pair => KeyValuePair.Create(pair.Key, (string?)pair.Value))) is { } badValue)
            return new Fault(ErrorCode.InvalidConfig, badValue);
        if (TopicConfigs.FaultOfChange(image.ConfigsOf(ConfigResource.Topic(topic)), values) is { } loss)
            return new Fault(ErrorCode.InvalidConfig, loss);
        return image.FindTopic(topic) is null
            ? new Fault(ErrorCode.UnknownTopicOrPartition, $"The topic '{topic}' does not exist.")
            : _exchanges.Add(topic, values);
    }

    /// <summary>
    /// Returns an error if dynamic broker values conflict with other settings. The controller cannot see the brokers' static configuration,
    /// so it substitutes its own.
    /// </summary>
    private string? Contradiction(string broker, SortedDictionary<string, string> values)
    {
        var changed = TopicConfigs.NoOverrides.AddRange(values);
        var after =
            broker.Length == 0
                ? node.WithDynamic(TopicConfigs.NoOverrides, changed)
                : node.WithDynamic(changed, image.ConfigsOf(ConfigResource.AllBrokers));
        return ConfigRelations.FaultOf(after) is { } fault && fault != ConfigRelations.FaultOf(node) ? fault : null;
    }

    private Fault? FaultOfBroker(string broker, SortedDictionary<string, string> values)
    {
        if (DynamicBrokerConfigs.Validate(values, forAll: broker.Length == 0) is { } badValue)
            return new Fault(ErrorCode.InvalidRequest, badValue);
        if (Contradiction(broker, values) is { } contradiction)
            return new Fault(ErrorCode.InvalidRequest, contradiction);
        if (EligibleLeaders.FaultOf(image, ConfigResource.Broker(broker), values) is { } forbidden)
            return new Fault(ErrorCode.InvalidConfig, forbidden);
        if (broker.Length == 0)
            return FaultOfStoreId(values.GetValueOrDefault(StoreIdSetting.Key));
        if (!int.TryParse(broker, System.Globalization.CultureInfo.InvariantCulture, out var id))
            return new Fault(ErrorCode.InvalidRequest, "Unable to parse broker name as a base 10 number.");
        return image.Brokers.ContainsKey(new NodeId(id))
            ? null
            : new Fault(ErrorCode.BrokerIdNotRegistered, $"No broker with id {id} found.");
    }
}

/// <summary>
/// Limits the settings that one request writes. They become one batch of the metadata log, and Kafka's replicas fetch batches of up to 8
/// MB.
/// </summary>
internal sealed class SettingsBudget
{
    private const int BytesMax = 4 << 20;

    private long _bytes;
    private int _count;

    /// <summary>Charges settings to the request's size limit. Returns an error if the limit is exceeded; otherwise null.</summary>
    public Fault? Add(IReadOnlyCollection<ConfigRecord> settings)
    {
        var bytes =
            _bytes
            + settings.Sum(setting =>
                (long)setting.Name.Length
                + Encoding.UTF8.GetByteCount(setting.Value ?? "")
                + setting.Owners.Sum(claim => Encoding.UTF8.GetByteCount(claim.Owner) + claim.Topics.Sum(topic => topic.Length + 1))
            );
        if (bytes > BytesMax)
            return new(ErrorCode.PolicyViolation, $"The settings of one request may have {BytesMax} bytes at most.");
        if (_count + settings.Count > PartitionSweep.RecordsMax)
            return new(ErrorCode.PolicyViolation, $"One request may change {PartitionSweep.RecordsMax} settings at most.");
        (_bytes, _count) = (bytes, _count + settings.Count);
        return null;
    }
}
