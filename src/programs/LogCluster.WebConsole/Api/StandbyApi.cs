using LogCluster.Protocol;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Serves the status of a standby cluster.</summary>
internal static class StandbyApi
{
    public static void Map(RouteGroupBuilder api) =>
        api.MapGet("/standby", DescribeAsync).WithSummary("The report of logctl standby status.");

    private static Task<View<StandbyView>> DescribeAsync(Session session) =>
        session.ViewAsync("standby", async admin => ViewOf(await admin.Standby.DescribeAsync()));

    private static StandbyView ViewOf(StandbyReport report) =>
        new(
            $"{report.State.Role}",
            report.IsReady,
            report.PointTimeMs < 0 ? null : report.PointAgeMs / 1000.0,
            [.. StandbyText.StatusOf(report)],
            [
                .. report.Topics.Select(topic => new StandbyTopicRow(
                    topic.Name,
                    $"{topic.Status}",
                    topic.Status == CopyStatus.Blocked ? null : topic.LagOffsets,
                    topic.SizeBytes,
                    StandbyText.ProblemOf(topic)
                )),
            ]
        );
}

/// <summary>The status of a standby. The role is None for an ordinary cluster.</summary>
/// <param name="IsReady">Whether a failover would succeed now, within the lag limit.</param>
/// <param name="PointAgeSeconds">The age of the last sync point; null without one.</param>
public sealed record StandbyView(string Role, bool IsReady, double? PointAgeSeconds, string[] Sentences, StandbyTopicRow[] Topics);

/// <summary>The copy of one topic. A blocked copy has no lag.</summary>
public sealed record StandbyTopicRow(string Name, string State, long? Lag, long Bytes, string Problem);
