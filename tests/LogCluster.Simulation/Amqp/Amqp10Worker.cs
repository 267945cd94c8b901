using LogCluster.Protocol.Amqp;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>The AMQP 1.0 counterpart of <see cref="AmqpWorker"/>. It polls by draining, and uses all four outcomes.</summary>
internal sealed class Amqp10Worker(ClusterWorkload workload, AmqpLedger ledger, string name) : AmqpActor(workload, name)
{
    private static readonly Descriptor[] Final = [Descriptor.Accepted, Descriptor.Accepted, Descriptor.Accepted, Descriptor.Rejected];
    private static readonly Descriptor[] Any = [.. Final, .. Final, Descriptor.Released, Descriptor.Modified];

    /// <summary>A selector, and an equivalent test of a body; null for all messages.</summary>
    public (string Text, Func<string, bool> Matches)? Selector { get; init; }

    protected override async Task RunAsync()
    {
        while (!ledger.IsClosed)
            await TryAmqp10Async(WorkAsync);
    }

    private async Task WorkAsync(Amqp10Client client)
    {
        var (openedAt, polls, settled) = (World.Now, Random.Next(3) == 0, new List<string>());
        var link = await (
            Selector is var (text, _)
                ? client.AttachAsync(Amqp10Client.JmsSource($"/queues/{ledger.Queue}", text))
                : client.ReceiverAsync($"/queues/{ledger.Queue}", credit: 0)
        );
        while (!ledger.IsClosed && Random.Next(60) > 0)
        {
            if (link is { Credit: 0, Deliveries.Count: 0 })
                await link.FlowAsync(Random.Next(1, 8), drains: polls);
            if (await link.NextAsync(TimeSpan.FromMilliseconds(polls ? 300 : 1_000)) is not { } delivery)
                continue;
            if (Selector?.Matches(delivery.Body) == false)
                throw World.Fail($"{Name} got {delivery.Body}, which its selector excludes");
            ledger.OnDelivered(delivery.Body, delivery.IsRedelivered, openedAt);
            await Delay(Shared.IsEnding ? 0 : Random.Next(100));
            var outcome = client.End is { } end ? throw end : Random.GetItems(ledger.IsOrdered ? Final : Any, 1)[0];
            World.Trace($"{Name}: {delivery.Body} is {outcome}");
            link.Settle(delivery, outcome, outcome == Descriptor.Modified ? [true, false, new Table { ["x-opt-worker"] = Name }] : []);
            if (!Final.Contains(outcome))
                continue;
            ledger.OnSettled(delivery.Body);
            settled.Add(delivery.Body);
        }

        var ending = Random.Next(3);
        await (
            ending switch
            {
                0 => link.FlowAsync(0, drains: false),
                1 => link.DetachAsync(),
                _ => client.CloseAsync(),
            }
        );
        if (ending > 0)
            settled.ForEach(ledger.OnStored);
    }
}
