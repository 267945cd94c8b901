using LogCluster.Admin.Connections;
using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Controllers;

/// <summary>The wrong clock of one node deletes no replicated data.</summary>
public sealed class ClockSkewTests
{
    private static readonly TimeSpan Month = TimeSpan.FromDays(30);

    [Theory]
    [InlineData(2, false)]
    [InlineData(2, true)]
    [InlineData(3, false)]
    [InlineData(3, true)]
    public void Records_and_offsets_expire_only_when_the_other_nodes_share_the_step(int nodeCount, bool restarts)
    {
        int[] nodes = [.. Enumerable.Range(1, nodeCount)];
        using var trial = new Trial(nodes, [("offsets.retention.check.interval.ms", "500"), ("offsets.retention.minutes", "10080")]);
        var cluster = trial.Cluster;
        cluster.Run(1, async connection =>
        {
            await CreateOffsetsTopicAsync(trial, connection);
            await WriteAndCommitAsync(trial, connection);
        });

        trial.Machine.ClockSkew = Month;
        if (restarts)
            trial.Restart();
        Check(isExpired: false);

        Array.ForEach(nodes, id => cluster.Machine(id).ClockSkew = Month);
        Check(isExpired: true);
        Assert.Empty(cluster.Failures);

        void Check(bool isExpired) => cluster.Run(1, async connection =>
            {
                await trial.WaitAsync(6);
                Assert.Equal(isExpired ? 1 : 0, (await trial.FetchAsync(1)).LogStartOffset);
                Assert.Equal(isExpired ? 0 : 1, (await connection.CommittedAsync("g")).Length);
                using var admin = cluster.OpenAdmin(1);
                var (_, problems) = await NodeChecks.ClocksAsync(admin.Cluster);
                Assert.Equal(!isExpired, problems.Contains(new Finding.ClockUntrusted(new(1), "its clock is 720 h ahead of other nodes")));
                Assert.Equal(isExpired ? 0 : 1, problems.Count);
            });
    }

    [Theory]
    [InlineData(new[] { 3 }, "ahead of other nodes")]
    [InlineData(new[] { 2, 3 }, "no other node has confirmed")]
    public void A_time_without_an_agreeing_majority_is_accepted_only_by_force(int[] stopped, string reason)
    {
        using var trial = new Trial([1, 2, 3], []);
        trial.Observe(async _ => await trial.PutAsync());
        Array.ForEach(stopped, trial.Cluster.Stop);
        trial.Machine.ClockSkew = Month;
        trial.Cluster.Run(async () =>
        {
            using var admin = trial.Cluster.OpenAdmin(1);
            var refusal = await Assert.ThrowsAnyAsync<AdminException>(() => admin.Nodes.AcceptClockAsync(new(1)));
            Assert.Contains(reason, refusal.Message, StringComparison.Ordinal);
            Assert.Contains("--force-broker 1", refusal.Message, StringComparison.Ordinal);
            await trial.WaitAsync(6);
            Assert.Equal(0, (await trial.FetchAsync(1)).LogStartOffset);

            await admin.Nodes.AcceptClockAsync(new(1), force: true);

            await trial.WaitAsync(6);
            Assert.Equal(1, (await trial.FetchAsync(1)).LogStartOffset);
        });
    }

    [Theory]
    [InlineData(0)]
    [InlineData(20)]
    public void An_unresponsive_broker_makes_the_clock_survey_incomplete(int silenceSeconds)
    {
        using var trial = new Trial([1, 2, 3], []);
        trial.Cluster.Machine(3).ClockSkew = Month;
        trial.Cluster.Kill(3);
        trial.Cluster.Run(async () =>
        {
            await trial.WaitAsync(silenceSeconds);
            using var admin = trial.Cluster.OpenAdmin(1);
            var survey = await admin.Nodes.FindUntrustedClocksAsync();
            Assert.Empty(survey.Untrusted);
            Assert.Contains(
                "broker 3 does not respond",
                Assert.Throws<AdminException>(survey.RequireComplete).Message,
                StringComparison.Ordinal
            );
        });
    }

    [Fact]
    public void A_dedicated_controller_confirms_the_clock_of_its_only_broker()
    {
        using var cluster = new TestCluster(["controller", "broker"]);
        foreach (var (id, logged) in new[] { (2, EventIds.DeletionSuspended), (1, EventIds.DeletionResumed) })
        {
            cluster.Machine(id).ClockSkew = Month;
            cluster.World.RunFor(TimeSpan.FromSeconds(3));
            Assert.Equal(logged, cluster.Log[^1].EventId);
        }
    }

    [Fact]
    public void Size_limits_still_apply()
    {
        using var trial = new Trial([1, 2], [], ("segment.bytes", "1048576"), ("retention.bytes", "1048576"));
        trial.Machine.ClockSkew = Month;
        trial.Cluster.Run(async () =>
        {
            for (var i = 0; i < 3; i++)
                await trial.ProduceAsync(Batches.OfSize(600_000));
            await trial.WaitAsync(5);
            Assert.Equal(1, (await trial.FetchAsync(3)).LogStartOffset);
        });
    }

    [Fact]
    public void Compaction_keeps_its_minimum_lag()
    {
        using var trial = new Trial(
            [1, 2],
            [],
            ("cleanup.policy", "compact"),
            ("segment.bytes", "1048576"),
            ("min.compaction.lag.ms", "3600000")
        );
        trial.Cluster.Run(async () =>
        {
            for (var i = 0; i < 3; i++)
                await trial.PutAsync(600_000 + i);
            for (var id = 1; id <= 2; id++)
            {
                trial.Cluster.Machine(id).ClockSkew = Month;
                await trial.WaitAsync(6);
                Assert.Equal(id == 1 ? 600_000 : 600_001, Batches.ValuesOf((await trial.FetchAsync(0)).Records)[0].Length);
            }
        });
    }

    [Fact]
    public void Message_TTLs_follow_the_time_of_the_other_nodes()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("jobs", new() { ["x-message-ttl"] = 20_000 });
            await channel.FillAsync("jobs", "a", "b");
            cluster.Machine(cluster.Image.FindTopic("jobs-queue")!.Partitions[0].Leader.Value).ClockSkew = Month;
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.NotNull(await channel.GetAsync("jobs", noAck: true));
            await cluster.Delay(TimeSpan.FromSeconds(15));
            Assert.Null(await channel.GetAsync("jobs"));
        });
    }

    [Fact]
    public void Records_and_offsets_that_a_slow_clock_has_stored_survive_its_correction()
    {
        using var trial = new Trial(
            [1, 2],
            [("offsets.retention.check.interval.ms", "500"), ("offsets.retention.minutes", "10080")],
            ("message.timestamp.type", "LogAppendTime")
        );
        trial.Cluster.Run(1, async connection =>
        {
            await CreateOffsetsTopicAsync(trial, connection);
            trial.Machine.ClockSkew = -Month;
            await WriteAndCommitAsync(trial, connection);
            trial.Machine.ClockSkew = TimeSpan.Zero;
            await trial.WaitAsync(6);
            Assert.Equal(0, (await trial.FetchAsync(1)).LogStartOffset);
            Assert.Single(await connection.CommittedAsync("g"));
        });
    }

    [Fact]
    public void A_message_that_a_slow_clock_has_stored_gets_its_whole_TTL()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("jobs", new() { ["x-message-ttl"] = 60_000 });
            for (var id = 1; id <= 3; id++)
            {
                await cluster.Delay(TimeSpan.FromSeconds(3));
                cluster.Machine(id).ClockSkew = -Month;
                await channel.FillAsync("jobs", "a");
                cluster.Machine(id).ClockSkew = TimeSpan.Zero;
                Assert.NotNull(await channel.GetAsync("jobs", noAck: true));
            }
        });
    }

    [Theory]
    [InlineData(10, true)]
    [InlineData(30 * 24 * 60, false)]
    public void Without_a_peer_only_a_short_restart_confirms_the_clock(int downtimeMinutes, bool isTrusted)
    {
        using var trial = new Trial([1, 2], []);
        trial.Cluster.World.RunFor(TimeSpan.FromSeconds(3));
        var stoppedMs = trial.NowMs;
        trial.Cluster.Stop(2);
        trial.Cluster.Stop(1);
        trial.Machine.ClockSkew = TimeSpan.FromMinutes(downtimeMinutes);

        trial.Cluster.Start(1);

        var clock = trial.Cluster.Node(1).Replicas!.Environment.Runtime.Clock;
        Assert.Equal(isTrusted, clock.IsTrusted);
        Assert.InRange(clock.DeliveryMs - (isTrusted ? trial.NowMs : stoppedMs), -60_000, 60_000);
        // Kafka and 0.11.0 peers report no time.
        clock.ConfirmAssumed();
        Assert.Equal(isTrusted, clock.IsTrusted);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_dead_peer_never_blocks_compaction_and_only_a_suspect_clock_retains_tombstones(bool hasJumped, bool hasTrustedTime)
    {
        using var trial = new Trial(
            [1, 2],
            [],
            ("cleanup.policy", "compact"),
            ("segment.bytes", "1048576"),
            ("delete.retention.ms", "1"),
            ("min.cleanable.dirty.ratio", "0.01")
        );
        trial.Cluster.World.RunFor(TimeSpan.FromSeconds(3));
        trial.Cluster.Stop(2);
        trial.Cluster.Stop(1);
        if (hasJumped)
            trial.Machine.ClockSkew = Month;
        if (!hasTrustedTime)
            trial.Machine.Disk.DeleteFile("/data/trusted-time");
        var meters = trial.Cluster.Meters[1] = new();
        trial.Cluster.Start(1);
        Assert.Equal(!hasJumped, trial.Cluster.Node(1).Replicas!.Environment.Runtime.Clock.IsTrusted);
        trial.Cluster.Run(async () =>
        {
            await trial.WaitAsync(65);
            await trial.PutAsync(1, "deleted");
            await trial.PutAsync(-1, "deleted");
            for (var i = 0; i < 5; i++)
            {
                await trial.PutAsync(600_000);
                await trial.WaitAsync(4);
            }

            var small = Batches.ValuesOf((await trial.FetchAsync(0)).Records).Where(value => value.Length < 100);
            Assert.Equal(hasJumped ? [""] : [], small);
        });
        Assert.Equal(hasJumped ? 1 : 0, meters.Read("logcluster.clock.untrusted"));
    }

    [Fact]
    public void A_clock_step_expires_no_transactional_id()
    {
        using var trial = new Trial([1, 2], [("transaction.remove.expired.transaction.cleanup.interval.ms", "500")]);
        trial.Cluster.Run(1, async connection =>
        {
            var id = await connection.FindTransactionsAsync("id");
            using var coordinator = await trial.Cluster.ConnectAsync(id);
            await coordinator.InitAsync("id");
            trial.Cluster.Machine(id).ClockSkew = Month;
            await trial.WaitAsync(3);
            Assert.Equal("Empty", await coordinator.StateAsync("id"));
        });
    }

    [Fact]
    public void Deliveries_of_an_exchange_with_a_slow_clock_do_not_expire_early()
    {
        using var trial = new Trial([2], []);
        trial.Cluster.Run(1, async connection =>
        {
            var exchange = Requests.CreateTopic("x", partitions: -1, ("exchange.type", "fanout"), ("exchange.bindings", Trial.Topic));
            (exchange.Topics[0].ReplicationFactor, exchange.Topics[0].Assignments) = (-1, [new() { BrokerIds = [1] }]);
            await connection.CallAsync(exchange, Requests.CreateTopicsVersion);
            await trial.WaitAsync(3);
            trial.Machine.ClockSkew = -Month;
            await connection.ProduceAsync("x", Batches.Of("a"));
            await trial.WaitAsync(6);
        });
        var target = trial.Cluster.Node(2).Replicas!.Partitions.Find(Trial.Topic, 0)!.Log;
        Assert.Equal((0, 1), (target.LogStartOffset, target.LogEndOffset));
    }

    private static async Task CreateOffsetsTopicAsync(Trial trial, TestConnection connection)
    {
        var offsets = Requests.CreateTopic("__consumer_offsets", partitions: -1);
        (offsets.Topics[0].ReplicationFactor, offsets.Topics[0].Assignments) = (-1, [new() { BrokerIds = [1] }]);
        await connection.CallAsync(offsets, Requests.CreateTopicsVersion);
        await trial.WaitAsync(3);
    }

    private static async Task WriteAndCommitAsync(Trial trial, TestConnection connection)
    {
        await trial.PutAsync();
        await connection.CallAsync(new OffsetCommitRequest { GroupId = "g", Topics = [new() { Name = "t", Partitions = [new()] }] }, 8);
    }
}
