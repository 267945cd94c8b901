using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Compares the cluster with the restore point after a restore, and reports what the cluster lacks. Later changes to the settings
/// and groups of a surviving topic are only notes. Throws <see cref="IOException"/> if the cluster cannot be read.
/// </summary>
internal sealed class RestoreComparison(BackupContext node, StepSender steps, RestorePlan plan)
{
    public async Task RunAsync()
    {
        var image = await node.FetchImageAsync();
        var restored = plan.Topics.FindAll(topic => topic.Item.State == RestoreState.Restored);
        await restored
            .Select(topic => (topic.Saved, topic.Name))
            .Concat(plan.PresentTopics)
            .ForEachAsync(StepSender.StepsAtOnce, one => CompareRecordsAsync(one.Saved, one.Name, image));
        await CompareEarlierRestoresAsync(image);
        if (plan.PresentQueues.Count > 0)
            plan.AddNotes("Existing queues are unchanged. To recover purged or acknowledged messages, restore a queue with --as.");
        var offsets = (await steps.ReadGroupOffsetsAsync(image)).Select(one => (one.Group, one.Topic, one.Partition)).ToHashSet();
        plan.AddDifferences(restored.SelectMany(topic => FindMissingOffsets(topic.Positions, topic.Name)));
        var saved = plan.Point.Positions.ToLookup(position => position.Topic, StringComparer.Ordinal);
        plan.AddNotes(plan.PresentTopics.SelectMany(one => FindMissingOffsets(saved[one.Saved.Name], one.Name)));
        plan.AddNotes(
            from topic in plan.PresentTopics
            where image.FindTopic(topic.Saved.Id) is not null
            from setting in plan.Selection.Settings[ConfigResource.Topic(topic.Name)]
            where image.ConfigsOf(ConfigResource.Topic(topic.Name)).GetValueOrDefault(setting.Name) != setting.Value
            select $"The existing topic {topic.Name} no longer has {setting.Name}={Excerpt.Of(setting.Value ?? "")}."
        );
        plan.AddDifferences(new ClusterPlanner(node, image, plan).FindMissingAccess());
        if (plan.Point.Definitions.Count > 0)
            plan.AddDifferences(CompareTopology(Definitions.Of(plan.Point), await Definitions.ReadAsync(node)));

        IEnumerable<string> FindMissingOffsets(IEnumerable<SavedPosition> positions, string topic) =>
            from position in positions
            where position.Offset >= 0 && !offsets.Contains((position.Group, topic, position.Partition))
            select $"The group {position.Group} lacks its committed offsets for {topic}.";
    }

    /// <summary>Checks the topics that came from another restore point, whose end offsets new records may have advanced since.</summary>
    private async Task CompareEarlierRestoresAsync(MetadataImage image)
    {
        var earlier =
            from topic in plan.PresentTopics
            let origin = RestoreOrigin.Of(topic.Name, image)
            where origin is not null && origin.TopicId == topic.Saved.Id && origin.TimeMs < plan.Point.TimeMs
            group topic by origin.TimeMs;
        foreach (var topics in earlier)
        {
            var used = await plan.Archive.ReadFirstAsync((await plan.Archive.ListPointsAsync()).Where(name => name.TimeMs == topics.Key));
            plan.AddDifferences(
                from topic in topics
                where
                    used?.Point.Topics.Find(one => one.Id == topic.Saved.Id)?.Partitions.Sum(one => one.EndOffset)
                    != topic.Saved.Partitions.Sum(one => one.EndOffset)
                select $"The topic {topic.Name} was restored from an earlier restore point. To get the later records, restore it with --as."
            );
        }
    }

    private async Task CompareRecordsAsync(SavedTopic saved, string name, MetadataImage image)
    {
        if (image.FindTopic(name) is not { } topic || topic.Partitions.Count < saved.Partitions.Count)
        {
            plan.AddDifferences($"The topic {name} lacks partitions of the restore point.");
            return;
        }

        if (RestoreOrigin.Of(name, image) is { HasGaps: true } origin && origin.TopicId == saved.Id)
            plan.AddDifferences($"The topic {name} has offset gaps, because --skip-damaged has omitted records.");
        if (RestoreOrigin.Of(name, image) is { HasDelayGaps: true } queue && queue.TopicId == saved.Id)
            plan.AddDifferences($"The queue with the topic {name} may lack delayed messages, because --skip-damaged has omitted some.");
        foreach (var led in saved.Partitions.GroupBy(partition => StepSender.LeaderOf(topic, partition.Index)))
        {
            var marks = new CaptureOffsetsRequest.TopicMarks
            {
                Name = name,
                Id = topic.Id,
                Partitions = [.. led.Select(one => new SavedPartition { Index = one.Index, StartOffset = -1 })],
            };
            var result = (await steps.SendAsync(led.Key, RpcCalls.CaptureEndOffsets, new() { Topics = [marks] })).Topics[0];
            if (result.Problem.Length > 0)
                throw new IOException(result.Problem);
            if (led.Zip(result.Partitions).Any(pair => Math.Min(pair.Second.StartOffset, pair.First.EndOffset) > pair.First.StartOffset))
                plan.AddNotes($"The existing topic {name} no longer has its oldest saved records. To recover them, restore it with --as.");
            plan.AddDifferences(
                from pair in led.Zip(result.Partitions)
                where pair.Second.EndOffset < pair.First.EndOffset
                select $"{name}-{pair.First.Index} ends at offset {pair.Second.EndOffset}, but the restore point ends at "
                    + $"{pair.First.EndOffset}. To get the missing records, restore the topic with --as."
            );
        }
    }

    private IEnumerable<string> CompareTopology(Definitions saved, Definitions present)
    {
        var targets = new Dictionary<Uuid, Uuid>(plan.Selection.IsWide ? plan.PresentQueues : []);
        var queues = present.Queues.Select(queue => queue.Id).ToHashSet();
        foreach (var queue in plan.Queues.Where(queue => queue.Item.State == RestoreState.Restored))
        {
            if (!queues.Contains(queue.Target.Id))
                yield return $"The queue {queue.Item.Name} is missing.";
            else if (queue.Saved.Name == queue.Target.Name)
                targets[queue.Saved.Id] = queue.Target.Id;
        }

        var byName = present.Exchanges.ToLookup(exchange => (exchange.VirtualHost, exchange.Name));
        var exchanges = saved.Exchanges.ToDictionary(
            one => one.Id,
            one => (Saved: one, Present: byName[(one.VirtualHost, one.Name)].FirstOrDefault())
        );
        foreach (
            var (exchange, found) in exchanges.Values.Where(one => plan.Selection.Covers(one.Saved.Resource) && !one.Saved.IsAutoDelete)
        )
        {
            if (found?.Type == exchange.Type)
                targets[exchange.Id] = found.Id;
            else
                yield return $"The exchange {exchange.Name} in {exchange.VirtualHost} is missing, or has another type.";
        }

        var bindings = present.Bindings.Select(binding => (binding.Source, binding.Target, binding.Key)).ToHashSet();
        foreach (var binding in saved.Bindings)
        {
            if (
                targets.TryGetValue(binding.Target, out var target)
                && exchanges.TryGetValue(binding.Source, out var source)
                && !bindings.Contains((source.Present?.Id ?? Uuid.Zero, target, binding.Key))
            )
                yield return $"The exchange {source.Saved.Name} lacks a binding with the routing key '{binding.Key}'.";
        }
    }
}
