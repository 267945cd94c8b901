using LogCluster.Admin;
using LogCluster.Admin.Connections;
using LogCluster.Admin.DeadLetters;
using LogCluster.Admin.Operations;
using LogCluster.Admin.Topics;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Counts dead letters, and sends them back.</summary>
internal static class DeadLetterApi
{
    private const int KindsMax = 500;

    /// <summary>The overview reads at most so much of all dead-letter topics together.</summary>
    private const int OverviewBytesMax = 32 << 20;

    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/dead-letters", TopicsAsync).WithSummary("The dead-letter topics.");
        api.MapGet("/waiting-dead-letters", WaitingAsync).WithSummary("Lists dead-letter topics.");
        api.MapGet("/dead-letters/{topic}", CountAsync).WithSummary("Counts by origin, group and reason: the 500 largest.");
        api.MapGet("/dead-letters/{topic}/redrive", PlanRedriveAsync).WithSummary("Previews a redrive of a selection, or of one offset.");
        api.MapPost("/dead-letters/{topic}/redrive", RedriveAsync).WithSummary("Redrives each selected dead letter once.");
    }

    private static Task<View<string[]>> TopicsAsync(Session session) =>
        session.ViewAsync("dead-letters", async admin => (await new DeadLetterClient(admin).FindTopicsAsync()).ToArray());

    private static Task<View<WaitingLetters[]>> WaitingAsync(Session session) => session.ViewAsync("waiting dead letters", async admin =>
        {
            var topics = (await admin.Cluster.DescribeAsync(await new DeadLetterClient(admin).FindTopicsAsync())).Topics.Values;
            var (silent, rows) = (await admin.Cluster.Probes.FindSilentAsync(), new List<WaitingLetters>());
            foreach (var topic in topics)
                rows.Add(
                    topic.CountOffline(silent) > 0
                        ? new(topic.Name, 0, IsComplete: false)
                        : await WaitingInAsync(admin, topic, OverviewBytesMax / topics.Count)
                );
            return rows.Where(row => row.Count > 0 || !row.IsComplete).OrderByDescending(row => row.Count).ToArray();
        });

    private static async Task<WaitingLetters> WaitingInAsync(AdminClient admin, TopicInfo topic, long bytesMax)
    {
        try
        {
            var (count, isComplete) = await new DeadLetterClient(admin).CountWaitingAsync(topic, bytesMax);
            return new(topic.Name, count, isComplete);
        }
        catch (AdminException)
        {
            // One topic that the user may not read must not hide the others. Its own page says what is wrong.
            return new(topic.Name, 0, IsComplete: false);
        }
    }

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

    internal static DeadLetterRow[] RowsOf(IEnumerable<DeadLetterCount> counts) =>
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
        int? partition,
        long? offset,
        CancellationToken aborted
    ) =>
        session.CallAsync(async admin =>
        {
            using var redrive = new Redrive(admin, QueryOf(topic, new(origin, group, reason), partition, offset), target);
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
        int? partition,
        long? offset,
        CancellationToken aborted
    ) =>
        session.ChangeAsync(async admin =>
        {
            using var redrive = new Redrive(admin, QueryOf(topic, new(origin, group, reason), partition, offset), target);
            var count = await redrive.ApplyAsync(await redrive.PlanAsync(aborted), _ => { }, aborted);
            return $"Sent {Plural.Of(count, "record")}.";
        });

    private static DeadLetterQuery QueryOf(string topic, DeadLetterFilter filter, int? partition, long? offset) =>
        (partition, offset) switch
        {
            (_, null) => new(topic, filter, partition),
            (not null, long at and >= 0) => new(topic, filter, partition, new OffsetPosition.At(at), new OffsetPosition.At(at + 1)),
            _ => throw Input.BadRequest("A single dead letter requires a partition and a non-negative offset."),
        };
}

public sealed record DeadLetterRow(string? Origin, string? Group, string? Reason, long Count, long Redriven, long Waiting, long LastMs);

/// <summary>The dead letters of a topic that no redrive has sent back. If the count is not complete, there may be more.</summary>
public sealed record WaitingLetters(string Topic, long Count, bool IsComplete);
