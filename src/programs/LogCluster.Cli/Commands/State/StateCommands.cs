using System.CommandLine;
using LogCluster.Admin.DesiredState;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;
using LogCluster.Wording.ClusterFiles;

namespace LogCluster.Cli.Commands.State;

/// <summary><c>logctl export</c>, <c>diff</c> and <c>apply</c>: keep the resources of a cluster in one YAML or JSON file.</summary>
internal static class StateCommands
{
    public static LogctlCommand[] Create(CommonOptions common) => [Export(common), Diff(common), Apply(common)];

    private static LogctlCommand Export(CommonOptions common)
    {
        var prefixes = Parameter.Repeatable("--prefix", "PREFIX", "Export only the resources whose names have this prefix. Repeatable.");
        var only = Parameter.WithValue<string?>(
            "--only",
            "SECTIONS",
            $"Export only these comma-separated sections: {string.Join(", ", StateExport.Sections)}."
        );
        var schema = new Option<bool>("--schema") { Description = "Print the JSON Schema of the file for editors, without a cluster." };
        return new LogctlCommand(
            "export",
            "Print the topics, users, ACLs, quotas and AMQP resources as one YAML file. Use -o json for JSON.",
            "logctl export > cluster.yaml",
            "logctl export --prefix shop. --only topics,users -o json"
        )
        {
            prefixes,
            only,
            schema,
        }.WithAction(common, async context =>
        {
            var sections = context.Get(only)?.Split(',', StringSplitOptions.TrimEntries) ?? [.. StateExport.Sections];
            if (sections.Except(StateExport.Sections, StringComparer.Ordinal).FirstOrDefault() is { } unknown)
                throw new WrongCommandLineException($"--only {unknown}: the sections are {string.Join(", ", StateExport.Sections)}.");
            if (context.Format is not (OutputFormat.Table or OutputFormat.Json))
                throw new WrongCommandLineException("An export is YAML, or JSON with --output json.");
            if (context.Get(schema))
            {
                await context.Output.WriteAsync(ClusterFileReader.JsonSchema);
                return;
            }

            var state = await new StateExport(context.Admin, context.Get(prefixes)!).ReadAsync(sections);
            await context.Output.WriteAsync(
                context.Format == OutputFormat.Json ? ClusterFileWriter.ToJson(state) : ClusterFileWriter.ToYaml(state)
            );
        });
    }

    private static LogctlCommand Diff(CommonOptions common)
    {
        var file = CreateFileArgument();
        var prune = Parameter.Repeatable("--prune", "PREFIX", "Also show the unlisted resources whose names have this prefix. Repeatable.");
        var all = new Option<bool>("--all") { Description = "Also show all unlisted resources, in the sections that the file has." };
        return new LogctlCommand(
            "diff",
            "Show how the cluster differs from a file. The exit code is 1 if it differs.",
            "logctl diff cluster.yaml",
            "logctl diff cluster.yaml --all -o json"
        )
        {
            file,
            prune,
            all,
        }.WithAction(common, async context =>
        {
            var prefixes = context.Get(all) ? [""] : ReadPrefixes(context, prune);
            var wanted = Read(context.Get(file));
            var drift = await new StateChange(context.Admin, wanted) { PrunedPrefixes = prefixes }.CompareAsync();
            Show(context, drift.Changes);
            context.Warn(drift.Warnings);
            if (drift.Obstacles.Count > 0)
                await CommandContext.Errors.WriteLineAsync($"The file cannot be applied:\n{StateApplication.Describe(drift.Obstacles)}");
            else if (drift.Changes.Count == 0)
                await CommandContext.Errors.WriteLineAsync("The cluster matches the file.");
            return drift.Changes.Count + drift.Obstacles.Count == 0 ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static LogctlCommand Apply(CommonOptions common)
    {
        var file = CreateFileArgument();
        var prune = Parameter.Repeatable(
            "--prune",
            "PREFIX",
            "Delete the unlisted resources whose names have this prefix, in the sections that the file has. Repeatable."
        );
        var application = new StateApplication();
        return new LogctlCommand(
            "apply",
            "Make the cluster match a file. It validates all changes before it makes the first.",
            "logctl apply cluster.yaml --dry-run",
            "logctl apply cluster.yaml --prune shop. --execute"
        )
        {
            file,
            prune,
            application.Execute,
            application.Wait,
            application.Force,
        }.WithChange(common, async context =>
        {
            var prefixes = ReadPrefixes(context, prune);
            var wanted = Read(context.Get(file));
            var change = new StateChange(context.Admin, wanted) { PrunedPrefixes = prefixes, IsForced = context.Get(application.Force) };
            var plan = await application.RunAsync(context, change, context.Get(file), (changes, _) => Show(context, changes));
            ExecuteOption.Conclude(context, application.Execute, plan.Warnings);
            if (!context.IsDryRun)
                await CommandContext.Errors.WriteLineAsync("The cluster matches the file.");
        });
    }

    private static Argument<string> CreateFileArgument() =>
        new("file") { Description = "A YAML file, a JSON file whose name ends in .json, or - for stdin. See: logctl export" };

    private static ClusterState Read(string path) => ClusterFileReader.Parse(FileArgument.ReadText(path), path == "-" ? "The input" : path);

    /// <summary>An unset shell variable must not select every resource.</summary>
    private static string[] ReadPrefixes(CommandContext context, Option<string[]> prune) =>
        context.Get(prune)!.All(prefix => prefix is not ("" or [.., '*']))
            ? context.Get(prune)!
            : throw new WrongCommandLineException("--prune requires a name prefix without *, such as shop.");

    private static void Show(CommandContext context, IReadOnlyList<ResourceChange> changes)
    {
        using var rows = context.Rows("resource", "action", "field", "old", "new");
        foreach (var change in changes)
        {
            var action = new Shown(AclWords.Of(change.Action), Tone: change.Action == ResourceAction.Delete ? Tone.Bad : Tone.Plain);
            if (change.Fields.Count == 0)
                rows.Write(change.Resource, action, null, null, null);
            foreach (var (field, old, wanted) in change.Fields)
                rows.Write(change.Resource, action, field, ShowValue(change, field, old), ShowValue(change, field, wanted));
        }
    }

    private static Shown ShowValue(ResourceChange change, string field, string? value) =>
        new(
            value,
            value is null ? "-"
                : change.Kind is "topic" or "group" ? Units.ShowSetting(field, value)
                : value
        );
}
