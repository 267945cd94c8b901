using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Modules;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Topics;

/// <summary>
/// Creates topics for clients, and the managed topics on first use. Concurrent requests for one topic share a controller call. Throws
/// <see cref="RemotingException"/>. Thread-safe.
/// </summary>
internal sealed class TopicProvisioner(RocketMqContext node, TopicDirectory topics)
{
    /// <summary>The queue count in the route of the default topic, which limits automatically created topics.</summary>
    public const int DefaultQueuesMax = 8;

    /// <summary>Fits RocketMQ's default limits: a body of 4 MiB, and 32 kB of properties with their record overhead.</summary>
    private const int MessageBytesMax = (4 << 20) + (256 << 10);

    private const int CheckIntervalMs = 30_000;
    private const int DayMs = 86_400_000;

    /// <summary>The settings that make a managed topic as durable as the topic whose messages it stores.</summary>
    private static readonly string[] InheritedKeys =
    [
        "flush.policy",
        "flush.messages",
        "min.insync.replicas",
        "unclean.leader.election.enable",
    ];

    private readonly Dictionary<string, Task<TopicImage>> _creating = new(StringComparer.Ordinal);

    /// <summary>The controller cannot charge a user for a group's topics, because the node creates them.</summary>
    private readonly MutationQuotas _mutations = new(() => (node.Image, node.Config, node.MonotonicMs));

    /// <summary>Creates a topic with the caller's permissions. It may already exist, with another queue count.</summary>
    public Task<TopicImage> CreateAsync(Request request, string name, int queueCount) =>
        request.Access.CheckCreation(name) is { } denial
            ? throw RemotingException.Of(denial.Code, $"create topic/{name} as {request.Sender.Caller.Principal}")
            : CreateOnceAsync(Plan(name, queueCount, MessageBytesMax), request.Sender);

    /// <summary>Returns a topic that the caller may write to, and creates it if the configuration allows that.</summary>
    public async ValueTask<TopicImage> ForSendAsync(Request request, string name, int queueCount) =>
        RocketMqTopics.GroupOf(name) is not null ? await OfGroupAsync(request, name, source: null)
        : topics.Find(request, name, AclOperation.Write) is { } found ? found
        : name == Names.TraceTopic ? await CreateOnceAsync(Plan(name, 1, MessageBytesMax), sender: null)
        : node.Config.AutoCreateTopicsEnable && name != Names.DefaultTopic
            ? await CreateAsync(request, name, Math.Clamp(queueCount, 1, DefaultQueuesMax))
        : throw TopicDirectory.NotFound(name);

    /// <summary>Returns a retry or dead-letter topic that the caller may write to, once it lists the source of the next message.</summary>
    /// <param name="source">The topic of the failed message, whose durability a new topic inherits; null if there is none.</param>
    public async ValueTask<TopicImage> OfGroupAsync(Request request, string name, string? source)
    {
        var found = topics.Find(request, name, AclOperation.Write);
        var sources = SourcesFor(request, RocketMqTopics.GroupOf(name)!, source);
        if (found is null)
        {
            SpendMutation(request, name);
            var original = source is null ? null : node.Image.FindTopic(source);
            await CreateOnceAsync(PlanManaged(name, original, (RocketMqTopics.SourcesKey, string.Join(',', sources))), sender: null);
            // Somebody else may have created the topic.
            found = topics.Find(request, name, AclOperation.Write) ?? throw TopicDirectory.NotFound(name);
        }

        if (RocketMqResources.OwnerOf(name, node.Image) is not null && !ListsSources(name, sources, node.Image))
            await AddSourcesAsync(request, name, sources);
        return found;
    }

    /// <summary>Returns the exchange of a topic. The caller has checked WRITE on that topic.</summary>
    public async ValueTask<TopicImage> ExchangeOfAsync(TopicImage target)
    {
        var name = target.Name + RocketMqTopics.ExchangeSuffix;
        if (node.Image.FindTopic(name) is null)
        {
            (string, string)[] settings =
            [
                (ExchangeSettings.TypeKey, "fanout"),
                (ExchangeSettings.BindingsKey, target.Name),
                ("exchange.check.interval.ms", $"{CheckIntervalMs}"),
                ("exchange.check.attempts", $"{DayMs / CheckIntervalMs}"),
                // Retention spares pending messages.
                ("retention.ms", $"{DayMs / 24}"),
            ];
            await CreateOnceAsync(PlanManaged(name, target, settings), sender: null);
        }

        return RocketMqResources.ExchangeOf(target.Name, node.Image)
            ?? throw new RemotingException(
                ResponseCode.SystemError,
                $"Cannot delay the message, because a client has created the topic {name}. Delete that topic."
            );
    }

    private static bool ListsSources(string name, List<string> sources, MetadataImage image) =>
        !sources.Except(RocketMqResources.SourcesOf(name, image), StringComparer.Ordinal).Any();

    /// <summary>
    /// Returns the sources of both topics of a group, because messages move between them, and those of one more message. The caller
    /// requires READ on the new sources, or it would lose access to its earlier retries.
    /// </summary>
    private List<string> SourcesFor(Request request, string group, string? source)
    {
        var known = ListedBy(group + RocketMqTopics.RetrySuffix)
            .Union(ListedBy(group + RocketMqTopics.DeadLetterSuffix), StringComparer.Ordinal)
            .ToList();
        var ofMessage =
            source is null ? []
            : RocketMqTopics.GroupOf(source) is null ? [source]
            : ListedBy(source);
        var added = ofMessage.Except(known, StringComparer.Ordinal).ToList();
        added.ForEach(topic => request.Require(AclOperation.Read, Resource.Topic(topic)));
        return [.. known, .. added];

        IEnumerable<string> ListedBy(string topic) => RocketMqResources.SourcesOf(topic, node.Image);
    }

    private async Task AddSourcesAsync(Request request, string name, List<string> sources)
    {
        SpendMutation(request, name);
        var change = new SettingChange(RocketMqTopics.SourcesKey, string.Join(',', sources), ConfigOperation.Append);
        var action = $"add a source topic to {name}";
        try
        {
            if (await node.Cluster.ConfigureAsync(ConfigResource.Topic(name), change) is { } rejection)
                RemotingException.ThrowIfFailed(rejection.Code, action, rejection.Message);
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            throw RemotingException.Of(ControllerFaults.Of(e).Code, action);
        }

        await node.Services.Metadata.WaitUntilAsync(image => ListsSources(name, sources, image));
        if (!ListsSources(name, sources, node.Image))
            throw RemotingException.Of(ErrorCode.RequestTimedOut, action);
    }

    private void SpendMutation(Request request, string name)
    {
        lock (_creating)
        {
            if (
                !_creating.ContainsKey(name)
                && !_mutations.TrySpend(new(request.Sender.Caller.Principal.Name, RocketMqContext.ClientId), partitions: 1)
            )
                throw RemotingException.Of(
                    ErrorCode.ThrottlingQuotaExceeded,
                    $"create or update the topic {name}",
                    "the user has exceeded its controller_mutation_rate quota"
                );
        }
    }

    private static CreateTopicsRequest.CreatableTopic Plan(
        string name,
        int queueCount,
        int messageBytesMax,
        params IEnumerable<(string Key, string Value)> settings
    )
    {
        var topic = TopicCreator.WithDefaults(name);
        topic.NumPartitions = queueCount;
        // Compaction by default would discard messages with equal keys.
        foreach (var (key, value) in settings.Append(("cleanup.policy", "delete")).Append(("max.message.bytes", $"{messageBytesMax}")))
            topic.Configs.Add(new() { Name = key, Value = value });
        return topic;
    }

    private CreateTopicsRequest.CreatableTopic PlanManaged(string name, TopicImage? source, params IEnumerable<(string, string)> settings)
    {
        var topic = Plan(name, queueCount: 1, CommandCodec.FrameBytesMax, settings.Append((RocketMqTopics.ManagedKey, "true")));
        if (source is null)
            return topic;
        var replicas = source.Partitions[0].Replicas.Length - source.Partitions[0].RemovingReplicas.Length;
        topic.ReplicationFactor = (short)Math.Max(replicas, Math.Min(node.Config.DefaultReplicationFactor, node.Image.Brokers.Count));
        topic.TargetReplicationFactor = short.CreateSaturating(node.Config.DefaultReplicationFactor);
        // The topic may get other sources, which need not share a choice of async.
        var inherited = node.Image.ConfigsOf(ConfigResource.Topic(source.Name)).Where(one => InheritedKeys.Contains(one.Key));
        foreach (var (key, value) in inherited.Where(one => one is not { Key: "flush.policy", Value: "async" }))
            topic.Configs.Add(new() { Name = key, Value = value });
        return topic;
    }

    private Task<TopicImage> CreateOnceAsync(CreateTopicsRequest.CreatableTopic topic, Sender? sender)
    {
        lock (_creating)
            return _creating.TryGetValue(topic.Name, out var running)
                ? running
                : _creating[topic.Name] = CallControllerAsync(topic, sender);
    }

    private async Task<TopicImage> CallControllerAsync(CreateTopicsRequest.CreatableTopic topic, Sender? sender)
    {
        await Task.Yield();
        try
        {
            var fault = await node.Services.Topics.TryCreateAsync(topic, sender);
            return node.Image.FindTopic(topic.Name)
                ?? throw RemotingException.Of(fault?.Code ?? ErrorCode.RequestTimedOut, $"create the topic {topic.Name}", fault?.Message);
        }
        finally
        {
            lock (_creating)
                _creating.Remove(topic.Name);
        }
    }
}
