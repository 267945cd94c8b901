using LogCluster.Broker.Tests.Amqp;
using LogCluster.Protocol.Amqp;
using static LogCluster.Simulation.Amqp.Amqp10Client;

namespace LogCluster.Broker.Tests.Amqp10;

public sealed class AddressTests
{
    [Theory]
    [InlineData("/queues/missing", "amqp:not-found")]
    [InlineData("/exchanges/missing/key", "amqp:not-found")]
    [InlineData("/queues/a/b", "amqp:invalid-field")]
    [InlineData("amq.mine", "amqp:not-found")]
    [InlineData("two\nlines", "amqp:precondition-failed")]
    [InlineData("$cbs", "amqp:not-implemented")]
    public void An_invalid_target_rejects_only_its_link(string address, string condition) =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                Assert.Equal($"Detach {condition}", await client.SenderAsync(address).ErrorAsync());
                Assert.Equal(Descriptor.Accepted, await (await client.SenderAsync("eu/orders 1")).SendAsync("tea"));
                Assert.Equal(Descriptor.Accepted, await (await client.SenderAsync("/queues/eu%2Forders%201")).SendAsync("milk"));
                Assert.Equal(["tea", "milk"], await channel.DrainAsync(await channel.DeclareAsync("eu/orders 1")));
            }
        );

    [Fact]
    public void A_burst_of_attaches_does_not_delay_the_declaration_of_another_connection() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await channel.DeclareAsync("first");
                var created = new List<string>();
                broker.Node.Replicas!.Partitions.Opened += partition => created.Add(partition.TopicPartition.Topic);
                // Creations take no virtual time, so the node must find the burst and the declaration waiting.
                broker.Machine.Pause(TimeSpan.FromMilliseconds(200));
                var attaches = Enumerable.Range(0, 60).Select(index => client.SenderAsync($"jobs{index}")).ToList();
                await broker.Delay(TimeSpan.FromMilliseconds(100));

                await channel.DeclareAsync("other");
                await Task.WhenAll(attaches);

                Assert.InRange(created.FindIndex(topic => topic.StartsWith("other", StringComparison.Ordinal)), 0, 20);
            }
        );

    [Fact]
    public void Automatic_creation_can_be_disabled() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                Assert.Equal("Detach amqp:not-found", await client.ReceiverAsync("jobs").ErrorAsync());
                await client.ReceiverAsync(await channel.DeclareAsync("jobs"));
            },
            ("amqp.auto.create.queues.enable", "false")
        );

    [Fact]
    public void An_anonymous_link_gives_each_message_its_own_outcome() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var link = await client.SenderAsync(null);
                string?[] addresses = ["jobs", "/exchanges/missing", "/queues/missing", null, "/exchanges/amq.direct/none", "/queues/jobs"];
                var outcomes = await Task.WhenAll(
                    addresses.Select(to => link.SendAsync($"{to}", Composite(Descriptor.Properties, null, null, to)))
                );
                Assert.Equal("Accepted Rejected Released Rejected Released Accepted", string.Join(' ', outcomes));
                Assert.Equal(["jobs", "/queues/jobs"], await channel.DrainAsync("jobs"));
            }
        );

    [Fact]
    public void Deleting_a_queue_detaches_its_links() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var (sender, receiver) = (await client.SenderAsync("jobs"), await client.ReceiverAsync("jobs"));
                await channel.CallAsync("queue.delete", "jobs");
                Assert.Equal("Detach amqp:resource-deleted", await receiver.ErrorAsync());
                Assert.Equal(Descriptor.Released, await sender.SendAsync("late"));
                Assert.Equal("Detach amqp:resource-deleted", await sender.ErrorAsync());
            }
        );

    [Fact]
    public void A_topic_accepts_messages_without_subscribers() =>
        Amqp10Nodes.Run(
            async (_, client, _) =>
            {
                var sender = await client.AttachAsync(Target("prices.tea", "topic"));
                Assert.Equal(Descriptor.Accepted, await sender.SendAsync("unheard"));
                var subscriber = await client.AttachAsync(Source("prices.*", "topic"));
                subscriber.Grant(1);
                await sender.SendAsync("heard");
                Assert.Equal("heard", (await subscriber.NextAsync()).Body);
            }
        );

    [Theory]
    [InlineData("temporary-queue")]
    [InlineData("temporary-topic")]
    public void A_dynamic_node_belongs_to_its_connection_and_ends_with_its_link(string kind) =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                var (owner, stranger) = (await client.AttachAsync(Target(null, kind)), await broker.OpenAmqp10Async());
                var address = owner.Terminus[0].Text;
                var (receiver, wildcard) = (
                    await client.AttachAsync(Source(address, kind)),
                    await stranger.AttachAsync(Source("#", "topic"))
                );
                Assert.Equal("Detach amqp:resource-locked", await stranger.AttachAsync(Source(address, kind)).ErrorAsync());
                Assert.Equal(Descriptor.Accepted, await (await stranger.SenderAsync(address)).SendAsync("reply"));
                await channel.FillAsync(address!, "reply over AMQP 0-9-1");
                await Task.WhenAll(receiver.FlowAsync(5, drains: true), wildcard.FlowAsync(5, drains: true));
                Assert.Equal((2, 0), (receiver.Deliveries.Count, wildcard.Deliveries.Count));
                await receiver.DetachAsync();
                await owner.DetachAsync();
                Assert.Equal("Detach amqp:not-found", await stranger.SenderAsync(address).ErrorAsync());
            }
        );

    [Fact]
    public void Direct_replies_from_the_other_protocol_wait_for_credit() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var replies = await client.AttachAsync(Source(null, "rabbitmq:volatile-queue"), isPreSettled: true);
                await (await client.SenderAsync("calls")).SendAsync(
                    "ping",
                    Composite(Descriptor.Properties, null, null, null, null, replies.Terminus[0])
                );
                await channel.FillAsync((await channel.GetAsync("calls"))!["reply-to"], "first", "second");
                await replies.FlowAsync(5, drains: true);
                Assert.Equal(["first", "second"], replies.Deliveries.Select(reply => reply.Body));
            }
        );

    [Fact]
    public void The_management_address_declares_binds_and_deletes() =>
        Amqp10Nodes.Run(
            async (_, client, channel) =>
            {
                var requests = await client.AttachAsync(Composite(Descriptor.Target, "/management"), name: "pair");
                var responses = await client.AttachAsync(Composite(Descriptor.Source, "/management"), name: "pair");
                await CallAsync(201, "PUT", "/queues/a%2Fb");
                await CallAsync(409, "PUT", "/queues/a%2Fb", new() { ["auto_delete"] = true });
                await CallAsync(204, "PUT", "/exchanges/x", new() { ["type"] = "fanout" });
                await CallAsync(
                    204,
                    "POST",
                    "/bindings",
                    new()
                    {
                        ["source"] = "x",
                        ["destination_queue"] = "a/b",
                        ["arguments"] = new Table { ["n"] = 1 },
                    }
                );
                await channel.PublishAsync("x", "", "routed");
                await CallAsync(204, "DELETE", (await CallAsync(200, "GET", "/bindings?src=x&dstq=a%2Fb&key="))[0]["location"].Text!);
                await channel.PublishAsync("x", "", "unroutable");
                Assert.Equal(1, (await CallAsync(200, "DELETE", "/queues/a%2Fb/messages"))["message_count"].Number);
                await CallAsync(200, "DELETE", "/queues/a%2Fb");
                await CallAsync(404, "GET", "/queues/a%2Fb");
                await CallAsync(400, "GET", "/users");

                async Task<TypedValue> CallAsync(int status, string method, string path, Table? body = null)
                {
                    await requests.SendAsync([
                        .. Composite(Descriptor.Properties, path, null, path, method).Encoded.Span,
                        .. Described(Descriptor.AmqpValue, body).Encoded.Span,
                    ]);
                    responses.Grant(1);
                    var (sections, content) = MessageSections.Split((await responses.NextAsync()).Bytes);
                    Assert.Equal((path, $"{status}"), (sections[PropertyField.CorrelationId].Text, sections[PropertyField.Subject].Text));
                    return sections.HasEncodedBody ? TypedValue.Read(content) : default;
                }
            }
        );

    private static TypedValue Target(string? address, string capability) =>
        Composite(Descriptor.Target, address, null, null, null, address is null, null, capability);

    private static TypedValue Source(string? address, string capability) =>
        Composite(Descriptor.Source, [address, null, null, null, address is null, .. new object?[5], capability]);
}
