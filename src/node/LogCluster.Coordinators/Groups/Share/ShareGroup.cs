using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Share;

/// <summary>A share group (KIP-932), as its records describe it. Several members may read one partition, so nothing is revoked.</summary>
internal sealed class ShareGroup(string id) : ModernGroup<ShareMember, ValueSet<TopicIdPartition>>(id)
{
    public const string TypeName = "share";

    private readonly Multiset<string> _topics = new();

    public override string Type => TypeName;

    public override string StateName => IsEmpty ? "Empty" : "Stable";

    public override ShareRecords Records => new(Id);

    public override IEnumerable<string> Topics => _topics.Items;

    public StatePartitions Partitions { get; private set; } = StatePartitions.None;

    public ShareStateChanges Changes { get; } = new();

    /// <summary>Always false: a share group retains its state until it is explicitly deleted.</summary>
    public override bool MayExpire => false;

    public override bool MayChangeType => false;

    public override bool IsSubscribed(string topic) => _topics.Contains(topic);

    public override ErrorCode ValidateCommit(CommitAttempt commit, GroupSettings settings) => ErrorCode.GroupIdNotFound;

    public override ErrorCode ValidateFetch(string? memberId, int epoch) => ErrorCode.None;

    public override ErrorCode ValidateOffsetDeletion() => ErrorCode.GroupIdNotFound;

    public override Func<IReadOnlyDictionary<string, ValueSet<TopicIdPartition>>> PlanAssignment(GroupDecisionBuilder decision)
    {
        var (image, initialized) = (decision.Image, Partitions.Initialized);
        var subscribers = Members
            .Select(member => new Subscriber(member.Id, null, member.Topics, TargetOf(member.Id) ?? ValueSet<TopicIdPartition>.Empty))
            .ToList();
        return () =>
        {
            var draft = new AssignmentDraft(subscribers, image);
            SimpleAssignor.Assign(draft, initialized);
            return draft.ToTargets();
        };
    }

    public override IEnumerable<MemberSummary> Summarize(MetadataImage image) =>
        Members.Select(member => new MemberSummary(member.Id, null, member.Client, [.. member.Assigned.WithNames(image)]));

    public override void Apply(IGroupRecordKey key, IGroupRecordValue? value)
    {
        switch (key, value)
        {
            case (_, ShareGroupMetadataValue group):
                (Epoch, MetadataHash) = (group.Epoch, group.MetadataHash);
                break;
            case (_, ShareGroupTargetAssignmentMetadataValue target):
                (AssignmentEpoch, AssignedAtMs) = (target.AssignmentEpoch, target.AssignmentTimestamp);
                break;
            case (ShareGroupMemberMetadataKey { MemberId: var memberId }, _):
                SetMember(memberId, value is ShareGroupMemberMetadataValue member ? ShareRecords.Read(FindOrNew(memberId), member) : null);
                break;
            case (ShareGroupCurrentMemberAssignmentKey { MemberId: var memberId }, ShareGroupCurrentMemberAssignmentValue current):
                SetMember(memberId, ShareRecords.Read(FindOrNew(memberId), current));
                break;
            case (ShareGroupTargetAssignmentMemberKey { MemberId: var memberId }, _):
                SetTarget(memberId, value is ShareGroupTargetAssignmentMemberValue partitions ? ShareRecords.Read(partitions) : null);
                break;
            case (ShareGroupStatePartitionMetadataKey, _):
                Partitions = value is ShareGroupStatePartitionMetadataValue shared ? ShareRecords.Read(shared) : StatePartitions.None;
                break;
        }
    }

    protected override void OnMemberChanged(ShareMember? before, ShareMember? after) => _topics.Replace(before?.Topics, after?.Topics);

    protected override IEnumerable<StateRecord> OwnTombstones() =>
        [GroupRecords.Of(new ShareGroupStatePartitionMetadataKey { GroupId = Id }, null)];

    protected override bool HasRevokedAll(GroupDecisionBuilder decision) => Members.All(member => member.Assigned.Count == 0);
}

/// <summary>A member of a share group. Immutable.</summary>
internal sealed record ShareMember : ModernMember
{
    public ValueSet<string> Topics { get; init; } = ValueSet<string>.Empty;

    public ValueSet<TopicIdPartition> Assigned { get; init; } = ValueSet<TopicIdPartition>.Empty;
}

/// <summary>The partitions for which a share group has state in <c>__share_group_state</c>. Immutable.</summary>
/// <param name="Initializing">Their state may or may not exist yet. Members get only initialized partitions.</param>
/// <param name="Deleting">The topics whose state is being deleted.</param>
internal sealed record StatePartitions(
    ValueSet<TopicIdPartition> Initializing,
    ValueSet<TopicIdPartition> Initialized,
    ValueSet<Uuid> Deleting
)
{
    public static readonly StatePartitions None = new(new([]), new([]), new([]));

    public IEnumerable<Uuid> TopicIds => Initializing.Concat(Initialized).Select(partition => partition.TopicId).Union(Deleting);
}
