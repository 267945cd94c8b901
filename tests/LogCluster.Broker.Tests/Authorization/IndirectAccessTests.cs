using System.Text;
using LogCluster.Admin.Consumers;
using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Queues;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Authorization;

/// <summary>The rules of <see cref="QueueAccessTests"/> on routes that the broker follows, and for the topics that store queues.</summary>
[Trait("Category", "Slow")]
public sealed class IndirectAccessTests : RabbitUserFixture
{
    [Fact]
    public void No_route_leads_a_forbidden_topic_into_a_subscription()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Expect(201, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":"^public","read":".*"}""");
        Node.Broker.Run(async () =>
        {
            var shop = await OpenAsync("bank");
            await shop.DeclareAsync("early", Detour("", "amq.sub.hr.all"));
            var client = await Node.Broker.OpenAmqp10Async(new("admin", "p", "bank"), "hr");
            var subscriber = await client.AttachAsync(Amqp10Client.JmsSource("#", isDurable: true, capabilities: "topic"), name: "all");

            await shop.FillAsync("early", "by name");
            await shop.FillAsync(await shop.DeclareAsync("detour", Detour("amq.topic", "pay")), "by dead letter");
            await shop.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "fanout" });
            await shop.CallAsync("exchange.bind", "amq.topic", "later", "");
            await shop.PublishAsync("later", "pay", "by delay", new() { ["headers"] = new Table { ["x-delay"] = 100 } });
            await shop.PublishAsync("later", "public", "permitted");
            Assert.Equal(403, await shop.PublishAsync("later", "pay", "by binding").RefusalAsync());

            await Node.Broker.Delay(TimeSpan.FromSeconds(5));
            Assert.Equal(["permitted"], await subscriber.TakeAsync());
        });

        static Table Detour(string exchange, string key) =>
            new()
            {
                ["x-message-ttl"] = 0,
                ["x-dead-letter-exchange"] = exchange,
                ["x-dead-letter-routing-key"] = key,
            };
    }

    [Theory]
    [InlineData(0)]
    [InlineData(5)]
    public void A_peek_omits_purged_expired_and_acknowledged_messages_also_after_a_restart(int priorityMax)
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        List<string> ready = ["first", .. Enumerable.Range(0, 400).Select(n => $"{n}".PadRight(n == 7 ? 3 << 20 : 2_000))];
        Node.Broker.Run(async () =>
        {
            var shop = await OpenAsync("bank");
            await shop.FillAsync(
                await shop.DeclareAsync("jobs", priorityMax == 0 ? null : new() { ["x-max-priority"] = priorityMax }),
                "gone: purged"
            );
            await shop.CallAsync("queue.purge", "jobs");
            await shop.FillAsync("jobs", ready[0], "gone: acknowledged");
            await shop.GetAsync("jobs");
            await shop.GetAsync("jobs", noAck: true);
            await shop.CloseAsync();
            shop = await OpenAsync("bank");
            await shop.PublishAsync("", "jobs", "gone: expired", new() { ["expiration"] = "1" });
            await shop.FillAsync("jobs", ready[1..]);
        });
        Node.Restart(isClean: true);
        Node.Wait(3);
        Node.As("shop", () =>
        {
            var peeked = Node.Use(connection => new TestRpc(connection).CallAsync(RpcCalls.PeekQueue, new() { Topic = "bank.jobs-queue" }));
            Assert.DoesNotContain("gone", Encoding.Latin1.GetString(peeked.Response!.Batches.Span), StringComparison.Ordinal);
        });
        Node.Broker.Run(async () =>
        {
            using var admin = Node.Broker.OpenAdmin("shop");
            var records = (await OpenMessages.FindAsync(admin, "bank.jobs-queue")).ReadAsync(default);
            List<string> bodies = [];
            await foreach (var record in records)
                bodies.Add(Encoding.UTF8.GetString(record.Value!));
            Assert.Equal(ready, bodies);
        });
    }

    [Theory]
    [InlineData("bank.amq.", ErrorCode.TopicAuthorizationFailed)]
    [InlineData("amqp:bank:amq.", ErrorCode.TopicAuthorizationFailed)]
    [InlineData("bank.amq.delay", ErrorCode.None)]
    public void An_ACL_for_temporary_queues_does_not_reach_the_delayed_messages(string prefix, ErrorCode expected)
    {
        Node.Grant(Allow(AclOperation.All, Resource.Topic(prefix), "shop") with { Pattern = PatternType.Prefixed });
        Node.Broker.Run(async () =>
        {
            var client = await Node.Broker.OpenAmqp10Async(new("admin", "p", "bank"));
            await (await client.SenderAsync("jobs")).SendAsync("later", Node.Broker.ClientTime.DeliveryDelayOf(60));
        });
        Node.As("shop", () =>
            Assert.Equal(expected, Node.Call(Requests.Fetch(12, "bank.amq.delay-delayed", default, 0), 12).Only().ErrorCode)
        );
        Expect(expected == ErrorCode.None ? 204 : 404, "shop", "DELETE exchanges/bank/amq.delay");
    }

    [Fact]
    public void A_deny_ACL_on_a_queue_covers_its_topic_but_no_other_with_that_suffix()
    {
        Expect(201, "admin", "PUT queues/bank/jobs", """{"durable":true}""");
        Node.Create("bank.own-queue");
        Node.Grant(Allow(AclOperation.All, Resource.Topic("*"), "shop"));
        foreach (var (name, expected) in new[] { ("bank.jobs", ErrorCode.TopicAuthorizationFailed), ("bank.own", ErrorCode.None) })
        {
            Node.Grant(Deny(AclOperation.Write, Resource.Topic(name)) with { Principal = "User:shop" });
            Node.As("shop", () => Assert.Equal(expected, Node.TryProduce($"{name}-queue", new TextRecord("k", "v")).ErrorCode));
        }
    }

    [Theory]
    [InlineData("vhost-limits/bank/max-connections")]
    [InlineData("user-limits/planner/max-channels")]
    public void A_limit_of_zero_also_stops_policies_but_no_administrator(string limit)
    {
        Expect(201, "admin", "PUT users/planner", """{"tags":"policymaker"}""");
        Expect(201, "admin", "PUT permissions/bank/planner", All);
        Expect(204, "admin", $"PUT {limit}", """{"value":0}""");
        Expect(201, "admin", "PUT queues/bank/jobs", """{"durable":true}""");
        Expect(401, "planner", "DELETE queues/bank/jobs/contents");
        Expect(401, "planner", "PUT policies/bank/drop", """{"pattern":"","definition":{"max-length":0}}""");
    }

    [Fact]
    public void A_get_that_cannot_be_streamed_is_rejected_and_loses_nothing()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", All);
        Node.Broker.Run(async () =>
        {
            var shop = await OpenAsync("bank");
            await shop.FillAsync(await shop.DeclareAsync("jobs"), new string('\0', 1 << 20));
        });
        Assert.Equal(400, Get(truncate: int.MaxValue).Status);
        Assert.Contains("payload_bytes", Encoding.UTF8.GetString(Get(truncate: 100).Body.Span), StringComparison.Ordinal);

        HttpReply Get(int truncate)
        {
            var body = Encoding.UTF8.GetBytes($$"""{"count":1,"ackmode":"ack_requeue_false","encoding":"auto","truncate":{{truncate}}}""");
            var call = new HttpCall
            {
                Method = "POST",
                Target = "queues/bank/jobs/get",
                Body = body,
            };
            return Node.Use(connection => new TestRpc(connection).CallAsync(RpcCalls.ChangeAmqp, call)).Response!;
        }
    }
}
