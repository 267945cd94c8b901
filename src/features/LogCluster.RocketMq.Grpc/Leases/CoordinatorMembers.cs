using LogCluster.Coordinators.Groups;
using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Controllers;
using LogCluster.Node.Runtime;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;

namespace LogCluster.RocketMq.Grpc.Leases;

/// <summary>
/// Serves member reports on the group coordinator. Each report is a joining heartbeat of a share group, which creates the missing share
/// state and lists the member; leases ignore the assignment. The first report marks the group for leases. The coordinator also remembers
/// the reported filters in memory, so that no member skips a message that another member wants. Thread-safe.
/// </summary>
internal sealed class CoordinatorMembers(GrpcContext grpc, ShareGroupPart queues)
{
    /// <summary>How long a filter counts after it was last seen. It covers several reports and a coordinator failover.</summary>
    public const int FilterMemoryMs = 15_000;

    private const int FiltersPerTopicMax = 64;
    private const int JoinEpoch = 0;
    private const int LeaveEpoch = -1;

    private static readonly Fault OtherClients = new(
        ErrorCode.InconsistentGroupProtocol,
        "Kafka, AMQP or Remoting clients use this group. Choose another group name, or delete the group"
    );

    /// <summary>When each filter of a group and a topic was last reported.</summary>
    private readonly Dictionary<(string Group, string Topic), Dictionary<string, long>> _filters = [];
    private readonly MemoryCharge _memory = new(grpc.Node.Budgets.Clients);
    private bool _isSweeping;

    private RocketMqContext Node => grpc.Node;

    public void Register()
    {
        grpc.Links.Handle<ReportLeaseMember, LeaseMembership>(ReportAsync);
        grpc.Links.Handle<ListLeaseFilters, LeaseFilters>(call =>
            Task.FromResult(new LeaseFilters { Filters = FiltersOf(call.Group, call.Topic) })
        );
    }

    private async Task<LeaseMembership> ReportAsync(ReportLeaseMember report)
    {
        if (report.Subscriptions is [])
            return Respond(await HeartbeatAsync(report, LeaveEpoch, topics: null));
        if (Node.Image.Features.GetValueOrDefault(FeatureLevels.ShareVersionName) == 0)
            return Respond(new(ErrorCode.UnsupportedVersion, "the cluster serves no share groups; run logctl cluster finalize"));
        if (await queues.StateTopic.FindOrCreateAsync() is null)
            return Respond(new(ErrorCode.CoordinatorNotAvailable, null));
        // A redrive sends dead letters to the retry topic.
        var topics = report.Subscriptions.ConvertAll(one => one.Topic);
        topics.Add(RocketMqTopics.RetriesOf(report.Group));
        if ((await MarkAsync(report) ?? await HeartbeatAsync(report, JoinEpoch, topics) ?? Remember(report)) is { } fault)
            return Respond(fault);
        var (error, initialized) = await queues.Engine.Groups.PartitionsOfAsync(report.Group);
        var byTopic = initialized.ToLookup(id => id.TopicId, id => id.Partition);
        var described =
            from topic in topics.Select(Node.Image.FindTopic).OfType<TopicImage>()
            select new LeaseMembership.Topic
            {
                TopicId = topic.Id,
                Partitions = [.. byTopic[topic.Id]],
                Filters = FiltersOf(report.Group, topic.Name),
            };
        return new() { ErrorCode = error, Topics = [.. described] };
    }

    private static LeaseMembership Respond(Fault? fault) =>
        new() { ErrorCode = fault?.Code ?? ErrorCode.None, ErrorMessage = fault?.Message };

    private bool IsMarked(string group) => grpc.ConfigOf(group).RocketmqGrpcGroup;

    /// <summary>Marks a new group before it has share state, because the mark decides where the group starts.</summary>
    private async Task<Fault?> MarkAsync(ReportLeaseMember report)
    {
        if (queues.Engine.Services.Declarations.IsDeclared(report.Group))
            return OtherClients;
        if (IsMarked(report.Group))
            return null;
        var retries = RocketMqTopics.RetriesOf(report.Group);
        var (error, initialized) = await queues.Engine.Groups.PartitionsOfAsync(report.Group);
        if (error != ErrorCode.None)
            return new(error, null);
        if (initialized.Any(id => id.TopicId != Node.Image.FindTopic(retries)?.Id) && !IsMarked(report.Group))
            return OtherClients;
        await DeleteIfUnusedAsync(report);
        // This join fails for a group of another type, and applies the limits on groups.
        if (await HeartbeatAsync(report, JoinEpoch, [retries]) is { } refusal)
            return refusal;
        try
        {
            var group = new ConfigResource(ConfigResource.GroupType, report.Group);
            if (await Node.Cluster.ConfigureAsync(group, new SettingChange(QueueSettings.LeasedKey, "true")) is { } fault)
                return fault;
        }
        catch (Exception e) when (e.IsControllerFault())
        {
            return ControllerFaults.Of(e);
        }

        var isKnown = await Node.PollAsync(RetryPolicy.Every(10), Node.MonotonicMs + 1_000, () => IsMarked(report.Group));
        return isKnown ? null : new(ErrorCode.CoordinatorLoadInProgress, null);
    }

    /// <summary>Deletes a group without members and offsets, as mqadmin creates it, so that it can become a share group.</summary>
    private async Task DeleteIfUnusedAsync(ReportLeaseMember report)
    {
        var groups = Node.Services.Groups;
        var (_, remoting) = await groups.RocketMq.ListAsync(topic: null);
        if (!remoting.Contains(report.Group, StringComparer.Ordinal))
            return;
        if (
            await groups.RocketMq.InspectAsync(new() { Group = report.Group }) is
            { Exists: true, HasLocks: false, Clients: [], Positions: [] }
        )
            await groups.DeleteGroupsAsync(new() { GroupsNames = [report.Group] }, RequesterOf(SenderOf(report)));
    }

    private static Sender SenderOf(ReportLeaseMember report) => RocketMqContext.SenderOf(report.Caller, "RocketMQ group membership");

    private Requester RequesterOf(Sender sender) =>
        new(sender.Caller, RocketMqContext.ClientId, change =>
            Node.Services.Authorizer.Audit.Changed(sender.Caller, sender.Request, change)
        );

    private async Task<Fault?> HeartbeatAsync(ReportLeaseMember report, int epoch, List<string>? topics)
    {
        var sender = SenderOf(report);
        if (Node.Services.Authorizer.AccessOf(sender).CheckGroupMember(report.Group) is { } denial)
            return denial;
        var response = await queues.Engine.Groups.HeartbeatAsync(
            new()
            {
                GroupId = report.Group,
                MemberId = report.MemberId,
                MemberEpoch = epoch,
                SubscribedTopicNames = topics,
            },
            new ClientIdentity(report.ClientId, $"/{sender.Caller.Host}"),
            RequesterOf(sender)
        );
        return response.ErrorCode switch
        {
            ErrorCode.None => null,
            ErrorCode.GroupIdNotFound => OtherClients,
            var code => new(code, response.ErrorMessage),
        };
    }

    private Fault? Remember(ReportLeaseMember report)
    {
        lock (_filters)
        {
            if (!_isSweeping)
                Node.Spawn(SweepAsync);
            _isSweeping = true;
            foreach (var subscription in report.Subscriptions)
            {
                var key = (report.Group, subscription.Topic);
                var seenMs = _filters.GetValueOrDefault(key) ?? (_filters[key] = new(StringComparer.Ordinal));
                var addedBytes = seenMs.ContainsKey(subscription.Filter) ? 0 : BytesOf(subscription.Filter);
                if (addedBytes > 0 && (seenMs.Count == FiltersPerTopicMax || addedBytes > _memory.Budget.FreeBytes))
                    return new(ErrorCode.InvalidRequest, "its members use too many different filters");
                _memory.Set(_memory.Bytes + addedBytes);
                seenMs[subscription.Filter] = Node.MonotonicMs;
            }

            return null;
        }
    }

    private static long BytesOf(string filter) => Message.OverheadBytes + (sizeof(char) * filter.Length);

    private List<string> FiltersOf(string group, string topic)
    {
        lock (_filters)
            return [.. _filters.GetValueOrDefault((group, topic))?.Keys.AsEnumerable() ?? []];
    }

    private async Task SweepAsync()
    {
        while (await Node.PauseAsync(FilterMemoryMs / 3))
        {
            lock (_filters)
            {
                foreach (var (key, seenMs) in _filters)
                {
                    foreach (var (filter, _) in seenMs.Where(seen => Node.MonotonicMs - seen.Value > FilterMemoryMs))
                        seenMs.Remove(filter);
                    if (seenMs.Count == 0)
                        _filters.Remove(key);
                }

                _memory.Set(_filters.Values.SelectMany(seenMs => seenMs.Keys).Sum(BytesOf));
                _isSweeping = _filters.Count > 0;
                if (!_isSweeping)
                    return;
            }
        }
    }
}
