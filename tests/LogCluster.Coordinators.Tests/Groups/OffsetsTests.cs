using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using static LogCluster.Coordinators.Tests.Groups.GroupFixture;
using static LogCluster.Coordinators.Tests.Replies;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>Committed offsets: their retention, and the effect of failures.</summary>
public sealed class OffsetsTests
{
    private const int RetentionMs = 3_600_000;
    private const int CheckMs = 60_000;

    private readonly GroupFixture _groups = new(new GroupSettings { OffsetsRetentionMs = RetentionMs, RetentionCheckIntervalMs = CheckMs });

    [Fact]
    public void An_offset_commit_waits_for_the_high_watermark_and_survives_a_failover()
    {
        _groups.Log.CommitsAtOnce = false;
        var commit = _groups.BeginCommit(5);
        Assert.False(commit.IsCompleted);
        _groups.Log.Commit(1);
        _groups.Pass(0);
        Assert.Equal(ErrorCode.None, ErrorOf(Result(commit)));
        _groups.FailOver();
        Assert.Equal(5, _groups.Committed());
    }

    [Fact]
    public void An_offset_commit_that_is_not_replicated_fails()
    {
        _groups.Log.CommitsAtOnce = false;
        var commit = _groups.BeginCommit(5);
        _groups.Pass(5_000);
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, ErrorOf(Result(commit)));
    }

    [Fact]
    public void A_failed_write_does_not_change_the_committed_offset()
    {
        Assert.Equal(ErrorCode.None, _groups.Commit(5));
        _groups.Log.NextFailure = new IOException("no space");
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, _groups.Commit(6));
        Assert.Equal(5, _groups.Committed());
        Assert.Equal(ErrorCode.None, _groups.Commit(7));
        Assert.Equal(7, _groups.Committed());
    }

    [Fact]
    public void A_simple_group_expires_with_its_last_offset()
    {
        Assert.Equal(ErrorCode.None, _groups.Commit(5, topic: "early"));
        _groups.Pass(RetentionMs / 2);
        Assert.Equal(ErrorCode.None, _groups.Commit(6, topic: "late"));
        _groups.Pass((RetentionMs / 2) + CheckMs);
        Assert.Equal((-1, 6), (_groups.Committed("early"), _groups.Committed("late")));
        Assert.Equal(["g Empty"], _groups.List());
        _groups.Pass((RetentionMs / 2) + CheckMs);
        Assert.Equal(-1, _groups.Committed("late"));
        Assert.Empty(_groups.List());
        _groups.FailOver();
        Assert.Empty(_groups.List());
    }

    [Fact]
    public void A_commit_for_a_group_that_has_long_been_empty_gets_its_whole_retention()
    {
        Assert.Equal(ErrorCode.None, _groups.Commit(5, _groups.JoinAlone(), "t"));
        _groups.Pass(SessionMs + (RetentionMs / 2));
        Assert.Equal(ErrorCode.None, _groups.Commit(9, topic: "reset"));
        _groups.Pass((RetentionMs / 2) + (2 * CheckMs));
        Assert.Equal((-1, 9), (_groups.Committed("t"), _groups.Committed("reset")));
        _groups.Pass(RetentionMs / 2);
        Assert.Equal(-1, _groups.Committed("reset"));
    }

    [Fact]
    public void Offsets_of_subscribed_topics_do_not_expire_while_the_group_has_members()
    {
        var member = _groups.JoinAlone();
        Assert.Equal((ErrorCode.None, ErrorCode.None), (_groups.Commit(5, member, "t"), _groups.Commit(6, member, "other")));
        for (var passed = 0; passed < RetentionMs + (2 * CheckMs); passed += SessionMs / 2)
        {
            _groups.Pass(SessionMs / 2);
            Assert.Equal(ErrorCode.None, _groups.Heartbeat(member));
        }

        Assert.Equal((5, -1), (_groups.Committed("t"), _groups.Committed("other")));
        // When the group becomes empty, the retention time starts.
        _groups.Pass(SessionMs + (RetentionMs / 2));
        Assert.Equal(5, _groups.Committed("t"));
        _groups.Pass((RetentionMs / 2) + (2 * CheckMs));
        Assert.Equal(-1, _groups.Committed("t"));
        Assert.Empty(_groups.List());
    }

    [Fact]
    public void A_new_coordinator_knows_the_latest_subscription_and_session_timeout_of_a_member()
    {
        var join = JoinRequest(_groups.JoinAlone().MemberId);
        (join.Protocols[0].Metadata, join.SessionTimeoutMs) = (Subscription("later"), 3 * SessionMs);
        var member = Result(_groups.BeginJoin(join));
        Assert.Equal("later", AssignmentOf(_groups.BeginSync(member, (member.MemberId, "later"))));
        Assert.Equal((ErrorCode.None, ErrorCode.None), (_groups.Commit(5, member, "t"), _groups.Commit(6, member, "later")));
        _groups.FailOver();
        for (var passed = 0; passed < RetentionMs + (2 * CheckMs); passed += 2 * SessionMs)
        {
            _groups.Pass(2 * SessionMs);
            Assert.Equal(ErrorCode.None, _groups.Heartbeat(member));
        }

        Assert.Equal((-1, 6), (_groups.Committed("t"), _groups.Committed("later")));
    }

    [Fact]
    public void A_retention_time_without_an_end_keeps_the_offset()
    {
        Assert.Equal(ErrorCode.None, _groups.Commit(5, retentionMs: long.MaxValue));
        _groups.Pass(RetentionMs + (2 * CheckMs));
        Assert.Equal(5, _groups.Committed());
    }

    [Fact]
    public void A_node_that_the_metadata_names_as_coordinator_asks_clients_to_retry_while_it_has_no_shard()
    {
        _groups.IsNamedLeader = true;
        _groups.JoinAlone();
        var waiting = _groups.BeginJoinNew();
        _groups.Coordinator.Resign(0);
        _groups.Pass(0);
        var listed = _groups.Call(coordinator => coordinator.ListGroupsAsync(new ListGroupsRequest()));
        Assert.All([Result(waiting).ErrorCode, _groups.Commit(1), listed.ErrorCode], error =>
            Assert.Equal(ErrorCode.CoordinatorLoadInProgress, error)
        );
        _groups.IsNamedLeader = false;
        Assert.Equal(ErrorCode.NotCoordinator, _groups.Commit(1));
    }

    [Fact]
    public void A_member_that_syncs_while_its_coordinator_loads_is_asked_to_join_again()
    {
        _groups.IsNamedLeader = true;
        _groups.Coordinator.Resign(0);
        _groups.Pass(0);
        var synced = _groups.Call(coordinator => coordinator.SyncAsync(new SyncGroupRequest { GroupId = GroupName }));
        Assert.Equal(ErrorCode.RebalanceInProgress, synced.ErrorCode);
    }

    [Fact]
    public void A_consumer_may_retry_while_its_offset_waits_for_replicas()
    {
        _groups.Log.CommitsAtOnce = false;
        _ = _groups.BeginCommit(5);
        var fetched = _groups.Begin(coordinator => coordinator.Offsets.ListAsync(GroupName, requireStable: true).AsTask());
        _groups.Pass((int)new GroupSettings().CommitTimeout.TotalMilliseconds);
        Assert.Equal(ErrorCode.CoordinatorLoadInProgress, Result(fetched).Error);
    }

    [Fact]
    public void The_retention_time_of_an_old_client_applies()
    {
        Assert.Equal(ErrorCode.None, _groups.Commit(5, retentionMs: 1_000));
        _groups.Pass(2 * CheckMs);
        Assert.Equal(-1, _groups.Committed());
    }

    [Fact]
    public void Offsets_of_deleted_topics_are_deleted()
    {
        for (var i = 0; i < 450; i++)
            _groups.Commit(i, topic: "gone", group: $"group-{i}");
        _groups.Commit(1, topic: "t", group: "group-7");
        _groups.Coordinator.OnTopicsDeleted(new DeletedTopics(new Dictionary<Uuid, string> { [new Uuid(1)] = "gone" }));
        _groups.Pass(100);
        Assert.All([0, 7, 199, 200, 449], i => Assert.Equal(-1, _groups.Committed("gone", $"group-{i}")));
        Assert.Equal(1, _groups.Committed("t", "group-7"));
    }

    [Fact]
    public void Deleting_a_topic_keeps_offsets_of_a_new_topic_with_the_same_name()
    {
        var (first, second) = (new Uuid(1), new Uuid(2));
        _groups.Commit(5, topicId: first);
        _groups.Commit(6, group: "other", topicId: second);
        _groups.Coordinator.OnTopicsDeleted(new DeletedTopics(new Dictionary<Uuid, string> { [first] = "t" }));
        // The deletion runs in later turns.
        _groups.Commit(7, group: "old client");
        _groups.Pass(100);
        Assert.Equal((-1, 6, 7), (_groups.Committed(), _groups.Committed(group: "other"), _groups.Committed(group: "old client")));
    }

    [Fact]
    public void Subscriptions_are_read_even_without_the_fields_of_newer_versions()
    {
        // Version 3 without its additional fields, as some clients send it.
        using var writer = new WireWriter();
        writer.WriteInt16(3);
        new ConsumerProtocolSubscription { Topics = ["t"] }.Write(writer, version: 0);
        var join = GroupFixture.JoinRequest(instanceId: "i");
        join.Protocols[0].Metadata = writer.WrittenSpan.ToArray();
        var joined = Result(_groups.BeginJoin(join));
        Assert.Equal("alone", AssignmentOf(_groups.BeginSync(joined, (joined.MemberId, "alone"))));
        _groups.Commit(5, joined);
        _groups.Commit(6, joined, topic: "former");
        var deleted = _groups.Call(coordinator =>
            coordinator.DeleteOffsetsAsync(
                new OffsetDeleteRequest
                {
                    GroupId = GroupName,
                    Topics =
                    [
                        new() { Name = "t", Partitions = [new() { PartitionIndex = 0 }] },
                        new() { Name = "former", Partitions = [new() { PartitionIndex = 0 }] },
                    ],
                }
            )
        );
        Assert.Equal([ErrorCode.GroupSubscribedToTopic, ErrorCode.None], deleted.Topics.Select(topic => topic.Partitions[0].ErrorCode));
    }

    [Fact]
    public void An_offset_commit_beyond_the_size_of_a_batch_fails_alone()
    {
        var group = new string('g', 32_000);
        OffsetCommitRequest.OffsetCommitRequestPartition Partition(int index) => new() { PartitionIndex = index, CommittedOffset = 1 };
        OffsetCommitRequest Request(int partitions) =>
            new()
            {
                GroupId = group,
                GenerationIdOrMemberEpoch = -1,
                Topics = [new() { Name = "t", Partitions = [.. Enumerable.Range(0, partitions).Select(Partition)] }],
            };
        var rejected = _groups.Call(coordinator => coordinator.CommitOffsetsAsync(Request(1_000), version: 9));
        Assert.All(rejected.Topics[0].Partitions, partition => Assert.Equal(ErrorCode.InvalidCommitOffsetSize, partition.ErrorCode));
        for (var i = 0; i < 3; i++)
            Assert.Equal(
                ErrorCode.None,
                _groups.Call(coordinator => coordinator.CommitOffsetsAsync(Request(200), version: 9)).Topics[0].Partitions[0].ErrorCode
            );
        // The tombstones take several turns, and the client retries until the last one is written.
        ErrorCode Delete() =>
            _groups
                .Call(coordinator => coordinator.DeleteGroupsAsync(new DeleteGroupsRequest { GroupsNames = [group] }))
                .Results[0]
                .ErrorCode;
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, Delete());
        while (Delete() is var error and not ErrorCode.None)
            Assert.Equal(ErrorCode.CoordinatorNotAvailable, error);
        Assert.Empty(_groups.List());
    }

    [Fact]
    public void Deleting_a_group_deletes_its_offsets()
    {
        var member = _groups.JoinAlone();
        _groups.Commit(5, member);
        DeleteGroupsResponse Delete() =>
            _groups.Call(coordinator => coordinator.DeleteGroupsAsync(new DeleteGroupsRequest { GroupsNames = [GroupName] }));
        Assert.Equal(ErrorCode.NonEmptyGroup, Delete().Results.Single().ErrorCode);
        _groups.Pass(SessionMs);
        Assert.Equal(ErrorCode.None, Delete().Results.Single().ErrorCode);
        Assert.Equal(ErrorCode.GroupIdNotFound, Delete().Results.Single().ErrorCode);
        _groups.FailOver();
        Assert.Empty(_groups.List());
        Assert.Equal(-1, _groups.Committed());
        // A new group with the same name starts with generation 1.
        Assert.Equal(1, Result(_groups.BeginJoinNew()).GenerationId);
    }

    [Fact]
    public void A_repeated_group_is_described_once()
    {
        _groups.JoinAlone();
        var described = _groups.Call(coordinator =>
            coordinator.DescribeGroupsAsync(new DescribeGroupsRequest { Groups = [GroupName, "other", GroupName, GroupName] }, version: 6)
        );
        Assert.Equal([GroupName, "other"], described.Groups.Select(group => group.GroupId));
    }

    [Fact]
    public void Members_keep_their_generation_after_a_failover()
    {
        var (leader, follower) = _groups.JoinAsTwo();
        _groups.FailOver();
        Assert.Equal((ErrorCode.None, ErrorCode.None), (_groups.Heartbeat(leader), _groups.Heartbeat(follower)));
        Assert.Equal(ErrorCode.None, _groups.Commit(9, follower));
        Assert.Equal(("Stable", 2), (_groups.Describe().GroupState, _groups.Describe().Members.Count));
        // Their sessions started again.
        _groups.Pass(SessionMs);
        Assert.Equal("Empty", _groups.Describe().GroupState);
    }
}
