using LogCluster.Admin.Health;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl cluster check</c>: evaluates the production checklist, and prints each item's result and remedy.</summary>
internal static class ClusterCheckCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var skip = Parameter.Repeatable("--skip", "POINT,...", "Skip checks whose risk you accept.");
        return new LogctlCommand(
            "check",
            "Check production readiness, and show how to fix each finding. Exits with 1 if a check fails.",
            "logctl cluster check",
            "logctl cluster check --skip tls,racks -o json"
        )
        {
            skip,
        }.WithAction(common, async context =>
        {
            var points = PointsWithout([.. context.Get(skip)!.SelectMany(names => names.Split(','))]);
            return Show(context, points, await ClusterFacts.ReadAsync(context.Admin, context.Cancellation));
        });
    }

    private static List<ChecklistItem> PointsWithout(string[] skipped)
    {
        var all = Enum.GetValues<ChecklistItem>();
        var names = Array.ConvertAll(all, ChecklistText.NameOf);
        return skipped.Except(names, StringComparer.Ordinal).FirstOrDefault() is { } unknown
            ? throw new WrongCommandLineException($"--skip {unknown}: valid checks are {string.Join(", ", names)}.")
            : [.. all.ExceptBy(skipped, ChecklistText.NameOf, StringComparer.Ordinal)];
    }

    private static int Show(CommandContext context, List<ChecklistItem> points, ClusterFacts cluster)
    {
        var exitCode = ExitCode.Done;
        var isTable = context.Format == OutputFormat.Table;
        using var rows = isTable
            ? context.Rows("point", "state", "details")
            : context.Rows("point", "state", "details", "remedy", "faults");
        foreach (var point in points)
        {
            var faults = ProductionChecklist.FaultsOf(point, cluster);
            var (details, remedy) = ChecklistText.Of(point, faults);
            Shown state =
                remedy is null ? new("ok", Tone: Tone.Good)
                : point.IsAdvice() ? new("warning", Tone: Tone.Warning)
                : new("problem", "PROBLEM", Tone.Bad);
            if (state.Tone == Tone.Bad)
                exitCode = ExitCode.Failed;
            object?[] cells = [ChecklistText.NameOf(point), state, details];
            rows.Write(isTable ? cells : [.. cells, remedy, faults]);
            if (isTable && remedy is not null)
                rows.Write("", "", remedy);
        }

        return exitCode;
    }
}
