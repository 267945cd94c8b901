using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using static LogCluster.Broker.Tests.Support.GroupRequests;

namespace LogCluster.Broker.Tests.Logging;

public sealed class GroupEventTests
{
    private const short FindCoordinatorVersion = 6;

    [Fact]
    public void A_rebalance_is_logged_with_its_reason_and_its_members()
    {
        using var broker = new TestBroker(("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.num.partitions", "5"));
        broker.Run(async connection =>
        {
            await FindAsync(connection);
            await broker.Delay(TimeSpan.FromSeconds(1));
            var named = await connection.CallAsync(Join("g"), JoinVersion);
            var joined = await connection.CallAsync(Join("g", named.MemberId), JoinVersion);
            await connection.CallAsync(Sync("g", joined, SyncVersion, (joined.MemberId, "all")), SyncVersion);
            await connection.CallAsync(
                new LeaveGroupRequest { GroupId = "g", Members = [new() { MemberId = joined.MemberId }] },
                LeaveVersion
            );
        });
        var lines = broker.Log.FindAll(entry => entry.EventId == EventIds.GroupRebalanced).ConvertAll(entry => entry.Message);
        Assert.Equal(2, lines.Count);
        Assert.Matches("^Group g rebalanced in .*, because member test-.* joined. Generation: 1, members: 1$", lines[0]);
        Assert.Matches("^Group g rebalanced in .*, because member test-.* left. Generation: 2, members: 0$", lines[1]);
        var loaded = Assert.Single(broker.Log, entry => entry.EventId == EventIds.GroupsLoaded);
        Assert.StartsWith(
            "This broker coordinates the groups of 5 partitions (__consumer_offsets-0, ",
            loaded.Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void The_log_says_once_why_the_topic_of_the_groups_is_missing()
    {
        using var cluster = TestCluster.Combined(2, ("offsets.topic.replication.factor", "3"));
        cluster.Run(1, async connection =>
        {
            for (var i = 0; i < 5; i++)
                Assert.Equal(ErrorCode.CoordinatorNotAvailable, (await FindAsync(connection)).Coordinators[0].ErrorCode);
        });
        var line = Assert.Single(cluster.Log, entry => entry.EventId == EventIds.OffsetsTopicMissing);
        Assert.EndsWith(
            "offsets.topic.replication.factor is 3, but the number of registered brokers is 2",
            line.Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void A_rebalance_that_waits_names_the_members_that_did_not_join_again()
    {
        using var broker = new TestBroker(("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.num.partitions", "5"));
        var dead = "";
        broker.Run(async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            dead = (await connection.CallAsync(Join("g"), JoinVersion)).MemberId;
            var joined = await connection.CallAsync(Join("g", dead), JoinVersion);
            await connection.CallAsync(Sync("g", joined, SyncVersion, (dead, "all")), SyncVersion);
            var named = await connection.CallAsync(Join("g"), JoinVersion);
            joined = await connection.CallAsync(Join("g", named.MemberId), JoinVersion);
            await connection.CallAsync(Sync("g", joined, SyncVersion, (joined.MemberId, "all")), SyncVersion);
        });
        var waiting = Assert.Single(broker.Log, entry => entry.EventId == EventIds.GroupWaiting);
        Assert.StartsWith(
            "Group g has been rebalancing for 5 s, because these members have not rejoined: " + dead,
            waiting.Message,
            StringComparison.Ordinal
        );
        var ended = broker.Log.FindLast(entry => entry.EventId == EventIds.GroupRebalanced)!.Message;
        Assert.Contains($"joined; it waited for {dead}, which did not rejoin. Generation: 2, members: 1", ended, StringComparison.Ordinal);
    }

    private static Task<FindCoordinatorResponse> FindAsync(TestConnection connection) =>
        connection.CallAsync(new FindCoordinatorRequest { CoordinatorKeys = ["g"] }, FindCoordinatorVersion);
}
