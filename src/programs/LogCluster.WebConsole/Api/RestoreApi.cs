using LogCluster.Admin.Backups;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Topics;
using LogCluster.Protocol;
using LogCluster.Protocol.Rpc;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Restores a topic from the cluster's own backup.</summary>
internal static class RestoreApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/restore", PlanAsync).WithSummary("Previews the restore of a topic, optionally at a time or under a new name.");
        api.MapPost("/restore", RestoreAsync).WithSummary("Restores a topic from the previewed restore point, and waits for the result.");
        api.MapGet("/restore/resumption", PlanResumptionAsync).WithSummary("Previews the records that resuming retention deletes.");
        api.MapPost("/restore/resumption", ResumeAsync).WithSummary("Resumes retention, compaction and TTLs for a restored topic.");
    }

    private static RestoreRequest RequestOf(string topic, string newName, string backupId, long atMs) =>
        new()
        {
            Scope = RestoreScope.Topic,
            Name = topic,
            NewName = newName,
            BackupId = backupId,
            AtMs = atMs,
        };

    private static long TimeOf(string text) =>
        text.Length == 0 ? -1
        : PositionText.TryParse(text.Trim()) is OffsetPosition.Since { TimestampMs: >= 0 and var timeMs } ? timeMs
        : throw Input.BadRequest($"'{text}' is not a time. Use a time such as 2026-01-31 12:00, or a duration such as 2h.");

    private static Task<Preview> PlanAsync(Session session, string topic, string newName = "", string at = "") =>
        session.CallAsync(async admin =>
        {
            var plan = (
                await admin.Backups.CallAsync(RpcCalls.PreviewRestore, RequestOf(topic, newName, backupId: "", TimeOf(at)))
            ).Restore!;
            var pending = plan.Items.FindAll(item => item.State == RestoreState.Pending);
            return new Preview([.. RestoreText.NotesOf(plan, plan)], IsReady: pending.Count > 0, Moves: [])
            {
                BackupId = plan.BackupId,
                TimeMs = plan.TimeMs,
                Changes = [.. pending.Select(item => new Difference(item.Name, Now: null, ContentsOf(item)))],
            };
        });

    private static string ContentsOf(BackupResponse.RestoreItem item) =>
        $"up to {Plural.Of(item.Offsets, "record")} ({Units.Size(item.SizeBytes)}) in {Plural.Of(item.Partitions, "partition")}, "
        + $"replication factor {item.ReplicationFactor}, offsets of {Plural.Of(item.Groups, "group")}";

    private static Task<Outcome> RestoreAsync(
        Session session,
        string topic,
        string backupId,
        long timeMs,
        CancellationToken aborted,
        string newName = ""
    ) =>
        session.ChangeAsync(async admin =>
        {
            var request = RequestOf(topic, newName, backupId, timeMs);
            var plan = (await admin.Backups.CallAsync(RpcCalls.PreviewRestore, request)).Restore!;
            if (plan.TimeMs != timeMs)
                throw new AdminException("The previewed restore point does not exist, so nothing was restored. Preview the restore again.");
            var report = await admin.Backups.RestoreAsync(request, plan, _ => { }, aborted);
            var reason = report.Problem.Length > 0 ? $", because {report.Problem}" : "";
            if (BackupClient.HasFailed(report))
                throw new AdminException($"The restore is incomplete{reason}. {string.Join(' ', RestoreText.NotesOf(report, plan))}");
            var name = newName.Length > 0 ? newName : topic;
            return report.Items.Exists(item => item.State == RestoreState.Restored)
                ? $"Restored {name}. Its retention is paused until you resume it on the overview."
                : throw new AdminException($"Topic {name} exists, so nothing was restored. Choose a new name.");
        });

    private static Task<Preview> PlanResumptionAsync(Session session, string topic) =>
        session.CallAsync(async admin => Preview.Of(await new RetentionResumption(admin, topic).PlanAsync()));

    private static Task<Outcome> ResumeAsync(Session session, string topic) =>
        session.ApplyAsync(admin => new RetentionResumption(admin, topic).PlanAsync(), $"Resumed retention for {topic}.");
}
