using LogCluster.Admin.Connections;
using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.SettingEffects;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Metadata.Images;
using LogCluster.Simulation.Queues;

namespace LogCluster.Broker.Tests.Lifecycle;

/// <summary>A single node has no peers to confirm its wall clock, and compares it with its monotonic clock.</summary>
public sealed class LoneClockTests
{
    private static readonly TimeSpan Month = TimeSpan.FromDays(30);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_jump_deletes_nothing_until_an_operator_accepts_it(bool restarts)
    {
        using var trial = Jumped(Month, restarts);
        trial.Cluster.Run(async () =>
        {
            using var admin = trial.Cluster.OpenAdmin(1);
            Assert.False(await IsDeletedAsync(trial));
            var finding = Assert.IsType<Finding.ClockUntrusted>(Assert.Single((await NodeChecks.ClocksAsync(admin.Cluster)).Problems));
            Assert.True(finding.IsAlone);
            Assert.Equal(restarts, finding.Reason.Contains("since it last ran", StringComparison.Ordinal));

            await admin.Nodes.AcceptClockAsync(Assert.Single((await admin.Nodes.FindUntrustedClocksAsync()).Untrusted).Broker);

            Assert.True(await IsDeletedAsync(trial));
            Assert.Empty((await NodeChecks.ClocksAsync(admin.Cluster)).Problems);
        });
    }

    [Theory]
    [InlineData(30 * 24, false, false)]
    [InlineData(30 * 24, true, true)]
    [InlineData(12, false, false)]
    [InlineData(12, true, true)]
    public void After_an_hour_only_a_step_of_a_running_node_remains_untrusted(int hours, bool restarts, bool isAccepted)
    {
        using var trial = Jumped(TimeSpan.FromHours(hours), restarts);
        trial.Cluster.World.RunFor(TimeSpan.FromMinutes(58));
        trial.Cluster.Run(async () => Assert.False(await IsDeletedAsync(trial)));
        trial.Cluster.World.RunFor(TimeSpan.FromMinutes(3));
        trial.Cluster.Run(async () => Assert.Equal(isAccepted, await IsDeletedAsync(trial)));
    }

    [Theory]
    [InlineData(12)]
    [InlineData(30 * 24)]
    public void A_restart_does_not_make_a_step_credible(int hours)
    {
        using var trial = Jumped(TimeSpan.FromHours(hours), restarts: false);
        for (var restart = 0; restart < 2; restart++)
        {
            trial.Cluster.World.RunFor(TimeSpan.FromSeconds(3));
            trial.Restart();
        }

        trial.Cluster.World.RunFor(TimeSpan.FromMinutes(61));
        trial.Cluster.Run(async () => Assert.False(await IsDeletedAsync(trial)));
    }

    [Fact]
    public void A_step_is_reported_at_once()
    {
        using var trial = Jumped(Month, restarts: false);
        trial.Cluster.Run(async () =>
        {
            using var admin = trial.Cluster.OpenAdmin(1);
            Assert.Single((await admin.Nodes.FindUntrustedClocksAsync()).Untrusted);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Records_that_were_appended_while_the_clock_was_behind_survive_a_restart(bool isCorrectedWhileDown)
    {
        using var trial = new Trial([1], [], ("retention.ms", "36000000"));
        trial.Cluster.World.RunFor(TimeSpan.FromSeconds(3));
        trial.Machine.ClockSkew = -Month;
        trial.Observe(async _ => await trial.PutAsync());
        trial.Machine.ClockSkew = isCorrectedWhileDown ? -Month : TimeSpan.Zero;
        trial.Cluster.World.RunFor(TimeSpan.FromSeconds(3));
        trial.Cluster.Stop(1);
        trial.Machine.ClockSkew = TimeSpan.Zero;
        trial.Cluster.Start(1);

        trial.Cluster.Run(async () => Assert.False(await IsDeletedAsync(trial)));
        Assert.True(trial.Cluster.Node(1).Replicas!.Environment.Runtime.Clock.IsTrusted);
    }

    [Fact]
    public void A_topic_gets_the_cluster_time_as_its_creation_time()
    {
        using var trial = new Trial([1, 2, 3], []);
        trial.Cluster.World.RunFor(TimeSpan.FromSeconds(5));
        var createdAtMs = trial.NowMs;
        trial.Machine.ClockSkew = Month;
        trial.Cluster.Run(1, async connection => await connection.CreateTopicAsync("new"));
        Assert.InRange(trial.Cluster.Image.Topics["new"].CreatedAtMs - createdAtMs, -5_000, 5_000);
    }

    [Fact]
    public void A_trusted_clock_needs_no_wait()
    {
        using var trial = Jumped(Month, restarts: true, ("logcluster.clock.trusted", "true"));
        trial.Cluster.Run(async () => Assert.True(await IsDeletedAsync(trial)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_plausible_downtime_defers_deletions_without_failing_the_health_check(bool isRealDowntime)
    {
        using var trial = Jumped(TimeSpan.FromHours(12), restarts: true);
        trial.Cluster.Run(async () =>
        {
            using var admin = trial.Cluster.OpenAdmin(1);
            Assert.False(await IsDeletedAsync(trial));
            var (summary, problems) = await NodeChecks.ClocksAsync(admin.Cluster);
            Assert.Contains("a downtime of 12 h", Assert.IsType<Finding.DeletionDeferred>(summary).Reason, StringComparison.Ordinal);
            Assert.Empty(problems);

            if (isRealDowntime)
                await admin.Nodes.AcceptClockAsync(Assert.Single((await admin.Nodes.FindUntrustedClocksAsync()).Untrusted).Broker);
            else
                trial.Machine.ClockSkew = TimeSpan.Zero;

            Assert.Equal(isRealDowntime, await IsDeletedAsync(trial));
            Assert.Null((await NodeChecks.ClocksAsync(admin.Cluster)).Summary);
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void After_a_plausible_downtime_delays_wait_ten_minutes_for_a_clock_correction(bool isCorrected)
    {
        using var node = new MessageBroker();
        node.Create("t");
        node.Create("x", ("exchange.type", "fanout"), ("exchange.bindings", "t"), ("exchange.delay.ms", "14400000"));
        node.Produce("x", new TextRecord("k", "v"));
        node.Restart(isClean: true, whileDown: () => node.Broker.Machine.ClockSkew = TimeSpan.FromHours(9));
        node.Wait(590);
        Assert.Empty(node.Read("t"));
        if (isCorrected)
            node.Broker.Machine.ClockSkew = TimeSpan.Zero;
        node.Wait(30);
        Assert.Equal(isCorrected ? 0 : 1, node.Read("t").Count);
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(12, false)]
    [InlineData(30 * 24, false)]
    [InlineData(30 * 24, true)]
    public void Without_the_trusted_time_file_a_node_compares_its_clock_with_its_other_files(int hours, bool crashes)
    {
        using var trial = new Trial([1], [], ("retention.ms", "36000000"));
        trial.Observe(async _ => await trial.PutAsync());
        (crashes ? (Action<int>)trial.Cluster.Kill : trial.Cluster.Stop)(1);
        trial.Machine.Disk.DeleteFile("/data/trusted-time");
        trial.Machine.ClockSkew = TimeSpan.FromHours(hours);
        trial.Cluster.Start(1);
        // The first start has modified those files by the new time.
        trial.Restart();

        trial.Cluster.Run(async () => Assert.False(await IsDeletedAsync(trial)));
        Assert.Equal(hours == 0, trial.Cluster.Node(1).Replicas!.Environment.Runtime.Clock.IsTrusted);
    }

    [Fact]
    public void Retention_follows_the_monotonic_clock_after_a_step()
    {
        using var trial = Jumped(Month, restarts: false);
        trial.Change(ConfigResource.TopicType, Trial.Topic, "retention.ms", "30000");
        trial.Cluster.Run(async () =>
        {
            Assert.False(await IsDeletedAsync(trial));
            await trial.WaitAsync(30);
            Assert.True(await IsDeletedAsync(trial));
        });
    }

    [Fact]
    public void Message_TTLs_follow_the_monotonic_clock_after_a_step()
    {
        using var cluster = TestCluster.Combined(1, AmqpNodes.Listener);
        cluster.RunAmqp(1, async channel =>
        {
            await channel.DeclareAsync("jobs", new() { ["x-message-ttl"] = 20_000 });
            await channel.FillAsync("jobs", "a", "b");
            cluster.Machine(1).ClockSkew = Month;
            await cluster.Delay(TimeSpan.FromSeconds(10));
            Assert.NotNull(await channel.GetAsync("jobs", noAck: true));
            await cluster.Delay(TimeSpan.FromSeconds(15));
            Assert.Null(await channel.GetAsync("jobs"));
        });
    }

    [Fact]
    public void A_step_delivers_no_delayed_record_early_and_withholds_none()
    {
        using var node = new MessageBroker();
        node.Create("t");
        node.Create("x", ("exchange.type", "fanout"), ("exchange.bindings", "t"), ("exchange.delay.ms", "60000"));
        node.Produce("x", new TextRecord("k", "v"));
        node.Broker.Machine.ClockSkew = Month;
        node.Wait(50);
        Assert.Empty(node.Read("t"));
        node.Wait(15);
        Assert.Single(node.Read("t"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_time_that_most_nodes_contradict_cannot_be_accepted(bool force)
    {
        using var trial = new Trial([1, 2, 3], []);
        trial.Cluster.Run(async () =>
        {
            await trial.PutAsync();
            trial.Machine.ClockSkew = Month;
            using var admin = trial.Cluster.OpenAdmin(1);
            var refusal = await Assert.ThrowsAnyAsync<AdminException>(() => admin.Nodes.AcceptClockAsync(new NodeId(1), force));
            Assert.Contains("ahead of other nodes", refusal.Message, StringComparison.Ordinal);
            Assert.False(await IsDeletedAsync(trial));
        });
    }

    /// <summary>Returns a node with one record and a retention of ten hours, whose clock has just jumped.</summary>
    private static Trial Jumped(TimeSpan step, bool restarts, params (string Key, string Value)[] config)
    {
        var trial = new Trial([1], config, ("retention.ms", "36000000"));
        trial.Observe(async _ => await trial.PutAsync());
        if (restarts)
            trial.Cluster.Stop(1);
        trial.Machine.ClockSkew = step;
        if (restarts)
            trial.Cluster.Start(1);
        return trial;
    }

    private static async Task<bool> IsDeletedAsync(Trial trial)
    {
        await trial.WaitAsync(5);
        return (await trial.FetchAsync(1)).LogStartOffset == 1;
    }
}
