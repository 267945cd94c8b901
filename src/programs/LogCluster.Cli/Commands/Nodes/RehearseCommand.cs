using System.Globalization;
using LogCluster.Admin.Outages;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Nodes;

/// <summary><c>logctl rehearse</c>: predicts what an outage would stop, and changes nothing.</summary>
internal static class RehearseCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var stop = Parameter.Repeatable("--stop", "NODE,...", "The nodes that stop.");
        var racks = Parameter.Repeatable("--stop-rack", "RACK", "A rack whose brokers stop; repeatable.");
        var disks = Parameter.Repeatable("--lose-disk", "NODE,...", "The nodes that stop, and lose all their data.");
        return new LogctlCommand(
            "rehearse",
            "Predict what an outage would stop, without changing anything. Without options, try each node and each rack. "
                + "Exits with 1 if anything would stop or be lost.",
            "logctl rehearse",
            "logctl rehearse --stop 2,3",
            "logctl rehearse --stop-rack b",
            "logctl rehearse --lose-disk 3 -o json"
        )
        {
            stop,
            racks,
            disks,
        }.WithAction(common, async context =>
        {
            var scenario = new OutageScenario(ParseNodes(context.Get(stop)!), context.Get(racks)!, ParseNodes(context.Get(disks)!));
            var rehearsal = await Rehearsal.ReadAsync(context.Admin);
            List<OutageReport> reports;
            if (scenario.IsEmpty)
            {
                reports = rehearsal.TryEach();
                ShowEach(context, reports);
            }
            else
            {
                var effects = await OutageEffects.ReadAsync(context.Admin, rehearsal, scenario, context.Cancellation);
                reports = [effects.Report];
                Show(context, effects);
            }

            await context.Output.FlushAsync(context.Cancellation);
            foreach (var note in OutageText.NotesOf(rehearsal, reports.Exists(report => report.Scenario.Racks.Count > 0)))
                CommandContext.Errors.WriteLine(note);
            if (scenario.IsEmpty && reports.Find(report => !report.IsSafe) is { Scenario: var first })
                CommandContext.Errors.WriteLine($"For details, run: logctl rehearse {OptionOf(first)}");
            return reports.TrueForAll(report => report.IsSafe) ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static string OptionOf(OutageScenario single) =>
        single.Racks is [var rack] ? SafeText.Option("--stop-rack", rack) : $"--stop {single.Nodes[0]}";

    private static int[] ParseNodes(string[] lists) =>
        [
            .. lists
                .SelectMany(list => list.Split(',', StringSplitOptions.TrimEntries))
                .Select(text =>
                    int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var id)
                        ? id
                        : throw new WrongCommandLineException($"'{text}' is not a node id. For a rack, use --stop-rack.")
                ),
        ];

    private static Shown StateOf(bool isProblem) => isProblem ? new("problem", "PROBLEM", Tone.Bad) : new("ok", Tone: Tone.Good);

    private static void ShowEach(CommandContext context, List<OutageReport> reports)
    {
        using var rows = context.Rows("outage", "state", "controllers", "noWrites", "offline", "dataLoss");
        foreach (var report in reports)
            rows.Write(
                $"{report.Scenario}",
                StateOf(!report.IsSafe),
                OutageText.QuorumOf(report),
                report.CountOf(OutageImpact.NoWrites),
                report.CountOf(OutageImpact.Offline),
                report.CountOf(OutageImpact.DataLoss)
            );
    }

    private static void Show(CommandContext context, OutageEffects effects)
    {
        string[] columns = ["kind", "name", "state", "effect"];
        var isTable = context.Format == OutputFormat.Table;
        using var rows = context.Rows(isTable ? columns : [.. columns, "partitions"]);
        foreach (var line in OutageText.LinesOf(effects))
        {
            object?[] cells = [line.Kind, line.Name, StateOf(line.IsProblem), line.Effect];
            rows.Write(isTable ? cells : [.. cells, line.Partitions]);
        }
    }
}
