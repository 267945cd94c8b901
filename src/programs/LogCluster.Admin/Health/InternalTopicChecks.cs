using System.Globalization;
using LogCluster.Admin.Configs;
using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Health;

/// <summary>
/// Checks that the coordinators' internal topics are configured correctly. Such a topic loses state if it was created like an ordinary
/// topic.
/// </summary>
internal static class InternalTopicChecks
{
    private const string PolicyKey = "cleanup.policy";

    private static readonly (string Topic, string ReplicationKey)[] Shapes =
    [
        (CoordinatorKind.GroupTopic, "offsets.topic.replication.factor"),
        (CoordinatorKind.TransactionTopic, "transaction.state.log.replication.factor"),
    ];

    public static async Task<(Finding? Summary, List<Finding> Problems)> RunAsync(AdminClient admin)
    {
        var metadata = await admin.Cluster.DescribeAsync(null);
        var present = Shapes.Where(shape => metadata.Topics.ContainsKey(shape.Topic)).ToList();
        List<Finding> problems = [];
        if (present.Count == 0)
            return (new Finding.NoInternalTopics(), problems);
        var silent = await admin.Cluster.Probes.FindSilentAsync();
        var policies = await admin.Configs.ReadTopicsAsync(present.Select(shape => shape.Topic), PolicyKey);
        var broker = metadata.Brokers.Values.FirstOrDefault(candidate => !silent.Contains(candidate.Id.Value));
        foreach (var (topic, replicationKey) in present)
        {
            if (policies.FirstOrDefault(policy => policy.Topic == topic).Value?.Trim() is { } policy and not "compact")
            {
                problems.Add(new Finding.NotCompacted(topic, policy));
            }

            var replicas = metadata.Topics[topic].Partitions.Min(partition => partition.Replicas.Count);
            if (
                broker is not null
                && await admin.Configs.ReadAsync(ResourceName.Broker(broker.Id), replicationKey) is { } text
                && int.Parse(text, CultureInfo.InvariantCulture) is var wanted
                && replicas < wanted
                && wanted <= metadata.Brokers.Count
            )
            {
                problems.Add(new Finding.TooFewReplicas(topic, replicas, replicationKey, [.. metadata.Brokers.Keys.Take(wanted)]));
            }
        }

        return (new Finding.InternalTopicsInShape(), problems);
    }
}
