using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Search;

namespace LogCluster.Admin.Operations;

/// <summary>Changes single settings of a topic, a broker or a group. Its plan warns of deleted records and refused writes.</summary>
public sealed class SettingsChange(AdminClient admin, ResourceName resource)
{
    private const string RetentionKey = "retention.ms";

    public async Task<SettingsPlan> PlanAsync(IReadOnlyList<ConfigChange> changes)
    {
        var warnings = new List<PlanWarning>();
        foreach (var change in changes.Where(CanDelete))
            warnings.Add(
                new PlanWarning.SettingDeletes(change.Name, change.Name == RetentionKey ? await CountExpiringAsync(change.Value) : null)
            );
        if (await CountUnwritableAsync(changes) is > 0 and var count)
            warnings.Add(new PlanWarning.TooFewInSync(count));
        return new(changes) { Warnings = warnings };
    }

    public Task ApplyAsync(SettingsPlan plan, bool validateOnly = false) => admin.Configs.ApplyAsync(resource, plan.Changes, validateOnly);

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

    private bool CanDelete(ConfigChange change) =>
        resource.IsTopic
        && change.Name switch
        {
            RetentionKey or "retention.bytes" or "cleanup.policy" => change.Value != "-1",
            "remote.storage.enable" => !(bool.TryParse(change.Value, out var isOn) && isOn),
            _ => false,
        };

    /// <summary>
    /// Counts the partitions that would reject writes under a new min.insync.replicas. A partition never needs more in-sync replicas than
    /// it has replicas.
    /// </summary>
    private async Task<int> CountUnwritableAsync(IReadOnlyList<ConfigChange> changes)
    {
        var wanted = changes.FirstOrDefault(change => change.Name == "min.insync.replicas")?.Value;
        if (!resource.IsTopic || !int.TryParse(wanted, CultureInfo.InvariantCulture, out var inSyncMin))
            return 0;
        var topic = await admin.Cluster.RequireTopicAsync(resource.Name);
        return topic.Partitions.Count(partition => partition.InSync.Count < Math.Min(inSyncMin, partition.Replicas.Count));
    }

    /// <summary>Counts the records older than a retention time; null if the value is not a number or a leader does not respond.</summary>
    private async Task<long?> CountExpiringAsync(string? retention)
    {
        if (!long.TryParse(retention, NumberStyles.None, CultureInfo.InvariantCulture, out var retentionMs))
            return null;
        var topic = await admin.Cluster.RequireTopicAsync(resource.Name);
        var kept = await admin.Offsets.FindKnownAsync(topic.Places, Math.Max(0, admin.Cluster.Time.WallClockMs() - retentionMs));
        var logs = (await TopicSurvey.RunAsync(admin, [topic], withSizes: false))[0];
        return kept.Count < logs.Partitions.Count || logs.Records is null
            ? null
            : logs.Partitions.Sum(log => kept[log.Place.Id].Offset is >= 0 and var first ? first - log.StartOffset : log.Records);
    }
}

/// <summary>
/// The settings to change. Callers without a preview construct the plan directly, to avoid waiting for partition leaders.
/// </summary>
public sealed record SettingsPlan(IReadOnlyList<ConfigChange> Changes)
{
    public IReadOnlyList<PlanWarning> Warnings { get; init; } = [];
}
