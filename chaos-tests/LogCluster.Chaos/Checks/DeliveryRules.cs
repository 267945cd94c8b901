using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>The guarantees of a queue and of an exchange.</summary>
internal static class DeliveryRules
{
    public static IEnumerable<string> OfQueue(History history) =>
        history
            .Of<QueueDrained>()
            .SelectMany(end =>
                QueueApplication.Violations(
                    end.Values,
                    history.Of<Delivered>().Select(one => (one.Record, one.IsConfirmed)),
                    end.DeadLetters,
                    isOrdered: true
                )
            );

    public static IEnumerable<string> OfExchange(History history)
    {
        if (history.Of<ExchangeDrained>().FirstOrDefault() is not { } end)
            yield break;
        var arrivals = end.Arrivals.ToLookup(arrival => arrival.Value, arrival => arrival.AtMs, StringComparer.Ordinal);
        // The promises about time hold by the clock of the leader.
        var hasOneClock = !history.Of<FaultInjected>().Any(fault => fault.Name.StartsWith("clock", StringComparison.Ordinal));
        foreach (var message in history.Of<Scheduled>())
        {
            var broken = arrivals[message.Value].ToList() switch
            {
                [] when message.IsOwed => "is lost",
                [_, _, ..] => "arrived twice",
                [_] when hasOneClock && message.IsCancelled => "arrived although it was cancelled in time",
                [var atMs] when hasOneClock && atMs < message.DueMs => "arrived early",
                _ => null,
            };
            if (broken is not null)
                yield return $"{message.Value} {broken}";
        }
    }
}
