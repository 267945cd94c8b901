using System.Globalization;
using LogCluster.Admin.Configs;

namespace LogCluster.Admin.Operations;

/// <summary>Changes single settings of a topic, a broker or a group. Its plan warns of deleted records and refused writes.</summary>
public sealed class SettingsChange(AdminClient admin, ResourceName resource)
{
    /// <summary>Lets the cluster validate the changes, and predicts their effects.</summary>
    public async Task<SettingsPlan> PlanAsync(IReadOnlyList<ConfigChange> changes)
    {
        await admin.Configs.ApplyAsync(resource, changes, validateOnly: true);
        return new(changes) { Warnings = await ForecastAsync(changes) };
    }

    /// <summary>Predicts the effects of the changes, which requires no permission to make them.</summary>
    internal async Task<List<PlanWarning>> ForecastAsync(IReadOnlyList<ConfigChange> changes)
    {
        var warnings = await new RetentionForecast(admin).OfSettingsAsync(resource, changes);
        if (await CountUnwritableAsync(changes) is > 0 and var count)
            warnings.Add(new PlanWarning.TooFewInSync(count));
        return warnings;
    }

    public Task ApplyAsync(SettingsPlan plan) => admin.Configs.ApplyAsync(resource, plan.Changes, validateOnly: false);

    /// <summary>Reads the present values of the keys to change; null for a key without one. It omits keys that may hold secrets.</summary>
    public async Task<Dictionary<string, string?>> ReadShownAsync(IReadOnlyList<ConfigChange> changes)
    {
        string[] keys = [.. changes.Select(change => change.Name)];
        var present = await admin.Configs.DescribeAsync(resource, withDocumentation: false, keys);
        var known = present;
        // The defaults of all brokers list only the keys that are set, so one broker must say which others are secret.
        if (resource is { IsBroker: true, Name: "" })
        {
            var broker = (await admin.Cluster.DescribeAsync([])).Brokers.Values.First().Id;
            known = await admin.Configs.DescribeAsync(ResourceName.Broker(broker), withDocumentation: false, keys);
        }

        return keys.Where(key => !resource.IsBroker || known.Exists(config => config.Name == key && !config.IsSensitive))
            .ToDictionary(key => key, key => present.Find(config => config.Name == key)?.Value, StringComparer.Ordinal);
    }

    /// <summary>
    /// Counts the partitions that would reject writes under a new min.insync.replicas. A partition never needs more in-sync replicas than
    /// it has replicas.
    /// </summary>
    private async Task<int> CountUnwritableAsync(IReadOnlyList<ConfigChange> changes)
    {
        var wanted = changes.FirstOrDefault(change => change.Name == "min.insync.replicas")?.Value;
        if (!resource.IsTopic || !int.TryParse(wanted, CultureInfo.InvariantCulture, out var inSyncMin))
            return 0;
        var topic = (await admin.Cluster.DescribeAsync([resource.Name])).Topics.GetValueOrDefault(resource.Name);
        return topic?.Partitions.Count(partition => partition.InSync.Count < Math.Min(inSyncMin, partition.Replicas.Count)) ?? 0;
    }
}

/// <summary>
/// The settings to change. Callers without a preview construct the plan directly, to avoid waiting for partition leaders.
/// </summary>
public sealed record SettingsPlan(IReadOnlyList<ConfigChange> Changes)
{
    public IReadOnlyList<PlanWarning> Warnings { get; init; } = [];
}
