using System.Globalization;
using LogCluster.Cli.Client;

namespace LogCluster.Cli.Health;

/// <summary>Checks that the topics of the coordinators have their shape. One that was created like an ordinary topic loses state.</summary>
internal static class InternalTopicChecks
{
    private const string PolicyKey = "cleanup.policy";

    private static readonly (string Topic, string ReplicationKey, string Content)[] Shapes =
    [
        (CoordinatorKind.GroupTopic, "offsets.topic.replication.factor", "committed offsets"),
        (CoordinatorKind.TransactionTopic, "transaction.state.log.replication.factor", "the state of transactions"),
    ];

    public static async Task<(string Summary, List<string> Problems)> RunAsync(Cluster cluster)
    {
        var metadata = await cluster.DescribeAsync(null);
        var present = Shapes.Where(shape => metadata.Topics.ContainsKey(shape.Topic)).ToList();
        if (present.Count == 0)
            return ("none yet", []);
        var silent = await cluster.FindSilentAsync();
        var policies = await ConfigClient.ReadTopicsAsync(cluster, present.Select(shape => shape.Topic), PolicyKey);
        var broker = metadata.Brokers.Values.FirstOrDefault(candidate => !silent.Contains(candidate.Id.Value));
        var problems = new List<string>();
        foreach (var (topic, replicationKey, content) in present)
        {
            if (policies.FirstOrDefault(policy => policy.Topic == topic).Value?.Trim() is { } policy and not "compact")
            {
                problems.Add(
                    $"{topic} has {PolicyKey}={policy}, so retention deletes {content}. "
                        + $"Run: logctl config alter topic/{topic} --set {PolicyKey}=compact"
                );
            }

            var replicas = metadata.Topics[topic].Partitions.Min(partition => partition.Replicas.Count);
            if (
                broker is not null
                && await ConfigClient.ReadAsync(cluster, ResourceName.Broker(broker.Id), replicationKey) is { } text
                && int.Parse(text, CultureInfo.InvariantCulture) is var wanted
                && replicas < wanted
                && wanted <= metadata.Brokers.Count
            )
            {
                problems.Add(
                    $"{topic} has {replicas} replica(s), but {replicationKey} is {wanted}. "
                        + $"Run: logctl partitions move {topic} --to {string.Join(',', metadata.Brokers.Keys.Take(wanted))} --execute"
                );
            }
        }

        return ("compacted and replicated", problems);
    }
}
