using LogCluster.Admin;
using LogCluster.Admin.Amqp;
using LogCluster.Admin.Connections;
using LogCluster.Admin.Diagnosis;
using LogCluster.Admin.Groups;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Positions;
using LogCluster.Rules.Diagnosis;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Groups of every kind. Their names may have any character, so they are never part of a path.</summary>
internal static class GroupApi
{
    private const int CommitsMax = 30;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/groups", ListAsync).WithSummary("All groups with their status, worst first.");
        api.MapGet("/group", DescribeAsync).WithSummary("Members, partitions and recent lag of a group.");
        api.MapGet("/group/history", HistoryAsync).WithSummary("Resets, deletions and the last commits, oldest first.");
        api.MapGet("/group/reset", PlanResetAsync).WithSummary("Previews a reset.");
        api.MapPost("/group/reset", ResetAsync).WithSummary("Commits the offsets of a preview. The group must be stopped or paused.");
        api.MapGet("/group/skip", PlanSkipAsync).WithSummary("Previews a skip of the next record in a partition, or of any in a queue.");
        api.MapPost("/group/skip", SkipAsync).WithSummary("Skips the next record, which must have this offset. A running group pauses.");
        api.MapGet("/group/undo", PlanUndoAsync).WithSummary("Previews an undo of the last reset or deletion.");
        api.MapPost("/group/undo", UndoAsync).WithSummary("Undoes the last change, which must have this timestamp.");
        api.MapGet("/group/hold", PlanHoldAsync).WithSummary("Previews a pause, or a resume if isHeld is false.");
        api.MapPost("/group/hold", HoldAsync).WithSummary("Pauses a group by revoking its members' partitions.");
        api.MapDelete("/group/hold", ReleaseAsync).WithSummary("Resumes a paused group.");
        api.MapGet("/group/deletion", PlanDeletionAsync).WithSummary("Previews the deletion of a group: the offsets that it would lose.");
        api.MapDelete("/group", DeleteAsync).WithSummary("Deletes a consumer group and its offsets. The group must have no members.");
    }

    private static Task<View<GroupRow[]>> ListAsync(Session session) =>
        session.ViewAsync("groups", async admin => (await DiagnoseAsync(admin, [])).Select(RowOf).ToArray());

    private static Task<View<GroupDetails>> DescribeAsync(Session session, string name) => session.ViewAsync($"group {name}", async admin =>
        {
            if (await DiagnoseAsync(admin, [name]) is not [var group])
                throw new AdminException($"Group {name} does not exist.");
            var queue = group.Description.IsQueue ? (await admin.Commits.OfAsync([group.Description]))[0] : [];
            return new GroupDetails(
                RowOf(group),
                group.Notes?.IsHeld,
                [
                    .. group.Description.Members.Select(member => new MemberRow(
                        member.MemberId,
                        member.ClientId,
                        member.Host,
                        [.. (member.Partitions ?? []).Select(id => $"{id}")]
                    )),
                ],
                [.. group.Lags.Select(lag => RowOf(lag, queue.GetValueOrDefault(lag.Partition).Queue))],
                PastOf(group)
            );
        });

    internal static LagPoint[] PastOf(DiagnosedGroup? group) =>
        [.. (group?.Notes?.Lags ?? []).Select(past => new LagPoint(past.AtMs, past.Records, past.AgeMs / 1000.0))];

    private static LagRow RowOf(PartitionLag lag, QueueState? queue) =>
        new(
            lag.Partition.Topic,
            lag.Partition.Partition,
            lag.Committed,
            lag.EndOffset,
            lag.Records,
            lag.LagSeconds,
            queue?.Acquired,
            queue?.Waiting,
            queue?.Dead
        );

    private static async Task<List<DiagnosedGroup>> DiagnoseAsync(AdminClient admin, string[] names)
    {
        var groups = (await admin.Groups.DescribeManyAsync(names, CancellationToken.None)).FindAll(group => !group.IsRedriveLedger);
        return await new GroupDiagnosis(admin, CancellationToken.None).RunAsync(groups, observation: TimeSpan.Zero);
    }

    private static GroupRow RowOf(DiagnosedGroup diagnosed)
    {
        var group = diagnosed.Description;
        var text = GroupStatusText.Of(diagnosed);
        var total = TotalLag.Of(diagnosed.Lags);
        return new(
            group.Group,
            group.Type,
            group.State,
            group.Members.Count,
            [.. diagnosed.Lags.Select(lag => lag.Partition.Topic).Distinct(StringComparer.Ordinal)],
            total.Records,
            total.Seconds,
            diagnosed.Status.Condition,
            diagnosed.Status.IsProblem,
            text.Sentence,
            text.Next,
            Remedies.Of(diagnosed)
        );
    }

    private static Task<ChangeRow[]> HistoryAsync(Session session, string name, CancellationToken aborted) =>
        session.CallAsync(async admin =>
            (await new OffsetHistory(admin, name, aborted).ReadAsync(CommitsMax)).Changes.Select(RowOf).ToArray()
        );

    private static ChangeRow RowOf(OffsetChange change) =>
        new(change.TimeMs, change.Kind, change.Caller, [.. change.Moves.Select(Move.Of)]);

    private static Task<Preview> PlanResetAsync(Session session, string name, string topic, int? partition, string to) =>
        session.CallAsync(async admin =>
        {
            var plan = await new OffsetReset(admin, name).PlanAsync(await admin.SelectAsync(topic, partition), Input.Position(to));
            return Preview.Of(plan.Warnings, plan.Moves);
        });

    private static Task<Outcome> ResetAsync(Session session, string name, MovePlan body) =>
        session.ChangeAsync(async admin =>
        {
            var reset = new OffsetReset(admin, name);
            await reset.ApplyAsync(await reset.PlanAsync(body.Targets()));
            return $"Moved the offsets of {name}.";
        });

    private static Task<Preview> PlanSkipAsync(
        Session session,
        string name,
        string topic,
        int partition,
        long? offset,
        string? deadLetters,
        CancellationToken aborted,
        bool discard = false
    ) =>
        session.CallAsync(async admin =>
        {
            var plan = await new MessageSkip(admin, name, new(topic, partition), deadLetters, discard).PlanAsync(offset, aborted);
            return Preview.Of(plan.Warnings, plan.Moves) with { Record = RecordApi.ListedRowOf(plan.Record) };
        });

    private static Task<Outcome> SkipAsync(
        Session session,
        string name,
        string topic,
        int partition,
        long offset,
        string? deadLetters,
        CancellationToken aborted,
        bool discard = false
    ) =>
        session.ChangeAsync(async admin =>
        {
            var skip = new MessageSkip(admin, name, new(topic, partition), deadLetters, discard);
            var plan = await skip.PlanAsync(offset, aborted);
            var staysHeld = await admin.Notes.FetchAsync(name) is { IsHeld: true };
            await plan.ApplyAsync();
            var queue = await FindQueueAsync(admin, name);
            return $"Skipped offset {offset} of {queue ?? $"{topic}-{partition}"}."
                + (staysHeld ? $" {queue ?? name} stays paused until you resume it." : "");
        });

    private static Task<Preview> PlanUndoAsync(Session session, string name, CancellationToken aborted) =>
        session.CallAsync(async admin =>
        {
            var plan = await new OffsetUndo(admin, name).PlanAsync(expectedTimeMs: null, aborted);
            return Preview.Of(plan.Offsets.Warnings, plan.Offsets.Moves) with { TimeMs = plan.Change.TimeMs };
        });

    private static Task<Outcome> UndoAsync(Session session, string name, long timeMs, CancellationToken aborted) =>
        session.ChangeAsync(async admin =>
        {
            var undo = new OffsetUndo(admin, name);
            await undo.ApplyAsync(await undo.PlanAsync(timeMs, aborted));
            return $"Restored the offsets of {name}.";
        });

    private static Task<Preview> PlanHoldAsync(Session session, string name, bool isHeld) =>
        session.CallAsync(async admin => Preview.Of((await new GroupHold(admin, name).PlanAsync(isHeld)).Warnings));

    private static Task<Outcome> HoldAsync(Session session, string name) => ChangeHoldAsync(session, name, isHeld: true);

    private static Task<Outcome> ReleaseAsync(Session session, string name) => ChangeHoldAsync(session, name, isHeld: false);

    private static Task<Outcome> ChangeHoldAsync(Session session, string name, bool isHeld) =>
        session.ChangeAsync(async admin =>
        {
            var hold = new GroupHold(admin, name);
            var hasChanged = await hold.ApplyAsync(await hold.PlanAsync(isHeld));
            var title = await FindQueueAsync(admin, name) ?? name;
            return isHeld ? $"Paused {title}."
                : hasChanged ? $"Resumed {title}."
                : $"{title} was not paused.";
        });

    private static Task<Preview> PlanDeletionAsync(Session session, string name) =>
        session.CallAsync(async admin => Preview.Of([], await new GroupDeletion(admin, name).PlanAsync()));

    private static Task<Outcome> DeleteAsync(Session session, string name) =>
        session.ChangeAsync(async admin =>
        {
            await new GroupDeletion(admin, name).ApplyAsync();
            return $"Deleted {name}.";
        });

    /// <summary>The name of the AMQP queue that a group belongs to; null for other groups.</summary>
    private static async Task<string?> FindQueueAsync(AdminClient admin, string group) =>
        (await new ManagementClient(admin.Cluster).StorageAsync()).Find(queue => queue.Group == group)?.Name;
}

/// <summary>A group with its lag and its status. The type is classic, consumer, streams, share or rocketmq.</summary>
public sealed record GroupRow(
    string Name,
    string Type,
    string State,
    int Members,
    string[] Topics,
    long? Lag,
    double? LagSeconds,
    Condition Condition,
    bool IsProblem,
    string Verdict,
    string? NextCommand,
    Remedy[] Remedies
);

/// <summary>The page of one group. On Apache Kafka, IsHeld is null and there is no past.</summary>
public sealed record GroupDetails(GroupRow Group, bool? IsHeld, MemberRow[] Members, LagRow[] Partitions, LagPoint[] Past);

public sealed record MemberRow(string Id, string Client, string Host, string[] Partitions);

/// <summary>The lag of a group in one partition. Only a queue has the last three counts.</summary>
public sealed record LagRow(
    string Topic,
    int Partition,
    long? Committed,
    long? EndOffset,
    long? Lag,
    double? LagSeconds,
    long? Acquired,
    long? Waiting,
    long? Dead
);

public sealed record LagPoint(long AtMs, long Lag, double LagSeconds);

public sealed record ChangeRow(long TimeMs, ChangeKind Kind, string? Caller, Move[] Moves);
