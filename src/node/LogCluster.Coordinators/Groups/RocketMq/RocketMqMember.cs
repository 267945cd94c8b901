using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.Rules;

namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>One client of a RocketMQ group, with its connections and queue locks. Times are monotonic milliseconds.</summary>
internal sealed class RocketMqMember(string id, string user, string host)
{
    /// <summary>How long a node's report keeps a member connected. Nodes report every second.</summary>
    public const int SessionTimeoutMs = 10_000;

    /// <summary>Stands for the nodes that reported to the previous coordinator.</summary>
    private const int UnknownNode = -1;

    private readonly SortedDictionary<int, (MemberReport.Member Report, long ExpiresMs)> _reports = [];

    public string Id => id;

    /// <summary>The user who first presented this client id.</summary>
    public string User => user;

    public bool IsConnected => _reports.Count > 0;

    /// <summary>The client's description from its heartbeats; null while it is disconnected.</summary>
    public RocketMqGroup.Client? Client => _reports.Values.FirstOrDefault().Report?.Client;

    /// <summary>The known filter for each topic whose queues the member shares with its group.</summary>
    public IEnumerable<RocketMqGroup.Subscription> Filters =>
        Client is { IsBroadcasting: false } client
            ? client
                .Subscriptions.Where(subscription => !subscription.IsPlaceholder)
                .Concat(_reports.Values.SelectMany(one => one.Report.PulledFilters))
                .Where(filter => !RocketMqTopics.IsRetry(filter.Topic))
                .DistinctBy(filter => filter.Topic, StringComparer.Ordinal)
            : [];

    public SortedDictionary<TopicPartition, QueueLease> Locks { get; } = [];

    /// <summary>Rebuilds a member after a failover, with a full session and the given lock expiry time.</summary>
    public static RocketMqMember Load(ClassicMember stored, long monotonicMs, long locksExpireMs)
    {
        var assignment = ConsumerProtocol.ReadAssignment(stored.Assignment) ?? new();
        var data = VersionPrefix.Decode<RocketMqMemberData>(assignment.UserData ?? default) ?? new();
        var member = new RocketMqMember(stored.Id, data.User, stored.ClientHost.TrimStart('/'));
        foreach (var held in data.Locks)
            member.Locks[new(held.Topic, held.Partition)] = new(
                held.Connection,
                held.RequestId,
                held.StartedAtMs,
                locksExpireMs,
                held.HasEarlierGrant ? locksExpireMs : monotonicMs
            );
        if (!data.IsConnected)
            return member;
        var topics = ConsumerProtocol.ReadSubscription(stored.MetadataOf(ConsumerProtocol.RocketMq))?.Topics ?? [];
        // The filters are not stored. If they differed, the member may want any message until its node reports it again.
        var isPlaceholder = data.DifferingSubscriptions.Length == 0;
        var report = new MemberReport.Member
        {
            Client = new()
            {
                Id = stored.Id,
                IsBroadcasting = data.IsBroadcasting,
                Subscriptions =
                [
                    .. topics.Select(topic => new RocketMqGroup.Subscription { Topic = topic, IsPlaceholder = isPlaceholder }),
                ],
            },
            Queues = [.. assignment.Partitions().Select(one => new RocketMqGroup.Queue { Topic = one.Topic, Partition = one.Partition })],
        };
        member.Connect(UnknownNode, report, monotonicMs);
        return member;
    }

    public void Connect(int node, MemberReport.Member report, long monotonicMs)
    {
        _reports.Remove(UnknownNode);
        _reports[node] = (report, monotonicMs + SessionTimeoutMs);
    }

    public void Disconnect(int node) => _reports.Remove(node);

    public void Expire(long monotonicMs)
    {
        foreach (var (node, _) in _reports.Where(report => report.Value.ExpiresMs <= monotonicMs).ToList())
            _reports.Remove(node);
        foreach (var (queue, _) in Locks.Where(held => held.Value.ExpiresMs <= monotonicMs).ToList())
            Locks.Remove(queue);
    }

    /// <summary>Encodes the member like a Kafka consumer, whose assignment lists the queues that it pulls.</summary>
    public GroupMetadataValue.MemberMetadata ToRecord(bool isPaused, bool subscriptionsDiffer, long monotonicMs)
    {
        var pulled = _reports.Values.SelectMany(one => one.Report.Queues, (_, queue) => new TopicPartition(queue.Topic, queue.Partition));
        var data = new RocketMqMemberData
        {
            User = user,
            IsConnected = IsConnected,
            IsBroadcasting = Client?.IsBroadcasting == true,
            DifferingSubscriptions = subscriptionsDiffer ? RocketMqSubscriptions.Describe(this) : "",
        };
        foreach (var (queue, held) in Locks)
            data.Locks.Add(
                new()
                {
                    Topic = queue.Topic,
                    Partition = queue.Partition,
                    Connection = held.Connection,
                    RequestId = held.RequestId,
                    StartedAtMs = held.StartedAtMs,
                    HasEarlierGrant = held.EarlierGrantsExpireMs > monotonicMs,
                }
            );
        var topics = Client?.Subscriptions.Select(subscription => subscription.Topic) ?? [];
        return new()
        {
            MemberId = id,
            ClientId = id,
            ClientHost = $"/{host}",
            SessionTimeout = SessionTimeoutMs,
            RebalanceTimeout = SessionTimeoutMs,
            Subscription = VersionPrefix.Encode(new ConsumerProtocolSubscription { Topics = [.. topics.Order(StringComparer.Ordinal)] }),
            Assignment = ConsumerProtocol.WriteAssignment(isPaused ? [] : pulled.Distinct().Order(), VersionPrefix.Encode(data)),
        };
    }
}
