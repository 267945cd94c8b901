using LogCluster.Chaos.Histories;
using LogCluster.Simulation.Amqp.Fates;

namespace LogCluster.Chaos.Checks;

/// <summary>Applies the simulator's <see cref="FateRules"/> to TTLs, limits, priorities, dead letters and delays of AMQP.</summary>
internal static class AmqpLimitRules
{
    /// <summary>Only a trial that has ended has read the archive.</summary>
    public static IEnumerable<string> Violations(History history)
    {
        HistoryEvent[] events =
        [
            .. history.Of<AmqpDeclared>(),
            .. history.Of<AmqpPublished>(),
            .. history.Of<AmqpConsumed>(),
            .. history.Of<AmqpForwarded>(),
        ];
        return from end in history.Of<ClientsStopped>()
            from queue in Replay(events)
            from violation in FateRules.Violations(queue, end.AtMs)
            select violation;
    }

    /// <summary>All publishers must have ended. No fault takes power, and a busy machine causes failovers of its own.</summary>
    public static List<QueueHistory> Replay(IReadOnlyCollection<HistoryEvent> events)
    {
        var queues = events
            .OfType<AmqpDeclared>()
            .ToDictionary(one => one.Queue.Name, one => new QueueHistory(one.Queue, AmqpWeather.Rough), StringComparer.Ordinal);
        foreach (var published in events.OfType<AmqpPublished>())
        {
            var message = queues[published.Queue].Publish(published.SentMs, published.Priority, published.TtlMs, published.DelayMs);
            (message.ConfirmedMs, message.NackedMs) = (published.ConfirmedMs, published.NackedMs);
        }

        foreach (var visit in events.OfType<AmqpConsumed>())
        {
            var queue = queues[visit.Queue];
            var channel = queue.Open(visit.OpenedMs);
            channel.ClosedMs = visit.ClosedMs;
            foreach (var (number, askedMs, isRedelivered, returnCount, outcome, settledMs) in visit.Deliveries)
                queue.Add(
                    new(queue.Messages[number], channel, askedMs, isRedelivered, returnCount) { Outcome = outcome, SettledMs = settledMs }
                );
        }

        foreach (var (name, arrival, isArchived) in events.OfType<AmqpForwarded>())
            (isArchived ? queues[name].Archive : queues[name].Messages[arrival.Number].Arrivals).Add(arrival);
        return [.. queues.Values];
    }
}
