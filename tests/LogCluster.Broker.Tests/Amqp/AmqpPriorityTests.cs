namespace LogCluster.Broker.Tests.Amqp;

[Trait("Category", "Slow")]
public sealed class AmqpPriorityTests
{
    [Fact]
    public void Urgent_messages_overtake_more_than_a_window_and_stay_done_after_a_crash()
    {
        const int Backlog = 25_000;
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs", new() { ["x-max-priority"] = 5 });
            await channel.FillAsync("jobs", Enumerable.Range(0, Backlog).Select(number => $"{number}"));
            foreach (var (body, priority) in new[] { ("middle", 2), ("held", 5), ("done", 9) })
                await channel.PublishAsync("", "jobs", body, new() { ["priority"] = priority });
            Assert.Equal("held", (await channel.GetAsync("jobs"))!["body"]);
            Assert.Equal("done", (await channel.GetAsync("jobs", noAck: true))!["body"]);
            await broker.Delay(TimeSpan.FromSeconds(1));
        });
        broker.Kill();
        broker.Start();
        broker.RunAmqp(async channel =>
        {
            Assert.Equal(Backlog + 2, await channel.CountAsync("jobs"));
            foreach (var body in "held middle 0 1".Split(' '))
                Assert.Equal(body, (await channel.GetAsync("jobs", noAck: true))!["body"]);
            Assert.Equal(Backlog - 2, (await channel.CallAsync("queue.purge", "jobs")).Number("messages"));
            await channel.FillAsync("jobs", "new");
            Assert.Equal(["new"], await channel.DrainAsync("jobs"));
        });
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_highest_priority_overtakes_the_one_below_it(bool isExclusive)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs", new() { ["x-max-priority"] = 255 }, isExclusive);
            foreach (var priority in new[] { 0, 254, 255 })
                await channel.PublishAsync("", "jobs", $"{priority}", new() { ["priority"] = priority });
            Assert.Equal(["255", "254", "0"], await channel.DrainAsync("jobs"));
        });
    }

    [Theory]
    [InlineData(150)]
    [InlineData(700)]
    public void A_slow_worker_with_a_global_prefetch_serves_all_its_queues(int workMs)
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.CallAsync("basic.qos", 0, 1, true);
            foreach (var queue in "a b c d e f".Split(' '))
            {
                await channel.FillAsync(await channel.DeclareAsync(queue), Enumerable.Repeat(queue, 60));
                await channel.CallAsync("basic.consume", queue);
            }

            List<string> served = [];
            while (served.Count < 60)
            {
                var job = await channel.NextAsync();
                served.Add(job["body"]);
                await broker.Delay(TimeSpan.FromMilliseconds(workMs));
                channel.Ack(job);
            }

            Assert.Equal(6, served[30..].Distinct(StringComparer.Ordinal).Count());
        });
    }

    [Fact]
    public void A_consumer_gets_messages_only_while_those_of_a_higher_priority_are_busy()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.DeclareAsync("jobs");
            var low = await channel.ConsumeAsync("jobs");
            var high = await channel.ConsumeAsync("jobs", prefetch: 2, arguments: new() { ["x-priority"] = 1 });
            await channel.FillAsync("jobs", "a", "b", "c");
            foreach (var consumer in new[] { high, high, low })
                Assert.Equal(consumer, (await channel.NextAsync())["consumer"]);
        });
    }
}
