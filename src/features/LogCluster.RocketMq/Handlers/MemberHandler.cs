using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Groups;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Handlers;

/// <summary>Handles heartbeats, the member list from which clients allocate queues, and the queue locks of orderly consumers.</summary>
internal sealed class MemberHandler(TopicDirectory topics, LocalGroups groups, GroupCommands coordinator)
{
    /// <summary>The only member of a paused group. With an empty list, clients would keep their queues.</summary>
    private const string PausedMember = "paused";

    /// <summary>How long a lock request is retried. Clients wait one second for the response.</summary>
    private const int LockRetryMs = 800;

    /// <summary>Handles request 46, by which a starting consumer validates its SQL92 expression.</summary>
    public static Command CheckSubscription(Request request)
    {
        request.Command.ReadJson(json => Heartbeat.ReadSubscription(json.Member("subscriptionData") ?? default));
        return Command.Success();
    }

    /// <summary>Handles request 34. It registers all valid groups, and reports the first error.</summary>
    public async Task<Command> HeartbeatAsync(Request request)
    {
        var heartbeat = request.Command.ReadJson(json => Heartbeat.Read(json, request.Client.Describe));
        request.Client.Connection.Activity.Name = request.Client.Id = heartbeat.ClientId;
        heartbeat.ProducerGroups.ForEach(request.Client.AddProducerGroup);
        var errors = await heartbeat.Consumers.Select(consumer => TryJoinAsync(request, consumer.Group, consumer.Client)).InOrderAsync();
        return heartbeat.Errors.Concat(errors).FirstOrDefault(error => error is not null) is { } first ? throw first : Command.Success();
    }

    /// <summary>Handles request 35. It affects only the sender's connection, so it requires no permission.</summary>
    public async Task<Command> UnregisterAsync(Request request)
    {
        if (request.Command.Optional("producerGroup") is { } producers)
            request.Client.RemoveProducerGroup(producers);
        if (request.Command.Optional("consumerGroup") is { } consumers)
            await groups.LeaveAsync(request.Client, Names.KafkaGroup(consumers));
        return Command.Success();
    }

    /// <summary>
    /// Handles request 38. After an error or an empty list, clients keep their queues and retry. A starting client gets the empty list,
    /// because ali-ons never consumes if its first request fails. The Go client would drop its queues, so it gets neither.
    /// </summary>
    public async Task<Command> ListAsync(Request request)
    {
        var group = groups.Enter(request, Names.KafkaGroup(request.Command["consumerGroup"]));
        List<string> members;
        try
        {
            var view = await group.FlushAsync();
            members = view.IsPaused ? [PausedMember] : view.ClientIds;
        }
        catch (RemotingException e)
            when (e.Code == ResponseCode.Unavailable
                && group.View is null
                && !request.Command.Dialect.RequiresTimeout(RequestCode.GetConsumerList)
            )
        {
            members = [];
        }

        return JsonBodies.Respond(new() { ["consumerIdList"] = members.ToJson() });
    }

    /// <summary>Handles request 41.</summary>
    public async Task<Command> LockAsync(Request request)
    {
        var (group, client, queues) = ReadLockRequest(request);
        var call = new LockQueues
        {
            Group = group.Id,
            Client = client,
            RequestId = request.Command.Id,
            ConnectedAtMs = request.Client.ConnectedAtMs,
            Queues = queues.FindAll(queue => IsReadable(request, queue)),
        };
        var locked = await coordinator.CallAsync<LockedQueues>(group.Id, call, one => one.ErrorCode, LockRetryMs);
        return JsonBodies.Respond(
            new() { ["lockOKMQSet"] = locked.Queues.Select(queue => JsonBodies.QueueOf(queue.Topic, queue.Partition)).ToJson() }
        );
    }

    /// <summary>Handles request 42. The next owner must find this client's commits, so they are stored first.</summary>
    public async Task<Command> UnlockAsync(Request request)
    {
        var (group, client, queues) = ReadLockRequest(request);
        await group.FlushAsync(RocketMqContext.OneWayRetryMs);
        var call = new UnlockQueues
        {
            Group = group.Id,
            Client = client,
            RequestId = request.Command.Id,
            ConnectedAtMs = request.Client.ConnectedAtMs,
            Queues = queues,
        };
        await coordinator.CallAsync<LockedQueues>(group.Id, call, one => one.ErrorCode, RocketMqContext.OneWayRetryMs);
        return Command.Success();
    }

    private async Task<RemotingException?> TryJoinAsync(Request request, string id, RocketMqGroup.Client member)
    {
        try
        {
            var subscribed = member.Subscriptions.Select(one => one.Topic).Where(topic => RocketMqTopics.GroupOf(topic) is null);
            if (request.Access.CheckGroupMember(id, subscribed) is { } denial)
            {
                groups.Find(id)?.Leave(request.Client);
                return RemotingException.Of(denial.Code, $"join group/{id} and describe its topics as {member.User}");
            }

            var group = groups.Enter(request, id);
            if (group.Join(request.Client, member) || !group.IsAccepted(member))
                await group.FlushAsync();
            return group.IsAccepted(member)
                ? null
                : new(
                    ResponseCode.NoPermission,
                    $"Cannot join the group {id}: another user has the client id {member.Id}, or the group is at a size limit."
                );
        }
        catch (RemotingException e)
        {
            return e;
        }
    }

    private (LocalGroup Group, RocketMqGroup.Client Client, List<RocketMqGroup.Queue> Queues) ReadLockRequest(Request request)
    {
        var (group, clientId, queues) = request.Command.ReadJson(json =>
            (
                Names.KafkaGroup(json.Text("consumerGroup")),
                Names.Identifier(json.Text("clientId")),
                json.Items("mqSet")
                    .Select(one => new RocketMqGroup.Queue { Topic = Names.KafkaTopic(one.Text("topic")), Partition = one.Int("queueId") })
                    .ToList()
            )
        );
        request.Client.Id ??= clientId;
        return (groups.Enter(request, group), request.Client.Describe(clientId), queues);
    }

    /// <summary>Checks one queue of a lock request. A deleted topic must not prevent the renewal of the other locks.</summary>
    private bool IsReadable(Request request, RocketMqGroup.Queue queue)
    {
        try
        {
            topics.QueueOf(request, queue.Topic, queue.Partition, AclOperation.Read);
            return true;
        }
        catch (RemotingException)
        {
            return false;
        }
    }
}
