using System.Globalization;
using System.Text.Json.Nodes;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Handles the requests by which tools list clients, and call one consumer on any node.</summary>
internal sealed class ClientAdminHandler(
    RocketMqContext node,
    ClientTable clients,
    LocalGroups groups,
    GroupCommands coordinator,
    LookupHandler lookups
)
{
    /// <summary>Handles request 203.</summary>
    public async Task<Command> ListConsumersAsync(Request request)
    {
        var members = await MembersOfAsync(request, request.Group(GroupAccess.CheckGroupDescription));
        var subscriptions = members.SelectMany(member => member.Subscriptions).DistinctBy(one => one.Topic, StringComparer.Ordinal);
        return JsonBodies.Respond(
            new()
            {
                ["connectionSet"] = members.Select(ToJson).ToJson(),
                ["subscriptionTable"] = subscriptions.ToJson(one => Names.WireTopic(one.Topic), ToJson),
                ["consumeType"] = members[0].ConsumeType,
                ["messageModel"] = members[0].IsBroadcasting ? "BROADCASTING" : "CLUSTERING",
                ["consumeFromWhere"] = members[0].ConsumeFromWhere,
            }
        );
    }

    /// <summary>Handles request 204. Producer groups have no ACLs, so it requires DESCRIBE on the cluster.</summary>
    public async Task<Command> ListProducersAsync(Request request)
    {
        request.Require(AclOperation.Describe, Resource.Cluster);
        var call = new ListProducers { Group = Names.Identifier(request.Command["producerGroup"]) };
        var lists = await node
            .Image.Brokers.Values.Where(broker => !broker.IsFenced)
            .Select(broker => node.Links.CallAsync<RocketMqGroup>(broker.Id, call))
            .InOrderAsync();
        var producers = lists
            .SelectMany(list => list?.Clients ?? throw RemotingException.Of(ErrorCode.RequestTimedOut, "list the producers of all nodes"))
            .ToList();
        return producers.Count > 0
            ? JsonBodies.Respond(
                new() { ["connectionSet"] = producers.DistinctBy(one => one.Id, StringComparer.Ordinal).Select(ToJson).ToJson() }
            )
            : throw new RemotingException(ResponseCode.SystemError, $"The producer group {call.Group} has no connections.");
    }

    /// <summary>
    /// Handles request 307. The status contains the consumer's settings and stack traces, so it requires READ on the group.
    /// </summary>
    public async Task<Command> GetStatusAsync(Request request)
    {
        await MembersOfAsync(request, request.Group(GroupAccess.CheckGroupCommit));
        return await CallConsumerAsync(
            request,
            new(RequestCode.GetConsumerStatus) { ["jstackEnable"] = request.Command.Flag("jstackEnable") ? "true" : "false" },
            topic: ""
        );
    }

    /// <summary>Handles request 309, which delivers one message to one consumer again.</summary>
    public async Task<Command> ConsumeDirectlyAsync(Request request)
    {
        var id = request.Command["msgId"];
        if (
            id.Length != 32
            || !long.TryParse(id.AsSpan(16), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var position)
        )
            throw RemotingException.Invalid("The field msgId must be an offset message id.");
        var call = new Command(RequestCode.ConsumeDirectly)
        {
            ["msgId"] = id,
            ["brokerName"] = Names.Broker,
            Body = await lookups.ReadAsync(request, position),
        };
        return await CallConsumerAsync(request, call, Names.KafkaTopic(request.Command["topic"]));
    }

    public Task<RocketMqGroup> ListLocalAsync(ListProducers call) =>
        Task.FromResult(
            new RocketMqGroup
            {
                Clients = clients
                    .Where(client => client.Id is not null && client.IsProducerOf(call.Group))
                    .ConvertAll(client => client.Describe(client.Id!)),
            }
        );

    /// <summary>Calls a consumer if it is connected to this node.</summary>
    public async Task<OfferResult> AcceptAsync(OfferToConsumer offer)
    {
        var group = groups.Find(offer.Group);
        var consumer = clients
            .Where(client => client.Id == offer.ClientId)
            .Find(client =>
                group?.MemberOf(client) is { } member
                && member.Id == offer.ClientId
                && group.IsAccepted(member)
                && (offer.Topic.Length == 0 || client.Allows(AclOperation.Read, offer.Topic))
            );
        if (consumer is null)
            return new();
        var response = await consumer.CallAsync(CommandCodec.Read(offer.Frame))
            ?? new(ResponseCode.SystemError) { Remark = "The consumer did not respond in time." };
        return new()
        {
            IsAccepted = true,
            Frame = CommandCodec.ToBytes(
                new((ResponseCode)response.Code) { Remark = Excerpt.Of(response.Remark ?? ""), Body = response.Body }
            ),
        };
    }

    private static JsonObject ToJson(RocketMqGroup.Client client) =>
        new()
        {
            ["clientId"] = client.Id,
            ["clientAddr"] = $"{new PeerAddress(client.Host, client.Port)}",
            ["language"] = client.Language,
            ["version"] = client.Version,
        };

    private static JsonObject ToJson(RocketMqGroup.Subscription subscription) =>
        new()
        {
            ["topic"] = Names.WireTopic(subscription.Topic),
            ["expressionType"] = subscription.Type,
            ["subString"] = subscription.Expression,
            ["tagsSet"] = (
                subscription.Type == MessageFilter.TagType ? MessageFilter.TagsOf(subscription.Expression) : [with(StringComparer.Ordinal)]
            ).ToJson(),
        };

    private async Task<List<RocketMqGroup.Client>> MembersOfAsync(Request request, string group)
    {
        var members = (await coordinator.InspectAsync(group)).Clients;
        var subscribed = members
            .SelectMany(member => member.Subscriptions, (_, one) => one.Topic)
            .Where(topic => RocketMqTopics.GroupOf(topic) != group);
        if (request.Access.CheckGroupTopics(subscribed) is { } denial)
            throw RemotingException.Of(denial.Code, $"describe the topics of group/{group}");
        return members.Count > 0
            ? members
            : throw new RemotingException(ResponseCode.ConsumerOffline, $"The consumer group {Names.WireGroup(group)} is not online.");
    }

    private async Task<Command> CallConsumerAsync(Request request, Command call, string topic)
    {
        var (group, clientId) = (request.Group(GroupAccess.CheckGroupCommit), Names.Identifier(request.Command["clientId"]));
        (call["consumerGroup"], call["clientId"]) = (Names.WireGroup(group), clientId);
        return
            await clients.OfferAsync(
                new OfferToConsumer
                {
                    Group = group,
                    ClientId = clientId,
                    Topic = topic,
                    Frame = CommandCodec.ToBytes(call),
                }
            )
                is { } result
            ? CommandCodec.Read(result.Frame)
            : throw new RemotingException(ResponseCode.ConsumerOffline, $"The consumer {clientId} is not online.");
    }
}
