using LogCluster.Coordinators.Groups;
using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Topics;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Groups;

/// <summary>Forwards authorized group commands to the group coordinator, and serves them there. Thread-safe.</summary>
internal sealed class GroupCommands(RocketMqContext node)
{
    public void Register()
    {
        var (links, groups) = (node.Links, node.Services.Groups.RocketMq);
        links.Handle<MemberReport, MemberList>(groups.ReportAsync);
        links.Handle<LockQueues, LockedQueues>(groups.LockAsync);
        links.Handle<UnlockQueues, LockedQueues>(groups.UnlockAsync);
        links.Handle<InspectGroup, RocketMqGroup>(groups.InspectAsync);
        links.Handle<ResetGroupOffsets, RocketMqGroup>(call => groups.ResetAsync(call, RequesterOf(call.Caller, RequestCode.ResetOffsets)));
        links.Handle<CreateSubscriptionGroup, SubscriptionGroupList>(async call =>
            new() { ErrorCode = await groups.CreateAsync(call.Group, RequesterOf(call.Caller, RequestCode.UpdateGroup)) }
        );
        links.Handle<DeleteSubscriptionGroup, SubscriptionGroupList>(async call =>
        {
            var requester = RequesterOf(call.Caller, RequestCode.DeleteGroup);
            // A gRPC group first loses its share states. If that fails, the coordinator refuses to delete it.
            if (node.Image.ConfigOfGroup(call.Group, node.Config).RocketmqGrpcGroup)
                await node.Queues.DeleteOffsetsAsync(call.Group, topicIds: null, requester);
            var deleted = await node.Services.Groups.DeleteGroupsAsync(new() { GroupsNames = [call.Group] }, requester);
            return new() { ErrorCode = deleted.Results[0].ErrorCode };
        });
        links.Handle<ListSubscriptionGroups, SubscriptionGroupList>(async call =>
        {
            var (error, ids) = await groups.ListAsync(call.Topic);
            return new() { ErrorCode = error, Groups = ids };
        });
    }

    /// <summary>Calls the coordinator once. Returns null if it is unreachable.</summary>
    public async Task<T?> TryCallAsync<T>(string group, IMessage call)
        where T : class =>
        await node.Services.OffsetsTopic.FindOrCreateAsync() is not null
            ? await node.Links.CallAsync<T>(node.Cluster.CoordinatorOf(SystemTopic.Offsets, group), call)
            : null;

    /// <summary>Calls the coordinator with retries. Throws <see cref="RemotingException"/> for an error.</summary>
    public async Task<T> CallAsync<T>(string group, IMessage call, Func<T, ErrorCode> errorOf, int retryMs = RocketMqContext.RetryMs)
        where T : class
    {
        var response = await node.RetryRequestAsync(() => TryCallAsync<T>(group, call), ErrorOf, retryMs);
        RemotingException.ThrowIfFailed(ErrorOf(response), $"use the group {Names.WireGroup(group)}");
        return response!;

        ErrorCode ErrorOf(T? one) => one is null ? ErrorCode.CoordinatorNotAvailable : errorOf(one);
    }

    public Task<RocketMqGroup> InspectAsync(string group) =>
        CallAsync<RocketMqGroup>(group, new InspectGroup { Group = group }, found => found.ErrorCode);

    /// <summary>Returns a group's committed offset; null if it has none.</summary>
    public async Task<long?> FindCommitAsync(string group, MessageQueue queue) =>
        // Only the lookup of one queue retries while the coordinator does not know the topic, and so lists no offsets for it.
        await FindOffsetAsync(group, queue) is null
            ? null
            : (await InspectAsync(group)).Positions.Find(one => one.TopicId == queue.TopicId && one.Partition == queue.Partition)?.Offset;

    /// <summary>Returns the offset at which a group continues, which may be the log start; null if its consumers decide.</summary>
    public async Task<long?> FindOffsetAsync(string group, MessageQueue queue)
    {
        if (!queue.Exists)
            return null;
        var call = new InspectGroup
        {
            Group = group,
            Queue = new() { Topic = queue.Topic, Partition = queue.Partition },
        };
        return (await CallAsync<RocketMqGroup>(group, call, found => found.ErrorCode))
            .Positions.Find(one => one.TopicId == queue.TopicId)
            ?.Offset;
    }

    /// <summary>Lists the RocketMQ groups that the caller may see. Fails if any coordinator is unavailable.</summary>
    public async Task<List<string>> ListAsync(Request request, string? topic = null)
    {
        var lists = await node.RetryRequestAsync(() => Coordinators().Select(ListOneAsync).InOrderAsync(), FirstError);
        RemotingException.ThrowIfFailed(FirstError(lists), "list the groups of all coordinators");
        return [.. lists.SelectMany(list => list.Groups).Distinct(StringComparer.Ordinal).Where(group => request.Access.ListsGroup(group))];

        IEnumerable<NodeId> Coordinators() =>
            node.Image.FindTopic(SystemTopic.Offsets.Name)?.Partitions.Values.Select(shard => shard.Leader).Distinct() ?? [];

        async Task<SubscriptionGroupList> ListOneAsync(NodeId coordinator) =>
            await node.Links.CallAsync<SubscriptionGroupList>(coordinator, new ListSubscriptionGroups { Topic = topic })
            ?? new() { ErrorCode = ErrorCode.CoordinatorNotAvailable };

        static ErrorCode FirstError(List<SubscriptionGroupList> all) =>
            all.Select(list => list.ErrorCode).FirstOrDefault(error => error != ErrorCode.None);
    }

    private Requester RequesterOf(string caller, RequestCode code)
    {
        var sender = RocketMqContext.SenderOf(caller, $"RocketMQ {code}");
        return new(sender.Caller, RocketMqContext.ClientId, change =>
            node.Services.Authorizer.Audit.Changed(sender.Caller, sender.Request, change)
        );
    }
}
