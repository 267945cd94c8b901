using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>The guarantees of a queue and of an exchange.</summary>
internal static class DeliveryRules
{
    /// <summary>The time in which an exchange records that it has delivered a message.</summary>
    private const int ProgressDelayMsMax = 1_000;

    public static IEnumerable<string> OfQueue(History history) =>
        history
            .Of<QueueDrained>()
            .SelectMany(end =>
                QueueApplication.Violations(
                    end.Values,
                    history.Of<Delivered>().Select(one => (one.Record, one.IsConfirmed)),
                    WithoutRepeats(end.DeadLetters, history.Of<SwitchedOver>().Count()),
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
                [_, _, ..] times when !times.SkipLast(1).All(MayRepeat) => "arrived twice",
                [_] when hasOneClock && message.IsCancelled => "arrived although it was cancelled in time",
                [var atMs] when hasOneClock && atMs < message.DueMs => "arrived early",
                _ => null,
            };
            if (broken is not null)
                yield return $"{message.Value} {broken}";
        }

        // The fence of a switchover may separate a delivery from the record of its progress, so the new primary repeats it.
        bool MayRepeat(long atMs) => history.Of<SwitchedOver>().Any(one => atMs >= one.StartMs - ProgressDelayMsMax && atMs <= one.EndMs);
    }

    /// <summary>Each switchover may send the dead letter again that was in flight at its fence. More repeats remain violations.</summary>
    private static IEnumerable<string> WithoutRepeats(IReadOnlyCollection<string> letters, int switchoverCount) =>
        letters.Distinct(StringComparer.Ordinal).ToList() is var distinct && letters.Count - distinct.Count <= switchoverCount
            ? distinct
            : letters;
}
