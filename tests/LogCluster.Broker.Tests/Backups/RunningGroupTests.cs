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

    [Fact]
    public void A_trim_names_the_group_that_it_overtakes_and_a_reset_requires_a_pause()
    {
        using var cluster = WithBackup(1);
        cluster.Run(1, async connection =>
        {
            await StartMemberAsync(cluster, connection, "g", hasCommit: true);
            using var admin = cluster.OpenAdmin(1);
            foreach (var start in (long[])[4, 5, 6])
            {
                var plan = await new TopicTrim(admin).PlanAsync(new() { [new(Name, 0)] = start });
                Assert.Equal(start == 5, plan.Warnings.Contains(new PlanWarning.GroupOvertaken("g")));
            }

            var reset = await new OffsetReset(admin, "g").PlanShiftAsync([new(Name, 0)], 1);
            Assert.Contains(new PlanWarning.GroupRunning("g", CanBeHeld: true), reset.Warnings);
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

        public bool RetriesCommits { get; set; } = true;

        public async Task PollAsync(int seconds)
        {
            for (; seconds > 0; seconds--, await cluster.Delay(TimeSpan.FromSeconds(1)))
            {
                if (Position is { } position and >= 0)
                {
                    var commit = GroupRequests.Commit(group, 9, Name, Uuid.Zero, (0, position));
                    (commit.MemberId, commit.GenerationIdOrMemberEpoch) = (_joined!.MemberId, _joined.GenerationId);
                    var result = (await connection.CallAsync(commit, version: 9)).Topics[0].Partitions[0];
                    // Like the Java consumer, it retries the commit before it rejoins.
                    if (result.ErrorCode == ErrorCode.UnknownTopicOrPartition && RetriesCommits)
                        continue;
                }

                if (
                    _joined is null
                    || (await connection.CallAsync(GroupRequests.Heartbeat(group, _joined), GroupRequests.HeartbeatVersion)).ErrorCode
                        != ErrorCode.None
                )
                    await RejoinAsync();
            }
        }

        private async Task RejoinAsync()
        {
            _joined = await connection.JoinAsync(GroupRequests.Join(group, _joined?.MemberId ?? ""));
            var sync = GroupRequests.Sync(group, _joined, GroupRequests.SyncVersion);
            sync.Assignments.Add(new() { MemberId = _joined.MemberId, Assignment = ConsumerProtocol.WriteAssignment([new(Name, 0)]) });
            var assignment = ConsumerProtocol.ReadAssignment((await connection.CallAsync(sync, GroupRequests.SyncVersion)).Assignment)!;
            var fetch = new OffsetFetchRequest
            {
                Groups = [new() { GroupId = group, Topics = [new() { Name = Name, PartitionIndexes = [0] }] }],
            };
            Position = assignment.Partitions().Any()
                ? (await connection.CallAsync(fetch, version: 8)).Groups[0].Topics[0].Partitions[0].CommittedOffset
                : null;
        }
    }
}
