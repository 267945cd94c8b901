using LogCluster.Networking;
using LogCluster.Protocol;

namespace LogCluster.Admin.Connections;

/// <summary>Describes the controller quorum through any broker, and waits for an active controller. Thread-safe.</summary>
public sealed class QuorumCalls(Cluster cluster)
{
    /// <summary>
    /// How long a read waits for an active controller. An election takes a second or two, and waiting longer rarely restores a lost
    /// majority.
    /// </summary>
    private static readonly TimeSpan QuorumTimeout = TimeSpan.FromSeconds(3);

    /// <summary>How long a failed controller lookup is remembered, so that consecutive checks do not each wait for the timeout.</summary>
    private static readonly TimeSpan QuorumMemory = TimeSpan.FromSeconds(3);

    /// <summary>How long a change waits for an active controller, which allows for an election on a busy machine.</summary>
    private static readonly TimeSpan ChangeTimeout = TimeSpan.FromSeconds(10);

    private long _controllerMissedAt;

    /// <summary>
    /// Waits for an active controller, then connects to a broker that forwards metadata changes to it. Throws <see cref="AdminException"/>
    /// if no controller is elected in time. In ZooKeeper mode, brokers do not forward changes, so it connects to the controller itself.
    /// </summary>
    public async Task<BrokerConnection> ConnectAsync()
    {
        if (!await WaitForControllerAsync())
            throw new AdminException("The controllers have no majority, so nothing can be changed.", AdminFault.NoController);
        var any = await cluster.AnyAsync();
        if (any.Supports(ApiKey.DescribeQuorum))
            return any;
        var metadata = await cluster.DescribeAsync([]);
        return metadata.Brokers.ContainsKey(metadata.Controller.Value) ? await cluster.ConnectAsync(metadata.Controller) : any;
    }

    /// <summary>Waits up to ten seconds for an active controller; returns false if none is elected.</summary>
    public async Task<bool> WaitForControllerAsync()
    {
        var delay = new RetryDelay(cluster.Time, cluster.Timeout < ChangeTimeout ? cluster.Timeout : ChangeTimeout);
        using var notice = cluster.Waits.Begin(() => cluster.Gaps.HasNoController ? "a majority of the controllers" : null);
        while (!await HasControllerAsync())
        {
            if (delay.IsOver)
                return false;
            await delay.WaitAsync();
            Volatile.Write(ref _controllerMissedAt, 0);
        }

        return true;
    }

    public async Task<QuorumInfo> DescribeAsync() =>
        await TryDescribeAsync()
        ?? throw (
            cluster.Gaps.HasNoController
                ? new AdminException("The controllers have no majority.", AdminFault.NoController)
                : new AdminException("This cluster does not describe its controllers.")
        );

    /// <summary>
    /// Returns whether there is an active controller, and records a gap if not. Returns true if the quorum is hidden from the caller.
    /// </summary>
    public async Task<bool> HasControllerAsync()
    {
        try
        {
            return await TryDescribeAsync() is not null || !cluster.Gaps.HasNoController;
        }
        catch (AdminException e) when (e.Error.IsDenial())
        {
            // A user may change its own topics without any permission on the cluster.
            return true;
        }
    }

    /// <summary>
    /// Describes the controller quorum. Returns null and records a gap if it has no leader. Throws if the user lacks permission.
    /// </summary>
    public async Task<QuorumInfo?> TryDescribeAsync()
    {
        if (!(await cluster.AnyAsync()).Supports(ApiKey.DescribeQuorum))
            return null;
        if (Volatile.Read(ref _controllerMissedAt) is var missedAt and > 0 && cluster.Time.GetElapsedTime(missedAt) < QuorumMemory)
        {
            cluster.Gaps.HasNoController = true;
            return null;
        }

        try
        {
            var quorum = await cluster.CallAnyAsync(any => RequestAsync(any.Address));
            cluster.Gaps.HasNoController = false;
            return quorum;
        }
        catch (Exception e)
            when (e
                    is IOException
                        or TimeoutException
                        or (AdminException { Error: not ErrorCode.ClusterAuthorizationFailed } and not NoBrokerException)
            )
        {
            Volatile.Write(ref _controllerMissedAt, cluster.Time.GetTimestamp());
            cluster.Gaps.HasNoController = true;
            return null;
        }
    }

    /// <summary>
    /// Asks one broker about the metadata quorum. Throws <see cref="TimeoutException"/> if the broker finds no controller, and
    /// <see cref="IOException"/> if the broker itself is gone.
    /// </summary>
    private async Task<QuorumInfo> RequestAsync(PeerAddress broker)
    {
        var timeout = cluster.Timeout < QuorumTimeout ? cluster.Timeout : QuorumTimeout;
        // A late response would hold up the next requests, so this one has its own connection.
        using var own = await cluster.Connections.OpenAsync(broker, timeout);
        using var response = await own.SendAsync(QuorumInfo.Request, timeout: Timeout.InfiniteTimeSpan).WaitAsync(timeout, cluster.Time);
        return QuorumInfo.From(response.Body);
    }
}
