using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;

namespace LogCluster.Admin.DesiredState;

/// <summary>Plans the settings of existing topics and of groups.</summary>
internal sealed class SettingsPlanner(PlanContext context)
{
    /// <summary>Few enough that their settings stay below the 10,000 that a controller accepts in one request.</summary>
    private const int ResourcesPerRequest = 100;

    /// <summary>Returns the settings to change and to remove.</summary>
    /// <param name="own">All settings that are set on the resource itself.</param>
    /// <param name="isDeclared">False for a resource that the cluster maintains, whose unlisted settings remain.</param>
    public static List<Difference> Compare(Dictionary<string, string> own, SortedDictionary<string, string> wanted, bool isDeclared)
    {
        var current = isDeclared ? DeclaredResources.SettingsOf(own) : new(StringComparer.Ordinal);
        foreach (var key in wanted.Keys.Where(own.ContainsKey))
            current[key] = own[key];
        return ResourceChange.Between(current, wanted, AreEquivalent, value => value);
    }

    /// <summary>Validates the updates, predicts their effects, and appends them to the plan.</summary>
    public async Task PlanAsync(List<SettingsUpdate> updates)
    {
        foreach (var batch in updates.Chunk(ResourcesPerRequest))
        {
            if (context.Validates)
                context.Plan.Obstacles.AddRange(await SendAsync(batch, validateOnly: true));
            await context.Plan.CheckAsync(batch, ForecastAsync);
            context.Plan.Add(new StatePlan.Step([.. batch.Select(update => update.Change)], () => ApplyAsync(batch)));
        }
    }

    public async Task PlanGroupsAsync(IReadOnlyList<WantedGroup>? groups)
    {
        if (groups is null)
            return;
        var current = await context.Admin.Configs.ReadOverridesAsync(groups.Select(group => ResourceName.Group(group.Name)));
        List<ResourceChange> changes =
        [
            .. from wanted in groups
            let own = current[wanted.Name]
            let settings = Compare(own, wanted.Config, isDeclared: AmqpTopics.QueueIdIn(own) is null)
            where settings.Count > 0
            select new ResourceChange("group", wanted.Name, ResourceAction.Update, settings),
        ];
        if (context.IsPruning)
        {
            // Only the settings are deleted. The group keeps its offsets.
            var unlisted = await DeclaredResources.ReadGroupsAsync(context.Admin, name =>
                context.Prunes(name) && !current.ContainsKey(name)
            );
            changes.AddRange(
                unlisted.Select(group =>
                    context.Prune("group", group.Name, [.. group.Config.Select(one => new Difference(one.Key, one.Value, After: null))])
                )
            );
        }

        await PlanAsync(changes.ConvertAll(change => new SettingsUpdate(ResourceName.Group(change.Name), [.. change.Fields], change)));
    }

    private async Task ApplyAsync(SettingsUpdate[] batch)
    {
        await Task.WhenAll(batch.Select(update => update.PrepareAsync()));
        if (await SendAsync(batch, validateOnly: false) is [var failure, ..])
            throw failure;
    }

    private async Task<List<AdminException>> SendAsync(SettingsUpdate[] batch, bool validateOnly) =>
        Array.FindAll(batch, update => update.Settings.Count > 0) is [_, ..] updates
            ? await context.Admin.Configs.ApplyAllAsync(updates.Select(one => (one.Resource, ChangesOf(one.Settings))), validateOnly)
            : [];

    /// <summary>
    /// Predicts the records that an update deletes. An omitted setting never deletes records: someone may have raised a retention by hand,
    /// and the author of the file may not know it.
    /// </summary>
    private async Task<IEnumerable<PlanWarning>> ForecastAsync(SettingsUpdate update)
    {
        var (resource, settings, _) = update;
        var warnings = await new SettingsChange(context.Admin, resource).ForecastAsync(ChangesOf(settings));
        var deleting = warnings.OfType<PlanWarning.SettingDeletes>().Where(warning => warning.DeletesData).ToList();
        var removal = settings.Find(setting =>
            setting.After is null
            && deleting.Exists(warning => setting.Subject == warning.Key || setting.Subject == PlanWarning.SettingDeletes.PolicyKey)
        );
        if (removal is not null)
            throw new AdminException(
                $"Topic {resource.Name} has {removal.Subject}={removal.Now}, and removing that setting can delete existing records. "
                    + $"Add {removal.Subject} to the file, with the current or the intended value."
            );
        return warnings
            .Where(warning => warning is not PlanWarning.SettingDeletes { Count: 0 })
            .Select(warning => new PlanWarning.OfResource($"{resource}", warning));
    }

    private static IReadOnlyList<ConfigChange> ChangesOf(List<Difference> settings) =>
        [
            .. from setting in settings
            let operation = setting.After is null ? ConfigChange.DeleteOperation : ConfigChange.SetOperation
            select new ConfigChange(setting.Subject, operation, setting.After),
        ];

    /// <summary>Brokers return a value in the standard form of its type, so "True", "0.50" and "a, b" come back changed.</summary>
    private static bool AreEquivalent(string current, string wanted) => current == wanted || Normalize(current) == Normalize(wanted);

    private static string Normalize(string value) =>
        bool.TryParse(value, out var flag) ? $"{flag}"
        : decimal.TryParse(value, NumberStyles.Float, CultureInfo.InvariantCulture, out var number)
            ? number.ToString("G29", CultureInfo.InvariantCulture)
        : string.Join(',', value.Split(',', StringSplitOptions.TrimEntries).Distinct(StringComparer.Ordinal));
}

/// <summary>The settings of one resource that differ, as part of its change.</summary>
internal sealed record SettingsUpdate(ResourceName Resource, List<Difference> Settings, ResourceChange Change)
{
    /// <summary>Makes the rest of the change, before the settings are applied.</summary>
    public Func<Task> PrepareAsync { get; init; } = () => Task.CompletedTask;
}
