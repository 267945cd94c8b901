using System.Text.Json.Nodes;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>RabbitMQ permissions and tags, beside Kafka ACLs.</summary>
[Trait("Category", "Slow")]
public sealed class PermissionTests : RabbitUserFixture
{
    [Theory]
    [InlineData(".*", 201)]
    [InlineData("", 201)]
    [InlineData("^orders", 201)]
    [InlineData(@"^(amq\\.gen.*|amq\\.default)$", 201)]
    [InlineData("celery.*", 201)]
    [InlineData("*", 400)]
    [InlineData("^(?!secret).*", 201)]
    public void A_pattern_comes_back_as_it_was_written(string pattern, int status)
    {
        var body = $$"""{"configure":"^$","write":".*","read":"{{pattern}}"}""";
        Assert.Equal(status, Call("admin", "PUT permissions/bank/shop", body).Status);
        var read = Call("admin", "GET permissions/bank/shop?columns=configure,write,read");
        Assert.True(status == 400 ? read.Status == 404 : JsonNode.DeepEquals(JsonNode.Parse(body), read.Json));
    }

    [Theory]
    [InlineData("/")]
    [InlineData("bank")]
    public void All_permissions_reach_no_other_virtual_host_and_no_topic(string host)
    {
        var topic = host == "/" ? "ledger" : "bank.ledger";
        Node.Create(topic);
        Expect(201, "admin", $"PUT permissions/{Uri.EscapeDataString(host)}/shop", All);
        Node.Broker.Run(async () =>
        {
            var shop = await OpenAsync(host);
            await shop.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await shop.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = "parked" });
            await shop.DeclareAsync("parked");
            await shop.BindAsync("jobs", "later");
            await shop.PublishAsync("later", "", "due", new() { ["headers"] = new Table { ["x-delay"] = 100 } });
            await shop.ConsumeAsync("jobs");
            shop.Reject(await shop.NextAsync(), requeue: false);
            await shop.ConsumeAsync("parked");
            Assert.Equal("due", (await shop.NextAsync())["body"]);

            Assert.Equal(403, await shop.DeclareAsync("spy", new() { ["x-topic"] = topic }).RefusalAsync());
            await (await Node.Broker.OpenAmqpAsync(new("admin", "p", host))).DeclareAsync("over", new() { ["x-topic"] = topic });
            Assert.Equal(403, await (await OpenAsync(host)).GetAsync("over").RefusalAsync());
            Assert.Equal(403, await (await OpenAsync(host)).PublishAsync("", "over", "forged").RefusalAsync());
            foreach (var other in new[] { "/", "bank", "bank:old" }.Where(other => other != host))
                Assert.Equal(530, await OpenAsync(other).RefusalAsync());
        });
        Node.As("shop", () => Assert.Equal(ErrorCode.TopicAuthorizationFailed, Node.TryProduce(topic, new TextRecord("k", "v")).ErrorCode));
    }

    [Fact]
    public void Each_pattern_guards_what_it_does_in_RabbitMQ_and_a_denial_wins()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"^own\\.","write":"^own\\.","read":"^(own\\.a|open|shut)$"}""");
        Node.Grant(Deny(AclOperation.Read, Resource.Topic("bank.shut")) with { Principal = "User:shop" });
        Node.Broker.Run(async () =>
        {
            var admin = await Node.Broker.OpenAmqpAsync(new("admin", "p", "bank"));
            await admin.DeclareAsync("open");
            await admin.DeclareAsync("shut");
            var shop = await OpenAsync("bank");
            await shop.DeclareAsync("own.b");
            Assert.Null(await shop.GetAsync("open"));
            Func<AmqpChannel, Task>[] refused =
            [
                channel => channel.DeclareAsync("other"),
                channel => channel.GetAsync("own.b"),
                channel => channel.GetAsync("shut"),
                channel => channel.CallAsync("queue.delete", "open"),
                channel => channel.PublishAsync("", "own.b", "without amq.default"),
            ];
            foreach (var call in refused)
                Assert.Equal(403, await call(await OpenAsync("bank")).RefusalAsync());
        });
    }

    [Fact]
    public void An_ACL_for_the_prefix_of_some_topics_is_no_permission_and_no_tag()
    {
        Expect(201, "admin", "PUT users/other", Password);
        Expect(201, "admin", "PUT permissions/bank/other", All);
        Node.Grant(Allow(AclOperation.All, Resource.Topic("amq"), "shop") with { Pattern = PatternType.Prefixed });
        Node.Broker.Run(async () => Assert.Equal(530, await OpenAsync("bank").RefusalAsync()));
        Expect(401, "shop", "PUT users/eve", Password);
    }

    [Fact]
    public void An_administrator_has_nothing_over_the_users_of_Kafka()
    {
        AddBoss();
        Node.Grant(Allow(AclOperation.Read, Resource.Topic("ledger"), "CN=billing"));
        foreach (var user in new[] { "admin", "shop", "CN=billing" })
        {
            Expect(401, "boss", $"PUT users/{user}", Password);
            Expect(401, "boss", $"PUT permissions/bank/{user}", All);
        }

        Expect(401, "boss", "DELETE users/shop");
        Expect(400, "boss", "PUT users/*", Password);
        Expect(400, "boss", "PUT users/ANONYMOUS", Password);
        Expect(400, "boss", "PUT users/guest", """{"password":"guest"}""");
        Expect(400, "admin", "POST definitions", """{"users":[{"name":"CN=billing","password":"secret"}]}""");
        Expect(201, "boss", "PUT users/clerk", Password);
        Expect(401, "clerk", "GET overview");
        Expect(200, "boss", "GET overview");
        Assert.NotNull(Call("boss", "GET users/clerk").Json!["password_hash"]);

        Node.Grant(Allow(AclOperation.Read, Resource.Topic("ledger"), "clerk"));
        Expect(401, "boss", "PUT users/clerk", Password);
        Assert.Null(Call("boss", "GET users/clerk").Json!["password_hash"]);
    }

    /// <summary>The notes are the setting amqp.virtual.host.notes.</summary>
    [Fact]
    public void Permissions_and_notes_end_with_their_user_and_their_virtual_host()
    {
        AddBoss();
        Expect(201, "boss", "PUT users/clerk", Password);
        Expect(201, "boss", "PUT vhosts/depot", """{"description":"a, b: c","tags":"x,y"}""");
        Assert.Equal(
            """{"description":"a, b: c","tags":["x","y"]}""",
            Call("boss", "GET vhosts/depot?columns=description,tags").Json!.ToJsonString()
        );
        Expect(200, "boss", "GET permissions/depot/boss");
        Expect(201, "boss", "PUT permissions/depot/clerk", All);
        Expect(201, "boss", "PUT permissions/bank/clerk", All);
        Expect(204, "boss", "DELETE vhosts/depot");
        Expect(204, "boss", "DELETE users/clerk");
        Expect(201, "admin", "PUT vhosts/depot");
        Expect(201, "boss", "PUT users/clerk", Password);
        Assert.Empty(Call("admin", "GET permissions").Json!.AsArray());
        Assert.Equal("", $"{Call("admin", "GET vhosts/depot").Json!["description"]}");
    }

    [Fact]
    public void A_policymaker_sets_the_policies_of_its_own_virtual_hosts()
    {
        const string Policy = """{"pattern":"","definition":{"max-length":1}}""";
        Expect(201, "admin", "PUT users/planner", """{"password":"secret","tags":["policymaker"]}""");
        Expect(201, "admin", "PUT permissions/bank/planner", """{"configure":"","write":"","read":""}""");
        Expect(201, "admin", "PUT policies/%2F/hidden", Policy);
        Expect(201, "planner", "PUT policies/bank/short", Policy);
        Expect(401, "planner", "PUT policies/%2F/short", Policy);
        Expect(401, "planner", "PUT vhosts/bank", """{"description":"mine"}""");
        Expect(401, "planner", "GET users");
        Assert.Single(Call("planner", "GET policies").Json!.AsArray());
    }

    [Fact]
    public void An_administrator_imports_bindings_that_work_without_a_permission_to_read()
    {
        AddBoss();
        Expect(
            204,
            "boss",
            "POST definitions/bank",
            """
            {"queues":[{"name":"jobs","durable":true}],"bindings":[{"source":"amq.fanout","destination":"jobs","destination_type":"queue"}]}
            """
        );
        Expect(401, "boss", "POST queues/bank/jobs/get", """{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}""");
        Node.Broker.Run(async () =>
        {
            var admin = await Node.Broker.OpenAmqpAsync(new("admin", "p", "bank"));
            Assert.True(await admin.PublishAsync("amq.fanout", "", "job"));
            Assert.Equal(["job"], await admin.DrainAsync("jobs"));
        });
    }

    [Theory]
    [InlineData("admin", """{"queues":[{"vhost":"bank","name":"jobs","durable":false}]}""", "queues")]
    [InlineData("admin", """{"queues":[{"vhost":"bank","name":"q","arguments":{"x-queue-type":"quorum"}}]}""", "queues")]
    [InlineData("admin", """{"queues":[{"vhost":"none","name":"q"}]}""", "queues")]
    [InlineData("shop", """{"queues":[{"vhost":"bank","name":"q"}]}""", "queues")]
    [InlineData("shop", """{"vhosts":[{"name":"new"}]}""", "vhosts")]
    [InlineData("admin", """{"exchanges":[{"vhost":"bank","name":"amq.own"}]}""", "exchanges")]
    [InlineData("admin", """{"bindings":[{"vhost":"bank","source":"none","destination":"jobs","destination_type":"queue"}]}""", "bindings")]
    [InlineData("admin", """{"users":[{"name":"old","password_hash":"AAAAAAAAAAAAAAAAAAAAAAAAAAA="}]}""", "users")]
    [InlineData("admin", """{"permissions":[{"vhost":"bank","user":"none","configure":"","write":"","read":""}]}""", "permissions")]
    [InlineData("admin", """{"permissions":[{"vhost":"bank","user":"admin","configure":"","write":"","read":""}]}""", "permissions")]
    [InlineData(
        "admin",
        """
            {"topic_permissions":[{"vhost":"bank","user":"shop","exchange":"amq.topic","write":"(a","read":".*"}],
             "permissions":[{"vhost":"bank","user":"shop","configure":".*","write":".*","read":".*"}]}
            """,
        "topic_permissions permissions"
    )]
    public void The_check_of_definitions_foresees_a_refusal(string user, string definitions, string sections)
    {
        Expect(201, "admin", "PUT queues/bank/jobs", """{"durable":true}""");
        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"","read":".*"}""");
        var refusals = Call(user, "POST definitions-check", definitions).Json!.AsArray();
        Assert.Equal(sections, string.Join(' ', refusals.Select(refusal => refusal!["section"])));
        Assert.InRange(Call(user, "POST definitions", definitions).Status, 400, 401);
    }

    [Theory]
    [InlineData("policymaker")]
    [InlineData("administrator")]
    public void A_policy_that_rests_on_a_tag_skips_a_queue_over_a_topic(string tag)
    {
        const string Policy = """{"pattern":"^over$","definition":{"message-ttl":1}}""";
        Node.Create("bank.ledger");
        Expect(201, "admin", "PUT users/planner", $$"""{"password":"secret","tags":"{{tag}}"}""");
        Expect(201, "admin", "PUT permissions/bank/planner", All);
        Expect(201, "admin", "PUT queues/bank/over", """{"durable":true,"arguments":{"x-topic":"bank.ledger"}}""");
        Expect(201, "planner", "PUT policies/bank/brief", Policy);
        Assert.Null(Call("admin", "GET queues/bank/over").Json!["policy"]);
        Expect(204, "admin", "PUT policies/bank/brief", Policy);
        Assert.Equal("brief", $"{Call("admin", "GET queues/bank/over").Json!["policy"]}");
    }

    [Fact]
    public void The_routing_key_of_a_policy_under_ACLs_needs_the_permissions_of_its_owner()
    {
        const string Policy = """{"pattern":"^jobs$","definition":{"dead-letter-routing-key":"loot"}}""";
        Node.Grant(Allow(AclOperation.AlterConfigs, Resource.Cluster, "planner"));
        Node.Grant(Allow(AclOperation.Read, Resource.Topic("amqp:bank:loot"), "planner"));
        Expect(201, "planner", "PUT policies/bank/steer", Policy);
        Node.Broker.Run(async () =>
        {
            var admin = await Node.Broker.OpenAmqpAsync(new("admin", "p", "bank"));
            await admin.DeclareAsync("loot");
            await admin.FillAsync(await admin.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "", ["x-message-ttl"] = 1 }), "a");
        });
        Node.Wait(5);
        Assert.Equal(0, (int)Call("admin", "GET queues/bank/loot").Json!["messages"]!);
        GrantBank("planner");
        Node.Wait(5);
        Assert.Equal(1, (int)Call("admin", "GET queues/bank/loot").Json!["messages"]!);
    }

    [Fact]
    public void A_delegation_token_does_not_shield_a_user_and_ends_with_it()
    {
        AddBoss();
        Expect(201, "boss", "PUT users/clerk", Password);
        Expect(201, "boss", "PUT permissions/bank/clerk", All);
        foreach (var owner in new[] { "clerk", "batch" })
        {
            var request = new CreateDelegationTokenRequest { OwnerPrincipalType = "User", OwnerPrincipalName = owner };
            Assert.Equal(ErrorCode.None, Node.Call(request, version: 3).ErrorCode);
        }

        Expect(401, "boss", "PUT users/batch", Password);
        Expect(204, "boss", "DELETE permissions/bank/clerk");
        Expect(204, "boss", "DELETE users/clerk");
        var tokens = Node.Call(new DescribeDelegationTokenRequest { Owners = null }, version: 3).Tokens;
        Assert.Equal("batch", Assert.Single(tokens).PrincipalName);
    }

    [Fact]
    public void A_permission_creates_no_topic_in_the_prefix_of_an_application_of_Kafka()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        foreach (var prefix in new[] { "bank.", "bank.pay." })
            Node.Grant(Allow(AclOperation.All, Resource.Topic(prefix), "billing") with { Pattern = PatternType.Prefixed });
        Expect(401, "shop", "PUT queues/bank/pay.retry", """{"durable":true}""");
        Expect(401, "shop", "PUT exchanges/bank/pay.later", """{"type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}""");
        Expect(201, "shop", "PUT queues/bank/mails", """{"durable":true}""");
        Expect(201, "admin", "PUT queues/bank/pay.retry", """{"durable":true}""");
    }

    [Fact]
    public void The_topics_that_a_permission_creates_count_in_the_quota_of_their_user()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Node.Call(QuotaOfUser("shop", "controller_mutation_rate", 1), version: 1);
        var startMs = Node.NowMs;
        for (var i = 0; i < 25; i++)
            Expect(201, "shop", $"PUT queues/bank/q{i}", """{"durable":true}""");
        Assert.InRange(Node.NowMs - startMs, 12_000, 30_000);
    }

    [Fact]
    public void Any_permission_allows_a_passive_declaration_but_lifts_no_denial()
    {
        Node.Create("bank.ledger");
        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"","read":""}""");
        Expect(201, "admin", "PUT queues/bank/jobs", """{"durable":true}""");
        Expect(201, "admin", "PUT queues/bank/over", """{"durable":true,"arguments":{"x-topic":"bank.ledger"}}""");
        Node.Grant(Deny(AclOperation.Describe, Resource.Topic("bank.shut")) with { Principal = "User:shop" });
        Node.Broker.Run(async () =>
        {
            var shop = await OpenAsync("bank");
            Assert.Equal(0, await shop.CountAsync("jobs"));
            await shop.CallAsync("exchange.declare", "amq.topic", "topic", true);
            Assert.Equal(403, await shop.DeclareAsync("jobs").RefusalAsync());
            foreach (var (queue, code) in new[] { ("missing", 404), ("over", 403), ("shut", 403) })
                Assert.Equal(code, await (await OpenAsync("bank")).CountAsync(queue).RefusalAsync());
        });
    }

    [Fact]
    public void An_import_sets_many_users_in_few_requests_and_takes_the_last_of_two_entries()
    {
        var names = Enumerable.Range(0, 1_200).Select(number => $"u{number}").ToList();
        var users = names.Select(name => $$"""{"name":"{{name}}","password":"","tags":"management"}""");
        var permissions = names.Select(name => $$"""{"user":"{{name}}","vhost":"bank","configure":"","write":".*","read":".*"}""");
        var definitions = $$"""
            {
              "users": [{{string.Join(',', users)}}, {"name":"u0","password":"","tags":"monitoring"}],
              "permissions": [{{string.Join(',', permissions)}}, {"user":"u0","vhost":"bank","configure":"","write":"","read":""}]
            }
            """;
        Expect(200, "admin", "GET users");
        var startMs = Node.NowMs;
        Expect(204, "admin", "POST definitions", definitions);
        Assert.InRange(Node.NowMs - startMs, 0, 1_000);
        Assert.Equal("""["monitoring"]""", Call("admin", "GET users/u0").Json!["tags"]!.ToJsonString());
        Assert.Equal("", $"{Call("admin", "GET permissions/bank/u0").Json!["read"]}");
        Assert.Equal(".*", $"{Call("admin", "GET permissions/bank/u1199").Json!["read"]}");
    }

    [Fact]
    public void A_binding_whose_owner_lost_its_ACL_is_marked_until_another_user_binds_it()
    {
        GrantBank("shop");
        Expect(201, "shop", "PUT queues/bank/jobs", """{"durable":true}""");
        Expect(201, "shop", "POST bindings/bank/e/amq.fanout/q/jobs", "{}");
        Assert.False(IsDead());
        DeleteAcls();
        Assert.True(IsDead());
        Expect(201, "admin", "POST bindings/bank/e/amq.fanout/q/jobs", "{}");
        Assert.False(IsDead());

        bool IsDead() => (bool?)Call("admin", "GET bindings/bank/e/amq.fanout/q/jobs").Json![0]!["dead"] == true;
    }
}
