using LogCluster.Chaos.Histories;

namespace LogCluster.Chaos.Checks;

/// <summary>A violation, with the records or times that show it.</summary>
internal sealed record Finding(string Rule, string Text);

/// <summary>Applies every rule to a history. The rules know nothing but the history.</summary>
internal static class Checker
{
    private static readonly (string Name, Func<History, IEnumerable<string>> Find)[] All =
    [
        ("lost write", IfEnded(RecordRules.LostWrites)),
        ("duplicate", RecordRules.Duplicates),
        ("reordering", RecordRules.Reordering),
        ("aborted read", RecordRules.AbortedReads),
        ("torn transaction", IfEnded(RecordRules.TornTransactions)),
        ("copied twice or never", IfEnded(CopyRules.Violations)),
        ("gap", IfEnded(ReaderRules.Gaps)),
        ("read above the high watermark", IfEnded(ReaderRules.UncommittedReads)),
        ("committed offset went back", CommittedOffsetRules.Setbacks),
        ("broken queue", DeliveryRules.OfQueue),
        ("broken exchange", DeliveryRules.OfExchange),
        ("broken AMQP queue", AmqpQueueRules.Violations),
        ("wrong end of an AMQP message", AmqpLimitRules.Violations),
        ("unavailability", Availability.Violations),
        ("non-convergence", ConvergenceRules.Violations),
        ("node ended", ConvergenceRules.EndedNodes),
        ("client ended", ConvergenceRules.EndedClients),
        ("unexpected failure", ConvergenceRules.Failures),
    ];

    public static IReadOnlyList<string> Rules { get; } = [.. All.Select(rule => rule.Name)];

    /// <summary>For rules that compare with what the partitions have at the end.</summary>
    private static Func<History, IEnumerable<string>> IfEnded(Func<History, IEnumerable<string>> rule) =>
        history => history.HasEnd ? rule(history) : [];

    public static IReadOnlyList<Finding> Check(History history) =>
        [.. All.SelectMany(rule => rule.Find(history).Select(text => new Finding(rule.Name, text)))];
}
