using LogCluster.Core.Buffers;
using LogCluster.DeliveryEngine.Queues;
using LogCluster.Metadata.Controllers;
using LogCluster.RocketMq.Clients;
using LogCluster.RocketMq.Grpc.Runtime;
using LogCluster.RocketMq.Grpc.Wire;
using LogCluster.RocketMq.Messages;
using LogCluster.RocketMq.Runtime;
using LogCluster.RocketMq.Wire;

namespace LogCluster.RocketMq.Grpc.Leases;

/// <summary>
/// Represents one consumer in its share group, on the consumer's node. Until the consumer ends, it reports to the coordinator and renews
/// leases every few seconds. Thread-safe.
/// </summary>
internal sealed class GroupMember
{
    private const int ReportIntervalMs = 5_000;

    /// <summary>The time without a receive after which a topic counts as unsubscribed, because no request announces that.</summary>
    private const int UnusedMsMax = 300_000;

    private const int TopicsMax = 1_000;

    private readonly GrpcContext _grpc;
    private readonly Caller _caller;
    private readonly string _clientId;
    private readonly string _memberId;
    private readonly MemoryCharge _memory;
    private readonly Dictionary<string, (Subscription Subscription, long UsedMs)> _topics = new(StringComparer.Ordinal);

    private long _leaseCount;

    /// <summary>The partitions whose share state exists, by topic id.</summary>
    private volatile Dictionary<Uuid, List<int>> _initialized = [];

    public GroupMember(GrpcContext grpc, Caller caller, string clientId, string group)
    {
        (_grpc, _caller, _clientId, Group, _memberId) = (grpc, caller, clientId, group, $"{grpc.Node.NewId()}");
        _memory = new(grpc.Node.Budgets.Clients.ShareOf(caller.Principal));
        Router = new(grpc, caller, group);
        Renewal = new(grpc.Node, Router);
    }

    public string Group { get; }

    public LeaseRouter Router { get; }

    public AutoRenewal Renewal { get; }

    public string NewLeaseId() => ShareLeases.IdOf(_memberId, Interlocked.Increment(ref _leaseCount));

    /// <summary>Subscribes to a topic, and waits until the group can lease from it. The caller has checked the permissions.</summary>
    public async ValueTask<Subscription> SubscribeAsync(TopicImage topic, string filter)
    {
        var (subscription, isNew) = Use(topic.Name, filter);
        if (!isNew && IsInitialized())
            return subscription;
        try
        {
            var response = await _grpc.Node.RetryRequestAsync(ReportAsync, ErrorOf);
            if (response.ErrorCode == ErrorCode.InconsistentGroupProtocol)
                throw new StatusException(V2.Code.IllegalConsumerGroup, $"Cannot join {Names.WireGroup(Group)}: {response.ErrorMessage}.");
            RemotingException.ThrowIfFailed(ErrorOf(response), $"join the group {Names.WireGroup(Group)}", response.ErrorMessage);
            return subscription;
        }
        catch
        {
            // The subscription does not know the other members' filters yet.
            lock (_topics)
                _topics.Remove(topic.Name);
            throw;
        }

        bool IsInitialized() => _initialized.GetValueOrDefault(topic.Id) is [_, ..];

        ErrorCode ErrorOf(LeaseMembership one) =>
            one.ErrorCode == ErrorCode.None && !IsInitialized() ? ErrorCode.CoordinatorLoadInProgress : one.ErrorCode;
    }

    /// <summary>Fetches the other members' current filters. Returns false if the coordinator does not know them.</summary>
    public async Task<bool> RefreshFiltersAsync(string topic, Subscription subscription)
    {
        var coordinator = _grpc.Node.Cluster.CoordinatorOf(SystemTopic.Offsets, Group);
        var listed = await _grpc.Links.CallAsync<LeaseFilters>(coordinator, new ListLeaseFilters { Group = Group, Topic = topic });
        // A new coordinator lists nothing until the members have reported again.
        if (listed?.Filters.Contains(subscription.Filter, StringComparer.Ordinal) != true)
            return false;
        subscription.OnReported(listed.Filters, _grpc.Node.MonotonicMs);
        return true;
    }

    /// <summary>Decides who receives a redriven message: a member that subscribes to its original topic. No filter discards it.</summary>
    public Interest InterestInRetry(Message message)
    {
        if (message[PropertyNames.RetryTopic] is not { } origin)
            return Interest.Own;
        Subscription? subscription;
        lock (_topics)
            subscription = _topics.FirstOrDefault(topic => Names.WireTopic(topic.Key) == origin).Value.Subscription;
        return subscription is null || subscription.InterestIn(message) == Interest.OtherMember ? Interest.OtherMember : Interest.Own;
    }

    /// <summary>Returns the partitions of a topic from which the group can lease. New partitions appear with the next report.</summary>
    public IEnumerable<TopicIdPartition> PartitionsOf(TopicImage topic) =>
        _initialized.GetValueOrDefault(topic.Id)?.Select(index => new TopicIdPartition(topic.Id, index)) ?? [];

    /// <summary>Keeps the membership and the leases alive until the consumer ends, and then leaves the group.</summary>
    public async Task RunAsync(CancellationToken ended)
    {
        while (!_grpc.Node.IsStopped)
        {
            await _grpc.Node.PauseAsync(ReportIntervalMs, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            lock (_topics)
            {
                foreach (var (topic, (_, usedMs)) in _topics)
                {
                    if (ended.IsCancellationRequested || _grpc.Node.MonotonicMs - usedMs > UnusedMsMax)
                        _topics.Remove(topic);
                }

                ChargeMemory();
            }

            await Task.WhenAll(ReportAsync(), ended.IsCancellationRequested ? Task.CompletedTask : Renewal.RenewAsync());
            if (ended.IsCancellationRequested)
                break;
        }

        lock (_topics)
            _memory.Set(0);
    }

    private (Subscription Subscription, bool IsNew) Use(string topic, string filter)
    {
        lock (_topics)
        {
            var known = _topics.GetValueOrDefault(topic).Subscription;
            if (known is null && _topics.Count == TopicsMax)
                throw new StatusException(V2.Code.BadRequest, $"A consumer may subscribe to at most {TopicsMax} topics.");
            var subscription = known?.Filter == filter ? known : new(filter);
            if (subscription != known && subscription.SizeBytes > _memory.Budget.FreeBytes)
                throw Request.OutOfMemory(_memory.Budget);
            _topics[topic] = (subscription, _grpc.Node.MonotonicMs);
            if (subscription != known)
                ChargeMemory();
            return (subscription, subscription != known);
        }
    }

    private void ChargeMemory() => _memory.Set(_topics.Values.Sum(topic => topic.Subscription.SizeBytes));

    private async Task<LeaseMembership> ReportAsync()
    {
        var report = new ReportLeaseMember
        {
            Caller = $"{_caller}",
            Group = Group,
            MemberId = _memberId,
            ClientId = _clientId,
        };
        lock (_topics)
        {
            foreach (var (topic, (subscription, _)) in _topics)
                report.Subscriptions.Add(new() { Topic = topic, Filter = subscription.Filter });
        }

        var node = _grpc.Node;
        var response = await node.Services.OffsetsTopic.FindOrCreateAsync() is not null
            ? await _grpc.Links.CallAsync<LeaseMembership>(node.Cluster.CoordinatorOf(SystemTopic.Offsets, Group), report)
            : null;
        if (response is { ErrorCode: ErrorCode.None })
            Apply(response, node);
        return response ?? new() { ErrorCode = ErrorCode.CoordinatorNotAvailable };
    }

    private void Apply(LeaseMembership membership, RocketMqContext node)
    {
        lock (_topics)
        {
            // Reports may overlap, so an older response must not remove a topic.
            var initialized = _initialized.Where(known => node.Image.FindTopic(known.Key) is not null).ToDictionary();
            foreach (var topic in membership.Topics)
            {
                initialized[topic.TopicId] = topic.Partitions;
                if (node.Image.FindTopic(topic.TopicId) is { } found)
                    _topics.GetValueOrDefault(found.Name).Subscription?.OnReported(topic.Filters, node.MonotonicMs);
            }

            _initialized = initialized;
        }
    }
}
