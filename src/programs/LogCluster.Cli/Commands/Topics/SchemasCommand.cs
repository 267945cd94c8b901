using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Registry;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.SchemaFormats;

namespace LogCluster.Cli.Commands.Topics;

/// <summary><c>logctl schemas</c>: manages subjects in the cluster's schema registry or an external registry.</summary>
internal static class SchemasCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new("schemas", "Manage Avro, Protobuf and JSON schemas in the schema registry.", "logctl schemas list")
        {
            List(common),
            Show(common),
            Diff(common),
            Check(common),
            Register(common),
            Level(common),
            Delete(common),
            Import(common),
        };

    private static Argument<string> Subject(ArgumentArity? arity = null) =>
        new("subject") { Description = "The subject, such as TOPIC-value or TOPIC-key.", Arity = arity ?? ArgumentArity.ExactlyOne };

    private static LogctlCommand List(CommonOptions common)
    {
        var subject = Subject(ArgumentArity.ZeroOrOne);
        return new LogctlCommand(
            "list",
            "List the latest version of each subject, or all versions of one.",
            "logctl schemas list",
            "logctl schemas list orders-value"
        )
        {
            subject,
        }.WithAction(common, async context =>
        {
            var (registry, only) = (context.Admin.Registry, (string?)context.Get(subject));
            var wanted = only is null
                ? (await registry.SubjectsAsync()).ConvertAll(name => (name, RegistryClient.Latest))
                : (await registry.VersionsAsync(only)).ConvertAll(number => (only, $"{number}"));
            using var rows = context.List("No subjects.", "subject", "version", "id", "type", "level");
            foreach (var (name, number) in wanted)
            {
                var version = await registry.ReadAsync(name, number);
                rows.Write(name, version.Version, version.Id, version.Source.Format, await registry.LevelAsync(name));
            }
        });
    }

    private static LogctlCommand Show(CommonOptions common)
    {
        var (subject, version, id) = (
            Subject(ArgumentArity.ZeroOrOne),
            Parameter.WithValue<int?>("--version", "N", "Default: the latest."),
            Parameter.WithValue<int?>("--id", "ID", "The id, instead of a subject.")
        );
        return new LogctlCommand("show", "Print a schema.", "logctl schemas show orders-value", "logctl schemas show --id 1")
        {
            subject,
            version,
            id,
        }.WithAction(common, async context =>
        {
            var source = ((string?)context.Get(subject), context.Get(version), context.Get(id)) switch
            {
                ({ } name, var number, null) => (
                    await context.Admin.Registry.ReadAsync(name, number?.ToString() ?? RegistryClient.Latest)
                ).Source,
                (null, null, { } wanted) => await context.Admin.Registry.ReadAsync(new SchemaTag(wanted)),
                _ => throw new WrongCommandLineException("Specify either a subject or --id."),
            };
            if (!context.HasFormat)
            {
                Print(context, SchemaText.Indented(source).Split('\n'));
                return;
            }

            using var rows = context.Rows("type", "references", "schema");
            rows.Write(source.Format, source.References.Select(one => $"{one.Name}={one.Subject}:{one.Version}").ToList(), source.Text);
        });
    }

    private static LogctlCommand Diff(CommonOptions common)
    {
        var (subject, from, to) = (
            Subject(),
            Parameter.WithValue<int?>("--from", "N", "The older version. Default: the one before --to."),
            Parameter.WithValue<int?>("--to", "N", "The newer version. Default: the latest.")
        );
        return new LogctlCommand("diff", "Compare two versions of a subject.", "logctl schemas diff orders-value")
        {
            subject,
            from,
            to,
        }.WithAction(common, async context =>
        {
            var (registry, name) = (context.Admin.Registry, context.Get(subject));
            var after = await registry.ReadAsync(name, context.Get(to)?.ToString() ?? RegistryClient.Latest);
            var before = context.Get(from)
                ?? (await registry.VersionsAsync(name)).Max(one => one < after.Version ? one : (int?)null)
                ?? throw new LogctlException($"{name} has no version before {after.Version}.");
            Print(context, SchemaText.Difference((await registry.ReadAsync(name, $"{before}")).Source, after.Source));
        });
    }

    private static LogctlCommand Check(CommonOptions common)
    {
        var subject = Subject();
        var command = new LogctlCommand(
            "check",
            "Check whether a schema is compatible with a subject. If it is not, print the reasons and exit with 1.",
            "logctl schemas check orders-value order.avsc"
        )
        {
            subject,
        };
        var file = new SchemaFile(command);
        return command.WithAction(common, async context =>
        {
            var conflicts = await context.Admin.Registry.CheckAsync(context.Get(subject), file.Read(context));
            var isNew = conflicts is [] && await context.Admin.Registry.FindAsync(context.Get(subject)) is null;
            Print(
                context,
                conflicts.DefaultIfEmpty(isNew ? $"{context.Get(subject)} does not exist, so nothing was compared." : "Compatible.")
            );
            return conflicts is [] ? ExitCode.Done : ExitCode.Failed;
        });
    }

    private static LogctlCommand Register(CommonOptions common)
    {
        var subject = Subject();
        var command = new LogctlCommand(
            "register",
            "Register a schema under a subject, unless it is already registered.",
            "logctl schemas register orders-value order.avsc"
        )
        {
            subject,
        };
        var file = new SchemaFile(command);
        return command.WithChange(common, async context =>
        {
            var (name, source) = (context.Get(subject), file.Read(context));
            var change = new SchemaChange(context.Admin);
            if (context.IsDryRun && (await change.PlanRegistrationAsync(name, source)).Conflicts is [var conflict, ..])
                throw new LogctlException(conflict);
            if (context.OnlyPreviews($"register the schema for {name}"))
                return;
            var version = await change.RegisterAsync(name, source);
            using var rows = context.Rows("subject", "version", "id");
            rows.Write(version.Subject, version.Version, version.Id);
        });
    }

    private static LogctlCommand Level(CommonOptions common)
    {
        var (subject, level) = (
            Subject(ArgumentArity.ZeroOrOne),
            Parameter.WithValue<string?>("--set", "LEVEL", "NONE, or BACKWARD, FORWARD or FULL, each also with _TRANSITIVE.")
        );
        return new LogctlCommand(
            "level",
            "Show or set a subject's compatibility level, or the global default.",
            "logctl schemas level orders-value --set FULL"
        )
        {
            subject,
            level,
        }.WithChange(common, async context =>
        {
            var name = context.Get(subject);
            if (context.Get(level) is { } wanted)
            {
                var plan = await new SchemaChange(context.Admin).PlanLevelAsync(name, wanted);
                if (!context.OnlyPreviews($"set the level to {wanted}"))
                    await plan.ApplyAsync();
            }

            var inForce = await context.Admin.Registry.LevelAsync(name);
            using var rows = context.Rows("subject", "level");
            rows.Write(name, inForce);
        });
    }

    private static LogctlCommand Delete(CommonOptions common)
    {
        var (subject, version, execute) = (
            Subject(),
            Parameter.WithValue<int?>("--version", "N", "Only this version."),
            ExecuteOption.Create()
        );
        var permanent = new Option<bool>("--permanent")
        {
            Description = "Permanently delete soft-deleted versions. Their records may become unreadable.",
        };
        return new LogctlCommand(
            "delete",
            "Soft-delete a subject or version. Its records stay readable.",
            "logctl schemas delete orders-value --version 1"
        )
        {
            subject,
            version,
            permanent,
            execute,
        }.WithChange(common, async context =>
        {
            var (name, isPermanent) = (context.Get(subject), context.Get(permanent));
            var (numbers, plan) = await new SchemaChange(context.Admin).PlanDeletionAsync(name, context.Get(version), isPermanent);
            if (context.Get(execute))
                await plan.ApplyAsync();
            using (var rows = context.Rows("subject", "version", "action"))
                numbers.ForEach(number =>
                    rows.Write(name, number, ExecuteOption.Action(context, execute, isPermanent ? "delete permanently" : "delete"))
                );
            ExecuteOption.Remind(context, execute, plan.Warnings);
        });
    }

    private static LogctlCommand Import(CommonOptions common)
    {
        var (url, execute) = (
            new Argument<string>("url") { Description = "The source registry: http[s]://[USER:PASSWORD@]HOST:PORT." },
            ExecuteOption.Create()
        );
        return new LogctlCommand(
            "import",
            "Import all schemas and settings from another registry, preserving their ids. It is safe to rerun.",
            "logctl schemas import http://old-registry:8081 --execute"
        )
        {
            url,
            execute,
        }.WithChange(common, async context =>
        {
            var import = new SchemaImport(new(HttpRegistry.Open(context.Get(url), context.Timeout)), context.Admin.Registry);
            var steps = await import.PlanAsync();
            if (context.Get(execute))
                await import.ApplyAsync(steps);
            using (var rows = context.List("All schemas are already imported.", "subject", "version", "id", "action"))
            {
                foreach (var (version, copies, deletes) in steps)
                    rows.Write(
                        version.Subject,
                        version.Version,
                        version.Id,
                        ExecuteOption.Action(
                            context,
                            execute,
                            !copies ? "delete"
                                : deletes ? "copy as deleted"
                                : "copy"
                        )
                    );
            }

            foreach (var warning in import.Warnings)
                await CommandContext.Errors.WriteLineAsync($"Warning: {SafeText.Escape(warning, keepsLines: false)}");
            ExecuteOption.Remind(context, execute);
        });
    }

    private static void Print(CommandContext context, IEnumerable<string> lines)
    {
        using var rows = context.HasFormat ? context.Rows("line") : null;
        foreach (var line in lines)
        {
            if (rows is null)
                context.Output.WriteLine(SafeText.Escape(line, keepsLines: true));
            else
                rows.Write(line);
        }
    }
}

/// <summary>The command-line argument and options that specify a schema file.</summary>
internal sealed class SchemaFile
{
    private readonly Argument<string> _file = new("file") { Description = "The file with the schema; - for stdin." };
    private readonly Option<string?> _type = new Option<string?>("--type")
    {
        Description = "The schema type. Default: by file extension (.avsc, .proto or .json).",
    }.AcceptOnlyFromAmong("avro", "protobuf", "json");
    private readonly Option<string[]> _references = Parameter.Repeatable(
        "--reference",
        "NAME=SUBJECT:VERSION",
        "A schema reference; repeatable."
    );

    public SchemaFile(Command command)
    {
        command.Add(_file);
        command.Add(_type);
        command.Add(_references);
    }

    public SchemaSource Read(CommandContext context)
    {
        var file = context.Get(_file);
        var format = context.Get(_type)?.ToUpperInvariant()
            ?? Path.GetExtension(file) switch
            {
                ".avsc" => SchemaSource.AvroFormat,
                ".proto" => SchemaSource.ProtobufFormat,
                ".json" => SchemaSource.JsonFormat,
                _ => throw new WrongCommandLineException("Specify the schema type: --type avro, protobuf or json."),
            };
        var references = Array.ConvertAll(context.Get(_references)!, ReferenceOf);
        return new(format, FileArgument.ReadText(file), references);
    }

    private static SchemaReference ReferenceOf(string text) =>
        text.Split('=', 2) is [var name, var target]
        && target.LastIndexOf(':') is > 0 and var at
        && int.TryParse(target.AsSpan(at + 1), CultureInfo.InvariantCulture, out var version)
            ? new(name, target[..at], version)
            : throw new WrongCommandLineException($"--reference {text}: use NAME=SUBJECT:VERSION.");
}
