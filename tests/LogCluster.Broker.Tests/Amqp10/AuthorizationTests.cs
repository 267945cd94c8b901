using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

[Trait("Category", "Slow")]
public sealed class AuthorizationTests : RabbitUserFixture
{
    private Amqp10Client _client = null!;

    [Fact]
    public void A_connection_requires_a_virtual_host_permission()
    {
        Connect(All);
        Node.Broker.Run(async () =>
        {
            Assert.Equal("Close amqp:not-allowed", await Node.Broker.OpenAmqp10Async(new("shop", "p", "bank:old")).ErrorAsync());
        });
    }

    [Fact]
    public void Revoking_a_permission_detaches_idle_links_and_rejects_anonymous_messages()
    {
        Connect(All);
        Amqp10Link[] links = [];
        Node.Broker.Run(async () =>
            links = [await _client.SenderAsync("jobs"), await _client.ReceiverAsync("jobs"), await _client.SenderAsync(null)]
        );
        Assert.Equal(3, Call("admin", "GET connections").Json![0]!["links"]!.AsArray().Count);
        Expect(204, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"^amq.direct$","read":"^other$"}""");
        Node.Broker.Run(async () =>
        {
            Assert.Equal("Detach amqp:unauthorized-access", await links[0].ErrorAsync());
            Assert.Equal("Detach amqp:unauthorized-access", await links[1].ErrorAsync());
            Assert.Equal("Detach amqp:unauthorized-access", await _client.ReceiverAsync("other").ErrorAsync());
            Assert.Equal(Descriptor.Rejected, await links[2].SendAsync("job", Composite(Descriptor.Properties, null, null, "jobs")));
            Assert.Equal(
                Descriptor.Released,
                await links[2].SendAsync("job", Composite(Descriptor.Properties, null, null, "/exchanges/amq.direct"))
            );
        });
    }

    [Fact]
    public void A_poison_message_waits_until_its_dead_letter_queue_may_be_created()
    {
        Connect("""{"configure":"^jobs$","write":".*","read":".*"}""");
        Node.Broker.Run(async () =>
        {
            await (await _client.SenderAsync("jobs")).SendAsync("poison");
            var worker = await _client.ReceiverAsync("jobs");
            worker.Settle(await worker.NextAsync(), Descriptor.Rejected);
            Assert.Null(await worker.NextAsync(TimeSpan.FromSeconds(30)));
        });
        Expect(404, "admin", "GET queues/bank/jobs.DLQ");
        Expect(204, "admin", "PUT permissions/bank/shop", All);
        Node.Broker.Run(async () =>
        {
            await Node.Broker.Delay(TimeSpan.FromSeconds(15));
            Assert.Equal("poison", (await (await _client.ReceiverAsync("/queues/jobs.DLQ")).NextAsync()).Body);
        });
    }

    [Theory]
    [InlineData("^jobs", """{"message-ttl":5000}""", 1)]
    [InlineData("DLQ$", """{"message-ttl":5000}""", 0)]
    [InlineData("^jobs", """{"dead-letter-exchange":"typo"}""", 1)]
    public void Only_a_policy_that_names_the_dead_letter_queue_discards_poison_messages(string pattern, string definition, int keptCount)
    {
        Connect(All);
        Expect(201, "admin", "PUT policies/bank/limits", $$"""{"pattern":"{{pattern}}","definition":{{definition}} }""");
        Node.Broker.Run(async () =>
        {
            var worker = await _client.ReceiverAsync("jobs");
            await (await _client.SenderAsync("jobs")).SendAsync("poison");
            worker.Settle(await worker.NextAsync(), Descriptor.Rejected);
            await Node.Broker.Delay(TimeSpan.FromSeconds(15));
        });
        Expect(204, "admin", "DELETE policies/bank/limits");
        Node.Broker.Run(async () =>
        {
            await Node.Broker.Delay(TimeSpan.FromSeconds(15));
            Assert.Equal(keptCount, (await (await _client.ReceiverAsync("/queues/jobs.DLQ", credit: 0)).TakeAsync()).Count);
        });
    }

    [Fact]
    public void A_publish_quota_slows_the_sender_but_not_the_receiver()
    {
        Connect(All);
        Node.Call(AclRequests.QuotaOfUser("shop", "producer_byte_rate", 1_000), version: 1);
        Node.Broker.Run(async () =>
        {
            var (sender, receiver) = (await _client.SenderAsync("jobs"), await _client.ReceiverAsync("jobs", credit: 0));
            var sending = Task.WhenAll(Enumerable.Range(0, 12).Select(_ => sender.SendAsync(new string('x', 5_000))));
            await Node.Broker.Delay(TimeSpan.FromSeconds(20));
            await receiver.FlowAsync(20, drains: true);
            Assert.InRange(receiver.Deliveries.Count, 3, 9);
            await sending;
        });
    }

    [Fact]
    public void A_request_time_quota_slows_selector_scans()
    {
        Connect(All);
        Node.Broker.Run(async () => await (await _client.SenderAsync("jobs")).SendNumbersAsync(20_000));
        Node.Call(AclRequests.QuotaOfUser("shop", "request_percentage", 0.05), version: 1);
        Node.Broker.Run(async () =>
        {
            var receiver = await _client.AttachAsync(JmsSource("jobs", "n = 19999"));
            receiver.Grant(1);
            Assert.Null(await receiver.NextAsync(Amqp10Nodes.Moment));
            Assert.NotNull(await receiver.NextAsync(TimeSpan.FromMinutes(2)));
        });
    }

    [Fact]
    public void A_wildcard_subscription_does_not_bypass_topic_permissions()
    {
        Connect(All);
        Expect(201, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":".*","read":"^(?!secret)"}""");
        Amqp10Link subscriber = null!;
        Node.Broker.Run(async () =>
        {
            subscriber = await _client.AttachAsync(JmsSource("#", isDurable: true, capabilities: "topic"));
            foreach (var topic in new[] { "secret", "news", "prices" })
                await (await _client.SenderAsync($"/exchanges/amq.topic/{topic}")).SendAsync(topic);
            Assert.Equal(["news"], await subscriber.TakeAsync(1));
        });
        Expect(204, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":".*","read":"^(?!prices)"}""");
        Node.Broker.Run(async () => Assert.Equal("Detach amqp:unauthorized-access", await subscriber.TakeAsync().ErrorAsync()));
    }

    [Fact]
    public void A_subscription_follows_the_topic_permission_of_its_latest_user()
    {
        Connect(All);
        Expect(201, "admin", "PUT permissions/bank/admin", All);
        var source = JmsSource("#", isDurable: true, capabilities: "topic");
        Amqp10Link successor = null!;
        Node.Broker.Run(async () =>
        {
            var first = await Node.Broker.OpenAmqp10Async(new("shop", "p", "bank"), "billing");
            await first.AttachAsync(source, name: "all");
            await first.CloseAsync();
            successor = await (await Node.Broker.OpenAmqp10Async(new("admin", "p", "bank"), "billing")).AttachAsync(source, name: "all");
        });

        Expect(201, "admin", "PUT topic-permissions/bank/shop", """{"exchange":"amq.topic","write":".*","read":"^$"}""");

        Node.Broker.Run(async () =>
        {
            await (await _client.SenderAsync("/exchanges/amq.topic/news")).SendAsync("news");
            Assert.Equal(["news"], await successor.TakeAsync());
        });
    }

    [Fact]
    public void A_delivery_delay_needs_only_the_permission_to_send_and_ends_with_the_virtual_host()
    {
        Connect("""{"configure":"^jobs","write":"^amq.default$","read":"^jobs"}""");
        Node.Broker.Run(async () =>
        {
            var dueMs = Node.Broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds() + 5_000;
            await (await _client.SenderAsync("jobs")).SendNumbersAsync(
                1,
                Described(Descriptor.MessageAnnotations, new Table { ["x-opt-delivery-time"] = dueMs })
            );
            var worker = await _client.ReceiverAsync("jobs");
            Assert.Null(await worker.NextAsync(Amqp10Nodes.Moment));
            Assert.Equal("0", (await worker.NextAsync()).Body);
        });
        Expect(200, "admin", "GET exchanges/bank/amq.delay");
        Expect(204, "admin", "DELETE vhosts/bank");
        Expect(201, "admin", "PUT vhosts/bank");
        Expect(404, "admin", "GET exchanges/bank/amq.delay");
    }

    [Fact]
    public void A_subscription_without_its_binding_is_reported_until_a_consumer_repairs_it()
    {
        var source = JmsSource("prices", isDurable: true, capabilities: ["topic", "shared", "global"]);
        Connect("""{"configure":".*","write":"","read":".*"}""");
        Node.Broker.Run(async () =>
            Assert.Equal("Detach amqp:unauthorized-access", await _client.AttachAsync(source, name: "audit|global").ErrorAsync())
        );
        Assert.True((bool?)Call("admin", "GET queues/bank/amq.sub..audit").Json!["unbound"]);

        Expect(204, "admin", "PUT permissions/bank/shop", All);
        Node.Broker.Run(() => _client.AttachAsync(source, name: "audit|global"));

        Expect(400, "admin", "DELETE bindings/bank/e/amq.topic/q/amq.sub..audit/prices");
        Assert.Null(Call("admin", "GET queues/bank/amq.sub..audit").Json!["unbound"]);
    }

    private void Connect(string permission)
    {
        Expect(201, "admin", "PUT permissions/bank/shop", permission);
        Node.Broker.Run(async () => _client = await Node.Broker.OpenAmqp10Async(new("shop", "p", "bank")));
    }
}
