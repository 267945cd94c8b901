using System.Text.Json.Nodes;
using LogCluster.Node.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Handles the requests by which tools create, list, inspect and delete topics.</summary>
internal sealed class TopicAdminHandler(
    RocketMqContext node,
    TopicDirectory topics,
    TopicProvisioner provisioner,
    QueueReader reader,
    GroupCommands coordinator
)
{
    /// <summary>The topic attributes that name RocketMQ's defaults.</summary>
    private static readonly string[] NeutralAttributes = ["+queue.type=SimpleCQ", "+cleanup.policy=DELETE"];

    /// <summary>The value of <see cref="RocketMqTopics.MessageTypeKey"/> for each supported attribute.</summary>
    private static readonly Dictionary<string, string> MessageTypes = new(StringComparer.OrdinalIgnoreCase)
    {
        ["+message.type=NORMAL"] = "NORMAL",
        ["+message.type=FIFO"] = "FIFO",
        ["+message.type=DELAY"] = "DELAY",
        ["+message.type=TRANSACTION"] = "TRANSACTION",
        ["+message.type=MIXED"] = TopicDirectory.AnyMessageType,
        ["+message.type=UNSPECIFIED"] = TopicDirectory.AnyMessageType,
        ["-message.type"] = TopicDirectory.AnyMessageType,
    };

    public static Command RespondWithList(IEnumerable<string> names) => JsonBodies.Respond(new() { ["topicList"] = names.ToJson() });

    /// <summary>Handles request 17, which creates a topic or adds queues.</summary>
    public async Task<Command> UpdateAsync(Request request)
    {
        var command = request.Command;
        var (name, count) = (Names.KafkaTopic(command["topic"]), command.Int("writeQueueNums"));
        if (command.Int("readQueueNums") != count)
            throw RemotingException.Unsupported("different read and write queue counts");
        if ((command.Int("perm") & RouteHandler.ReadWrite) != RouteHandler.ReadWrite)
            throw RemotingException.Unsupported("read-only and write-only topics; use ACLs");
        if (command.Flag("order"))
            throw RemotingException.Unsupported("the topic setting order, which ordered messages do not require; omit it");
        if (command.Int("topicSysFlag", fallback: 0) != 0)
            throw RemotingException.Unsupported("unit topics; omit topicSysFlag");
        if (command.Optional("topicFilterType") is not (null or "SINGLE_TAG"))
            throw RemotingException.Unsupported("a topicFilterType other than SINGLE_TAG");
        var attributes = command.Optional("attributes")?.Split(',').Except(NeutralAttributes, StringComparer.OrdinalIgnoreCase).ToList()
            ?? [];
        if (attributes.Find(one => !MessageTypes.ContainsKey(one)) is { } attribute)
            throw RemotingException.Unsupported($"the topic attribute {Excerpt.Of(attribute)}");
        if (count is < 1 or > PhysicalOffset.PendingPartition || name == Names.DefaultTopic || name == node.ClusterName)
            throw RemotingException.Invalid(
                $"A topic requires a name that is not reserved, and 1 to {PhysicalOffset.PendingPartition} queues."
            );
        var isNew = node.Image.FindTopic(name) is null;
        var topic = RocketMqTopics.GroupOf(name) is not null
            ? await provisioner.EnsureGroupTopicAsync(request, name, source: null)
            : topics.Find(request, name, AclOperation.Describe) ?? await provisioner.CreateAsync(request, name, count);
        if (topic.Partitions.Count > count)
            throw RemotingException.Unsupported($"removing queues; {command["topic"]} has {topic.Partitions.Count}");
        if (attributes is [.., var typeAttribute])
            await SetMessageTypeAsync(request, name, MessageTypes[typeAttribute], isNew);
        if (topic.Partitions.Count == count)
            return Command.Success();
        var added = await node.Services.Topics.AddPartitionsAsync(
            request.Sender,
            new()
            {
                Topics =
                [
                    new()
                    {
                        Name = name,
                        Count = count,
                        Assignments = null,
                    },
                ],
            }
        );
        RemotingException.ThrowIfFailed(added.Results[0].ErrorCode, $"add queues to topic/{name}", added.Results[0].ErrorMessage);
        return Command.Success();
    }

    /// <summary>Handles the requests 215 and 216. Tools send both, so a missing topic is no error.</summary>
    public async Task<Command> DeleteAsync(Request request)
    {
        if (topics.Find(request, Names.KafkaTopic(request.Command["topic"]), AclOperation.Describe) is not { } topic)
            return Command.Success();
        var result = (
            await node.Services.Topics.DeleteAsync(request.Sender, new() { Topics = [new() { Name = null, TopicId = topic.Id }] })
        ).Responses[0];
        if (result.ErrorCode != ErrorCode.UnknownTopicId)
            RemotingException.ThrowIfFailed(result.ErrorCode, $"delete topic/{topic.Name}", result.ErrorMessage);
        return Command.Success();
    }

    /// <summary>Handles the requests 206 and 224. Tools find groups by their retry topics, so each group has one in the list.</summary>
    public async Task<Command> ListAsync(Request request)
    {
        var retries = (await coordinator.ListAsync(request)).Select(RocketMqTopics.RetriesOf);
        return RespondWithList(
            topics.VisibleTo(request).Select(topic => topic.Name).Union(retries, StringComparer.Ordinal).Select(Names.WireTopic)
        );
    }

    /// <summary>Handles request 351.</summary>
    public Command GetConfig(Request request)
    {
        var name = Names.KafkaTopic(request.Command["topic"]);
        return JsonBodies.Respond(ConfigOf(name, topics.QueuesOf(request, name, AclOperation.Describe).Count));
    }

    /// <summary>Handles request 21.</summary>
    public Command GetAllConfigs(Request request) =>
        JsonBodies.Respond(
            new()
            {
                ["topicConfigTable"] = topics
                    .VisibleTo(request)
                    .ToJson(topic => Names.WireTopic(topic.Name), topic => ConfigOf(topic.Name, topic.Partitions.Count)),
            }
        );

    /// <summary>Handles request 202: the offset range and the last store time of each queue.</summary>
    public async Task<Command> GetStatsAsync(Request request)
    {
        var queues = topics.QueuesOf(request, Names.KafkaTopic(request.Command["topic"]), AclOperation.Describe);
        return JsonBodies.RespondWithOffsetTable(await queues.Select(RowOfAsync).InOrderAsync());

        async Task<(string, int, JsonNode)> RowOfAsync(MessageQueue queue)
        {
            var last = await reader.LocateAsync(request, queue, offset: long.MaxValue);
            return (
                queue.Topic,
                queue.Partition,
                new JsonObject
                {
                    ["minOffset"] = last.StartOffset,
                    ["maxOffset"] = last.EndOffset,
                    ["lastUpdateTimestamp"] = Math.Max(0, last.TimestampMs),
                }
            );
        }
    }

    /// <param name="isNew">Whether the request has created the topic, which permits choosing its settings.</param>
    private async Task SetMessageTypeAsync(Request request, string topic, string type, bool isNew)
    {
        if (topics.MessageTypeOf(topic) == type)
            return;
        if (!isNew)
            request.Require(AclOperation.AlterConfigs, Resource.Topic(topic));
        await node.StoreAsync(ConfigResource.Topic(topic), new SettingChange(RocketMqTopics.MessageTypeKey, type));
    }

    private JsonObject ConfigOf(string topic, int queueCount) =>
        new()
        {
            ["topicName"] = Names.WireTopic(topic),
            ["readQueueNums"] = queueCount,
            ["writeQueueNums"] = queueCount,
            ["perm"] = RouteHandler.ReadWrite,
            ["attributes"] = new JsonObject { ["message.type"] = topics.MessageTypeOf(topic) },
        };
}
