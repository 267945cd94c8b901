using LogCluster.Coordinators.Groups.Classic;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;

namespace LogCluster.Coordinators.Groups.RocketMq;

/// <summary>
/// Tracks the members and queue locks of a classic group whose protocol is <c>rocketmq</c> (docs/internals/rocketmq.md). RocketMQ clients
/// allocate queues themselves, so the group never rebalances. Each command changes this model, and then stores it as the group record.
/// <code>
/// member state    condition                              effect
/// connected       a node reported it in the last 10 s    it is in the member list
/// disconnected    no report, but an unexpired lock       it remains in the record, so that a new coordinator knows the lock
/// removed         neither
/// </code>
/// <para>Invariant: a queue has at most one lock. Every grant and renewal is committed first, so a deposed coordinator grants none.</para>
/// </summary>
internal sealed class RocketMqMembership
{
    private const int ExpiryIntervalMs = 5_000;

    /// <summary>The time in which the nodes learn of a pause, and their clients drop their queues and commit.</summary>
    private const int RevocationMs = 3_000;

    private readonly ClassicGroup _group;
    private readonly SortedDictionary<string, RocketMqMember> _members = new(StringComparer.Ordinal);
    private bool _hasTimer;
    private long? _pausedSinceMs;

    public RocketMqMembership(ClassicGroup group, GroupDecisionBuilder decision)
    {
        _group = group;
        var monotonicMs = decision.Timers.ElapsedMs;
        foreach (var stored in group.Members)
            _members.Add(stored.Id, RocketMqMember.Load(stored, monotonicMs, monotonicMs + decision.Rules.QueueLockAfterLoadingMs));
        ScheduleExpiry(decision);
    }

    public IEnumerable<RocketMqMember> Connected => _members.Values.Where(member => member.IsConnected);

    public bool HasLocks => _members.Values.Any(member => member.Locks.Count > 0);

    /// <summary>The last offset reset by a RocketMQ tool; null if this coordinator has seen none.</summary>
    public RecentReset? LastReset { get; set; }

    public bool HasRevokedAll(long monotonicMs) => monotonicMs - _pausedSinceMs >= RevocationMs;

    public RocketMqMember? HolderOf(TopicPartition queue) => _members.Values.FirstOrDefault(member => member.Locks.ContainsKey(queue));

    /// <summary>Replaces the members that are connected to one node.</summary>
    /// <param name="mayGrow">False ignores new members.</param>
    public void Report(MemberReport report, bool mayGrow, GroupDecisionBuilder decision)
    {
        foreach (var member in _members.Values)
            member.Disconnect(report.Node);
        foreach (var reported in report.Members.Where(one => mayGrow || _members.ContainsKey(one.Client.Id)))
            Admit(reported.Client, decision)?.Connect(report.Node, reported, decision.Timers.ElapsedMs);
        Store(decision, isForced: false);
    }

    /// <summary>Grants the requested locks that no other member holds, and returns their queues.</summary>
    public List<RocketMqGroup.Queue> Lock(LockQueues request, GroupDecisionBuilder decision)
    {
        if (Admit(request.Client, decision) is not { } member)
            return [];
        var origin = new LockOrigin(ConnectionOf(request.Client), request.ConnectedAtMs, request.RequestId);
        var granted = request.Queues.FindAll(queue => (HolderOf(new(queue.Topic, queue.Partition)) ?? member) == member);
        foreach (var queue in granted.Select(queue => new TopicPartition(queue.Topic, queue.Partition)))
        {
            var held = member.Locks.GetValueOrDefault(queue, QueueLease.None);
            member.Locks[queue] = held.Renewed(origin, decision.Timers.ElapsedMs + GroupRules.QueueLockMs);
        }

        Store(decision, isForced: granted.Count > 0);
        return granted;
    }

    /// <summary>Releases locks, unless the client may have requested them again since it sent this request.</summary>
    public void Unlock(UnlockQueues request, GroupDecisionBuilder decision)
    {
        if (Admit(request.Client, decision) is not { } member)
            return;
        var origin = new LockOrigin(ConnectionOf(request.Client), request.ConnectedAtMs, request.RequestId);
        foreach (var queue in request.Queues.Select(queue => new TopicPartition(queue.Topic, queue.Partition)))
        {
            if (member.Locks.TryGetValue(queue, out var held) && decision.Rules.MayUnlock(held.Precedes(origin)))
                member.Locks[queue] = held.Released();
        }

        Store(decision, isForced: false);
    }

    /// <summary>Builds the record of a RocketMQ group. An empty group retains the protocol, so that its offsets do not expire.</summary>
    public static GroupMetadataValue RecordOf(List<GroupMetadataValue.MemberMetadata> members, int generation, long timestampMs) =>
        new()
        {
            ProtocolType = ConsumerProtocol.Type,
            Protocol = ConsumerProtocol.RocketMq,
            Generation = generation,
            Leader = members.FirstOrDefault()?.MemberId,
            CurrentStateTimestamp = timestampMs,
            Members = members,
        };

    private static string ConnectionOf(RocketMqGroup.Client client) => $"{client.Host}:{client.Port}";

    /// <summary>Finds or adds a member. Returns null if the id belongs to another user, or the group is full.</summary>
    private RocketMqMember? Admit(RocketMqGroup.Client client, GroupDecisionBuilder decision)
    {
        if (_members.TryGetValue(client.Id, out var known))
            return known.User == client.User ? known : null;
        return _members.Count < decision.Settings.SizeMax ? _members[client.Id] = new(client.Id, client.User, client.Host) : null;
    }

    /// <summary>Removes expired reports, locks and members, and writes the group record if it has changed.</summary>
    private void Store(GroupDecisionBuilder decision, bool isForced)
    {
        var monotonicMs = decision.Timers.ElapsedMs;
        _pausedSinceMs = _group.IsHeldIn(decision.Image) ? _pausedSinceMs ?? monotonicMs : null;
        foreach (var member in _members.Values.ToList())
        {
            member.Expire(monotonicMs);
            if (!member.IsConnected && decision.Rules.MayRemoveDisconnected(holdsLocks: member.Locks.Count > 0))
                _members.Remove(member.Id);
        }

        var locked = new HashSet<TopicPartition>();
        Invariant.Check(_members.Values.SelectMany(member => member.Locks.Keys).All(locked.Add));
        ScheduleExpiry(decision);
        var (isPaused, subscriptionsDiffer) = (_pausedSinceMs is not null, RocketMqSubscriptions.Differ(Connected));
        var members = _members.Values.Select(member => member.ToRecord(isPaused, subscriptionsDiffer, monotonicMs)).ToList();
        if (isForced || members.Count != _group.Members.Count || !members.TrueForAll(IsStored))
            decision.Apply(GroupRecords.Group(_group.Id, RecordOf(members, _group.Generation, decision.TimestampMs)));
        Invariant.Check(_group.IsRocketMq && _group.Members.Count == _members.Count);
    }

    private bool IsStored(GroupMetadataValue.MemberMetadata member) =>
        _group.Find(member.MemberId) is { } stored
        && stored.Assignment.Span.SequenceEqual(member.Assignment.Span)
        && stored.MetadataOf(_group.Protocol).Span.SequenceEqual(member.Subscription.Span);

    private void ScheduleExpiry(GroupDecisionBuilder decision)
    {
        if (_hasTimer || (_members.Count == 0 && _group.IsEmpty))
            return;
        _hasTimer = true;
        decision.Schedule(
            ExpiryIntervalMs,
            () => 0,
            later =>
            {
                _hasTimer = false;
                if (_group.RocketMq == this)
                    Store(later, isForced: false);
            }
        );
    }
}

/// <summary>An offset reset that a tool may repeat through other nodes.</summary>
/// <param name="Nodes">The nodes that have sent it.</param>
internal sealed record RecentReset(string Command, long AtMs, HashSet<int> Nodes, List<RocketMqGroup.Position> Positions);
