using LogCluster.Admin.Diagnosis;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Wire;
using LogCluster.Protocol;
using LogCluster.Rules;
using LogCluster.Rules.Diagnosis;
using static LogCluster.Broker.Tests.Support.GroupRequests;

namespace LogCluster.Broker.Tests.Groups;

/// <summary>The positions and the lag of a group whose coordinator is the partition leader, or another broker.</summary>
public sealed class GroupPositionTests
{
    private const string Topic = "t";
    private const string Group = "g";
    private const long Latest = -1;
    private const long Earliest = -2;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void An_overtaken_group_continues_at_the_log_start_and_tools_show_what_it_missed(int brokerCount) =>
        Run(brokerCount, async site =>
        {
            await site.WriteAsync(20);
            await site.Coordinator.CommitAsync(Group, Topic, (0, 1));
            await site.TrimAsync(11);
            Assert.Equal(11, await site.FetchOffsetAsync());
            Assert.Equal(["t-0=1"], await site.Coordinator.CommittedAsync(Group));
            Assert.True(await site.LagAsync() is { Committed: 1, Records: 9, MissedCount: 10 });
        });

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_jump_to_the_end_is_reported_until_the_group_is_rewound(int brokerCount) => Run(brokerCount, async site =>
        {
            await site.WriteAsync(20);
            await site.Coordinator.CommitAsync(Group, Topic, (0, 1));
            var member = await site.JoinAsync();
            Assert.Null((await site.LagAsync()).Skipped);
            await site.TrimAsync(11);
            var fetched = await site.Leader.CallAsync(Requests.Fetch(12, Topic, Uuid.Zero, 1), 12);
            Assert.Equal(ErrorCode.OffsetOutOfRange, fetched.Only().ErrorCode);
            await site.CommitAsync(member, await site.LookUpAsync(Latest));

            var text = Wording.GroupStatusText.Of(await site.DiagnoseAsync());
            Assert.Contains("has skipped up to 9 records", text.Sentence, StringComparison.Ordinal);
            Assert.Equal("logctl offsets reset g --topic t:0 --to 11", text.Next);
            await site.CommitAsync(member, 11);
            Assert.Null((await site.LagAsync()).Skipped);
            Assert.Single(site.Cluster.Log, entry => entry.EventId == EventIds.GroupSkippedRecords);
        });

    [Theory]
    [InlineData(1, Earliest, 5, Condition.Stuck)]
    [InlineData(2, Earliest, 5, Condition.Stuck)]
    [InlineData(2, Latest, 0, Condition.Healthy)]
    public void A_member_without_a_commit_has_the_lag_of_its_reset_policy(int brokerCount, long policy, long lag, Condition expected) =>
        Run(brokerCount, async site =>
        {
            await site.WriteAsync(5);
            var member = await site.JoinAsync();
            Assert.Equal(-1, await site.FetchOffsetAsync());
            await site.LookUpAsync(policy);
            Assert.Equal(lag, PartitionLag.TotalOf([await site.LagAsync()]));
            for (var second = 0; second < 8; second++)
            {
                await site.Cluster.Delay(TimeSpan.FromSeconds(1));
                await site.Coordinator.CallAsync(Heartbeat(Group, member), HeartbeatVersion);
            }

            Assert.Equal(expected, (await site.DiagnoseAsync()).Status.Condition);
        });

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Lag_counts_neither_markers_nor_aborted_records(int brokerCount) => Run(brokerCount, async site =>
        {
            // More batches than one counted range, so that later positions fall inside a remembered one.
            const int TransactionCount = 300;
            using var transactions = await site.Cluster.ConnectAsync(await site.Coordinator.FindTransactionsAsync("writer"));
            var producer = await transactions.InitAsync("writer");
            for (var i = 0; i < TransactionCount; i++)
            {
                var written = await site.Leader.CallAsync(TransactionRequests.Produce(12, producer, Topic, Uuid.Zero, "v"), 12);
                Assert.Equal(ErrorCode.None, written.Only().ErrorCode);
                var ended = await transactions.CallAsync(TransactionRequests.End(producer, i % 3 > 0), TransactionRequests.EndVersion);
                producer = producer with { ProducerEpoch = ended.ProducerEpoch };
            }

            foreach (var offset in (int[])[400, 0, 1, 599, 77, 257, 598, 2])
            {
                await site.Coordinator.CommitAsync(Group, Topic, (0, offset));
                var lag = await site.LagAsync();
                Assert.Equal(Enumerable.Range(0, TransactionCount).Count(i => i % 3 > 0 && 2 * i >= offset), lag.Records);
                Assert.Equal(lag.Records > 0 ? offset : null, lag.FirstUnreadOffset);
            }
        });

    [Fact]
    public void An_offset_reset_is_not_consumption() => Run(brokerCount: 1, async site =>
        {
            await site.WriteAsync(500);
            using var admin = site.Cluster.OpenAdmin(1);
            foreach (var offset in (long[])[0, 400])
            {
                await admin.Commits.CommitAsync(Group, new Dictionary<TopicPartition, long> { [new(Topic, 0)] = offset });
                await site.Cluster.Delay(TimeSpan.FromSeconds(2));
            }

            Assert.True((await site.DiagnoseAsync()).Status is { Condition: Condition.Stopped, Partitions: [{ ReadPerSecond: null }] });
        });

    /// <summary>Runs one broker, or two of which one coordinates and one leads. The diagnosis window is eight seconds.</summary>
    private static void Run(int brokerCount, Func<Site, Task> scenario)
    {
        using var cluster = TestCluster.Combined(
            brokerCount,
            ("offsets.topic.num.partitions", "1"),
            ("logcluster.diagnosis.window.ms", "8000")
        );
        cluster.Run(1, async coordinator =>
        {
            await coordinator.FindCoordinatorAsync(Group);
            var found = await coordinator.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = [Group] }, version: 6);
            var (own, request) = (found.Coordinators[0].NodeId, Requests.CreateTopic(Topic, -1));
            var other = brokerCount == 1 ? own : 3 - own;
            (request.Topics[0].ReplicationFactor, request.Topics[0].Assignments) = (-1, [new() { BrokerIds = [other] }]);
            Assert.Equal(ErrorCode.None, (await coordinator.CallAsync(request, Requests.CreateTopicsVersion)).Topics[0].ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(2));
            using var first = await cluster.ConnectAsync(own);
            using var second = await cluster.ConnectAsync(other);
            await scenario(new(cluster, first, second));
        });
        Assert.Empty(cluster.Failures);
    }

    private sealed record Site(TestCluster Cluster, TestConnection Coordinator, TestConnection Leader)
    {
        public async Task WriteAsync(int count) =>
            Assert.Equal(ErrorCode.None, (await Leader.ProduceAsync(Topic, Batches.Of([.. Enumerable.Repeat("v", count)]))).ErrorCode);

        public Task<DeleteRecordsResponse> TrimAsync(long offset) =>
            Leader.CallAsync(
                new DeleteRecordsRequest { TimeoutMs = 5_000, Topics = [new() { Name = Topic, Partitions = [new() { Offset = offset }] }] },
                version: 2
            );

        public async Task<JoinGroupResponse> JoinAsync()
        {
            var joined = await Coordinator.JoinAsync(Join(Group));
            using var writer = new WireWriter();
            VersionPrefix.Write(
                writer,
                new ConsumerProtocolAssignment { AssignedPartitions = [new() { Topic = Topic, Partitions = [0] }] },
                1
            );
            var sync = Sync(Group, joined, SyncVersion, (joined.MemberId, ""));
            sync.Assignments[0].Assignment = writer.WrittenSpan.ToArray();
            Assert.Equal(ErrorCode.None, (await Coordinator.CallAsync(sync, SyncVersion)).ErrorCode);
            return joined;
        }

        public async Task CommitAsync(JoinGroupResponse member, long offset)
        {
            var request = Commit(Group, 9, Topic, Uuid.Zero, (0, offset));
            (request.MemberId, request.GenerationIdOrMemberEpoch) = (member.MemberId, member.GenerationId);
            Assert.Equal(ErrorCode.None, (await Coordinator.CallAsync(request, 9)).Topics[0].Partitions[0].ErrorCode);
        }

        public async Task<long> FetchOffsetAsync()
        {
            var request = new OffsetFetchRequest
            {
                Groups = [new() { GroupId = Group, Topics = [new() { Name = Topic, PartitionIndexes = [0] }] }],
            };
            return (await Coordinator.CallAsync(request, 9)).Groups[0].Topics[0].Partitions[0].CommittedOffset;
        }

        public async Task<long> LookUpAsync(long policy)
        {
            var request = new ListOffsetsRequest
            {
                ReplicaId = -1,
                Topics = [new() { Name = Topic, Partitions = [new() { Timestamp = policy }] }],
            };
            return (await Leader.CallAsync(request, 7)).Topics[0].Partitions[0].Offset;
        }

        public async Task<PartitionLag> LagAsync()
        {
            using var admin = Cluster.OpenAdmin(1);
            return (await admin.Lag.CountAsync([await admin.Groups.DescribeAsync(Group)]))[0].Partitions.Single();
        }

        public async Task<DiagnosedGroup> DiagnoseAsync()
        {
            using var admin = Cluster.OpenAdmin(1);
            return (await new GroupDiagnosis(admin, CancellationToken.None).RunAsync([await admin.Groups.DescribeAsync(Group)], null))[0];
        }
    }
}
