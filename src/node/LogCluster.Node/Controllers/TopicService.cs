using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Protocol;

namespace LogCluster.Node.Controllers;

/// <summary>
/// Creates and deletes topics for clients of any protocol. It checks permissions, calls the controller on the client's behalf, and audits
/// the change. Each topic gets a result, even if no controller responds. Thread-safe.
/// </summary>
public sealed class TopicService(
    TopicCreator creator,
    ControllerClient controller,
    MetadataCache metadata,
    Authorizer authorizer,
    NodeConfig config
)
{
    /// <summary>The first version of DeleteTopics that knows TOPIC_DELETION_DISABLED.</summary>
    private const short DisabledErrorVersion = 3;

    /// <summary>Runs before topics are deleted, to store their end offsets. Null for requests that a broker has forwarded.</summary>
    public Func<IEnumerable<TopicImage>, Task>? BeforeDeletion { get; set; }

    /// <summary>Creates topics, and waits until the local metadata contains them, so that the client's next request finds them.</summary>
    /// <param name="request">Unauthorized topics are removed from this request.</param>
    /// <param name="version">The client's version of the request; by default the newest.</param>
    public async Task<CreateTopicsResponse> CreateAsync(Sender sender, CreateTopicsRequest request, short? version = null)
    {
        var access = authorizer.AccessOf(sender);
        var denied = TakeDenied(request.Topics, topic =>
            access.CheckCreation(topic.Name)
            ?? access.CheckWorkOfNew(topic.Name, topic.Configs.ConvertAll(setting => (setting.Name, setting.Value)))
        );
        var response = request.Topics.Count == 0 ? new() : await CreateAllowedAsync(request, CallOf(sender, ApiKey.CreateTopics, version));
        foreach (var topic in response.Topics.Where(topic => topic.ErrorCode == ErrorCode.None && !request.ValidateOnly))
            authorizer.Audit.Changed(sender.Caller, sender.Request, $"created topic/{topic.Name}");
        foreach (var (topic, fault) in denied)
            response.Topics.Add(
                new()
                {
                    Name = topic.Name,
                    ErrorCode = fault.Code,
                    ErrorMessage = "Authorization failed.",
                }
            );
        return response;
    }

    /// <summary>Auto-creates missing topics that a client has referenced (<c>auto.create.topics.enable</c>).</summary>
    public Task<CreateTopicsResponse> CreateMissingAsync(Sender sender, List<string> names) =>
        CreateAsync(sender, new() { Topics = names.ConvertAll(creator.PlanMissing) });

    /// <summary>
    /// Deletes topics, and waits until this node has closed their logs. Otherwise it could acknowledge records for a new topic of the same
    /// name, and delete them with the old topic. The parameters match <see cref="CreateAsync"/>.
    /// </summary>
    public async Task<DeleteTopicsResponse> DeleteAsync(Sender sender, DeleteTopicsRequest request, short? version = null)
    {
        var access = authorizer.AccessOf(sender);
        var deniedNames = TakeDenied(request.TopicNames, name =>
            CheckDeletion(access, name, Uuid.Zero) ?? CheckSystemTopic(name, TopicOperation.Delete)
        );
        var denied = TakeDenied(request.Topics, topic =>
            CheckDeletion(access, topic.Name, topic.TopicId)
            ?? CheckSystemTopic(topic.Name ?? metadata.Current.TopicNamesById.GetValueOrDefault(topic.TopicId), TopicOperation.Delete)
        );
        if (config.DeleteTopicEnable && authorizer.QueueStorage.Current is { } queues)
        {
            var image = metadata.Current;
            var names = request
                .TopicNames.Union(request.Topics.Select(NameOf), StringComparer.Ordinal)
                .Where(image.Topics.ContainsKey)
                .ToList();
            var faults = names.Zip(await names.Select(queues.PrepareDeletionAsync).InOrderAsync()).ToDictionary(StringComparer.Ordinal);
            deniedNames.AddRange(TakeDenied(request.TopicNames, name => faults.GetValueOrDefault(name)));
            denied.AddRange(TakeDenied(request.Topics, topic => faults.GetValueOrDefault(NameOf(topic))));

            string NameOf(DeleteTopicsRequest.DeleteTopicState topic) =>
                topic.Name ?? image.TopicNamesById.GetValueOrDefault(topic.TopicId) ?? "";
        }

        var response = await DeleteAllowedAsync(request, CallOf(sender, ApiKey.DeleteTopics, version));
        foreach (var topic in response.Responses.Where(topic => topic.ErrorCode == ErrorCode.None))
            authorizer.Audit.Changed(sender.Caller, sender.Request, $"deleted topic/{topic.Name}");
        response.Responses.AddRange(deniedNames.Select(one => Refuse(one.Topic, Uuid.Zero, one.Denial)));
        response.Responses.AddRange(denied.Select(one => Refuse(one.Topic.Name, one.Topic.TopicId, one.Denial)));
        return response;
    }

    /// <summary>
    /// Tries to create a topic for background work, with the owner's permissions if there is an owner. Returns null if the topic
    /// exists, and otherwise the error.
    /// </summary>
    public async Task<Fault?> TryCreateAsync(CreateTopicsRequest.CreatableTopic topic, Sender? owner)
    {
        try
        {
            var request = new CreateTopicsRequest { Topics = [topic] };
            var result = (await (owner is null ? creator.CreateAsync(request) : CreateAsync(owner.Value, request))).Topics[0];
            if (result.ErrorCode is not (ErrorCode.None or ErrorCode.TopicAlreadyExists))
                return new(result.ErrorCode, result.ErrorMessage);
            await metadata.WaitUntilAsync(image => image.FindTopic(topic.Name) is not null);
            return null;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return ControllerFaults.Of(e);
        }
    }

    /// <summary>Adds partitions to topics (KIP-195). The parameters match <see cref="CreateAsync"/>.</summary>
    public async Task<CreatePartitionsResponse> AddPartitionsAsync(Sender sender, CreatePartitionsRequest request, short? version = null)
    {
        var access = authorizer.AccessOf(sender);
        var denied = TakeDenied(request.Topics, topic =>
            access.Check(AclOperation.Alter, Resource.Topic(topic.Name)) is { } denial ? new(denial.Code, null) : null
        );
        var failed = TakeDenied(request.Topics, topic => CheckSystemTopic(topic.Name, TopicOperation.AddPartitions));
        var (response, before) = (new CreatePartitionsResponse(), metadata.Current);
        try
        {
            response = await controller.CreatePartitionsAsync(request, CallOf(sender, ApiKey.CreatePartitions, version));
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            failed.InsertRange(0, request.Topics.Select(topic => (topic, ControllerFaults.Of(e))));
        }

        var extended = response
            .Results.Where(topic => topic.ErrorCode == ErrorCode.None && !request.ValidateOnly)
            .Select(topic => topic.Name);
        foreach (var topic in request.Topics.IntersectBy(extended, topic => topic.Name, StringComparer.Ordinal))
        {
            var change = $"added partitions to topic/{topic.Name}, from {before.FindTopic(topic.Name)?.Partitions.Count} to {topic.Count}";
            authorizer.Audit.Changed(sender.Caller, sender.Request, change);
        }

        foreach (var (topic, fault) in failed.Concat(denied))
            response.Results.Add(
                new()
                {
                    Name = topic.Name,
                    ErrorCode = fault.Code,
                    ErrorMessage = fault.Message,
                }
            );
        return response;
    }

    private async Task<CreateTopicsResponse> CreateAllowedAsync(CreateTopicsRequest request, ClientCall call)
    {
        try
        {
            var response = await creator.CreateAsync(request, call);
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

    private Fault? CheckDeletion(Access access, string? name, Uuid id)
    {
        if (access.Allows(AclOperation.Delete, Resource.Cluster))
            return null;
        var denial = access.CheckTopic(AclOperation.Delete, byId: name is null, id, name);
        if (name is null)
            return denial;
        if (denial is null)
            return access.Check(AclOperation.Describe, Resource.Topic(name));
        return access.Allows(AclOperation.Describe, Resource.Topic(name)) && metadata.Current.FindTopic(name) is null
            ? Fault.UnknownTopic
            : denial;
    }

    /// <summary>Repeats the controller's protection of system topics, because a Kafka controller lacks it.</summary>
    private Fault? CheckSystemTopic(string? topic, TopicOperation operation) =>
        topic is not null && metadata.Current.RoleOf(topic) is { System: not null } role ? role.KindRefuses(operation) : null;

    private async Task<DeleteTopicsResponse> DeleteAllowedAsync(DeleteTopicsRequest request, ClientCall call)
    {
        if (!config.DeleteTopicEnable)
            return Fail(
                request,
                new Fault(
                    call.Version < DisabledErrorVersion ? ErrorCode.InvalidRequest : ErrorCode.TopicDeletionDisabled,
                    "Topic deletion is disabled."
                )
            );
        try
        {
            var before = metadata.Current;
            var named = request
                .TopicNames.Select(before.FindTopic)
                .Concat(
                    request.Topics.Select(topic => topic.Name is null ? before.FindTopic(topic.TopicId) : before.FindTopic(topic.Name))
                );
            await (BeforeDeletion?.Invoke(named.OfType<TopicImage>().DistinctBy(topic => topic.Id)) ?? Task.CompletedTask);
            var response = await controller.DeleteTopicsAsync(request, call);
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

    private static ClientCall CallOf(Sender sender, ApiKey api, short? version) =>
        new(sender.Caller, sender.ClientId, version ?? ApiVersions.Get(api).HighestStableVersion);

    private static List<(T Topic, Fault Denial)> TakeDenied<T>(List<T> topics, Func<T, Fault?> check)
    {
        var results = topics.ConvertAll(topic => (Topic: topic, Denial: check(topic)));
        topics.Clear();
        topics.AddRange(results.Where(result => result.Denial is null).Select(result => result.Topic));
        return [.. results.Where(result => result.Denial is not null).Select(result => (result.Topic, result.Denial!))];
    }

    private static DeleteTopicsResponse Fail(DeleteTopicsRequest request, Fault fault) =>
        new()
        {
            Responses =
            [
                .. request.TopicNames.Select(name => Refuse(name, Uuid.Zero, fault)),
                .. request.Topics.Select(topic => Refuse(topic.Name, topic.TopicId, fault)),
            ],
        };

    private static DeleteTopicsResponse.DeletableTopicResult Refuse(string? name, Uuid id, Fault fault) =>
        new()
        {
            Name = name,
            TopicId = id,
            ErrorCode = fault.Code,
            ErrorMessage = fault.Message,
        };
}
