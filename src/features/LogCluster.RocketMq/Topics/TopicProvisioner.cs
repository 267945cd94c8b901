using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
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

    private readonly Dictionary<string, Task<TopicImage>> _creating = new(StringComparer.Ordinal);

    private ManagedTopics Managed => node.Services.ManagedTopics;

    /// <summary>Creates a topic with the caller's permissions. It may already exist, with another queue count.</summary>
    public Task<TopicImage> CreateAsync(Request request, string name, int queueCount) =>
        request.Access.CheckCreation(name) is { } denial
            ? throw RemotingException.Of(denial.Code, $"create topic/{name} as {request.Sender.Caller.Principal}")
            : CreateOrdinaryAsync(name, queueCount, request.Sender);

    /// <summary>Returns a topic that the caller may write to, and creates it if the configuration allows that.</summary>
    public async ValueTask<TopicImage> ForSendAsync(Request request, string name, int queueCount) =>
        RocketMqTopics.GroupOf(name) is not null ? await EnsureGroupTopicAsync(request, name, source: null)
        : topics.Find(request, name, AclOperation.Write) is { } found ? found
        : name == Names.TraceTopic ? await CreateOrdinaryAsync(name, queueCount: 1, sender: null)
        : node.Config.AutoCreateTopicsEnable && name != Names.DefaultTopic
            ? await CreateAsync(request, name, Math.Clamp(queueCount, 1, DefaultQueuesMax))
        : throw TopicDirectory.NotFound(name);

    /// <summary>Returns a retry or dead-letter topic that the caller may write to, once it lists the source of the next message.</summary>
    /// <param name="source">The topic of the failed message, whose durability the topic inherits; null if there is none.</param>
    public async ValueTask<TopicImage> EnsureGroupTopicAsync(Request request, string name, string? source)
    {
        var found = topics.Find(request, name, AclOperation.Write);
        var sources = SourcesFor(request, RocketMqTopics.GroupOf(name)!, source);
        var payer = new QuotaEntity(request.Sender.Caller.Principal.Name, RocketMqContext.ClientId);
        if (found is null)
        {
            var wanted = ManagedTopic.RocketMqRetryOrDeadLetter(name, sources, CommandCodec.FrameBytesMax);
            await CreateOnceAsync(name, () => Managed.CreateAsNodeAsync(wanted, payer));
            // Somebody else may have created the topic.
            found = topics.Find(request, name, AclOperation.Write) ?? throw TopicDirectory.NotFound(name);
        }

        if (await Managed.AddSourcesAsync(name, sources, payer) is { } fault)
            throw RemotingException.Of(fault.Code, $"add a source topic to {name}", fault.Message);
        return found;
    }

    /// <summary>Returns the exchange of a topic. The caller has checked WRITE on that topic.</summary>
    public async ValueTask<TopicImage> ExchangeOfAsync(TopicImage target)
    {
        var name = RocketMqTopics.ExchangeOf(target.Name);
        if (node.Image.FindTopic(name) is null)
        {
            var wanted = ManagedTopic.RocketMqDelay(target.Name, CommandCodec.FrameBytesMax);
            await CreateOnceAsync(name, () => Managed.CreateAsNodeAsync(wanted, payer: null));
        }

        return node.Image.RoleOf(target.Name).DelayTopic
            ?? throw new RemotingException(
                ResponseCode.SystemError,
                $"Cannot delay the message, because a client has created the topic {name}. Delete that topic."
            );
    }

    /// <summary>
    /// Returns the sources of both topics of a group, because messages move between them, and those of one more message. The caller
    /// requires READ on the new sources, or it would lose access to its earlier retries.
    /// </summary>
    private List<string> SourcesFor(Request request, string group, string? source)
    {
        var known = ListedBy(RocketMqTopics.RetriesOf(group))
            .Union(ListedBy(RocketMqTopics.DeadLettersOf(group)), StringComparer.Ordinal)
            .ToList();
        var ofMessage =
            source is null ? []
            : RocketMqTopics.GroupOf(source) is null ? [source]
            : ListedBy(source);
        var added = ofMessage.Except(known, StringComparer.Ordinal).ToList();
        added.ForEach(topic => request.Require(AclOperation.Read, Resource.Topic(topic)));
        return [.. known, .. added];

        IEnumerable<string> ListedBy(string topic) => node.Image.RoleOf(topic).Sources;
    }

    private Task<TopicImage> CreateOrdinaryAsync(string name, int queueCount, Sender? sender)
    {
        var topic = TopicCreator.WithDefaults(name);
        topic.NumPartitions = queueCount;
        // Compaction by default would discard messages with equal keys.
        topic.Configs.Add(new() { Name = "cleanup.policy", Value = "delete" });
        topic.Configs.Add(new() { Name = "max.message.bytes", Value = $"{MessageBytesMax}" });
        return CreateOnceAsync(name, () => node.Services.Topics.TryCreateAsync(topic, sender));
    }

    private Task<TopicImage> CreateOnceAsync(string name, Func<Task<Fault?>> create)
    {
        lock (_creating)
            return _creating.TryGetValue(name, out var running) ? running : _creating[name] = CallControllerAsync(name, create);
    }

    private async Task<TopicImage> CallControllerAsync(string name, Func<Task<Fault?>> create)
    {
        await Task.Yield();
        try
        {
            var fault = await create();
            return node.Image.FindTopic(name)
                ?? throw RemotingException.Of(fault?.Code ?? ErrorCode.RequestTimedOut, $"create the topic {name}", fault?.Message);
        }
        finally
        {
            lock (_creating)
                _creating.Remove(name);
        }
    }
}
