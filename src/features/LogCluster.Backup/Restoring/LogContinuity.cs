using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Keeps positions from a deleted topic valid in its restored copy, for consumers that no coordinator can pause (decision 0043).
/// <code>
/// | restored records, in epoch 0 | gap: the offsets of the lost records | new records, in an epoch above the deleted log's |
/// </code>
/// The gap protects every client. The epoch lets clients validate their positions (KIP-320), and rewinds them if the gap is unknown.
/// </summary>
internal sealed class LogContinuity(BackupContext node, StepSender steps, RestorePlan plan)
{
    /// <summary>Exceeds the number of leader elections between a restore point and the loss of its topic.</summary>
    private const int EpochLeap = 1_000;

    /// <summary>The topics that get their former names, except those whose positions only the cluster stores.</summary>
    private IEnumerable<PlannedTopic> Topics =>
        from topic in plan.Topics
        where topic.IsPending && topic.Name == topic.Saved.Name && topic.Saved != plan.Selection.Schemas
        where !topic.Settings.Exists(setting => setting.Name is QueueResources.IdKey or ExchangeSettings.TypeKey)
        select topic;

    /// <summary>Finds the end offsets of the deleted logs, and describes the gaps in the preview.</summary>
    public async Task PlanAsync()
    {
        if (plan.Archive.Id != node.BackupId || !Topics.Any())
            return;
        var logs = await steps.ReadDeletedLogsAsync();
        var newest = await plan.Archive.ReadFirstAsync(RestorePointName.AtOrBefore(await plan.Archive.ListPointsAsync(), -1), []);
        logs.AddRange(newest?.Point.DeletedLogs ?? []);
        var byName = logs.ToLookup(log => log.Topic, StringComparer.Ordinal);
        foreach (var topic in Topics)
            PlanGap(topic, [.. byName[topic.Name].Where(log => log.TopicId == topic.Saved.Id || log.DeletedAtMs >= plan.Point.TimeMs)]);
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

    private void PlanGap(PlannedTopic topic, List<RestorePoint.DeletedLog> logs)
    {
        var (ends, partitions) = (topic.DeletedEndOffsets, topic.Saved.Partitions);
        foreach (var replicas in logs.GroupBy(log => log.Partition))
            ends[replicas.Key] = replicas.Max(log => log.EndOffset);
        if (partitions.Sum(saved => Math.Max(0, ends.GetValueOrDefault(saved.Index) - saved.EndOffset)) is > 0 and var count)
            plan.Report.Notes.Add($"The topic {topic.Name} had {Plural.Of(count, "later offset")}, which new records do not reuse.");
        if (partitions.ExceptBy(logs.Where(log => log.TopicId == topic.Saved.Id).Select(log => log.Partition), saved => saved.Index).Any())
            plan.Report.Notes.Add(
                $"Warning: the brokers no longer know where {topic.Name} ended, so new records may reuse offsets. Reset the consumers "
                    + "that store offsets elsewhere, and restart those that assign partitions themselves, or they may skip records."
            );
    }
}
