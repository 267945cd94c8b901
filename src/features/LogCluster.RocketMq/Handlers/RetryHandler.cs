using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>
/// Handles failed deliveries. A message returns to its group through the group's retry topic, after a delay that grows with each attempt.
/// After the last attempt, it goes to the group's dead-letter topic. The response follows when the copy is stored.
/// </summary>
internal sealed class RetryHandler(
    TopicDirectory topics,
    TopicProvisioner provisioner,
    QueueReader reader,
    MessageStore store,
    GroupCommands coordinator,
    LocalGroups groups
)
{
    public const int DefaultRetriesMax = 16;

    /// <summary>The delay level of the first retry: ten seconds by default.</summary>
    private const int FirstLevel = 3;

    /// <summary>Handles request 36, which names the message by its physical offset.</summary>
    public async Task<Command> SendBackAsync(Request request)
    {
        var (command, group) = (request.Command, request.Group(GroupAccess.CheckGroupCommit, field: "group"));
        var position = PhysicalOffset.From(command.Long("offset"));
        var (queue, message) = await FindFailedAsync(request, group, position);
        if (queue.Topic != RocketMqTopics.RetriesOf(group))
            message.Properties[PropertyNames.RetryTopic] = Names.WireTopic(queue.Topic);
        message.Properties.TryAdd(PropertyNames.OriginId, PhysicalOffset.MessageIdOf(request.Client.StoreHost, position.Value));
        var level = command.Int("delayLevel", fallback: 0) is not 0 and var chosen ? chosen : FirstLevel + (long)message.Attempts;
        message.Attempts = int.CreateSaturating(message.Attempts + 1L);
        var isDead = level < 0 || IsExhausted(message, command.Int("maxReconsumeTimes", fallback: -1));
        await StoreAsync(request, group, message, isDead ? null : [store.TimingOf(store.SetRetryLevel(message, level))]);
        return Command.Success();
    }

    /// <summary>
    /// Stores a message that a consumer sends to its retry topic. An orderly consumer does so only after its last attempt.
    /// </summary>
    public async Task<long> ResendAsync(Request request, string group, Message message, List<(string, string)> timing, int retriesMax)
    {
        var isDead = IsExhausted(message, retriesMax) || (await coordinator.InspectAsync(group)).HasLocks;
        return await StoreAsync(request, group, message, isDead ? null : timing);
    }

    private static bool IsExhausted(Message message, int retriesMax) =>
        message.Attempts > (retriesMax < 0 ? DefaultRetriesMax : retriesMax);

    private static bool IsOffsetId(string id, PhysicalOffset position) =>
        !position.MayBeRounded && id.EndsWith($"{position.Value:X16}", StringComparison.OrdinalIgnoreCase);

    /// <summary>Reads a failed message. Its topic may have been recreated; after an error, the client sends its own copy.</summary>
    private async Task<(MessageQueue, Message)> FindFailedAsync(Request request, string group, PhysicalOffset position)
    {
        var id = request.Command.Optional("originMsgId") is { } given && !IsOffsetId(given, position) ? given : null;
        RemotingException? firstError = null;
        foreach (var topic in SourcesOf(request, group, position, hasId: id is not null))
        {
            try
            {
                var queue = topics.QueueOf(request, topic, position.Partition, AclOperation.Read);
                var message = MessageCodec.ReadStored(await reader.ReadOneAsync(request, queue, position.Offset));
                if (id is null || id == message[PropertyNames.UniqueKey])
                    return (queue, message);
                firstError ??= new(ResponseCode.NotFound, $"Offset {position.Offset} of {queue} contains another message.");
            }
            catch (RemotingException e) when (e.Code != ResponseCode.Unavailable)
            {
                firstError ??= e;
            }
        }

        throw firstError ?? RemotingException.Unsupported("a send-back without originTopic from a consumer of several topics");
    }

    /// <summary>
    /// Returns the topics that may contain a failed message, the most likely first. Older C++ clients name none, and a listener that
    /// forwards a message changes its topic. Only a message id can decide between several topics.
    /// </summary>
    private IEnumerable<string> SourcesOf(Request request, string group, PhysicalOffset position, bool hasId)
    {
        string[] named = request.Command.Optional("originTopic") is { } name ? [Names.KafkaTopic(name)] : [];
        if (position.IsRetry)
            return named.Where(RocketMqTopics.IsRetry).DefaultIfEmpty(RocketMqTopics.RetriesOf(group));
        var subscriptions = groups.Find(group)?.MemberOf(request.Client)?.Subscriptions ?? [];
        var subscribed = subscriptions.Select(one => one.Topic).Where(topic => !RocketMqTopics.IsRetry(topic)).ToList();
        return hasId ? subscribed.OrderBy(topic => !named.Contains(topic)).Union(named, StringComparer.Ordinal)
            : named is [] && subscribed is [_] ? subscribed
            : named;
    }

    /// <summary>Stores a retry or a dead letter, and returns its offset.</summary>
    /// <param name="timing">The exchange headers that delay the retry; empty for no delay, and null for a dead letter.</param>
    private async Task<long> StoreAsync(Request request, string group, Message message, List<(string, string)>? timing)
    {
        var source = message[PropertyNames.RetryTopic] is { } name ? Names.KafkaTopic(name) : null;
        // A dead letter requires the retry topic too, because a redrive sends it there.
        var retries = await provisioner.EnsureGroupTopicAsync(request, RocketMqTopics.RetriesOf(group), source);
        if (timing is [_, ..])
            return (await store.DeferAsync(request, retries, partition: 0, message, timing)).Offset;
        if (timing is [])
            return await store.AppendAsync(request, retries, partition: 0, [MessageRecords.ToRecord(message)]);
        var deadLetters = await provisioner.EnsureGroupTopicAsync(request, RocketMqTopics.DeadLettersOf(group), source);
        var reason = $"group {group} failed to process it in {Plural.Of(message.Attempts, "attempt")}";
        return await store.AppendAsync(
            request,
            deadLetters,
            partition: 0,
            [MessageRecords.ToRecord(message, (QueueHeaders.DeadTopic, retries.Name), (QueueHeaders.DeadReason, reason))]
        );
    }
}
