using LogCluster.Core;

namespace LogCluster.Metadata.Controllers;

/// <summary>
/// Limits the partitions that one request may create, so that their records fit into one batch. Kafka has the same limit. Partitions count
/// before they are placed, even if their topic is rejected later, so the limit also bounds the controller's work.
/// </summary>
internal sealed class PartitionBudget
{
    private const int PartitionsMax = 10_000;

    private int _remaining = PartitionsMax;

    /// <summary>Deducts a positive partition count. Returns POLICY_VIOLATION and deducts nothing if it exceeds the budget.</summary>
    public Fault? Spend(int count)
    {
        Invariant.Check(count > 0);
        if (count > _remaining)
            return new(ErrorCode.PolicyViolation, "Excessively large number of partitions per request.");
        _remaining -= count;
        return null;
    }
}
