using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.Simulation.Clusters;

namespace LogCluster.Simulation.Backups;

/// <summary>Restores the restore point of a time, and checks it against the <see cref="BackupLedger"/> when the faults are over.</summary>
internal sealed class RestoreChecker(ClusterWorkload workload, BackupLedger ledger, long atMs) : PointWaiter(workload, "checker")
{
    protected override async Task RunAsync()
    {
        await RestoreAsync();
        await OperateAsync(RpcCalls.ResumeRestoredTopics, new() { Topics = [.. Cluster.Truth.Newest.Topics.Keys] });
        while (!Shared.IsEnding)
            await Delay(100);
        await new LedgerChecker(Shared, ledger, atMs).Start();
        // The restored cluster has a backup of its own.
        await base.RunAsync();
    }

    /// <summary>The rate makes it last through the faults.</summary>
    private async Task RestoreAsync()
    {
        var request = new RestoreRequest
        {
            Scope = RestoreScope.All,
            Address = BackupScenario.Address,
            AtMs = atMs,
            BytesPerSecond = Random.Next(10_000, 100_000),
        };
        BackupResponse.RestoreReport? report = null;
        for (; report is not { IsRunning: false, Problem: "" }; await Delay(200))
            report = (
                report is { IsRunning: true }
                    ? await OperateAsync(RpcCalls.DescribeRestore)
                    : await OperateAsync(RpcCalls.StartRestore, request)
            ).Restore;
        if (report.TimeMs != atMs)
            throw World.Fail($"the restore has taken the point of {report.TimeMs} for {atMs}");
        if (report.Items.Find(item => item.State != RestoreState.Restored) is { } missing)
            throw World.Fail($"{missing.Name} is {missing.State}: {missing.Problem}");
        if (report.Differences is [var difference, ..])
            throw World.Fail(difference);
    }
}
