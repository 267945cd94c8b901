using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Clients;
using LogCluster.Simulation.Clusters;
using LogCluster.Simulation.Groups;

namespace LogCluster.Simulation.Consumers;

/// <summary>
/// A consumer that lives many times, each time with the new or the classic protocol. It commits, revokes late, hangs, leaves and crashes.
/// It also repeats old commits, as a zombie does.
/// </summary>
/// <param name="instanceId">A static member always uses the new protocol.</param>
internal sealed class SimulatedConsumer(
    ClusterWorkload workload,
    OwnershipLedger ledger,
    string name,
    string? instanceId,
    int classicPercent
) : CoordinatorClient(workload, name)
{
    /// <summary>The session timeout and the rebalance timeout.</summary>
    public const int TimeoutMs = 8_000;

    public const string GroupId = "group";
    private const string Topic = ClusterPlan.GroupTopic;
    private const short OffsetsVersion = 9;

    /// <summary>A little less than the timeouts, because timers count whole milliseconds from the start of a turn.</summary>
    private static readonly TimeSpan Lease = TimeSpan.FromMilliseconds(TimeoutMs - 100);

    private readonly SortedDictionary<int, (Incarnation By, int Epoch, long Offset)> _lastCommits = [];
    private Incarnation _me = new("");
    private SortedSet<int> _assigned = [];
    private bool _isClassic;
    private bool _isInSync;
    private bool _hasToAcknowledge;
    private bool _hangs;
    private bool _isFenced;

    /// <summary>Stops the consumer permanently: true with a leave, false like a crash.</summary>
    public bool? Leaves { get; set; }

    /// <summary>Null while the consumer joins, revokes, or has no contact.</summary>
    public IReadOnlySet<int>? Settled => _isInSync && _me.Owned.SetEquals(_assigned) && Now < _me.LeaseEnd ? _me.Owned : null;

    private TimeSpan Now => Workload.World.Now;

    protected override async Task RunAsync()
    {
        for (var life = 0; Leaves is null; life++)
        {
            _isInSync = false;
            await Delay(Random.Next(2_000));
            _isClassic = instanceId is null && Random.Next(100) < classicPercent;
            (_me, _assigned, _isFenced, _hangs) = (new(_isClassic ? "" : $"{Name}-{life}"), [], false, !_isClassic && Sometimes(8));
            while (Leaves is null && !_isFenced && !Sometimes(25))
            {
                await (_isClassic ? HeartbeatClassicAsync() : HeartbeatAsync());
                await UseOffsetsAsync();
                await Delay(Random.Next(300, 1_200));
                // The member may have been fenced without knowing it.
                _isFenced |= !_hangs && _me.Owned.Count > 0 && Now >= _me.LeaseEnd;
            }
            _me.LeaseEnd = Now;
            if (Leaves ?? Random.Next(3) > 0)
                await LeaveAsync();
        }
    }

    private bool Sometimes(int odds) => !Workload.IsEnding && Random.Next(odds) == 0;

    private async Task HeartbeatAsync()
    {
        var (request, sentAt) = (HeartbeatOf(_me.Epoch), Now);
        if (!_isInSync)
            (request.RebalanceTimeoutMs, request.SubscribedTopicNames) = (TimeoutMs, [Topic]);
        if (!_isInSync || _hasToAcknowledge)
            request.TopicPartitions = _me.Owned.Count == 0 ? [] : [new() { TopicId = History.Topics[0].Id, Partitions = [.. _me.Owned] }];
        var response = await AskAsync(GroupType, GroupId, request, version: 1);
        _isInSync = IsAccepted(Sometimes(20) ? null : response?.ErrorCode);
        if (!_isInSync)
            return;
        (_me.Epoch, _hasToAcknowledge) = (response!.MemberEpoch, false);
        if (response.Assignment is { } assignment)
            _assigned = [.. assignment.TopicPartitions.SelectMany(topic => topic.Partitions)];
        if (_me.Owned.IsSubsetOf(_assigned))
        {
            _hasToAcknowledge = response.Assignment is not null;
            Renew(sentAt);
        }
        else if (!_hangs && !Sometimes(2))
        {
            _me.Owned.IntersectWith(_assigned);
            _hasToAcknowledge = true;
        }
    }

    private ConsumerGroupHeartbeatRequest HeartbeatOf(int epoch) =>
        new()
        {
            GroupId = GroupId,
            MemberId = _me.Id,
            InstanceId = instanceId,
            MemberEpoch = epoch,
        };

    private async Task HeartbeatClassicAsync()
    {
        if (!_isInSync)
        {
            await JoinAsync();
            return;
        }
        var sentAt = Now;
        var response = await AskAsync(
            GroupType,
            GroupId,
            new HeartbeatRequest
            {
                GroupId = GroupId,
                MemberId = _me.Id,
                GenerationId = _me.Epoch,
            },
            version: 4
        );
        // A coordinator that still loads accepts every heartbeat.
        _isInSync = IsAccepted(response?.ErrorCode) && Now < _me.LeaseEnd;
        if (_isInSync)
            Renew(sentAt);
    }

    private async Task JoinAsync()
    {
        _me.Owned.Clear();
        var join = new JoinGroupRequest
        {
            GroupId = GroupId,
            MemberId = _me.Id,
            SessionTimeoutMs = TimeoutMs,
            RebalanceTimeoutMs = TimeoutMs,
            ProtocolType = GroupProtocol.Type,
            Protocols = [new() { Name = GroupProtocol.Assignor, Metadata = GroupProtocol.Subscription() }],
        };
        var joined = await AskAsync(GroupType, GroupId, join, version: 9);
        if (joined?.ErrorCode == ErrorCode.MemberIdRequired)
            _me.Id = joined.MemberId;
        if (!IsAccepted(joined?.ErrorCode))
            return;
        var sync = new SyncGroupRequest
        {
            GroupId = GroupId,
            MemberId = _me.Id,
            GenerationId = joined!.GenerationId,
        };
        var partitions = Cluster
            .Truth.Newest.Topics[Topic]
            .Partitions.Keys.ToLookup(index => index % Math.Max(joined.Members.Count, 1), index => new TopicPartition(Topic, index));
        foreach (var (place, member) in joined.Members.Index())
            sync.Assignments.Add(new() { MemberId = member.MemberId, Assignment = ConsumerProtocol.WriteAssignment(partitions[place]) });
        var sentAt = Now;
        var synced = await AskAsync(GroupType, GroupId, sync, version: 4);
        _isInSync = IsAccepted(synced?.ErrorCode);
        if (!_isInSync)
            return;
        _me.Epoch = joined.GenerationId;
        _assigned = [.. ConsumerProtocol.ReadAssignment(synced!.Assignment)!.Partitions().Select(partition => partition.Partition)];
        Renew(sentAt);
    }

    private bool IsAccepted(ErrorCode? error)
    {
        _isFenced |= error is ErrorCode.UnknownMemberId or ErrorCode.FencedMemberEpoch or ErrorCode.FencedInstanceId;
        if (
            error
            is ErrorCode.UnknownServerError
                or ErrorCode.GroupIdNotFound
                or ErrorCode.InvalidRequest
                or ErrorCode.InconsistentGroupProtocol
        )
            throw Workload.World.Fail($"{_me.Id} got {error}, which ends a real client");
        if (!HasOutdatedCoordinator(GroupId))
            return error == ErrorCode.None;
        ForgetCoordinators();
        return false;
    }

    private void Renew(TimeSpan sentAt)
    {
        _me.LeaseEnd = sentAt + Lease;
        foreach (var partition in _assigned.Except(_me.Owned).Where(_ => Now < _me.LeaseEnd).ToList())
        {
            Workload.World.Trace($"{_me.Id} gets partition {partition} in epoch {_me.Epoch}");
            ledger.OnAssigned(_me, partition);
            _me.Owned.Add(partition);
        }
    }

    private Task LeaveAsync() =>
        _isClassic
            ? AskAsync(GroupType, GroupId, new LeaveGroupRequest { GroupId = GroupId, MemberId = _me.Id }, version: 2)
            : AskAsync(
                GroupType,
                GroupId,
                HeartbeatOf(instanceId is null ? ModernMember.LeaveEpoch : ModernMember.StaticLeaveEpoch),
                version: 1
            );

    private async Task UseOffsetsAsync()
    {
        if (_isInSync && _me.Owned.Count > 0 && Now < _me.LeaseEnd && Random.Next(2) == 0)
        {
            var partition = _me.Owned.ElementAt(Random.Next(_me.Owned.Count));
            await FetchAsync(partition);
            var offset = ledger.BeginCommit();
            if (await CommitAsync(_me, _me.Epoch, partition, offset))
            {
                ledger.OnCommitted(_me, partition, offset);
                _lastCommits[partition] = (_me, _me.Epoch, offset);
            }
        }
        await RepeatOldCommitAsync();
    }

    /// <summary>In its current epoch a member may commit for any partition, so only an older epoch or a fenced member must fail.</summary>
    private async Task RepeatOldCommitAsync()
    {
        var (partition, old) = _lastCommits.FirstOrDefault(last =>
            ledger.IsOvertaken(last.Value.By, last.Key, last.Value.Offset)
            && (last.Value.Epoch < last.Value.By.Epoch || (last.Value.By.Owned.Contains(last.Key) && last.Value.By != _me))
        );
        if (old.By is null)
            return;
        _lastCommits.Remove(partition);
        if (await CommitAsync(old.By, old.Epoch, partition, old.Offset))
            throw Workload.World.Fail($"{old.By.Id} rewound partition {partition} with a commit of epoch {old.Epoch}");
    }

    private async Task<bool> CommitAsync(Incarnation member, int epoch, int partition, long offset)
    {
        var response = await AskAsync(
            GroupType,
            GroupId,
            GroupProtocol.Commit(GroupId, member.Id, instanceId, epoch, [(partition, offset)]),
            OffsetsVersion
        );
        return response is { Topics: [{ Partitions: [{ ErrorCode: ErrorCode.None }] }] };
    }

    private async Task FetchAsync(int partition)
    {
        var committed = ledger.CommittedOf(partition);
        var request = new OffsetFetchRequest
        {
            Groups = [new() { GroupId = GroupId, Topics = [new() { Name = Topic, PartitionIndexes = [partition] }] }],
        };
        var response = await AskAsync(GroupType, GroupId, request, OffsetsVersion);
        if (
            response is { Groups: [{ Topics: [{ Partitions: [{ ErrorCode: ErrorCode.None } only] }] }] }
            && !HasOutdatedCoordinator(GroupId)
        )
            ledger.OnFetched(partition, only.CommittedOffset, committed);
    }
}
