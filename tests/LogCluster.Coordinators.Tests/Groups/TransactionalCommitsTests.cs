using System.Collections.Immutable;
using System.Text;
using LogCluster.Coordinators.Groups;
using LogCluster.Coordinators.Groups.Offsets;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Records;
using LogCluster.Replication;
using static LogCluster.Coordinators.Tests.Groups.GroupFixture;
using static LogCluster.Coordinators.Tests.Replies;

namespace LogCluster.Coordinators.Tests.Groups;

/// <summary>Offsets that a producer commits as part of its transaction (KIP-98, KIP-447).</summary>
public sealed class TransactionalCommitsTests
{
    private const long Producer = 5;
    private const int RetentionMs = 3_600_000;

    private readonly GroupFixture _groups = new(new GroupSettings { OffsetsRetentionMs = RetentionMs, RetentionCheckIntervalMs = 60_000 });

    private ErrorCode Commit(
        long offset,
        JoinGroupResponse? member = null,
        long producer = Producer,
        string topic = "t",
        int? generation = null,
        string? memberId = null,
        string? instanceId = null,
        Uuid topicId = default
    )
    {
        var request = new TxnOffsetCommitRequest
        {
            TransactionalId = "tx",
            GroupId = GroupName,
            ProducerId = producer,
            ProducerEpoch = 0,
            GenerationIdOrMemberEpoch = generation ?? member?.GenerationId ?? -1,
            MemberId = memberId ?? member?.MemberId ?? "",
            GroupInstanceId = instanceId,
            Topics = [new() { Name = topic, Partitions = [new() { PartitionIndex = 0, CommittedOffset = offset }] }],
        };
        return _groups
            .Call(coordinator => coordinator.CommitOffsetsAsync(request, version: 5, verified: null, _ => topicId))
            .Topics.Single()
            .Partitions.Single()
            .ErrorCode;
    }

    private void End(bool isCommit, long producer = Producer) =>
        Assert.Equal(
            ErrorCode.None,
            _groups.Call(coordinator =>
                coordinator.EndTransactionAsync(
                    0,
                    new TransactionMarker(producer, 1, new EndTransactionMarker(isCommit, 1), HasOwnEpoch: true)
                )
            )
        );

    private ErrorCode StableError(string topic = "t") =>
        _groups
            .Call(coordinator =>
                coordinator.Offsets.FetchAsync(GroupName, [new() { Name = topic, PartitionIndexes = [0] }], requireStable: true)
            )
            .Topics.Single()
            .Partitions.Single()
            .ErrorCode;

    [Theory]
    [InlineData(true, false, 7)]
    [InlineData(false, false, 5)]
    [InlineData(true, true, 7)]
    [InlineData(false, true, 5)]
    public void Offsets_are_pending_until_their_transaction_ends(bool isCommit, bool isFailedOver, long expected)
    {
        _groups.Commit(5);
        Assert.Equal(ErrorCode.None, Commit(7));
        if (isFailedOver)
            _groups.FailOver();
        Assert.Equal((5, ErrorCode.UnstableOffsetCommit, ErrorCode.None), (_groups.Committed(), StableError(), StableError("other")));
        End(isCommit);
        Assert.Equal((expected, ErrorCode.None), (_groups.Committed(), StableError()));
        _groups.FailOver();
        Assert.Equal(expected, _groups.Committed());
    }

    /// <summary>The deletion of its offsets may have failed.</summary>
    [Fact]
    public void A_new_topic_of_the_same_name_does_not_get_the_offset()
    {
        Commit(7, topicId: new Uuid(1));
        End(isCommit: true);
        Assert.Equal(7, _groups.Committed(topicId: new Uuid(1)));
        Assert.Equal(-1, _groups.Committed(topicId: new Uuid(2)));
    }

    [Fact]
    public void The_batch_of_a_transaction_belongs_to_its_producer()
    {
        var first = (int)_groups.Log.LogEndOffset;
        Commit(7);
        _groups.Commit(8, topic: "plain");
        End(isCommit: true);
        Assert.Equal(
            [$"{Producer} 0 True False", "-1 -1 False False", $"{Producer} 1 True True"],
            Enumerable
                .Range(first, 3)
                .Select(offset =>
                    _groups.Log.HeaderAt(offset) is var batch
                        ? $"{batch.ProducerId} {batch.ProducerEpoch} {batch.IsTransactional} {batch.IsControl}"
                        : ""
                )
        );
    }

    [Fact]
    public void The_later_commit_counts_whenever_the_transaction_ends()
    {
        Commit(7, topic: "plain later");
        _groups.Commit(8, topic: "plain later");
        _groups.Commit(8, topic: "plain earlier");
        Commit(7, topic: "plain earlier");
        Commit(10, producer: 6, topic: "two producers");
        Commit(11, producer: Producer, topic: "two producers");
        End(isCommit: true);
        End(isCommit: true, producer: 6);
        Assert.Equal(
            (8, 7, 11),
            (_groups.Committed("plain later"), _groups.Committed("plain earlier"), _groups.Committed("two producers"))
        );
        _groups.FailOver();
        Assert.Equal(
            (8, 7, 11),
            (_groups.Committed("plain later"), _groups.Committed("plain earlier"), _groups.Committed("two producers"))
        );
    }

    [Theory]
    [InlineData("group")]
    [InlineData("offset")]
    [InlineData("topic")]
    public void What_is_deleted_before_the_end_does_not_come_back(string deleted)
    {
        Commit(7);
        switch (deleted)
        {
            case "group":
                Assert.Equal(
                    ErrorCode.None,
                    _groups
                        .Call(coordinator => coordinator.DeleteGroupsAsync(new DeleteGroupsRequest { GroupsNames = [GroupName] }))
                        .Results.Single()
                        .ErrorCode
                );
                break;
            case "offset":
                var request = new OffsetDeleteRequest
                {
                    GroupId = GroupName,
                    Topics = [new() { Name = "t", Partitions = [new() { PartitionIndex = 0 }] }],
                };
                Assert.Equal(
                    ErrorCode.None,
                    _groups.Call(coordinator => coordinator.DeleteOffsetsAsync(request)).Topics.Single().Partitions.Single().ErrorCode
                );
                break;
            default:
                _groups.Coordinator.OnTopicsDeleted(new DeletedTopics(new Dictionary<Uuid, string> { [new Uuid(1)] = "t" }));
                _groups.Pass(100);
                break;
        }

        Assert.Equal(ErrorCode.None, StableError());
        End(isCommit: true);
        Assert.Equal(-1, _groups.Committed());
        _groups.FailOver();
        Assert.Equal(-1, _groups.Committed());
    }

    [Fact]
    public void A_held_member_does_not_overwrite_a_reset_in_a_transaction_or_under_a_new_coordinator()
    {
        var member = HoldAndReset(0);
        Assert.Equal(ErrorCode.IllegalGeneration, Commit(80, member));

        _groups.Image = MetadataImage.Empty;
        _groups.FailOver();
        Assert.Equal(ErrorCode.None, _groups.Commit(80, member));
        Assert.Equal(0, _groups.Committed());
    }

    [Theory]
    [InlineData(100, false, new long[] { 85, 100, 80 }, 100)]
    [InlineData(100, false, new long[] { 101 }, 101)]
    [InlineData(0, false, new long[] { 80 }, 0)]
    [InlineData(0, true, new long[] { 80 }, 80)]
    public void After_a_hold_only_commits_of_the_owner_count_that_may_be_progress(long reset, bool failsOver, long[] commits, long expected)
    {
        var owner = Resume(HoldAndReset(reset));
        if (failsOver)
            _groups.FailOver();
        var responses = commits.Select(offset => _groups.BeginCommit(offset, owner)).ToList();
        _groups.Pass(HoldFence.ResponseDelayMs);
        Assert.All(responses, response => Assert.Equal(ErrorCode.None, ErrorOf(Result(response))));
        Assert.Equal(expected, _groups.Committed());
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(0, true)]
    [InlineData(100, false)]
    public void The_response_to_an_old_offset_waits_until_the_owner_has_had_time_to_fetch_the_new_one(long reset, bool failsOver)
    {
        var held = HoldAndReset(reset);
        if (failsOver)
            _groups.FailOver();
        var owner = Resume(held);

        var beforeFetch = _groups.BeginCommit(80, owner);
        Assert.Equal(ErrorCode.None, _groups.Commit(80, owner));
        Assert.Equal(reset, _groups.Committed());
        var afterFetch = _groups.BeginCommit(80, owner);

        Assert.False(beforeFetch.IsCompleted || afterFetch.IsCompleted);
        _groups.Pass(HoldFence.ResponseDelayMs);
        Assert.True(beforeFetch.IsCompleted && afterFetch.IsCompleted);
        Assert.Equal(ErrorCode.None, _groups.Commit(80, owner));
    }

    private JoinGroupResponse Resume(JoinGroupResponse held)
    {
        _groups.Image = MetadataImage.Empty;
        var owner = Result(_groups.BeginJoin(JoinRequest(held.MemberId)));
        Result(_groups.BeginSync(owner, (owner.MemberId, Encoding.ASCII.GetString(ConsumerProtocol.WriteAssignment([new("t", 0)])))));
        return owner;
    }

    /// <summary>Holds a group that has committed offset 80, and returns its member.</summary>
    private JoinGroupResponse HoldAndReset(long offset)
    {
        Assert.Equal(ErrorCode.None, _groups.Commit(80));
        var held = ImmutableSortedDictionary<string, string>.Empty.Add("consumption.held", "true");
        _groups.Image = _groups.Image with { Configs = _groups.Image.Configs.Add(new(ConfigResource.GroupType, GroupName), held) };
        var member = Result(_groups.BeginJoinNew());
        Result(_groups.BeginSync(member));
        Assert.Equal(ErrorCode.None, _groups.Commit(offset));
        return member;
    }

    [Fact]
    public void A_group_does_not_expire_while_its_offsets_are_pending()
    {
        Commit(7);
        _groups.Pass(2 * RetentionMs);
        Assert.Equal(["g Empty"], _groups.List());
        End(isCommit: false);
        _groups.Pass(RetentionMs);
        Assert.Empty(_groups.List());
    }

    [Fact]
    public void A_member_commits_in_its_generation()
    {
        Assert.Equal(ErrorCode.IllegalGeneration, Commit(1, generation: 1, memberId: "m"));
        // Without a generation the group need not exist.
        Assert.Equal(ErrorCode.None, Commit(1, memberId: "m"));
        var member = _groups.JoinAlone("i");
        Assert.Equal(ErrorCode.None, Commit(2, member));
        Assert.Equal(ErrorCode.None, Commit(2, member, instanceId: "i"));
        Assert.Equal(ErrorCode.IllegalGeneration, Commit(3, member, generation: 9));
        Assert.Equal(ErrorCode.IllegalGeneration, Commit(3, member, generation: -1));
        Assert.Equal(ErrorCode.UnknownMemberId, Commit(3, generation: 1, memberId: "m"));
        Assert.Equal(ErrorCode.UnknownMemberId, Commit(3, generation: 1));
        Assert.Equal(ErrorCode.FencedInstanceId, Commit(3, generation: 1, memberId: "m", instanceId: "i"));
        // Producers of old versions do not tell who they are.
        Assert.Equal(ErrorCode.None, Commit(4));
        _groups.Pass(SessionMs);
        Assert.Equal("Empty", _groups.Describe().GroupState);
        Assert.Equal((ErrorCode.None, ErrorCode.UnknownMemberId), (Commit(5, member, generation: -1), Commit(6, member)));
        End(isCommit: true);
        Assert.Equal(5, _groups.Committed());
    }

    [Fact]
    public void A_member_that_waits_for_its_assignment_may_commit()
    {
        var joined = Replies.Result(_groups.BeginJoinNew());
        Assert.Equal("CompletingRebalance", _groups.Describe().GroupState);
        Assert.Equal(ErrorCode.None, Commit(2, joined));
    }

    [Fact]
    public void The_deletion_of_a_topic_keeps_what_a_transaction_has_committed_for_its_successor()
    {
        var (first, second) = (new Uuid(1), new Uuid(2));
        _groups.Commit(5, topicId: first);
        Commit(77, topicId: second);
        _groups.Coordinator.OnTopicsDeleted(new DeletedTopics(new Dictionary<Uuid, string> { [first] = "t" }));
        _groups.Pass(100);
        Assert.Equal(-1, _groups.Committed(topicId: second));
        End(isCommit: true);
        Assert.Equal(77, _groups.Committed(topicId: second));
    }
}
