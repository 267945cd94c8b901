namespace LogCluster.Admin.Operations;

/// <summary>Increases the partition count of a topic.</summary>
public sealed class PartitionAddition(AdminClient admin, string topic)
{
    /// <summary>Plans the increase, and lets the cluster validate it.</summary>
    /// <param name="count">The new total.</param>
    /// <param name="assignment">The brokers of each new partition; null to let the controller choose.</param>
    public async Task<ChangePlan> PlanAsync(int count, List<List<int>>? assignment = null)
    {
        var current = (await admin.Cluster.DescribeAsync([topic])).Topics.GetValueOrDefault(topic)?.Partitions.Count;
        var plan = await ChangePlan.ValidateAsync([new("Partitions", $"{current}", $"{count}")], validateOnly =>
            admin.Topics.AddPartitionsAsync(topic, count, assignment, validateOnly)
        );
        return plan with { Warnings = [new PlanWarning.PartitionsAdded()] };
    }
}
