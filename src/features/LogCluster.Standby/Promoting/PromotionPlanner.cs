using LogCluster.Backup.Restoring;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.Standby.Following;
using LogCluster.Standby.Runtime;

namespace LogCluster.Standby.Promoting;

/// <summary>
/// Turns the stored sync point into the plan of a restore whose topics are already filled. The plan depends only on the point and the
/// logs, so a resumed promotion plans the same. It does not modify the cluster.
/// </summary>
internal static class PromotionPlanner
{
    public static RestorePlan Plan(StandbyContext node, Assessment assessment)
    {
        var (image, stored) = (assessment.Image, assessment.Stored ?? new(new()));
        var request = new RestoreRequest
        {
            Scope = RestoreScope.All,
            WithUsers = (sbyte)(image.Standby.WithUsers && stored.Sync.HasUsers ? 1 : 0),
        };
        var plan = new RestorePlan(request, Address: "", Backup: null, new(request, PointOf(assessment, stored)), new());
        foreach (var topic in assessment.Topics.Where(topic => topic.Entry is not null))
        {
            var planned = new PlannedTopic(topic.Entry!, topic.Name, Source: "", Settings: [], AddItem(plan, topic.Entry!.Id, topic.Name))
            {
                Id = topic.Image.Id,
            };
            planned.Positions.AddRange(PositionsOf(topic, plan, assessment));
            plan.Topics.Add(planned);
        }

        var byName = plan.Topics.ToDictionary(topic => topic.Name, StringComparer.Ordinal);
        foreach (var saved in plan.Selection.Definitions.Queues)
        {
            if (!Selection.TopicsOf(saved).All(byName.ContainsKey) || byName[saved.Topic].Saved.Id != saved.TopicId)
                continue;
            var target = StandbyContext.CopyOf(saved);
            target.Id = stored.LocalIdOf(saved.Id);
            plan.Queues.Add(new(saved, target, byName[saved.Topic], AddItem(plan, saved.Id, saved.Name)));
        }

        new ClusterPlanner(node, image, plan).PlanVirtualHosts(isNewCluster: false);
        return plan;
    }

    /// <summary>
    /// Returns the part of the sync point that has copies. Topic settings are applied continuously, so the local ones are newer.
    /// </summary>
    private static RestorePoint PointOf(Assessment assessment, IndexedPoint stored)
    {
        var point = StandbyContext.CopyOf(stored.Sync.Point);
        point.Topics = [.. assessment.Topics.Select(topic => topic.Entry).OfType<SavedTopic>()];
        point.Metadata = SavedMetadata.Encode([
            .. stored.Selection.Metadata.Where(record => record is not ConfigRecord { ResourceType: ConfigResource.TopicType }),
            .. point.Topics.SelectMany(topic => RestoredRecords.SettingsOf(ConfigResource.Topic(topic.Name), assessment.Image)),
        ]);
        if (assessment.Image.Standby.Include is not [] && stored.Selection.Queues is [])
            point.Definitions = [];
        return point;
    }

    private static BackupResponse.RestoreItem AddItem(RestorePlan plan, Uuid savedId, string name) =>
        plan.Items[savedId] = new() { Name = name };

    private static List<SavedPosition> PositionsOf(AssessedTopic topic, RestorePlan plan, Assessment assessment)
    {
        var ends = topic.Entry!.Partitions.ConvertAll(saved =>
            topic.Coverage == Coverage.Missing
                ? Math.Min(saved.EndOffset, assessment.Logs.Find(topic.Image.Id, saved.Index)?.EndOffset ?? 0)
                : saved.EndOffset
        );
        var positions = plan
            .Contents.PositionsOf(topic.Entry)
            .Select(one => At(one, one.Partition, Math.Min(one.Offset, ends[one.Partition]), one.Metadata))
            .ToList();
        // Without an offset, auto.offset.reset=latest would skip the records of a partition that was added after the sync point.
        var added =
            from known in positions.DistinctBy(one => one.Group, StringComparer.Ordinal)
            from index in topic.Image.Partitions.Keys.Skip(ends.Count)
            select At(known, index, assessment.Logs.Find(topic.Image.Id, index)?.StartOffset ?? 0, "");
        return [.. positions, .. added];

        SavedPosition At(SavedPosition ofGroup, int partition, long offset, string metadata) =>
            new()
            {
                Group = ofGroup.Group,
                IsRocketMq = ofGroup.IsRocketMq,
                Topic = topic.Name,
                Partition = partition,
                Offset = offset,
                Metadata = metadata,
            };
    }
}
