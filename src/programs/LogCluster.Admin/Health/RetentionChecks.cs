using LogCluster.Admin.Diagnosis;

namespace LogCluster.Admin.Health;

/// <summary>Warns of groups whose unprocessed messages hold back the default retention of a topic, so that the disk may fill.</summary>
internal static class RetentionChecks
{
    public static async Task<List<Finding>> RunAsync(AdminClient admin, List<DiagnosedGroup> groups)
    {
        // A group without notes has a Kafka coordinator, for which retention does not wait.
        var backlogs = (
            from diagnosed in groups
            where diagnosed.Notes is not null
            from lag in diagnosed.Lags
            where lag is { Records: > 0, LagSeconds: > 0 }
            where diagnosed.Description.IsQueue || lag.Partition.Topic == RocketMqTopics.RetriesOf(diagnosed.Description.Group)
            select (Group: diagnosed, lag.Partition.Topic, Seconds: lag.LagSeconds!.Value)
        ).ToList();
        var retentions = await admin.Configs.ReadDefaultRetentionsAsync(backlogs.Select(one => one.Topic).Distinct(StringComparer.Ordinal));
        return
        [
            .. backlogs
                .Where(one => retentions.TryGetValue(one.Topic, out var retentionMs) && one.Seconds * 1000 > retentionMs)
                .OrderByDescending(one => one.Seconds)
                .DistinctBy(one => (one.Group.Description.Group, one.Topic))
                .Select(one => new Finding.RetentionHeld(one.Group, one.Topic, one.Seconds)),
        ];
    }
}
