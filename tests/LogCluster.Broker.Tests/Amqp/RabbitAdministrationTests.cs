using System.Text.Json.Nodes;
using LogCluster.Amqp.Management;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Metadata.Images;
using LogCluster.Protocol;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Credential rotation, fail-closed permissions, limits and operator policies.</summary>
public sealed class RabbitAdministrationTests() : RabbitUserFixture(("amqp.administrator.manages.cluster", "true"))
{
    private const string Durable = """{"durable":true}""";
    private const string ToParked = """{"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"parked"}}""";

    [Fact]
    public void The_last_administrator_deletes_itself_only_by_force_and_leaves_no_ACL()
    {
        AddBoss();
        Node.Grant(Allow(AclOperation.Read, Resource.Topic("orders"), "boss"));
        Expect(400, "boss", "DELETE users/boss");
        Expect(204, "boss", "DELETE users/boss?force=true");
        Assert.Empty(Node.Call(new AclFilter(Principal: "User:boss").ToRequest(), 3).Resources);
    }

    [Theory]
    [InlineData("""{"tags":"administrator"}""")]
    [InlineData("""{"password":"","tags":"administrator"}""")]
    [InlineData("""{"password_hash":"","tags":"administrator"}""")]
    public void An_administrator_with_a_disabled_password_cannot_take_over_from_the_last_one(string disabled)
    {
        const string Enabled = """{"password":"secret","tags":"administrator"}""";
        AddBoss();
        Expect(201, "boss", "PUT users/deputy", Enabled);
        Expect(204, "boss", "PUT users/deputy", disabled);
        Assert.Equal("", (string?)Call("boss", "GET users/deputy").Json!["password_hash"]);
        Expect(400, "boss", "DELETE users/boss");
        Expect(204, "boss", "PUT users/deputy", Enabled);
        Expect(204, "boss", "DELETE users/boss");
    }

    [Fact]
    public void Setting_the_same_password_again_retains_its_hash()
    {
        Expect(201, "admin", "PUT users/app", Password);
        var hash = $"{Call("admin", "GET users/app").Json!["password_hash"]}";
        Expect(204, "admin", "PUT users/app", Password);
        Assert.Equal(hash, $"{Call("admin", "GET users/app").Json!["password_hash"]}");
        Expect(204, "admin", "PUT users/app", """{"password":"another"}""");
        Assert.NotEqual(hash, $"{Call("admin", "GET users/app").Json!["password_hash"]}");
    }

    [Fact]
    public void Arguments_that_no_AMQP_frame_could_carry_are_rejected()
    {
        var (status, json) = Call(
            "admin",
            "PUT queues/bank/jobs",
            $$$"""{"arguments":{"a":[{{{string.Join(',', Enumerable.Repeat("{}", 200_000))}}}]}}"""
        );
        Assert.Equal(400, status);
        Assert.Contains("arguments must be at most", $"{json}", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("overview")]
    [InlineData("nodes")]
    [InlineData("global-parameters")]
    public void An_anonymous_tool_reads_no_page_about_the_cluster(string page)
    {
        var request = new ManagementRequest(Caller.Anonymous("10.0.0.1"), "GET", page) { IsFromTool = true };
        var status = 0;
        Node.Broker.Run(() => Node.Broker.Machine.Run(async () => status = (await Node.Broker.Node.ManageAmqpAsync(request)).Status));
        Assert.Equal(401, status);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Routes_declared_under_a_permission_outlive_their_user(bool isDeclaredBeforeUpgrade)
    {
        Expect(201, "admin", "PUT users/old", """{"password":"secret","tags":"policymaker"}""");
        if (isDeclaredBeforeUpgrade)
            GrantBank("old");
        else
            Expect(201, "admin", "PUT permissions/bank/old", All);
        Expect(201, "old", "PUT exchanges/bank/front", """{"arguments":{"alternate-exchange":"amq.fanout"}}""");
        Expect(201, "old", "PUT policies/bank/on", """{"pattern":"^parked","definition":{"dead-letter-exchange":"amq.topic"}}""");
        Expect(201, "old", "PUT queues/bank/jobs", ToParked);
        Expect(201, "old", "PUT queues/bank/parked", Durable);
        Expect(201, "old", "PUT queues/bank/last", Durable);
        Expect(201, "old", "POST bindings/bank/e/amq.fanout/q/jobs", "{}");
        Expect(201, "old", "POST bindings/bank/e/amq.topic/q/last", """{"routing_key":"#"}""");
        if (isDeclaredBeforeUpgrade)
        {
            // Finalizing 0.11.0 has replaced the ACLs of the owner with this entry.
            var converted = CatalogEntry.FullPermission(new(CatalogKind.OwnerPermission, "", "bank", "old"));
            Node.Broker.Run(() => Node.Broker.Machine.Run(() => MetadataLogs.StoreAsync(Node.Broker.Node, converted)));
            DeleteAcls();
        }

        Assert.Empty(List("users/old/routes"));
        Expect(204, "admin", "DELETE users/old");

        Assert.Empty(List("stopped-routes"));
        AsAdmin(async admin =>
        {
            Assert.True(await admin.PublishAsync("front", "", "job"));
            foreach (var queue in new[] { "jobs", "parked", "last" })
            {
                await admin.ConsumeAsync(queue);
                admin.Reject(await admin.NextAsync(), requeue: false);
            }
        });
    }

    [Fact]
    public void A_route_under_ACLs_moves_to_its_last_declarer_and_is_reported_when_it_stops()
    {
        foreach (var user in new[] { "first", "second" })
        {
            Node.Grant(Allow(AclOperation.All, Resource.Topic("bank."), user) with { Pattern = PatternType.Prefixed });
            Node.Grant(Allow(AclOperation.All, Resource.Group("bank."), user) with { Pattern = PatternType.Prefixed });
            Call(user, "PUT queues/bank/jobs", ToParked);
            Call(user, "PUT exchanges/bank/front", """{"arguments":{"alternate-exchange":"amq.fanout"}}""");
            Expect(201, user, "POST bindings/bank/e/amq.fanout/q/jobs", "{}");
        }
        Assert.Equal((0, 3), (List("users/first/routes").Count, List("users/second/routes").Count));

        Node.Grant(Deny(AclOperation.All, Resource.Topic("*")) with { Principal = "User:second" });

        Assert.Equal(3, List("stopped-routes").Count);
    }

    [Fact]
    public void The_administrator_tag_grants_Kafka_access_while_the_user_has_it_but_no_virtual_host()
    {
        Node.Create("ledger");
        Node.Create("secret");
        Node.Grant(Deny(AclOperation.Write, Resource.Topic("secret")) with { Principal = "User:shop" });
        Expect(204, "admin", "PUT users/shop", """{"tags":"administrator"}""");
        ExpectProduce(ErrorCode.None, "ledger");
        ExpectProduce(ErrorCode.TopicAuthorizationFailed, "secret");
        Node.Broker.Run(async () => Assert.Equal(530, await OpenAsync("bank").RefusalAsync()));

        Expect(204, "shop", "PUT users/shop", """{"tags":"management"}""");

        ExpectProduce(ErrorCode.TopicAuthorizationFailed, "ledger");
        Expect(401, "shop", "PUT users/mole", Password);
    }

    [Fact]
    public void An_update_without_tags_keeps_them_and_one_without_a_password_disables_it()
    {
        AddBoss();
        Expect(204, "admin", "PUT users/boss", """{"password":"rotated"}""");
        var hash = (string)Call("boss", "GET users/boss").Json!["password_hash"]!;
        Expect(204, "admin", "PUT users/boss", """{"tags":"administrator"}""");
        Assert.NotEqual(hash, (string?)Call("admin", "GET users/boss").Json!["password_hash"]);
    }

    [Fact]
    public void A_user_deleted_through_the_Kafka_API_leaves_no_tag_or_permission()
    {
        AddBoss();
        Expect(201, "admin", "PUT permissions/bank/boss", All);
        foreach (var mechanism in ScramMechanism.All)
            Node.Call(
                new AlterUserScramCredentialsRequest { Deletions = [new() { Name = "boss", Mechanism = mechanism.Code }] },
                version: 0
            );
        Expect(401, "boss", "GET users");
        Expect(401, "boss", "PUT queues/bank/jobs", Durable);
    }

    [Fact]
    public void A_rejected_permission_and_an_exceeded_step_limit_deny_access()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Expect(400, "admin", "PUT permissions/bank/shop", """{"configure":"^app[0-9","write":"","read":""}""");
        Expect(401, "shop", "PUT queues/bank/jobs", Durable);

        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"^(?!(.?){999}!)","write":"","read":""}""");
        Expect(201, "shop", "PUT exchanges/bank/a", "{}");
        Expect(401, "shop", $"PUT exchanges/bank/{new string('a', 250)}", "{}");
    }

    [Fact]
    public void A_policy_and_a_name_that_are_too_costly_together_are_rejected_in_either_order()
    {
        const string Costly = """{"pattern":"(.?){999}!","apply-to":"queues","definition":{"max-length":1}}""";
        var queue = $"queues/bank/{new string('a', 200)}";
        Expect(201, "admin", $"PUT {queue}", Durable);
        Expect(400, "admin", "PUT policies/bank/slow", Costly);
        Expect(204, "admin", $"DELETE {queue}");
        Expect(201, "admin", "PUT policies/bank/slow", Costly);
        Expect(400, "admin", $"PUT {queue}", Durable);
    }

    [Fact]
    public void A_topic_permission_limits_the_keys_of_publishes_and_bindings()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Expect(201, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":"^{username}-","read":"^news"}""");
        Node.Broker.Run(async () =>
        {
            var shop = await OpenAsync("bank");
            await shop.BindAsync(await shop.DeclareAsync("jobs"), "amq.topic", "news.#");
            Assert.True(await shop.PublishAsync("amq.topic", "shop-1", "own"));
            Assert.Equal(403, await shop.PublishAsync("amq.topic", "news.1", "forged").RefusalAsync());
            Assert.Equal(403, await (await OpenAsync("bank")).BindAsync("jobs", "amq.topic", "#").RefusalAsync());
        });
        Expect(400, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":"(","read":""}""");
        Node.Broker.Run(async () =>
            Assert.Equal(403, await (await OpenAsync("bank")).PublishAsync("amq.topic", "shop-1", "").RefusalAsync())
        );
    }

    [Fact]
    public void Only_the_first_topic_permission_of_a_user_in_a_virtual_host_returns_201()
    {
        Expect(201, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":".*","read":".*"}""");
        Expect(204, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"events","write":".*","read":".*"}""");
    }

    [Theory]
    [InlineData("vhost-limits/bank/max-connections")]
    [InlineData("user-limits/shop/max-connections")]
    [InlineData("user-limits/shop/max-channels")]
    public void A_connection_or_channel_limit_is_enforced_until_it_is_deleted(string limit)
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Expect(204, "admin", $"PUT {limit}", """{"value":1}""");
        Node.Broker.Run(async () =>
        {
            await OpenAsync("bank");
            Assert.Equal(530, await OpenAsync("bank").RefusalAsync());
        });
        Expect(204, "admin", $"DELETE {limit}");
        Node.Broker.Run(async () =>
        {
            await OpenAsync("bank");
        });
    }

    [Fact]
    public void Operator_policies_limits_and_parameters_apply_after_an_export_and_import()
    {
        Expect(201, "admin", "PUT operator-policies/bank/cap", """{"pattern":"","definition":{"max-length":1}}""");
        Expect(201, "admin", "PUT policies/bank/cap", """{"pattern":"","definition":{"max-length":9}}""");
        Expect(400, "admin", "PUT operator-policies/bank/x", """{"pattern":"","definition":{"dead-letter-exchange":"x"}}""");
        Expect(204, "admin", "PUT vhost-limits/bank/max-queues", """{"value":1}""");
        Expect(204, "admin", "PUT cluster-name", """{"name":"east"}""");
        Expect(204, "admin", "POST vhosts/bank/deletion/protection");
        Expect(412, "admin", "DELETE vhosts/bank");
        var export = Call("admin", "GET definitions").Json!.ToJsonString();
        foreach (var path in new[] { "vhosts/bank/deletion/protection", "vhosts/bank", "global-parameters/cluster_name" })
            Expect(204, "admin", $"DELETE {path}");

        Expect(204, "admin", "POST definitions", export);

        Assert.Equal("east", $"{Call("admin", "GET overview").Json!["cluster_name"]}");
        AsAdmin(async admin =>
        {
            await admin.FillAsync(await admin.DeclareAsync("jobs", new() { ["x-max-length"] = 5 }), "a", "b");
            Assert.Equal(["b"], await admin.DrainAsync("jobs"));
            Assert.Equal(406, await admin.DeclareAsync("more").RefusalAsync());
        });
    }

    [Fact]
    public void Read_permission_skips_into_the_dead_letter_exchange_but_not_elsewhere()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"","read":"^jobs$"}""");
        Expect(201, "admin", "PUT queues/bank/jobs", ToParked);
        AsAdmin(async admin =>
        {
            await admin.FillAsync("jobs", "held", "kept", "waiting");
            await admin.GetAsync("jobs");
        });
        Expect(400, "shop", "POST queues/bank/jobs/skip", """{"offset":0}""");
        Expect(201, "admin", "PUT queues/bank/parked", Durable);
        Expect(401, "shop", "POST queues/bank/jobs/skip", """{"offset":0,"target":"parked"}""");
        foreach (var (offset, status) in new[] { (0, 200), (2, 200), (0, 400), (3, 400), (-1, 400) })
            Expect(status, "shop", "POST queues/bank/jobs/skip", $$"""{"offset":{{offset}}}""");

        ExpectProduce(ErrorCode.TopicAuthorizationFailed, "bank.jobs-queue");
        AsAdmin(async admin =>
        {
            Assert.Equal(["held", "waiting"], await admin.DrainAsync("parked"));
            Assert.Equal(["kept"], await admin.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void Spring_declarations_are_accepted_and_an_idle_single_consumer_is_active()
    {
        AsAdmin(async admin =>
        {
            Table arguments = new()
            {
                ["x-queue-type"] = "quorum",
                ["x-delivery-limit"] = "5",
                ["x-single-active-consumer"] = true,
            };
            await admin.DeclareAsync("jobs", arguments);
            await admin.DeclareAsync("jobs", new(arguments) { ["x-queue-mode"] = "lazy", ["x-max-priority"] = 3 });
            await admin.ConsumeAsync("jobs");
            await admin.ConsumeAsync("jobs");
        });
        Assert.Equal([true, false], List("consumers").Select(consumer => (bool)consumer!["active"]!));
        Expect(204, "admin", "PUT feature-flags/quorum_queue/enable");
    }

    [Fact]
    public void A_get_and_a_purge_see_what_another_channel_has_just_published()
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async sender =>
        {
            var other = await sender.Client.OpenAsync();
            _ = sender.PublishAsync("", await sender.DeclareAsync("jobs"), "a");
            Assert.NotNull(await other.GetAsync("jobs", noAck: true));
            _ = sender.PublishAsync("", "jobs", "b");
            Assert.Equal(1, (await other.CallAsync("queue.purge", "jobs")).Number("messages"));
        });
    }

    [Fact]
    public void The_configured_consumer_timeout_requeues_an_unacknowledged_message()
    {
        using var broker = AmqpNodes.One(("amqp.consumer.timeout.ms", "3000"));
        broker.RunAmqp(async hanging =>
        {
            await hanging.FillAsync(await hanging.DeclareAsync("jobs"), "job");
            await hanging.GetAsync("jobs");
            var other = await broker.OpenAmqpAsync();
            await other.ConsumeAsync("jobs");
            Assert.Equal("job", (await other.NextAsync())["body"]);
        });
    }

    private JsonArray List(string path) => Call("admin", $"GET {path}").Json!.AsArray();

    private void AsAdmin(Func<AmqpChannel, Task> work) =>
        Node.Broker.Run(async () => await work(await Node.Broker.OpenAmqpAsync(new("admin", "p", "bank"))));

    private void ExpectProduce(ErrorCode error, string topic) =>
        Node.As("shop", () => Assert.Equal(error, Node.TryProduce(topic, new TextRecord("k", "v")).ErrorCode));
}
