using LogCluster.Admin.DeadLetters;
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
            (await new DeadLetterClient(admin).CountAsync(new(topic, new(origin, group, reason)), aborted))
                .Take(KindsMax)
                .Select(count => new DeadLetterRow(
                    count.Kind.Topic,
                    count.Kind.Group,
                    count.Kind.Reason,
                    count.Count,
                    count.Redriven,
                    count.LastMs
                ))
                .ToArray()
        );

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
            await admin.RequireTopicAsync(target ?? origin ?? throw Input.BadRequest("Name an origin or a target."));
            using var redrive = new Redrive(admin, new(topic, new(origin, group, reason)), target);
            await redrive.RunAsync(_ => { }, aborted);
            return "Records sent: "
                + $"{redrive.SentCount}.{(redrive.GoneCount > 0 ? $" No longer in their origin: {redrive.GoneCount}." : "")}";
        });
}

public sealed record DeadLetterRow(string? Origin, string? Group, string? Reason, long Count, long Redriven, long LastMs);
