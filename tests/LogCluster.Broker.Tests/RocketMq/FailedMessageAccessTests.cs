using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Operations;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol.Rpc;
using LogCluster.RocketMq.Wire;
using static LogCluster.Broker.Tests.Support.AclRequests;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>The group theirs has retries and dead letters of the topics "own" and "secret". The user shop may use only "own".</summary>
public sealed class FailedMessageAccessTests : RabbitUserFixture
{
    private const string Retries = "theirs.rmq.retry";
    private const string DeadLetters = "theirs.rmq.dlq";

    public FailedMessageAccessTests()
        : base(RocketMqRequests.SignedListener)
    {
        Node.Grant(Allow(AclOperation.All, Resource.Topic("own"), "shop"));
        Node.Broker.RunRocketMq(
            async admin =>
            {
                await admin.FailAsync("theirs", "own", -1);
                await admin.FailAsync("theirs", "secret", 1, 18, -1);
            },
            "admin"
        );
    }

    [Theory]
    [InlineData("own", PermissionType.Allow, false)]
    [InlineData("secret", PermissionType.Allow, true)]
    [InlineData(DeadLetters, PermissionType.Allow, true)]
    [InlineData("secret", PermissionType.Deny, false)]
    public void Dead_letters_require_all_source_topics_or_their_own_ACL(string topic, PermissionType permission, bool expected)
    {
        GrantGroup("*");
        Node.Grant(Allow(AclOperation.Read, Resource.Topic(topic), "shop") with { Permission = permission });
        if (permission == PermissionType.Deny)
            Node.Grant(Allow(AclOperation.Read, Resource.Topic("*"), "shop"));
        Node.Broker.Run(async kafka =>
        {
            using var shop = await Node.Broker.OpenRocketMqAsync(user: "shop");
            using var tools = Node.Broker.OpenAdmin("admin");
            await kafka.LogInAsync("shop");
            var pulled = await shop.PullAsync("mine", "%DLQ%theirs", 0);
            var fetched = (await kafka.CallAsync(Requests.Fetch(12, DeadLetters, default, 0), 12)).Only();
            var check = await tools.Acls.CheckAsync(
                new(Principal.User("shop"), "10.0.0.1"),
                AclOperation.Read,
                Resource.Topic(DeadLetters)
            );
            Assert.Equal((expected, expected, expected), (pulled.Code == 0, fetched.ErrorCode == ErrorCode.None, check.Decision.IsAllowed));
        });
    }

    [Fact]
    public void A_user_of_all_groups_retries_its_own_messages_and_reaches_no_others()
    {
        GrantGroup("*");
        Node.Broker.Run(async kafka =>
        {
            using var shop = await Node.Broker.OpenRocketMqAsync(user: "shop");
            await shop.CallAsync(RequestCode.SendBack, "group=mine originTopic=own offset=0 delayLevel=1").ExpectAsync();
            await shop.PullAsync("mine", "%RETRY%mine", 0, "suspendTimeoutMillis=5000").ExpectAsync();
            await shop.PullAsync("theirs", "%RETRY%theirs", 0).ExpectAsync(ResponseCode.NoPermission, "rocketmq.source.topics");
            await shop.CallAsync(SendOf("%RETRY%theirs", "forged")).ExpectAsync(ResponseCode.NoPermission);
            await shop.CallAsync(RequestCode.SendBack, "group=mine originTopic=%DLQ%theirs offset=1")
                .ExpectAsync(ResponseCode.NoPermission);

            await kafka.LogInAsync("shop");
            Assert.Equal(ErrorCode.TopicAuthorizationFailed, (await kafka.ProduceAsync(Retries, Batches.Of("forged"))).ErrorCode);
            Assert.Equal(ErrorCode.InvalidConfig, await kafka.TrySetAsync(DeadLetters, "rocketmq.source.topics", value: null));
            var peeked = await new TestRpc(kafka).CallAsync(RpcCalls.PeekQueue, new() { Topic = DeadLetters });
            Assert.True(peeked.Response is { UsesFetch: true, Batches.IsEmpty: true });
            using var tools = Node.Broker.OpenAdmin("shop");
            var exchanges = new ExchangeClient(tools);
            var pending = await exchanges.RequireAsync($"{Retries}.rmq.delayed");
            await Assert.ThrowsAsync<AdminException>(() => exchanges.DescribeAsync(pending, pendingMax: 1));
            await Assert.ThrowsAsync<AdminException>(RedriveAsync);
        });
    }

    [Fact]
    public void Sources_follow_their_messages_to_another_group_and_to_a_recreated_retry_topic()
    {
        GrantGroup("*");
        Node.Broker.Run(async () =>
        {
            using var admin = await Node.Broker.OpenRocketMqAsync("boss", "admin");
            using var shop = await Node.Broker.OpenRocketMqAsync(user: "shop");
            await admin.CallAsync(RequestCode.SendBack, "group=repair originTopic=%DLQ%theirs offset=1 delayLevel=-1").ExpectAsync();
            await admin.CallAsync(RequestCode.DeleteTopic, "topic=%RETRY%theirs").ExpectAsync();
            await admin.SendAsync("%RETRY%theirs", "m");
            await admin.SendAsync("%RETRY%orderly", "m", "RETRY_TOPIC=secret");
            foreach (var topic in new[] { "%DLQ%repair", "%RETRY%theirs", "%RETRY%orderly" })
                await shop.PullAsync("mine", topic, 0).ExpectAsync(ResponseCode.NoPermission);
        });
    }

    [Fact]
    public void No_AMQP_queue_reads_a_managed_topic()
    {
        foreach (var topic in new[] { Retries, DeadLetters, $"{Retries}.rmq.delayed" })
        {
            Expect(400, "admin", "PUT queues/%2F/spy", $$"""{"arguments":{"x-topic":"{{topic}}"},"durable":true}""");
            Node.Broker.Run(async () =>
            {
                var channel = await Node.Broker.OpenAmqpAsync(new("admin", "p", "/"));
                Assert.Equal(406, await channel.DeclareAsync("spy", new() { ["x-topic"] = topic }).RefusalAsync());
            });
        }
    }

    [Fact]
    public void A_redrive_names_the_progress_group_that_it_requires()
    {
        GrantGroup("theirs");
        Node.Grant(Allow(AclOperation.Read, Resource.Topic("secret"), "shop"));
        Node.Broker.Run(async () =>
            Assert.Contains(
                $"redrive.{DeadLetters}",
                (await Assert.ThrowsAsync<AdminException>(RedriveAsync)).Message,
                StringComparison.Ordinal
            )
        );
    }

    private void GrantGroup(string name) => Node.Grant(Allow(AclOperation.All, Resource.Group(name), "shop"));

    private async Task RedriveAsync()
    {
        using var tools = Node.Broker.OpenAdmin("shop");
        using var redrive = new Redrive(tools, new DeadLetterQuery(DeadLetters, new()), target: null);
        await redrive.ApplyAsync(await redrive.PlanAsync(default), _ => { }, default);
    }
}
