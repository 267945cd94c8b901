using System.CommandLine;
using LogCluster.Cli.Client;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands;

/// <summary>The options that change configuration.</summary>
internal sealed class ConfigChangeOptions
{
    public Option<string[]> Set { get; } = NamedValues.Option("--set", "Sets the value of a key; repeatable.");

    public Option<string[]> Unset { get; } =
        new("--unset")
        {
            Description = "Resets a key to its default; repeatable.",
            HelpName = "NAME",
            DefaultValueFactory = _ => [],
        };

    public Option<string[]> Append { get; } = NamedValues.Option("--append", "Adds a value to a list; repeatable.");

    public Option<string[]> Subtract { get; } = NamedValues.Option("--subtract", "Removes a value from a list; repeatable.");

    public IReadOnlyList<ConfigChange> Read(CommandContext context)
    {
        List<ConfigChange> changes =
        [
            .. NamedValues
                .Parse("--set", context.Get(Set))
                .Select(entry => new ConfigChange(entry.Key, ConfigChange.SetOperation, entry.Value)),
            .. (context.Get(Unset) ?? []).Select(name => new ConfigChange(name, ConfigChange.DeleteOperation, null)),
            .. NamedValues
                .Parse("--append", context.Get(Append))
                .Select(entry => new ConfigChange(entry.Key, ConfigChange.AppendOperation, entry.Value)),
            .. NamedValues
                .Parse("--subtract", context.Get(Subtract))
                .Select(entry => new ConfigChange(entry.Key, ConfigChange.SubtractOperation, entry.Value)),
        ];
        if (changes.GroupBy(change => change.Name, StringComparer.Ordinal).FirstOrDefault(group => group.Count() > 1) is { } twice)
            throw new WrongCommandLineException($"{twice.Key} is changed twice.");
        return changes;
    }
}

/// <summary>The argument that names the owner of a configuration.</summary>
internal static class ResourceArgument
{
    public static Argument<string> Create() =>
        new("resource") { Description = "topic/NAME, broker/ID, broker (the default of all brokers), group/NAME or client-metrics/NAME." };
}
