using System.Globalization;
using LogCluster.Admin.Operations;
using LogCluster.WebConsole.Sessions;

namespace LogCluster.WebConsole.Api;

/// <summary>Moves partitions, and elects their leaders. A call without a partition means all those of its topic.</summary>
internal static class PartitionApi
{
    public static void Map(RouteGroupBuilder api)
    {
        api.MapGet("/topics/{topic}/move", PlanMoveAsync).WithSummary("Previews a reassignment to brokers such as 2,3,1.");
        api.MapPost("/topics/{topic}/move", MoveAsync).WithSummary("Starts a reassignment.");
        api.MapGet("/topics/{topic}/move/cancellation", PlanCancelAsync)
            .WithSummary("Previews the cancellation of the topic's reassignments.");
        api.MapDelete("/topics/{topic}/move", CancelAsync).WithSummary("Cancels the topic's reassignments, and keeps the old replicas.");
        api.MapGet("/unclean-election", PlanElectionAsync).WithSummary("Previews an unclean election where there is no leader.");
        api.MapPost("/unclean-election", ElectAsync).WithSummary("Elects leaders for these subjects of the preview. It may lose records.");
    }

    private static Task<Preview> PlanMoveAsync(Session session, string topic, int? partition, string brokers = "") =>
        session.CallAsync(async admin =>
        {
            var plan = await new PartitionMove(admin, await admin.SelectAsync(topic, partition)).PlanAsync(IdsOf(brokers));
            return Preview.Of(plan.Warnings) with
            {
                IsReady = plan.HasChanges,
                Changes = [.. plan.Moves.Select(move => RowOf(move.Partition.Id, move.Partition.Replicas, move.Target))],
            };
        });

    private static Task<Outcome> MoveAsync(Session session, string topic, int? partition, string brokers) =>
        session.ChangeAsync(async admin =>
        {
            var move = new PartitionMove(admin, await admin.SelectAsync(topic, partition));
            var plan = await move.PlanAsync(IdsOf(brokers));
            await move.ApplyAsync(plan);
            return $"Started reassigning {Plural.Of(plan.Moves.Count, "partition")} of {topic}.";
        });

    private static Task<Preview> PlanCancelAsync(Session session, string topic) =>
        session.CallAsync(async admin =>
        {
            var moves = await new PartitionMove(admin, await admin.SelectAsync(topic, null)).PlanCancelAsync();
            return Preview.Of([]) with
            {
                IsReady = moves.Count > 0,
                Changes = [.. moves.Select(move => RowOf(move.Partition, move.Replicas, move.Replicas.Except(move.Adding)))],
            };
        });

    private static Task<Outcome> CancelAsync(Session session, string topic) =>
        session.ChangeAsync(async admin =>
        {
            var move = new PartitionMove(admin, await admin.SelectAsync(topic, null));
            await move.CancelAsync(await move.PlanCancelAsync());
            return $"Cancelled the reassignments of {topic}.";
        });

    private static Task<Preview> PlanElectionAsync(Session session) =>
        session.CallAsync(async admin =>
        {
            var waiting = await new ForcedElection(admin).PlanAsync();
            return Preview.Of([new PlanWarning.LeadersUnclean()]) with
            {
                IsReady = waiting.Count > 0,
                Changes = [.. waiting.Select(id => new Difference($"{id}", "no leader", "a leader that may lack records"))],
            };
        });

    private static Task<Outcome> ElectAsync(Session session, ElectionPlan body) =>
        session.ChangeAsync(async admin =>
        {
            var election = new ForcedElection(admin);
            var confirmed = (await election.PlanAsync()).IntersectBy(body.Subjects, id => $"{id}", StringComparer.Ordinal).ToList();
            await election.ApplyAsync(confirmed);
            return $"Elected {Plural.Of(confirmed.Count, "leader")}.";
        });

    private static Difference RowOf(TopicPartition id, IEnumerable<int> now, IEnumerable<int> after) =>
        new($"Brokers of {id}", string.Join(", ", now), string.Join(", ", after));

    private static int[] IdsOf(string brokers) =>
        Array.ConvertAll(brokers.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries), word =>
            int.TryParse(word, NumberStyles.None, CultureInfo.InvariantCulture, out var id)
                ? id
                : throw Input.BadRequest($"'{word}' is not a broker id. Use ids such as 2, 3, 1.")
        );
}

/// <summary>The partitions of a preview. One that has lost its leader since then is not affected.</summary>
public sealed record ElectionPlan(string[] Subjects);
