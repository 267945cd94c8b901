using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Core.Security;
using static LogCluster.Broker.Tests.Support.AclRequests;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Only a user who may read a queue may read its automatic dead-letter queue.</summary>
public sealed class DeadLetterAccessTests : RabbitUserFixture
{
    private const int AccessRefused = 403;

    [Theory]
    [InlineData("jobs.DLQ", """{"x-auto-created":true}""")]
    [InlineData("jobs.no-route.DLQ", """{"x-auto-created":true}""")]
    [InlineData("jobs.DLQ", "{}")]
    public void Reading_it_requires_read_permission_on_its_source(string queue, string arguments)
    {
        Expect(201, "admin", "PUT queues/bank/jobs", """{"durable":true,"arguments":{"x-queue-type":"quorum"}}""");
        Expect(201, "admin", $"PUT queues/bank/{queue}", $$"""{"durable":true,"arguments":{{arguments}} }""");
        Assert.True((bool?)Call("admin", $"GET queues/bank/{queue}").Json!["automatic_dead_letter_queue"]);
        // The rule outlives the source, unless a client has declared the dead-letter queue itself.
        if (arguments != "{}")
            Expect(204, "admin", "DELETE queues/bank/jobs");

        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"DLQ$","write":"DLQ$","read":"DLQ$"}""");
        Node.Broker.Run(async () => Assert.Equal(AccessRefused, await (await OpenAsync("bank")).GetAsync(queue).RefusalAsync()));
        Expect(204, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"","read":"^jobs"}""");
        Node.Broker.Run(async () => Assert.Null(await (await OpenAsync("bank")).GetAsync(queue)));
    }

    [Fact]
    public void A_declared_one_stays_restricted_after_its_source_is_deleted()
    {
        DeclareSource();
        Expect(201, "admin", "PUT queues/bank/jobs.DLQ", """{"durable":true}""");
        Poison();
        Expect(204, "admin", "DELETE queues/bank/jobs");

        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"","read":"DLQ$"}""");
        Node.Broker.Run(async () => Assert.Equal(AccessRefused, await (await OpenAsync("bank")).GetAsync("jobs.DLQ").RefusalAsync()));
        Assert.Equal(1, CountOf("jobs.DLQ"));
    }

    [Fact]
    public void Its_dead_letter_exchange_does_not_bypass_the_permission()
    {
        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"DLQ$|ops","write":"ops|default","read":"DLQ$|ops"}""");
        Node.Broker.Run(async () =>
        {
            var channel = await OpenAsync("bank");
            await channel.DeclareAsync("ops");
            await channel.DeclareAsync(
                "jobs.DLQ",
                new()
                {
                    ["x-message-ttl"] = 100,
                    ["x-dead-letter-exchange"] = "",
                    ["x-dead-letter-routing-key"] = "ops",
                }
            );
        });
        DeclareSource();
        Poison();

        Assert.Equal(0, CountOf("ops"));
    }

    [Fact]
    public void Dead_letters_wait_while_a_temporary_queue_has_its_name()
    {
        DeclareSource();
        Expect(201, "admin", "PUT queues/bank/jobs.DLQ", """{"durable":true,"auto_delete":true}""");
        Poison();
        Assert.Equal(0, CountOf("jobs.DLQ"));

        Expect(204, "admin", "DELETE queues/bank/jobs.DLQ");
        Node.Wait(30);
        Assert.Equal(1, CountOf("jobs.DLQ"));
    }

    [Fact]
    public void A_queue_that_only_has_the_suffix_is_not_restricted()
    {
        Expect(201, "admin", "PUT queues/bank/jobs.DLQ", """{"durable":true}""");
        Expect(201, "admin", "PUT permissions/bank/shop", """{"configure":"","write":"","read":"DLQ$"}""");
        Node.Broker.Run(async () => Assert.Null(await (await OpenAsync("bank")).GetAsync("jobs.DLQ")));
    }

    [Fact]
    public void Fetching_its_topic_requires_an_acl_for_the_source()
    {
        Expect(201, "admin", "PUT queues/bank/jobs.DLQ", """{"durable":true,"arguments":{"x-auto-created":true}}""");
        Node.Grant(Allow(AclOperation.Read, Resource.Topic("bank.jobs.DLQ-queue"), "shop"));
        Node.As("shop", () => Assert.Equal(ErrorCode.TopicAuthorizationFailed, Fetch()));
        Node.Grant(Allow(AclOperation.Read, Resource.Topic("bank.jobs"), "shop"));
        Node.As("shop", () => Assert.Equal(ErrorCode.None, Fetch()));

        ErrorCode Fetch() => Node.Call(Requests.Fetch(12, "bank.jobs.DLQ-queue", default, 0), version: 12).Only().ErrorCode;
    }

    private void DeclareSource() =>
        Expect(201, "admin", "PUT queues/bank/jobs", """{"durable":true,"arguments":{"x-queue-type":"quorum"}}""");

    /// <summary>Publishes a message, and returns it to the source until it exceeds the default delivery limit.</summary>
    private void Poison()
    {
        const string Message = """{"properties":{},"routing_key":"jobs","payload":"secret","payload_encoding":"string"}""";
        Expect(200, "admin", "POST exchanges/bank/amq.default/publish", Message);
        for (var i = 0; i < 25; i++)
            Expect(200, "admin", "POST queues/bank/jobs/get", """{"count":1,"ackmode":"reject_requeue_true","encoding":"auto"}""");
        Node.Wait(15);
        Assert.Equal(0, CountOf("jobs"));
    }

    private int CountOf(string queue) =>
        Call("admin", $"POST queues/bank/{queue}/get", """{"count":9,"ackmode":"ack_requeue_true","encoding":"auto"}""")
            .Json!.AsArray()
            .Count;
}
