using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.KafkaApi.Requests;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Controllers;
using LogCluster.Protocol;

namespace LogCluster.KafkaApi.Topics;

/// <summary>CreateTopics 2-7. This node waits until it knows the new topics, so the client's next Metadata request finds them.</summary>
public sealed class CreateTopicsHandler(TopicCreator topicCreator, MetadataCache metadata)
    : ApiHandler<CreateTopicsRequest, CreateTopicsResponse>
{
    protected override Admission Authorize(CreateTopicsRequest request, RequestContext context) =>
        Split(
                request.Topics,
                topic =>
                    context.Access.CheckCreation(topic.Name)
                    ?? context.Access.CheckTargets(topic.Configs.Select(config => (config.Name, config.Value))),
                (response, topic, fault) =>
                    response.Topics.Add(
                        new()
                        {
                            Name = topic.Name,
                            ErrorCode = fault.Code,
                            ErrorMessage = "Authorization failed.",
                        }
                    )
            )
            .Then(() => Filter(response => HideConfigs(response, context)));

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

    protected override IEnumerable<string> ChangesOf(CreateTopicsRequest request, CreateTopicsResponse response) =>
        from topic in response.Topics
        where topic.ErrorCode == ErrorCode.None && !request.ValidateOnly
        select $"created topic/{topic.Name}";

    protected override async ValueTask<CreateTopicsResponse?> HandleAsync(CreateTopicsRequest request, RequestContext context)
    {
        try
        {
            var response = await topicCreator.CreateAsync(request, context.Call);
            if (!request.ValidateOnly)
            {
                // Compares ids too: a former topic of the same name may still be here. Before version 7 the response has none.
                await metadata.WaitUntilAsync(image =>
                    response.Topics.TrueForAll(topic =>
                        topic.ErrorCode != ErrorCode.None
                        || (image.FindTopic(topic.Name) is { } known && (topic.TopicId.IsZero || topic.TopicId == known.Id))
                    )
                );
            }

            return response;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            var fault = ControllerFaults.Of(e);
            var failed = request.Topics.Select(topic => new CreateTopicsResponse.CreatableTopicResult
            {
                Name = topic.Name,
                ErrorCode = fault.Code,
                ErrorMessage = fault.Message,
                Configs = null,
            });
            return new CreateTopicsResponse { Topics = [.. failed] };
        }
    }
}

/// <summary>
/// DeleteTopics 1-6: by name, or from version 6 on by id. This node waits until it has closed the logs: otherwise it could acknowledge
/// records for a new topic of the same name, and delete them with the old one.
/// </summary>
public sealed class DeleteTopicsHandler(ControllerClient controller, MetadataCache metadata, NodeConfig config)
    : ApiHandler<DeleteTopicsRequest, DeleteTopicsResponse>
{
    private readonly bool _isEnabled = config.DeleteTopicEnable;

    protected override Admission Authorize(DeleteTopicsRequest request, RequestContext context)
    {
        if (context.Access.Allows(AclOperation.Delete, Resource.Cluster))
            return Allowed;
        var image = metadata.Current;
        return Split(
                request.TopicNames,
                name => Check(name, Uuid.Zero),
                (response, name, fault) => Reject(response, name, Uuid.Zero, fault)
            )
            .Then(() =>
                Split(
                    request.Topics,
                    topic => Check(topic.Name, topic.TopicId),
                    (response, topic, fault) => Reject(response, topic.Name, topic.TopicId, fault)
                )
            );

        Fault? Check(string? name, Uuid id)
        {
            var denial = context.Access.CheckTopic(AclOperation.Delete, byId: name is null, id, name);
            if (name is null)
                return denial;
            if (denial is null)
                return context.Access.Check(AclOperation.Describe, Resource.Topic(name));
            return IsVisible(name) && image.FindTopic(name) is null ? Fault.UnknownTopic : denial;
        }

        bool IsVisible(string name) => context.Access.Allows(AclOperation.Describe, Resource.Topic(name));

        void Reject(DeleteTopicsResponse response, string? name, Uuid id, Fault fault) =>
            response.Responses.Add(
                new()
                {
                    Name = name ?? (image.FindTopic(id) is { } topic && IsVisible(topic.Name) ? topic.Name : null),
                    TopicId = id,
                    ErrorCode = fault.Code,
                    ErrorMessage = fault.Message,
                }
            );
    }

    protected override IEnumerable<string> ChangesOf(DeleteTopicsRequest request, DeleteTopicsResponse response) =>
        response.Responses.Where(topic => topic.ErrorCode == ErrorCode.None).Select(topic => $"deleted topic/{topic.Name}");

    protected override async ValueTask<DeleteTopicsResponse?> HandleAsync(DeleteTopicsRequest request, RequestContext context)
    {
        if (!_isEnabled)
            return Fail(
                request,
                new Fault(context.Version < 3 ? ErrorCode.InvalidRequest : ErrorCode.TopicDeletionDisabled, "Topic deletion is disabled.")
            );
        try
        {
            var before = metadata.Current;
            var response = await controller.DeleteTopicsAsync(request, context.Call);
            var deleted = response
                .Responses.Where(result => result.ErrorCode == ErrorCode.None)
                .Select(result => result.TopicId.IsZero ? before.FindTopic(result.Name ?? "")?.Id ?? Uuid.Zero : result.TopicId)
                .ToList();
            await metadata.WaitUntilAsync(image => deleted.TrueForAll(id => image.FindTopic(id) is null));
            return response;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return Fail(request, ControllerFaults.Of(e));
        }
    }

    private static DeleteTopicsResponse Fail(DeleteTopicsRequest request, Fault fault)
    {
        var byName = request.TopicNames.Select(name => new DeleteTopicsResponse.DeletableTopicResult { Name = name });
        var states = request.Topics.Select(topic => new DeleteTopicsResponse.DeletableTopicResult
        {
            Name = topic.Name,
            TopicId = topic.TopicId,
        });
        var response = new DeleteTopicsResponse { Responses = [.. byName, .. states] };
        foreach (var result in response.Responses)
            (result.ErrorCode, result.ErrorMessage) = (fault.Code, fault.Message);
        return response;
    }
}
