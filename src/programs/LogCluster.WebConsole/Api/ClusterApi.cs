using LogCluster.Admin.Connections;
using LogCluster.Admin.Health;
using LogCluster.Admin.Nodes;
using LogCluster.Protocol;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Serves the overview: health, nodes and traffic.</summary>
internal static class ClusterApi
{
    private const int PointsMax = 180;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/health", HealthAsync).WithSummary("The checks of logctl health.");
        api.MapGet("/nodes", NodesAsync).WithSummary("Brokers with their disks, and the quorum.");
        api.MapGet("/traffic", TrafficAsync).WithSummary("Throughput and latency of up to 180 minutes. Empty on Apache Kafka.");
    }

    private static Task<View<CheckRow[]>> HealthAsync(Session session) => session.ViewAsync("health", async admin =>
        {
            var checks = await HealthReport.RunAsync(admin, HealthReport.DefaultDiskPercentMax, CancellationToken.None);
            var hasFullDisk = checks.SelectMany(check => check.Problems).Any(problem => problem is Finding.DiskFull);
            return checks
                .Select(check => RowOf(check, finding => new(FindingText.Of(finding), Remedies.Of(finding, hasFullDisk))))
                .ToArray();
        });

    private static CheckRow RowOf(HealthCheck check, Func<Finding?, FindingRow> rowOf) =>
        new(
            check.Area,
            check.IsHealthy,
            check.IsDenied,
            check.IsHealthy ? [rowOf(check.Summary)] : [.. check.Problems.Select(rowOf)],
            [.. check.Warnings.Select(rowOf)]
        );

    private static Task<View<NodeList>> NodesAsync(Session session) => session.ViewAsync("nodes", async admin =>
        {
            var brokers = await admin.Nodes.DescribeBrokersAsync();
            var disks = await admin.Directories.DescribeAsync();
            var quorum = await admin.Cluster.Quorum.TryDescribeAsync();
            return new NodeList(
                [
                    .. brokers.Select(broker => new BrokerRow(
                        broker.Info.Id.Value,
                        $"{broker.Info.Address}",
                        broker.Info.Rack,
                        broker.IsFenced,
                        broker.Responds,
                        [.. disks.Where(disk => disk.Broker == broker.Info.Id).Select(RowOf)]
                    )),
                ],
                quorum is null ? [] : VotersOf(quorum)
            );
        });

    private static DiskRow RowOf(LogDirectoryInfo disk) =>
        new(disk.Path, disk.HasFailed, disk.Logs.Count, disk.LogBytes, disk.FreeBytes, disk.UsedPercent);

    private static VoterRow[] VotersOf(QuorumInfo quorum) =>
        [
            .. quorum.Partition.CurrentVoters.Select(voter => new VoterRow(
                voter.ReplicaId,
                voter.ReplicaId == quorum.Partition.LeaderId,
                quorum.LagOf(voter),
                quorum.SecondsSinceFetch(voter.ReplicaId)
            )),
        ];

    private static Task<View<TrafficPoint[]>> TrafficAsync(Session session, int? broker, int minutes = 15) =>
        session.ViewAsync($"traffic {minutes} {broker}", async admin =>
            PointsOf(await admin.Nodes.TrafficAsync(Math.Max(0, admin.WallClockMs() - (minutes * 60_000L)), broker))
        );

    internal static TrafficPoint[] PointsOf(List<TrafficReport> brokers)
    {
        if (brokers.Count == 0)
            return [];
        var (fromMs, toMs, periodMs) = (brokers.Min(broker => broker.FromMs), brokers.Min(broker => broker.ToMs), brokers[0].PeriodMs);
        var stepMs = periodMs * Math.Max(1, (toMs - fromMs) / periodMs / PointsMax);
        var bySteps = brokers
            .SelectMany(broker => broker.Periods)
            .Where(period => period.StartMs < toMs)
            .ToLookup(period => (toMs - 1 - period.StartMs) / stepMs);
        return
        [
            .. Enumerable
                .Range(0, (int)Math.Max(0, (toMs - fromMs) / stepMs))
                .Reverse()
                .Select(back => PointOf(toMs - (back * stepMs), stepMs / 1000.0, [.. bySteps[back]])),
        ];
    }

    private static TrafficPoint PointOf(long atMs, double seconds, List<TrafficReport.Period> periods)
    {
        var requests = periods.Sum(period => period.Requests);
        return new(
            atMs,
            periods.Sum(period => period.Records) / seconds,
            periods.Sum(period => period.ProducedBytes) / seconds,
            periods.Sum(period => period.FetchedBytes) / seconds,
            requests == 0 ? null : periods.Sum(period => period.LatencyMicros) / 1000.0 / requests,
            requests == 0 ? null : periods.Max(period => period.LatencyMicrosMax) / 1000.0
        );
    }
}

/// <summary>The result of one health check. It is denied if the user lacks the permissions to make it.</summary>
public sealed record CheckRow(string Area, bool IsHealthy, bool IsDenied, FindingRow[] Details, FindingRow[] Warnings);

public sealed record FindingRow(string Text, Remedy[] Remedies);

/// <summary>The brokers and the voters of the quorum. There are no voters while no controller leads.</summary>
public sealed record NodeList(BrokerRow[] Brokers, VoterRow[] Voters);

public sealed record BrokerRow(int Id, string Address, string? Rack, bool IsFenced, bool Responds, DiskRow[] Disks);

public sealed record DiskRow(string Path, bool HasFailed, int Replicas, long LogBytes, long? FreeBytes, double? UsedPercent);

public sealed record VoterRow(int Id, bool IsLeader, long? LagRecords, double? SilenceSeconds);

/// <summary>The traffic of all brokers at one time. The latency is that of produce requests inside a broker; null without any.</summary>
public sealed record TrafficPoint(
    long AtMs,
    double RecordsPerSecond,
    double BytesInPerSecond,
    double BytesOutPerSecond,
    double? LatencyMs,
    double? LatencyMsMax
);
