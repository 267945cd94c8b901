using System.CommandLine;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Commands.Common;

namespace LogCluster.Cli.Commands.Queues;

/// <summary><c>logctl amqp</c>: provides list, set and delete commands for each <see cref="AmqpKind"/>.</summary>
internal sealed class AmqpCommand(CommonOptions common, AmqpKind kind)
{
    /// <summary>The example arguments and options shown in the help for each resource kind.</summary>
    private static readonly Dictionary<string, (string Keys, string Properties)> Examples = new(StringComparer.Ordinal)
    {
        ["vhosts"] = ("shop", " --default-queue-type quorum --max-queues 500"),
        ["users"] = ("alice", " --tags management --generate"),
        ["permissions"] = ("alice --vhost shop", " --configure '^orders' --write '.*' --read '^orders'"),
        ["topic-permissions"] = ("alice events --vhost shop", " --write '^order' --read '.*'"),
        ["exchanges"] = ("events --vhost shop", " --type topic"),
        ["bindings"] = ("events orders --vhost shop --routing-key 'order.*'", ""),
        ["policies"] = ("retry --vhost shop", " --pattern '^orders' --definition dead-letter-exchange=failed"),
        ["operator-policies"] = ("cap --vhost shop", " --pattern '.*' --definition max-length=100000"),
    };

    private string Path => $"logctl amqp {kind.Id}";

    private AmqpField[] Shown => Array.FindAll(kind.Fields, one => one.Type != AmqpFieldType.Password);

    private string[] Columns =>
        Array.ConvertAll(Shown, one =>
            string.Concat(one.Name.Split('_', '-').Select((word, index) => index == 0 ? word : char.ToUpperInvariant(word[0]) + word[1..]))
        );

    public static LogctlCommand Create(CommonOptions common)
    {
        var command = new LogctlCommand(
            "amqp",
            "Manage RabbitMQ virtual hosts, users, permissions, exchanges, bindings and policies.",
            "logctl amqp vhosts set shop",
            "logctl amqp permissions list"
        );
        foreach (var kind in AmqpKind.All)
            command.Add(new AmqpCommand(common, kind).CreateGroup());
        return command;
    }

    /// <summary>Adds an argument for each required key and an option for each other field. Returns a reader of the typed values.</summary>
    private static Func<CommandContext, Dictionary<string, string>> AddFields(Command command, IEnumerable<AmqpField> fields)
    {
        List<(string Name, Func<CommandContext, string?> Read)> inputs = [];
        foreach (var field in fields)
        {
            if (field is { IsKey: true, Default: null })
            {
                var argument = new Argument<string>(field.Name) { Description = field.Help };
                command.Add(argument);
                inputs.Add((field.Name, context => context.Get(argument)));
                continue;
            }
            var option = Parameter.WithValue<string?>(
                $"--{field.Name.Replace('_', '-')}",
                string.Join('|', field.Choices ?? [field.Type == AmqpFieldType.Pattern ? "REGEX" : "VALUE"]),
                field.Help + (field.Default is { Length: > 0 } usual ? $" Default: {usual}." : "")
            );
            command.Add(field.Choices is null ? option : option.AcceptOnlyFromAmong(field.Choices));
            inputs.Add((field.Name, context => context.Get(option)));
        }
        return context =>
            inputs
                .Where(input => input.Read(context) is not null)
                .ToDictionary(input => input.Name, input => input.Read(context)!, StringComparer.Ordinal);
    }

    private LogctlCommand CreateGroup() => new(kind.Id, $"List, set and delete {kind.Plural}.", $"{Path} list") { List(), Set(), Delete() };

    private LogctlCommand List()
    {
        var command = new LogctlCommand("list", $"List the {kind.Plural} that you have permission to see.", $"{Path} list");
        var filter = AddFields(
            command,
            kind.Fields.Where(field => field.Name == AmqpKind.HostField)
                .Select(field => field with { Help = "Only this virtual host.", Default = "" })
        );
        return command.WithAction(common, async context =>
        {
            var all = await new AmqpResources(context.Cluster, kind).ListAsync();
            using var rows = context.List($"No {kind.Plural}.", Columns);
            foreach (var values in all.Where(values => filter(context).All(values.Contains)))
                rows.Write([.. Shown.Select(field => values[field.Name])]);
        });
    }

    private LogctlCommand Set()
    {
        var command = new LogctlCommand(
            "set",
            $"Create or update one {kind.Singular}. Omitted options keep their current values.",
            $"{Path} set {Examples[kind.Id].Keys}{Examples[kind.Id].Properties}"
        );
        command.Aliases.Add("create");
        var force = new Option<bool>("--force")
        {
            Description = "Apply a change that removes settings or the last administrator, or adds an unknown tag.",
        };
        command.Add(force);
        var execute = kind.IsPolicy ? ExecuteOption.CreateForDeletions() : null;
        if (execute is not null)
            command.Add(execute);
        var (read, password) = (AddFields(command, Shown), kind == AmqpKind.Users ? new NewPassword() : null);
        foreach (var option in password is null ? [] : (Option[])[password.FromFile, password.Generated])
            command.Add(option);
        return command.WithChange(common, async context =>
        {
            var resources = new AmqpResources(context.Cluster, kind);
            var change = await resources.PlanSetAsync(read(context), context.Get(force));
            if (!context.Get(force) && change.Warnings.FirstOrDefault(warning => !warning.DeletesData) is { } risk)
                throw new AdminException($"{WarningText.Of(risk)} To apply the change anyway, add --force.");
            var applies = execute is null ? !context.IsDryRun : ExecuteOption.Applies(context, execute, change.Warnings);
            var generates = password is not null && context.Get(password.Generated);
            if (password is not null && !context.IsDryRun && (change.Before is null || generates || context.IsGiven(password.FromFile)))
                change.After["password"] = password.Read(context);
            if (applies)
                await resources.ApplyAsync(change);
            var action = (applies ? "" : "would be ") + (change.Before is null ? "created" : "updated");
            using (var rows = context.Rows([.. Columns, "action", .. generates ? ["password"] : Array.Empty<string>()]))
                rows.Write([
                    .. Shown.Select(field => change.After[field.Name]),
                    action,
                    .. generates ? [change.After["password"]] : Array.Empty<string>(),
                ]);
            if (execute is not null)
                ExecuteOption.Conclude(context, execute, change.Warnings);
        });
    }

    private LogctlCommand Delete()
    {
        var execute = ExecuteOption.Create();
        var command = new LogctlCommand("delete", $"Delete one {kind.Singular}.", $"{Path} delete {Examples[kind.Id].Keys} --execute")
        {
            execute,
        };
        var force = new Option<bool>("--force") { Description = "Let the last administrator delete itself." };
        if (kind == AmqpKind.Users)
            command.Add(force);
        var read = AddFields(command, kind.Fields.Where(field => field.IsKey));
        return command.WithChange(common, async context =>
        {
            var resources = new AmqpResources(context.Cluster, kind);
            var (resource, warnings) = await resources.PlanDeletionAsync(read(context));
            if (context.Get(execute))
                await resources.DeleteAsync(resource, isForced: kind == AmqpKind.Users && context.Get(force));
            using (var rows = context.Rows([.. Columns, "action"]))
                rows.Write([.. Shown.Select(field => resource[field.Name]), context.Get(execute) ? "deleted" : "would be deleted"]);
            ExecuteOption.Remind(context, execute, warnings);
        });
    }
}
