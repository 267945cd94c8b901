using System.Diagnostics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;
using static LogCluster.Cli.Commands.Backups.BackupOptions;

namespace LogCluster.Cli.Commands.Backups;

/// <summary>Prints the reports of <c>logctl standby</c>. Methods that return a number return the exit code.</summary>
internal static class StandbyOutput
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(15);

    public static string CountOf(StandbyReport report) =>
        CountOf(report.Topics.Count(topic => !topic.IsOfQueue), report.Topics.Count(topic => topic.IsOfQueue));

    /// <summary>Returns a callback that periodically says what a long command is waiting for.</summary>
    public static Action<StandbyReport> ProgressOf(CommandContext context)
    {
        var shown = Stopwatch.StartNew();
        return report =>
        {
            if (shown.Elapsed < ProgressInterval || (RetryOf(report) ?? RemainderOf(report)) is not { } sentence)
                return;
            shown.Restart();
            Say(context, sentence);
        };
    }

    public static void ShowStatus(CommandContext context, StandbyReport report)
    {
        using (var rows = context.Rows("topic", "state", "lag", "bytes|size", "problem"))
        {
            foreach (var topic in report.Topics)
            {
                var isBlocked = topic.Status == CopyStatus.Blocked;
                var state = Shown.Status(topic.Problem.Length > 0, topic.Status.ToString().ToLowerInvariant());
                rows.Write(
                    topic.Name,
                    state,
                    isBlocked ? null : topic.LagOffsets,
                    Shown.Bytes(topic.SizeBytes),
                    isBlocked ? $"{topic.Problem}; run logctl standby resync {topic.Name}" : topic.Problem
                );
            }
        }

        Say(context, RoleOf(report.State));
        if (report.State is { Role: StandbyRole.None or StandbyRole.Verifying, Promotion: { IsDecided: true } last })
            ShowOutcome(context, last);
        if (report.State.Role != StandbyRole.Promoting && FenceOf(report.State) is { } fence)
            Say(context, fence);
        if (report.PointTimeMs >= 0)
            Say(
                context,
                $"The last sync point is {Units.Duration(report.PointAgeMs / 1000.0)} old. "
                    + $"A failover now loses at most the writes since {TimeText.ToIso(report.PointTimeMs)}"
                    + (report.Topics.Exists(topic => topic.Problem.Length > 0) ? ", except in the topics with a problem." : ".")
            );
        Conclude(context, report, [.. report.Problems, report.IsReady ? null : RemainderOf(report), RetryOf(report)]);
    }

    /// <summary>Shows what <c>start</c> or <c>resync</c> keeps, discards and copies.</summary>
    public static int ShowPlan(CommandContext context, StandbyRequest request, StandbyReport report)
    {
        var state = report.State;
        using (var rows = context.Rows("topic", "commonOffsets", "discarded", "offsetsToCopy", "bytes|size", "note"))
        {
            foreach (var topic in report.Topics)
                rows.Write(
                    topic.Name,
                    topic.CommonOffsets,
                    Shown.BadIf(topic.DiscardedOffsets > 0, topic.DiscardedOffsets),
                    topic.LagOffsets,
                    Shown.Bytes(state.IsKafka ? null : topic.RemainingBytes),
                    topic.Problem.Length > 0 ? $"replaced in full, because {topic.Problem}" : ""
                );
        }

        var users = $"{(state.WithUsers ? "with" : "without")} {(state.IsKafka ? "ACLs" : "users and permissions")}";
        return Conclude(
            context,
            report,
            request.Command == StandbyCommand.Start
                ? $"{(request.Execute ? "Following" : "Would follow")} {SourceOf(state)}, {users}."
                : null,
            request.Execute ? "To wait for the copy, run: logctl standby status --wait 1h" : null
        );
    }

    /// <summary>Shows the preview or the outcome of a switchover or failover.</summary>
    public static int ShowPromotion(CommandContext context, StandbyRequest request, StandbyReport report)
    {
        if (!request.Execute)
        {
            ShowStatus(context, report);
            return ExitCode.Done;
        }

        var outcome = report.State.Promotion!;
        ShowOutcome(context, outcome);
        Say(
            context,
            !outcome.IsDecided ? RoleOf(report.State)
                : outcome.IsSwitchover ? "Move the clients to this cluster now."
                : request.IsDrill ? "The source is not affected. To end the drill, repeat your logctl standby start command."
                : "Move the clients to this cluster, and keep them away from the source."
        );
        if (outcome is { IsDecided: true, IsSwitchover: false } && !request.IsDrill)
            Say(
                context,
                FenceOf(report.State) ?? "Unless a LogCluster source is fenced already, run there: logctl standby fence --execute"
            );
        var hasDeferred = report is { State.Role: StandbyRole.Verifying, Topics: [_, ..] };
        if (hasDeferred)
            Say(context, $"Problem: {FindingText.OfDeferred(report.Topics.ConvertAll(topic => topic.Name))}");
        return outcome is { IsDecided: true, Problems: [] } && !hasDeferred ? ExitCode.Done : ExitCode.Failed;
    }

    /// <summary>Prints the sentences that are not null, and the notes of a report.</summary>
    public static int Conclude(CommandContext context, StandbyReport report, params string?[] sentences)
    {
        foreach (var sentence in sentences.OfType<string>().Concat(report.Notes))
            Say(context, sentence);
        return ExitCode.Done;
    }

    private static void ShowOutcome(CommandContext context, StandbyState.PromotionOutcome outcome)
    {
        if (outcome.IsDecided)
        {
            var origin =
                outcome.PointTimeMs < 0 ? "without a sync point."
                : outcome.IsSwitchover ? $"from the final sync point of {TimeText.ToIso(outcome.PointTimeMs)}."
                : $"from the sync point of {TimeText.ToIso(outcome.PointTimeMs)}. Kept {Plural.Of(outcome.KeptOffsets, "later record")}; "
                    + "any other later writes are lost.";
            Say(context, $"Promoted {CountOf(outcome.TopicCount, outcome.QueueCount)} {origin}");
        }

        if (outcome.DiscardedOffsets > 0)
            Say(
                context,
                $"Discarded {Plural.Of(outcome.DiscardedOffsets, "record")} to keep transactions whole, "
                    + "and saved them as *.log.truncated in the log directories."
            );
        foreach (var sentence in outcome.Notes.Concat(outcome.Problems.Select(problem => $"Problem: {problem}")))
            Say(context, sentence);
    }

    private static string CountOf(int topicCount, int queueCount) =>
        $"{Plural.Of(topicCount, "topic")} and {Plural.Of(queueCount, "queue")}";

    private static string SourceOf(StandbyState state) =>
        $"{(state.IsKafka ? "Kafka" : "LogCluster")} cluster {state.SourceClusterId} at {state.Source}";

    private static string? FenceOf(StandbyState state) =>
        state.AwaitsFence
            ? $"This cluster fences {state.Source} as soon as it responds. To cancel that, run: logctl standby stop --execute"
            : null;

    private static string? RetryOf(StandbyReport report) => report.RetryReason.Length > 0 ? $"Retrying: {report.RetryReason}." : null;

    private static string? RemainderOf(StandbyReport report)
    {
        var topics = report.Topics.FindAll(topic => topic.Status != CopyStatus.Blocked);
        return topics.Sum(topic => topic.LagOffsets) is > 0 and var count
            ? $"Copied {Units.Size(topics.Sum(topic => topic.SizeBytes))}; "
                + $"{Plural.Of(count, "offset")} and about {Units.Size(topics.Sum(topic => topic.RemainingBytes))} remain."
            : null;
    }

    private static string RoleOf(StandbyState state) =>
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
}
