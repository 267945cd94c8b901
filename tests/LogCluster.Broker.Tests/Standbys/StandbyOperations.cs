using System.Text;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;
using LogCluster.Protocol;
using LogCluster.Simulation.Scenarios;
using LogCluster.Storage.Disk;
using static LogCluster.Broker.Tests.Tiering.TieredCluster;

namespace LogCluster.Broker.Tests.Standbys;

/// <summary>What an operator does with a standby, through the admin library.</summary>
internal static class StandbyOperations
{
    private static readonly TimeSpan WaitMax = TimeSpan.FromMinutes(2);

    public static string AddressOf(TestCluster cluster, int port = TestCluster.BrokerPort) => $"{cluster.Machine(1).Name}:{port}";

    public static async Task<StandbyReport> ExecuteAsync(this TestCluster cluster, StandbyRequest request)
    {
        using var admin = cluster.OpenAdmin(1);
        (request.Execute, request.RequestId) = (true, Uuid.Random(cluster.World.Random));
        return await admin.Standby.ChangeAsync(request);
    }

    public static async Task ExpectRejectionAsync(this TestCluster cluster, StandbyRequest request, string words) =>
        Assert.Contains(
            words,
            (await Assert.ThrowsAnyAsync<Admin.Connections.AdminException>(() => cluster.ExecuteAsync(request))).Message,
            StringComparison.Ordinal
        );

    /// <summary>Starts following, and waits until a failover would succeed. Returns the plan.</summary>
    public static async Task<StandbyReport> FollowAsync(this TestCluster standby, TestCluster source, StandbyRequest? request = null)
    {
        request ??= new();
        request.Source = request.Source is "" ? AddressOf(source) : request.Source;
        var plan = await standby.ExecuteAsync(request);
        await standby.SyncAsync();
        return plan;
    }

    public static async Task<StandbyReport> DescribeStandbyAsync(this TestCluster standby)
    {
        using var admin = standby.OpenAdmin(1);
        return await admin.Standby.DescribeAsync();
    }

    /// <summary>Waits for a new sync point.</summary>
    /// <param name="blockedBy">Words from the problem of a blocked topic; null if the standby must be ready.</param>
    public static async Task<StandbyReport> SyncAsync(this TestCluster standby, string? blockedBy = null)
    {
        using var admin = standby.OpenAdmin(1);
        var (report, isFresh) = await admin.Standby.WaitForPointAsync(WaitMax, _ => { }, CancellationToken.None);
        var details = string.Join(
            "; ",
            [report.RetryReason, .. report.Problems, .. report.Topics.Select(topic => topic.Problem), .. standby.Failures]
        );
        Assert.True(isFresh && report.IsReady == (blockedBy is null) && standby.Failures is [], details);
        if (blockedBy is not null)
            Assert.Contains(blockedBy, report.Topics.Single(topic => topic.Status == CopyStatus.Blocked).Problem, StringComparison.Ordinal);
        return report;
    }

    public static async Task<StandbyState.PromotionOutcome> TryPromoteAsync(this TestCluster standby, StandbyCommand command) =>
        await standby.AwaitPromotionAsync(await standby.ExecuteAsync(new() { Command = command, Force = true }));

    public static async Task<StandbyState.PromotionOutcome> AwaitPromotionAsync(
        this TestCluster standby,
        StandbyReport started,
        int node = 1
    )
    {
        using var admin = standby.OpenAdmin(node);
        var deadline = standby.World.Now + WaitMax;
        var report = await admin.Standby.WaitForPromotionAsync(
            started,
            running =>
                Assert.True(
                    standby.World.Now < deadline,
                    $"{running.State.Role}: {running.RetryReason} {standby.Failures.FirstOrDefault()}"
                ),
            CancellationToken.None
        );
        Assert.Empty(standby.Failures);
        return report.State.Promotion!;
    }

    public static async Task<StandbyState.PromotionOutcome> PromoteAsync(
        this TestCluster standby,
        StandbyCommand command = StandbyCommand.Switchover
    )
    {
        var outcome = await standby.TryPromoteAsync(command);
        Assert.True(outcome is { IsDecided: true, Problems: [] }, string.Join('\n', outcome.Problems));
        return outcome;
    }

    /// <summary>Returns the contents of the files in which node 1 has saved truncated records.</summary>
    public static string ReadTruncated(this TestCluster cluster) =>
        string.Concat(
            from path in cluster.Machine(1).Disk.ListFiles(SimulatedBroker.DataDirectory)
            where path.EndsWith(".log.truncated", StringComparison.Ordinal)
            select Encoding.Latin1.GetString(cluster.Machine(1).Disk.ReadAllBytes(Path.Combine(SimulatedBroker.DataDirectory, path)))
        );
}

/// <summary>Two clusters in one world. East begins as the primary.</summary>
internal sealed class ClusterPair : IDisposable
{
    public ClusterPair(int count = 1, params (string Key, string Value)[] config)
    {
        East = BackedUpCluster.WithBackup(
            count,
            [("logcluster.backup.url", ""), ("share.coordinator.state.topic.num.partitions", "1"), .. config]
        );
        West = East.Peer(count, config.Contains(Settings[0]) ? [(Settings[0].Key, "s3://bucket/west")] : []);
    }

    public TestCluster East { get; }

    public TestCluster West { get; }

    /// <summary>Runs a scenario on both clusters, and checks that no node has reported a failure.</summary>
    public static void Run(Func<TestCluster, TestCluster, Task> scenario, int count = 1, params (string Key, string Value)[] config)
    {
        using var pair = new ClusterPair(count, config);
        pair.East.Run(() => scenario(pair.East, pair.West));
        Assert.Empty(pair.East.Failures.Concat(pair.West.Failures));
    }

    public void Dispose()
    {
        East.Dispose();
        West.Dispose();
    }
}
