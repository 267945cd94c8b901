using LogCluster.Backup.Runtime;
using LogCluster.Backup.Steps;
using LogCluster.Metadata.Configuration;
using LogCluster.Metadata.Controllers;
using LogCluster.Node.Settings;
using LogCluster.QueueService.Topologies;
using static LogCluster.Protocol.RestorePoint;

namespace LogCluster.Backup.Restoring;

/// <summary>
/// Compares a restore point with the cluster, and plans what is missing. It changes nothing. A request that cannot be served throws
/// <see cref="InvalidDataException"/>. An instance serves one request.
/// </summary>
internal sealed class RestorePlanner(BackupContext node, MetadataImage image, TopologyCache? topology, RestorePlan plan)
{
    private static readonly string[] TieringPrefixes = ["remote.", "local.retention."];

    private readonly Dictionary<string, SavedTopic> _saved = plan.Selection.Topics.ToDictionary(
        topic => topic.Name,
        StringComparer.Ordinal
    );

    private BackupRequest Request => plan.Request;

    private Selection Selection => plan.Selection;

    public static async Task<RestorePlan> PlanAsync(BackupContext node, StepSender steps, BackupRequest request)
    {
        var image = await node.FetchImageAsync();
        var report = new BackupResponse.RestoreReport();
        var selector = new RestorePointSelector(node, request, report.Notes);
        var (archive, selection) = await selector.ChooseAsync();
        (report.BackupId, report.TimeMs) = (archive.Id, selection.Point.TimeMs);
        var plan = new RestorePlan(request, selector.Address, archive, selection, report);
        var planner = new RestorePlanner(node, image, await Definitions.FindTopologyAsync(node), plan);
        planner.PlanTopicsAndQueues();
        var shards = await steps.SendToShardsAsync(SystemTopic.Offsets, image, RpcCalls.ReadGroupOffsets);
        planner.PlanPositions(shards.SelectMany(shard => shard.Positions));
        new ClusterPlanner(node, image, plan).Plan();
        plan.Schemas = await SchemaRestore.PlanAsync(node, plan);
        return plan;
    }

    private void PlanTopicsAndQueues()
    {
        if (Request.NewName.Length > 0 && (Selection.IsWide || Selection.Queues.Exists(queue => queue.DelayTopic.Length > 0)))
            throw new InvalidDataException("only one topic or one queue can get another name");
        if (Selection is { Scope: RestoreScope.Queue, Queues.Count: > 1 })
            throw new InvalidDataException($"several virtual hosts have a queue {Request.Name}; choose one with --vhost");
        if (Request.ReplicationFactor > image.Brokers.Count)
            throw new InvalidDataException(
                $"{Request.ReplicationFactor} replicas need as many brokers, but the cluster has {image.Brokers.Count}"
            );
        foreach (var topic in Selection.Topics.Where(topic => !Selection.IsOfQueue(ConfigResource.Topic(topic.Name))))
        {
            // Only the queue over this topic was deleted.
            if (Selection.Scope == RestoreScope.Queue && image.FindTopic(topic.Id) is not null)
                continue;
            var name = Selection.Scope == RestoreScope.Topic && Request.NewName.Length > 0 ? Request.NewName : topic.Name;
            if (TopicNames.FaultOf(name) is not null || SystemTopic.Find(name, image) is { IsBackedUp: false })
                throw new InvalidDataException($"a topic cannot have the name {Excerpt.Of(name)}");
            var isExchange = Selection.Settings[ConfigResource.Topic(topic.Name)].Any(setting => setting.Name == ExchangeSettings.TypeKey);
            PlanTopic(topic, name, AddItem(isExchange ? "exchange" : "topic", name, StateOf(topic, name)), queueId: null);
        }

        Selection.Queues.ForEach(PlanQueue);
        if (!Selection.IsWide && plan.Report.Items[0] is { State: RestoreState.Exists } taken)
            throw new InvalidDataException(
                $"the {taken.Kind} {taken.Name} exists, and a restore never writes over one; give the copy another name with --as"
                    + string.Concat(plan.Report.Notes.Select(note => $". {note.TrimEnd('.')}"))
            );
    }

    private RestoreState StateOf(SavedTopic topic, string name) =>
        image.FindTopic(name) is null ? (topic.TimeMs == plan.Point.TimeMs ? RestoreState.Pending : RestoreState.Failed)
        : image.RestoreSourceOf(name) == RestorePointSelector.SourceOf(plan.Archive, plan.Point, topic)
            ? (image.IsRestoring(name) ? RestoreState.Pending : RestoreState.Restored)
        : image.IsRestoring(name)
            ? throw new InvalidDataException($"another restore has begun {name}; repeat that one, or end it with logctl restore cancel")
        : RestoreState.Exists;

    private BackupResponse.RestoreItem AddItem(string kind, string name, RestoreState state)
    {
        var problem = state == RestoreState.Failed ? "its first copy was not finished at this point" : "";
        plan.Report.Items.Add(
            new()
            {
                Kind = kind,
                Name = name,
                State = state,
                Problem = problem,
            }
        );
        return plan.Report.Items[^1];
    }

    private PlannedTopic? PlanTopic(SavedTopic topic, string name, BackupResponse.RestoreItem item, Uuid? queueId)
    {
        item.Partitions += topic.Partitions.Count;
        item.Offsets += topic.Partitions.Sum(one => one.EndOffset - one.StartOffset);
        item.SizeBytes += topic.Partitions.Sum(one => one.SizeBytes);
        var usual = queueId is null ? node.Config.DefaultReplicationFactor : QueueResources.ReplicationFactorIn(image, node.Config);
        item.ReplicationFactor =
            Request.ReplicationFactor > 0
                ? Request.ReplicationFactor
                : (short)Math.Min(Math.Max(topic.ReplicationFactor, usual), image.Brokers.Count);
        if (item.State != RestoreState.Pending || StateOf(topic, name) != RestoreState.Pending)
            return null;
        // Throttles name the brokers of the source.
        var settings = Selection
            .Settings[ConfigResource.Topic(topic.Name)]
            .Where(one => !one.Name.EndsWith(".throttled.replicas", StringComparison.Ordinal))
            .ToList();
        if (!BucketSettings.IsServed(node.Config))
        {
            if (TopicConfigs.TurnsTieringOn(settings.Select(one => (one.Name, one.Value))))
                plan.Report.Notes.Add($"This cluster has no tiered storage, so all of {name} must fit on its disks.");
            settings.RemoveAll(one => TieringPrefixes.Any(prefix => one.Name.StartsWith(prefix, StringComparison.Ordinal)));
        }

        if (name != topic.Name && settings.RemoveAll(one => ExchangeSettings.TargetsOf(one.Name, one.Value).Any()) > 0)
            plan.Report.Notes.Add($"{name} gets no targets, or it would deliver beside {topic.Name}. Its messages wait for a binding.");
        foreach (var setting in settings)
            (setting.ResourceName, setting.Value) = (name, setting.Name == QueueResources.IdKey ? $"{queueId}" : setting.Value);
        plan.Topics.Add(new(topic, name, RestorePointSelector.SourceOf(plan.Archive, plan.Point, topic), settings, item));
        return plan.Topics[^1];
    }

    private void PlanQueue(QueueRecord saved)
    {
        var target = VersionPrefix.Decode<QueueRecord>(VersionPrefix.Encode(saved))!;
        if (Request.NewName.Length > 0)
        {
            target.Name = Request.NewName;
            target.Resource = ResourceNames.OfQueue(target.VirtualHost, target.Name, node.Config.AmqpVirtualHosts, mustHash: false);
            target.Topic = target.OwnsTopic ? target.Resource : target.Topic;
        }

        // An interrupted restore has chosen the id already.
        var marked = saved.OwnsTopic
            ? Selection.TopicsOf(target).Select(ConfigResource.Topic)
            : [new(ConfigResource.GroupType, target.Resource)];
        target.Id = Uuid.TryParse(
            marked.Select(resource => QueueResources.QueueIdOf(resource, image)).FirstOrDefault(id => id is not null),
            out var chosen
        )
            ? chosen
            : node.NewId();
        var name = saved.DelayTopic.Length > 0 ? saved.DelayedExchange : target.Name;
        var shown = target.VirtualHost == ResourceNames.DefaultVirtualHost ? name : $"{name} in {target.VirtualHost}";
        var item = AddItem(saved.DelayTopic.Length > 0 ? "exchange" : "queue", shown, StateOf(saved, target));
        if (saved.DelayTopic.Length > 0)
            PlanTopic(_saved[saved.DelayTopic], target.DelayTopic, item, target.Id);
        var topic = saved.OwnsTopic
            ? PlanTopic(_saved[saved.Topic], target.Topic, item, target.Id)
            : plan.Topics.Find(one => one.Saved.Id == saved.TopicId);
        if (item.State == RestoreState.Pending)
            plan.Queues.Add(new(saved, target, topic, item));
        if (Selection.Scope == RestoreScope.Queue && item.State == RestoreState.Pending)
            plan.Report.Notes.Add($"At that time {saved.Name} had up to {Plural.Of(CountOpen(saved), "open message")}.");
    }

    private long CountOpen(QueueRecord queue)
    {
        var finished = plan
            .Point.Shares.Where(share => (share.Group, share.TopicId) == (queue.Resource, queue.TopicId))
            .ToLookup(share => share.Partition, share => VersionPrefix.DecodeRecord<ShareSnapshotValue>(share.State, out _));
        return _saved[queue.Topic]
            .Partitions.Sum(saved =>
                saved.EndOffset
                - finished[saved.Index]
                    .Select(state => state.StartOffset + Math.Max(0, state.DeliveryCompleteCount))
                    .Append(saved.StartOffset)
                    .Max()
            );
    }

    private RestoreState StateOf(QueueRecord saved, QueueRecord target)
    {
        var existing = topology?.FindQueue(target.VirtualHost, target.Name)?.Record;
        if (!saved.OwnsTopic && image.FindTopic(saved.TopicId) is not null)
            return existing is null ? RestoreState.Pending : RestoreState.Exists;
        var states = Selection.TopicsOf(saved).Zip(Selection.TopicsOf(target), (from, to) => StateOf(_saved[from], to)).ToList();
        var groupOwner = QueueResources.QueueIdOf(new(ConfigResource.GroupType, target.Resource), image);
        return (existing is not null && (existing.Id, existing.Topic) != (target.Id, target.Topic))
            || (groupOwner ?? $"{target.Id}") != $"{target.Id}"
                ? RestoreState.Exists
            : states.Max() is > RestoreState.Restored and var obstacle ? obstacle
            : states.Min();
    }

    /// <summary>
    /// Plans the committed offsets. The lower of a saved and a surviving offset wins, because the results in between may be lost.
    /// </summary>
    private void PlanPositions(IEnumerable<SavedPosition> present)
    {
        var saved = plan.Point.Positions.ToLookup(position => position.Topic, StringComparer.Ordinal);
        var surviving = present.ToLookup(position => position.Topic, StringComparer.Ordinal);
        var shares = plan
            .Point.Shares.Where(share => !Selection.IsOfQueue(new(ConfigResource.GroupType, share.Group)))
            .ToLookup(share => share.TopicId);
        foreach (var topic in plan.Topics)
        {
            var partitions = topic.Saved.Partitions;
            var survivors = surviving[topic.Name].Where(Fits).ToDictionary(position => (position.Group, position.Partition));
            foreach (
                var same in saved[topic.Saved.Name]
                    .Where(Fits)
                    .Concat(survivors.Values)
                    .GroupBy(position => (position.Group, position.Partition))
            )
            {
                var lowest = same.MinBy(position => position.Offset)!;
                var offset = Math.Min(lowest.Offset, partitions[lowest.Partition].EndOffset);
                if (survivors.GetValueOrDefault(same.Key) is { } survivor && survivor.Offset > offset)
                    plan.Report.Lowered.Add(
                        new()
                        {
                            Group = lowest.Group,
                            Topic = topic.Name,
                            Partition = lowest.Partition,
                            From = survivor.Offset,
                            To = offset,
                        }
                    );
                (lowest.Topic, lowest.Offset) = (topic.Name, offset);
                topic.Positions.Add(lowest);
            }

            topic.Shares.AddRange(shares[topic.Saved.Id]);
            topic.Item.Groups += topic
                .Positions.Select(one => one.Group)
                .Union(topic.Shares.Select(one => one.Group), StringComparer.Ordinal)
                .Count();

            bool Fits(SavedPosition position) =>
                (position.TopicId.IsZero || position.TopicId == topic.Saved.Id)
                && position.Offset >= 0
                && (uint)position.Partition < partitions.Count;
        }
    }
}
