using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Simulation.Amqp;

namespace LogCluster.Broker.Tests.Amqp;

/// <summary>A deletion with if-empty discards no confirmed message.</summary>
public sealed class DeletionIfEmptyTests
{
    private const int PreconditionFailed = 406;

    [Theory]
    [InlineData("publish")]
    [InlineData("transaction")]
    [InlineData("dead letter")]
    [InlineData("acks=all")]
    [InlineData("acks=1")]
    public void A_message_that_races_with_the_deletion_is_rejected_or_prevents_it(string path)
    {
        using var cluster = AmqpNodes.Three();
        cluster.RunAmqp(1, async channel =>
        {
            HashSet<bool> outcomes = [];
            for (var lagMs = -30; lagMs < 90; lagMs += 3)
            {
                var name = await channel.DeclareAsync($"jobs{lagMs}");
                var (cleaner, publisher) = (
                    await cluster.OpenAmqpAsync(2),
                    await channel.Client.OpenAsync(confirms: path != "transaction")
                );
                using var producer = await cluster.ConnectAsync(cluster.Image.FindTopic($"{name}-queue")!.Partitions[0].Leader.Value);
                var send = path.StartsWith("acks", StringComparison.Ordinal) ? ProduceAsync : await PrepareAsync(path, publisher, name);
                var deleting = AfterAsync(-lagMs, () => TryAsync(DeleteIfEmptyAsync(cleaner, name)));
                var (isAccepted, isDeleted) = (await AfterAsync(lagMs, send), await deleting);
                outcomes.Add(isDeleted);
                if (!isAccepted)
                    continue;
                // A dead letter waits for its target, and follows when that is declared again.
                await channel.DeclareAsync(name);
                await Task.Delay(TimeSpan.FromSeconds(3), channel.Client.Time);
                Assert.Equal(["payment"], await channel.DrainAsync(name));

                async Task<bool> ProduceAsync() =>
                    (await producer.ProduceAsync($"{name}-queue", Batches.Of("payment"), (short)(path == "acks=1" ? 1 : -1))).ErrorCode
                    == ErrorCode.None;
            }

            Assert.Equal(2, outcomes.Count);

            async Task<bool> AfterAsync(int ms, Func<Task<bool>> action)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(Math.Max(0, ms)), channel.Client.Time);
                return await action();
            }
        });
    }

    [Fact]
    public void An_unacknowledged_message_prevents_the_deletion()
    {
        using var broker = AmqpNodes.One();
        broker.RunAmqp(async channel =>
        {
            await channel.FillAsync(await channel.DeclareAsync("jobs"), "payment");
            var job = (await channel.GetAsync("jobs"))!;
            Assert.Equal(PreconditionFailed, await DeleteIfEmptyAsync(await channel.Client.OpenAsync(), "jobs").RefusalAsync());
            channel.Ack(job);
            await DeleteIfEmptyAsync(channel, "jobs");
        });
    }

    /// <summary>Returns the step that sends a message to the queue. Its result is whether the broker has accepted the message.</summary>
    private static async Task<Func<Task<bool>>> PrepareAsync(string path, AmqpChannel channel, string queue)
    {
        if (path == "publish")
            return async () => await channel.PublishAsync("", queue, "payment", mandatory: true) && channel.Pushes.Count == 0;
        if (path == "transaction")
        {
            await channel.CallAsync("tx.select");
            _ = channel.PublishAsync("", queue, "payment");
            await channel.CallAsync("basic.qos", 0, 0);
            return () => TryAsync(channel.CallAsync("tx.commit"));
        }

        var source = await channel.DeclareAsync(
            $"to-{queue}",
            new() { ["x-dead-letter-exchange"] = "", ["x-dead-letter-routing-key"] = queue }
        );
        await channel.FillAsync(source, "payment");
        var job = (await channel.GetAsync(source))!;
        return () =>
        {
            channel.Reject(job, requeue: false);
            return Task.FromResult(true);
        };
    }

    private static async Task DeleteIfEmptyAsync(AmqpChannel channel, string queue) =>
        await channel.CallAsync("queue.delete", queue, false, true);

    private static async Task<bool> TryAsync(Task call)
    {
        try
        {
            await call;
            return true;
        }
        catch (AmqpClosedException e) when (e.Code == PreconditionFailed)
        {
            return false;
        }
    }
}
