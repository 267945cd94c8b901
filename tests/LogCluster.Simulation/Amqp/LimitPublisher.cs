using LogCluster.AmqpComparison.Wire;
using LogCluster.Simulation.Amqp.Fates;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Amqp;

/// <summary>Publishes bursts with priorities, TTLs and delays to one queue, or to a delayed exchange. A body is NAME-NUMBER.</summary>
internal sealed class LimitPublisher(ClusterWorkload workload, QueueHistory history)
    : AmqpActor(workload, $"{history.Queue.Name}-publisher")
{
    /// <summary>A seed without faults would end at once.</summary>
    private const int MessageCountMin = 80;

    /// <summary>No run takes so long.</summary>
    private const int LongTtlMs = 36_000_000;

    private bool _setsTtls;

    private bool IsDone => Shared.IsEnding && history.Messages.Count >= MessageCountMin;

    public static (string Source, int Number) Parse(Method delivery) =>
        delivery["body"].Split('-') is [var source, var number]
            ? (source, int.Parse(number))
            : throw new InvalidDataException($"{delivery} is no message of a publisher.");

    protected override async Task RunAsync()
    {
        _setsTtls = !history.Queue.IsDelayedExchange && Random.Next(2) == 0;
        while (!IsDone)
            await TryAsync(PublishAsync);
    }

    private async Task PublishAsync(AmqpChannel channel)
    {
        for (; !IsDone && Random.Next(30) > 0; await Delay(Random.Next(1_500)))
        {
            List<Task> confirms = [];
            for (var left = Random.Next(1, 7); left > 0; left--, await Delay(Random.Next(4)))
                confirms.Add(PublishOneAsync(channel));
            await Task.WhenAll(confirms);
        }
    }

    private async Task PublishOneAsync(AmqpChannel channel)
    {
        var (name, isDelayed) = (history.Queue.Name, history.Queue.IsDelayedExchange);
        var priority = Random.Next(5);
        int? ttlMs =
            !_setsTtls || Random.Next(2) == 0 ? null : Random.GetItems([0, Random.Next(3_000), Random.Next(3_000), LongTtlMs], 1)[0];
        var message = history.Publish(WorldMs, priority, ttlMs, isDelayed ? Random.Next(1, Random.Next(2) == 0 ? 300 : 8_000) : 0);
        var properties = new Table { ["priority"] = priority };
        if (ttlMs is not null)
            properties["expiration"] = $"{ttlMs}";
        if (isDelayed)
            properties["headers"] = new Table { ["x-delay"] = message.DelayMs };
        var body = $"{name}-{$"{message.Number}".PadLeft(QueueDeclaration.BodyBytes - name.Length - 1, '0')}";
        World.Trace($"{Name}: {body} has priority {priority}, TTL {ttlMs}, delay {message.DelayMs}");
        if (await channel.PublishAsync(isDelayed ? name : "", name, body, properties))
            message.ConfirmedMs = WorldMs;
        else
            message.NackedMs = WorldMs;
        World.Trace($"{Name}: {body} is {(message.NackedMs is null ? "confirmed" : "refused")}");
    }
}
