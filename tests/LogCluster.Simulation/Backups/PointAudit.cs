using LogCluster.Backup.Format;
using LogCluster.Protocol;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Backups;

/// <summary>
/// Asks for many points, and checks the marks of each against the transactions. A wrong order of the steps shows in few points, and only
/// one is restored.
/// </summary>
internal sealed class PointAudit(ClusterWorkload workload, BackupLedger ledger) : PointWaiter(workload, "auditor")
{
    private readonly HashSet<string> _seen = new(StringComparer.Ordinal);

    protected override async Task RunAsync()
    {
        for (; ; await Delay(Random.Next(1_000)))
        {
            await OperateAsync(BackupAction.BackUpNow);
            foreach (var (key, bytes) in World.Bucket.Objects)
            {
                if (key.Contains("/points/", StringComparison.Ordinal) && _seen.Add(key))
                    Check(RestorePointCodec.Decode(bytes, bytes[RestorePointCodec.HeaderBytes..])!);
            }
        }
    }

    private void Check(RestorePoint point)
    {
        if (point.Topics.Find(topic => topic.Name == BackupLedger.Copies && topic.TimeMs == point.TimeMs) is not { } copies)
            return;
        var passed = (int)(point.Positions.SingleOrDefault()?.Offset ?? 0) - 1;
        if (ledger.LastBefore(BackupLedger.Copies, point.TimeMs) > passed)
            throw World.Fail($"the point of {point.TimeMs} lacks the offset of an acknowledged transaction");
        // The marker follows the copy.
        if (passed >= 0 && copies.Partitions.Exists(saved => saved.EndOffset <= ledger.FirstCopies[(passed, saved.Index)] + 1))
            throw World.Fail($"in the point of {point.TimeMs} the group is ahead of its committed copies");
    }
}
