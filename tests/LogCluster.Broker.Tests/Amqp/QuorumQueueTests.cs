using LogCluster.AmqpComparison.Wire;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>The default type of a virtual host, and the rules of RabbitMQ 4.3.</summary>
public sealed class QuorumQueueTests
{
    private const int PreconditionFailed = 406;
    private static readonly (string, string) Rabbit43 = ("amqp.quorum.queue.behavior", "4.3");

    [Fact]
    public void A_durable_queue_without_a_type_gets_that_of_its_virtual_host()
    {
        using var broker = AmqpNodes.One(("amqp.quorum.virtual.hosts", "/"));
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("mine", exclusive: true);
            await channel.DeclareAsync("old", new() { ["x-queue-type"] = "classic" });
            await channel.DeclareAsync("old");
            await channel.DeclareAsync("orders");
            await channel.DeclareAsync("orders");
            await channel.DeclareAsync("orders", Quorum([]));
            Assert.Equal(PreconditionFailed, await channel.DeclareAsync("orders", new() { ["x-queue-type"] = "classic" }).RefusalAsync());
        });
    }

    [Theory]
    [InlineData("4.2", 3)]
    [InlineData("4.3", 10)]
    public void A_nack_counts_towards_the_delivery_limit_only_by_the_old_rules(string behavior, int expectedCount)
    {
        using var broker = AmqpNodes.One(("amqp.quorum.queue.behavior", behavior));
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs", Quorum(new() { ["x-delivery-limit"] = 2 })), "job");
            var count = 0;
            for (; count < 10 && await channel.GetAsync("jobs") is { } job; count++)
            {
                Assert.Equal(count > 0, job.Has("redelivered"));
                Nack(channel, job);
            }

            Assert.Equal(expectedCount, count);
            for (count = 0; await channel.GetAsync("jobs") is { } job; count++)
                channel.Reject(job, requeue: true);
            Assert.Equal(behavior == "4.3" ? 3 : 0, count);
        });
    }

    [Fact]
    public void Messages_leave_by_32_priorities_also_after_a_crash_and_a_returned_one_keeps_its_flag()
    {
        using var broker = AmqpNodes.One(Rabbit43);
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs", Quorum(new() { ["x-max-priority"] = 2 })), "none");
            foreach (var priority in new[] { 3, 5, 31, 200 })
                await channel.PublishAsync("", "jobs", $"{priority}", new() { ["priority"] = priority });
            Nack(channel, (await channel.GetAsync("jobs"))!);
            await broker.Delay(TimeSpan.FromSeconds(10));
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            var first = (await channel.GetAsync("jobs", noAck: true))!;
            Assert.Equal(("31", true), (first["body"], first.Has("redelivered")));
            Assert.Equal(["200", "5", "none", "3"], await channel.DrainAsync("jobs"));
        });
    }

    [Theory]
    [InlineData("all", new[] { 2, 2, 4, 5, 5 })]
    [InlineData("failed", new[] { 0, 2, 4, 5, 0 })]
    [InlineData("returned", new[] { 2, 0, 0, 0, 5 })]
    [InlineData("disabled", new[] { 0, 0, 0, 0, 0 })]
    public void A_retry_waits_longer_with_each_failure(string type, int[] expectedSeconds)
    {
        using var broker = AmqpNodes.One(Rabbit43);
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs", Retries(type)), "job");
            await channel.ConsumeAsync("jobs", prefetch: 1);
            var (job, seconds) = (await channel.NextAsync(), new List<int>());
            foreach (var hasFailed in new[] { false, true, true, true, false })
            {
                var started = broker.ClientTime.GetTimestamp();
                if (hasFailed)
                    channel.Reject(job, requeue: true);
                else
                    Nack(channel, job);
                job = await channel.NextAsync();
                seconds.Add((int)broker.ClientTime.GetElapsedTime(started).TotalSeconds);
            }

            Assert.Equal(expectedSeconds, seconds);
        });
    }

    [Fact]
    public void Delayed_retries_are_refused_by_the_old_rules()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
            Assert.Equal(PreconditionFailed, await channel.DeclareAsync("jobs", Retries("all")).RefusalAsync())
        );
    }

    private static Table Retries(string type) =>
        Quorum(
            new()
            {
                ["x-delayed-retry-type"] = type,
                ["x-delayed-retry-min"] = 2_000,
                ["x-delayed-retry-max"] = 5_000,
            }
        );

    private static Table Quorum(Table arguments)
    {
        arguments["x-queue-type"] = "quorum";
        return arguments;
    }

    private static void Nack(AmqpChannel channel, Method delivery) => channel.Send("basic.nack", delivery.Number("tag"), false, true);
}
