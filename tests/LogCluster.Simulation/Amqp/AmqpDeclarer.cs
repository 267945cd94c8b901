using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>Changes the topology on one connection, and relies on the change at once on another.</summary>
internal sealed class AmqpDeclarer(ClusterWorkload workload, AmqpLedger ledger) : AmqpActor(workload, "declarer")
{
    private const string Exchange = "amq.topic";

    /// <summary>Longer than all faults of a seed together.</summary>
    private static readonly TimeSpan OutageMax = TimeSpan.FromMinutes(4);

    private int _round;

    /// <summary>The durable queues that it may have left behind.</summary>
    public List<string> Leftovers { get; } = [];

    protected override async Task RunAsync()
    {
        while (!Shared.IsEnding)
            await TryAsync(first => TryAsync(second => WorkAsync(first, second)));
    }

    private async Task WorkAsync(AmqpChannel first, AmqpChannel second)
    {
        for (; !Shared.IsEnding && Random.Next(20) > 0; await Delay(Random.Next(600)))
        {
            var name = $"round{_round++}";
            var kind = Random.Next(12);
            World.Trace($"{Name}: {name} of kind {kind}");
            await (
                kind switch
                {
                    0 => UseDurableQueueAsync(first, second, name),
                    < 4 => UseTemporaryQueueAsync(await first.Client.OpenAsync(), second, name),
                    _ => UseBindingAsync(first, second, name),
                }
            );
        }
    }

    private async Task UseBindingAsync(AmqpChannel first, AmqpChannel second, string key)
    {
        await first.BindAsync(ledger.Queue, Exchange, key);
        var isConfirmed = await second.PublishAsync(Exchange, key, $"{key}-0", mandatory: true);
        if (second.Pushes.Count > 0)
            throw World.Fail($"a publish missed the confirmed binding {key}");
        if (isConfirmed)
            ledger.OnConfirmed($"{key}-0");
        await first.CallAsync("queue.unbind", ledger.Queue, Exchange, key);
        await second.PublishAsync(Exchange, key, $"{key}-1", mandatory: true);
        if (!second.Pushes.TryDequeue(out _))
            throw World.Fail($"a publish followed the removed binding {key}");
    }

    private async Task UseDurableQueueAsync(AmqpChannel first, AmqpChannel second, string queue)
    {
        Leftovers.Add(queue);
        await first.DeclareAsync(queue);
        await first.ConsumeAsync(queue, noAck: true);
        if (await second.PublishAsync("", queue, queue) && (await first.NextAsync(OutageMax))?["body"] != queue)
            throw World.Fail($"the new queue {queue} lacks its confirmed message");
        await second.CallAsync("queue.delete", queue);
        while ((await first.NextAsync(OutageMax) ?? throw World.Fail($"the consumer of {queue} was not cancelled")).HasContent)
        {
            // A failover may repeat the message.
        }

        Leftovers.Remove(queue);
    }

    /// <summary>The queue ends when its node is fenced, but its consumer must learn of that.</summary>
    private async Task UseTemporaryQueueAsync(AmqpChannel first, AmqpChannel second, string queue)
    {
        try
        {
            await first.DeclareAsync(queue, exclusive: true, autoDelete: Random.Next(2) == 0);
            await first.ConsumeAsync(queue, prefetch: 2);
        }
        catch (AmqpClosedException e) when (e.Code == 404 && ledger.Weather != AmqpWeather.Calm)
        {
            return;
        }

        var confirms = await Task.WhenAll(Enumerable.Range(0, 4).Select(number => second.PublishAsync("", queue, $"{number}")));
        for (var number = 0; number < 2 && confirms[number]; number++)
        {
            var push = await first.NextAsync(OutageMax);
            if (push is { Name: "basic.cancel" } && ledger.Weather != AmqpWeather.Calm)
                break;
            if (push?["body"] != $"{number}")
                throw World.Fail($"the temporary queue {queue} sent [{push}] instead of message {number}");
            first.Ack(push);
        }

        await first.CloseAsync();
    }
}
