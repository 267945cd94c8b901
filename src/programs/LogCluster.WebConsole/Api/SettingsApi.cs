using LogCluster.Admin;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>The settings of topics and groups, and the owners of the work that those make the cluster do.</summary>
internal static class SettingsApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/topics/{topic}/config", ReadAsync).WithSummary("The settings of a topic, with their descriptions.");
        api.MapGet("/topics/{topic}/config/change", (Session session, string topic, string key, string? value) =>
                PlanAsync(session, ResourceName.Topic(topic), new(key, value))
            )
            .WithSummary("Previews the change of a key.");
        api.MapPost("/topics/{topic}/config", (Session session, string topic, ConfigEdit body) =>
                ChangeAsync(session, ResourceName.Topic(topic), body)
            )
            .WithSummary("Sets a key. A null value restores its default.");
        api.MapGet("/group/config/change", (Session session, string name, string key, string? value) =>
                PlanAsync(session, ResourceName.Group(name), new(key, value))
            )
            .WithSummary("Previews the change of a group's key.");
        api.MapPost("/group/config", (Session session, string name, ConfigEdit body) =>
                ChangeAsync(session, ResourceName.Group(name), body)
            )
            .WithSummary("Sets a group's key. A null value restores its default.");
        api.MapGet("/takeover", PlanTakeoverAsync).WithSummary("Previews a takeover of the ownerless work of a group or an exchange.");
        api.MapPost("/takeover", TakeOverAsync).WithSummary("Makes you the owner of that work. Other work keeps its owners.");
    }

    private static Task<View<ConfigRow[]>> ReadAsync(Session session, string topic) =>
        session.ViewAsync($"config {topic}", admin => ConfigRow.ReadAsync(admin, ResourceName.Topic(topic)));

    private static Task<Preview> PlanAsync(Session session, ResourceName resource, ConfigEdit edit) =>
        session.CallAsync(async admin =>
        {
            var (key, change) = (edit.Key, ChangeOf(edit));
            var now = await admin.Configs.ReadAsync(resource, key);
            return Preview.Of((await new SettingsChange(admin, resource).PlanAsync([change])).Warnings) with
            {
                // An unedited form must not lend the permissions of its user to the work of others.
                IsReady = change.Value != now || !WorkTakeover.KeysOf(resource).Contains(key, StringComparer.Ordinal),
                Changes = [new(key, Units.ShowSetting(key, now), Units.ShowSetting(key, change.Value) ?? "the default")],
            };
        });

    private static Task<Outcome> ChangeAsync(Session session, ResourceName resource, ConfigEdit edit) =>
        session.ChangeAsync(async admin =>
        {
            await new SettingsChange(admin, resource).ApplyAsync(new([ChangeOf(edit)]));
            return $"Changed {edit.Key}.";
        });

    private static ConfigChange ChangeOf(ConfigEdit edit) =>
        edit.Value is null
            ? new(edit.Key, ConfigChange.DeleteOperation, null)
            : new(edit.Key, ConfigChange.SetOperation, Units.ParseSetting(edit.Key, edit.Value));

    private static Task<Preview> PlanTakeoverAsync(Session session, string name, bool isExchange = false) =>
        session.CallAsync(async admin =>
        {
            var topics = (await TakeoverOf(admin, name, isExchange).PlanAsync()).Topics;
            return new Preview([], IsReady: topics.Count > 0, [])
            {
                Changes = [.. topics.Select(topic => new Difference($"The owner of the work with {topic}", "nobody", "you"))],
            };
        });

    private static Task<Outcome> TakeOverAsync(Session session, string name, bool isExchange = false) =>
        session.ChangeAsync(async admin =>
        {
            var takeover = TakeoverOf(admin, name, isExchange);
            var plan = await takeover.PlanAsync();
            await takeover.ApplyAsync(plan);
            return $"{name} now uses {Excerpt.OfNames(plan.Topics)} with your permissions.";
        });

    private static WorkTakeover TakeoverOf(AdminClient admin, string name, bool isExchange) =>
        new(admin, isExchange ? ResourceName.Topic(name) : ResourceName.Group(name));
}

/// <summary>One setting. Shown is its value for people, such as 7 days.</summary>
public sealed record ConfigRow(string Key, string? Value, string? Shown, bool IsOwn, string? Meaning)
{
    /// <summary>DYNAMIC_TOPIC_CONFIG in DescribeConfigs.</summary>
    private const sbyte TopicSource = 1;

    /// <summary>DEFAULT_CONFIG in DescribeConfigs.</summary>
    private const sbyte DefaultSource = 5;

    internal static async Task<ConfigRow[]> ReadAsync(AdminClient admin, ResourceName resource) =>
        [
            .. (await admin.Configs.DescribeAsync(resource, withDocumentation: true)).Select(key => new ConfigRow(
                key.Name,
                key.Value,
                Units.ShowSetting(key.Name, key.Value),
                resource.IsBroker ? key.ConfigSource != DefaultSource : key.ConfigSource == TopicSource,
                key.Documentation
            )),
        ];
}

public sealed record ConfigEdit(string Key, string? Value);
