using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>
/// The guarantees of durable AMQP queues. Each queue has one publisher, which numbers its messages and repeats none, and one consumer at a
/// time. No rule asks when a failover happened, because a busy machine causes some of its own.
/// </summary>
internal static class AmqpQueueRules
{
    /// <summary>Keeps a broken backlog from filling the memory with findings.</summary>
    private const int FindingsPerQueueMax = 100;

    public static IEnumerable<string> Violations(History history)
    {
        var deliveries = history.Of<AmqpReceived>().ToLookup(run => run.Queue, StringComparer.Ordinal);
        var closed = history.Of<AmqpDisconnected>().Where(end => end.Reason is null).Select(end => end.Connection).ToHashSet();
        var isDrained = history.Of<ClientsStopped>().Any();
        return from queue in history.Of<AmqpConfirmed>().GroupBy(run => run.Queue, StringComparer.Ordinal)
            from violation in OfQueue([.. queue], [.. deliveries[queue.Key]], closed, isDrained).Take(FindingsPerQueueMax)
            select $"message {violation.Number} of {queue.Key} {violation.Text}";
    }

    private static IEnumerable<(int Number, string Text)> OfQueue(
        List<AmqpConfirmed> confirms,
        List<AmqpReceived> deliveries,
        HashSet<int> closed,
        bool isDrained
    )
    {
        var fates = new Fate[confirms.Select(run => run.First + run.Count).Concat(deliveries.Select(run => run.First + run.Count)).Max()];
        foreach (var number in confirms.SelectMany(run => Enumerable.Range(run.First, run.Count)))
            fates[number].IsConfirmed = true;
        (int Connection, int Number) last = default;
        foreach (var run in deliveries)
        {
            foreach (var number in Enumerable.Range(run.First, run.Count))
            {
                var fate = fates[number];
                if (fate.Receiver != 0 && !run.IsRedelivered)
                    yield return (number, "came again without the flag redelivered");
                else if (fate.Receiver == run.Connection)
                    yield return (number, "came twice on one channel");
                else if (closed.Contains(fate.Settler))
                    yield return (number, "returned after its acknowledgement and a confirmed close");
                else if (fate.IsConfirmed && last.Connection == run.Connection && number < last.Number)
                    yield return (number, $"came after message {last.Number}");

                // A message without a confirm may reach the queue after those of the publisher's next connection.
                last = fate.IsConfirmed ? (run.Connection, number) : last;
                fates[number] = fate with { Receiver = run.Connection, Settler = run.IsSettled ? run.Connection : fate.Settler };
            }
        }

        foreach (var (number, _) in fates.Index().Where(one => isDrained && one.Item is { IsConfirmed: true, Settler: 0 }))
            yield return (number, "is lost");
    }

    /// <summary>The last connections that got a message and that settled it; 0 for none.</summary>
    private record struct Fate(bool IsConfirmed, int Receiver, int Settler);
}
