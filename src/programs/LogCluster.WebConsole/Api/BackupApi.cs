using LogCluster.Admin.Backups;
using LogCluster.Admin.Health;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Serves the state of the backup.</summary>
internal static class BackupApi
{
    public static void Map(RouteGroupBuilder api) =>
        api.MapGet("/backup", DescribeAsync).WithSummary("The backup age, and the deleted topics that can be restored.");

    private static Task<View<BackupView>> DescribeAsync(Session session) => session.ViewAsync("backup", async admin =>
        {
            if (await admin.Backups.TryDescribeAsync() is not { } status)
                return new BackupView("unknown", "", [], []);
            var present = status.Topics.Where(topic => !topic.IsDeleted).Select(topic => topic.Name).ToHashSet(StringComparer.Ordinal);
            return new BackupView(
                status.Address.Length == 0 ? "off"
                    : status.IsLate ? "late"
                    : "on",
                FindingText.Of(BackupChecks.SummaryOf(status)),
                [
                    .. from topic in status.Topics
                    // A restore creates a topic with a new id, so the old one is still deleted.
                    where topic is { IsDeleted: true, TimeMs: >= 0 } && !status.Unreleased.Contains(topic.Name)
                    orderby topic.TimeMs descending
                    select new DeletedTopicRow(
                        topic.Name,
                        $"{topic.TopicId}",
                        BackupClient.AgeSecondsOf(status, topic.TimeMs) ?? 0,
                        topic.SizeBytes,
                        topic.TimeMs,
                        topic.Queue,
                        present.Contains(topic.Name),
                        topic.IsDamaged
                    ),
                ],
                [.. status.Unreleased]
            );
        });
}

/// <summary>The state is on, off or late; it is unknown on Apache Kafka, and for a user that may not describe the cluster.</summary>
/// <param name="Paused">The restored topics whose retention is paused.</param>
public sealed record BackupView(string State, string Text, DeletedTopicRow[] Deleted, string[] Paused);

/// <summary>A topic that a restore can bring back, as it was so many seconds ago.</summary>
/// <param name="Queue">The AMQP queue that owned the topic; empty for other topics.</param>
/// <param name="IsNameInUse">Whether a topic of this name exists again, because it was restored or recreated.</param>
/// <param name="IsDamaged">Whether objects of the last copy are missing, so that a restore is incomplete.</param>
public sealed record DeletedTopicRow(
    string Name,
    string Id,
    double AgeSeconds,
    long Bytes,
    long TimeMs,
    string Queue,
    bool IsNameInUse,
    bool IsDamaged
)
{
    /// <summary>The command that restores a queue, which the console cannot do; null for other topics.</summary>
    public string? Command => Queue.Length == 0 ? null : $"logctl restore queue {SafeText.Arguments(Queue)}";
}
