using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Configuration;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Rules;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Keeps positions from a deleted or lost topic valid in its restored copy, for consumers that no coordinator can pause
/// (docs/internals/backup.md#restore).
/// <code>
/// | restored records, in epoch 0 | gap: the offsets of the lost records | new records, in an epoch above the deleted log's |
/// </code>
/// The gap protects every client. The epoch lets clients validate their positions (KIP-320), and rewinds them if the gap is too small.
/// </summary>
internal sealed class LogContinuity(BackupContext node, StepSender steps, RestorePlan plan)
{
    /// <summary>Exceeds the number of leader elections between a restore point and the loss of its topic.</summary>
    private const int EpochLeap = 1_000;

    /// <summary>The topics that get their former names, except those whose positions only the cluster stores.</summary>
    private IEnumerable<PlannedTopic> Topics =>
        from topic in plan.Topics
        where topic.IsPending && topic.Name == topic.Saved.Name && topic.Saved != plan.Selection.Schemas
        where !topic.Settings.Exists(setting => setting.Name is AmqpTopics.QueueIdKey or ExchangeSettings.TypeKey)
        select topic;

    /// <summary>Finds the end offsets of the deleted logs, and describes the gaps in the preview.</summary>
    public async Task PlanAsync()
    {
        if (plan.Request.OffsetGap is < 0 or > OffsetGaps.Default)
            throw new PermanentFailureException($"--offset-gap must be between 0 and {OffsetGaps.Default}");
        if (!Topics.Any())
            return;
        var newest = await plan.Archive.ReadFirstAsync(RestorePointName.AtOrBefore(await plan.Archive.ListPointsAsync(), -1), []);
        var (logs, saved) = (await steps.ReadDeletedLogsAsync(), newest?.Point.Topics ?? []);
        logs.AddRange([.. StoredLogs(), .. newest?.Point.DeletedLogs ?? []]);
        var byName = logs.ToLookup(log => log.Topic, StringComparer.Ordinal);
        var latest = saved.ToLookup(topic => topic.Name, StringComparer.Ordinal);
        var estimated = new List<string>();
        foreach (var topic in Topics)
        {
            var deleted = byName[topic.Name].Where(log => log.TopicId == topic.Saved.Id || log.DeletedAtMs >= plan.Point.TimeMs);
            if (!TryPlanExactGap(topic, [.. deleted], latest[topic.Name].FirstOrDefault()))
                estimated.Add(topic.Name);
        }

        if (estimated is [])
            return;
        plan.Report.Notes.Add(
            plan.Request.OffsetGap > 0
                ? $"The source may have written more to {Excerpt.OfNames(estimated)}, so new records skip {plan.Request.OffsetGap} offsets."
                : $"Warning: new records in {Excerpt.OfNames(estimated)} may reuse offsets. Reset the consumers that store offsets "
                    + "elsewhere, and restart those that assign partitions themselves, or they may skip records."
        );
    }

    /// <summary>Returns the records that ask the controller for the epochs of the new records, once the logs are filled.</summary>
    public IEnumerable<IMetadataRecord> EpochRecords() =>
        from topic in Topics
        from saved in topic.Saved.Partitions
        select new PartitionRecord
        {
            TopicId = topic.Id,
            PartitionId = saved.Index,
            LeaderEpoch = saved.LeaderEpoch + EpochLeap,
        };

    private IEnumerable<RestorePoint.DeletedLog> StoredLogs() =>
        from topic in node.Image.DeletedTopics.Topics
        where node.Image.FindTopic(topic.TopicId) is null
        from end in topic.EndOffsets.Index()
        where end.Item >= 0
        select new RestorePoint.DeletedLog
        {
            Topic = topic.Name,
            TopicId = topic.TopicId,
            Partition = end.Index,
            EndOffset = end.Item,
            DeletedAtMs = topic.DeletedAtMs,
        };

    /// <summary>Plans the offsets of a topic's new records. Returns false if the end of a partition had to be estimated.</summary>
    /// <param name="latest">The topic of this name in the newest restore point, which may still have grown afterwards.</param>
    private bool TryPlanExactGap(PlannedTopic topic, List<RestorePoint.DeletedLog> deleted, RestorePoint.SavedTopic? latest)
    {
        var (logs, isExact, laterCount) = (deleted.ToLookup(log => log.Partition), true, 0L);
        foreach (var saved in topic.Saved.Partitions)
        {
            var endOffset = logs[saved.Index].Select(log => log.EndOffset).Append(saved.EndOffset).Max();
            laterCount += endOffset - saved.EndOffset;
            var deletedIds = logs[saved.Index].Select(log => log.TopicId).ToList();
            if (!deletedIds.Contains(topic.Saved.Id) || (latest is not null && !deletedIds.Contains(latest.Id)))
            {
                var savedEndOffset = Math.Max(endOffset, latest?.Partitions.ElementAtOrDefault(saved.Index)?.EndOffset ?? 0);
                (endOffset, isExact) = (plan.Request.OffsetGap > 0 ? savedEndOffset + plan.Request.OffsetGap : endOffset, false);
            }

            topic.NextOffsets[saved.Index] = endOffset;
        }

        if (laterCount > 0)
            plan.Report.Notes.Add($"The topic {topic.Name} had {Plural.Of(laterCount, "later offset")}, which new records do not reuse.");
        return isExact;
    }
}
