using System.Globalization;
using LogCluster.Core;
using LogCluster.Core.Security;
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
/// Handles DescribeConfigs 1-4: returns configuration values and their sources. Supports topics, this broker and its loggers, cluster-wide
/// broker settings, groups and client metrics. Optionally includes synonyms (KIP-226) and documentation (KIP-569).
/// </summary>
public sealed class DescribeConfigsHandler(MetadataCache metadata, Authorizer authorizer, LiveConfig live, NodeLogging logging, NodeId self)
    : ApiHandler<DescribeConfigsRequest, DescribeConfigsResponse>
{
    /// <summary>
    /// The limit on non-topic values per response, enough for over a thousand groups. Unlike topics, even nonexistent groups have values.
    /// </summary>
    private const int OtherValuesMax = 50_000;

    private static readonly Fault TooMany = new(ErrorCode.InvalidRequest, "The request lists too many groups or brokers. Split it.");

    private static readonly Fault UnknownType = new(
        ErrorCode.InvalidRequest,
        "This most likely occurs because of a request being malformed by the client library or the message was sent to an "
            + "incompatible broker. See the broker logs for more details."
    );

    protected override Admission Authorize(DescribeConfigsRequest request, RequestContext context) =>
        Split(
            request.Resources,
            resource =>
                context.Access.Check(OperationOf(resource), new ConfigResource(resource.ResourceType, resource.ResourceName).Protected),
            (response, resource, fault) =>
                response.Results.Add(
                    new()
                    {
                        ResourceType = resource.ResourceType,
                        ResourceName = resource.ResourceName,
                        ErrorCode = fault.Code,
                        ErrorMessage = fault.Message,
                    }
                )
        );

    /// <summary>A topic's partitioner requires only DESCRIBE, because every producer must know it.</summary>
    private static AclOperation OperationOf(DescribeConfigsRequest.DescribeConfigsResource resource) =>
        resource is { ResourceType: ConfigResource.TopicType, ConfigurationKeys: [TopicPartitioners.SettingKey] }
            ? AclOperation.Describe
            : AclOperation.DescribeConfigs;

    protected override ValueTask<DescribeConfigsResponse?> HandleAsync(DescribeConfigsRequest request, RequestContext context)
    {
        var response = new DescribeConfigsResponse();
        var otherValueCount = 0;
        foreach (var resource in request.Resources)
        {
            var isTopic = resource.ResourceType == ConfigResource.TopicType;
            var fault = isTopic || otherValueCount < OtherValuesMax ? FaultOf(resource.ResourceType, resource.ResourceName) : TooMany;
            response.Results.Add(Describe(resource, request, fault));
            otherValueCount += isTopic ? 0 : response.Results[^1].Configs.Count;
        }

        return new(response);
    }

    private DescribeConfigsResponse.DescribeConfigsResult Describe(
        DescribeConfigsRequest.DescribeConfigsResource resource,
        DescribeConfigsRequest request,
        Fault? fault
    )
    {
        return new()
        {
            ResourceType = resource.ResourceType,
            ResourceName = resource.ResourceName,
            ErrorCode = fault?.Code ?? ErrorCode.None,
            ErrorMessage = fault?.Message ?? "",
            Owners =
                request.WantsOwners && authorizer.Policy is not null ? OwnersOf(new(resource.ResourceType, resource.ResourceName)) : [],
            Configs = fault is null
                ? EntriesOf(new ConfigResource(resource.ResourceType, resource.ResourceName), new ConfigEntries(request, resource))
                : [],
        };
    }

    private List<DescribeConfigsResponse.Ownership> OwnersOf(ConfigResource resource)
    {
        var image = metadata.Current;
        var source = image.SourceOf(resource);
        return
        [
            .. from setting in image.ConfigsOf(resource)
            from topic in RoutePermissions.TopicsOf(setting.Key, setting.Value).Distinct(StringComparer.Ordinal)
            let owner = image.Owners.Of(resource).GetValueOrDefault(topic)
            let permissions = RoutePermissions.PermissionsFor(resource, setting.Key, topic, source)
            select new DescribeConfigsResponse.Ownership
            {
                Topic = topic,
                Owner = $"{owner?.Principal}",
                Denial = owner is null ? "" : new Access(authorizer, owner, $"{Key}").FindDenial(permissions, isAudited: false) ?? "",
            },
        ];
    }

    private Fault? FaultOf(sbyte type, string name) =>
        type switch
        {
            ConfigResource.TopicType when TopicNames.FaultOf(name) is { } badName => new Fault(ErrorCode.InvalidTopicException, badName),
            ConfigResource.TopicType => metadata.Current.FindTopic(name) is null
                ? new Fault(ErrorCode.UnknownTopicOrPartition, null)
                : null,
            ConfigResource.BrokerType => name.Length == 0
                ? null
                : NodeResources.FaultOf(name, self, "Unexpected broker id, expected {0} or empty string, but received {1}", "Broker"),
            ConfigResource.BrokerLoggerType when name.Length == 0 => new Fault(ErrorCode.InvalidRequest, "Broker id must not be empty"),
            ConfigResource.BrokerLoggerType => NodeResources.FaultOf(
                name,
                self,
                "Unexpected broker id, expected {0} but received {1}",
                "Broker"
            ),
            ConfigResource.ClientMetricsType => name.Length == 0
                ? new Fault(ErrorCode.InvalidRequest, "Client metrics subscription name must not be empty")
                : null,
            ConfigResource.GroupType => name.Length == 0 ? new Fault(ErrorCode.InvalidRequest, "Group name must not be empty") : null,
            _ => UnknownType,
        };

    private List<DescribeConfigsResponse.DescribeConfigsResourceResult> EntriesOf(ConfigResource resource, ConfigEntries entries)
    {
        var values = metadata.Current.ConfigsOf(resource);
        var node = live.Current;
        return resource.Type switch
        {
            ConfigResource.TopicType => ConfigDescriptions.OfTopic(entries, ConfigsOfTopic(resource.Name, new(node, values))),
            ConfigResource.BrokerType when resource.Name.Length == 0 => ConfigDescriptions.OfAllBrokers(entries, values),
            ConfigResource.BrokerType => ConfigDescriptions.OfBroker(entries, node, values),
            ConfigResource.BrokerLoggerType => BrokerLoggers.Describe(logging.Levels, entries),
            ConfigResource.GroupType => ConfigDescriptions.OfGroup(entries, node, values),
            _ => ConfigDescriptions.OfClientMetrics(entries, values),
        };
    }

    /// <summary>While the partitions of a topic differ in their replica count, the lowest count determines the reported minimum.</summary>
    private TopicConfigs ConfigsOfTopic(string name, TopicConfigs configs) =>
        metadata.Current is var image && image.FindTopic(name) is { Partitions.IsEmpty: false } topic
            ? MinInSync.Describe(configs, image, topic.Partitions.Values.Min(partition => partition.SettledReplicaCount))
            : configs;
}

/// <summary>Validates that a broker or broker logger resource name identifies this node.</summary>
internal static class NodeResources
{
    /// <summary>Returns INVALID_REQUEST unless the resource name is this node's id; otherwise null.</summary>
    /// <param name="name">The resource's name.</param>
    /// <param name="unexpected">The message for another node's id: {0} is the id of this node, {1} the other.</param>
    public static Fault? FaultOf(string name, NodeId self, string unexpected, string kind = "Node")
    {
        if (!int.TryParse(name, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var id))
            return new Fault(ErrorCode.InvalidRequest, $"{kind} id must be an integer, but it is: {Excerpt.Of(name)}");
        return id == self.Value
            ? null
            : new Fault(ErrorCode.InvalidRequest, string.Format(CultureInfo.InvariantCulture, unexpected, self.Value, id));
    }
}
