namespace LogCluster.Broker.Tests.Amqp;

/// <summary>A delivery limit discards messages only if the user has set it.</summary>
public sealed class DefaultDeliveryLimitTests
{
    private const int DeliveryCountMax = 21;
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(1);

    private static Table Quorum => new() { ["x-queue-type"] = "quorum" };

    [Fact]
    public void A_crashing_consumer_sends_only_its_oldest_message_to_the_automatic_dead_letter_queue()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs", Quorum), "poison", "second", "third");
            for (var i = 0; i < DeliveryCountMax + 2; i++)
            {
                var worker = await broker.OpenAmqpAsync();
                await worker.ConsumeAsync("jobs");
                await broker.Delay(Moment);
                worker.Client.Dispose();
                await broker.Delay(Moment);
            }
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            Assert.Equal(["second", "third"], await channel.DrainAsync("jobs"));
            var letter = (await channel.GetAsync("jobs.DLQ"))!;
            Assert.Equal("poison", letter["body"]);
            Assert.Contains("delivery_limit", letter["headers"], StringComparison.Ordinal);
            Assert.Null(await channel.GetAsync("jobs.DLQ"));
        });
    }

    [Fact]
    public void A_lost_connection_counts_against_the_oldest_delivery_of_each_queue()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            var worker = await broker.OpenAmqpAsync();
            foreach (var queue in new[] { "a", "b" })
            {
                await channel.DeclareAsync(queue, new() { ["x-queue-type"] = "quorum", ["x-delivery-limit"] = 0 });
                await channel.FillAsync(queue, "first", "second");
                await worker.ConsumeAsync(queue);
            }

            await broker.Delay(Moment);
            worker.Client.Dispose();
            await broker.Delay(Moment);
            Assert.Equal(["second"], await channel.DrainAsync("a"));
            Assert.Equal(["second"], await channel.DrainAsync("b"));
            Assert.Equal(404, await channel.CountAsync("a.DLQ").RefusalAsync());
        });
    }

    [Fact]
    public void A_rejection_without_a_dead_letter_exchange_is_an_acknowledgement()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs", Quorum), "job");
            channel.Reject((await channel.GetAsync("jobs"))!, requeue: false);
            await broker.Delay(Moment);
            Assert.Null(await channel.GetAsync("jobs"));
            Assert.Equal(404, await channel.CountAsync("jobs.DLQ").RefusalAsync());
        });
    }

    [Fact]
    public void A_queue_that_cannot_have_a_dead_letter_queue_retries_with_a_backoff()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs.DLQ", Quorum), "poison");
            var count = 0;
            for (; await channel.GetAsync("jobs.DLQ") is { } job; count++)
                channel.Reject(job, requeue: true);
            Assert.Equal(DeliveryCountMax, count);
            await broker.Delay(TimeSpan.FromSeconds(11));
            Assert.Equal(["poison"], await channel.DrainAsync("jobs.DLQ"));
        });
    }
}
