using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Core.Wire;
using LogCluster.Protocol;

namespace LogCluster.Admin.Consumers;

/// <summary>
/// One member of a classic consumer group. It joins, assigns partitions as the leader, sends heartbeats, commits and leaves. Used by one
/// caller at a time, except for heartbeats.
/// </summary>
internal sealed class GroupMembership(AdminClient admin, string group, IReadOnlyList<string> topics, int sessionTimeoutMs = 30_000)
{
    private const string ProtocolType = "consumer";

    private const int RebalanceTimeoutMs = 60_000;
    private const short SubscriptionVersion = 1;
    private const short BatchedLeaveVersion = 3;

    /// <summary>The time between heartbeats: at most a third of the session timeout, so that two may be lost.</summary>
    public static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(3);

    private string _memberId = "";
    private int _generation = -1;
    private bool _hasJoined;

    /// <summary>The partitions of this member in the current generation.</summary>
    public IReadOnlyList<TopicPartition> Assignment { get; private set; } = [];

    /// <summary>Joins the group, and waits until all members have joined the new generation.</summary>
    public async Task JoinAsync()
    {
        var delay = new RetryDelay(admin.Cluster.Time, admin.Cluster.Timeout);
        _hasJoined = false;
        while (true)
        {
            var error = await TryJoinAsync();
            _hasJoined = error == ErrorCode.None;
            if (_hasJoined)
                return;
            if (error == ErrorCode.UnknownMemberId)
                _memberId = "";
            var isRetriable =
                error
                is ErrorCode.MemberIdRequired
                    or ErrorCode.UnknownMemberId
                    or ErrorCode.RebalanceInProgress
                    or ErrorCode.IllegalGeneration;
            if (!isRetriable || delay.IsOver)
                throw new AdminException($"Group {group}: {error.Describe()}.") { Error = error };
            await delay.WaitAsync();
        }
    }

    private async Task<ErrorCode> TryJoinAsync()
    {
        List<(string Member, IReadOnlyList<string> Topics)> members = [];
        var isLeader = false;
        var (error, _) = await admin.Cluster.Coordinators.CallAsync<object>(group, async coordinator =>
        {
            using var notice = admin.Cluster.Waits.Begin(() => $"all members of group {group} to join");
            using var response = await coordinator.SendAsync(
                JoinRequest(),
                timeout: TimeSpan.FromMilliseconds(RebalanceTimeoutMs) + admin.Cluster.Timeout
            );
            var joined = response.Body;
            if (joined.ErrorCode is ErrorCode.None or ErrorCode.MemberIdRequired)
                _memberId = joined.MemberId;
            _generation = joined.GenerationId;
            isLeader = joined.ErrorCode == ErrorCode.None && joined.Leader == joined.MemberId;
            members = [.. joined.Members.Select(member => (member.MemberId, SubscribedTopics(member.Metadata)))];
            return (joined.ErrorCode, null);
        });
        return error == ErrorCode.None ? await SyncAsync(isLeader ? await AssignAsync(members) : []) : error;
    }

    private JoinGroupRequest JoinRequest() =>
        new()
        {
            GroupId = group,
            MemberId = _memberId,
            SessionTimeoutMs = sessionTimeoutMs,
            RebalanceTimeoutMs = RebalanceTimeoutMs,
            ProtocolType = ProtocolType,
            Protocols =
            [
                new()
                {
                    Name = RangeAssignor.Name,
                    Metadata = VersionPrefix.Encode(new ConsumerProtocolSubscription { Topics = [.. topics] }, SubscriptionVersion),
                },
            ],
        };

    private static List<string> SubscribedTopics(ReadOnlyMemory<byte> metadata) =>
        VersionPrefix.Decode<ConsumerProtocolSubscription>(metadata)?.Topics ?? [];

    private async Task<List<SyncGroupRequest.SyncGroupRequestAssignment>> AssignAsync(
        List<(string Member, IReadOnlyList<string> Topics)> members
    )
    {
        var metadata = await admin.Cluster.DescribeAsync(members.SelectMany(member => member.Topics).Distinct(StringComparer.Ordinal));
        var counts = metadata.Topics.Values.ToDictionary(topic => topic.Name, topic => topic.Partitions.Count, StringComparer.Ordinal);
        var byMember = members.ToDictionary(member => member.Member, member => member.Topics, StringComparer.Ordinal);
        var assignments = new List<SyncGroupRequest.SyncGroupRequestAssignment>();
        foreach (var (member, partitions) in RangeAssignor.Assign(byMember, counts))
        {
            var assignment = new ConsumerProtocolAssignment();
            foreach (var (topic, indexes) in partitions.ByTopic())
                assignment.AssignedPartitions.Add(new() { Topic = topic, Partitions = indexes });
            assignments.Add(new() { MemberId = member, Assignment = VersionPrefix.Encode(assignment, SubscriptionVersion) });
        }

        return assignments;
    }

    private async Task<ErrorCode> SyncAsync(List<SyncGroupRequest.SyncGroupRequestAssignment> assignments)
    {
        var (error, mine) = await admin.Cluster.Coordinators.CallAsync<List<TopicPartition>>(group, async coordinator =>
        {
            var request = new SyncGroupRequest
            {
                GroupId = group,
                MemberId = _memberId,
                GenerationId = _generation,
                ProtocolType = ProtocolType,
                ProtocolName = RangeAssignor.Name,
                Assignments = assignments,
            };
            using var response = await coordinator.SendAsync(
                request,
                timeout: TimeSpan.FromMilliseconds(RebalanceTimeoutMs) + admin.Cluster.Timeout
            );
            return (response.Body.ErrorCode, response.Body.ErrorCode == ErrorCode.None ? Decode(response.Body.Assignment) : null);
        });
        Assignment = mine ?? [];
        return error;
    }

    private static List<TopicPartition> Decode(ReadOnlyMemory<byte> assignment)
    {
        if (assignment.IsEmpty)
            return [];
        var reader = new WireReader(assignment);
        var decoded = VersionPrefix.Read<ConsumerProtocolAssignment>(ref reader, out _);
        if (reader.Failed)
            throw new AdminException($"The assignment from the group leader cannot be read: {reader.Error}.");
        return
        [
            .. decoded.AssignedPartitions.SelectMany(topic =>
                topic.Partitions.Select(partition => new TopicPartition(topic.Topic, partition))
            ),
        ];
    }

    /// <summary>Sends a heartbeat, and returns false when the member has to join again.</summary>
    public async Task<bool> HeartbeatAsync()
    {
        var (error, _) = await admin.Cluster.Coordinators.CallAsync<object>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(
                new HeartbeatRequest
                {
                    GroupId = group,
                    MemberId = _memberId,
                    GenerationId = _generation,
                }
            );
            return (response.Body.ErrorCode, null);
        });
        return error == ErrorCode.None;
    }

    /// <summary>Commits offsets. Returns false if the group has rebalanced without this member, so another may read them again.</summary>
    public async Task<bool> TryCommitAsync(IReadOnlyDictionary<TopicPartition, GroupOffset> offsets) =>
        await CommitAsync(offsets) is ErrorCode.None;

    public Task<ErrorCode> CommitAsync(IReadOnlyDictionary<TopicPartition, GroupOffset> offsets) =>
        admin.Commits.TryCommitAsync(group, offsets, _memberId, _generation);

    /// <summary>Leaves the group, so that the others need not wait for the session timeout.</summary>
    public async Task LeaveAsync()
    {
        if (!_hasJoined)
            return;
        await admin.Cluster.Coordinators.CallAsync<object>(group, async coordinator =>
        {
            using var response = await coordinator.SendAsync(
                coordinator.Negotiate(ApiKey.LeaveGroup) >= BatchedLeaveVersion
                    ? new LeaveGroupRequest { GroupId = group, Members = [new() { MemberId = _memberId }] }
                    : new LeaveGroupRequest { GroupId = group, MemberId = _memberId }
            );
            return (response.Body.ErrorCode, null);
        });
    }
}

/// <summary>
/// Kafka's range assignor. Each subscribed member, in the order of their ids, gets consecutive partitions of a topic. The first members get
/// one more if the number does not divide evenly.
/// </summary>
internal static class RangeAssignor
{
    public const string Name = "range";

    public static SortedDictionary<string, List<TopicPartition>> Assign(
        IReadOnlyDictionary<string, IReadOnlyList<string>> topicsByMember,
        IReadOnlyDictionary<string, int> partitionCounts
    )
    {
        var assigned = new SortedDictionary<string, List<TopicPartition>>(
            topicsByMember.ToDictionary(member => member.Key, _ => new List<TopicPartition>(), StringComparer.Ordinal),
            StringComparer.Ordinal
        );
        foreach (var (topic, count) in partitionCounts.OrderBy(entry => entry.Key, StringComparer.Ordinal))
        {
            var members = topicsByMember
                .Where(member => member.Value.Contains(topic, StringComparer.Ordinal))
                .Select(member => member.Key)
                .Order(StringComparer.Ordinal)
                .ToList();
            var next = 0;
            for (var i = 0; i < members.Count; i++)
            {
                var share = count / members.Count + (i < count % members.Count ? 1 : 0);
                assigned[members[i]].AddRange(Enumerable.Range(next, share).Select(partition => new TopicPartition(topic, partition)));
                next += share;
            }
        }

        return assigned;
    }
}
