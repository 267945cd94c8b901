using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Topics;

/// <summary>Handles CreateTopics 2-7. The response includes each topic's configuration if the caller may describe it (KIP-525).</summary>
public sealed class CreateTopicsHandler(TopicService topics) : ApiHandler<CreateTopicsRequest, CreateTopicsResponse>
{
    protected override Admission Authorize(CreateTopicsRequest request, RequestContext context) =>
        Filter(response => HideConfigs(response, context));

    private static void HideConfigs(CreateTopicsResponse response, RequestContext context)
    {
        foreach (var topic in response.Topics)
        {
            if (topic.ErrorCode != ErrorCode.None || context.Access.Allows(AclOperation.DescribeConfigs, Resource.Topic(topic.Name)))
                continue;
            (topic.Configs, topic.NumPartitions, topic.ReplicationFactor) = ([], -1, -1);
            topic.TopicConfigErrorCode = ErrorCode.TopicAuthorizationFailed;
        }
    }

    protected override async ValueTask<CreateTopicsResponse?> HandleAsync(CreateTopicsRequest request, RequestContext context) =>
        await topics.CreateAsync(context.Sender, request, context.Version);
}

/// <summary>Handles DeleteTopics 1-6: deletes topics by name, or by id from version 6.</summary>
public sealed class DeleteTopicsHandler(TopicService topics, MetadataCache metadata) : ApiHandler<DeleteTopicsRequest, DeleteTopicsResponse>
{
    protected override Admission Authorize(DeleteTopicsRequest request, RequestContext context) =>
        Filter(response => NameDenied(response, context));

    protected override async ValueTask<DeleteTopicsResponse?> HandleAsync(DeleteTopicsRequest request, RequestContext context) =>
        await topics.DeleteAsync(context.Sender, request, context.Version);

    /// <summary>Adds the name of a topic whose deletion by id was denied, if the caller may describe that topic, as Kafka does.</summary>
    private void NameDenied(DeleteTopicsResponse response, RequestContext context)
    {
        foreach (var result in response.Responses.Where(result => result is { Name: null, ErrorCode: ErrorCode.TopicAuthorizationFailed }))
        {
            if (
                metadata.Current.FindTopic(result.TopicId) is { } topic
                && context.Access.Allows(AclOperation.Describe, Resource.Topic(topic.Name))
            )
                result.Name = topic.Name;
        }
    }
}
