using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Search;

namespace LogCluster.Admin.Operations;

/// <summary>
/// Predicts which records a change of retention deletes. It compares each topic's limits before and after the change, and measures only
/// the limits that become stricter. The counts are upper bounds, because retention deletes whole segments.
/// </summary>
internal sealed class RetentionForecast(AdminClient admin)
{
    private const string PolicyKey = PlanWarning.SettingDeletes.PolicyKey;
    private const string TimeKey = PlanWarning.SettingDeletes.TimeKey;
    private const string SizeKey = PlanWarning.SettingDeletes.SizeKey;
    private const string TtlKey = PlanWarning.SettingDeletes.TtlKey;
    private const string TierKey = "remote.storage.enable";
    private const string MinutesKey = "log.retention.minutes";
    private const string HoursKey = "log.retention.hours";

    // The sources of a value in DescribeConfigs, in descending order of precedence.
    private const sbyte TopicSource = 1;
    private const sbyte BrokerSource = 2;
    private const sbyte ClusterSource = 3;

    private static readonly string[] Keys = [PolicyKey, TimeKey, SizeKey];

    /// <summary>Returns a warning for each limit that the changes tighten, in a topic or in the topics that use a broker default.</summary>
    public async Task<List<PlanWarning>> OfSettingsAsync(ResourceName resource, IReadOnlyList<ConfigChange> changes)
    {
        List<PlanWarning> warnings = [.. await OfTieringAsync(resource, changes), .. await OfQueueTtlAsync(resource, changes)];
        var prefix = resource.IsBroker ? "log." : "";
        var byKey = changes
            .Where(change => (resource.IsTopic || resource.IsBroker) && Array.Exists(Keys, key => prefix + key == change.Name))
            .ToDictionary(change => change.Name[prefix.Length..], StringComparer.Ordinal);
        if (byKey.Count == 0)
            return warnings;
        var metadata = await admin.Cluster.DescribeAsync(resource.IsTopic ? [resource.Name] : null);
        if (metadata.Errors.Values.Any(error => error.IsDenial()))
            return [.. warnings, .. byKey.Keys.Select(key => new PlanWarning.SettingDeletes(key, Count: null))];
        var deletions = byKey.Where(one => one.Value.Operation == ConfigChange.DeleteOperation && metadata.Topics.Count > 0).ToList();
        foreach (var (key, change) in deletions)
        {
            var inherited = await ReadInheritedAsync(resource, change.Name);
            if (inherited is null)
                warnings.Add(new PlanWarning.SettingDeletes(key, Count: null));
            byKey[key] = new(change.Name, ConfigChange.SetOperation, inherited);
        }

        var current = await ReadAsync(metadata.Topics.Keys);
        var overrides = resource.IsBroker ? await admin.Configs.ReadTopicOverridesAsync(metadata.Topics.Keys, Keys) : [];
        var unaffected = overrides.Select(setting => (setting.Topic, setting.Key)).ToHashSet();
        var limits = metadata.Topics.Values.Select(topic =>
            (topic, Limits.Of(key => current.GetValueOrDefault((topic.Name, key))), Limits.Of(key => ValueAfter(topic.Name, key)))
        );
        return [.. warnings, .. await MeasureAsync([.. limits])];

        string? ValueAfter(string topic, string key) =>
            byKey.TryGetValue(key, out var change) && !unaffected.Contains((topic, key))
                ? Apply(change, current.GetValueOrDefault((topic, key)))
                : current.GetValueOrDefault((topic, key));
    }

    /// <summary>Returns a warning for each limit of a topic whose retention is paused.</summary>
    public async Task<List<PlanWarning>> OfResumptionAsync(TopicInfo topic)
    {
        var current = await ReadAsync([topic.Name]);
        return await MeasureAsync([(topic, default, Limits.Of(key => current.GetValueOrDefault((topic.Name, key))))]);
    }

    private static string? Apply(ConfigChange change, string? current) =>
        change.Operation switch
        {
            ConfigChange.AppendOperation => $"{current},{change.Value}",
            ConfigChange.SubtractOperation => string.Join(',', ItemsOf(current).Except(ItemsOf(change.Value), StringComparer.Ordinal)),
            _ => change.Value,
        };

    private static string[] ItemsOf(string? list) => (list ?? "").Split(',', StringSplitOptions.TrimEntries);

    /// <summary>Estimates the records beyond a size limit from the average record size; null if the size is unknown.</summary>
    private static long? CountBeyond(PartitionExtent log, long bytesMax) =>
        log.Records is null or 0 ? log.Records
        : log.Bytes + (log.RemoteBytes ?? 0) is not { } bytes ? null
        : bytes <= bytesMax ? 0
        : (long)Math.Ceiling(log.Records.Value * (1 - ((double)bytesMax / bytes)));

    private async Task<Dictionary<(string Topic, string Key), string>> ReadAsync(IEnumerable<string> topics) =>
        (await admin.Configs.ReadTopicsAsync(topics, Keys)).ToDictionary(setting => (setting.Topic, setting.Key), setting => setting.Value);

    /// <summary>Disabling tiered storage deletes the records that exist only in the bucket. Brokers do not report their number.</summary>
    private async Task<List<PlanWarning>> OfTieringAsync(ResourceName resource, IReadOnlyList<ConfigChange> changes)
    {
        if (!resource.IsTopic || !changes.Any(change => change.Name == TierKey && !IsTrue(change.Value)))
            return [];
        var settings = await admin.Configs.ReadTopicsAsync([resource.Name], TierKey);
        return settings.Any(setting => IsTrue(setting.Value)) ? [new PlanWarning.SettingDeletes(TierKey, Count: null)] : [];

        static bool IsTrue(string? value) => bool.TryParse(value, out var isOn) && isOn;
    }

    /// <summary>A share group's TTL expires the older records that the group has not acknowledged.</summary>
    private async Task<List<PlanWarning>> OfQueueTtlAsync(ResourceName resource, IReadOnlyList<ConfigChange> changes)
    {
        if (
            resource != ResourceName.Group(resource.Name)
            || TtlOf(changes.FirstOrDefault(change => change.Name == TtlKey)?.Value) is not { } ttlMs
        )
            return [];
        var current = await admin.Configs.DescribeAsync(resource, withDocumentation: false, TtlKey).IfAllowedAsync();
        if (ttlMs >= TtlOf(current?.FirstOrDefault()?.Value))
            return [];
        if (await new QueueClient(admin.Cluster).FetchAsync(resource.Name).IfAllowedAsync() is not { } starts)
            return [new PlanWarning.SettingDeletes(TtlKey, Count: null)];
        var metadata = await admin.Cluster.DescribeAsync(starts.Keys.Select(id => id.Topic).Distinct(StringComparer.Ordinal));
        var places = metadata.Topics.Values.SelectMany(topic => topic.Places).Where(place => starts.ContainsKey(place.Id)).ToList();
        var kept = await admin.Offsets.FindKnownAsync(places, Math.Max(0, admin.Cluster.Time.WallClockMs() - ttlMs));
        var count = starts.Aggregate((long?)0, (sum, start) => sum + CountExpired(start.Key, start.Value));
        return [new PlanWarning.SettingDeletes(TtlKey, count)];

        static long? TtlOf(string? value) => long.TryParse(value, CultureInfo.InvariantCulture, out var ms) && ms > 0 ? ms : null;

        long? CountExpired(TopicPartition id, GroupOffset start) =>
            !kept.TryGetValue(id, out var first) ? null
            : first.Offset < 0 ? start.Queue?.Open
            : Math.Clamp(first.Offset - start.Offset, 0, start.Queue?.Open ?? long.MaxValue);
    }

    /// <summary>Returns the value that applies after the resource's own value is deleted; null if it is unknown. A time is in ms.</summary>
    private async Task<string?> ReadInheritedAsync(ResourceName resource, string key)
    {
        var broker = ResourceName.Broker((await admin.Cluster.DescribeAsync([])).Brokers.Values.First().Id);
        // The cluster-wide defaults do not list the values below them.
        var (described, ownSource) =
            resource.IsTopic ? (resource, TopicSource)
            : resource.Name.Length > 0 ? (resource, BrokerSource)
            : (broker, ClusterSource);
        var inherited = (await admin.Configs.DescribeAsync(described, withDocumentation: false, key))
            .SelectMany(config => config.Synonyms)
            .Where(synonym => synonym.Source > ownSource)
            .Select(synonym => (synonym.Name, synonym.Value));
        // As in Kafka, the synonyms omit the minutes and hours unless a broker sets the time in ms.
        if (!inherited.Any() && key.EndsWith(TimeKey, StringComparison.Ordinal))
        {
            var times = await admin.Configs.DescribeAsync(broker, withDocumentation: false, MinutesKey, HoursKey).IfAllowedAsync() ?? [];
            inherited = times.OrderBy(config => config.Name == HoursKey).Select(config => (config.Name, config.Value));
        }

        return inherited.FirstOrDefault(setting => setting.Value is not null) switch
        {
            (HoursKey, { } hours) => $"{long.Parse(hours, CultureInfo.InvariantCulture) * TimeSpan.MillisecondsPerHour}",
            (MinutesKey, { } minutes) => $"{long.Parse(minutes, CultureInfo.InvariantCulture) * TimeSpan.MillisecondsPerMinute}",
            var (_, value) => value,
        };
    }

    private async Task<List<PlanWarning>> MeasureAsync(List<(TopicInfo Topic, Limits Before, Limits After)> topics)
    {
        topics = topics.FindAll(one => one.After.Tightens(one.Before).Any());
        if (topics.Count == 0)
            return [];
        var withSizes = topics.Exists(one => one.After.Tightens(one.Before).Contains(SizeKey, StringComparer.Ordinal));
        var extents = await TopicSurvey.RunAsync(admin, topics.ConvertAll(one => one.Topic), withSizes);
        var totals = new SortedDictionary<string, long?>(StringComparer.Ordinal);
        foreach (var ((_, before, after), extent) in topics.Zip(extents))
        {
            foreach (var key in after.Tightens(before))
            {
                var count = key switch
                {
                    TimeKey => await CountExpiredAsync(extent, after.Ms!.Value),
                    SizeKey => extent.Partitions.Aggregate((long?)0, (sum, log) => sum + CountBeyond(log, after.Bytes!.Value)),
                    _ => extent.Records,
                };
                totals[key] = totals.GetValueOrDefault(key, 0) + count;
            }
        }

        return [.. totals.Select(total => new PlanWarning.SettingDeletes(total.Key, total.Value))];
    }

    /// <summary>Counts the records older than a retention time; null if a leader does not respond.</summary>
    private async Task<long?> CountExpiredAsync(TopicExtent logs, long retentionMs)
    {
        if (logs.Records is null or 0)
            return logs.Records;
        var kept = await admin.Offsets.FindKnownAsync(logs.Topic.Places, Math.Max(0, admin.Cluster.Time.WallClockMs() - retentionMs));
        return kept.Count < logs.Partitions.Count
            ? null
            : logs.Partitions.Sum(log => kept[log.Place.Id].Offset is >= 0 and var first ? first - log.StartOffset : log.Records);
    }

    /// <summary>The effective cleanup of a topic. A limit is null if it is unlimited, or if the policy does not delete.</summary>
    private readonly record struct Limits(bool Compacts, long? Ms, long? Bytes)
    {
        public static Limits Of(Func<string, string?> valueOf)
        {
            var policy = ItemsOf(valueOf(PolicyKey) ?? "delete");
            return new(policy.Contains("compact", StringComparer.Ordinal), LimitOf(TimeKey), LimitOf(SizeKey));

            long? LimitOf(string key) =>
                policy.Contains("delete", StringComparer.Ordinal)
                && long.TryParse(valueOf(key), CultureInfo.InvariantCulture, out var limit)
                && limit >= 0
                    ? limit
                    : null;
        }

        /// <summary>Returns the keys whose limits are stricter than before.</summary>
        public IEnumerable<string> Tightens(Limits before)
        {
            if (Compacts && !before.Compacts)
                yield return PolicyKey;
            if (Ms < (before.Ms ?? long.MaxValue))
                yield return TimeKey;
            if (Bytes < (before.Bytes ?? long.MaxValue))
                yield return SizeKey;
        }
    }
}
