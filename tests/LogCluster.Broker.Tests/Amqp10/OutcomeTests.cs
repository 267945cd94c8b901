using LogCluster.Broker.Tests.Amqp;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

[Trait("Category", "Slow")]
public sealed class OutcomeTests
{
    [Fact]
    public void Only_failures_and_lost_connections_raise_the_delivery_count() =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                await (await client.SenderAsync("jobs")).SendAsync("job");
                List<long?> counts = [];
                foreach (var ending in new[] { "release", "modify", "detach", "close", "fail", "drop", "close" })
                {
                    var worker = await broker.OpenAmqp10Async();
                    var link = await worker.ReceiverAsync("jobs", credit: 1);
                    var delivery = await link.NextAsync();
                    Assert.Equal(counts.Count > 0, delivery.IsRedelivered);
                    counts.Add(delivery.FailureCount);
                    if (ending == "drop")
                        worker.Dispose();
                    else if (ending is "detach" or "close")
                        await (ending == "close" ? worker.CloseAsync() : link.DetachAsync());
                    else
                        link.Settle(delivery, ending == "release" ? Descriptor.Released : Descriptor.Modified, ending == "fail");
                }

                Assert.Equal([0, 0, 0, 0, 0, 1, 2], counts);
            }
        );

    [Fact]
    public void Broker_restarts_count_as_one_failure()
    {
        using var broker = AmqpNodes.One();
        broker.Run(async () => await (await (await broker.OpenAmqp10Async()).SenderAsync("jobs")).SendAsync("job"));
        foreach (var count in new[] { 0, 1, 1 })
        {
            broker.Run(async () =>
                Assert.Equal(count, (await (await (await broker.OpenAmqp10Async()).ReceiverAsync("jobs")).NextAsync()).FailureCount)
            );
            broker.Stop();
            broker.Start();
        }
    }

    [Theory]
    [InlineData("\0SwA", true)]
    [InlineData("\0SsE\0SwA", false)]
    [InlineData("text", false)]
    public void An_encoded_body_from_the_other_protocol_is_delivered_as_its_sections(string body, bool isEncoded) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var receiver = await client.ReceiverAsync("jobs");

                await channel.PublishAsync("", "jobs", body, new() { ["type"] = "amqp-1.0" });

                var delivery = await receiver.NextAsync();
                Assert.Equal((body, isEncoded), (delivery.Body, delivery.Sections.HasEncodedBody));
            }
        );

    [Fact]
    public void Poison_messages_but_no_expired_ones_reach_a_dead_letter_queue_that_discards_nothing() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var sender = await client.SenderAsync("jobs");
                var expiryMs = broker.ClientTime.GetUtcNow().ToUnixTimeMilliseconds() + 500;
                await sender.SendAsync(
                    "expired",
                    Composite(Descriptor.Header, true, null, 600_000),
                    Composite(Descriptor.Properties, [.. new object?[8], expiryMs])
                );
                await sender.SendAsync("poison", Composite(Descriptor.Header, true, null, 10_000));
                await broker.Delay(Amqp10Nodes.Moment);
                var worker = await client.ReceiverAsync("jobs");
                for (var i = 0; i < 10; i++)
                    worker.Settle(await worker.NextAsync(), Descriptor.Modified, true);
                Assert.Null(await worker.NextAsync(TimeSpan.FromSeconds(20)));
                Assert.Equal(1, await channel.CountAsync("jobs.DLQ"));
                var inspector = await client.ReceiverAsync("jobs.DLQ");
                for (var i = 0; i < 25; i++)
                {
                    var letter = await inspector.NextAsync();
                    Assert.Equal(
                        ("poison", "delivery_limit"),
                        (letter.Body, letter.Sections.Annotations["x-opt-deaths"][0]["reason"].Text)
                    );
                    inspector.Settle(letter, Descriptor.Rejected);
                }
            }
        );

    [Theory]
    [InlineData(300, false)]
    [InlineData(60_000, true)]
    public void An_undeliverable_message_reaches_the_dead_letter_queue_unless_it_has_expired(int ttlMs, bool isKept) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var (sender, worker) = (await client.SenderAsync("jobs"), await client.ReceiverAsync("jobs"));
                await sender.SendAsync("prefetched", ExpiringAt(broker.ClientTime.GetUtcNow().AddMilliseconds(ttlMs)));
                await sender.SendAsync("poison");
                var (prefetched, poison) = (await worker.NextAsync(), await worker.NextAsync());
                await broker.Delay(TimeSpan.FromMilliseconds(400));

                worker.Settle(prefetched, Descriptor.Modified, true, true);
                worker.Settle(poison, Descriptor.Modified, true, true);

                Assert.Null(await worker.NextAsync(TimeSpan.FromSeconds(10)));
                Assert.Equal(isKept ? ["prefetched", "poison"] : ["poison"], await channel.DrainAsync("jobs.DLQ"));
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_client_side_expiry_never_discards_a_dead_letter(bool isAutoCreated) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                if (!isAutoCreated)
                    await channel.DeclareAsync("retry", new() { ["x-queue-type"] = "quorum", ["x-delivery-limit"] = 0 });
                var retry = await client.ReceiverAsync("retry");
                await channel.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = "retry" });
                await (await client.SenderAsync("jobs")).SendAsync("job", ExpiringAt(broker.ClientTime.GetUtcNow().AddSeconds(-1)));

                retry.Settle(await retry.NextAsync(), Descriptor.Modified, true, true);

                if (!isAutoCreated)
                    Assert.Equal("Detach amqp:precondition-failed", await retry.ErrorAsync());
                Assert.Equal("job", (await (await client.ReceiverAsync(isAutoCreated ? "retry.DLQ" : "retry")).NextAsync()).Body);
            }
        );

    [Fact]
    public void Annotations_survive_a_restart_and_reach_the_dead_letter()
    {
        using var broker = AmqpNodes.One();
        broker.Run(async () =>
        {
            var client = await broker.OpenAmqp10Async();
            await (await client.SenderAsync("jobs")).SendAsync("job");
            var worker = await client.ReceiverAsync("jobs", credit: 1);
            worker.Settle(
                await worker.NextAsync(),
                Descriptor.Modified,
                false,
                false,
                new Table
                {
                    ["x-opt-a"] = 1,
                    ["x-opt-b"] = 1,
                    ["x-cc"] = "other",
                }
            );
            await client.CloseAsync();
        });
        broker.Kill();
        broker.Start();
        broker.Run(async () =>
        {
            var client = await broker.OpenAmqp10Async();
            var worker = await client.ReceiverAsync("jobs");
            var again = await worker.NextAsync();
            Assert.Equal(1, again.Sections.Annotations["x-opt-a"].Number);
            worker.Settle(again, Descriptor.Modified, true, true, new Table { ["x-opt-b"] = 2 });
            var annotations = (await (await client.ReceiverAsync("jobs.DLQ")).NextAsync()).Sections.Annotations;
            Assert.Equal((1, 2, true), (annotations["x-opt-a"].Number, annotations["x-opt-b"].Number, annotations["x-cc"].IsNull));
        });
    }

    [Theory]
    [InlineData("")]
    [InlineData("005375a000")]
    [InlineData("005375b000000001ff")]
    [InlineData("005375a00101005375a00102")]
    [InlineData("0053764500537645")]
    [InlineData("00800000000000000077a1026869005378c10502a3017841")]
    [InlineData("00a310616d71703a646174613a62696e617279a00107")]
    [InlineData("005377c10502a1016b40005378c10100")]
    public void The_bare_message_is_unchanged_after_dead_lettering(string body) =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var properties = Described(
                    Descriptor.ApplicationProperties,
                    new Table
                    {
                        [new('n', 300)] = 1,
                        ["CC"] = "a",
                        ["BCC"] = "b",
                    }
                );
                byte[] bare =
                [
                    .. Composite(Descriptor.Properties, new string('i', 300)).Encoded.Span,
                    .. properties.Encoded.Span,
                    .. Convert.FromHexString(body),
                ];
                Assert.Equal(Descriptor.Accepted, (await (await client.SenderAsync("jobs")).SendAsync(bare)).Descriptor);
                foreach (var queue in new[] { "jobs", "jobs.DLQ" })
                {
                    var link = await client.ReceiverAsync(queue);
                    var delivery = await link.NextAsync();
                    Assert.Equal(bare, delivery.Bare);
                    link.Settle(delivery, Descriptor.Rejected);
                }
            }
        );

    [Fact]
    public void One_disposition_does_not_copy_its_annotations_without_limit() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await (await client.SenderAsync("jobs")).SendNumbersAsync(1_000);
                var worker = await client.ReceiverAsync("jobs", credit: 0);
                await worker.FlowAsync(1_000, drains: true);
                var outcome = Composite(Descriptor.Modified, false, false, new Table { ["x-opt-trace"] = new string('x', 30_000) });

                client.Send(Descriptor.Disposition, true, 0, 999, true, outcome);
                await worker.DetachAsync();

                Assert.Equal(1_000, await channel.CountAsync("jobs"));
                Assert.InRange(broker.Node.Budgets!.Queues.UsedBytes, 1, 6 << 20);
            }
        );

    [Fact]
    public void A_full_queue_or_a_foreign_user_id_rejects_only_the_message() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var link = await client.SenderAsync(
                    await channel.DeclareAsync("jobs", new() { ["x-max-length"] = 1, ["x-overflow"] = "reject-publish" })
                );
                Assert.Equal(
                    Descriptor.Rejected,
                    await link.SendAsync("forged", Composite(Descriptor.Properties, null, "boss"u8.ToArray()))
                );
                Assert.Equal(Descriptor.Accepted, await link.SendAsync("own", Composite(Descriptor.Properties, null, "guest"u8.ToArray())));
                Assert.Equal("amqp:resource-limit-exceeded", (await link.SendAsync(Message("surplus")))[0][0].Text);
            }
        );

    [Fact]
    public void Headers_delays_and_priorities_apply_to_its_messages() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var receiver = await client.ReceiverAsync("jobs", credit: 0);
                await channel.DeclareExchangeAsync("later", "x-delayed-message", new() { ["x-delayed-type"] = "headers" });
                await channel.BindAsync("jobs", "later", arguments: new() { ["size"] = 3 });
                var (sender, matching) = (
                    await client.SenderAsync("/exchanges/later"),
                    Described(Descriptor.ApplicationProperties, new Table { ["size"] = 3 })
                );
                await sender.SendAsync("delayed", Described(Descriptor.MessageAnnotations, new Table { ["x-delay"] = 1_000 }), matching);
                await sender.SendAsync("ordinary", matching);
                await sender.SendAsync("urgent", Composite(Descriptor.Header, true, 9), matching);
                Assert.Equal(Descriptor.Released, await sender.SendAsync("unmatched"));
                await broker.Delay(Amqp10Nodes.Moment);
                await receiver.FlowAsync(10, drains: true);
                Assert.Equal(["urgent", "ordinary", "delayed"], receiver.Deliveries.Select(delivery => delivery.Body));
            }
        );

    [Theory]
    [InlineData("jobs")]
    [InlineData("topic://prices")]
    public void A_message_that_has_already_expired_reaches_no_waiting_consumer(string address) =>
        Amqp10Nodes.Run(
            async (broker, client, _) =>
            {
                var (receiver, sender) = (await client.ReceiverAsync(address), await client.SenderAsync(address));
                await broker.Delay(Amqp10Nodes.Moment);
                await sender.SendAsync("expired", ExpiringAt(broker.ClientTime.GetUtcNow().AddMilliseconds(-100)));
                await sender.SendAsync("alive");
                Assert.Equal(["alive"], await receiver.TakeAsync());
            }
        );

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Messages_expire_behind_one_without_a_TTL(bool restarts)
    {
        using var broker = AmqpNodes.One();
        broker.Run(async () =>
        {
            var sender = await (await broker.OpenAmqp10Async()).SenderAsync("jobs");
            await sender.SendAsync("lasting");
            await sender.SendAsync("later", ExpiringAt(broker.ClientTime.GetUtcNow().AddSeconds(60)));
            await sender.SendNumbersAsync(2_500, ExpiringAt(broker.ClientTime.GetUtcNow().AddSeconds(20)));
        });
        if (restarts)
        {
            broker.Kill();
            broker.Start();
        }

        broker.RunAmqp(async channel =>
        {
            foreach (var count in new[] { 2, 1 })
            {
                await broker.Delay(TimeSpan.FromSeconds(35));
                Assert.Equal(count, await channel.CountAsync("jobs"));
            }

            Assert.Equal(["lasting"], await channel.DrainAsync("jobs"));
        });
        Assert.Empty(broker.Failures);
    }

    private static TypedValue ExpiringAt(DateTimeOffset time) =>
        Composite(Descriptor.Properties, [.. new object?[8], time.ToUnixTimeMilliseconds()]);
}
