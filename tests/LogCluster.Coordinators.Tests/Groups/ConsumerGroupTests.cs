using System.Collections.Immutable;
using System.Text;
using LogCluster.Coordinators.Groups.Modern;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;

namespace LogCluster.Coordinators.Tests.Groups;

public sealed class ConsumerGroupTests
{
    private GroupFixture _groups = new(new() { OffsetsRetentionMs = 60_000, RetentionCheckIntervalMs = 1_000 })
    {
        Image = MetadataImage.Empty.WithTopic("t", 4),
    };

    private ConsumerGroupDescribeResponse.DescribedGroup Describe() =>
        _groups.Call(coordinator => coordinator.Consumers.DescribeAsync(new() { GroupIds = ["g"] })).Groups.Single();

    private TestConsumer Join(string id, string? instanceId = null)
    {
        var member = new TestConsumer(_groups, id, "t") { InstanceId = instanceId };
        Assert.Equal(ErrorCode.None, member.Heartbeat());
        return member;
    }

    /// <summary>Runs rounds of heartbeats, one each second. No partition may have two owners at any time.</summary>
    private void Beat(int rounds, params TestConsumer[] members)
    {
        for (var i = 0; i < rounds; i++)
        {
            _groups.Pass(1_000);
            foreach (var member in members)
            {
                Assert.Equal(ErrorCode.None, member.Heartbeat());
                Assert.Distinct(members.SelectMany(any => any.Owned), EqualityComparer<TopicIdPartition>.Default);
            }
        }
    }

    private int SyncedCount(JoinGroupResponse joined) =>
        ConsumerProtocol.ReadAssignment(Replies.Result(_groups.BeginSync(joined)).Assignment)!.Partitions().Count();

    private JoinGroupResponse Rejoin(JoinGroupResponse joined) =>
        Replies.Result(_groups.BeginJoin(GroupFixture.JoinRequest(joined.MemberId)));

    private ErrorCode Stage(long offset, string memberId = "", int epoch = -1, short version = 6)
    {
        var request = new TxnOffsetCommitRequest
        {
            GroupId = "g",
            ProducerId = 5,
            MemberId = memberId,
            GenerationIdOrMemberEpoch = epoch,
            Topics = [new() { Name = "t", Partitions = [new() { CommittedOffset = offset }] }],
        };
        return _groups
            .Call(coordinator => coordinator.CommitOffsetsAsync(request, version, null, topic => _groups.Image.Topics[topic].Id))
            .Topics[0]
            .Partitions[0]
            .ErrorCode;
    }

    private void CommitTransaction() =>
        _groups.Call(coordinator => coordinator.EndTransactionAsync(0, new(5, 1, new(true, 1), HasOwnEpoch: true)));

    [Fact]
    public void A_partition_moves_after_the_interval_and_after_its_owner_has_revoked_it()
    {
        var (first, second) = (Join("a"), Join("b"));
        Assert.Equal((4, 0, "Assigning"), (first.Owned.Count, second.Owned.Count, Describe().GroupState));
        Beat(1, first, second);
        Assert.Equal((2, 0, "Reconciling"), (first.Owned.Count, second.Owned.Count, Describe().GroupState));
        _groups.FailOver();
        Beat(1, first, second);
        Assert.Equal((2, 2, "Stable"), (first.Owned.Count, second.Owned.Count, Describe().GroupState));
    }

    [Fact]
    public void Only_the_current_and_the_previous_epoch_pass()
    {
        var member = Join("a");
        _groups.Image = _groups.Image.WithTopic("t", 6);
        Beat(1, member);
        Assert.Equal((3, 6), (member.Epoch, member.Owned.Count));
        Assert.Equal(
            [ErrorCode.FencedMemberEpoch, ErrorCode.None, ErrorCode.FencedMemberEpoch],
            [member.Heartbeat(1), member.Heartbeat(2), member.Heartbeat(4)]
        );
    }

    [Fact]
    public void A_commit_is_judged_by_the_epoch_of_its_assignment()
    {
        var (first, second) = (Join("a"), Join("b"));
        Beat(2, first, second);
        Assert.Equal(ErrorCode.None, first.Commit(1, epoch: 2));
        Assert.Equal(ErrorCode.None, Stage(1, "a", epoch: 2));
        first.Heartbeat(-1);
        Beat(1, second);
        Assert.Equal(ErrorCode.StaleMemberEpoch, second.Commit(2, epoch: 3));
        Assert.Equal(ErrorCode.StaleMemberEpoch, Stage(2, "b", epoch: 3));
        Assert.Equal(ErrorCode.IllegalGeneration, Stage(2, "b", epoch: 3, version: 5));
        Assert.Equal(ErrorCode.UnknownMemberId, first.Commit(2, epoch: 3));
        Assert.Equal(1, _groups.Committed());
    }

    [Fact]
    public void A_static_member_returns_without_a_rebalance()
    {
        var first = Join("a", "instance");
        Assert.Equal(ErrorCode.UnreleasedInstanceId, new TestConsumer(_groups, "b", "t") { InstanceId = "instance" }.Heartbeat());
        first.Heartbeat(-2);
        var second = Join("b", "instance");
        Assert.Equal((2, 4), (second.Epoch, second.Owned.Count));
        Assert.Equal(ErrorCode.FencedInstanceId, first.Heartbeat());
    }

    [Fact]
    public void A_member_that_only_the_dead_coordinator_knew_is_told_to_join_again()
    {
        _groups.Log.CommitsAtOnce = false;
        _ = _groups.Begin(coordinator =>
            coordinator.Consumers.HeartbeatAsync(
                new()
                {
                    GroupId = "g",
                    MemberId = "a",
                    RebalanceTimeoutMs = 1,
                    SubscribedTopicNames = ["t"],
                    TopicPartitions = [],
                },
                1,
                new("c", "/host"),
                _ => true
            )
        );
        _groups.Log.Truncate();
        _groups.Log.CommitsAtOnce = true;
        _groups.FailOver();
        Assert.Equal(ErrorCode.UnknownMemberId, new TestConsumer(_groups, "a", "t").Heartbeat(2));
        Assert.Equal(4, Join("a").Owned.Count);
    }

    [Fact]
    public void A_member_that_died_with_its_coordinator_loses_its_partitions()
    {
        Join("a");
        _groups.FailOver();
        var second = Join("b");
        Beat(47, second);
        Assert.Equal(4, second.Owned.Count);
    }

    [Fact]
    public void Heartbeats_keep_a_session_while_the_log_rejects_appends()
    {
        var member = Join("a");
        _groups.Log.TakesAppends = false;
        Assert.Equal(ErrorCode.CoordinatorNotAvailable, new TestConsumer(_groups, "b", "t").Heartbeat());
        Beat(60, member);
        _groups.Log.TakesAppends = true;
        Beat(1, member);
        Assert.Single(Describe().Members);
    }

    [Fact]
    public void The_configuration_of_the_group_sets_its_session_timeout()
    {
        var own = ImmutableSortedDictionary<string, string>.Empty.Add("consumer.session.timeout.ms", "58000");
        _groups.Image = _groups.Image with { Configs = _groups.Image.Configs.Add(new(ConfigResource.GroupType, "g"), own) };
        Join("a");
        _groups.Pass(57_000);
        Assert.Single(Describe().Members);
        _groups.Pass(2_000);
        Assert.Empty(Describe().Members);
    }

    [Fact]
    public void A_regular_expression_follows_the_topics_that_its_member_may_see()
    {
        var member = new TestConsumer(_groups, "a") { Regex = "x.*", MayDescribe = topic => topic != "x-secret" };
        Beat(2, member);
        _groups.Image = _groups.Image.WithTopic("x1", 1).WithTopic("x-secret", 1);
        Beat(2, member);
        Assert.Equal(["x1-0"], member.Partitions);
        member.Regex = "t";
        Beat(3, member);
        Assert.Equal(["t-0", "t-1", "t-2", "t-3"], member.Partitions);
        member.Regex = "[";
        Assert.Equal(ErrorCode.InvalidRegularExpression, member.Heartbeat());
    }

    [Fact]
    public void The_range_assignor_divides_equal_topics_alike()
    {
        _groups.Image = _groups.Image.WithTopic("u", 4);
        var members = "abc".Select(id => new TestConsumer(_groups, $"{id}", "t", "u") { Assignor = "range" }).ToArray();
        Beat(4, members);
        Assert.Equal(["t-0 t-1 u-0 u-1", "t-2 u-2", "t-3 u-3"], members.Select(member => string.Join(' ', member.Partitions)));
    }

    [Fact]
    public void Eighty_four_members_with_different_subscriptions_become_stable()
    {
        var (random, names) = (new Random(1), Enumerable.Range(0, 30).Select(index => $"topic{index}").ToArray());
        _groups.Image = names.Aggregate(_groups.Image, (image, name) => image.WithTopic(name, 20));
        var members = Enumerable
            .Range(0, 84)
            .Select(id => new TestConsumer(_groups, $"m{id}", random.GetItems(names, random.Next(1, 12))))
            .ToArray();
        Beat(4, members);
        Assert.Equal(("Stable", 600), (Describe().GroupState, members.Sum(member => member.Owned.Count)));
        Assert.All(members, member => Assert.InRange(member.Owned.Count, 6, 9));
    }

    [Fact]
    public void A_classic_member_leads_only_after_the_downgrade()
    {
        var modern = Join("a");
        var classic = Replies.Result(_groups.BeginJoinNew());
        Beat(2, modern);
        Assert.Equal(ErrorCode.RebalanceInProgress, _groups.Heartbeat(classic));
        classic = Rejoin(classic);
        Assert.Equal(("", 0, 2), (classic.Leader, classic.Members.Count, SyncedCount(classic)));
        modern.Heartbeat(-1);
        Assert.Equal(ErrorCode.None, _groups.Commit(3, classic));
        classic = Rejoin(classic);
        Assert.Equal(classic.MemberId, classic.Leader);
        Assert.Equal(GroupFixture.Subscription("t"), classic.Members.Single().Metadata.ToArray());
    }

    [Fact]
    public void The_next_coordinator_finishes_the_rebalance_of_a_downgrade()
    {
        var modern = Join("a");
        var classic = Replies.Result(_groups.BeginJoinNew());
        Beat(2, modern);
        classic = Rejoin(classic);
        Assert.Equal(2, SyncedCount(classic));
        modern.Heartbeat(-1);
        _groups.FailOver();
        _groups.Pass(100);
        Assert.Equal(ErrorCode.RebalanceInProgress, _groups.Heartbeat(classic));
        Assert.Equal(classic.MemberId, Rejoin(classic).Leader);
    }

    [Fact]
    public void An_upgrade_leaves_classic_members_their_partitions_until_they_join_again()
    {
        var classic = Replies.Result(_groups.BeginJoinNew());
        var all = ConsumerProtocol.WriteAssignment(Enumerable.Range(0, 4).Select(index => new TopicPartition("t", index)));
        _ = _groups.BeginSync(classic, (classic.MemberId, Encoding.UTF8.GetString(all)));
        var modern = Join("a");
        Beat(2, modern);
        Assert.Empty(modern.Owned);
        Assert.Equal(ErrorCode.None, _groups.Commit(3, classic));
        Assert.Equal(2, SyncedCount(Rejoin(classic)));
        Beat(1, modern);
        Assert.Equal(2, modern.Owned.Count);
    }

    [Fact]
    public void A_group_with_assignments_of_its_own_is_not_upgraded()
    {
        var classic = _groups.JoinAlone();
        Assert.Equal(ErrorCode.GroupIdNotFound, new TestConsumer(_groups, "a", "t").Heartbeat());
        Assert.Equal(ErrorCode.None, _groups.Heartbeat(classic));
    }

    [Fact]
    public void Offsets_do_not_expire_while_a_transaction_has_staged_them()
    {
        var member = Join("a");
        member.Commit(1, member.Epoch);
        Stage(2, "a", member.Epoch);
        _groups.Pass(200_000);
        Assert.Equal((1, "Empty"), (_groups.Committed(), Describe().GroupState));
        CommitTransaction();
        Assert.Equal(2, _groups.Committed());
        _groups.Pass(2_000);
        Assert.Empty(_groups.List());
    }

    [Fact]
    public void A_group_deleted_with_pending_offsets_stays_deleted()
    {
        Join("a").Heartbeat(-1);
        Assert.Equal(ErrorCode.None, Stage(2));
        _groups.Call(coordinator => coordinator.DeleteGroupsAsync(new() { GroupsNames = ["g"] }));
        CommitTransaction();
        _groups.FailOver();
        Assert.Equal(-1, _groups.Committed());
        Assert.Empty(_groups.List());
    }

    [Fact]
    public void A_member_comes_back_soon_only_while_its_assignment_is_pending()
    {
        var (first, second) = (Join("a"), Join("b"));
        Assert.Equal((5_000, 1_000), (first.IntervalMs, second.IntervalMs));
        Beat(1, first, second);
        Assert.Equal((5_000, 1_000), (first.IntervalMs, second.IntervalMs));
        Beat(1, first, second);
        Assert.Equal((5_000, 5_000), (first.IntervalMs, second.IntervalMs));
        first.Regex = "t.*";
        Beat(1, first);
        Assert.Equal(1_000, first.IntervalMs);
    }

    [Fact]
    public void A_join_needs_only_its_subscription_but_may_not_claim_partitions()
    {
        var member = new TestConsumer(_groups, "a", "t");
        Assert.Equal(
            ErrorCode.UnknownMemberId,
            member.Heartbeat(change: request => (request.TopicPartitions, request.SubscribedTopicNames) = (null, null))
        );
        Assert.Equal(
            ErrorCode.None,
            member.Heartbeat(change: request => (request.TopicPartitions, request.RebalanceTimeoutMs) = (null, -1))
        );
        Assert.Equal(4, member.Owned.Count);
        Assert.Equal(ErrorCode.InvalidRequest, member.Heartbeat(epoch: 0));
    }

    [Theory]
    [InlineData(5, false)]
    [InlineData(9, true)]
    public void A_static_member_changes_its_protocol_and_back_without_a_rebalance(short version, bool learnsThatItLeads)
    {
        var other = TwoClassicInstances();
        var modern = Join("a", "i");
        Beat(2, modern);
        Assert.Equal(["t-0", "t-1"], modern.Partitions);
        Assert.Equal(ErrorCode.None, _groups.Heartbeat(other));
        modern.Heartbeat(-2);
        var back = Replies.Result(_groups.BeginJoin(GroupFixture.JoinRequest(instanceId: "i"), version));
        Assert.Equal((other.GenerationId, 2), (back.GenerationId, SyncedCount(back)));
        Assert.Equal((learnsThatItLeads, learnsThatItLeads), (back.Leader == back.MemberId, back.SkipAssignment));
        _groups.FailOver();
        Assert.Equal((ErrorCode.None, ErrorCode.None), (_groups.Heartbeat(back), _groups.Heartbeat(other)));
        Assert.Equal(ErrorCode.GroupIdNotFound, Describe().ErrorCode);
    }

    [Fact]
    public void An_upgrade_assigns_the_partitions_that_the_classic_leader_has_missed()
    {
        var other = TwoClassicInstances();
        _groups.Image = _groups.Image.WithTopic("t", 6);
        Assert.Equal(3, Join("a", "i").Owned.Count);
        Assert.Equal(ErrorCode.RebalanceInProgress, _groups.Heartbeat(other));
    }

    /// <summary>Makes a stable classic group of the instances i and j, and returns j.</summary>
    private JoinGroupResponse TwoClassicInstances()
    {
        var leader = Replies.Result(_groups.BeginJoin(GroupFixture.JoinRequest(instanceId: "i")));
        var joining = _groups.BeginJoin(GroupFixture.JoinRequest(instanceId: "j"));
        leader = Replies.Result(_groups.BeginJoin(GroupFixture.JoinRequest(leader.MemberId, "i")));
        var other = Replies.Result(joining);
        _ = _groups.BeginSync(leader, (leader.MemberId, Pair(0)), (other.MemberId, Pair(2)));
        Assert.Equal(2, SyncedCount(other));
        return other;

        static string Pair(int first) => Encoding.UTF8.GetString(ConsumerProtocol.WriteAssignment([new("t", first), new("t", first + 1)]));
    }

    [Fact]
    public void A_heartbeat_that_is_retried_without_its_partitions_gets_the_missed_assignment()
    {
        var member = Join("a");
        var known = member.Epoch;
        for (var partitionCount = 5; partitionCount <= 8; partitionCount++)
        {
            _groups.Image = _groups.Image.WithTopic("t", partitionCount);
            _groups.Pass(1_000);
            member.Owned = [];
            Assert.Equal(ErrorCode.None, member.Heartbeat(known, request => request.TopicPartitions = null));
            Assert.Equal((known + 1, 5), (member.Epoch, member.Owned.Count));
        }

        Beat(1, member);
        Assert.Equal(8, member.Owned.Count);
    }

    [Fact]
    public void The_injected_bug_that_fences_a_retried_heartbeat_is_caught()
    {
        _groups = new(new() { MemberRules = new FencesRetries() }) { Image = _groups.Image };
        Assert.Throws<Xunit.Sdk.EqualException>(A_heartbeat_that_is_retried_without_its_partitions_gets_the_missed_assignment);
    }

    private sealed class FencesRetries : MemberRules
    {
        public override bool MayRetryEpoch(bool? listsOnlyAssigned) => listsOnlyAssigned == true;
    }
}
