using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Health;
using LogCluster.Admin.Operations;
using LogCluster.Broker.Tests.Support;
using LogCluster.RocketMq.Wire;
using LogCluster.Simulation.RocketMq;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>Health checks, trims and deletions beside RocketMQ clients.</summary>
public sealed class RocketMqMaintenanceTests : IDisposable
{
    private const string Exchange = "t.rmq.delayed";

    private readonly TestBroker _broker = new(RocketMqRequests.Signed);

    public void Dispose() => _broker.Dispose();

    [Fact]
    public void Health_reports_dead_letters_but_no_pending_retries_delays_or_half_messages() =>
        Run(
            async (client, admin) =>
            {
                await client.FailAsync("g", "t", 18);
                await client.HeartbeatAsync("g", "t").ExpectAsync();
                await client.SendAsync("t", "m", "DELAY=18");
                await client.SendAsync("t", "m", "TRAN_MSG=true");
                for (var round = 0; round < 18; round++)
                {
                    await client.CommitAsync("g", "t", 1);
                    await _broker.Delay(TimeSpan.FromSeconds(5));
                }

                Assert.Empty(await CheckAsync(admin));
                await client.FailAsync("h", "u", -1);
                Assert.Equal([new Finding.DeadLettersWaiting("h.rmq.dlq", 1, IsComplete: true)], await CheckAsync(admin));
            }
        );

    [Fact]
    public void Health_names_the_members_whose_subscriptions_differ() =>
        Run(
            async (client, admin) =>
            {
                using var next = await _broker.OpenRocketMqAsync("next", "admin");
                await client.SubscribeAsync("g", "t", "paid");
                await next.SubscribeAsync("g", "t", "paid||refunded");
                var finding = Assert.Single((await CheckAsync(admin)).OfType<Finding.SubscriptionsDiffer>());
                Assert.Equal(["client", "next"], finding.Members["t (paid)"].Concat(finding.Members["t (paid||refunded)"]));
                await client.SubscribeAsync("g", "t", "refunded||paid");
                Assert.Empty((await CheckAsync(admin)).OfType<Finding.SubscriptionsDiffer>());
            }
        );

    [Fact]
    public void Retries_follow_the_durability_of_a_further_source_and_health_reports_their_lower_replication_factor()
    {
        using var cluster = TestCluster.Combined(
            3,
            RocketMqClient.Listener,
            ("default.replication.factor", "2"),
            ("log.flush.policy", "async")
        );
        cluster.Run(async () =>
        {
            using var client = await cluster.OpenRocketMqAsync(1);
            using var admin = cluster.OpenAdmin(1);
            await cluster.CreateReplicatedAsync("orders", 1, ("flush.policy", "group"), ("min.insync.replicas", "2"));
            await client.FailAsync("g", "clicks", 18);
            Assert.Empty(await CheckAsync(admin, "replicas"));
            await client.FailAsync("g", "orders", 18);

            string[] derived = ["g.rmq.retry", "g.rmq.retry.rmq.delayed"];
            var settings = await admin.Configs.ReadTopicsAsync(derived, "flush.policy", "min.insync.replicas");
            Assert.Equal(["group", "2", "group", "2"], settings.Select(setting => setting.Value));
            var finding = Assert.Single(await CheckAsync(admin, "replicas"));
            Assert.Equal(new Finding.LessReplicatedThanSource("g.rmq.retry", "orders", 3), finding);
        });
    }

    [Fact]
    public void An_operator_decides_the_half_messages_of_a_lost_producer() =>
        Run(
            async (client, admin) =>
            {
                await client.SendAsync("t", "yes", "TRAN_MSG=true KEYS=yes");
                await client.SendAsync("t", "no", "TRAN_MSG=true KEYS=no");
                await admin.Configs.ApplyAsync(
                    ResourceName.Topic(Exchange),
                    [new("exchange.check.attempts", ConfigChange.SetOperation, "1")],
                    validateOnly: false
                );
                await _broker.Delay(TimeSpan.FromSeconds(70));
                Assert.Equal([new Finding.HalfMessagesUndecided(Exchange, 2)], await CheckAsync(admin));

                var (exchanges, cancellation) = (new ExchangeClient(admin), new MessageCancellation(admin));
                var exchange = await exchanges.RequireAsync(Exchange);
                var pending = (await exchanges.DescribeAsync(exchange, pendingMax: 9)).Pending;
                var commit = new HalfMessageCommit(admin, exchange, pending.Single(one => one.Key == "yes").Id!);
                await commit.ApplyAsync(await commit.PlanAsync());
                await cancellation.ApplyAsync(await cancellation.PlanAsync(Exchange, pending.Single(one => one.Key == "no").Id!));
                await _broker.Delay(TimeSpan.FromSeconds(2));

                Assert.Equal(["yes"], RocketMqClient.BodiesOf(await client.PullAsync("g", "t", 0)));
                Assert.Empty(await CheckAsync(admin));
                await Assert.ThrowsAsync<AdminException>(commit.PlanAsync);
            }
        );

    [Fact]
    public void A_trim_moves_a_running_consumer_to_the_log_start_without_a_rebalance() =>
        Run(
            async (client, admin) =>
            {
                for (var count = 0; count < 3; count++)
                    await client.SendAsync("t", $"{count}");
                await client.HeartbeatAsync("g", "t").ExpectAsync();
                Assert.True(await client.TryLockAsync("g", "t"));
                await client.CommitAsync("g", "t", 1);
                client.Pushed.Clear();
                var trim = new TopicTrim(admin);
                var plan = await trim.PlanAsync(new() { [new("t", 0)] = 2 });
                (await trim.ApplyAsync(plan)).RequireComplete();

                Assert.Contains(new PlanWarning.GroupContinuesAtStart("g"), plan.Warnings);
                Assert.Equal("2", (await client.PullAsync("g", "t", 1).ExpectAsync(ResponseCode.OffsetMoved))["nextBeginOffset"]);
                Assert.Empty(client.Pushed);
            }
        );

    [Fact]
    public void Deletion_previews_and_the_migration_check_name_the_pending_messages() =>
        Run(
            async (client, admin) =>
            {
                await client.SendAsync("t", "m", "DELAY=18");
                Assert.Contains(new PlanWarning.ExchangeDeleted(Exchange), (await PlanAsync("t")).Warnings);
                await Assert.ThrowsAsync<AdminException>(() => PlanAsync(Exchange));
                var checks = await MigrationCheck.RunAsync(admin);
                Assert.Contains(new Finding.ExchangeNotDrained(Exchange, 1), checks.SelectMany(check => check.Problems));
                Assert.Contains(checks, check => check.Summary is Finding.RocketMqEnds);

                async Task<DeletionPlan> PlanAsync(string topic) =>
                    await new TopicDeletion(admin).PlanAsync([await admin.Cluster.RequireTopicAsync(topic)]);
            }
        );

    private static async Task<List<Finding>> CheckAsync(AdminClient admin) => await CheckAsync(admin, "groups", "exchanges");

    private static async Task<List<Finding>> CheckAsync(AdminClient admin, params string[] areas) =>
        [
            .. (await HealthReport.RunAsync(admin, diskPercentMax: 100, CancellationToken.None))
                .Where(check => areas.Contains(check.Area))
                .SelectMany(check => check.Problems.Concat(check.Warnings)),
        ];

    private void Run(Func<RocketMqClient, AdminClient, Task> scenario) =>
        _broker.RunRocketMq(
            async client =>
            {
                using var admin = _broker.OpenAdmin("admin");
                await scenario(client, admin);
            },
            "admin"
        );
}
