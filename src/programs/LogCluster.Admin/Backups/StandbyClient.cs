using LogCluster.Admin.Connections;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Backups;

/// <summary>
/// Operates a standby cluster (docs/internals/standby.md). Describing requires DESCRIBE on the cluster, and commands require ALTER. Throws
/// <see cref="AdminException"/> on failure.
/// </summary>
public sealed class StandbyClient(Cluster cluster)
{
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(250);

    private readonly BackupCoordinatorCalls<StandbyReport> _calls = new(
        cluster,
        "cannot be a standby: it runs Apache Kafka. Send this command to the standby cluster."
    );

    /// <summary>Requests the status once, without retries. Returns null if it is unavailable.</summary>
    public Task<StandbyReport?> TryDescribeAsync() => _calls.TryCallAsync(RpcCalls.DescribeStandby);

    public Task<StandbyReport> DescribeAsync() => _calls.CallAsync(RpcCalls.DescribeStandby, new(), "Cannot describe the standby");

    /// <summary>Previews or starts a command. A switchover or failover continues in the cluster after this call.</summary>
    public Task<StandbyReport> ChangeAsync(StandbyRequest request) =>
        _calls.CallAsync(RpcCalls.ChangeStandby, request, FailureOf(request.Command));

    /// <summary>
    /// Waits for a sync point that was taken after this call began, and for the topics that need no operator. Returns the last status,
    /// and whether its sync point is that recent.
    /// </summary>
    public async Task<(StandbyReport Report, bool IsFresh)> WaitForPointAsync(
        TimeSpan timeout,
        Action<StandbyReport> onProgress,
        CancellationToken cancellation
    )
    {
        for (var startedAt = cluster.Time.GetTimestamp(); ; await Task.Delay(PollPause, cluster.Time, cancellation))
        {
            var elapsed = cluster.Time.GetElapsedTime(startedAt);
            var report = await DescribeAsync();
            var isFresh = report.IsAgeExact && report.PointAgeMs + 1 < elapsed.TotalMilliseconds;
            var isSettled = report.IsReady || report.Topics.Exists(topic => topic.Status == CopyStatus.Blocked);
            if ((isFresh && isSettled) || elapsed >= timeout || report.State.Role is StandbyRole.None or StandbyRole.Fenced)
                return (report, isFresh);
            onProgress(report);
        }
    }

    /// <summary>
    /// Waits until a switchover or failover has ended, across coordinator failovers. It also returns if a failed switchover cannot
    /// unfence its source within the timeout, or if only deferred topics remain, which the report lists. Cancellation stops only the
    /// wait.
    /// </summary>
    public async Task<StandbyReport> WaitForPromotionAsync(
        StandbyReport started,
        Action<StandbyReport> onProgress,
        CancellationToken cancellation
    )
    {
        var (report, runningAt) = (started, cluster.Time.GetTimestamp());
        while (report.State.Role is StandbyRole.Switching or StandbyRole.Promoting or StandbyRole.Verifying or StandbyRole.Cancelling)
        {
            if (report is { State.Role: StandbyRole.Verifying, Topics: [_, ..] })
                break;
            if (report.State.Role != StandbyRole.Cancelling)
                runningAt = cluster.Time.GetTimestamp();
            else if (cluster.Time.GetElapsedTime(runningAt) > cluster.Timeout)
                break;
            onProgress(report);
            await Task.Delay(PollPause, cluster.Time, cancellation);
            try
            {
                report = await DescribeAsync();
            }
            catch (Exception e) when (e is AdminException or IOException)
            {
                throw new AdminException($"{e.Message} The promotion continues when the cluster recovers; check its status then.");
            }
        }

        return report.State.Promotion?.RequestId == started.State.Promotion?.RequestId
            ? report
            : throw new AdminException("Another command has replaced this one. Check the status of the standby.");
    }

    private static string FailureOf(StandbyCommand command) =>
        command switch
        {
            StandbyCommand.Start => "Cannot follow the source",
            StandbyCommand.Switchover => "Cannot switch over",
            StandbyCommand.Failover => "Cannot fail over",
            StandbyCommand.Resync => "Cannot resync",
            StandbyCommand.Fence => "Cannot fence the cluster",
            StandbyCommand.Unfence => "Cannot unfence the cluster",
            _ => "Cannot stop the standby",
        };
}
