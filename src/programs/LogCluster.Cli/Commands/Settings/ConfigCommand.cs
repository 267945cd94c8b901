using System.CommandLine;
using LogCluster.Cli.Commands.Common;
using LogCluster.Cli.Output;
using LogCluster.Core.Security;
using LogCluster.Protocol;

namespace LogCluster.Cli.Commands.Settings;

/// <summary><c>logctl config</c>: shows and changes the settings of topics, brokers and groups.</summary>
internal static class ConfigCommand
{
    public static LogctlCommand Create(CommonOptions common) =>
        new(
            "config",
            "Show and change topic, broker and group settings.",
            "logctl config describe topic/orders",
            "logctl config alter broker/1 --set log.cleaner.threads=2"
        )
        {
            ConfigDescribeCommand.Create(common),
            ConfigAlterCommand.Create(common),
        };
}

/// <summary><c>logctl config describe</c>: lists a resource's settings with their values and sources.</summary>
internal static class ConfigDescribeCommand
{
    /// <summary>The source that DescribeConfigs reports for a default value.</summary>
    private const sbyte DefaultSource = 5;

    private static readonly string[] Sources =
    [
        "unknown",
        "topic",
        "broker",
        "default of brokers",
        "static",
        "default",
        "logger",
        "client metrics",
        "group",
    ];
    private static readonly string[] Types =
    [
        "unknown",
        "boolean",
        "string",
        "int",
        "short",
        "long",
        "double",
        "list",
        "class",
        "password",
    ];

    public static LogctlCommand Create(CommonOptions common)
    {
        var resource = ResourceArgument.Create();
        var keys = Parameter.Repeatable("--key", "NAME", "Only this setting; repeatable.");
        var all = new Option<bool>("--all") { Description = "Include settings with default values." };
        var documentation = new Option<bool>("--documentation") { Description = "Include the description of each setting." };
        return new LogctlCommand(
            "describe",
            "Show the configuration values that differ from the defaults, or all of them.",
            "logctl config describe topic/orders",
            "logctl config describe broker/1 --all --documentation",
            "logctl config describe topic/orders --key retention.ms -o json"
        )
        {
            resource,
            keys,
            all,
            documentation,
        }.WithAction(common, async context =>
        {
            var name = await context.Queues.ResourceAsync(ResourceArgument.Parse(context.Get(resource)));
            var wanted = context.Get(keys) ?? [];
            var configs = await context.Admin.Configs.DescribeAsync(name, context.Get(documentation), wanted);
            if (wanted.FirstOrDefault(key => !configs.Exists(config => config.Name == key)) is { } missing)
                throw new LogctlException($"{name} has no setting {missing}.");
            Show(
                context,
                configs.Where(config => context.Get(all) || wanted.Length > 0 || config.ConfigSource != DefaultSource),
                context.Get(documentation)
            );
        });
    }

    private static void Show(
        CommandContext context,
        IEnumerable<DescribeConfigsResponse.DescribeConfigsResourceResult> configs,
        bool withDocumentation
    )
    {
        string[] columns = ["name", "value", "source", "type", "readOnly", "synonyms"];
        using var rows = context.List(
            "All settings have their default values. To list them, add --all.",
            withDocumentation ? [.. columns, "documentation"] : columns
        );
        foreach (var config in configs.OrderBy(config => config.Name, StringComparer.Ordinal))
        {
            object?[] values =
            [
                config.Name,
                Shown(config.Name, config.Value),
                Name(Sources, config.ConfigSource),
                Name(Types, config.ConfigType),
                config.ReadOnly,
                config
                    .Synonyms.Select(synonym => $"{synonym.Name}={Shown(synonym.Name, synonym.Value)} ({Name(Sources, synonym.Source)})")
                    .ToList(),
            ];
            rows.Write(withDocumentation ? [.. values, config.Documentation] : values);

            // Apache Kafka sends the passwords in URLs.
            string? Shown(string key, string? value) =>
                config.IsSensitive
                    ? Secrets.Hidden
                    : Secrets.HideInUrl(context.Format == OutputFormat.Table ? Units.ShowSetting(key, value) : value);
        }
    }

    private static string Name(string[] names, sbyte number) => number >= 0 && number < names.Length ? names[number] : $"{number}";
}

/// <summary><c>logctl config alter</c>: changes single keys, and keeps the others.</summary>
internal static class ConfigAlterCommand
{
    public static LogctlCommand Create(CommonOptions common)
    {
        var resource = ResourceArgument.Create();
        var (changes, execute) = (new ConfigChangeOptions(), ExecuteOption.CreateForDeletions());

        return new LogctlCommand(
            "alter",
            "Change individual settings, and leave the others unchanged.",
            "logctl config alter topic/orders --set retention.ms=1d --unset segment.ms",
            "logctl config alter broker --set log.retention.ms=7d",
            "logctl config alter topic/orders --append cleanup.policy=compact --dry-run"
        )
        {
            resource,
            changes.Set,
            changes.Unset,
            changes.Append,
            changes.Subtract,
            execute,
        }.WithChange(common, async context =>
        {
            var name = ResourceArgument.Parse(context.Get(resource));
            var wanted = changes.Read(context);
            if (wanted.Count == 0)
                throw new WrongCommandLineException("Specify a change: --set, --unset, --append or --subtract.");
            name = await context.Queues.ResourceAsync(name);
            var plan = await ConfigChangeOptions.PlanAsync(context, execute, name, wanted);
            await ConfigChangeOptions.RunAsync(context, name, plan, ExecuteOption.Applies(context, execute, plan.Warnings));
            ExecuteOption.Conclude(context, execute, plan.Warnings);
        });
    }
}
