using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Counts dead letters, and sends them back.</summary>
internal static class DeadLetterApi
{
    private const int KindsMax = 500;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/dead-letters", TopicsAsync).WithSummary("The dead-letter topics.");
        api.MapGet("/dead-letters/{topic}", CountAsync).WithSummary("Counts by origin, group and reason: the 500 largest.");
        api.MapGet("/dead-letters/{topic}/redrive", PlanRedriveAsync).WithSummary("Previews a redrive of a selection.");
        api.MapPost("/dead-letters/{topic}/redrive", RedriveAsync).WithSummary("Sends the same selection back, each once.");
    }

    private static Task<View<string[]>> TopicsAsync(Session session) =>
        session.ViewAsync("dead-letters", async admin => (await new DeadLetterClient(admin).FindTopicsAsync()).ToArray());

    private static Task<DeadLetterRow[]> CountAsync(
        Session session,
        string topic,
        string? origin,
        string? group,
        string? reason,
        CancellationToken aborted
    ) =>
        session.CallAsync(async admin =>
            RowsOf(await new DeadLetterClient(admin).CountAsync(new(topic, new(origin, group, reason)), aborted))
        );

    private static DeadLetterRow[] RowsOf(IEnumerable<DeadLetterCount> counts) =>
        [
            .. counts
                .Take(KindsMax)
                .Select(one => new DeadLetterRow(
                    one.Kind.Topic,
                    one.Kind.Group,
                    one.Kind.Reason,
                    one.Count,
                    one.Redriven,
                    one.Waiting,
                    one.LastMs
                )),
        ];

    private static Task<Preview> PlanRedriveAsync(
        Session session,
        string topic,
        string? origin,
        string? group,
        string? reason,
        string? target,
        CancellationToken aborted
    ) =>
        session.CallAsync(async admin =>
        {
            using var redrive = new Redrive(admin, new(topic, new(origin, group, reason)), target);
            var plan = await redrive.PlanAsync(aborted);
            return Preview.Of(plan.Warnings) with { IsReady = plan.Open.Count > 0, DeadLetters = RowsOf(plan.Open) };
        });

    private static Task<Outcome> RedriveAsync(
        Session session,
        string topic,
        string? origin,
        string? group,
        string? reason,
        string? target,
        CancellationToken aborted
    ) =>
        session.ChangeAsync(async admin =>
        {
            using var redrive = new Redrive(admin, new(topic, new(origin, group, reason)), target);
            return $"Sent {await redrive.ApplyAsync(await redrive.PlanAsync(aborted), _ => { }, aborted)} records.";
        });
}

public sealed record DeadLetterRow(string? Origin, string? Group, string? Reason, long Count, long Redriven, long Waiting, long LastMs);
