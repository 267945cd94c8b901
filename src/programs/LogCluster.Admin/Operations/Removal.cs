using LogCluster.Admin.Connections;
using LogCluster.Admin.Queues;

namespace LogCluster.Admin.Operations;

/// <summary>What a preview has said that a change removes from queues. The user's confirmation covers only that.</summary>
/// <param name="QueueId">Distinguishes a queue from a new one with its name; empty if the change names no durable queue.</param>
public sealed record Removal(long Count, string QueueId = "")
{
    /// <summary>A queue with running publishers never has the previewed length, so a confirmation covers this multiple of it.</summary>
    private const int GrowthMax = 2;

    public static Removal Of(IEnumerable<PlanWarning> warnings) => new(warnings.Sum(warning => warning.RemovedCount));

    public static async Task<Removal> OfAsync(AdminClient admin, QueueInfo queue, IEnumerable<PlanWarning> warnings)
    {
        var topics = (await admin.Cluster.DescribeAsync(queue.Topics)).Topics.Values;
        return Of(warnings) with { QueueId = string.Join(',', topics.Select(topic => topic.Id)) };
    }

    /// <summary>Throws <see cref="AdminException"/> unless a confirmation covers this removal.</summary>
    /// <param name="confirmedCount">Null if the caller has seen no preview.</param>
    public void RequireConfirmed(long? confirmedCount, string? confirmedQueueId = null)
    {
        if (confirmedQueueId is not null && confirmedQueueId != QueueId)
            throw new AdminException("The queue was recreated since the preview, so nothing was changed. Review the new preview.");
        if (Count > GrowthMax * (double?)confirmedCount)
            throw new AdminException(
                $"This would now remove {Plural.Of(Count, "message")} instead of {confirmedCount}, so nothing was changed. "
                    + "Review the new preview."
            );
    }
}
