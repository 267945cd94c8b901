using System.Diagnostics;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Protocol;
using static LogCluster.Cli.Commands.Backups.BackupOptions;
using static LogCluster.Wording.StandbyText;

namespace LogCluster.Cli.Commands.Backups;

/// <summary>Prints the reports of <c>logctl standby</c>. Methods that return a number return the exit code.</summary>
internal static class StandbyOutput
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(15);

    public static string CountOf(StandbyReport report) =>
        StandbyText.CountOf(report.Topics.Count(topic => !topic.IsOfQueue), report.Topics.Count(topic => topic.IsOfQueue));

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
                rows.Write(topic.Name, state, isBlocked ? null : topic.LagOffsets, Shown.Bytes(topic.SizeBytes), ProblemOf(topic));
            }
        }

        foreach (var sentence in StatusOf(report))
            Say(context, sentence);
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
        foreach (var sentence in OutcomeOf(outcome))
            Say(context, sentence);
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
}
