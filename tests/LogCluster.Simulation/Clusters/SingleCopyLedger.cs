using LogCluster.Core;
using LogCluster.Simulation.Checks;

namespace LogCluster.Simulation.Clusters;

/// <summary>
/// Records that were acknowledged with acks=1, so only one node is sure to have them. They may be lost only if that node lost the
/// leadership afterwards, which a new leader epoch shows.
/// </summary>
internal sealed class SingleCopyLedger(SimulatedCluster cluster)
{
    private readonly List<Entry> _entries = [];

    public long AcknowledgedRecords { get; private set; }

    public long LostRecords { get; private set; }

    /// <param name="leaderEpoch">The epoch of the leader that acknowledged the records.</param>
    public void OnAcknowledged(PartitionHistory partition, long baseOffset, IReadOnlyList<long> recordIds, int leaderEpoch)
    {
        AcknowledgedRecords += recordIds.Count;
        _entries.Add(new Entry(partition, baseOffset, recordIds, leaderEpoch));
    }

    /// <summary>Call it after all records were read.</summary>
    public void Check()
    {
        foreach (var entry in _entries.Where(entry => entry.Partition.Topic.IsLive))
        {
            var lost = entry.RecordIds.Where((id, index) => !entry.Partition.Has(id, entry.BaseOffset + index)).ToList();
            LostRecords += lost.Count;
            var now = cluster.Truth.Find(entry.Partition.Topic.Id, entry.Partition.Index)?.LeaderEpoch ?? LeaderEpoch.None;
            if (lost.Count > 0 && now.Value <= entry.LeaderEpoch)
            {
                throw cluster.World.Fail(
                    $"{entry.Partition}: record {lost[0]} was acknowledged with acks=1 at {entry.BaseOffset} in leader epoch "
                        + $"{entry.LeaderEpoch}, which has not ended, but the record is missing"
                );
            }
        }
    }

    private sealed record Entry(PartitionHistory Partition, long BaseOffset, IReadOnlyList<long> RecordIds, int LeaderEpoch);
}
