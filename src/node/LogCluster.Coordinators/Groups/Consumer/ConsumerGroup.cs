using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Consumer;

/// <summary>A consumer group (KIP-848), as its records describe it.</summary>
internal sealed class ConsumerGroup(string id) : OwningGroup<ConsumerMember, TopicIdPartition>(id)
{
    public const string TypeName = "consumer";

    private readonly Multiset<string> _topics = new();
    private readonly Multiset<string> _regexes = new();
    private readonly Multiset<string> _assignors = new();
    private readonly Multiset<TopicIdPartition> _owned = new();
    private readonly SortedDictionary<string, ValueSet<string>> _resolved = new(StringComparer.Ordinal);

    public override string Type => TypeName;

    public override ConsumerRecords Records => new(Id);

    public override IEnumerable<string> Topics => _topics.Items;

    public int ClassicMemberCount { get; private set; }

    public bool HasOnlyClassicMembers => ClassicMemberCount == Members.Count;

    public RegexResolver Resolver { get; } = new();

    /// <summary>The resolved regular expressions to which no member subscribes any longer.</summary>
    public IEnumerable<string> UnusedRegexes => _resolved.Keys.Where(regex => !Uses(regex));

    public bool Uses(string regex) => _regexes.Contains(regex);

    /// <summary>Returns the topics that match a regular expression; null until it is resolved.</summary>
    public ValueSet<string>? MatchesOf(string regex) => _resolved.GetValueOrDefault(regex);

    public override bool HasOtherOwner(ConsumerMember member, TopicIdPartition item) =>
        _owned.Contains(item) && member.OwnedSince(item) is null;

    /// <summary>
    /// Returns the member's target partitions that it still subscribes to, because the target may predate its subscription.
    /// </summary>
    public override IEnumerable<TopicIdPartition> WantedBy(ConsumerMember member, MetadataImage image)
    {
        var matches = MatchesOf(member.Regex) ?? ValueSet<string>.Empty;
        var paused = PausedTopicsIn(image);
        return base.WantedBy(member, image)
            .Where(partition =>
                image.TopicNamesById.TryGetValue(partition.TopicId, out var topic)
                && (member.Topics.Contains(topic) || matches.Contains(topic))
                && !paused.Contains(topic, StringComparer.Ordinal)
            );
    }

    public override bool IsSubscribed(string topic) => _topics.Contains(topic) || !_regexes.Items.All(_resolved.ContainsKey);

    /// <summary>
    /// Returns the assignor that most members request, or the broker's first configured assignor if no member requests any.
    /// </summary>
    public string AssignorOf(NodeConfig config) => ConsumerAssignors.EnabledBy(config).MaxBy(_assignors.CountOf)!;

    public override Func<IReadOnlyDictionary<string, ValueSet<TopicIdPartition>>> PlanAssignment(GroupDecisionBuilder decision)
    {
        var (image, assignor) = (decision.Image, AssignorOf(decision.Context.Config));
        var inputs = Members.Select(member => (Member: member, Matches: MatchesOf(member.Regex), Previous: TargetOf(member.Id))).ToList();
        var subscribers = inputs.Select(input => new Subscriber(
            input.Member.Id,
            input.Member.InstanceId,
            input.Member.Topics.Union(input.Matches),
            input.Previous ?? ValueSet<TopicIdPartition>.Empty
        ));
        return () => ConsumerAssignors.Run(assignor, new AssignmentDraft(subscribers, image));
    }

    public override int SessionTimeoutMs(ConsumerMember member, GroupConfig config) =>
        member.Classic?.TimeoutMs ?? base.SessionTimeoutMs(member, config);

    public override void OnMembersRemoved(GroupDecisionBuilder decision)
    {
        Resolver.DropUnused(this, decision);
        Migrations.TryDowngrade(this, decision);
    }

    public override IEnumerable<MemberSummary> Summarize(MetadataImage image) =>
        Members.Select(member => new MemberSummary(member.Id, member.InstanceId, member.Client, [.. member.Owned.WithNames(image)]));

    public override void Apply(IGroupRecordKey key, IGroupRecordValue? value)
    {
        switch (key, value)
        {
            case (_, ConsumerGroupMetadataValue group):
                (Epoch, MetadataHash) = (group.Epoch, group.MetadataHash);
                break;
            case (_, ConsumerGroupTargetAssignmentMetadataValue target):
                (AssignmentEpoch, AssignedAtMs) = (target.AssignmentEpoch, target.AssignmentTimestamp);
                break;
            case (ConsumerGroupMemberMetadataKey { MemberId: var memberId }, _):
                SetMember(
                    memberId,
                    value is ConsumerGroupMemberMetadataValue member ? ConsumerRecords.Read(FindOrNew(memberId), member) : null
                );
                break;
            case (ConsumerGroupCurrentMemberAssignmentKey { MemberId: var memberId }, _)
                when value is not null || Find(memberId) is not null:
                SetMember(memberId, ConsumerRecords.Read(FindOrNew(memberId), value as ConsumerGroupCurrentMemberAssignmentValue ?? new()));
                break;
            case (ConsumerGroupTargetAssignmentMemberKey { MemberId: var memberId }, _):
                SetTarget(memberId, value is ConsumerGroupTargetAssignmentMemberValue partitions ? ConsumerRecords.Read(partitions) : null);
                break;
            case (ConsumerGroupRegularExpressionKey { RegularExpression: var regex }, _):
                _resolved.Remove(regex, out var before);
                if (value is ConsumerGroupRegularExpressionValue resolved)
                    _resolved.Add(regex, new(resolved.Topics));
                _topics.Replace(before, MatchesOf(regex));
                break;
        }
    }

    protected override int? AssignmentEpochOf(ConsumerMember member, string topic, TopicIdPartition partition) =>
        member.OwnedSince(partition);

    protected override bool AwaitsAssignment(ConsumerMember member) =>
        base.AwaitsAssignment(member) || (member.Regex.Length > 0 && MatchesOf(member.Regex) is null);

    protected override bool UsesClassicProtocol(ConsumerMember member) => member.Classic is not null;

    protected override void OnMemberChanged(ConsumerMember? before, ConsumerMember? after)
    {
        _topics.Replace(before?.Topics, after?.Topics);
        _regexes.Replace(IfGiven(before?.Regex), IfGiven(after?.Regex));
        _assignors.Replace(IfGiven(before?.Assignor), IfGiven(after?.Assignor));
        _owned.Replace(before?.Owned, after?.Owned);
        ClassicMemberCount += (after?.Classic is null ? 0 : 1) - (before?.Classic is null ? 0 : 1);

        static string[] IfGiven(string? text) => string.IsNullOrEmpty(text) ? [] : [text];
    }

    /// <summary>
    /// Returns tombstones for the resolved regular expressions, and for the partition metadata record that Kafka 4.0 wrote.
    /// </summary>
    protected override IEnumerable<StateRecord> OwnTombstones() =>
        [
            .. _resolved.Keys.Select(regex => Records.Regex(regex, null)),
            GroupRecords.Of(new ConsumerGroupPartitionMetadataKey { GroupId = Id }, null),
        ];
}

/// <summary>The assignors of consumer groups, by name.</summary>
internal static class ConsumerAssignors
{
    /// <summary>The names in <c>group.consumer.assignors</c>, which may also list Kafka's classes. Never empty.</summary>
    public static IEnumerable<string> EnabledBy(NodeConfig config) =>
        config
            .GroupConsumerAssignors.Select(name =>
                name.Contains(RangeAssignor.Name, StringComparison.OrdinalIgnoreCase) ? RangeAssignor.Name : UniformAssignor.Name
            )
            .DefaultIfEmpty(UniformAssignor.Name);

    public static Dictionary<string, ValueSet<TopicIdPartition>> Run(string name, AssignmentDraft draft)
    {
        if (name == RangeAssignor.Name)
            RangeAssignor.Assign(draft);
        else
            UniformAssignor.Assign(draft);
        return draft.ToTargets();
    }
}
