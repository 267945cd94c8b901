using LogCluster.Admin.Configs;
using LogCluster.Admin.Registry;

namespace LogCluster.Admin.Health;

/// <summary>Checks that the schema registry can use its topic and serve requests. Reports nothing while it is disabled or unused.</summary>
internal static class SchemaRegistryChecks
{
    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin)
    {
        var metadata = await admin.Cluster.DescribeAsync(null);
        if (!metadata.Topics.TryGetValue(RegistryCall.Topic, out var topic))
            return (null, []);
        var (enabledCount, problems) = (0, new List<Finding>());
        foreach (var broker in metadata.Brokers.Keys.Except(await admin.Cluster.Probes.FindSilentAsync()))
        {
            if (await admin.Configs.ReadAsync(ResourceName.Broker(new(broker)), RegistryCall.ListenerKey) is { Length: > 0 })
                enabledCount++;
            else
                problems.Add(new Finding.RegistryDisabled(broker));
        }

        if (enabledCount == 0)
            return (null, []);
        if (topic.Partitions.Count > 1)
            problems.Add(new Finding.SchemasPartitioned(topic.Partitions.Count));
        else if (
            await admin.Configs.ReadTopicsAsync([RegistryCall.Topic], "cleanup.policy") is [var setting]
            && setting.Value?.Trim() is { } policy and not "compact"
        )
            problems.Add(new Finding.NotCompacted(RegistryCall.Topic, policy));
        try
        {
            return (problems is [] ? new Finding.RegistryServing((await admin.Registry.SubjectsAsync()).Count) : null, problems);
        }
        catch (RegistryException e)
        {
            return (null, [new Finding.RegistryFailing(e.Message)]);
        }
    }
}
