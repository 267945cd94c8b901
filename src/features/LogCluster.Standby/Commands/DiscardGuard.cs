using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Commands;

/// <summary>
/// Enforces one rule for all commands: without <c>--force</c>, a record is deleted only if it is saved first, or if the source can be shown
/// to have it. A violation throws <see cref="PermanentFailureException"/>.
/// </summary>
internal sealed class DiscardGuard(StandbyContext node, StandbyState state, PointStore store, StandbyRequest request)
{
    private const string SourceLacks = "the source lacks them";

    private string Alternative =>
        state.IsFollowing() ? "use logctl standby failover"
        : state.IsCoordinated() ? "bring their replicas back online"
        : "use --exclude";

    /// <summary>Checks the plans of a failback or resync.</summary>
    public void Check(List<RejoinPlan> plans) =>
        Reject(plans.Where(plan => plan.LosesRecords).Select(plan => plan.Topic.Name), SourceLacks);

    /// <summary>Checks the deletion of whole copies, by comparing them with the source now.</summary>
    public async Task CheckDeletionAsync(IEnumerable<string> names)
    {
        if (request.Force)
            return;
        var assessment = await Assessment.TakeAsync(node, state, store);
        var filled = assessment
            .Topics.IntersectBy(names, topic => topic.Name, StringComparer.Ordinal)
            .Where(topic => assessment.Logs.Of(topic.Image)?.Exists(log => log.StartOffset < log.EndOffset) != false)
            .ToList();
        if (filled is [])
            return;
        var (lacking, reason) = (filled.ConvertAll(topic => topic.Name), SourceLacks);
        try
        {
            lacking = await FindLackingAsync(filled);
        }
        catch (Exception e) when (e.IsExpected())
        {
            reason = $"they cannot be compared with the source ({e.Message.TrimEnd('.')})";
        }

        Reject(lacking, reason);
    }

    private async Task<List<string>> FindLackingAsync(List<AssessedTopic> topics)
    {
        using var client = new SourceClient(node, state);
        var point = new IndexedPoint(await new SourceCluster(node, client).TakePointAsync(new(), previous: null));
        var plans = await new RejoinPlanner(node, client, point).PlanAsync(topics.Select(topic => topic.Image));
        return
        [
            .. from one in topics.Zip(plans)
            // Leader epochs do not reveal every difference that blocks a topic.
            where one.First.Status == CopyStatus.Blocked || one.Second.HasRecordsBeyond(point.Find(one.First.Name))
            select one.First.Name,
        ];
    }

    private void Reject(IEnumerable<string> topics, string reason)
    {
        if (!request.Force && topics.ToList() is [_, ..] names)
            throw new PermanentFailureException(
                $"this cluster may have the only copy of records in {Excerpt.OfNames(names)}, because {reason}; "
                    + $"to keep them, {Alternative}; to delete them, add --force"
            );
    }
}
