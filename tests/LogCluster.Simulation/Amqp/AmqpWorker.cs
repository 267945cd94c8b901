using LogCluster.AmqpComparison.Wire;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>Consumes or polls a queue. From time to time it closes its channel, or dies, while it holds messages.</summary>
internal sealed class AmqpWorker(ClusterWorkload workload, AmqpLedger ledger, string name) : AmqpActor(workload, name)
{
    protected override async Task RunAsync()
    {
        while (!ledger.IsClosed)
            await TryAsync(WorkAsync);
    }

    private async Task WorkAsync(AmqpChannel channel)
    {
        var (openedAt, polls) = (World.Now, !ledger.IsOrdered && Random.Next(4) == 0);
        List<string> settled = [];
        if (!polls)
            await channel.ConsumeAsync(ledger.Queue, prefetch: Random.Next(8));
        while (!ledger.IsClosed && Random.Next(60) > 0)
        {
            var delivery = await (polls ? channel.GetAsync(ledger.Queue) : channel.NextAsync(TimeSpan.FromSeconds(1)));
            if (delivery is null)
                await Delay(polls ? 300 : 0);
            else if (await SettleAsync(channel, delivery, openedAt))
                settled.Add(delivery["body"]);
        }

        World.Trace($"{Name}: leaves");
        if (Random.Next(3) == 0)
        {
            // The response shows that the node has read the acknowledgements.
            await channel.CallAsync("basic.qos");
            return;
        }

        await (Random.Next(2) == 0 ? channel.CloseAsync() : channel.Client.CloseAsync());
        World.Trace($"{Name}: closed");
        settled.ForEach(ledger.OnStored);
    }

    /// <summary>False if the message goes back.</summary>
    private async Task<bool> SettleAsync(AmqpChannel channel, Method delivery, TimeSpan openedAt)
    {
        World.Trace($"{Name}: {delivery}");
        if (!delivery.HasContent)
            throw World.Fail($"{Name} got {delivery} from a durable queue");
        ledger.OnDelivered(delivery["body"], delivery.Has("redelivered"), openedAt);
        await Delay(Shared.IsEnding ? 0 : Random.Next(ledger.IsOrdered ? 100 : 400));
        if (channel.End is { } end)
            throw end;
        var requeues = !ledger.IsOrdered && Random.Next(8) == 0;
        if (requeues || Random.Next(8) == 0)
            channel.Reject(delivery, requeues);
        else
            channel.Ack(delivery);
        if (!requeues)
            ledger.OnSettled(delivery["body"]);
        return !requeues;
    }
}
