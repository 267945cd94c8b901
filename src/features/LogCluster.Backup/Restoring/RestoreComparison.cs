using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Settings;
using LogCluster.Protocol.MetadataRecords;
using LogCluster.QueueService.Topologies;
using LogCluster.Rules;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Compares the cluster with the <see cref="RestoreContents"/>, and reports anything missing. The comparison is independent of the plan and
/// its execution, so it detects their omissions, even on a rerun. For surviving topics, or after retention resumes, differences in settings
/// and groups are only notes, because normal operation changes both. Single use.
/// </summary>
internal sealed class RestoreComparison(
    BackupContext node,
    StepSender steps,
    RestorePlan plan,
    MetadataImage image,
    TopologyCache? topology
)
{
    private readonly Dictionary<string, SavedTopic> _saved = plan.Point.Topics.ToDictionary(topic => topic.Name, StringComparer.Ordinal);

    /// <summary>The saved topics that exist in the cluster, each paired with its current metadata.</summary>
    private readonly List<(SavedTopic Saved, TopicImage Found)> _topics = [];

    public required Dictionary<(string Group, string Topic, int Partition), long> Offsets { get; init; }

    public required ILookup<(string Group, Uuid TopicId, int Partition), SavedShare> Shares { get; init; }

    private RestoreContents Contents => plan.Contents;

    /// <summary>Adds the differences to the report. Throws <see cref="IOException"/> if the cluster cannot be read.</summary>
    public static async Task RunAsync(BackupContext node, StepSender steps, RestorePlan plan)
    {
        var image = await node.FetchImageAsync();
        var offsets = await ReadOffsetsAsync(steps, image);
        var shards = plan.Point.Shares is [] ? [] : await steps.SendToShardsAsync(SystemTopic.ShareState, image, RpcCalls.ReadShareStates);
        await new RestoreComparison(node, steps, plan, image, await Definitions.FindTopologyAsync(node))
        {
            Offsets = offsets,
            Shares = shards.SelectMany(shard => shard.Shares).ToLookup(one => (one.Group, one.TopicId, one.Partition)),
        }.CompareAsync();
    }

    /// <summary>
    /// Finds the hidden topics in which a committed offset differs from the planned one, or exceeds the saved one. Only this comparison can
    /// be exact, because groups commit as soon as a topic is visible.
    /// </summary>
    public static async Task<List<(PlannedTopic Topic, string Problem)>> FindWrongOffsetsAsync(
        StepSender steps,
        RestorePlan plan,
        MetadataImage image
    )
    {
        var offsets = await ReadOffsetsAsync(steps, image);
        return
        [
            .. from topic in plan.Topics
            where topic.IsPending && image.IsHidden(topic.Name)
            let wrong = topic.Positions.Find(one => OffsetOf(one, topic) != one.Offset)
                ?? plan.Contents.PositionsOf(topic.Saved).FirstOrDefault(one => OffsetOf(one, topic) > one.Offset)
            where wrong is not null
            select (
                topic,
                $"group {wrong.Group} has offset {OffsetOf(wrong, topic)} instead of {wrong.Offset} in partition {wrong.Partition}"
            ),
        ];

        // The final comparison reports missing offsets.
        long OffsetOf(SavedPosition one, PlannedTopic topic) =>
            offsets.GetValueOrDefault((one.Group, topic.Name, one.Partition), one.Offset);
    }

    private static async Task<Dictionary<(string Group, string Topic, int Partition), long>> ReadOffsetsAsync(
        StepSender steps,
        MetadataImage image
    ) =>
        (await steps.ReadGroupOffsetsAsync(image))
            .Where(one => one.TopicId.IsZero || image.FindTopic(one.TopicId) is not null)
            .DistinctBy(one => (one.Group, one.Topic, one.Partition))
            .ToDictionary(one => (one.Group, one.Topic, one.Partition), one => one.Offset);

    private async Task CompareAsync()
    {
        foreach (var topic in Contents.Topics.Where(topic => !plan.HasFailed(topic.Id)))
            CompareTopic(topic, Contents.NameOf(topic));
        foreach (var queue in plan.Selection.Queues.Where(queue => !plan.HasFailed(queue.Id)))
            CompareQueue(queue);
        await _topics.ForEachAsync(StepSender.StepsAtOnce, topic => CompareRecordsAsync(topic.Saved, topic.Found));
        await CompareEarlierRestoresAsync();
        plan.AddDifferences(
            from topic in plan.Selection.ReaderTopics
            where Contents.IsRenamed && !RestoreOrigin.IsPresent(topic.Name, topic.Id, image)
            select $"The topic {topic.Name} is missing, and may contain failed messages of {plan.Request.Name}. Restore it separately."
        );
        // A group with settings of its own keeps them.
        foreach (var group in Contents.GroupSettingsOf(_topics.Where(one => IsFresh(one.Saved, one.Found.Name)).Select(one => one.Saved)))
            CompareSettings(group, group.Key, isRequired: image.ConfigsOf(group.Key).IsEmpty);
        plan.AddDifferences(
            Contents
                .VirtualHosts.Except(node.Config.AmqpVirtualHosts, StringComparer.Ordinal)
                .Select(host => $"The virtual host {host} is missing.")
        );
        plan.AddDifferences(new TopologyComparison(plan, image, topology).FindDifferences());
        plan.AddDifferences(new ClusterPlanner(node, image, plan).FindMissingAccess());
    }

    /// <summary>Returns whether a topic was restored from this restore point, and its retention is still paused.</summary>
    private bool IsFresh(SavedTopic saved, string name) =>
        plan.Backup is null || image.RestoreSourceOf(name) == RestorePointSelector.SourceOf(plan.Archive, plan.Point, saved);

    private void Report(bool isRequired, params IEnumerable<string> sentences)
    {
        if (isRequired)
            plan.AddDifferences(sentences);
        else
            plan.AddNotes(sentences);
    }

    private void CompareTopic(SavedTopic saved, string name)
    {
        var isPresent = RestoreOrigin.IsPresent(name, saved.Id, image) && !image.IsHidden(name);
        // The schemas are merged into an existing registry topic.
        if (!isPresent && name == RegistryCall.Topic && image.FindTopic(name) is not null)
            return;
        if (!isPresent || image.FindTopic(name) is not { } topic || topic.Partitions.Count < saved.Partitions.Count)
        {
            plan.AddDifferences($"The topic {name} is missing, or lacks partitions of the restore point.");
            return;
        }

        _topics.Add((saved, topic));
        var isFresh = IsFresh(saved, name);
        var settings = Contents
            .SettingsOf(saved, BucketSettings.IsServed(node.Config))
            .Where(one =>
                one.Name != AmqpTopics.QueueIdKey && (name == saved.Name || !ExchangeSettings.TargetsOf(one.Name, one.Value).Any())
            );
        CompareSettings(settings, ConfigResource.Topic(name), isFresh);
        Report(
            isFresh,
            from position in Contents.PositionsOf(saved)
            where !Offsets.ContainsKey((position.Group, name, position.Partition))
            select $"The group {position.Group} lacks its committed offsets for {name}."
        );
        Report(
            isFresh,
            from share in Contents.SharesOf(saved)
            where !HasState(share, share.Group, topic.Id)
            select $"The share group {share.Group} lacks its acknowledgements for {name}."
        );
    }

    private void CompareSettings(IEnumerable<ConfigRecord> saved, ConfigResource resource, bool isRequired)
    {
        var (current, kind) = (image.ConfigsOf(resource), resource.Type == ConfigResource.TopicType ? "topic" : "group");
        foreach (var setting in saved.Where(one => current.GetValueOrDefault(one.Name) != one.Value))
            Report(
                isRequired && !current.ContainsKey(setting.Name),
                $"The existing {kind} {resource.Name} no longer has {setting.Name}={Excerpt.Of(setting.Value ?? "")}."
            );
    }

    private bool HasState(SavedShare saved, string group, Uuid topicId)
    {
        return Shares[(group, topicId, saved.Partition)].Any(current => StartOf(current) >= StartOf(saved));

        static long StartOf(SavedShare share) => VersionPrefix.DecodeRecord<ShareSnapshotValue>(share.State, out _).StartOffset;
    }

    private void CompareQueue(QueueRecord saved)
    {
        if (RestoreOrigin.FindQueue(saved, Contents.NameOf(saved), topology, image) is not { } queue)
        {
            plan.AddDifferences($"The queue {Contents.NameOf(saved)} in {saved.VirtualHost} is missing.");
            return;
        }

        foreach (var (savedName, name) in Selection.TopicsOf(saved).Zip(Selection.TopicsOf(queue.Record)).Where(_ => saved.OwnsTopic))
            CompareTopic(_saved[savedName], name);
        if (queue.Id == saved.Id)
        {
            plan.AddNotes("Existing queues are unchanged. To recover purged or acknowledged messages, restore a queue with --as.");
            return;
        }

        var isFresh = plan.Backup is null || image.RestoreSourceOf(queue.Record.Topic) is not null;
        CompareSettings(Contents.GroupSettingsOf(saved), new(ConfigResource.GroupType, queue.Record.Resource), isFresh);
        if (!Contents.SharesOf(saved).All(share => HasState(share, queue.Record.Resource, queue.Record.TopicId)))
            Report(isFresh, $"The {queue} lacks its saved acknowledgements.");
        if (Contents.Topology[saved.Id] is AmqpQueue { Options.DeadLetterExchange: not null } && queue.Options.DeadLetterExchange is null)
            Report(!Contents.IsRenamed, $"No policy gives the {queue} its dead-letter exchange, so rejected messages are discarded.");
        // A queue with a new serial has got copies of its delay queues, and its origin records their gaps.
        if (queue.Record.RestoreSerial == saved.RestoreSerial && !Contents.DelayQueuesOf(saved).TrueForAll(IsRestoredWhole))
            plan.AddDifferences(
                $"The {queue} may lack delayed messages, because it was restored without them. Restore it again with --as."
            );
    }

    private bool IsRestoredWhole(QueueRecord delayQueue) =>
        Selection
            .TopicsOf(delayQueue)
            .All(name =>
                RestoreOrigin.Of(name, image) is { HasGaps: false } origin
                && origin.TopicId == _saved.GetValueOrDefault(name)?.Id
                && !image.IsHidden(name)
            );

    /// <summary>
    /// Checks topics that were restored from an earlier restore point. It compares the saved end offsets, because new records may have
    /// advanced the live offsets.
    /// </summary>
    private async Task CompareEarlierRestoresAsync()
    {
        var earlier =
            from topic in _topics
            let origin = RestoreOrigin.Of(topic.Found.Name, image)
            where origin is not null && origin.TopicId == topic.Saved.Id && origin.TimeMs < plan.Point.TimeMs
            group (topic.Saved, topic.Found.Name) by origin.TimeMs;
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

    private async Task CompareRecordsAsync(SavedTopic saved, TopicImage topic)
    {
        var name = topic.Name;
        var positions = Contents.PositionsOf(saved).ToLookup(position => position.Partition);
        // A newer restore point contains the same gaps. They count until the operator resumes the topic.
        var origin =
            RestoreOrigin.Of(name, image) is { } known && (known.TopicId == saved.Id || image.RestoreSourceOf(name) is not null)
                ? known
                : null;
        if (origin is { HasGaps: true })
            plan.AddDifferences($"The topic {name} has offset gaps, because --skip-damaged has omitted records.");
        if (origin is { HasDelayGaps: true })
            plan.AddDifferences($"The queue with the topic {name} may lack delayed messages, because its restore has omitted some.");
        foreach (var found in await steps.ReadOffsetRangesAsync(topic, saved.Partitions.Select(partition => partition.Index)))
        {
            var wanted = saved.Partitions[found.Index];
            Report(
                IsFresh(saved, name),
                from position in positions[found.Index]
                where Offsets.GetValueOrDefault((position.Group, name, found.Index)) > found.EndOffset
                select $"The group {position.Group} has committed an offset beyond the end of {name}-{found.Index}, and may skip records."
            );
            if (Math.Min(found.StartOffset, wanted.EndOffset) > wanted.StartOffset)
                plan.AddNotes($"The existing topic {name} no longer has its oldest saved records. To recover them, restore it with --as.");
            if (found.EndOffset < wanted.EndOffset)
                plan.AddDifferences(
                    $"{name}-{found.Index} ends at offset {found.EndOffset}, but the restore point ends at {wanted.EndOffset}. "
                        + "To get the missing records, restore the topic with --as."
                );
        }
    }
}
