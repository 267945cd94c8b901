using LogCluster.Coordinators.Groups.Assignors;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Protocol.GroupRecords;
using LogCluster.StateMachines;

namespace LogCluster.Coordinators.Groups.Streams;

/// <summary>A streams group (KIP-1071), as its records describe it. Its members are the threads of an application, and own tasks.</summary>
internal sealed class StreamsGroup(string id) : OwningGroup<StreamsMember, StreamsTask>(id)
{
    public const string TypeName = "streams";

    private readonly Multiset<StreamsTask> _owned = new();
    private readonly Multiset<(string ProcessId, StreamsTask Task)> _copies = new();
    private bool _isValidated;

    /// <summary>
    /// The task progress that members have reported, by member id. It is not persisted, so a new coordinator waits for the next reports.
    /// </summary>
    private readonly Dictionary<string, TaskProgress> _progress = new(StringComparer.Ordinal);

    /// <summary>The cached topology layout, with the metadata offset for which it was computed. Not persisted.</summary>
    private (TopologyLayout? Layout, long ImageOffset) _cached;

    public override string Type => TypeName;

    public override string StateName => IsEmpty || _isValidated ? base.StateName : "NotReady";

    public override StreamsRecords Records => new(Id);

    public StreamsTopology Topology { get; private set; } = StreamsTopology.None;

    /// <summary>How standby tasks are placed, as it was configured in the current epoch.</summary>
    public StandbyPolicy? Standbys { get; private set; }

    /// <summary>The member that requested an application shutdown. Not persisted, and cleared when the last member leaves.</summary>
    public string? ShutdownRequester { get; set; }

    /// <summary>
    /// The version of the endpoint-to-task mapping. It derives from a log offset, so a new coordinator never repeats an old value.
    /// </summary>
    public int EndpointEpoch { get; private set; }

    public override IEnumerable<string> Topics => Topology.Topics;

    public override bool IsSubscribed(string topic) => !IsEmpty && Topology.ReaderOf(topic) is not null;

    public TaskProgress ProgressOf(string memberId) => _progress.GetValueOrDefault(memberId, TaskProgress.None);

    public void NoteProgress(StreamsGroupHeartbeatRequest request) =>
        _progress[request.MemberId] = ProgressOf(request.MemberId).After(request);

    public TopologyLayout LayoutIn(MetadataImage image)
    {
        if (_cached.Layout?.Topology != Topology || _cached.ImageOffset != image.NextOffset)
            _cached = (TopologyLayout.Of(Topology, image), image.NextOffset);
        return _cached.Layout!;
    }

    /// <summary>
    /// Returns whether a task is active on another member, or held by another thread of this process. A process can have only one copy of a
    /// task, because its threads share a state directory.
    /// </summary>
    public override bool HasOtherOwner(StreamsMember member, StreamsTask item)
    {
        var ownCopies = Enum.GetValues<TaskRole>().Count(role => member.OwnedSince(item with { Role = role }) is not null);
        return _copies.CountOf((member.ProcessId, item.Active)) > ownCopies
            || (item.Role == TaskRole.Active && _owned.Contains(item) && member.OwnedSince(item) is null);
    }

    public override IEnumerable<StreamsTask> OtherRolesOf(StreamsTask item) =>
        Enum.GetValues<TaskRole>().Where(role => role != item.Role).Select(role => item with { Role = role });

    public override bool IsPassive(StreamsTask item) => item.Role != TaskRole.Active;

    public override Func<IReadOnlyDictionary<string, ValueSet<StreamsTask>>> PlanAssignment(GroupDecisionBuilder decision)
    {
        var members = Members
            .Select(member => (member, TargetOf(member.Id) ?? ValueSet<StreamsTask>.Empty, ProgressOf(member.Id)))
            .ToList();
        var (layout, standbys) = (LayoutIn(decision.Image), StandbyPolicy.From(decision.ConfigOf(Id)));
        return () => StickyTaskAssignor.Assign(members, layout, standbys);
    }

    public override StateRecord EpochRecord(int epoch, GroupDecisionBuilder decision) =>
        Records.Epoch(
            new()
            {
                Epoch = epoch,
                MetadataHash = HashOfTopics(decision.Image),
                ValidatedTopologyEpoch = LayoutIn(decision.Image).Problem is null ? Topology.Value.Epoch : -1,
                LastAssignmentConfigs = [.. StandbyPolicy.From(decision.ConfigOf(Id)).ToConfigs()],
            }
        );

    public override void OnMembersRemoved(GroupDecisionBuilder decision)
    {
        if (IsEmpty)
            ShutdownRequester = null;
    }

    public IEnumerable<TopicPartition> PartitionsOf(StreamsMember member, TaskRole role, MetadataImage image) =>
        Topology.PartitionsOf(member.Assigned.Keys.Where(task => task.Role == role), image);

    public override IEnumerable<MemberSummary> Summarize(MetadataImage image) =>
        Members.Select(member => new MemberSummary(
            member.Id,
            member.InstanceId,
            member.Client,
            [.. PartitionsOf(member, TaskRole.Active, image)]
        ));

    public override void Apply(IGroupRecordKey key, IGroupRecordValue? value)
    {
        switch (key, value)
        {
            case (_, StreamsGroupMetadataValue group):
                Standbys = StandbyPolicy.From(name => group.LastAssignmentConfigs?.Find(config => config.Key == name)?.Value);
                (Epoch, MetadataHash, _isValidated) = (group.Epoch, group.MetadataHash, group.ValidatedTopologyEpoch >= 0);
                break;
            case (_, StreamsGroupTargetAssignmentMetadataValue target):
                (AssignmentEpoch, AssignedAtMs) = (target.AssignmentEpoch, target.AssignmentTimestamp);
                break;
            case (StreamsGroupMemberMetadataKey { MemberId: var memberId }, _):
                SetMember(
                    memberId,
                    value is StreamsGroupMemberMetadataValue member ? StreamsRecords.Read(FindOrNew(memberId), member) : null
                );
                break;
            case (StreamsGroupCurrentMemberAssignmentKey { MemberId: var memberId }, StreamsGroupCurrentMemberAssignmentValue current):
                SetMember(memberId, StreamsRecords.Read(FindOrNew(memberId), current));
                break;
            case (StreamsGroupTargetAssignmentMemberKey { MemberId: var memberId }, _):
                SetTarget(memberId, value is StreamsGroupTargetAssignmentMemberValue tasks ? StreamsRecords.Read(tasks) : null);
                break;
            case (StreamsGroupTopologyKey, _):
                Topology = value is StreamsGroupTopologyValue topology ? new(topology) : StreamsTopology.None;
                break;
        }
    }

    protected override int? AssignmentEpochOf(StreamsMember member, string topic, TopicIdPartition partition) =>
        Topology.ReaderOf(topic) is { } subtopology ? member.OwnedSince(new(subtopology, partition.Partition)) : null;

    protected override void OnMemberChanged(StreamsMember? before, StreamsMember? after)
    {
        if (before is not null && after is null)
            _progress.Remove(before.Id);
        _owned.Replace(before?.Owned, after?.Owned);
        _copies.Replace(
            before?.Owned.Select(task => (before.ProcessId, task.Active)),
            after?.Owned.Select(task => (after.ProcessId, task.Active))
        );
        if ((before?.Endpoint ?? after?.Endpoint) is not null)
            EndpointEpoch = (int)(GroupEndOffset % int.MaxValue);
    }

    protected override IEnumerable<StateRecord> OwnTombstones() => [Records.Topology(null)];
}

/// <summary>One thread of a Streams application. Immutable.</summary>
internal sealed record StreamsMember : OwningMember<StreamsTask>
{
    public int TopologyEpoch { get; init; } = -1;

    public string ProcessId { get; init; } = "";

    /// <summary>Where the process answers interactive queries.</summary>
    public (string Host, ushort Port)? Endpoint { get; init; }

    public ValueSet<(string Key, string Value)> Tags { get; init; } = ValueSet<(string, string)>.Empty;
}
