using LogCluster.Chaos.Checks;
using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Reports;

/// <summary>What a trial did, in numbers. Those of several trials can be added.</summary>
/// <param name="Acknowledged">Records that were acknowledged with acks=all. The checker looked for each of them.</param>
/// <param name="LeaderOnly">Records that were acknowledged with acks=1, which a leader may lose when it dies.</param>
/// <param name="LeaderOnlyLost">How many of these are gone; none is counted in an interrupted trial.</param>
/// <param name="LongestWaitMs">The longest time that a client had to wait, faults that stop the service excepted.</param>
/// <param name="Waiting">That client.</param>
internal sealed record Figures(
    int Trials,
    int Faults,
    long Acknowledged,
    long Unknown,
    long LeaderOnly,
    long LeaderOnlyLost,
    long Read,
    long Commits,
    long Transactions,
    long LongestWaitMs,
    string Waiting
)
{
    public static Figures None { get; } = new(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, "");

    public static Figures Of(History history)
    {
        var acknowledged = history
            .Of<Produced>()
            .Where(produced => produced.Outcome == Outcome.Ok)
            .ToLookup(produced => history.ProducerOf(produced.Client).Acks);
        var longest = Availability.Silences(history).MaxBy(silence => silence.Ms);
        return new Figures(
            1,
            history.Of<FaultInjected>().Count(),
            acknowledged[-1].LongCount(),
            history.Of<Produced>().LongCount(produced => produced.Outcome == Outcome.Unknown),
            acknowledged[1].LongCount(),
            acknowledged[1].LongCount(produced => history.HasEnd && !history.Places.Contains(produced.Value)),
            history.Of<RecordRead>().LongCount(),
            history.Of<OffsetCommit>().LongCount(),
            history.Of<TransactionEnded>().LongCount(transaction => transaction.Outcome == Outcome.Ok),
            longest?.Ms ?? 0,
            longest?.Client ?? ""
        );
    }

    public static Figures operator +(Figures one, Figures other) =>
        new(
            one.Trials + other.Trials,
            one.Faults + other.Faults,
            one.Acknowledged + other.Acknowledged,
            one.Unknown + other.Unknown,
            one.LeaderOnly + other.LeaderOnly,
            one.LeaderOnlyLost + other.LeaderOnlyLost,
            one.Read + other.Read,
            one.Commits + other.Commits,
            one.Transactions + other.Transactions,
            Math.Max(one.LongestWaitMs, other.LongestWaitMs),
            one.LongestWaitMs > other.LongestWaitMs ? one.Waiting : other.Waiting
        );

    public override string ToString() =>
        Acknowledged + Unknown == 0
            ? $"{Faults} faults"
            : $"{Faults} faults; {Acknowledged:N0} records acknowledged with acks=all, {Unknown:N0} with an unknown outcome, "
                + $"{LeaderOnlyLost:N0} of {LeaderOnly:N0} with acks=1 lost; {Read:N0} read, {Commits:N0} commits, "
                + $"{Transactions:N0} transactions; longest wait {LongestWaitMs / 1000.0:F1} s, by {Waiting}";
}
