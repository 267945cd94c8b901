using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using Setting = LogCluster.Protocol.DescribeConfigsResponse.DescribeConfigsResourceResult;

namespace LogCluster.Admin.Health;

/// <summary>Finds broker settings that do not have the effect that their configuration files suggest, and mixed partitioners.</summary>
internal static class SettingChecks
{
    private const sbyte DynamicBrokerSource = 2;
    private const sbyte DynamicClusterSource = 3;
    private const sbyte FileSource = 4;

    /// <summary>The prefixes of the broker settings that are defaults for topics.</summary>
    private static readonly string[] TopicDefaults =
    [
        "compression.",
        "default.replication.factor",
        "log.cleaner.delete.retention.ms",
        "log.cleaner.max.compaction.lag.ms",
        "log.cleaner.min.",
        "log.cleanup.policy",
        "log.flush.interval.",
        "log.flush.policy",
        "log.index.",
        "log.local.retention.",
        "log.message.timestamp.",
        "log.preallocate",
        "log.remote.copy.lag.",
        "log.retention.bytes",
        "log.retention.hours",
        "log.retention.minutes",
        "log.retention.ms",
        "log.roll.",
        "log.segment.",
        "max.decompressed.message.bytes",
        "message.max.bytes",
        "min.insync.replicas",
        "num.partitions",
        "unclean.leader.election.enable",
    ];

    /// <summary>Compares the settings of the responding brokers. A caller that may not describe them gets no findings.</summary>
    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin)
    {
        var silent = await admin.Cluster.Probes.FindSilentAsync();
        var settings = new List<(int Broker, Setting Setting)>();
        var conflicts = new List<PartitionerConflictList.Conflict>();
        foreach (var id in (await admin.Cluster.DescribeAsync([])).Brokers.Keys.Except(silent))
        {
            var described = await admin.Configs.DescribeAsync(ResourceName.Broker(new(id)), withDocumentation: false).IfAllowedAsync();
            settings.AddRange((described ?? []).Select(setting => (id, setting)));
            var listed = await (await admin.Cluster.ConnectAsync(new NodeId(id))).Rpc.CallAsync(RpcCalls.ListPartitionerConflicts, new());
            conflicts.AddRange(listed.Response?.Conflicts ?? []);
        }

        List<Finding> found = [.. FindOverridden(settings), .. FindDiffering(settings), .. FindMixed(conflicts)];
        return (found.Count == 0 ? null : new Finding.SettingsCompared(), found);
    }

    private static IEnumerable<Finding> FindMixed(List<PartitionerConflictList.Conflict> conflicts) =>
        conflicts
            .DistinctBy(conflict => (conflict.Topic, conflict.Used))
            .OrderBy(conflict => conflict.Topic, StringComparer.Ordinal)
            .Select(conflict => new Finding.PartitionersMixed(conflict.Topic, conflict.ClientId, conflict.Used, conflict.Expected));

    /// <summary>A setting's synonyms are in order of precedence, and may include other keys, such as those with another unit.</summary>
    private static IEnumerable<Finding> FindOverridden(List<(int Broker, Setting Setting)> settings) =>
        from one in settings
        where one.Setting is { IsSensitive: false, Synonyms: [{ Source: DynamicBrokerSource or DynamicClusterSource }, ..] }
        let stored = one.Setting.Synonyms[0]
        from file in one.Setting.Synonyms
        where file.Source == FileSource && file.Name == one.Setting.Name && (file.Name != stored.Name || file.Value != stored.Value)
        group one.Broker by (
            File: $"{file.Name}={file.Value}",
            stored.Name,
            stored.Value,
            Scope: stored.Source == DynamicBrokerSource ? $"{one.Broker}" : ""
        ) into brokers
        select new Finding.FileSettingOverridden(
            [.. brokers],
            brokers.Key.File,
            ResourceName.Find("broker", brokers.Key.Scope)!,
            brokers.Key.Name,
            brokers.Key.Value ?? ""
        );

    private static IEnumerable<Finding> FindDiffering(List<(int Broker, Setting Setting)> settings) =>
        from key in settings.GroupBy(one => one.Setting.Name, StringComparer.Ordinal)
        where Array.Exists(TopicDefaults, prefix => key.Key.StartsWith(prefix, StringComparison.Ordinal))
        let values = key.GroupBy(one => one.Setting.Value, one => one.Broker, StringComparer.Ordinal).ToList()
        where values.Count > 1
        select new Finding.TopicDefaultDiffers(key.Key, [.. values.Select(value => (value.Key, (IReadOnlyList<int>)[.. value]))]);
}
