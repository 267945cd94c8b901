using LogCluster.Broker.Tests.Support;
using static LogCluster.Broker.Tests.Support.Requests;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>Why a node is not ready, as <c>/health/ready</c> says it.</summary>
public sealed class ReadinessTests
{
    [Fact]
    public void A_start_says_how_many_logs_it_has_recovered()
    {
        using var broker = new TestBroker();
        broker.Run(async connection =>
        {
            await connection.CreateTopicAsync("t", partitions: 3);
            await connection.ProduceAsync("t", Batches.Of("a"));
        });
        broker.Kill();
        var reasons = new List<string>();
        broker.Machine.Disk.Faults.Unreadable = _ =>
        {
            reasons.AddRange(broker.Node.ReasonsNotReady);
            return false;
        };
        broker.Start();
        for (var i = 0; i < 3; i++)
            Assert.Contains($"The node is starting: it has recovered {i} of 3 logs in /data.", reasons);
        Assert.Empty(broker.Node.ReasonsNotReady);
    }

    [Fact]
    public void A_start_says_which_part_of_the_cluster_is_missing()
    {
        using var cluster = TestCluster.Unstarted(3);
        var seen = new HashSet<string>(StringComparer.Ordinal);
        var first = cluster.Begin(1);
        cluster.Run(() => cluster.Delay(TimeSpan.FromSeconds(5)));
        Assert.Equal(["The node is starting: it is waiting for the controllers to elect a leader."], cluster.Node(1).ReasonsNotReady);
        var others = Task.WhenAll(cluster.Begin(2), cluster.Begin(3));
        cluster.Run(async () =>
        {
            while (cluster.Node(1).ReasonsNotReady is [var reason, ..])
            {
                seen.Add(reason);
                await cluster.Delay(TimeSpan.FromMilliseconds(1));
            }
        });
        cluster.World.RunUntil(Task.WhenAll(first, others), TimeSpan.FromMinutes(1), "The start");
        Assert.Contains(seen, reason => reason.EndsWith("to register this broker.", StringComparison.Ordinal));
        Assert.Contains("The node is starting: it is waiting for the controller to unfence this broker.", seen);
    }

    [Fact]
    public void A_broker_that_was_fenced_while_it_was_paused_says_so()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            var paused = cluster.ActiveController() % 3 + 1;
            Assert.Empty(cluster.Node(paused).ReasonsNotReady);
            // If its heartbeat comes before its next fetch, it learns of both changes at once. So it may take several pauses.
            for (var seconds = 15.0; cluster.Node(paused).ReasonsNotReady.Count == 0; seconds += 0.3)
            {
                cluster.Machine(paused).Pause(TimeSpan.FromSeconds(seconds));
                await cluster.Delay(TimeSpan.FromSeconds(seconds));
                for (var i = 0; i < 3_000 && cluster.Node(paused).ReasonsNotReady.Count == 0; i++)
                    await cluster.Delay(TimeSpan.FromMilliseconds(1));
            }

            Assert.Equal(["The controller has fenced this broker."], cluster.Node(paused).ReasonsNotReady);
            while (cluster.Node(paused).ReasonsNotReady.Count > 0)
                await cluster.Delay(TimeSpan.FromMilliseconds(100));
        });
    }

    [Theory]
    [InlineData(1, "has fenced this broker")]
    [InlineData(3, "neither an active controller nor 2 other brokers")]
    public void An_isolated_broker_is_not_ready_until_the_network_recovers(int lastUnreachable, string reason)
    {
        using var cluster = new TestCluster(["controller", "broker", "broker", "broker"]);
        cluster.World.RunFor(TimeSpan.FromSeconds(2));
        for (var id = 1; id <= lastUnreachable; id++)
        {
            cluster.World.Links.Block("node4", $"node{id}");
            cluster.World.Links.Block($"node{id}", "node4");
        }

        cluster.World.RunFor(TimeSpan.FromSeconds(25));
        Assert.Contains(reason, Assert.Single(cluster.Node(4).ReasonsNotReady), StringComparison.Ordinal);
        Assert.Empty(cluster.Node(2).ReasonsNotReady);
        cluster.World.Links.OpenAll();
        cluster.World.RunFor(TimeSpan.FromSeconds(10));
        Assert.Empty(cluster.Node(4).ReasonsNotReady);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_broker_stays_ready_during_a_controller_outage(int lastKilled)
    {
        using var cluster = new TestCluster(["controller", "broker", "broker", "broker"]);
        cluster.World.RunFor(TimeSpan.FromSeconds(2));
        cluster.World.Links.Unplug("node1");
        for (var id = 1; id <= lastKilled; id++)
            cluster.Kill(id);
        for (var second = 0; second < 40; second++)
        {
            cluster.World.RunFor(TimeSpan.FromSeconds(1));
            Assert.Empty(cluster.Node(4).ReasonsNotReady);
        }
    }
}
