using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Images;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Configs;

/// <summary>
/// Handles ListConfigResources 0-1 (KIP-1142): lists all topics and brokers, plus the configured groups and client metrics subscriptions.
/// Version 0 lists only client metrics.
/// </summary>
public sealed class ListConfigResourcesHandler(MetadataCache metadata) : ApiHandler<ListConfigResourcesRequest, ListConfigResourcesResponse>
{
    private static readonly sbyte[] Types =
    [
        ConfigResource.TopicType,
        ConfigResource.BrokerType,
        ConfigResource.BrokerLoggerType,
        ConfigResource.ClientMetricsType,
        ConfigResource.GroupType,
    ];

    protected override Admission Authorize(ListConfigResourcesRequest request, RequestContext context) =>
        Require(context.Access.Check(AclOperation.DescribeConfigs, Resource.Cluster), fault => new() { ErrorCode = fault.Code });

    protected override ValueTask<ListConfigResourcesResponse?> HandleAsync(ListConfigResourcesRequest request, RequestContext context)
    {
        IEnumerable<sbyte> types =
            context.Version == 0 ? [ConfigResource.ClientMetricsType]
            : request.ResourceTypes.Count == 0 ? Types
            : request.ResourceTypes.Distinct();
        if (types.Any(type => !Types.Contains(type)))
            return new(new ListConfigResourcesResponse { ErrorCode = ErrorCode.UnsupportedVersion });
        var response = new ListConfigResourcesResponse();
        foreach (var type in types)
            response.ConfigResources.AddRange(
                NamesOf(type).Select(name => new ListConfigResourcesResponse.ConfigResource { ResourceName = name, ResourceType = type })
            );
        return new(response);
    }

    private IEnumerable<string> NamesOf(sbyte type)
    {
        var image = metadata.Current;
        return type switch
        {
            ConfigResource.TopicType => image.Topics.Keys,
            ConfigResource.BrokerType or ConfigResource.BrokerLoggerType => image.Brokers.Keys.Select(id => id.ToString()),
            _ => image.Configs.Keys.Where(resource => resource.Type == type).Select(resource => resource.Name),
        };
    }
}
