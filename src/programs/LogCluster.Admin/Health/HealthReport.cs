using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;

namespace LogCluster.Admin.Health;

/// <summary>The result of one check. Without problems, <paramref name="Summary"/> says what is in order.</summary>
public sealed record HealthCheck(string Area, Finding? Summary, IReadOnlyList<Finding> Problems)
{
    public bool IsHealthy => Problems.Count == 0;

    /// <summary>True if the check could not run, or is incomplete, only because the caller lacks a permission.</summary>
    public bool IsDenied =>
        !IsHealthy
        && Problems.All(problem =>
            problem is Finding.PartlyVisible || (problem is Finding.CheckFailed { Cause: AdminException cause } && cause.Error.IsDenial())
        );

    /// <summary>The findings that deserve a look, but leave the cluster healthy.</summary>
    public IReadOnlyList<Finding> Warnings { get; init; } = [];
}

/// <summary>Runs the cluster health checks. A failed check does not prevent the others from reporting.</summary>
public static class HealthReport
{
    public const double DefaultDiskPercentMax = 95;

    /// <summary>Runs all health checks and returns their results.</summary>
    /// <param name="diskPercentMax">A log directory whose disk is fuller is a problem.</param>
    public static async Task<IReadOnlyList<HealthCheck>> RunAsync(AdminClient admin, double diskPercentMax, CancellationToken cancellation)
    {
        bool hasTls;
        CallerVisibility? visible;
        try
        {
            hasTls = (await admin.Cluster.AnyAsync()).Certificate is not null;
            visible = (await admin.Cluster.CallAnyAsync(RpcCalls.DescribeVisibility, new())).Response;
        }
        catch (NoBrokerException e) when (e.IsLoginRefused)
        {
            return [new HealthCheck("brokers", null, [new Finding.CheckFailed(e)])];
        }
        catch (AdminException e)
        {
            return
            [
                new HealthCheck("clients", null, [new Finding.NoService()]),
                new HealthCheck("brokers", null, [new Finding.NoBroker(e)]),
            ];
        }

        var standby = admin.Standby.TryDescribeAsync();
        return
        [
            await CheckVisibleAsync("clients", async () => await PartitionChecks.ClientsAsync(admin, await standby)),
            await CheckVisibleAsync("controllers", () => NodeChecks.ControllersAsync(admin)),
            await CheckVisibleAsync("brokers", () => NodeChecks.BrokersAsync(admin)),
            await CheckVisibleAsync("leaders", async () => await PartitionChecks.LeadersAsync(admin, await standby)),
            await CheckVisibleAsync("replicas", () => PartitionChecks.ReplicasAsync(admin)),
            await CheckVisibleAsync("internal", () => InternalTopicChecks.RunAsync(admin)),
            await CheckVisibleAsync("disks", () => NodeChecks.DisksAsync(admin, diskPercentMax)),
            await CheckVisibleAsync("transactions", () => TransactionChecks.RunAsync(admin)),
            await CheckVisibleAsync("groups", () => GroupChecks.RunAsync(admin, cancellation)),
            .. new[]
            {
                await CheckVisibleAsync("clocks", () => NodeChecks.ClocksAsync(admin.Cluster)),
                await CheckVisibleAsync("settings", () => SettingChecks.RunAsync(admin)),
                await CheckVisibleAsync("moves", () => PartitionChecks.MovesAsync(admin)),
                await CheckVisibleAsync("exchanges", () => ExchangeChecks.RunAsync(admin)),
                await CheckVisibleAsync("routing", async () =>
                    (
                        null,
                        [
                            .. (await new ManagementClient(admin.Cluster).StoppedRoutesAsync()).Select(route => new Finding.RouteStopped(
                                route
                            )),
                        ]
                    )
                ),
                await CheckVisibleAsync("schemas", () => SchemaRegistryChecks.RunAsync(admin)),
                await CheckVisibleAsync("backup", async () => BackupChecks.Of(await admin.Backups.TryDescribeAsync())),
                await CheckVisibleAsync("standby", async () => StandbyChecks.Of(await standby)),
            }.Where(check => check.Summary is not null || !check.IsHealthy),
            .. hasTls ? [await CheckAsync("certificates", () => NodeChecks.CertificatesAsync(admin.Cluster))] : Array.Empty<HealthCheck>(),
        ];

        async Task<HealthCheck> CheckVisibleAsync(string area, Func<Task<(Finding? Summary, List<Finding> Problems)>> run)
        {
            var check = await CheckAsync(area, run);
            return check.IsHealthy && HiddenFrom(area, visible) is { } hidden
                ? check with
                {
                    Problems = [new Finding.PartlyVisible(hidden)],
                }
                : check;
        }
    }

    /// <summary>Returns the resources that a check examines but the caller may not fully describe, or null.</summary>
    /// <param name="visible">Null if the broker does not report it.</param>
    private static ResourceType? HiddenFrom(string area, CallerVisibility? visible) =>
        (area, visible) switch
        {
            ("controllers" or "disks" or "clocks" or "backup" or "standby", { Cluster: false }) => ResourceType.Cluster,
            ("groups", { Groups: false }) => ResourceType.Group,
            ("transactions", { Transactions: false }) => ResourceType.TransactionalId,
            ("clients" or "leaders" or "replicas" or "internal" or "transactions" or "groups" or "exchanges", { Topics: false }) =>
                ResourceType.Topic,
            _ => null,
        };

    /// <summary>Checks whether a node can be stopped safely now.</summary>
    public static async Task<IReadOnlyList<HealthCheck>> BeforeStopAsync(AdminClient admin, int node) =>
        [await CheckAsync($"stop of {node}", () => StopCheck.RunAsync(admin, new NodeId(node)))];

    internal static async Task<HealthCheck> CheckAsync(string area, Func<Task<(Finding? Summary, List<Finding> Problems)>> check)
    {
        try
        {
            var (summary, problems) = await check();
            return new HealthCheck(area, summary, problems.FindAll(found => !found.IsWarning))
            {
                Warnings = problems.FindAll(found => found.IsWarning),
            };
        }
        catch (Exception e) when (e is AdminException or IOException)
        {
            return new HealthCheck(area, null, [new Finding.CheckFailed(e)]);
        }
    }
}
