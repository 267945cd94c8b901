using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Broker.Tests.Amqp10;
using LogCluster.Broker.Tests.Support;
using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Amqp;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Cancellation, deduplication and half messages in a delayed AMQP exchange.</summary>
public sealed class DelayInstructionTests
{
    private static readonly TimeSpan Later = TimeSpan.FromSeconds(15);

    [Fact]
    public void A_delayed_message_is_cancelled_or_replaced_by_its_id_after_a_crash()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await DeclareAsync(channel);
            foreach (var id in new[] { "cancelled", "replaced", "kept", "kept" })
                await channel.PublishAsync(
                    "later",
                    "",
                    id,
                    new()
                    {
                        ["message-id"] = id,
                        ["headers"] = new Table { ["x-delay"] = 60_000 },
                    }
                );
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            await channel.PublishAsync("later", "", "", Instruction("cancel", "cancelled"));
            await channel.PublishAsync("later", "", "replacement", Instruction("replace", "replaced"));
            await broker.Delay(TimeSpan.FromSeconds(70));
            Assert.Equal("{x-delay=l:0,x-message-id=S:replaced}", (await channel.GetAsync("jobs"))!["headers"]);
            Assert.Equal(["kept", "kept"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void An_AMQP_1_client_cancels_a_message() =>
        Amqp10Nodes.Run(
            async (broker, client, channel) =>
            {
                await DeclareAsync(channel);
                var sender = await client.SenderAsync("/exchanges/later/key");
                var delay = Amqp10Client.Described(Descriptor.MessageAnnotations, new Table { ["x-delay"] = 10_000 });
                foreach (var id in new[] { "cancelled", "kept" })
                    await sender.SendAsync(id, delay, Amqp10Client.Composite(Descriptor.Properties, id));
                var cancel = new Table { ["x-action"] = "cancel", ["x-message-id"] = "cancelled" };
                await sender.SendAsync("", Amqp10Client.Described(Descriptor.ApplicationProperties, cancel));
                await broker.Delay(Later);
                Assert.Equal(["kept"], await channel.DrainAsync("jobs"));
            }
        );

    [Theory]
    [InlineData(false, "first duplicate retry")]
    [InlineData(true, "first retry")]
    public void Only_an_exchange_with_the_argument_discards_duplicates(bool deduplicates, string expected)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await DeclareAsync(channel, ("x-message-deduplication", deduplicates));
            await channel.PublishAsync("later", "", "first", new() { ["message-id"] = "17" });
            await channel.PublishAsync("later", "", "duplicate", new() { ["headers"] = new Table { ["x-message-id"] = 17 } });
            await channel.PublishAsync(
                "later",
                "",
                "retry",
                new()
                {
                    ["message-id"] = "17",
                    ["headers"] = new Table { ["x-attempt"] = 2 },
                }
            );
            await broker.Delay(Later);
            Assert.Equal(expected.Split(' '), await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void A_half_message_is_checked_back_and_delivered_only_after_its_commit()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await DeclareAsync(channel, ("x-check-queue", await channel.DeclareAsync("checks")));
            foreach (var id in new[] { "committed", "rolled back", "in doubt" })
                await channel.PublishAsync("later", "", id, Instruction("prepare", id));
            await channel.PublishAsync("later", "", "", Instruction("commit", "committed"));
            await channel.PublishAsync("later", "", "", Instruction("rollback", "rolled back"));
            await broker.Delay(TimeSpan.FromSeconds(70));
            Assert.Equal(["committed"], await channel.DrainAsync("jobs"));
            Assert.Equal("{x-check-attempt=l:1,x-delay=l:0,x-message-id=S:in doubt}", (await channel.GetAsync("checks"))!["headers"]);

            await channel.PublishAsync("later", "", "", Instruction("commit", "in doubt"));
            await channel.PublishAsync(
                "later",
                "",
                "copy",
                new()
                {
                    ["headers"] = new Table { ["x-check-attempt"] = 1, ["x-delay"] = 500 },
                }
            );
            await broker.Delay(TimeSpan.FromSeconds(70));
            Assert.Equal(["in doubt", "copy"], await channel.DrainAsync("jobs"));
            Assert.Equal(0, await channel.CountAsync("checks"));
        });
    }

    [Fact]
    public void An_instruction_from_another_exchange_is_an_ordinary_message()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await DeclareAsync(channel);
            await channel.CallAsync("exchange.bind", "later", "amq.fanout", "", false, null);
            await channel.PublishAsync(
                "later",
                "",
                "job",
                new()
                {
                    ["message-id"] = "17",
                    ["headers"] = new Table { ["x-delay"] = 5_000 },
                }
            );
            var cancel = new Table
            {
                ["x-action"] = "cancel",
                ["x-message-id"] = "17",
                ["x-delay"] = 1_000,
            };
            await channel.PublishAsync("amq.fanout", "", "foreign", new() { ["headers"] = cancel });
            await broker.Delay(Later);
            Assert.Equal(["foreign", "job"], await channel.DrainAsync("jobs"));
        });
    }

    [Fact]
    public void Instructions_require_a_finalized_upgrade()
    {
        using var cluster = TestCluster.Combined(1, AmqpNodes.Listener);
        cluster.Stop(1);
        StoppedMetadataLog.Append(cluster.Machine(1), MetadataLogs.OwnLevel(3));
        cluster.Start(1);
        cluster.RunAmqp(1, async channel =>
        {
            Assert.Equal(406, await DeclareAsync(await channel.Client.OpenAsync(), ("x-message-deduplication", true)).RefusalAsync());
            await DeclareAsync(channel);
            Assert.Equal(406, await channel.PublishAsync("later", "", "", Instruction("cancel", "17")).RefusalAsync());
        });
    }

    [Fact]
    public void A_cancellation_that_comes_too_late_fails()
    {
        using var cluster = TestCluster.Combined(1, AmqpNodes.Listener);
        cluster.RunAmqp(1, async channel =>
        {
            await DeclareAsync(channel);
            await channel.PublishAsync(
                "later",
                "",
                "",
                new()
                {
                    ["message-id"] = "17",
                    ["headers"] = new Table { ["x-delay"] = 10_000 },
                }
            );
            await cluster.Delay(TimeSpan.FromSeconds(2));
            using var admin = cluster.OpenAdmin(1);
            var cancellation = new MessageCancellation(admin);
            var plan = await cancellation.PlanAsync("later-delayed", "17");
            await cluster.Delay(Later);
            var refusal = await Assert.ThrowsAsync<AdminException>(() => cancellation.ApplyAsync(plan));
            Assert.Contains("may have been delivered", refusal.Message, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void An_exchange_with_its_arguments_rejects_an_instruction_without_an_id()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await DeclareAsync(channel, ("x-message-deduplication", true));
            var half = new Table
            {
                ["message-id"] = "17",
                ["headers"] = new Table { ["x-action"] = "prepare" },
            };
            Assert.Equal(406, await channel.PublishAsync("later", "", "", half).RefusalAsync());
        });
    }

    [Fact]
    public void Other_exchange_types_reject_its_arguments()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
            Assert.Equal(406, await channel.DeclareExchangeAsync("now", "direct", new() { ["x-check-queue"] = "checks" }).RefusalAsync())
        );
    }

    private static Table Instruction(string action, string id) =>
        new()
        {
            ["headers"] = new Table { ["x-action"] = action, ["x-message-id"] = id },
        };

    private static async Task DeclareAsync(AmqpChannel channel, params (string Name, object Value)[] more)
    {
        var arguments = new Table { ["x-delayed-type"] = "fanout" };
        foreach (var (name, value) in more)
            arguments[name] = value;
        await channel.DeclareExchangeAsync("later", "x-delayed-message", arguments);
        await channel.BindAsync(await channel.DeclareAsync("jobs"), "later");
    }
}
