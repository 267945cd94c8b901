using LogCluster.Coordinators.Groups.RocketMq;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Classic;

/// <summary>
/// A classic protocol group, with its persisted state (<see cref="Apply"/>) and the progress of any rebalance. The log records a generation
/// only together with its assignment, or when the last member has left.
/// </summary>
internal sealed class ClassicGroup(string id) : Group(id)
{
    /// <summary>
    /// The states from which a group may enter each state. Only records move it between Stable and Empty directly, because a follower sees
    /// the result of a rebalance but not the rebalance.
    /// </summary>
    private static readonly (ClassicGroupState To, ClassicGroupState[] From)[] Transitions =
    [
        (ClassicGroupState.PreparingRebalance, [ClassicGroupState.Empty, ClassicGroupState.CompletingRebalance, ClassicGroupState.Stable]),
        (ClassicGroupState.CompletingRebalance, [ClassicGroupState.PreparingRebalance]),
        (ClassicGroupState.Stable, [ClassicGroupState.CompletingRebalance, ClassicGroupState.Empty]),
        (ClassicGroupState.Empty, [ClassicGroupState.PreparingRebalance, ClassicGroupState.Stable]),
        (
            ClassicGroupState.Dead,
            [ClassicGroupState.Empty, ClassicGroupState.PreparingRebalance, ClassicGroupState.CompletingRebalance, ClassicGroupState.Stable]
        ),
    ];

    private readonly OrderedDictionary<string, ClassicMember> _members = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, string> _staticMembers = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, HostTimer> _pendingMembers = new(StringComparer.Ordinal);

    public override string Type => "classic";

    public override string ListedProtocolType => ProtocolType ?? "";

    public override string StateName => State.ToString();

    public override bool IsEmpty => State == ClassicGroupState.Empty;

    public override bool MayExpire => IsEmpty && PendingMemberCount == 0;

    public ClassicGroupState State { get; private set; }

    /// <summary>The state before the current rebalance. The first rebalance of a group waits for more members.</summary>
    public ClassicGroupState PreviousState { get; private set; } = ClassicGroupState.Dead;

    public int Generation { get; set; }

    /// <summary>The protocol type, such as consumer or connect. Null for a simple group, which has offsets but never had members.</summary>
    public string? ProtocolType { get; private set; }

    public string? Protocol { get; set; }

    public string? LeaderId { get; set; }

    /// <summary>When the group entered its state; null if the record has an old version.</summary>
    public long? StateTimestampMs { get; private set; }

    /// <summary>The monotonic time at which the members received their assignments; 0 if an earlier coordinator sent them.</summary>
    public long SyncedAtMs { get; set; }

    /// <summary>The topics that the members of a consumer group subscribe to; null when they are unknown.</summary>
    public IReadOnlySet<string>? SubscribedTopics { get; set; }

    /// <summary>True when a member joined since the delay of the initial rebalance was last extended.</summary>
    public bool MemberJoinedInitially { get; set; }

    /// <summary>
    /// Whether a pause replaced this generation's assignment with an empty one; null if a previous coordinator started the generation.
    /// </summary>
    public bool? IsEmptied { get; set; }

    /// <summary>The topics that a restore has removed from the current assignment; null if unknown. Not persisted.</summary>
    public IReadOnlyList<string>? WithheldTopics { get; set; }

    public HostTimer? JoinTimer { get; set; }

    public HostTimer? SyncTimer { get; set; }

    /// <summary>The members, in the order in which they joined.</summary>
    public IList<ClassicMember> Members => _members.Values;

    public int PendingMemberCount => _pendingMembers.Count;

    public bool IsConsumerGroup => ProtocolType == "consumer";

    public bool IsRocketMq => IsConsumerGroup && Protocol == ConsumerProtocol.RocketMq;

    /// <summary>The coordinator's state of a RocketMQ group; null for other groups.</summary>
    public RocketMqMembership? RocketMq { get; set; }

    public bool IsSimple => ProtocolType is null && State == ClassicGroupState.Empty && _pendingMembers.Count == 0;

    public int JoiningCount => _members.Values.Count(member => member.PendingJoin is not null);

    public bool HaveAllJoined => _pendingMembers.Count == 0 && _members.Values.All(member => member.PendingJoin is not null);

    /// <summary>The longest rebalance timeout of any member.</summary>
    public int RebalanceTimeoutMs => _members.Values.Select(member => member.RebalanceTimeoutMs).DefaultIfEmpty(0).Max();

    public bool CanRebalance => CanMoveTo(ClassicGroupState.PreparingRebalance);

    public ClassicMember? Find(string memberId) => _members.GetValueOrDefault(memberId);

    public string? FindStatic(string instanceId) => _staticMembers.GetValueOrDefault(instanceId);

    public bool IsLeader(string memberId) => LeaderId == memberId;

    public bool IsPendingMember(string memberId) => _pendingMembers.ContainsKey(memberId);

    /// <summary>
    /// Registers a new member that has received its id and must rejoin with it (KIP-394). <paramref name="expiry"/> limits the wait.
    /// </summary>
    public void AddPendingMember(string memberId, HostTimer expiry) => _pendingMembers.Add(memberId, expiry);

    public void RemovePendingMember(string memberId)
    {
        if (_pendingMembers.Remove(memberId, out var expiry))
            expiry.Cancel();
    }

    /// <summary>Checks that the member is known, and that no other member has taken over its instance id (KIP-345).</summary>
    public ErrorCode Validate(string memberId, string? instanceId)
    {
        if (IsRocketMq)
            return ErrorCode.UnknownMemberId;
        if (instanceId is not null)
        {
            if (FindStatic(instanceId) is not { } owner)
                return ErrorCode.UnknownMemberId;
            if (owner != memberId)
                return ErrorCode.FencedInstanceId;
        }

        return Find(memberId) is null ? ErrorCode.UnknownMemberId : ErrorCode.None;
    }

    public bool SupportsAnyOf(string protocolType, IReadOnlyList<MemberProtocol> protocols) =>
        State == ClassicGroupState.Empty
            ? protocolType.Length > 0 && protocols.Count > 0
            : ProtocolType == protocolType && protocols.Any(protocol => _members.Values.All(member => member.Supports(protocol.Name)));

    public void Add(ClassicMember member)
    {
        if (_members.Count == 0)
            ProtocolType = member.ProtocolType;
        Invariant.Check(ProtocolType == member.ProtocolType);
        if (member.InstanceId is { } instanceId)
            _staticMembers.Add(instanceId, member.Id);
        _members.Add(member.Id, member);
        LeaderId ??= member.Id;
    }

    /// <summary>
    /// Removes a member, and selects another leader if necessary. The member's pending requests must already be completed.
    /// </summary>
    public void Remove(ClassicMember member)
    {
        Invariant.Check(member.PendingJoin is null && member.PendingSync is null);
        member.Session?.Cancel();
        _members.Remove(member.Id);
        if (member.InstanceId is { } instanceId)
            _staticMembers.Remove(instanceId);
        if (IsLeader(member.Id))
            LeaderId = _members.Count > 0 ? _members.GetAt(0).Key : null;
    }

    /// <summary>Replaces a static member that has rejoined with a new member id, preserving its position and leadership.</summary>
    public void Replace(ClassicMember old, ClassicMember replacement)
    {
        Invariant.Check(
            old.PendingJoin is null && old.PendingSync is null && old.InstanceId is not null && old.InstanceId == replacement.InstanceId
        );
        old.Session?.Cancel();
        var at = _members.IndexOf(old.Id);
        _members.RemoveAt(at);
        _members.Insert(at, replacement.Id, replacement);
        _staticMembers[old.InstanceId] = replacement.Id;
        if (IsLeader(old.Id))
            LeaderId = replacement.Id;
    }

    public void MoveTo(ClassicGroupState state, long wallClockMs)
    {
        Invariant.Check(CanMoveTo(state));
        // Kafka consumers may take over an empty RocketMQ group.
        if (IsRocketMq && state is ClassicGroupState.PreparingRebalance or ClassicGroupState.Dead)
            (Protocol, RocketMq) = (null, null);
        PreviousState = State;
        State = state;
        StateTimestampMs = wallClockMs;
    }

    private bool CanMoveTo(ClassicGroupState state) => Array.Find(Transitions, transition => transition.To == state).From.Contains(State);

    /// <summary>
    /// Checks a record before it is applied. Throws <see cref="InvalidDataException"/> for a record that no coordinator writes: one with
    /// duplicate members, or with members but no protocol.
    /// </summary>
    public static void Check(GroupMetadataValue record)
    {
        var ids = new HashSet<string>(StringComparer.Ordinal);
        var instances = new HashSet<string>(StringComparer.Ordinal);
        if (
            !record.Members.TrueForAll(member =>
                ids.Add(member.MemberId) && (member.GroupInstanceId is not { } instance || instances.Add(instance))
            )
        )
            throw new InvalidDataException("Two members have the same id.");
        if (record.Members.Count > 0 && record.Protocol is null)
            throw new InvalidDataException("The group has members and no protocol.");
    }

    /// <summary>Applies the record of the group. Known members keep their sessions and pending requests.</summary>
    public void Apply(GroupMetadataValue record)
    {
        var remaining = record.Members.Select(member => member.MemberId).ToHashSet(StringComparer.Ordinal);
        var hasOtherType = (ProtocolType ?? "") != record.ProtocolType;
        foreach (var gone in Members.Where(member => hasOtherType || !remaining.Contains(member.Id)).ToList())
            Remove(gone);
        ProtocolType = record.ProtocolType.Length > 0 ? record.ProtocolType : null;
        Protocol = record.Protocol;
        Generation = record.Generation;
        foreach (var (index, recorded) in record.Members.Index())
        {
            var member = Member(recorded, record);
            if (Find(member.Id) is { } known)
                known.UpdateFrom(member);
            else
                Add(member);
            // The order decides who leads next. A static member that has returned keeps the place of its predecessor.
            if (_members.GetAt(index).Key == member.Id)
                continue;
            if (_members.Remove(member.Id, out var moved))
                _members.Insert(index, member.Id, moved);
        }

        LeaderId = record.Leader;
        SubscribedTopics = GroupSubscriptions.TopicsOf(this);
        var state = _members.Count == 0 ? ClassicGroupState.Empty : ClassicGroupState.Stable;
        if (state != State)
            MoveTo(state, record.CurrentStateTimestamp);
        StateTimestampMs = record.CurrentStateTimestamp == -1 ? null : record.CurrentStateTimestamp;
    }

    private static ClassicMember Member(GroupMetadataValue.MemberMetadata recorded, GroupMetadataValue record) =>
        new()
        {
            Id = recorded.MemberId,
            InstanceId = recorded.GroupInstanceId,
            ClientId = recorded.ClientId,
            ClientHost = recorded.ClientHost,
            SessionTimeoutMs = recorded.SessionTimeout,
            // Version 0 had no rebalance timeout and used the session timeout for both.
            RebalanceTimeoutMs = recorded.RebalanceTimeout == -1 ? recorded.SessionTimeout : recorded.RebalanceTimeout,
            ProtocolType = record.ProtocolType.Length > 0 ? record.ProtocolType : "consumer",
            Protocols = record.Protocol is { } protocol ? [new MemberProtocol(protocol, recorded.Subscription)] : [],
            Assignment = recorded.Assignment,
        };

    public override bool IsSubscribed(string topic) => SubscribedTopics?.Contains(topic) ?? IsConsumerGroup;

    public override ErrorCode ValidateCommit(CommitAttempt commit, GroupSettings settings)
    {
        if (commit.Epoch < 0 && settings.Rules.MayCommitAsNonMember(IsEmpty))
            return ErrorCode.None;
        if (commit.IsAnonymous)
            return commit.IsTransactional ? ErrorCode.None : ErrorCode.UnknownMemberId;
        if (Validate(commit.MemberId, commit.InstanceId) is var error and not ErrorCode.None)
            return error;
        if (!settings.Rules.IsCurrent(commit.Epoch, Generation))
            return ErrorCode.IllegalGeneration;
        // The member knows its generation but has no assignment yet, so it may not own these partitions any more.
        return !commit.IsTransactional && State == ClassicGroupState.CompletingRebalance ? ErrorCode.RebalanceInProgress : ErrorCode.None;
    }

    public override void OnCommitted(string memberId, GroupDecisionBuilder decision)
    {
        if (State is ClassicGroupState.Stable or ClassicGroupState.PreparingRebalance && Find(memberId) is { } member)
            Sessions.Restart(this, member, member.SessionTimeoutMs, decision);
    }

    /// <summary>
    /// Rejects offset deletion for a non-empty group that is not a consumer group, because only consumers reveal their subscriptions.
    /// </summary>
    public override ErrorCode ValidateOffsetDeletion() => IsEmpty || IsConsumerGroup ? ErrorCode.None : ErrorCode.NonEmptyGroup;

    public override long? RetentionStartMs(long committedMs)
    {
        if (ProtocolType is null)
            return committedMs;
        // Kafka counts only from the last member's departure, so it expires a later commit, such as a reset, too early.
        if (IsEmpty)
            return Math.Max(StateTimestampMs ?? 0, committedMs);
        return State == ClassicGroupState.Stable && IsConsumerGroup && SubscribedTopics is not null ? committedMs : null;
    }

    public override IEnumerable<MemberSummary> Summarize(MetadataImage image) =>
        from member in Members
        let assignment = IsConsumerGroup ? ConsumerProtocol.ReadAssignment(member.Assignment) : null
        select new MemberSummary(
            member.Id,
            member.InstanceId,
            new(member.ClientId, member.ClientHost),
            [.. assignment?.Partitions() ?? []]
        );

    public override long MeasureBytes()
    {
        // The id of a pending member may begin with a long client id.
        const long PendingMemberBytes = 2_500;
        const long TopicBytes = 80;
        return Members.Sum(static member => member.SizeBytes)
            + (PendingMemberCount * PendingMemberBytes)
            + ((SubscribedTopics?.Count ?? 0) * TopicBytes);
    }

    public override IEnumerable<StateRecord> Tombstones() => [GroupRecords.GroupTombstone(Id)];

    protected override bool HasRevokedAll(GroupDecisionBuilder decision) =>
        RocketMq?.HasRevokedAll(decision.Timers.ElapsedMs) ?? Holds.HasRevokedAll(this, decision.Timers.ElapsedMs);

    public override void Resume(GroupDecisionBuilder decision)
    {
        if (IsRocketMq)
            RocketMq = new(this, decision);
        else
            Sessions.Resume(this, decision);
    }

    /// <summary>Deletes the group. No member may have a pending request.</summary>
    public override void Delete(long wallClockMs)
    {
        foreach (var pending in _pendingMembers.Keys.ToList())
            RemovePendingMember(pending);
        foreach (var member in Members.ToList())
            Remove(member);
        JoinTimer?.Cancel();
        SyncTimer?.Cancel();
        MoveTo(ClassicGroupState.Dead, wallClockMs);
    }
}

/// <summary>The state of a classic group, with the names that DescribeGroups and ListGroups return.</summary>
internal enum ClassicGroupState
{
    /// <summary>The group has no members. It may have committed offsets, and members that are about to join.</summary>
    Empty,

    /// <summary>Waiting for every member to join again.</summary>
    PreparingRebalance,

    /// <summary>Waiting for the leader's assignment.</summary>
    CompletingRebalance,

    Stable,

    /// <summary>Deleted. Only late timers still refer to it.</summary>
    Dead,
}
