using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Modern;

/// <summary>
/// A group whose coordinator computes the assignment (KIP-848). Each change of members or topics raises the group epoch. A target
/// assignment follows for that epoch, and each member moves to its target with its own heartbeats.
/// </summary>
internal abstract class ModernGroup(string id) : Group(id)
{
    /// <summary>The epoch of a new group and its empty target assignment. It ensures that member epochs are above 0.</summary>
    public const int InitialEpoch = 1;

    /// <summary>The estimated memory for each of the group's live records, by record key.</summary>
    private readonly Dictionary<string, long> _recordBytes = new(StringComparer.Ordinal);
    private long _sizeBytes;

    public int Epoch { get; protected set; } = InitialEpoch;

    /// <summary>The hash of the subscribed topics as they were in <see cref="Epoch"/>.</summary>
    public long MetadataHash { get; protected set; }

    /// <summary>The group epoch for which the target assignment was computed.</summary>
    public int AssignmentEpoch { get; protected set; } = InitialEpoch;

    /// <summary>
    /// The time at which the target assignment was computed; 0 if the next assignment may be computed immediately (KIP-1263).
    /// </summary>
    public long AssignedAtMs { get; protected set; }

    /// <summary>The timestamp of the last record of the group.</summary>
    public long ChangedAtMs { get; set; }

    public GroupActivity Activity { get; } = new();

    /// <summary>The names of all topics that the group reads, each once. They need not exist.</summary>
    public abstract IEnumerable<string> Topics { get; }

    /// <summary>Whether a member of another protocol may take over this group's id and offsets.</summary>
    public virtual bool MayChangeType => IsEmpty;

    /// <summary>Applies a record of this kind of group; the value is null for a tombstone.</summary>
    public abstract void Apply(IGroupRecordKey key, IGroupRecordValue? value);

    /// <summary>
    /// Returns when the retention time of an offset began. As in a classic group, the offset of an idle partition survives a restart of all
    /// members.
    /// </summary>
    public override long? RetentionStartMs(long committedMs) => IsEmpty ? Math.Max(ChangedAtMs, committedMs) : committedMs;

    /// <summary>
    /// Updates the group's memory estimate for an applied record. Its state is all in its records, so this works for every group type.
    /// </summary>
    public void CountRecord(in AppliedRecord record)
    {
        const int OverheadBytes = 300;
        const int DecodedFactor = 4;
        var key = Convert.ToBase64String(record.Key!.Value.Span);
        _sizeBytes -= _recordBytes.Remove(key, out var formerBytes) ? formerBytes : 0;
        if (record.Value is { } value)
            _sizeBytes += _recordBytes[key] = OverheadBytes + (DecodedFactor * ((long)key.Length + value.Length));
    }

    public override long MeasureBytes() => _sizeBytes;

    public override void Delete(long wallClockMs) => Activity.End();

    /// <summary>Computes the metadata hash from the <see cref="TopicHashes"/> and the group's pause status.</summary>
    public long HashOfTopics(MetadataImage image) => WithPause(TopicHashes.Of(TopicsIn(image), image), image);

    /// <summary>Whether <see cref="MetadataHash"/> matches the image.</summary>
    public bool HasCurrentHash(MetadataImage image) => MetadataHash == HashOfTopics(image);

    private List<TopicImage> TopicsIn(MetadataImage image) => [.. Topics.Select(image.FindTopic).OfType<TopicImage>()];

    private long WithPause(long hash, MetadataImage image) => unchecked(hash + (IsHeldIn(image) ? 1 : 2 * PausedTopicsIn(image).Count));
}

/// <summary>The members and the target assignment of a <see cref="ModernGroup"/>.</summary>
/// <typeparam name="TTarget">The target assignment of one member. Immutable, and equal by value.</typeparam>
internal abstract class ModernGroup<TMember, TTarget>(string id) : ModernGroup(id)
    where TMember : ModernMember, new()
    where TTarget : class
{
    /// <summary>
    /// The heartbeat interval while an assignment is pending. It cannot be shorter, because librdkafka also uses it as the next heartbeat's
    /// timeout.
    /// </summary>
    private const int PendingIntervalMs = 1_000;

    private readonly SortedDictionary<string, TMember> _members = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, string> _staticMembers = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, TTarget> _targets = new(StringComparer.Ordinal);

    /// <summary>The members, in the order of their ids.</summary>
    public IReadOnlyCollection<TMember> Members => _members.Values;

    public abstract IModernRecords<TMember, TTarget> Records { get; }

    public override bool IsEmpty => _members.Count == 0;

    public bool IsAssigning => Epoch > AssignmentEpoch;

    public bool IsReconciled => !IsAssigning && Members.All(member => member.IsReconciledTo(AssignmentEpoch));

    public override string StateName =>
        this switch
        {
            { IsEmpty: true } => "Empty",
            { IsAssigning: true } => "Assigning",
            { IsReconciled: false } => "Reconciling",
            _ => "Stable",
        };

    public TMember? Find(string memberId) => _members.GetValueOrDefault(memberId);

    public TMember? FindStatic(string? instanceId) =>
        instanceId is not null && _staticMembers.TryGetValue(instanceId, out var memberId) ? Find(memberId) : null;

    /// <summary>Returns a member's target assignment; null until one has been computed for it.</summary>
    public TTarget? TargetOf(string memberId) => _targets.GetValueOrDefault(memberId);

    /// <summary>
    /// Captures the assignor's input, and returns a function that computes each member id's target assignment. The function may run on any
    /// thread.
    /// </summary>
    public abstract Func<IReadOnlyDictionary<string, TTarget>> PlanAssignment(GroupDecisionBuilder decision);

    public virtual int SessionTimeoutMs(TMember member, GroupConfig config) => config.Int($"{Type}.session.timeout.ms");

    /// <summary>
    /// Returns the interval until a member's next heartbeat. Assignments arrive only in responses, so a member that awaits one gets a
    /// shorter interval. That adds at most 1,000 heartbeats per second to a group.
    /// </summary>
    public int HeartbeatIntervalMs(TMember member, int configuredMs) =>
        AwaitsAssignment(member) ? Math.Min(configuredMs, Math.Max(PendingIntervalMs, Members.Count)) : configuredMs;

    protected virtual bool AwaitsAssignment(TMember member) => IsAssigning || member.State == MemberState.Unreleased;

    /// <summary>Builds the record that stores a new group epoch.</summary>
    public virtual StateRecord EpochRecord(int epoch, GroupDecisionBuilder decision) => Records.Epoch(epoch, HashOfTopics(decision.Image));

    /// <summary>Called after members have left or been fenced, and the group epoch has been bumped.</summary>
    public virtual void OnMembersRemoved(GroupDecisionBuilder decision) { }

    /// <summary>The epoch in which the member got the partition; null if it does not own it.</summary>
    protected virtual int? AssignmentEpochOf(TMember member, string topic, TopicIdPartition partition) => null;

    protected virtual bool UsesClassicProtocol(TMember member) => false;

    /// <summary>
    /// Updates the subclass's indexes. <c>before</c> is null for a new member, and <c>after</c> is null for a removed member.
    /// </summary>
    protected abstract void OnMemberChanged(TMember? before, TMember? after);

    /// <summary>The tombstones of the records that only this kind of group has.</summary>
    protected abstract IEnumerable<StateRecord> OwnTombstones();

    protected TMember FindOrNew(string memberId) => Find(memberId) ?? new TMember { Id = memberId };

    /// <summary>Adds or replaces a member; null removes it.</summary>
    protected void SetMember(string memberId, TMember? member)
    {
        var before = Find(memberId);
        if (before?.InstanceId is { } former && _staticMembers.GetValueOrDefault(former) == memberId)
            _staticMembers.Remove(former);
        if (member is null)
        {
            _members.Remove(memberId);
            Activity.CancelAll(memberId);
        }
        else
        {
            _members[memberId] = member;
            if (member.InstanceId is { } instanceId)
                _staticMembers[instanceId] = memberId;
        }
        OnMemberChanged(before, member);
    }

    protected void SetTarget(string memberId, TTarget? target)
    {
        if (target is null)
            _targets.Remove(memberId);
        else
            _targets[memberId] = target;
    }

    /// <summary>
    /// Validates the member id and epoch of an offset commit. An older epoch is accepted for partitions that the member has owned since
    /// then (KIP-1251).
    /// </summary>
    public override ErrorCode ValidateCommit(CommitAttempt commit, GroupSettings settings)
    {
        if ((commit.Epoch < 0 && settings.Rules.MayCommitAsNonMember(IsEmpty)) || (commit.IsTransactional && commit.IsAnonymous))
            return ErrorCode.None;
        if (Find(commit.MemberId) is not { } member)
            return settings.MemberRules.CommitOfStranger;
        if (!commit.IsTransactional && !commit.KnowsMemberEpochs && !UsesClassicProtocol(member))
            return ErrorCode.UnsupportedVersion;
        if (commit.Epoch == member.Epoch)
            return ErrorCode.None;
        var ownsAll = commit.Partitions.All(partition =>
            settings.MemberRules.HasOwnedSince(commit.Epoch, AssignmentEpochOf(member, partition.Topic, partition.Id))
        );
        return commit.Epoch < member.Epoch && ownsAll ? ErrorCode.None : WrongEpochOf(member);
    }

    public override ErrorCode ValidateFetch(string? memberId, int epoch)
    {
        if (string.IsNullOrEmpty(memberId) && epoch < 0)
            return ErrorCode.None;
        if (Find(memberId ?? "") is not { } member)
            return ErrorCode.UnknownMemberId;
        return epoch == member.Epoch ? ErrorCode.None : WrongEpochOf(member);
    }

    private ErrorCode WrongEpochOf(TMember member) =>
        UsesClassicProtocol(member) ? ErrorCode.IllegalGeneration : ErrorCode.StaleMemberEpoch;

    public IEnumerable<StateRecord> TombstonesOf(string memberId) =>
        [Records.CurrentAssignment(memberId, null), Records.Target(memberId, null), Records.Member(memberId, null)];

    public override IEnumerable<StateRecord> Tombstones() =>
        [
            .. _members.Keys.Union(_targets.Keys, StringComparer.Ordinal).SelectMany(TombstonesOf),
            Records.TargetEpoch(null, 0),
            .. OwnTombstones(),
            Records.Epoch(null, 0),
        ];

    public override void Resume(GroupDecisionBuilder decision)
    {
        foreach (var member in Members.Where(_ => decision.Settings.MemberRules.WatchesLoadedMembers))
        {
            this.RestartSession(member, decision);
            this.WatchRevocation(member, decision);
        }
    }
}

/// <summary>
/// Builds the five record types common to every <see cref="ModernGroup"/>, for one group. A null value produces a tombstone.
/// </summary>
internal interface IModernRecords<in TMember, in TTarget>
{
    StateRecord Epoch(int? epoch, long metadataHash);

    StateRecord Member(string memberId, TMember? member);

    StateRecord TargetEpoch(int? epoch, long assignedAtMs);

    StateRecord Target(string memberId, TTarget? target);

    StateRecord CurrentAssignment(string memberId, TMember? member);
}
