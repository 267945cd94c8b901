using LogCluster.Amqp.Stores;
using LogCluster.Messaging.Queues;
using LogCluster.Protocol;

namespace LogCluster.Broker.Tests.Amqp;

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

    [Fact]
    public void The_order_agrees_with_a_sorted_list_through_returns_and_new_owners()
    {
        var random = new Random(1);
        var order = new PriorityOrder(priorityMax: 3, new(), default);
        List<int> log = [];
        List<long> waiting = [];
        List<long> held = [];
        for (var step = 0; step < 20_000; step++)
        {
            switch (random.Next(100))
            {
                case < 30:
                    waiting.Add(log.Count);
                    log.Add(random.Next(4));
                    order.Add(log.Count - 1, log[^1]);
                    break;
                case < 65 when waiting.Count > 0:
                    held.Add(waiting.MinBy(offset => (-log[(int)offset], offset)));
                    waiting.Remove(held[^1]);
                    Assert.Equal(held[^1], order.Take()!.Value.Offset);
                    break;
                case < 99 and var dice when held.Count > 0:
                    var settled = held[random.Next(held.Count)];
                    held.Remove(settled);
                    order.Settle(settled, dice < 70 ? Settlement.Requeued : Settlement.Accepted);
                    waiting.AddRange(dice < 70 ? [settled] : []);
                    break;
                default:
                    var notes = new OwnerNotes();
                    order = new(priorityMax: 3, notes, (order.Describe(notes), log.Count));
                    while (order.EndOffset < log.Count)
                        order.Add(order.EndOffset, log[(int)order.EndOffset]);
                    held.ForEach(order.Claim);
                    break;
            }

            Assert.Equal((waiting.Count, held.Count), (order.ReadyCount, order.OutCount));
        }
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
