using LogCluster.Protocol;

namespace LogCluster.Wording;

/// <summary>Builds the sentences that describe a standby cluster.</summary>
public static class StandbyText
{
    /// <summary>Returns the role, the last promotion, the sync point and the problems of a standby.</summary>
    public static IEnumerable<string> StatusOf(StandbyReport report) =>
        new IEnumerable<string?>[]
        {
            [RoleOf(report.State)],
            report.State is { Role: StandbyRole.None or StandbyRole.Verifying, Promotion: { IsDecided: true } last } ? OutcomeOf(last) : [],
            [report.State.Role == StandbyRole.Promoting ? null : FenceOf(report.State), SyncPointOf(report)],
            report.Problems,
            [report.IsReady ? null : RemainderOf(report), RetryOf(report)],
            report.Notes,
        }
            .SelectMany(sentences => sentences)
            .OfType<string>();

    public static string ProblemOf(StandbyReport.StandbyTopic topic) =>
        topic.Status == CopyStatus.Blocked ? $"{topic.Problem}; run logctl standby resync {SafeText.Arguments(topic.Name)}" : topic.Problem;

    public static IEnumerable<string> OutcomeOf(StandbyState.PromotionOutcome outcome)
    {
        if (outcome.IsDecided)
        {
            var origin =
                outcome.PointTimeMs < 0 ? "without a sync point."
                : outcome.IsSwitchover ? $"from the final sync point of {TimeText.ToIso(outcome.PointTimeMs)}."
                : $"from the sync point of {TimeText.ToIso(outcome.PointTimeMs)}. Kept {Plural.Of(outcome.KeptOffsets, "later record")}; "
                    + "any other later writes are lost.";
            yield return $"Promoted {CountOf(outcome.TopicCount, outcome.QueueCount)} {origin}";
        }

        if (outcome.DiscardedOffsets > 0)
            yield return $"Discarded {Plural.Of(outcome.DiscardedOffsets, "record")} to keep transactions whole, "
                + "and saved them as *.log.truncated in the log directories.";
        foreach (var sentence in outcome.Notes.Concat(outcome.Problems.Select(problem => $"Problem: {problem}")))
            yield return sentence;
    }

    public static string CountOf(int topicCount, int queueCount) =>
        $"{Plural.Of(topicCount, "topic")} and {Plural.Of(queueCount, "queue")}";

    public static string SourceOf(StandbyState state) =>
        $"{(state.IsKafka ? "Kafka" : "LogCluster")} cluster {state.SourceClusterId} at {state.Source}";

    public static string? FenceOf(StandbyState state) =>
        state.AwaitsFence
            ? $"This cluster fences {state.Source} as soon as it responds. To cancel that, run: logctl standby stop --execute"
            : null;

    public static string? RetryOf(StandbyReport report) => report.RetryReason.Length > 0 ? $"Retrying: {report.RetryReason}." : null;

    public static string? RemainderOf(StandbyReport report)
    {
        var topics = report.Topics.FindAll(topic => topic.Status != CopyStatus.Blocked);
        return topics.Sum(topic => topic.LagOffsets) is > 0 and var count
            ? $"Copied {Units.Size(topics.Sum(topic => topic.SizeBytes))}; "
                + $"{Plural.Of(count, "offset")} and about {Units.Size(topics.Sum(topic => topic.RemainingBytes))} remain."
            : null;
    }

    public static string RoleOf(StandbyState state) =>
        state.Role switch
        {
            StandbyRole.None => "This cluster is not a standby.",
            StandbyRole.Fenced => "This cluster is fenced, and rejects writes. To follow the new primary, run: logctl standby start SOURCE",
            StandbyRole.Following => $"Following {SourceOf(state)}.",
            StandbyRole.Switching => $"Switching over from {SourceOf(state)}.",
            StandbyRole.Cancelling =>
                "A switchover has failed. The source may reject writes until this cluster reaches it, or until you run there: "
                    + "logctl standby unfence --execute",
            _ when state.Promotion is { IsCompared: true } =>
                "This cluster is promoted, except for the listed topics. Each is promoted when its replicas return.",
            _ => "This cluster is being promoted.",
        };

    private static string? SyncPointOf(StandbyReport report) =>
        report.PointTimeMs < 0
            ? null
            : $"The last sync point is {Units.Duration(report.PointAgeMs / 1000.0)} old. "
                + $"A failover now loses at most the writes since {TimeText.ToIso(report.PointTimeMs)}"
                + (report.Topics.Exists(topic => topic.Problem.Length > 0) ? ", except in the topics with a problem." : ".");
}
