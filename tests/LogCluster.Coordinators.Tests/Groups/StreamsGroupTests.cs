using LogCluster.Coordinators.Groups.Streams;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Tests.Groups;

public sealed class StreamsGroupTests
{
    private readonly GroupFixture _groups = new() { Image = MetadataImage.Empty.WithCountingTopics(2) };

    private StreamsGroupDescribeResponse.DescribedGroup Describe() =>
        _groups.Call(coordinator => coordinator.Streams.DescribeAsync(new() { GroupIds = ["g"] })).Groups.Single();

    private TestStreamThread Join(string id, Action<StreamsGroupHeartbeatRequest>? change = null)
    {
        var member = new TestStreamThread(_groups, id);
        Assert.Equal(ErrorCode.None, member.Heartbeat(change));
        return member;
    }

    private void Configure(string key, string value)
    {
        var (image, group) = (_groups.Image, new ConfigResource(ConfigResource.GroupType, "g"));
        _groups.Image = image with { Configs = image.Configs.SetItem(group, image.ConfigsOf(group).SetItem(key, value)) };
    }

    /// <summary>Runs heartbeats for six seconds. At no time may a task be active twice, or be twice in one process.</summary>
    private void Settle(params TestStreamThread[] members)
    {
        for (var i = 0; i < 6; i++)
        {
            _groups.Pass(1_000);
            foreach (var member in members)
            {
                Assert.Equal(ErrorCode.None, member.Heartbeat());
                Assert.Distinct(members.SelectMany(any => any.Owned).Where(task => task.Role == TaskRole.Active));
                Assert.Distinct(members.SelectMany(any => any.Owned, (any, task) => (any.ProcessId, task.Active)));
            }
        }
    }

    [Fact]
    public void A_group_waits_for_its_topics()
    {
        _groups.Image = MetadataImage.Empty;
        var member = Join("a");
        Assert.Equal([StreamsStatusCode.AssignmentDelayed, StreamsStatusCode.MissingSourceTopics], member.Statuses);
        _groups.Image = _groups.Image.WithTopic("t", 2);
        Settle(member);
        Assert.Equal([StreamsStatusCode.MissingInternalTopics], member.Statuses);
        Assert.Equal((2, 0, "NotReady"), (member.Last.MissingTopics.Count, member.Owned.Count, Describe().GroupState));
        _groups.Image = _groups.Image.WithCountingTopics(2);
        Settle(member);
        Assert.Equal((0, 4, "Stable"), (member.Statuses.Count(), member.Owned.Count, Describe().GroupState));
    }

    [Fact]
    public void Standbys_follow_the_configuration_and_survive_a_fail_over()
    {
        TestStreamThread[] members = [Join("a"), Join("b"), new(_groups, "c") { ProcessId = "b" }];
        Settle(members[..2]);
        Configure("streams.num.standby.replicas", "1");
        Settle(members[..2]);
        Assert.Equal([3, 3, 0], members.Select(member => member.Owned.Count));
        Settle(members);
        var before = Describe();
        Assert.Equal("Stable", before.GroupState);
        _groups.FailOver();
        Settle(members);
        Assert.Equivalent(before, Describe(), strict: true);
    }

    [Fact]
    public void A_restarted_application_gets_its_tasks_where_the_newest_state_is()
    {
        var first = Join("a", request => request.TaskOffsets = [Stored(0, 5), Stored(1, 9)]);
        var second = Join("b", request => request.TaskOffsets = [Stored(0, 9), Stored(1, 5)]);
        Settle(first, second);
        Assert.Contains(new("1", 1), first.Owned);
        Assert.Contains(new("1", 0), second.Owned);
        Assert.Equal([5L, 9L], Describe().Members[0].TaskOffsets.Select(task => task.Offset));

        static StreamsGroupHeartbeatRequest.TaskOffset Stored(int partition, long offset) =>
            new()
            {
                SubtopologyId = "1",
                Partition = partition,
                Offset = offset,
            };
    }

    [Fact]
    public void An_older_epoch_commits_only_for_tasks_owned_since_then()
    {
        var first = Join("a");
        Settle(first);
        var epoch = first.Last.Response.MemberEpoch;
        Settle(first, Join("b"));
        Assert.True(first.Last.Response.MemberEpoch > epoch);
        Assert.Equal(
            [ErrorCode.None, ErrorCode.StaleMemberEpoch, ErrorCode.StaleMemberEpoch],
            [Commit("a", epoch), Commit("a", epoch - 1), Commit("b", epoch)]
        );

        ErrorCode Commit(string id, int sent) => _groups.Commit(1, new() { MemberId = id, GenerationId = sent });
    }

    [Fact]
    public void A_shutdown_request_lasts_until_the_group_is_empty()
    {
        var (first, second) = (Join("a"), Join("b"));
        first.Heartbeat(request => (request.MemberEpoch, request.ShutdownApplication) = (-1, true));
        Settle(second);
        Assert.Equal([StreamsStatusCode.ShutdownApplication], second.Statuses);
        _groups.Pass(45_000);
        Assert.DoesNotContain(StreamsStatusCode.ShutdownApplication, Join("c").Statuses);
    }

    [Fact]
    public void Only_an_empty_group_takes_another_topology()
    {
        var (old, next) = (Join("a"), new TestStreamThread(_groups, "b"));
        Assert.Equal(ErrorCode.InvalidRequest, next.Heartbeat(request => request.Topology!.Epoch = 1));
        old.Heartbeat(request => request.MemberEpoch = -1);
        Assert.Equal(ErrorCode.None, next.Heartbeat(request => request.Topology!.Epoch = 1));
        Assert.Contains(StreamsStatusCode.StaleTopology, Join("c").Statuses);
    }

    [Fact]
    public void Endpoints_are_sent_when_they_change()
    {
        var (first, second) = (Join("a", request => request.UserEndpoint = new() { Host = "h", Port = 1 }), Join("b"));
        Settle(first);
        second.Heartbeat();
        Assert.Equal(2, Assert.Single(second.Last.Response.PartitionsByUserEndpoint!).ActivePartitions.Count);
        second.Heartbeat();
        Assert.Null(second.Last.Response.PartitionsByUserEndpoint);
        first.Heartbeat(request => request.MemberEpoch = -1);
        second.Heartbeat();
        Assert.Empty(second.Last.Response.PartitionsByUserEndpoint!);
    }

    [Fact]
    public void An_invented_task_is_refused_and_a_vanished_one_is_revoked()
    {
        var member = Join("a");
        Settle(member);
        Assert.Equal(ErrorCode.InvalidRequest, member.Heartbeat(request => request.ActiveTasks![0].Partitions.Add(2)));
        _groups.Image = _groups.Image.WithCountingTopics(1);
        Settle(member);
        Assert.Equal(2, member.Owned.Count);
    }

    [Fact]
    public void A_static_member_returns_to_its_tasks()
    {
        var first = new TestStreamThread(_groups, "a") { InstanceId = "i" };
        var next = new TestStreamThread(_groups, "b") { InstanceId = "i", ProcessId = "a" };
        Settle(first);
        var epoch = Describe().GroupEpoch;
        Assert.Equal(ErrorCode.UnreleasedInstanceId, next.Heartbeat());
        first.Heartbeat(request => request.MemberEpoch = -2);
        next.Heartbeat();
        Assert.Equal((4, epoch), (next.Owned.Count, Describe().GroupEpoch));
    }

    [Fact]
    public void A_stopped_application_changes_its_protocol_and_keeps_its_offsets()
    {
        _groups.Commit(7, _groups.JoinAlone());
        Assert.Equal(ErrorCode.GroupIdNotFound, new TestStreamThread(_groups, "a").Heartbeat());
        _groups.Pass(GroupFixture.SessionMs);
        Join("a").Heartbeat(request => request.MemberEpoch = -1);
        _groups.JoinAlone();
        _groups.FailOver();
        Assert.Equal(7, _groups.Committed());
    }

    [Fact]
    public void A_task_that_changes_its_role_never_leaves_its_member()
    {
        Configure("streams.num.standby.replicas", "1");
        var first = Join("a");
        Settle(first);
        var second = Join("b");
        first.Heartbeat();
        Assert.Equal([TaskRole.Active, TaskRole.Standby], RolesOfStores(first));
        _groups.FailOver();
        Settle(first, second);
        var (epoch, owned) = (second.Last.Response.MemberEpoch, second.Owned);
        first.Heartbeat(request => request.MemberEpoch = -1);
        second.Heartbeat();
        Assert.Equal([TaskRole.Active, TaskRole.Active], RolesOfStores(second));
        // As if that response were lost.
        second.Owned = owned;
        Assert.Equal(ErrorCode.None, second.Heartbeat(request => request.MemberEpoch = epoch));
        Assert.Equal([TaskRole.Active, TaskRole.Active], RolesOfStores(second));
    }

    [Fact]
    public void A_standby_task_runs_until_the_active_one_is_free()
    {
        Configure("streams.num.standby.replicas", "2");
        _groups.Image = _groups.Image.WithCountingTopics(6);
        var first = Join("a");
        Settle(first);
        TestStreamThread[] others = [Join("b"), Join("c")];
        // The first member is slow to revoke. The second keeps standby tasks for the third, and inherits their active ones.
        Settle(others);
        var standbys = others[0].Owned;
        Assert.NotEmpty(standbys);
        others[1].Heartbeat(request => request.MemberEpoch = -1);
        Settle(others[0]);
        Assert.Equal(standbys, others[0].Owned);
        Settle(first, others[0]);
        Assert.Contains(standbys, task => others[0].Owned.Contains(task.Active));
    }

    [Fact]
    public void A_member_may_join_without_lists_and_comes_back_soon_for_its_first_tasks()
    {
        var member = Join("a", request => (request.ActiveTasks, request.StandbyTasks, request.WarmupTasks) = (null, null, null));
        Assert.Equal(1_000, member.Last.Response.HeartbeatIntervalMs);
        Settle(member);
        Assert.Equal((4, 5_000), (member.Owned.Count, member.Last.Response.HeartbeatIntervalMs));
    }

    private static IEnumerable<TaskRole> RolesOfStores(TestStreamThread member) =>
        member.Owned.Where(task => task.Subtopology == "1").Select(task => task.Role);
}
