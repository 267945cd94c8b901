using LogCluster.Coordinators.ShareStates;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Core.Waiting;
using LogCluster.Metadata.Controllers;
using LogCluster.Metadata.Images;
using LogCluster.Node.Authorization;
using LogCluster.Node.Controllers;
using LogCluster.Node.Coordination;
using LogCluster.Node.Groups;
using LogCluster.Node.Links;
using LogCluster.Protocol;
using LogCluster.Protocol.Amqp;
using LogCluster.QueueService.Links;
using LogCluster.QueueService.Runtime;
using LogCluster.Rules;

namespace LogCluster.QueueService.Topologies;

/// <summary>
/// Creates and deletes a queue's topic and share group. Both store the queue id in a setting, so each step is idempotent, even across
/// leaders, and never affects another topic or group. A null result means that the caller should retry. Thread-safe.
/// </summary>
internal sealed class QueueProvisioner(AmqpContext node, NodeLinks links, LeaderRouter router)
{
    private const string FlushKey = "flush.policy";
    private const int PlacementRetryMs = 500;

    /// <summary>Fits the largest body with its properties.</summary>
    private const int MessageBytesMax = AmqpMessage.BodyBytesMax + (1 << 20);

    private ManagedTopics Managed => node.Services.ManagedTopics;

    public Uuid TopicIdOf(AmqpQueue queue) => queue.Record.OwnsTopic ? FindOwnTopic(queue)?.Id ?? default : queue.Record.TopicId;

    public async Task<ChangeResult?> TryCreateAsync(AmqpQueue queue)
    {
        // In older metadata, the topic and group of a restored queue look like a name collision, after which the queue is deleted.
        if (!await TryCatchUpAsync(queue))
            return null;
        if (await node.Services.OffsetsTopic.FindOrCreateAsync() is null || await node.ShareStateTopic.FindOrCreateAsync() is null)
            return null;
        if (!await MakeStatesDurableAsync())
            return null;
        if (
            queue.Record.OwnsTopic
            && FindOwnTopic(queue) is null
            && await TryCreateTopicAsync(queue, TopicFor(queue)) is not { Refusal: 0 } and var failed
        )
            return failed;
        if (queue.IsDelayQueue && await TryCreateTopicAsync(queue, DelayTopicFor(queue)) is not { Refusal: 0 } and var refused)
            return refused;
        if (!queue.Record.OwnsTopic && queue.IsLost(node.Image))
            return Refusal($"the topic or the node of {queue} is gone");
        if (!OwnsGroup(queue))
        {
            if (QueueResources.QueueIdOf(GroupOf(queue), node.Image) is not null)
                return GroupExists(queue.Record.Resource);
            if (await CallCoordinatorAsync(new CheckGroupUnused(queue.Record.Resource)) is not { Refusal: 0 } and var used)
                return used;
            if (await MarkGroupAsync(queue, $"{queue.Id}") is not ErrorCode.None and var error)
                return Outcome(error, $"the group of {queue} cannot be configured");
        }

        return OwnsGroup(queue) ? await TryCreateGroupAsync(queue) : null;
    }

    /// <summary>
    /// Enables flushing of the share state topic, unless the operator has set a policy. Otherwise a power failure could lose a delivery
    /// mark, and redeliveries would lack the redelivered flag. Returns false if the caller must retry.
    /// </summary>
    private async Task<bool> MakeStatesDurableAsync()
    {
        var states = ConfigResource.Topic(SystemTopic.ShareState.Name);
        if (node.Image.FindTopic(states.Name) is null || node.Image.ConfigsOf(states).ContainsKey(FlushKey))
            return true;
        return !(await ConfigureAsync(states, [(FlushKey, "group")])).IsRetriable();
    }

    public async Task<bool> TryDeleteAsync(AmqpQueue queue)
    {
        if (!await TryCatchUpAsync(queue))
            return false;
        var unmarking = Task.CompletedTask;
        if (OwnsGroup(queue))
        {
            if (await CallCoordinatorAsync(new DeleteQueueGroup(queue.Record.Resource)) is null)
                return false;
            unmarking = MarkGroupAsync(queue, id: null);
        }

        // Both changes can share one flush of the metadata log.
        try
        {
            foreach (var topic in OwnTopics(queue))
                await node.Services.Controller.DeleteTopicsAsync(new() { Topics = [new() { TopicId = topic.Id }] });
        }
        finally
        {
            await unmarking;
        }

        return !OwnsGroup(queue) && OwnTopics(queue) is [];
    }

    public Task<ChangeResult?> TryCreateGroupAsync(AmqpQueue queue) =>
        CallCoordinatorAsync(new CreateQueueGroup(queue.Record.Resource, TopicIdOf(queue)));

    /// <summary>Registers the handlers that run on the group coordinator.</summary>
    public void RegisterHandlers()
    {
        links.Handle<CheckGroupUnused, ChangeResult?>(request => CheckGroupUnusedAsync(request.GroupId));
        links.Handle<CreateQueueGroup, ChangeResult?>(request => CreateGroupAsync(request.GroupId, request.TopicId));
        links.Handle<DeleteQueueGroup, ChangeResult?>(request => DeleteGroupAsync(request.GroupId));
    }

    /// <summary>Waits until this node has the metadata on which the queue's record is based. Returns false after a timeout.</summary>
    private async Task<bool> TryCatchUpAsync(AmqpQueue queue)
    {
        await node.Services.Metadata.WaitUntilAsync(image => image.NextOffset >= queue.Record.MetadataOffset);
        return node.Image.NextOffset >= queue.Record.MetadataOffset;
    }

    private Task<ChangeResult?> CallCoordinatorAsync(GroupOperation request) =>
        links.CallAsync<ChangeResult>(node.Cluster.CoordinatorOf(SystemTopic.Offsets, request.GroupId), request);

    private async Task<ChangeResult?> CheckGroupUnusedAsync(string groupId)
    {
        var (error, partitions) = await node.Queues.Groups.PartitionsOfAsync(groupId);
        var isUsed = partitions.Any(partition => node.Image.TopicNamesById.ContainsKey(partition.TopicId));
        return isUsed ? GroupExists(groupId) : Outcome(error, "the group of the queue cannot be read");
    }

    /// <summary>Deletes a group, unless it has Kafka clients as members or is not a share group.</summary>
    private async Task<ChangeResult?> DeleteGroupAsync(string groupId)
    {
        var fault = await node.Queues.Groups.DeleteOffsetsAsync(groupId, topicIds: null);
        var error = fault?.Code ?? (await node.Services.Groups.DeleteGroupsAsync(new() { GroupsNames = [groupId] })).Results[0].ErrorCode;
        return Outcome(error, "the group of the queue cannot be deleted");
    }

    private async Task<ChangeResult?> CreateGroupAsync(string groupId, Uuid topicId)
    {
        if (node.Image.FindTopic(topicId) is not { } topic)
            return null;
        var partitions = topic.Partitions.Keys.ToDictionary(index => new TopicIdPartition(topic.Id, index), _ => ShareState.NoOffset);
        var error = (await node.Queues.Groups.AlterOffsetsAsync(groupId, partitions))?.Code ?? ErrorCode.None;
        if (error == ErrorCode.NonEmptyGroup)
        {
            var states = node.Queues.Services.States;
            var results = await partitions
                .Keys.Select(id => states.InitializeAsync(new(groupId, id), stateEpoch: 0, ShareState.NoOffset))
                .InOrderAsync();
            error = results.Find(result => result != ErrorCode.None);
        }

        return error == ErrorCode.GroupIdNotFound ? GroupExists(groupId) : Outcome(error, "the group of the queue cannot be created");
    }

    private async Task<ChangeResult?> TryCreateTopicAsync(AmqpQueue queue, ManagedTopic topic)
    {
        bool IsOwn() => OwnTopics(queue).Exists(own => own.Name == topic.Name);
        if (node.Image.FindTopic(topic.Name) is { } existing)
            return IsOwn() ? new() : await TryAdoptAsync(queue, existing, Managed.Plan(topic));
        if (await CreateTopicAsync(queue, topic) is not { } fault)
            return IsOwn() ? new() : null;
        // The brokers are enough, but one takes no replicas for now. A client would take 406 for its own mistake.
        if (fault.Code == ErrorCode.InvalidReplicationFactor && node.Image.Brokers.Count >= Managed.Plan(topic).ReplicationFactor)
        {
            await node.PauseAsync(PlacementRetryMs);
            return null;
        }

        return fault.Code == ErrorCode.InvalidTopicException
            ? Collision($"{fault.Message}")
            : Outcome(fault.Code, $"the topic of {queue} cannot be created: {fault.Message}");
    }

    /// <summary>
    /// Creates a queue's topic within its creator's quota. If the creator's permissions cover only the queue, which the frontend has
    /// checked, this node sends the request under its own identity.
    /// </summary>
    private Task<Fault?> CreateTopicAsync(AmqpQueue queue, ManagedTopic topic)
    {
        var sender = CreatorOf(queue);
        var access = node.Services.Authorizer.AccessOf(sender);
        var permission = queue.IsDelayQueue ? new(queue.VirtualHost, queue.Record.DelayedExchange) : queue.Permission;
        return
            (
                queue.AclName == queue.Record.Topic
                && !AmqpAccess
                    .OfOwner(node.Services.Authorizer, queue.Record.Creator, sender.Request)
                    .Permits(AclOperation.Create, permission)
            )
            || access.Allows(AclOperation.Create, Resource.Cluster)
            || access.Allows(AclOperation.Create, Resource.Topic(queue.Record.Topic))
            ? Managed.CreateAsync(topic, sender)
            : Managed.CreateAsNodeAsync(topic, PayerOf(sender.Caller));
    }

    private static QuotaEntity? PayerOf(Caller creator) =>
        creator.Principal == AmqpAccess.Installer.Principal ? null : new(creator.Principal.Name, AmqpContext.ClientId);

    /// <summary>
    /// Adopts a placeholder topic without settings or records. The topic is not recreated, so its consumers continue, and a concurrently
    /// produced record becomes a queue message.
    /// </summary>
    private async Task<ChangeResult?> TryAdoptAsync(AmqpQueue queue, TopicImage existing, CreateTopicsRequest.CreatableTopic wanted)
    {
        var (resource, partition) = (ConfigResource.Topic(existing.Name), new TopicPartition(existing.Name, 0));
        var taken = Collision($"the topic '{existing.Name}' exists; to read it as a queue, declare one with the argument x-topic");
        if (
            existing is not { IsPlaceholder: true, Partitions.Count: 1 }
            || Math.Max(existing.Partitions[0].Replicas.Length, existing.Partitions[0].TargetReplicationFactor) < wanted.ReplicationFactor
            || !node.Image.ConfigsOf(resource).IsEmpty
            || !MayAdopt(queue, existing)
        )
            return taken;
        if (!(await new EndOffsets(node.Partitions, router).FindAsync([partition])).TryGetValue(partition, out var offsets))
            return null;
        if (offsets.End > 0)
            return taken;
        var error = await ConfigureAsync(resource, wanted.Configs.Select(setting => (setting.Name, setting.Value)));
        return error == ErrorCode.None && FindOwnTopic(queue) is null ? null : Outcome(error, $"the topic of {queue} cannot be configured");
    }

    /// <summary>
    /// Returns whether the queue's creator may already read and write the topic, since queue permissions will grant access to it.
    /// </summary>
    private bool MayAdopt(AmqpQueue queue, TopicImage topic)
    {
        var access = node.Services.Authorizer.AccessOf(CreatorOf(queue));
        return access.Allows(AclOperation.Read, Resource.Topic(topic.Name))
            && access.Allows(AclOperation.Write, Resource.Topic(topic.Name));
    }

    private static Sender CreatorOf(AmqpQueue queue) => new(Caller.TryParse(queue.Record.Creator)!, AmqpContext.ClientId, "AMQP");

    private static ManagedTopic TopicFor(AmqpQueue queue) => ManagedTopic.Queue(queue.Record.Topic, queue.Id, MessageBytesMax);

    private static ManagedTopic DelayTopicFor(AmqpQueue queue) =>
        ManagedTopic.QueueDelay(queue.Record.DelayTopic, queue.Id, queue.Record.Topic, MessageBytesMax);

    private List<TopicImage> OwnTopics(AmqpQueue queue) =>
        [.. new[] { queue.IsDelayQueue ? queue.FindWriteTopic(node.Image) : null, FindOwnTopic(queue) }.OfType<TopicImage>()];

    private Task<ErrorCode> MarkGroupAsync(AmqpQueue queue, string? id) => ConfigureAsync(GroupOf(queue), [(AmqpTopics.QueueIdKey, id)]);

    /// <summary>Alters the settings of a topic or group. A null value removes its key.</summary>
    private async Task<ErrorCode> ConfigureAsync(ConfigResource resource, IEnumerable<(string Key, string? Value)> settings)
    {
        var changes = settings.Select(setting => new SettingChange(setting.Key, setting.Value));
        return (await node.Cluster.ConfigureAsync(resource, changes))?.Code ?? ErrorCode.None;
    }

    private TopicImage? FindOwnTopic(AmqpQueue queue)
    {
        var image = node.Image;
        var topic = queue.Record.OwnsTopic ? image.FindTopic(queue.Record.Topic) : null;
        var isOwn = queue.Record.TopicId.IsZero
            ? QueueResources.QueueIdOf(ConfigResource.Topic(queue.Record.Topic), image) == $"{queue.Id}"
            : topic?.Id == queue.Record.TopicId;
        return isOwn ? topic : null;
    }

    private bool OwnsGroup(AmqpQueue queue) => QueueResources.QueueIdOf(GroupOf(queue), node.Image) == $"{queue.Id}";

    private static ConfigResource GroupOf(AmqpQueue queue) => new(ConfigResource.GroupType, queue.Record.Resource);

    private static ChangeResult? Outcome(ErrorCode error, string failure) =>
        error == ErrorCode.None ? new()
        : error.IsRetriable() ? null
        : Refusal($"{failure} ({error})");

    private static ChangeResult GroupExists(string id) =>
        Collision($"the group '{id}' exists and is not this queue's; choose another name");

    /// <summary>Creates a name collision result, after which the frontend retries once with a hashed name.</summary>
    private static ChangeResult Collision(string text) =>
        new()
        {
            Refusal = (short)ReplyCode.PreconditionFailed,
            Text = text,
            NameCollides = true,
        };

    private static ChangeResult Refusal(string text) => TopologyMachine.Refusal(ReplyCode.PreconditionFailed, text);
}
