using LogCluster.Admin.DeadLetters;

namespace LogCluster.Admin.Health;

/// <summary>
/// Warns of dead letters of share groups and RocketMQ groups that await a redrive. The cluster creates their topics, so they may be
/// unmonitored.
/// </summary>
internal static class DeadLetterChecks
{
    /// <summary>Limits the read of each dead-letter topic.</summary>
    private const long ReadBytesMax = 8 << 20;

    public static async Task<List<Finding>> RunAsync(AdminClient admin)
    {
        var findings = new List<Finding>();
        var topics = (await admin.Cluster.DescribeAsync(null)).Topics.Values;
        if (topics.Where(topic => TopicKinds.SuggestedBy(topic.Name).IsOfDeadLetters()).ToList() is not [_, ..] found)
            return findings;
        var silent = await admin.Cluster.Probes.FindSilentAsync();
        // Another check reports partitions without a leader.
        foreach (var topic in found.Where(topic => !topic.Partitions.Any(partition => partition.IsOfflineWithout(silent))))
        {
            if (await new DeadLetterClient(admin).CountWaitingAsync(topic, ReadBytesMax) is (> 0 and var count, var isComplete))
                findings.Add(new Finding.DeadLettersWaiting(topic.Name, count, isComplete));
        }

        return findings;
    }
}
