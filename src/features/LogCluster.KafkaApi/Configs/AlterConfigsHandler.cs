using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Logging;
using LogCluster.Node.Settings;
using LogCluster.Protocol;
using LogCluster.Rules;

namespace LogCluster.KafkaApi.Configs;

/// <summary>
/// Handles AlterConfigs 0-2 (KIP-133): replaces a resource's whole configuration, removing omitted keys. Broker loggers are unsupported.
/// </summary>
public sealed class AlterConfigsHandler(
    ControllerClient controller,
    MetadataCache metadata,
    NodeConfig config,
    IQueueDeclarations queues,
    NodeId self,
    bool isController
)
    : ConfigHandler<
        AlterConfigsRequest,
        AlterConfigsResponse,
        AlterConfigsRequest.AlterConfigsResource,
        AlterConfigsResponse.AlterConfigsResourceResponse
    >(controller, metadata, config, queues, self, isController, knowsLoggers: false)
{
    protected override List<AlterConfigsRequest.AlterConfigsResource> ResourcesOf(AlterConfigsRequest request) => request.Resources;

    protected override List<AlterConfigsResponse.AlterConfigsResourceResponse> ResultsOf(AlterConfigsResponse response) =>
        response.Responses;

    protected override RequestedChange Describe(AlterConfigsRequest.AlterConfigsResource resource) =>
        new(
            new ConfigResource(resource.ResourceType, resource.ResourceName),
            resource.Configs.ConvertAll(config => config.Name),
            [.. resource.Configs.Where(config => config.Value is null).Select(config => config.Name)],
            resource.Configs.Find(config => config.Name == CordonedDirectories.Key)?.Value,
            resource.Configs.Select(config => (config.Name, config.Value))
        );

    protected override IEnumerable<ConfigResource> ChangedBy(AlterConfigsRequest request, AlterConfigsResponse response) =>
        from result in response.Responses
        where result.ErrorCode == ErrorCode.None && !request.ValidateOnly
        select new ConfigResource(result.ResourceType, result.ResourceName);

    protected override Task<AlterConfigsResponse> SendAsync(ControllerClient controller, AlterConfigsRequest request, ClientCall call) =>
        controller.AlterConfigsAsync(request, call);

    protected override AlterConfigsResponse.AlterConfigsResourceResponse Answer(ConfigResource resource, Fault fault) =>
        new()
        {
            ResourceType = resource.Type,
            ResourceName = resource.Name,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };
}

/// <summary>
/// Handles IncrementalAlterConfigs 0-1 (KIP-339): applies SET, DELETE, APPEND and SUBTRACT operations to individual configuration keys.
/// </summary>
public sealed class IncrementalAlterConfigsHandler(
    ControllerClient controller,
    MetadataCache metadata,
    NodeConfig config,
    NodeLogging logging,
    IQueueDeclarations queues,
    NodeId self,
    bool isController
)
    : ConfigHandler<
        IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsResponse,
        IncrementalAlterConfigsRequest.AlterConfigsResource,
        IncrementalAlterConfigsResponse.AlterConfigsResourceResponse
    >(controller, metadata, config, queues, self, isController, knowsLoggers: true)
{
    protected override List<IncrementalAlterConfigsRequest.AlterConfigsResource> ResourcesOf(IncrementalAlterConfigsRequest request) =>
        request.Resources;

    protected override List<IncrementalAlterConfigsResponse.AlterConfigsResourceResponse> ResultsOf(
        IncrementalAlterConfigsResponse response
    ) => response.Responses;

    protected override RequestedChange Describe(IncrementalAlterConfigsRequest.AlterConfigsResource resource) =>
        new(
            new ConfigResource(resource.ResourceType, resource.ResourceName),
            resource.Configs.ConvertAll(config => config.Name),
            [
                .. resource
                    .Configs.Where(config => config.Value is null && config.ConfigOperation != (sbyte)ConfigOperation.Delete)
                    .Select(config => config.Name),
            ],
            resource
                .Configs.Find(config =>
                    config.Name == CordonedDirectories.Key
                    && config.ConfigOperation is (sbyte)ConfigOperation.Set or (sbyte)ConfigOperation.Append
                )
                ?.Value,
            from config in resource.Configs
            where config.ConfigOperation != (sbyte)ConfigOperation.Delete
            select (config.Name, config.ConfigOperation == (sbyte)ConfigOperation.Set ? config.Value : null)
        )
        {
            Added =
                from config in resource.Configs
                where config.ConfigOperation is (sbyte)ConfigOperation.Set or (sbyte)ConfigOperation.Append
                select (config.Name, config.Value),
        };

    protected override Fault? ChangeLoggers(
        IncrementalAlterConfigsRequest request,
        IncrementalAlterConfigsRequest.AlterConfigsResource resource
    ) => BrokerLoggers.Change(logging, resource.Configs, request.ValidateOnly);

    protected override IEnumerable<ConfigResource> ChangedBy(
        IncrementalAlterConfigsRequest request,
        IncrementalAlterConfigsResponse response
    ) =>
        from result in response.Responses
        where result.ErrorCode == ErrorCode.None && !request.ValidateOnly
        select new ConfigResource(result.ResourceType, result.ResourceName);

    protected override Task<IncrementalAlterConfigsResponse> SendAsync(
        ControllerClient controller,
        IncrementalAlterConfigsRequest request,
        ClientCall call
    ) => controller.AlterConfigsAsync(request, call);

    protected override IncrementalAlterConfigsResponse.AlterConfigsResourceResponse Answer(ConfigResource resource, Fault fault) =>
        new()
        {
            ResourceType = resource.Type,
            ResourceName = resource.Name,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };
}

/// <summary>The configuration changes that a request makes to one resource.</summary>
/// <param name="Cordoned">
/// The directories set in or appended to <c>cordoned.log.dirs</c>. Only the affected broker can validate them.
/// </param>
/// <param name="Written">The keys that are not removed. The value is null if a list is only added to or subtracted from.</param>
public readonly record struct RequestedChange(
    ConfigResource Resource,
    List<string> Keys,
    List<string> KeysWithoutValue,
    string? Cordoned,
    IEnumerable<(string Key, string? Value)> Written
)
{
    /// <summary>The values that are set, or appended to a list.</summary>
    public IEnumerable<(string Key, string? Value)> Added { get; init; } = Written;
}

/// <summary>
/// Changes the configuration of topics, brokers, groups and client metrics. This node changes its own loggers, and rejects duplicate
/// entries and changes for another broker. The controller decides the rest. A change is in effect when the response is sent.
/// </summary>
/// <typeparam name="TResource">A resource in the request.</typeparam>
/// <typeparam name="TResult">The result of a resource in the response.</typeparam>
public abstract class ConfigHandler<TRequest, TResponse, TResource, TResult>(
    ControllerClient controller,
    MetadataCache metadata,
    NodeConfig config,
    IQueueDeclarations queues,
    NodeId self,
    bool isController,
    bool knowsLoggers
) : ApiHandler<TRequest, TResponse>
    where TRequest : class, IRequest<TRequest, TResponse>
    where TResponse : class, IMessage<TResponse>, new()
{
    private static readonly Fault RepeatedResource = new(ErrorCode.InvalidRequest, "Each resource must appear at most once.");

    protected abstract List<TResource> ResourcesOf(TRequest request);

    protected abstract List<TResult> ResultsOf(TResponse response);

    protected abstract RequestedChange Describe(TResource resource);

    protected abstract Task<TResponse> SendAsync(ControllerClient controller, TRequest request, ClientCall call);

    protected abstract TResult Answer(ConfigResource resource, Fault fault);

    protected abstract IEnumerable<ConfigResource> ChangedBy(TRequest request, TResponse response);

    /// <summary>Changes this node's loggers, without affecting other nodes. Returns null on success.</summary>
    protected virtual Fault? ChangeLoggers(TRequest request, TResource resource) => UnknownType(ConfigResource.BrokerLoggerType);

    protected override Admission Authorize(TRequest request, RequestContext context) =>
        Split(
            ResourcesOf(request),
            resource =>
                SetsOnlyStoreId(Describe(resource)) && context.Access.IsNode ? null : CheckAccess(Describe(resource), context.Access),
            (response, resource, fault) => ResultsOf(response).Add(Answer(Describe(resource).Resource, fault))
        );

    /// <summary>
    /// Returns whether a change sets only the object store id. Brokers record that id themselves, possibly with only CLUSTER_ACTION.
    /// </summary>
    private bool SetsOnlyStoreId(RequestedChange change) =>
        this is not AlterConfigsHandler && change.Resource == ConfigResource.AllBrokers && change.Keys is [StoreIdSetting.Key];

    private static Fault? CheckAccess(RequestedChange change, Access access) =>
        access.Check(AclOperation.AlterConfigs, change.Resource.Protected)
        ?? access.CheckAddedWork(change.Resource, [.. change.Added])
        // The place of the backup gets all records of the cluster.
        ?? (change.Keys.Exists(BackupKeys.IsOfBackup) ? access.Check(AclOperation.Alter, Resource.Cluster) : null);

    protected override async ValueTask<TResponse?> HandleAsync(TRequest request, RequestContext context)
    {
        var (before, asked) = (metadata.Current, ResourcesOf(request).ConvertAll(Describe));
        var response = await AlterAsync(request, context);
        var changed = ChangedBy(request, response).ToHashSet();
        foreach (var change in asked.Where(change => changed.Contains(change.Resource)))
            context.Audit(ConfigAudit.Describe(change, removesOtherKeys: this is AlterConfigsHandler, before, metadata.Current));
        return response;
    }

    private async Task<TResponse> AlterAsync(TRequest request, RequestContext context)
    {
        var response = new TResponse();
        var results = ResultsOf(response);
        var repeated = ResourcesOf(request)
            .GroupBy(resource => Describe(resource).Resource)
            .Where(group => group.Skip(1).Any())
            .Select(group => group.Key)
            .ToHashSet();
        ResourcesOf(request)
            .RemoveAll(resource =>
            {
                var change = Describe(resource);
                var fault = repeated.Contains(change.Resource) ? RepeatedResource : FaultOf(change);
                if (fault is null && change.Resource.Type != ConfigResource.BrokerLoggerType)
                    return false;
                results.Add(Answer(change.Resource, fault ?? ChangeLoggers(request, resource) ?? new Fault(ErrorCode.None, null)));
                return true;
            });
        if (ResourcesOf(request).Count == 0)
            return response;
        try
        {
            results.AddRange(ResultsOf(await SendAsync(controller, request, context.Call)));
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            results.AddRange(ResourcesOf(request).Select(resource => Answer(Describe(resource).Resource, ControllerFaults.Of(e))));
        }

        return response;
    }

    /// <summary>
    /// Rejects the removal of a required system topic setting before forwarding, because a Kafka controller would accept it. AlterConfigs
    /// removes all omitted keys.
    /// </summary>
    private Fault? FaultOfSystemTopic(RequestedChange change) =>
        metadata.Current.RoleOf(change.Resource.Name) is not { System: not null } role
            ? null
            : role.RefusesSettings(
                (key, required) =>
                    metadata.Current.ConfigsOf(change.Resource).GetValueOrDefault(key) == required
                    && (this is AlterConfigsHandler || change.Keys.Contains(key))
                    && !change.Written.Contains((key, required))
            );

    private Fault? FaultOf(in RequestedChange change)
    {
        var (type, name) = (change.Resource.Type, change.Resource.Name);
        if (type == ConfigResource.BrokerLoggerType && !knowsLoggers)
            return UnknownType(type);
        if (change.Keys.Distinct(StringComparer.Ordinal).Count() < change.Keys.Count)
            return new Fault(ErrorCode.InvalidRequest, "Error due to duplicate config keys");
        if (change.KeysWithoutValue.Count > 0)
            return new Fault(
                ErrorCode.InvalidRequest,
                $"Null value not supported for : {Excerpt.Of(string.Join(',', change.KeysWithoutValue))}"
            );
        if (
            type == ConfigResource.BrokerType
            && name == self.ToString()
            && CordonedDirectories.FaultOf(change.Cordoned, config) is { } fault
        )
            return new Fault(ErrorCode.InvalidRequest, fault);
        if (type == ConfigResource.BrokerType && (name.Length == 0 || name == self.ToString()))
        {
            foreach (var (key, value) in change.Written)
            {
                if (DynamicBrokerConfigs.ValidateOfListener(key, value, name.Length == 0 ? null : config) is { } refusal)
                    return new Fault(ErrorCode.InvalidConfig, refusal);
            }
        }

        return type switch
        {
            ConfigResource.GroupType => queues.Find(name)?.FaultOfGroupKeys(change.Written),
            ConfigResource.BrokerLoggerType => NodeResources.FaultOf(name, self, "Unexpected node id. Expected {0}, but received {1}"),
            ConfigResource.BrokerType when name.Length > 0 && !isController => NodeResources.FaultOf(
                name,
                self,
                "Unexpected broker id, expected {0}, but received {1}"
            ),
            ConfigResource.TopicType when FaultOfSystemTopic(change) is { } rejection => rejection,
            ConfigResource.TopicType when TopicConfigs.TurnsTieringOn(change.Written) && queues.OwnsTopic(name) => FaultOfTiering(name),
            ConfigResource.BrokerType or ConfigResource.TopicType or ConfigResource.ClientMetricsType => null,
            _ => UnknownType(type),
        };
    }

    /// <summary>
    /// Returns why a queue's topic cannot be tiered, or null. The queue's group has the topic's name. Only brokers know declarations, so
    /// they check before forwarding.
    /// </summary>
    private Fault? FaultOfTiering(string topic) =>
        queues.Find(topic) switch
        {
            { ObstacleToTiering: { } obstacle } => new(
                ErrorCode.InvalidConfig,
                $"{topic} cannot have remote.storage.enable, because {obstacle}."
            ),
            null when !isController => new(ErrorCode.RequestTimedOut, $"This broker does not know the queue of {topic} yet."),
            _ => null,
        };

    private static Fault UnknownType(sbyte type) => new(ErrorCode.InvalidRequest, $"Unknown resource type {type}");
}
