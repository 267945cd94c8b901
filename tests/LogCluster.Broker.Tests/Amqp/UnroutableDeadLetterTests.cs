using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>Dead letters whose exchange or binding is missing.</summary>
public sealed class UnroutableDeadLetterTests
{
    private const string Parking = "jobs.no-route.DLQ";
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(3);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_dead_letter_waits_for_its_route_also_across_a_crash(bool hasExchange)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            if (hasExchange)
                await channel.DeclareExchangeAsync("failed", "fanout");
            await RejectAsync(channel, "payment");
            await broker.Delay(Moment);
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            await BindTargetAsync(channel);
            await broker.Delay(Moment);
            Assert.Equal(["payment"], await channel.DrainAsync("target"));
            Assert.Equal(404, await channel.CountAsync(Parking).RefusalAsync());
        });
    }

    [Fact]
    public void Only_a_thousand_dead_letters_wait_and_the_others_are_parked()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "failed", ["x-max-length"] = 0 });
            await channel.FillAsync("jobs", Enumerable.Range(0, 1_200).Select(number => $"{number}"));
            await broker.Delay(Moment);
            await BindTargetAsync(channel);
            await broker.Delay(Moment);
            Assert.Equal((1_000, 200), (await channel.CountAsync("target"), await channel.CountAsync(Parking)));
        });
    }

    [Fact]
    [Trait("Category", "Slow")]
    public void A_dead_letter_is_parked_after_an_hour_and_expires_after_seven_days()
    {
        using var broker = AmqpNodes.One(("logcluster.clock.trusted", "true"));
        broker.RunAmqp(async channel =>
        {
            await RejectAsync(channel, "payment");
            await broker.Delay(Moment);
        });
        broker.World.RunFor(TimeSpan.FromMinutes(61));
        foreach (var (days, count) in new[] { (6.9, 1), (0.2, 0) })
        {
            broker.Stop();
            broker.World.RunFor(TimeSpan.FromDays(days));
            broker.Start();
            broker.RunAmqp(async channel => Assert.Equal(count, await channel.CountAsync(Parking)));
        }
    }

    [Theory]
    [InlineData("jobs", false)]
    [InlineData("jobs", true)]
    [InlineData("", true)]
    public void The_dead_letters_of_a_temporary_queue_wait_and_are_parked_too(string name, bool isExclusive)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            Table arguments = new() { ["x-dead-letter-exchange"] = "failed", ["x-max-length"] = 0 };
            name = await channel.DeclareAsync(name, arguments, isExclusive, autoDelete: !isExclusive);
            await channel.FillAsync(name, Enumerable.Range(0, 1_200).Select(number => $"{number}"));
            await broker.Delay(Moment);
            await BindTargetAsync(channel);
            await broker.Delay(Moment);
            Assert.Equal((1_000, 200), (await channel.CountAsync("target"), await channel.CountAsync($"{name}.no-route.DLQ")));
        });
    }

    [Fact]
    public void An_auto_delete_queue_parks_them_before_it_is_deleted()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "x" }, autoDelete: true), "a");
            var worker = await broker.OpenAmqpAsync();
            await worker.ConsumeAsync("jobs");
            worker.Reject(await worker.NextAsync(), requeue: false);
            await broker.Delay(Moment);
            await worker.CloseAsync();
            await broker.Delay(2 * Moment);
            Assert.Equal(["a"], await channel.DrainAsync(Parking));
            Assert.Equal(404, await channel.CountAsync("jobs").RefusalAsync());
        });
    }

    private static async Task RejectAsync(AmqpChannel channel, string body)
    {
        await channel.FillAsync(await channel.DeclareAsync("jobs", new() { ["x-dead-letter-exchange"] = "failed" }), body);
        channel.Reject((await channel.GetAsync("jobs"))!, requeue: false);
    }

    private static async Task BindTargetAsync(AmqpChannel channel)
    {
        await channel.DeclareExchangeAsync("failed", "fanout");
        await channel.BindAsync(await channel.DeclareAsync("target"), "failed");
    }
}
