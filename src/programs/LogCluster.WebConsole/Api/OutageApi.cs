using LogCluster.Admin.Outages;
using LogCluster.WebConsole.Sessions;
using Microsoft.AspNetCore.Mvc;

namespace LogCluster.WebConsole.Api;

/// <summary>Rehearses outages, like <c>logctl rehearse</c>.</summary>
internal static class OutageApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/outages", TryEachAsync).WithSummary("Predicts the outage of each node and each rack.");
        api.MapGet("/outage", TryAsync).WithSummary("Predicts the effects of stopping nodes and racks, and of losing the disks of nodes.");
    }

    private static Task<View<OutageList>> TryEachAsync(Session session) => session.ViewAsync("outages", async admin =>
        {
            var rehearsal = await Rehearsal.ReadAsync(admin);
            var reports = rehearsal.TryEach();
            var rows = reports.Select(report => new OutageRow(
                $"{report.Scenario}",
                report.Scenario,
                report.IsSafe,
                OutageText.QuorumOf(report),
                report.CountOf(OutageImpact.NoWrites),
                report.CountOf(OutageImpact.Offline),
                report.CountOf(OutageImpact.DataLoss)
            ));
            return new OutageList([.. rows], [.. OutageText.NotesOf(rehearsal, reports.Exists(report => report.Scenario.Racks.Count > 0))]);
        });

    private static Task<OutageLine[]> TryAsync(
        Session session,
        [FromQuery] int[] stop,
        [FromQuery] string[] rack,
        [FromQuery] int[] disk,
        CancellationToken aborted
    ) =>
        session.CallAsync(async admin =>
            OutageText
                .LinesOf(await OutageEffects.ReadAsync(admin, await Rehearsal.ReadAsync(admin), new(stop, rack, disk), aborted))
                .ToArray()
        );
}

public sealed record OutageList(OutageRow[] Outages, string[] Notes);

/// <summary>One outage, with the number of partitions for each impact.</summary>
public sealed record OutageRow(
    string Name,
    OutageScenario Scenario,
    bool IsSafe,
    string Controllers,
    int NoWrites,
    int Offline,
    int DataLoss
);
