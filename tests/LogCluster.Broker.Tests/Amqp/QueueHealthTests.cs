using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Core.Security;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>What the health checks report about a queue that has lost its consumer, and to whom.</summary>
public sealed class QueueHealthTests() : RabbitUserFixture(("logcluster.diagnosis.window.ms", "10000"))
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void After_restarts_a_queue_with_a_TTL_only_delays_if_it_never_had_a_consumer(bool hadConsumer)
    {
        Declare(hadConsumer);
        for (var restarts = 0; restarts < 2; restarts++)
        {
            Node.Broker.Kill();
            Node.Broker.Start();
            PublishForAWhile();
            Assert.Equal(hadConsumer, IsReported(HealthOf("admin")));
        }
    }

    [Theory]
    [InlineData("monitoring", true)]
    [InlineData("management", false)]
    public void Only_a_monitoring_user_sees_it_without_a_permission_and_hidden_areas_are_unknown(string tag, bool isReported)
    {
        Expect(204, "admin", "PUT users/shop", $$"""{"tags":"{{tag}}"}""");
        Declare(hadConsumer: true);
        PublishForAWhile();
        var checks = HealthOf("shop");
        Assert.Equal(isReported, IsReported(checks));
        Assert.All(checks, check => Assert.True(check.IsDenied || check.Area == "brokers", check.Area));
        Assert.False(
            Node.Broker.Node.AccessOf(new(Principal.User("shop"), "10.0.0.1"), "test")
                .Allows(AclOperation.Read, Resource.Topic("jobs-queue"))
        );
    }

    [Fact]
    public void One_denied_group_makes_only_the_groups_unknown()
    {
        foreach (
            var resource in (Resource[])[Resource.Cluster, Resource.Topic("*"), Resource.Group("*"), new(ResourceType.TransactionalId, "*")]
        )
            Node.Grant(Allow(AclOperation.All, resource, "shop"));
        Assert.DoesNotContain(HealthOf("shop"), check => check.IsDenied);
        Node.Grant(Allow(AclOperation.All, Resource.Group("secret"), "shop") with { Permission = PermissionType.Deny });
        Assert.Equal("groups", Assert.Single(HealthOf("shop"), check => check.IsDenied).Area);
    }

    private static bool IsReported(IReadOnlyList<HealthCheck> checks) =>
        checks.Any(check => check.Warnings.Any(one => one is Finding.GroupUnwell));

    private void Declare(bool hadConsumer) =>
        Node.Broker.Run(async () =>
        {
            var channel = await Node.Broker.OpenAmqpAsync(new("admin", "p"));
            await channel.DeclareAsync("jobs", new() { ["x-message-ttl"] = 86_400_000, ["x-dead-letter-exchange"] = "amq.fanout" });
            await channel.FillAsync("jobs", "first");
            if (!hadConsumer)
                return;
            await channel.ConsumeAsync("jobs", noAck: true);
            await Node.Broker.Delay(TimeSpan.FromSeconds(12));
            await channel.CloseAsync();
        });

    private void PublishForAWhile() =>
        Node.Broker.Run(async () =>
        {
            var channel = await Node.Broker.OpenAmqpAsync(new("admin", "p"));
            for (var seconds = 0; seconds < 30; seconds++)
                await Task.WhenAll(channel.FillAsync("jobs", "order"), Node.Broker.Delay(TimeSpan.FromSeconds(1)));
        });

    private IReadOnlyList<HealthCheck> HealthOf(string user)
    {
        IReadOnlyList<HealthCheck> checks = [];
        Node.Broker.Run(async () =>
        {
            using var admin = Node.Broker.OpenAdmin(user);
            checks = await HealthReport.RunAsync(admin, diskPercentMax: 100, CancellationToken.None);
        });
        return checks;
    }

    [Fact]
    public void Clients_are_not_reported_as_served_while_their_disk_is_full()
    {
        using var cluster = BackedUpCluster.WithBackup(1);
        cluster.Run(async () =>
        {
            await (await cluster.OpenAmqpAsync(1)).DeclareAsync("jobs");
            var disk = cluster.Machine(1).Disk;
            disk.Faults.CapacityBytes -= disk.GetFreeBytes("/") - 1_000_000;
            await cluster.Delay(TimeSpan.FromSeconds(5));
            using var admin = cluster.OpenAdmin(1);

            var checks = await HealthReport.RunAsync(admin, diskPercentMax: 0, CancellationToken.None);

            Assert.IsType<Finding.PartitionsUnusable>(Assert.Single(checks[0].Problems));
            Assert.Equal(["jobs-queue"], checks.SelectMany(check => check.Problems).OfType<Finding.DiskFull>().Single().QueueTopics);
        });
    }
}
