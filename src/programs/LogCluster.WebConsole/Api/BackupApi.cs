using LogCluster.Admin.Backups;
using LogCluster.Admin.Health;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Serves the state of the backup.</summary>
internal static class BackupApi
{
    public static void Map(RouteGroupBuilder api) =>
        api.MapGet("/backup", DescribeAsync).WithSummary("The backup age, and the deleted topics that can be restored.");

    private static Task<View<BackupView>> DescribeAsync(Session session) =>
        session.ViewAsync("backup", async admin => await admin.Backups.TryDescribeAsync() is { } status
                ? new BackupView(
                    status.Address.Length == 0 ? "off"
                        : status.IsLate ? "late"
                        : "on",
                    FindingText.Of(BackupChecks.SummaryOf(status)),
                    [
                        .. from topic in status.Topics
                        where topic is { IsDeleted: true, TimeMs: >= 0 }
                        orderby topic.TimeMs descending
                        select new DeletedTopicRow(
                            topic.Name,
                            $"{topic.TopicId}",
                            BackupClient.AgeSecondsOf(status, topic.TimeMs) ?? 0,
                            topic.SizeBytes,
                            topic.TimeMs,
                            topic.Queue
                        ),
                    ],
                    [.. status.Unreleased]
                )
                : new BackupView("unknown", "", [], []));
}

/// <summary>The state is on, off or late; it is unknown on Apache Kafka, and for a user that may not describe the cluster.</summary>
/// <param name="Paused">The restored topics whose retention is paused.</param>
public sealed record BackupView(string State, string Text, DeletedTopicRow[] Deleted, string[] Paused);

/// <summary>A topic that a restore can bring back, as it was so many seconds ago.</summary>
/// <param name="Queue">The AMQP queue that owned the topic; empty for other topics.</param>
public sealed record DeletedTopicRow(string Name, string Id, double AgeSeconds, long Bytes, long TimeMs, string Queue);
