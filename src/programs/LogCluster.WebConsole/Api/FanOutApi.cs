using LogCluster.Admin.Connections;
using LogCluster.Admin.Exchanges;
using LogCluster.Admin.Positions;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>The steps of a <see cref="BacklogFanOut"/>. The cluster has all its state, so <c>logctl</c> can take any of them.</summary>
internal static class FanOutApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/group/fan-out", PlanAsync).WithSummary("Previews a fan-out of the group's backlog in a topic.");
        api.MapPost("/group/fan-out", BeginAsync)
            .WithSummary("Pauses the group, and copies its backlog to a topic with the given partition count.");
        api.MapGet("/group/fan-out/completion", MeasureAsync).WithSummary("The progress of a fan-out. It is ready when all is drained.");
        api.MapPost("/group/fan-out/completion", HandBackAsync).WithSummary("Moves the group past the drained backlog, and resumes it.");
        api.MapDelete("/group/fan-out", CancelAsync).WithSummary("Cancels a fan-out, and resumes the group at its previous offsets.");
    }

    private static Task<Preview> PlanAsync(Session session, string name, string topic) =>
        session.CallAsync(async admin =>
        {
            var fanOut = new BacklogFanOut(admin, name, topic);
            var backlog = await fanOut.PlanAsync();
            return new Preview([InstructionOf(fanOut)], IsReady: true, [])
            {
                Changes =
                [
                    new($"Group {name}", null, "paused"),
                    new($"Topic {fanOut.Target}", null, $"up to {Plural.Of(backlog.Count, "record")}"),
                ],
            };
        });

    private static Task<Outcome> BeginAsync(Session session, string name, string topic, int partitions) =>
        session.ChangeAsync(async admin =>
        {
            if (partitions < 1)
                throw Input.BadRequest("A fan-out requires at least one partition.");
            var fanOut = new BacklogFanOut(admin, name, topic);
            // Plan first, so that a refused fan-out does not leave the group held.
            await fanOut.PlanAsync();
            await fanOut.BeginAsync(partitions);
            return $"Copying the backlog of {name} to {fanOut.Target}.";
        });

    private static Task<Preview> MeasureAsync(Session session, string name, string topic) =>
        session.CallAsync(async admin =>
        {
            var fanOut = new BacklogFanOut(admin, name, topic);
            if (await fanOut.FindAsync() is not { } exchange)
                return new Preview(["No such fan-out is in progress."], IsReady: false, []);
            var progress = await fanOut.MeasureAsync(exchange);
            var moves = exchange.Source!.Ranges.Select((range, partition) => new Move(topic, partition, range.From, range.To));
            return new Preview([.. WarningsOf(fanOut, progress)], progress.IsDone, [.. moves]) { Progress = progress };
        });

    private static IEnumerable<string> WarningsOf(BacklogFanOut fanOut, FanOutProgress progress)
    {
        if (progress.Lost > 0)
            yield return $"Retention has deleted {Plural.Of(progress.Lost, "record")} of the backlog before the copy.";
        if (progress.WaitReason is { } reason)
            yield return $"Copying is blocked: {reason}.";
        yield return progress.IsDone ? $"Afterwards stop the consumers of {fanOut.Target}, and delete that topic." : InstructionOf(fanOut);
    }

    private static string InstructionOf(BacklogFanOut fanOut) =>
        $"While the group is paused, run consumers with {fanOut.Target} as their topic and as their group.id. Finish the fan-out "
        + "when they have committed everything.";

    private static Task<Outcome> HandBackAsync(Session session, string name, string topic) =>
        EndAsync(session, name, topic, (fanOut, exchange) => fanOut.HandBackAsync(exchange));

    private static Task<Outcome> CancelAsync(Session session, string name, string topic) =>
        EndAsync(session, name, topic, (fanOut, exchange) => fanOut.EndAsync(exchange));

    private static Task<Outcome> EndAsync(Session session, string name, string topic, Func<BacklogFanOut, ExchangeInfo, Task> end) =>
        session.ChangeAsync(async admin =>
        {
            var fanOut = new BacklogFanOut(admin, name, topic);
            await end(fanOut, await fanOut.FindAsync() ?? throw new AdminException($"No fan-out of {name} in {topic} is in progress."));
            return $"{name} reads {topic} again. Stop the other consumers, and delete {fanOut.Target}.";
        });
}
