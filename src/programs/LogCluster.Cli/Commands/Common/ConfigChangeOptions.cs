using System.CommandLine;
using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Operations;
using LogCluster.Cli.Output;

namespace LogCluster.Cli.Commands.Common;

/// <summary>The options that change configuration.</summary>
internal sealed class ConfigChangeOptions
{
    public Option<string[]> Set { get; } = NamedValues.Option("--set", "Set a value, such as retention.ms=7d; repeatable.");

    public Option<string[]> Unset { get; } = Parameter.Repeatable("--unset", "NAME", "Reset a setting to its default; repeatable.");

    public Option<string[]> Append { get; } = NamedValues.Option("--append", "Add a value to a list; repeatable.");

    public Option<string[]> Subtract { get; } = NamedValues.Option("--subtract", "Remove a value from a list; repeatable.");

    public IReadOnlyList<ConfigChange> Read(CommandContext context)
    {
        List<ConfigChange> changes =
        [
            .. NamedValues
                .ParseSettings("--set", context.Get(Set))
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

    /// <summary>Plans the changes. With <c>--execute</c>, it does not wait for partition leaders to count the deleted records.</summary>
    public static async Task<SettingsPlan> PlanAsync(
        CommandContext context,
        Option<bool> execute,
        ResourceName resource,
        IReadOnlyList<ConfigChange> changes
    ) => context.Get(execute) ? new(changes) : await new SettingsChange(context.Admin, resource).PlanAsync(changes);

    /// <summary>Applies a plan, or else prints its current and new values.</summary>
    public static async Task RunAsync(CommandContext context, ResourceName resource, SettingsPlan plan, bool applies)
    {
        var change = new SettingsChange(context.Admin, resource);
        if (applies)
        {
            await change.ApplyAsync(plan);
            return;
        }

        var present = await change.ReadShownAsync(plan.Changes);
        foreach (var one in plan.Changes)
            context.Preview($"change {one.Name} of {resource}{(present.TryGetValue(one.Name, out var now) ? ValuesOf(one, now) : "")}");
    }

    private static string ValuesOf(ConfigChange change, string? now)
    {
        var from = now is null ? "" : $" from {Show(now)}";
        return change.Operation switch
        {
            ConfigChange.DeleteOperation => $"{from} to the default",
            ConfigChange.AppendOperation => $"{from} by adding {change.Value}",
            ConfigChange.SubtractOperation => $"{from} by removing {change.Value}",
            _ => $"{from} to {Show(change.Value)}",
        };

        string? Show(string? value) => value is "" ? "an empty value" : Units.ShowSetting(change.Name, value);
    }
}

/// <summary>The command argument that identifies a configurable resource, such as <c>topic/NAME</c>.</summary>
internal static class ResourceArgument
{
    public static Argument<string> Create() =>
        new("resource") { Description = "topic/NAME, broker/ID, broker (the default of all brokers), group/NAME or client-metrics/NAME." };

    public static ResourceName Parse(string text)
    {
        var slash = text.IndexOf('/', StringComparison.Ordinal);
        var (word, name) = slash < 0 ? (text, "") : (text[..slash], text[(slash + 1)..]);
        if (ResourceName.Find(word, name) is not { } resource || (name.Length == 0 && !resource.IsBroker))
            throw new WrongCommandLineException(
                $"{text} is not a resource: use topic/NAME, broker/ID, broker, group/NAME or client-metrics/NAME."
            );
        if (resource.IsBroker && name.Length > 0 && !int.TryParse(name, NumberStyles.None, CultureInfo.InvariantCulture, out _))
            throw new WrongCommandLineException($"{name} is not a broker id.");
        return resource;
    }
}
