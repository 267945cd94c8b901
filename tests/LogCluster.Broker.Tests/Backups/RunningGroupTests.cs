using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Broker.Tests.Support;
using LogCluster.Broker.Tests.Tiering;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using static LogCluster.Broker.Tests.Backups.BackedUpCluster;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Backups;

/// <summary>Restores, trims and deletions beside a group member that caches its position.</summary>
public sealed class RunningGroupTests
{
    private const string Other = "u";

    [Theory]
    [InlineData(true, 4)]
    [InlineData(false, 0)]
    public void A_running_member_resumes_at_the_restored_offset(bool hasCommit, long expected)
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            var member = await DeleteUnderMemberAsync(cluster, connection, "g", hasCommit);
            ExpectSentence((await cluster.OperateAsync(RpcCalls.PreviewRestore, TopicNamed(Name))).Restore!.Notes, "Group g", "pauses");
            await member.PollAsync(seconds: 2);
            Assert.Equal(9, member.Position);

            var restoring = cluster.RestoreAsync(TopicNamed(Name));
            await member.PollAsync(seconds: 8);
            Assert.Empty((await restoring).Differences);
            Assert.Equal(expected, member.Position);
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_group_resumes_after_a_cancellation_or_a_crash(bool cancels)
    {
        using var cluster = WithBackup(3, ("offsets.topic.num.partitions", "3"));
        cluster.Run(3, async connection =>
        {
            await connection.FindCoordinatorAsync("a");
            var found = await connection.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = ["a", "b", "c"] }, version: 6);
            var member = await DeleteUnderMemberAsync(cluster, connection, found.Coordinators.First(one => one.NodeId == 3).Key);
            await cluster.OperateAsync(RpcCalls.StartRestore, TopicNamed(Name));
            await cluster.Delay(TimeSpan.FromSeconds(5));
            Assert.Contains(
                "not revoked",
                (await cluster.OperateAsync(RpcCalls.DescribeRestore)).Restore!.Problem,
                StringComparison.Ordinal
            );

            member.RetriesCommits = false;
            if (cancels)
                await cluster.OperateAsync(RpcCalls.CancelRestore);
            else
                cluster.Kill(1);
            await member.PollAsync(seconds: 2);
            Assert.Equal(cancels, member.Position is not null);
            await member.PollAsync(seconds: 12);
            Assert.NotNull(member.Position);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_pause_spares_other_topics_and_ends_with_its_coordinator(bool crashes)
    {
        using var cluster = WithBackup(1);
        Member member = null!;
        cluster.Run(1, async connection =>
        {
            await cluster.CreatePlainAsync();
            await connection.CreateTopicAsync(Other);
            await connection.FindCoordinatorAsync("g");
            await connection.CommitAsync("g", Name, (0, 0));
            await cluster.BackUpAsync();
            member = new(cluster, connection, "g");
            await member.PollAsync(seconds: 1);
            await connection.DeleteTopicAsync(Name);
            var restoring = cluster.RestoreAsync(TopicNamed(Name));
            await cluster.Delay(TimeSpan.FromSeconds(2));

            var hidden = (await connection.CallAsync(new MetadataRequest { Topics = [new() { Name = Name }] }, version: 12)).Topics[0];
            Assert.Equal((ErrorCode.None, -1), (hidden.ErrorCode, hidden.Partitions[0].LeaderId));
            await member.PollAsync(seconds: 1);
            Assert.Equal([Other], member.Topics);
            await restoring;
            Assert.Equal(["t-0=0"], await connection.CommittedAsync("g"));
        });
        if (crashes)
        {
            cluster.Kill(1);
            cluster.Start(1);
        }

        cluster.Run(1, async connection =>
        {
            await cluster.Delay(TimeSpan.FromSeconds(1));
            member.Connection = connection;
            await member.PollAsync(seconds: 2);
            Assert.Equal([Name, Other], member.Topics);
        });
    }

    [Fact]
    public void A_group_without_members_gets_an_offset_in_every_partition()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Name, partitions: 2);
            await connection.FindCoordinatorAsync("g");
            await connection.CommitAsync("g", Name, (1, 0));
            await cluster.BackUpAsync();
            await connection.DeleteTopicAsync(Name);
            await cluster.RestoreAsync(TopicNamed(Name));
            Assert.Equal(["t-0=0", "t-1=0"], await connection.CommittedAsync("g"));
        });
    }

    [Fact]
    public void A_group_that_never_commits_is_reported_and_not_paused()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await StartMemberAsync(cluster, connection, "g", hasCommit: false);
            await connection.DeleteTopicAsync(Name);
            ExpectSentence((await cluster.RestoreAsync(TopicNamed(Name))).Differences, "Group g", "commits no offsets");
            Assert.Empty(await connection.CommittedAsync("g"));
        });
    }

    [Fact]
    public void A_running_group_starts_at_the_first_record_of_a_recreated_topic()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            var member = await StartMemberAsync(cluster, connection, "g", hasCommit: true);
            using var admin = cluster.OpenAdmin(1);
            var warnings = await new TopicDeletion(admin).FindRunningReadersAsync([await admin.Cluster.RequireTopicAsync(Name)]);
            Assert.Equal([new PlanWarning.PositionsCached("g")], warnings);
            await connection.DeleteTopicAsync(Name);
            await cluster.Delay(TimeSpan.FromSeconds(1));
            await member.RejoinAsync();
            Assert.Equal(-1, member.Position);

            await cluster.CreatePlainAsync();
            await member.RejoinAsync();
            Assert.Equal(0, member.Position);
        });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_trim_moves_the_group_that_it_overtakes_or_fails_and_a_reset_requires_a_pause(bool canPause)
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Other);
            // A pause would lose the position in a nonempty partition without a commit.
            if (!canPause)
                await connection.ProduceAsync(Other, Batches.Of("x"));
            var member = await StartMemberAsync(cluster, connection, "g", hasCommit: true);
            using var admin = cluster.OpenAdmin(1);
            var (trim, reset) = (new TopicTrim(admin), new OffsetReset(admin, "g"));
            var shift = await reset.PlanShiftAsync([new(Name, 0)], 1);
            await Assert.ThrowsAsync<AdminException>(() => reset.ApplyAsync(shift));
            Assert.DoesNotContain(new PlanWarning.GroupMoved("g"), (await trim.PlanAsync(new() { [new(Name, 0)] = 4 })).Warnings);

            var trimming = trim.ApplyAsync(await trim.PlanAsync(new() { [new(Name, 0)] = 5 }));
            await member.PollAsync(seconds: 15);
            Assert.Equal(canPause, Record.Exception((await trimming).RequireComplete) is null);
            Assert.Equal((5, canPause ? 5 : 4), (cluster.LogOf(1).LogStartOffset, member.Position));
        });
    }

    [Fact]
    public void A_trim_resumes_the_group_while_it_waits_for_the_followers()
    {
        using var trial = new SettingEffects.Trial([1, 2], [("offsets.topic.replication.factor", "1")], ("min.insync.replicas", "2"));
        var cluster = trial.Cluster;
        cluster.Run(() => trial.PutAsync());
        cluster.Stop(2);
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync(Other);
            await connection.ProduceAsync(Name, Batches.Of("uncommitted"), acks: 1);
            await connection.FindCoordinatorAsync("g");
            await connection.CommitAsync("g", Name, (0, 0));
            var member = new Member(cluster, connection, "g");
            await member.PollAsync(seconds: 1);
            using var admin = cluster.OpenAdmin(1);
            var trim = new TopicTrim(admin);

            var trimming = trim.ApplyAsync(await trim.PlanAsync([new(Name, 0)], new Admin.Topics.OffsetPosition.Latest()));
            await member.PollAsync(seconds: 15);

            Assert.Equal((false, 1), (trimming.IsCompleted, member.Position));
            Assert.Single((await trimming).Failed);
        });
    }

    private static async Task<Member> StartMemberAsync(TestCluster cluster, TestConnection connection, string group, bool hasCommit)
    {
        await cluster.CreatePlainAsync();
        await cluster.FillAsync(0, 6);
        await connection.FindCoordinatorAsync(group);
        if (hasCommit)
            await connection.CommitAsync(group, Name, (0, 4));
        await cluster.BackUpAsync();
        var member = new Member(cluster, connection, group);
        await member.PollAsync(seconds: 1);
        return member;
    }

    /// <summary>Deletes a topic whose restore point has the committed offset 4, while a member is at offset 9.</summary>
    private static async Task<Member> DeleteUnderMemberAsync(
        TestCluster cluster,
        TestConnection connection,
        string group,
        bool hasCommit = true
    )
    {
        var member = await StartMemberAsync(cluster, connection, group, hasCommit);
        member.Position = 9;
        await member.PollAsync(seconds: 1);
        await connection.DeleteTopicAsync(Name);
        return member;
    }

    /// <summary>The only member of a classic group. It fetches the committed offset only after a rebalance.</summary>
    private sealed class Member(TestCluster cluster, TestConnection connection, string group)
    {
        private JoinGroupResponse? _joined;

        /// <summary>Null without the partition, and -1 without a committed offset.</summary>
        public long? Position { get; set; }

        public List<string> Topics { get; private set; } = [];

        public TestConnection Connection { get; set; } = connection;

        public bool RetriesCommits { get; set; } = true;

        public async Task PollAsync(int seconds)
        {
            for (; seconds > 0; seconds--, await cluster.Delay(TimeSpan.FromSeconds(1)))
            {
                if (Position is { } position and >= 0)
                {
                    var commit = GroupRequests.Commit(group, 9, Name, Uuid.Zero, (0, position));
                    (commit.MemberId, commit.GenerationIdOrMemberEpoch) = (_joined!.MemberId, _joined.GenerationId);
                    var result = (await Connection.CallAsync(commit, version: 9)).Topics[0].Partitions[0];
                    // Like the Java consumer, it retries the commit before it rejoins.
                    if (result.ErrorCode == ErrorCode.UnknownTopicOrPartition && RetriesCommits)
                        continue;
                }

                if (
                    _joined is null
                    || (await Connection.CallAsync(GroupRequests.Heartbeat(group, _joined), GroupRequests.HeartbeatVersion)).ErrorCode
                        != ErrorCode.None
                )
                    await RejoinAsync();
            }
        }

        public async Task RejoinAsync()
        {
            _joined = await Connection.JoinAsync(GroupRequests.Join(group, _joined?.MemberId ?? ""));
            var sync = GroupRequests.Sync(group, _joined, GroupRequests.SyncVersion);
            sync.Assignments.Add(
                new() { MemberId = _joined.MemberId, Assignment = ConsumerProtocol.WriteAssignment([new(Name, 0), new(Other, 0)]) }
            );
            var assignment = ConsumerProtocol.ReadAssignment((await Connection.CallAsync(sync, GroupRequests.SyncVersion)).Assignment)!;
            var fetch = new OffsetFetchRequest
            {
                Groups = [new() { GroupId = group, Topics = [new() { Name = Name, PartitionIndexes = [0] }] }],
            };
            Topics = [.. assignment.Partitions().Select(id => id.Topic)];
            Position = Topics.Contains(Name)
                ? (await Connection.CallAsync(fetch, version: 8)).Groups[0].Topics[0].Partitions[0].CommittedOffset
                : null;
        }
    }
}
