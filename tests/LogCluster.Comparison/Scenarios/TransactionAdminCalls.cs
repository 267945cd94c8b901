using static LogCluster.Comparison.Scenarios.TransactionRequests;

namespace LogCluster.Comparison.Scenarios;

/// <summary>
/// ListTransactions and DescribeTransactions, on the transactions of the earlier calls, and the topic of the coordinators.
/// </summary>
internal static class TransactionAdminCalls
{
    public static void Add(CallList calls)
    {
        calls.AddVersions("all transactions", 0, 2, (_, _) => List());
        foreach (
            var state in new[]
            {
                "Empty",
                "Ongoing",
                "PrepareCommit",
                "PrepareAbort",
                "CompleteCommit",
                "CompleteAbort",
                "Dead",
                "PrepareEpochFence",
                "ongoing",
                "",
            }
        )
            calls.Add($"in state '{state}'", 2, List(states: [state]));
        calls.Add("in several states", 2, List(states: ["Ongoing", "no such state", "Empty", "no such state"]));
        calls.Add("of a producer", 2, peer => List(producers: [IdOf(peer, "by id"), IdOf(peer, "other")]));
        calls.Add("of an unknown producer", 2, List(producers: [123_456_789]));
        calls.AddVersions("that take long", 1, 2, (_, _) => List(durationMs: 3_600_000));
        calls.AddVersions("of any duration", 1, 2, (_, _) => List(durationMs: 0));
        calls.Add("of a negative duration", 2, List(durationMs: -5));
        foreach (var pattern in new[] { "ends .", "ends", ".*5", "", "[", "(a)\\1", "a(?=b)", "(?i)ENDS .", "\\Qends 1\\E" })
            calls.Add($"by the pattern '{pattern}'", 2, List(pattern: pattern));
        calls.Add("by state and pattern", 2, List(states: ["CompleteCommit"], pattern: "ends .*"));
        calls.Add("no transactions", 0, Describe());
        calls.Add("transactions of many kinds", 0, Describe("ends 5", "nobody's", "", "by id", "ends 5"));
        calls.Add("configs of the topic of the transactions", 4, Requests.Describe(Requests.Topic, "__transaction_state"));
    }
}
