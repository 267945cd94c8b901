using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;

namespace LogCluster.Admin.Health;

/// <summary>Warns of RocketMQ dead letters that await a redrive. The cluster creates their topics, so they may be unmonitored.</summary>
internal static class RocketMqChecks
{
    /// <summary>Limits the read of each dead-letter topic.</summary>
    private const long ReadBytesMax = 8 << 20;

    public static async Task<List<Finding>> RunAsync(AdminClient admin)
    {
        var findings = new List<Finding>();
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics.Values;
        if (topics.Where(topic => TopicKinds.SuggestedBy(topic.Name) == TopicKind.RocketMqDeadLetters).ToList() is not [_, ..] found)
            return findings;
        var silent = await admin.Cluster.Probes.FindSilentAsync();
        // Another check reports partitions without a leader.
        foreach (var topic in found.Where(topic => !topic.Partitions.Any(partition => partition.IsOfflineWithout(silent))))
        {
            if (await CountAsync(admin, topic.Name).IfAllowedAsync() is { Count: > 0 } waiting)
                findings.Add(waiting);
        }

        return findings;
    }

    private static async Task<Finding.DeadLettersWaiting> CountAsync(AdminClient admin, string topic)
    {
        var (count, isComplete) = await new DeadLetterClient(admin).CountWaitingAsync(topic, ReadBytesMax);
        return new(topic, count, isComplete);
    }
}
