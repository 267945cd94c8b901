using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.RocketMq.Wire;
using static LogCluster.Simulation.RocketMq.RocketMqClient;

namespace LogCluster.Broker.Tests.RocketMq;

/// <summary>The user shop may use the topics "own" and "shared", and the group "mine". Everything else belongs to admin.</summary>
public sealed class RocketMqSecurityTests : IDisposable
{
    private readonly TestBroker _broker = new(RocketMqRequests.Signed);

    public RocketMqSecurityTests() =>
        _broker.Run(async kafka =>
        {
            await kafka.LogInAsync("admin");
            Resource[] own = [Resource.Topic("own"), Resource.Topic("shared"), Resource.Group("mine")];
            await kafka.AddAclsAsync([.. own.Select(resource => AclRequests.Allow(AclOperation.All, resource, "shop"))]);
            using var admin = await _broker.OpenRocketMqAsync("boss", "admin");
            await admin.SendAsync("own", "m");
            await admin.SendAsync("secret", "m");
            await admin.CallAsync(RequestCode.SendBack, "group=theirs originTopic=secret offset=0 delayLevel=-1").ExpectAsync();
        });

    public void Dispose() => _broker.Dispose();

    [Theory]
    [InlineData("secret", "mine", "10 11 12 15 17 29 30 31 32 33 36 105 202 208 215 216 222 300 309 351 361")]
    [InlineData("%DLQ%theirs", "mine", "10 11 12 17 33 36 105 215")]
    [InlineData("%RETRY%absent", "mine", "10 11 17 105")]
    [InlineData("own", "theirs", "11 15 26 28 34 36 38 41 42 200 203 204 207 208 222 307 309 352")]
    public void Each_request_requires_its_topic_and_its_group(string topic, string group, string codes) =>
        _broker.RunRocketMq(
            async shop =>
            {
                var fields =
                    $"topic={topic} originTopic={topic} consumerGroup={group} group={group} groupName={group} msgId={new string('0', 32)} "
                    + "queueId=0 queueOffset=0 offset=0 commitOffset=0 sysFlag=4 timestamp=0 key=k readQueueNums=1 writeQueueNums=1 perm=6";
                var body = $$"""
                    {"clientID":"c","clientId":"c","consumerGroup":"{{group}}","groupName":"{{group}}",
                     "consumerDataSet":[{"groupName":"{{group}}"}]}
                    """;
                foreach (var code in codes.Split(' ').Select(Enum.Parse<RequestCode>))
                    Assert.Equal((code, ResponseCode.NoPermission), (code, (ResponseCode)(await shop.CallAsync(code, fields, body)).Code));
                Assert.Equal("""["own"]""", JsonOf(await shop.CallAsync(RequestCode.ListTopics, ""))["topicList"]!.ToJsonString());
            },
            "shop"
        );

    [Fact]
    public void A_group_covers_its_retry_and_dead_letter_topics_and_a_topic_its_exchange() =>
        _broker.RunRocketMq(
            async shop =>
            {
                await shop.SendAsync("own", new string('x', 4 << 20), "DELAY=1");
                foreach (var (level, topic) in new[] { (1, "%RETRY%mine"), (-1, "%DLQ%mine") })
                {
                    await shop.CallAsync(RequestCode.SendBack, $"group=mine originTopic=own offset=0 delayLevel={level}").ExpectAsync();
                    Assert.Equal(["m"], BodiesOf(await shop.PullAsync("mine", topic, 0, "suspendTimeoutMillis=5000")));
                }
            },
            "shop"
        );

    [Theory]
    [InlineData("theirs.", PatternType.Prefixed, false, false)]
    [InlineData("the", PatternType.Prefixed, false, true)]
    [InlineData("theirs.rmq.dlq", PatternType.Literal, false, true)]
    [InlineData("*", PatternType.Literal, true, false)]
    public void A_topic_ACL_does_not_bypass_the_group_and_the_tools_agree(
        string name,
        PatternType pattern,
        bool deniesGroup,
        bool expected
    ) =>
        _broker.Run(async kafka =>
        {
            await kafka.LogInAsync("admin");
            await kafka.AddAclsAsync([
                AclRequests.Allow(AclOperation.Read, Resource.Topic(name), "shop") with
                {
                    Pattern = pattern,
                },
                AclRequests.Allow(AclOperation.All, Resource.Group(deniesGroup ? "theirs" : "other"), "shop") with
                {
                    Permission = PermissionType.Deny,
                },
            ]);
            using var shop = await _broker.OpenRocketMqAsync(user: "shop");
            using var tools = _broker.OpenAdmin("admin");
            var caller = Caller.Anonymous("127.0.0.1") with { Principal = Principal.User("shop") };
            var check = await tools.Acls.CheckAsync(caller, AclOperation.Read, Resource.Topic("theirs.rmq.dlq"));
            Assert.Equal((expected, expected), ((await shop.PullAsync("mine", "%DLQ%theirs", 0)).Code == 0, check.Decision.IsAllowed));
        });

    [Fact]
    public void A_retry_cannot_claim_a_topic_that_its_sender_may_not_read() =>
        _broker.RunRocketMq(
            shop => shop.CallAsync(SendOf("%RETRY%mine", "m", "RETRY_TOPIC=secret")).ExpectAsync(ResponseCode.NoPermission),
            "shop"
        );

    [Fact]
    public void Kafka_clients_have_the_same_permissions_on_managed_topics() =>
        _broker.Run(async kafka =>
        {
            using var shop = await _broker.OpenRocketMqAsync(user: "shop");
            await shop.FailAsync("mine", "shared", 18, -1);
            await shop.SendAsync("own", "half", "TRAN_MSG=true");
            await kafka.LogInAsync("shop");
            await ExpectAsync(ErrorCode.None, "mine.rmq.retry", "mine.rmq.dlq");
            await ExpectAsync(
                ErrorCode.TopicAuthorizationFailed,
                "theirs.rmq.retry",
                "theirs.rmq.dlq",
                "own.rmq.delayed",
                "mine.rmq.retry.rmq.delayed"
            );

            using var tools = _broker.OpenAdmin("shop");
            var exchanges = new ExchangeClient(tools);
            var exchange = await exchanges.RequireAsync("own.rmq.delayed");
            Assert.Equal(1, (await exchanges.DescribeAsync(exchange)).Prepared);
            await Assert.ThrowsAsync<AdminException>(() => exchanges.DescribeAsync(exchange, pendingMax: 1));

            async Task ExpectAsync(ErrorCode expected, params string[] topics)
            {
                foreach (var topic in topics)
                {
                    var read = (await kafka.CallAsync(Requests.Fetch(12, topic, default, 0), 12)).Only();
                    var written = await kafka.ProduceAsync(topic, Batches.Keyed(Batches.FirstTimestampMs, "k", "v"));
                    Assert.Equal((topic, expected, expected), (topic, read.ErrorCode, written.ErrorCode));
                }
            }
        });

    [Theory]
    [InlineData("shop", "wrong")]
    [InlineData("admin", "p")]
    [InlineData(null, "")]
    public void Each_later_request_requires_the_same_access_key(string? accessKey, string secret) =>
        _broker.RunRocketMq(
            async client =>
            {
                await client.SendAsync("own", "m");
                client.Credentials = accessKey is null ? null : (accessKey, secret);
                await client.CallAsync(SendOf("own", "m")).ExpectAsync(ResponseCode.NoPermission, "Authentication failed");
                await client.Closed;
            },
            "shop"
        );

    [Fact]
    public void Unsigned_name_server_reads_have_the_permissions_of_the_anonymous_user() =>
        _broker.Run(async kafka =>
        {
            await kafka.LogInAsync("admin");
            await kafka.AddAclsAsync([AclRequests.Allow(AclOperation.All, Resource.Topic("own"), "ANONYMOUS")]);
            using var stranger = await _broker.OpenRocketMqAsync();
            await stranger.CallAsync(RequestCode.GetRoute, "topic=own").ExpectAsync();
            foreach (var topic in new[] { "secret", "missing", "TBW102", "DefaultCluster" })
                await stranger.CallAsync(RequestCode.GetRoute, $"topic={topic}").ExpectAsync(ResponseCode.NoPermission, "User:ANONYMOUS");
            Assert.Equal("""["own"]""", JsonOf(await stranger.CallAsync(RequestCode.ListTopics, ""))["topicList"]!.ToJsonString());
            await stranger.PullAsync("mine", "own", 0).ExpectAsync(ResponseCode.NoPermission, "Authentication failed");

            using var shop = await _broker.OpenRocketMqAsync(user: "shop");
            await shop.CallAsync(RequestCode.GetRoute, "topic=own").ExpectAsync();
            shop.Credentials = null;
            await shop.CallAsync(RequestCode.GetRoute, "topic=own").ExpectAsync(ResponseCode.NoPermission, "Authentication failed");
        });

    [Fact]
    public void Without_an_authorizer_a_stranger_cannot_list_the_topics()
    {
        using var broker = new TestBroker([.. RocketMqRequests.Signed.Where(setting => setting != AclRequests.Closed)]);
        broker.RunRocketMq(async stranger =>
        {
            await stranger.CallAsync(RequestCode.GetRoute, "topic=TBW102").ExpectAsync();
            await stranger.CallAsync(RequestCode.ListTopics, "").ExpectAsync(ResponseCode.NoPermission, "Authentication failed");
        });
    }

    [Fact]
    public void An_unsigned_name_server_connection_is_closed_before_its_authentication_times_out() =>
        _broker.RunRocketMq(async stranger =>
        {
            var started = _broker.World.Now;
            await stranger.CallAsync(RequestCode.ListTopics, "").ExpectAsync();
            await stranger.Closed;
            Assert.InRange((_broker.World.Now - started).TotalSeconds, 4, 8);
        });

    [Fact]
    public void Check_backs_replies_client_ids_and_locks_do_not_cross_users() =>
        _broker.RunRocketMq(
            async admin =>
            {
                const string Request = "REPLY_TO_CLIENT=client CORRELATION_ID=1 TTL=9000";
                using var shop = await _broker.OpenRocketMqAsync(admin.Id, "shop");
                await admin.HeartbeatAsync("mine", "own").ExpectAsync();
                Assert.True(await admin.TryLockAsync("mine", "own"));
                await shop.HeartbeatAsync("mine", "own").ExpectAsync(ResponseCode.NoPermission, "another user");
                Assert.False(await shop.TryLockAsync("mine", "own"));

                await admin.SendAsync("secret", "ping", Request);
                await shop.CallAsync(Reply()).ExpectAsync(ResponseCode.SystemError, "may not read");
                await admin.CallAsync(Reply()).ExpectAsync();

                await shop.EndAsync(await admin.SendAsync("secret", "half", "TRAN_MSG=true"), commits: true)
                    .ExpectAsync(ResponseCode.NoPermission);
                await admin.SendAsync("shared", "half", "TRAN_MSG=true");
                admin.Dispose();
                await _broker.Delay(TimeSpan.FromSeconds(70));
                Assert.DoesNotContain(shop.Pushed, pushed => pushed.Code != (int)RequestCode.NotifyConsumersChanged);

                static Command Reply()
                {
                    var reply = SendOf("DefaultCluster_REPLY_TOPIC", "pong", Request);
                    reply.Code = (int)RequestCode.SendReplyV2;
                    return reply;
                }
            },
            "admin"
        );

    [Theory]
    [InlineData("producer_byte_rate", "")]
    [InlineData("producer_byte_rate", "DELAY=1")]
    [InlineData("consumer_byte_rate", "")]
    public void Quotas_limit_sends_and_pulls(string quota, string properties) =>
        _broker.Run(async kafka =>
        {
            await kafka.LogInAsync("admin");
            await kafka.CallAsync(AclRequests.QuotaOfUser("shop", quota, 10_000), 1);
            using var shop = await _broker.OpenRocketMqAsync(user: "shop");
            var started = _broker.World.Now;
            for (var count = 0; count < 40; count++)
                await shop.SendAsync("shared", new string('x', 10_000), properties);
            for (var offset = 0; offset < 40; )
                offset += MessagesOf(await shop.PullAsync("mine", "shared", offset, "suspendTimeoutMillis=15000")).Count;
            Assert.InRange((_broker.World.Now - started).TotalSeconds, 15, 60);
        });
}
