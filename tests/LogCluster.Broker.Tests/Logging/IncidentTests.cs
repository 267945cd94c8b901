using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Logging;

/// <summary>Incidents on three nodes, and what an engineer on call reads about them.</summary>
[Trait("Category", "Slow")]
public sealed class IncidentTests
{
    private const int PartitionCount = 12;

    private static readonly (string Key, string Value)[] Config =
    [
        ("offsets.topic.num.partitions", "1"),
        ("replica.lag.time.max.ms", "4000"),
        ("broker.session.timeout.ms", "3000"),
        ("broker.heartbeat.interval.ms", "500"),
    ];

    [Fact]
    public void The_death_of_the_controller_leaves_a_line_for_each_event()
    {
        using var cluster = ClusterWithTopic();
        var dead = cluster.ActiveController();
        cluster.Log.Clear();
        cluster.Kill(dead);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(20)));

        var controller = cluster.ActiveController();
        Assert.Equal(
            $"Controller {controller} was elected",
            Only(cluster, EventIds.ControllerElected).Message[..$"Controller {controller} was elected".Length]
        );
        var follower = Only(cluster, EventIds.ControllerFollowed);
        Assert.Equal((6 - dead - controller, Microsoft.Extensions.Logging.LogLevel.Information), (follower.Node, follower.Level));
        Assert.StartsWith($"Controller {controller} is the active controller", follower.Message, StringComparison.Ordinal);
        var fenced = Only(cluster, EventIds.BrokerFenced);
        Assert.Equal(
            (controller, $"Broker {dead} is fenced: its connection broke and it did not reconnect"),
            (fenced.Node, fenced.Message)
        );
        var moved = Only(cluster, EventIds.LeadersMoved);
        Assert.Matches($@"^Leadership moved for 4 partitions|^Leadership moved for partitions orders-\d+ \({dead} to \d\)", moved.Message);
        // Each leader of the other partitions says that the dead broker left their ISR.
        var shrunk = cluster.Log.FindAll(entry => entry.EventId == EventIds.IsrShrunk);
        Assert.Equal([1, 1], shrunk.GroupBy(entry => entry.Node).Select(lines => lines.Count()));
        Assert.All(shrunk, entry => Assert.StartsWith($"Broker {dead} left the ISR of ", entry.Message, StringComparison.Ordinal));
        AssertSilence(cluster);

        cluster.Log.Clear();
        cluster.Start(dead);
        cluster.Run(() => cluster.UntilInSyncAsync(controller, "orders", 3));
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(5)));
        Assert.StartsWith(
            $"Broker {dead} registered with epoch ",
            Only(cluster, EventIds.BrokerRegistered).Message,
            StringComparison.Ordinal
        );
        Assert.Equal($"Broker {dead} is unfenced", Only(cluster, EventIds.BrokerUnfenced).Message);
        Assert.Contains("after an unclean stop", Only(cluster, EventIds.ReplicasRecovered).Message, StringComparison.Ordinal);
        Assert.Contains(cluster.Log, entry =>
            entry.EventId == EventIds.IsrExpanded && entry.Message.StartsWith($"Broker {dead} joined the ISR of ", StringComparison.Ordinal)
        );
    }

    [Fact]
    public void A_full_disk_has_one_line_when_it_fills_and_one_when_it_has_space()
    {
        using var cluster = ClusterWithTopic();
        var full = 1;
        cluster.Run(async () => full = (await cluster.DescribeAsync(1, "orders")).LeaderId);
        cluster.Log.Clear();
        cluster.Machine(full).Disk.Faults.IsFull = path => !path.Contains("__cluster_metadata", StringComparison.Ordinal);
        cluster.Run(full, async connection =>
        {
            for (var i = 0; i < 20; i++)
            {
                await connection.ProduceAsync("orders", Batches.Of("a"));
                await cluster.Delay(TimeSpan.FromMilliseconds(500));
            }
        });
        var line = Only(cluster, EventIds.DirectoryFull);
        Assert.Equal(full, line.Node);
        Assert.StartsWith("The disk of /data is full", line.Message, StringComparison.Ordinal);
        Assert.Contains(cluster.Log, entry => entry.EventId == EventIds.LeadersMoved);
        Assert.Equal(["The disk of /data is full: its partitions reject writes."], cluster.Node(full).ReasonsNotReady);

        cluster.Machine(full).Disk.Faults.IsFull = null;
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(20)));
        Assert.Empty(cluster.Node(full).ReasonsNotReady);
        Assert.Equal(full, Only(cluster, EventIds.DirectoryHasSpace).Node);
        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.DirectoryFull);
        Assert.DoesNotContain(cluster.Log, entry => entry.EventId == EventIds.UnexpectedFailure);
        AssertSilence(cluster);
    }

    [Fact]
    public void The_survivor_names_the_controllers_that_are_missing()
    {
        using var cluster = ClusterWithTopic();
        cluster.Log.Clear();
        cluster.Kill(2);
        cluster.Kill(3);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(30)));
        var missing = cluster.Log.FindAll(entry => entry.EventId == EventIds.NoControllerMajority);
        Assert.Contains("2, 3 do not respond, and 2 of 3 are needed", missing[^1].Message, StringComparison.Ordinal);
        Assert.InRange(missing.Count, 1, 2);
        AssertSilence(cluster);

        cluster.Log.Clear();
        cluster.Start(2);
        cluster.Start(3);
        cluster.Run(() => cluster.UntilInSyncAsync(1, "orders", 3));
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(10)));
        Assert.Single(cluster.Log, entry => entry.EventId == EventIds.ControllerFound && entry.Node == 1);
        Assert.NotEmpty(cluster.Log.FindAll(entry => entry.EventId == EventIds.ControllerElected));
        AssertSilence(cluster);
    }

    [Fact]
    public void A_node_that_stops_says_so_and_hands_over_in_a_few_lines()
    {
        using var cluster = ClusterWithTopic();
        var controller = cluster.ActiveController();
        cluster.Log.Clear();
        cluster.Stop(controller);
        cluster.Kill(controller);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(10)));
        Assert.Equal(controller, Only(cluster, EventIds.NodeStopping).Node);
        Assert.Equal(controller, Only(cluster, EventIds.NodeStopped).Node);
        Assert.EndsWith("this node is stopping", Only(cluster, EventIds.ControllerResigned).Message, StringComparison.Ordinal);
        Assert.Equal($"Broker {controller} is fenced: it is stopping", Only(cluster, EventIds.BrokerFenced).Message);
        AssertSilence(cluster);
    }

    [Fact]
    public void A_survivor_says_what_its_stop_waits_for_and_does_not_wait_for_requests()
    {
        using var cluster = ClusterWithTopic();
        cluster.Kill(2);
        cluster.Kill(3);
        cluster.Run(async () =>
        {
            var partition = 0;
            while ((await cluster.DescribeAsync(1, "orders", partition)).LeaderId != 1)
                partition++;
            // The leader soon wants to remove the others from the ISR, and a client wants a topic. No controller can answer them.
            var connection = await cluster.ConnectAsync(1);
            Assert.Equal(ErrorCode.None, (await connection.ProduceAsync("orders", Batches.Of("a"), acks: 1, partition)).ErrorCode);
            await cluster.Delay(TimeSpan.FromSeconds(20));
            _ = connection.CallAsync(CreateTopic("late"), CreateTopicsVersion);
            await cluster.Delay(TimeSpan.FromSeconds(1));
        });
        cluster.Log.Clear();
        var started = cluster.ClientTime.GetTimestamp();
        cluster.Stop(1);
        Assert.InRange(cluster.ClientTime.GetElapsedTime(started), TimeSpan.Zero, TimeSpan.FromSeconds(5));
        Assert.Equal(
            "Node 1 waits for an active controller that could let other brokers take over, at most 3 s",
            Only(cluster, EventIds.StopAwaited).Message
        );
    }

    [Fact]
    public void A_partition_without_a_leader_is_named_and_so_is_its_next_one()
    {
        using var cluster = ClusterWithTopic();
        var only = -1;
        cluster.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("single");
            while ((only = (await cluster.DescribeAsync(1, "single")).LeaderId) < 0)
                await cluster.Delay(TimeSpan.FromMilliseconds(50));
        });
        cluster.Log.Clear();
        cluster.Kill(only);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(20)));
        Assert.Equal("There is no leader for partition single-0", Only(cluster, EventIds.PartitionsOffline).Message);
        cluster.Start(only);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(5)));
        Assert.Equal($"There is a leader again for partition single-0 ({only})", Only(cluster, EventIds.PartitionsOnline).Message);
    }

    /// <summary>The third replica lets the new leader recover at once, so the metadata shows the election for a moment only.</summary>
    [Fact]
    public void An_unclean_election_is_named_and_so_are_the_records_that_it_costs()
    {
        using var cluster = new TestCluster(["controller", "broker", "broker", "broker"], Config);
        var last = 0;
        cluster.Run(async () =>
        {
            await CreateAsync(cluster, "risky", 3, ("unclean.leader.election.enable", "true"), ("min.insync.replicas", "1"));
            last = (await cluster.DescribeAsync(2, "risky")).LeaderId;
            await cluster.UntilInSyncAsync(last, "risky", 3);
            await ProduceAsync(cluster, last, "risky", acks: -1, "a");
        });
        int[] behind = [.. new[] { 2, 3, 4 }.Where(id => id != last)];
        foreach (var id in behind)
            cluster.Kill(id);
        cluster.Run(async () =>
        {
            await cluster.UntilInSyncAsync(last, "risky", 1);
            await ProduceAsync(cluster, last, "risky", acks: -1, "b", "c");
        });
        cluster.Kill(last);
        cluster.Log.Clear();
        foreach (var id in behind)
            cluster.Meters[id] = new NodeMeters();
        var started = Task.WhenAll(behind.Select(cluster.Begin));
        var leader = 0;
        cluster.Run(async () =>
        {
            await started;
            leader = await cluster.UntilLedByAnotherAsync(behind[0], "risky", last);
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        Assert.Equal(
            "The new leader may lack committed records of partition risky-0",
            Only(cluster, EventIds.UncleanLeadersElected).Message
        );
        Assert.Equal(1, cluster.Meters[leader].Read("logcluster.leader.elections", "false"));

        cluster.Start(last);
        cluster.Run(() => cluster.UntilInSyncAsync(leader, "risky", 3));
        Assert.StartsWith(
            $"Truncated risky-0 from offset 3 to 1 to match leader {leader} in epoch ",
            Only(cluster, EventIds.Truncated).Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void A_replica_that_cannot_keep_up_leaves_the_ISR_with_the_number_of_records_that_it_lacks()
    {
        using var cluster = new TestCluster(["controller", "broker", "broker"], Config);
        cluster.Run(async () =>
        {
            await CreateAsync(cluster, "pair", 2);
            var leader = (await cluster.DescribeAsync(2, "pair")).LeaderId;
            var late = 5 - leader;
            // The leader knows how far behind it is from its fetches.
            await cluster.Delay(TimeSpan.FromSeconds(1));
            cluster.World.Links.Block($"node{late}", $"node{leader}");
            await ProduceAsync(cluster, leader, "pair", acks: 1, "a", "b");
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.Equal(
                $"Broker {late} left the ISR of partition pair-0: it is up to 2 records behind",
                Only(cluster, EventIds.IsrShrunk).Message
            );
            cluster.World.Links.OpenAll();
        });
    }

    [Fact]
    public void The_groups_of_a_node_that_stops_get_another_coordinator()
    {
        using var cluster = ClusterWithTopic();
        var coordinator = -1;
        cluster.Run(1, async connection =>
        {
            await connection.FindCoordinatorAsync("g");
            while ((coordinator = (await cluster.DescribeAsync(1, "__consumer_offsets")).LeaderId) < 0)
                await cluster.Delay(TimeSpan.FromMilliseconds(50));
            for (var id = 1; id <= 3; id++)
                await cluster.UntilInSyncAsync(id, "__consumer_offsets", 3);
        });
        cluster.Log.Clear();
        cluster.Stop(coordinator);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(2)));
        var moved = Only(cluster, EventIds.GroupsMoved);
        Assert.Equal(
            (coordinator, "This broker no longer coordinates the groups of partition __consumer_offsets-0"),
            (moved.Node, moved.Message)
        );
        var loaded = Only(cluster, EventIds.GroupsLoaded);
        Assert.NotEqual(coordinator, loaded.Node);
        Assert.StartsWith(
            "This broker coordinates the groups of partition __consumer_offsets-0. Loaded 0 groups in ",
            loaded.Message,
            StringComparison.Ordinal
        );
    }

    [Fact]
    public void Recovery_names_the_log_that_it_truncated_and_counts_the_bytes()
    {
        const string Segment = "/data/orders-0/00000000000000000000.log";
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("orders");
            await connection.ProduceAsync("orders", Batches.Of("a", "b"));
        });
        broker.Kill();
        broker.Machine.Disk.ReplaceFile(Segment, [.. broker.Machine.Disk.ReadAllBytes(Segment), .. new byte[10]]);
        broker.Start();
        Assert.Equal(
            "The log of orders-0 now ends at offset 2: recovery removed its last 10 bytes, which were an incomplete or damaged batch",
            Assert.Single(broker.Log, entry => entry.EventId == EventIds.RecoveryTruncated).Message
        );
        Assert.EndsWith(
            "bytes truncated by recovery: 10",
            broker.Log.FindLast(entry => entry.EventId == EventIds.ReplicasRecovered)!.Message,
            StringComparison.Ordinal
        );
    }

    private static async Task CreateAsync(TestCluster cluster, string topic, short replicas, params (string Key, string? Value)[] configs)
    {
        using var connection = await cluster.ConnectAsync(2);
        var request = CreateTopic(topic, 1, configs);
        (request.Topics[0].ReplicationFactor, request.TimeoutMs) = (replicas, 10_000);
        Assert.Equal(ErrorCode.None, (await connection.CallAsync(request, CreateTopicsVersion)).Topics[0].ErrorCode);
        await cluster.UntilInSyncAsync(2, topic, replicas);
        await cluster.UntilInSyncAsync((await cluster.DescribeAsync(2, topic)).LeaderId, topic, replicas);
    }

    private static async Task ProduceAsync(TestCluster cluster, int leader, string topic, short acks, params string[] values)
    {
        using var connection = await cluster.ConnectAsync(leader);
        Assert.Equal(ErrorCode.None, (await connection.ProduceAsync(topic, Batches.Of(values), acks)).ErrorCode);
    }

    private static TestCluster ClusterWithTopic()
    {
        var cluster = TestCluster.Combined(3, Config);
        cluster.Run(async () =>
        {
            await cluster.CreateReplicatedAsync("orders", PartitionCount);
            await cluster.Delay(TimeSpan.FromSeconds(5));
        });
        return cluster;
    }

    private static LogEntry Only(TestCluster cluster, int eventId)
    {
        var found = cluster.Log.FindAll(entry => entry.EventId == eventId);
        Assert.True(found.Count == 1, $"{found.Count} lines of event {eventId} among:\n{string.Join('\n', cluster.Log)}");
        return found[0];
    }

    /// <summary>While nothing changes, no line repeats.</summary>
    private static void AssertSilence(TestCluster cluster)
    {
        var before = cluster.Log.Count;
        cluster.Run(() => cluster.Delay(TimeSpan.FromMinutes(3)));
        Assert.True(cluster.Log.Count - before <= 1, $"Repeated lines:\n{string.Join('\n', cluster.Log)}");
    }
}
