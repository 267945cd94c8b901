using System.Text.Json;
using System.Text.Json.Nodes;
using LogCluster.Metadata.Configuration;
using LogCluster.Node.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Partitions;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Handles the requests by which tools create, list, inspect, reset and delete consumer groups.</summary>
internal sealed class GroupAdminHandler(RocketMqContext node, TopicDirectory topics, QueueReader reader, GroupCommands coordinator)
{
    /// <summary>The group settings that have only one supported value, with the alternative to changing them.</summary>
    private static readonly (string Name, string Value, string Advice)[] FixedSettings =
    [
        ("consumeEnable", "true", "use logctl groups pause"),
        ("retryQueueNums", "1", "a retry topic has one queue"),
        ("consumeTimeoutMinute", "15", "set consumeTimeout in the consumer"),
        ("notifyConsumerIdsChangedEnable", "true", "members are always notified"),
        ("brokerId", "0", "every node serves consumers"),
        ("whichBrokerWhenConsumeSlowly", "1", "every node serves consumers"),
        ("groupSysFlag", "0", "omit it"),
        ("subscriptionDataSet", "[]", "subscribe in the consumer"),
        ("attributes", "{}", "omit them"),
    ];

    /// <summary>
    /// Handles request 200, which creates a group. As in RocketMQ, its retry limit and ordering apply only to gRPC consumers, because
    /// Remoting consumers choose their own.
    /// </summary>
    public async Task<Command> UpdateAsync(Request request)
    {
        var (name, retriesMax, isOrdered, mayBroadcast) = request.Command.ReadJson(ReadConfig);
        var group = request.RequireGroup(GroupAccess.CheckGroupCommit, name);
        var (current, changes) = (SettingsOf(group), new List<SettingChange>());
        if (retriesMax.Length > 0 && retriesMax != $"{current.RocketmqGrpcRetriesMax}")
            changes.Add(new("rocketmq.grpc.retries.max", retriesMax));
        if (isOrdered is { } wanted && wanted != IsOrdered(current))
            changes.Add(new("share.ordering", wanted ? "key" : "none"));
        var changesBroadcasting = mayBroadcast == !current.RocketmqBroadcastEnable;
        // mqadmin forbids broadcasting by default, and creating a group must not require another permission for that.
        if (changes.Count > 0 || (changesBroadcasting && (mayBroadcast == true || await ExistsAsync(group))))
            request.Require(AclOperation.AlterConfigs, Resource.Group(group));
        if (changesBroadcasting)
            changes.Add(new("rocketmq.broadcast.enable", mayBroadcast == true ? "true" : "false"));
        var creation = new CreateSubscriptionGroup { Group = group, Caller = $"{request.Sender.Caller}" };
        if (!current.RocketmqGrpcGroup)
            await coordinator.CallAsync<SubscriptionGroupList>(group, creation, one => one.ErrorCode);
        if (changes.Count > 0)
            await node.StoreAsync(new(ConfigResource.GroupType, group), changes);
        return Command.Success();
    }

    /// <summary>Handles request 207, which deletes a group without members, and its offsets.</summary>
    public async Task<Command> DeleteAsync(Request request)
    {
        var group = request.Group(GroupAccess.CheckGroupDeletion, field: "groupName");
        var call = new DeleteSubscriptionGroup { Group = group, Caller = $"{request.Sender.Caller}" };
        await coordinator.CallAsync<SubscriptionGroupList>(group, call, one =>
            one.ErrorCode == ErrorCode.GroupIdNotFound ? ErrorCode.None : one.ErrorCode
        );
        return Command.Success();
    }

    /// <summary>Handles request 352.</summary>
    public async Task<Command> GetConfigAsync(Request request)
    {
        var group = request.Group(GroupAccess.CheckGroupDescription, field: "group");
        return (await coordinator.InspectAsync(group)).Exists
            ? JsonBodies.Respond(ConfigOf(group))
            : throw RemotingException.Of(ErrorCode.GroupIdNotFound, $"describe group/{group}");
    }

    /// <summary>Handles request 201.</summary>
    public async Task<Command> GetAllConfigsAsync(Request request) =>
        JsonBodies.Respond(new() { ["subscriptionGroupTable"] = (await coordinator.ListAsync(request)).ToJson(Names.WireGroup, ConfigOf) });

    /// <summary>Handles request 300.</summary>
    public async Task<Command> ListByTopicAsync(Request request)
    {
        var topic = Names.KafkaTopic(request.Command["topic"]);
        topics.Find(request, topic, AclOperation.Describe);
        return JsonBodies.Respond(new() { ["groupList"] = (await coordinator.ListAsync(request, topic)).Select(Names.WireGroup).ToJson() });
    }

    /// <summary>Handles request 208: the committed offset and the end offset of each queue.</summary>
    public async Task<Command> GetProgressAsync(Request request)
    {
        var id = request.Group(GroupAccess.CheckGroupDescription);
        var group = await coordinator.InspectAsync(id);
        // Such a group acknowledges single messages, so no offset describes its progress.
        if (SettingsOf(id).RocketmqGrpcGroup && group is { Clients: [], Positions: [] })
            throw RemotingException.Unsupported("reporting the progress of a gRPC group; use logctl groups describe");
        var committed = group.Positions.ToDictionary(
            position => new TopicPartition(position.Topic, position.Partition),
            position => position.Offset
        );
        var named = (request.Command.Optional("topicList") ?? request.Command.Optional("topic"))
            ?.Split(';', StringSplitOptions.RemoveEmptyEntries)
            .Select(Names.KafkaTopic);
        var names = named
            ?? committed
                .Keys.Select(queue => queue.Topic)
                .Intersect(topics.VisibleTo(request).Select(topic => topic.Name), StringComparer.Ordinal);
        var queues = names
            .Distinct(StringComparer.Ordinal)
            .SelectMany(name => topics.QueuesOf(request, name, AclOperation.Describe))
            .ToList();
        return JsonBodies.RespondWithOffsetTable(await queues.Select(RowOfAsync).InOrderAsync());

        async Task<(string, int, JsonNode)> RowOfAsync(MessageQueue queue)
        {
            var offset = committed.GetValueOrDefault(queue.Key);
            var last = await reader.LocateAsync(request, queue, offset: offset - 1);
            return (
                queue.Topic,
                queue.Partition,
                new JsonObject
                {
                    ["brokerOffset"] = last.EndOffset,
                    ["consumerOffset"] = offset,
                    ["pullOffset"] = offset,
                    ["lastTimestamp"] = Math.Max(0, last.TimestampMs),
                }
            );
        }
    }

    /// <summary>Handles request 222, which resets all queues or one queue to a time or an offset. The time -1 means the end.</summary>
    public async Task<Command> ResetAsync(Request request)
    {
        var (command, group) = (request.Command, request.Group(GroupAccess.CheckGroupCommit, field: "group"));
        var (topic, partition) = (Names.KafkaTopic(command["topic"]), command.Int("queueId", fallback: -1));
        var (timestampMs, offset) = (command.Long("timestamp", fallback: -1), partition < 0 ? -1 : command.Long("offset", fallback: -1));
        var queues = partition < 0 ? topics.QueuesOf(request, topic, AclOperation.Read) : [topics.QueueOf(request, AclOperation.Read)];
        var call = new ResetGroupOffsets
        {
            Group = group,
            Node = node.Self.Value,
            Caller = $"{request.Sender.Caller}",
            Command = $"{topic}{(partition < 0 ? "" : $"-{partition}")} to {(offset < 0 ? $"time {timestampMs}" : $"offset {offset}")}",
            MayAdvance = offset >= 0 || command.Flag("isForce"),
            Positions = await queues.Where(queue => queue.Exists).Select(FindPositionAsync).InOrderAsync(),
        };
        var reset = await coordinator.CallAsync<RocketMqGroup>(group, call, one => one.ErrorCode);
        return JsonBodies.RespondWithOffsetTable(
            reset.Positions.Select(position => (position.Topic, position.Partition, (JsonNode)position.Offset))
        );

        async Task<RocketMqGroup.Position> FindPositionAsync(MessageQueue queue)
        {
            var found = await reader.LocateAsync(request, queue, timestampMs);
            return offset < 0 ? queue.At(found.Offset)
                : offset >= found.StartOffset && offset <= found.EndOffset ? queue.At(offset)
                : throw RemotingException.Invalid($"The offsets of {queue} range from {found.StartOffset} to {found.EndOffset}.");
        }
    }

    private static (string Group, string RetriesMax, bool? IsOrdered, bool? MayBroadcast) ReadConfig(JsonElement json)
    {
        foreach (var (name, supported, advice) in FixedSettings)
        {
            if (json.Text(name) is { Length: > 0 } value && value != supported)
                throw RemotingException.Unsupported($"changing {name} of a group; {advice}");
        }

        if (json.Member("groupRetryPolicy") is { } policy && !IsDefaultRetryPolicy(policy))
            throw RemotingException.Unsupported("changing groupRetryPolicy of a group; set delayLevelWhenNextConsume in the listener");
        // RocketMQ itself never reads consumeFromMinEnable.
        return (
            Names.KafkaGroup(json.Text("groupName")),
            json.Text("retryMaxTimes"),
            FlagOf("consumeMessageOrderly"),
            FlagOf("consumeBroadcastEnable")
        );

        bool? FlagOf(string name) => json.Text(name) is { Length: > 0 } text ? text == "true" : null;
    }

    private async Task<bool> ExistsAsync(string group) =>
        SettingsOf(group).RocketmqGrpcGroup || (await coordinator.InspectAsync(group)).Exists;

    private static bool IsOrdered(GroupConfig settings) => settings.ShareOrdering == "key";

    private GroupConfig SettingsOf(string group) => node.Image.ConfigOfGroup(group, node.Config);

    private static bool IsDefaultRetryPolicy(JsonElement policy) =>
        policy.Text("type") is "" or "CUSTOMIZED" && policy.Text("customizedRetryPolicy") == "";

    private JsonObject ConfigOf(string group) =>
        new()
        {
            ["groupName"] = Names.WireGroup(group),
            ["consumeEnable"] = !node.Image.IsHeld(group),
            ["consumeBroadcastEnable"] = SettingsOf(group).RocketmqBroadcastEnable,
            ["retryQueueNums"] = 1,
            ["retryMaxTimes"] = SettingsOf(group).RocketmqGrpcRetriesMax,
            ["consumeMessageOrderly"] = IsOrdered(SettingsOf(group)),
        };
}
