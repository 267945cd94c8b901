using LogCluster.Core;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol;
using LogCluster.Simulation.Backups;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Standbys;

/// <summary>
/// Checks a promoted cluster against the ledger, and that nothing remains from its time as a standby or an earlier primary.
/// </summary>
internal sealed class PromotionChecker(ClusterWorkload workload, BackupLedger ledger, long atMs) : LedgerChecker(workload, ledger, atMs)
{
    protected override async Task RunAsync()
    {
        await base.RunAsync();
        if (await FetchPositionAsync(LateConsumer.Group) > 0)
            throw World.Fail("a group has an offset that the source never had, so it would skip records");
        if (Cluster.Truth.Newest.FindTopic(SystemTopic.SyncPoints.Name) is not null)
            throw World.Fail("the sync points remain after the promotion");
    }
}

/// <summary>Commits an offset in the former primary after a promotion.</summary>
internal sealed class LateConsumer(ClusterWorkload workload) : CoordinatorClient(workload, Group)
{
    public const string Group = "late";

    protected override async Task RunAsync()
    {
        var request = new OffsetCommitRequest
        {
            GroupId = Group,
            Topics = [new() { Name = BackupLedger.Events, Partitions = [new() { CommittedOffset = 1 }] }],
        };
        while (await AskAsync(GroupType, Group, request, version: 8) is not { Topics: [{ Partitions: [{ ErrorCode: ErrorCode.None }] }] })
        {
            ForgetCoordinators();
            await Delay(100);
        }
    }
}
