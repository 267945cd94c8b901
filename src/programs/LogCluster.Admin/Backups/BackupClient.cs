using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Backups;

/// <summary>
/// Sends backup and restore requests to the current backup coordinator (docs/internals/backup.md). Describing requires DESCRIBE on the
/// cluster, and other calls require ALTER. Throws <see cref="AdminException"/> on failure, or if the cluster runs Apache Kafka.
/// </summary>
public sealed class BackupClient(Cluster cluster)
{
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(100);

    private readonly BackupCoordinatorCalls<BackupResponse> _calls = new(
        cluster,
        "does not support backups: it runs Apache Kafka. Migrate every node to LogCluster first."
    );

    /// <summary>Requests the backup status once, without retries. Returns null if it is unavailable.</summary>
    public async Task<BackupResponse.BackupStatus?> TryDescribeAsync() => (await _calls.TryCallAsync(RpcCalls.DescribeBackup))?.Status;

    /// <summary>Calls the backup coordinator, and retries across coordinator failovers. All calls are idempotent.</summary>
    public Task<BackupResponse> CallAsync<TRequest>(RpcCall<TRequest, BackupResponse> call, TRequest? request = null)
        where TRequest : class, IMessage<TRequest>, new() => _calls.CallAsync(call, request ?? new(), RefusalOf(call.Id));

    /// <summary>
    /// Requests a restore point with all currently committed data, and waits for it. Fails if a backup problem outlasts the timeout.
    /// </summary>
    /// <param name="copyAgain">The topics to copy again from their start.</param>
    public async Task<BackupResponse.BackupStatus> CopyNowAsync(IEnumerable<string> copyAgain, CancellationToken cancellation)
    {
        var request = new BackUpNowRequest { Topics = [.. copyAgain] };
        var asked = (await CallAsync(RpcCalls.BackUpNow, request)).Status!;
        var (status, soundAt) = (asked, cluster.Time.GetTimestamp());
        while (status.ServedCount < asked.RequestedCount)
        {
            if (ProblemOf(status) is not { } problem)
                soundAt = cluster.Time.GetTimestamp();
            else if (cluster.Time.GetElapsedTime(soundAt) > cluster.Timeout)
                throw new AdminException($"The backup is not complete: {problem}.");
            await Task.Delay(PollPause, cluster.Time, cancellation);
            status = (await CallAsync(RpcCalls.DescribeBackup)).Status!;
            if (status.CoordinatorId != asked.CoordinatorId)
                asked = status = (await CallAsync(RpcCalls.BackUpNow, request)).Status!;
        }

        return status;
    }

    /// <summary>Runs a restore to completion, across coordinator failovers. Cancellation stops only the wait.</summary>
    /// <param name="request">The request, which is updated with the preview's backup id and time to select the same restore point.</param>
    public async Task<BackupResponse.RestoreReport> RestoreAsync(
        RestoreRequest request,
        BackupResponse.RestoreReport preview,
        Action<BackupResponse.RestoreReport> onProgress,
        CancellationToken cancellation
    )
    {
        (request.BackupId, request.AtMs) = (preview.BackupId, preview.TimeMs);
        var report = (await CallAsync(RpcCalls.StartRestore, request)).Restore!;
        while (report.IsRunning)
        {
            onProgress(report);
            await Task.Delay(PollPause, cluster.Time, cancellation);
            var next = (await CallAsync(RpcCalls.DescribeRestore)).Restore;
            if (next is { IsRunning: true } && next.RunId != report.RunId)
                throw new AdminException("Another command started a restore, so this command no longer reports progress.");
            report = next?.RunId == report.RunId ? next : (await CallAsync(RpcCalls.StartRestore, request)).Restore!;
        }

        return report;
    }

    /// <summary>Returns whether a restore has failed or is incomplete; for a preview, whether that is already certain.</summary>
    public static bool HasFailed(BackupResponse.RestoreReport report) =>
        report.Problem.Length > 0 || report.Differences.Count > 0 || report.Items.Exists(item => item.State == RestoreState.Failed);

    /// <summary>Returns the first reason why the backup is incomplete, as a clause; null if there is no problem.</summary>
    public static string? ProblemOf(BackupResponse.BackupStatus status) =>
        status.Address.Length == 0
            ? "it is off"
            : status.Topics.Select(topic => topic.Problem).Prepend(status.Problem).FirstOrDefault(problem => problem.Length > 0);

    /// <summary>Returns the age of a timestamp by the cluster's clock; null for -1.</summary>
    public static double? AgeSecondsOf(BackupResponse.BackupStatus status, long timeMs) =>
        timeMs < 0 ? null : Math.Max(0, status.WallClockMs - timeMs) / 1000.0;

    private static string RefusalOf(RpcId call) =>
        call switch
        {
            RpcId.DescribeBackup => "Cannot describe the backup",
            RpcId.StartBackup or RpcId.BackUpNow => "Cannot back up",
            RpcId.ListRestorePoints => "Cannot list the restore points",
            RpcId.StopBackup => "Cannot stop the backup",
            RpcId.CancelRestore => "Cannot cancel the restore",
            RpcId.ResumeRestoredTopics => "Cannot resume retention",
            _ => "Cannot restore",
        };
}
