using System.Text;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Core.Buffers;
using LogCluster.Core.Wire;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using static LogCluster.Coordinators.Tests.Replies;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>A group coordinator over an in-memory log.</summary>
internal sealed class GroupFixture : CoordinatorFixture<GroupCoordinator>, IGroupContext
{
    public const string GroupName = "g";
    public const int SessionMs = 10_000;
    public const int RebalanceMs = 30_000;

    private readonly GroupSettings _settings;

    public GroupFixture(GroupSettings? settings = null, MemoryBudget? memory = null)
        : base(seed: 11)
    {
        _settings = settings ?? new GroupSettings();
        Memory = memory;
        Begin();
    }

    public MetadataImage Image { get; set; } = MetadataImage.Empty;

    public NodeConfig Config { get; set; } = NodeConfig.Defaults;

    public MemoryBudget? Memory { get; }

    public List<IdleGroup> Evicted { get; } = [];

    public void OnEvicted(IReadOnlyList<IdleGroup> groups) => Evicted.AddRange(groups);

    /// <summary>Moves the wall clock ahead.</summary>
    public void Skip(TimeSpan time) => Node.ClockSkew += time;

    protected override GroupCoordinator Create() => new(_settings, this, Node.Time, Node.Random);

    public static byte[] Subscription(string topic)
    {
        using var writer = new WireWriter();
        VersionPrefix.Write(writer, new ConsumerProtocolSubscription { Topics = [topic] }, version: 1);
        return writer.WrittenSpan.ToArray();
    }

    public static JoinGroupRequest JoinRequest(string memberId = "", string? instanceId = null, params string[] protocols) =>
        new()
        {
            GroupId = GroupName,
            MemberId = memberId,
            GroupInstanceId = instanceId,
            SessionTimeoutMs = SessionMs,
            RebalanceTimeoutMs = RebalanceMs,
            ProtocolType = "consumer",
            Protocols =
            [
                .. (protocols.Length == 0 ? ["range"] : protocols).Select(name => new JoinGroupRequest.JoinGroupRequestProtocol
                {
                    Name = name,
                    Metadata = Subscription("t"),
                }),
            ],
        };

    public Task<JoinGroupResponse> BeginJoin(JoinGroupRequest request, short version = 9, string clientId = "c") =>
        Begin(coordinator => coordinator.JoinAsync(request, version, new ClientIdentity(clientId, "/host")));

    /// <summary>Joins as a new member: the first request returns the member id, the second joins with it.</summary>
    public Task<JoinGroupResponse> BeginJoinNew(params string[] protocols)
    {
        var idOnly = Result(BeginJoin(JoinRequest(protocols: protocols)));
        Assert.Equal(ErrorCode.MemberIdRequired, idOnly.ErrorCode);
        return BeginJoin(JoinRequest(idOnly.MemberId, protocols: protocols));
    }

    public Task<SyncGroupResponse> BeginSync(JoinGroupResponse joined, params (string Member, string Assignment)[] assignments) =>
        Begin(coordinator =>
            coordinator.SyncAsync(
                new SyncGroupRequest
                {
                    GroupId = GroupName,
                    MemberId = joined.MemberId,
                    GenerationId = joined.GenerationId,
                    ProtocolType = joined.ProtocolType,
                    ProtocolName = joined.ProtocolName,
                    Assignments =
                    [
                        .. assignments.Select(assignment => new SyncGroupRequest.SyncGroupRequestAssignment
                        {
                            MemberId = assignment.Member,
                            Assignment = Encoding.UTF8.GetBytes(assignment.Assignment),
                        }),
                    ],
                }
            )
        );

    public static string AssignmentOf(Task<SyncGroupResponse> synced)
    {
        var response = Result(synced);
        Assert.Equal(ErrorCode.None, response.ErrorCode);
        return Encoding.UTF8.GetString(response.Assignment.Span);
    }

    /// <summary>A stable group of one member.</summary>
    public JoinGroupResponse JoinAlone(string? instanceId = null)
    {
        var joined = Result(instanceId is null ? BeginJoinNew() : BeginJoin(JoinRequest(instanceId: instanceId)));
        Assert.Equal(ErrorCode.None, joined.ErrorCode);
        Assert.Equal("alone", AssignmentOf(BeginSync(joined, (joined.MemberId, "alone"))));
        return joined;
    }

    /// <summary>A stable group of two members; the first leads.</summary>
    public (JoinGroupResponse Leader, JoinGroupResponse Follower) JoinAsTwo()
    {
        var first = JoinAlone();
        var second = BeginJoinNew();
        var leader = Result(BeginJoin(JoinRequest(first.MemberId)));
        var follower = Result(second);
        var waiting = BeginSync(follower);
        Assert.Equal("1", AssignmentOf(BeginSync(leader, (leader.MemberId, "1"), (follower.MemberId, "2"))));
        Assert.Equal("2", AssignmentOf(waiting));
        return (leader, follower);
    }

    public ErrorCode Heartbeat(JoinGroupResponse member, string? instanceId = null) =>
        Call(coordinator =>
            coordinator.HeartbeatAsync(
                new HeartbeatRequest
                {
                    GroupId = GroupName,
                    MemberId = member.MemberId,
                    GenerationId = member.GenerationId,
                    GroupInstanceId = instanceId,
                }
            )
        ).ErrorCode;

    public ErrorCode Commit(
        long offset,
        JoinGroupResponse? member = null,
        string topic = "t",
        string group = GroupName,
        long retentionMs = -1,
        Uuid topicId = default
    ) => ErrorOf(Result(BeginCommit(offset, member, topic, group, retentionMs, topicId)));

    public Task<OffsetCommitResponse> BeginCommit(
        long offset,
        JoinGroupResponse? member = null,
        string topic = "t",
        string group = GroupName,
        long retentionMs = -1,
        Uuid topicId = default
    ) =>
        Begin(coordinator =>
            coordinator.CommitOffsetsAsync(
                new OffsetCommitRequest
                {
                    GroupId = group,
                    MemberId = member?.MemberId ?? "",
                    GenerationIdOrMemberEpoch = member?.GenerationId ?? -1,
                    RetentionTimeMs = retentionMs,
                    Topics =
                    [
                        new()
                        {
                            Name = topic,
                            TopicId = topicId,
                            Partitions = [new() { PartitionIndex = 0, CommittedOffset = offset }],
                        },
                    ],
                },
                version: 9
            )
        );

    public static ErrorCode ErrorOf(OffsetCommitResponse response) => response.Topics.Single().Partitions.Single().ErrorCode;

    /// <summary>Returns -1 when there is no committed offset.</summary>
    public long Committed(string topic = "t", string group = GroupName, Uuid topicId = default) =>
        Call(coordinator =>
            coordinator.Offsets.FetchAsync(
                group,
                [
                    new()
                    {
                        Name = topic,
                        TopicId = topicId,
                        PartitionIndexes = [0],
                    },
                ],
                requireStable: false
            )
        )
            .Topics.Single()
            .Partitions.Single()
            .CommittedOffset;

    public DescribeGroupsResponse.DescribedGroup Describe(string group = GroupName) =>
        Call(coordinator => coordinator.DescribeGroupsAsync(new DescribeGroupsRequest { Groups = [group] }, version: 6)).Groups.Single();

    public IEnumerable<string> List() =>
        Call(coordinator => coordinator.ListGroupsAsync(new ListGroupsRequest()))
            .Groups.Select(group => $"{group.GroupId} {group.GroupState}");
}
