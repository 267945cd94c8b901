using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;

namespace LogCluster.Admin.Health;

/// <summary>The result of one check. Without problems, <paramref name="Summary"/> says what is in order.</summary>
public sealed record HealthCheck(string Area, Finding? Summary, IReadOnlyList<Finding> Problems)
{
    public bool IsHealthy => Problems.Count == 0;

    /// <summary>True if the check could not run only because the caller lacks a permission.</summary>
    public bool IsDenied =>
        !IsHealthy && Problems.All(problem => problem is Finding.CheckFailed { Cause: AdminException cause } && cause.Error.IsDenial());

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
        try
        {
            hasTls = (await admin.Cluster.AnyAsync()).Certificate is not null;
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

        return
        [
            await CheckAsync("clients", () => PartitionChecks.ClientsAsync(admin)),
            await CheckAsync("controllers", () => NodeChecks.ControllersAsync(admin)),
            await CheckAsync("brokers", () => NodeChecks.BrokersAsync(admin)),
            await CheckAsync("leaders", () => PartitionChecks.LeadersAsync(admin)),
            await CheckAsync("replicas", () => PartitionChecks.ReplicasAsync(admin)),
            await CheckAsync("internal", () => InternalTopicChecks.RunAsync(admin)),
            await CheckAsync("disks", () => NodeChecks.DisksAsync(admin, diskPercentMax)),
            await CheckAsync("transactions", () => TransactionChecks.RunAsync(admin)),
            await CheckAsync("groups", () => GroupChecks.RunAsync(admin, cancellation)),
            .. new[]
            {
                await CheckAsync("clocks", () => NodeChecks.ClocksAsync(admin.Cluster)),
                await CheckAsync("moves", () => PartitionChecks.MovesAsync(admin)),
                await CheckAsync("exchanges", () => ExchangeChecks.RunAsync(admin)),
                await CheckAsync("routing", async () =>
                    (
                        null,
                        [
                            .. (await new ManagementClient(admin.Cluster).StoppedRoutesAsync()).Select(route => new Finding.RouteStopped(
                                route
                            )),
                        ]
                    )
                ),
                await CheckAsync("schemas", () => SchemaRegistryChecks.RunAsync(admin)),
                await CheckAsync("backup", async () => BackupChecks.Of(await admin.Backups.TryDescribeAsync())),
                await CheckAsync("standby", async () => StandbyChecks.Of(await admin.Standby.TryDescribeAsync())),
            }.Where(check => check.Summary is not null || !check.IsHealthy),
            .. hasTls ? [await CheckAsync("certificates", () => NodeChecks.CertificatesAsync(admin.Cluster))] : Array.Empty<HealthCheck>(),
        ];
    }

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
