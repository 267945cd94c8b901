using LogCluster.Standby.Following;
using LogCluster.Standby.Sources;

namespace LogCluster.Standby.Commands;

/// <summary>Estimates how much a planned start, failback or resync copies. An offset gap in the source does not count.</summary>
internal static class CopyEstimate
{
    /// <summary>Sets the offsets and bytes to copy in the report's topics. Throws <see cref="RetryLaterException"/>.</summary>
    /// <param name="plans">The plans of the topics that already exist in this cluster.</param>
    public static async Task AddAsync(StandbyReport report, List<RejoinPlan> plans, IndexedPoint point, SourceClient source)
    {
        var retained = plans.Where(plan => plan.FullCopyReason is null).ToDictionary(plan => plan.Topic.Name, StringComparer.Ordinal);
        var missing = (
            from described in report.Topics
            let topic = point.Find(described.Name)
            from saved in topic?.Partitions ?? []
            let common = retained.GetValueOrDefault(described.Name)?.CommonOffsets.ElementAtOrDefault(saved.Index) ?? 0
            where Math.Max(common, saved.StartOffset) < saved.EndOffset
            select new MissingRange(described, new(topic!.Id, saved.Index), saved, Math.Max(common, saved.StartOffset))
        ).ToList();
        var counts = source.State.IsKafka || missing is [] ? [] : await CountAsync(missing, source);
        foreach (var (topic, id, saved, fromOffset) in missing)
        {
            var count = counts.GetValueOrDefault(id, saved.EndOffset - fromOffset);
            topic.LagOffsets += count;
            topic.RemainingBytes += (long)((double)saved.SizeBytes * count / Math.Max(1, fromOffset - saved.StartOffset + count));
        }
    }

    /// <summary>Returns the record counts of the ranges whose leaders can count them.</summary>
    private static async Task<Dictionary<TopicIdPartition, long>> CountAsync(List<MissingRange> missing, SourceClient source)
    {
        var leaders = source.PartitionsIn(
            await source.DescribeAsync([.. missing.Select(range => range.Topic.Name).Distinct(StringComparer.Ordinal)])
        );
        var led = missing.FindAll(range => leaders.ContainsKey(range.Id));
        var ends = led.ToDictionary(range => range.Id, range => range.Saved.EndOffset);
        var counts = await source.CountRecordsAsync(led.ConvertAll(range => (leaders[range.Id], range.FromOffset)), one => ends[one.Id]);
        return led.Zip(counts).Where(one => one.Second.Offset >= 0).ToDictionary(one => one.First.Id, one => one.Second.Offset);
    }

    private sealed record MissingRange(StandbyReport.StandbyTopic Topic, TopicIdPartition Id, SavedPartition Saved, long FromOffset);
}
