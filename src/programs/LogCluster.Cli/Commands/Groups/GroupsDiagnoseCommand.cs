using System.CommandLine;
using LogCluster.Admin.Diagnosis;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Rules.Diagnosis;

namespace LogCluster.Cli.Commands.Groups;

/// <summary><c>logctl groups diagnose</c>: shows each group's status, worst first, and the partitions that cause it.</summary>
internal static class GroupsDiagnoseCommand
{
    private const int EvidenceRowsMax = 10;

    public static LogctlCommand Create(CommonOptions common)
    {
        var names = GroupArgument.Many();
        var partitions = new Option<bool>("--partitions") { Description = "Show one row per partition, with its own status." };
        var observe = Parameter.WithValue<string?>(
            "--observe",
            "DURATION",
            "On Apache Kafka, observe all groups for this long (at least four commit intervals). Default: "
                + "only lagging groups, for up to 2m."
        );
        return new LogctlCommand(
            "diagnose",
            "Explain why groups are lagging or stuck, and suggest a fix.",
            "logctl groups diagnose",
            "logctl groups diagnose billing --partitions -o json"
        )
        {
            names,
            partitions,
            observe,
        }.WithAction(common, async context =>
        {
            TimeSpan? observation = context.Get(observe) is { } text
                ? Units.ParseDuration(text) ?? throw new WrongCommandLineException($"--observe {text}: use a duration such as 30s or 5m.")
                : null;
            var groups = await context.Admin.Groups.DescribeManyAsync(
                await context.Queues.GroupsAsync(context.Get(names)),
                context.Cancellation
            );
            var diagnosed = await new GroupDiagnosis(context.Admin, context.Cancellation).RunAsync(groups, observation);
            if (context.Get(partitions))
                ShowEvidence(context, diagnosed, int.MaxValue);
            else if (context.Format == OutputFormat.Table && diagnosed.Count > 0)
                diagnosed.ForEach(group => Tell(context, group, withEvidence: group.Status.IsProblem || context.Get(names).Length > 0));
            else
                ShowStatuses(context, diagnosed);
        });
    }

    private static void Tell(CommandContext context, DiagnosedGroup group, bool withEvidence)
    {
        var text = GroupStatusText.Of(group);
        context.Output.WriteLine(SafeText.Escape(withEvidence ? text.Sentence : $"{text}"));
        if (!withEvidence)
            return;
        ShowEvidence(context, [group], EvidenceRowsMax);
        context.Output.WriteLine(text.Next is null ? "" : $"Next: {SafeText.Escape(text.Next)}\n");
    }

    private static void ShowStatuses(CommandContext context, List<DiagnosedGroup> groups)
    {
        using var rows = context.List("No groups.", "group", "verdict", "problem", "sentence", "next");
        foreach (var (status, text) in groups.Select(group => (group.Status, GroupStatusText.Of(group))))
            rows.Write(status.Sample.Group, $"{status.Condition}", status.IsProblem, text.Sentence, text.Next);
    }

    private static void ShowEvidence(CommandContext context, List<DiagnosedGroup> groups, int rowsMax)
    {
        using var rows = context.Rows(
            "group",
            "topic",
            "partition",
            "verdict|status",
            "committed",
            "end",
            "lag",
            "lagSeconds|behind",
            "stillSeconds|still",
            "readPerSecond|read/s",
            "writtenPerSecond|written/s",
            "client"
        );
        foreach (var (group, _, partitions) in groups.Select(group => group.Status))
        {
            foreach (var one in partitions.Take(rowsMax))
            {
                var lag = one.Sample.Lag;
                rows.Write(
                    group.Group,
                    lag.Partition.Topic,
                    lag.Partition.Partition,
                    Shown.Status(one.Condition > Condition.Held, $"{one.Condition}"),
                    lag.Committed,
                    lag.EndOffset,
                    lag.Records,
                    Shown.Seconds(lag.LagSeconds),
                    Shown.Seconds((group.AtMs - one.StillSinceMs) / 1000.0),
                    Rate(one.ReadPerSecond),
                    Rate(one.WrittenPerSecond),
                    one.Member?.Client
                );
            }
        }

        static Shown Rate(double? rate) => new(rate, $"{rate:0.#}");
    }
}
