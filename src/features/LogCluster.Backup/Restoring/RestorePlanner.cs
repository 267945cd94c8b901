using System.Text;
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
/// Compares a restore point with the cluster, and plans the restore of the missing resources. It does not modify the cluster. A request
/// that cannot be served throws <see cref="PermanentFailureException"/>. An instance serves one request.
/// </summary>
internal sealed class RestorePlanner(BackupContext node, MetadataImage image, TopologyCache? topology, RestorePlan plan)
{
    private readonly Dictionary<string, SavedTopic> _saved = plan
        .Selection.Topics.Union(plan.Selection.DelayTopics)
        .ToDictionary(topic => topic.Name, StringComparer.Ordinal);

    private RestoreRequest Request => plan.Request;

    private Selection Selection => plan.Selection;

    public static async Task<RestorePlan> PlanAsync(BackupContext node, StepSender steps, RestoreRequest request)
    {
        var image = await node.FetchImageAsync();
        node.RequireLevel();
        var report = new BackupResponse.RestoreReport();
        var selector = new RestorePointSelector(node, request, report.Notes);
        var (archive, selection) = await selector.ChooseAsync();
        (report.BackupId, report.TimeMs) = (archive.Id, selection.Point.TimeMs);
        if (archive.Id == node.BackupId)
            node.Previews.Renew(report.TimeMs);
        var plan = new RestorePlan(request, selector.Address, archive, selection, report);
        var planner = new RestorePlanner(node, image, await Definitions.FindTopologyAsync(node), plan);
        plan.AddDifferences(selector.Differences);
        planner.Authenticate(selector.Key);
        planner.PlanTopicsAndQueues();
        planner.PlanPositions(await steps.ReadGroupOffsetsAsync(image));
        await new SubscriberPause(node, steps, plan).PlanAsync();
        await new LogContinuity(node, steps, plan).PlanAsync();
        new ClusterPlanner(node, image, plan).Plan();
        plan.Schemas = await SchemaRestore.PlanAsync(node, plan);
        if (!request.IgnoresDiskSpace)
            await planner.CheckSpaceAsync(steps);
        return plan;
    }

    /// <summary>Returns the saved replication factor, raised to this cluster's default and limited by its size.</summary>
    public static short ReplicationFactorOf(SavedTopic topic, bool isOfQueue, MetadataImage image, NodeConfig config)
    {
        var usual = isOfQueue ? QueueResources.ReplicationFactorIn(image, config) : config.DefaultReplicationFactor;
        return (short)Math.Min(Math.Max(topic.ReplicationFactor, usual), image.Brokers.Count);
    }

    private void Authenticate(string key)
    {
        plan.Key = key;
        if ((plan.Key.Length == 0 ? "no key was given" : plan.Archive.FindSignatureFault(Selection.Stored, plan.Key)) is not { } fault)
            return;
        if (plan.Key.Length > 0 && !Request.AllowsUnauthenticated)
            throw new PermanentFailureException($"{fault}; check --key-file, or add --allow-unauthenticated if you trust the repository");
        plan.Report.Notes.Add($"Warning: the restore point is unauthenticated, because {fault}.");
    }

    /// <summary>
    /// Rejects a restore that exceeds the available disk space. Skips tiered topics, which offload to object storage, and resumed topics,
    /// which were already checked.
    /// </summary>
    private async Task CheckSpaceAsync(StepSender steps)
    {
        var topics = plan.Topics.FindAll(topic =>
            image.FindTopic(topic.Name) is null && !TopicConfigs.TurnsTieringOn(topic.Settings.Select(one => (one.Name, one.Value)))
        );
        if (topics.Count == 0)
            return;
        var brokers = new List<List<long>>();
        foreach (var broker in node.Cluster.LiveBrokers)
            brokers.Add((await steps.SendAsync(broker, RpcCalls.DescribeDiskSpace, new())).AvailableBytes);
        var logs = topics
            .SelectMany(
                topic => topic.Saved.Partitions,
                (topic, saved) =>
                    (
                        Bytes: saved.StartOffset < saved.EndOffset ? saved.SizeBytes : 0,
                        Replicas: Math.Min(topic.Item.ReplicationFactor, brokers.Count)
                    )
            )
            .ToList();
        // The controller spreads replicas evenly, regardless of free space.
        var neededBytes = Math.Max(logs.Sum(log => log.Bytes * log.Replicas) / Math.Max(1, brokers.Count), logs.Max(log => log.Bytes));
        if (
            brokers.Min(directories => (double?)directories.Sum(bytes => (double)bytes)) is { } availableBytes
            && availableBytes < neededBytes
        )
            throw new PermanentFailureException(
                $"the restore requires about {neededBytes / 1e6:F0} MB per broker, but one has only {availableBytes / 1e6:F0} MB "
                    + "available; add disk space, restore less with --except or --replicas, or use --ignore-disk-space"
            );
    }

    private void PlanTopicsAndQueues()
    {
        if (Request.NewName.Length > 0 && (Selection.IsWide || Selection.Queues.Exists(queue => queue.DelayTopic.Length > 0)))
            throw new PermanentFailureException("only a single topic or queue can be restored under another name");
        if (Selection is { Scope: RestoreScope.Queue, Queues.Count: > 1 })
            throw new PermanentFailureException($"several virtual hosts have a queue {Request.Name}; choose one with --vhost");
        if (Request.ReplicationFactor > image.Brokers.Count)
            throw new PermanentFailureException(
                $"replication factor {Request.ReplicationFactor} requires as many brokers, but the cluster has {image.Brokers.Count}"
            );
        foreach (var topic in plan.Contents.Topics)
        {
            // Only the queue over this topic was deleted.
            if (Selection.Scope == RestoreScope.Queue && image.FindTopic(topic.Id) is not null)
                continue;
            var name = plan.Contents.NameOf(topic);
            if (TopicNames.FaultOf(name) is not null || image.RoleOf(name).KindRefuses(TopicOperation.BackUp) is not null)
                throw new PermanentFailureException($"{Excerpt.Of(name)} is not a valid topic name");
            var isExchange = Selection.Settings[ConfigResource.Topic(topic.Name)].Any(setting => setting.Name == ExchangeSettings.TypeKey);
            var item = plan.Items[topic.Id] = AddItem(isExchange ? "exchange" : "topic", name, StateOf(topic, name));
            // A managed exchange must not deliver to another topic of the same name.
            if (_saved.GetValueOrDefault(Selection.TargetOf(topic.Name) ?? "") is { } owner && plan.HasFailed(owner.Id))
                (item.State, item.Problem) = (RestoreState.Failed, $"its topic {plan.Contents.NameOf(owner)} is not restored");
            PlanTopic(topic, name, item, queueId: null, plan.Contents.TargetOf(topic));
            // The schemas are merged into an existing registry topic.
            if (item.State == RestoreState.Exists && !RestoreOrigin.IsPresent(name, topic.Id, image) && name != RegistryCall.Topic)
                ReportConflict(item);
        }

        var targets = Selection.Queues.ConvertAll(PlanQueue);
        if (!Selection.IsWide && plan.Report.Items[0] is { State: RestoreState.Exists } taken && !IsRerun(taken))
            throw new PermanentFailureException(
                $"the {taken.Kind} {taken.Name} exists, and a restore never overwrites data; choose another name with --as"
                    + string.Concat(plan.Report.Notes.Select(note => $". {note.TrimEnd('.')}"))
            );
        PlanDelayedExchanges();
        foreach (var (saved, target) in Selection.Queues.Zip(targets))
            PlanDelayedMessages(saved, target);
        if (!Selection.IsWide && new TopologyComparison(plan, image, topology).FindSharedChanges() is [_, ..] changes)
            plan.Report.Notes.Add($"The restore also adds {string.Join(", ", changes)}.");
    }

    /// <summary>Returns whether the same request has created an existing item: a renamed copy, or a queue on a surviving topic.</summary>
    private bool IsRerun(BackupResponse.RestoreItem item) =>
        item.Problem.Length == 0
        && (
            Selection is { Scope: RestoreScope.Queue, Queues: [{ OwnsTopic: false } queue] }
                ? image.RestoreSourceOf(queue.Topic) == plan.Archive.Id
                : plan.Contents.IsRenamed && Request.AtMs < 0
        );

    private void ReportConflict(BackupResponse.RestoreItem item)
    {
        item.Problem = "its name is in use";
        plan.AddDifferences(
            $"Conflict: the {item.Kind} {item.Name} is not restored, because its name is in use. Restore it with --as, "
                + $"or delete the existing one and repeat with --backup {plan.Archive.Id} --at {PointHistory.Show(plan.Point.TimeMs)}"
        );
    }

    private RestoreState StateOf(SavedTopic topic, string name) =>
        image.FindTopic(name) is null ? (topic.TimeMs == plan.Point.TimeMs ? RestoreState.Pending : RestoreState.Failed)
        : RestoreOrigin.Of(name, image) is { } origin
        && (origin.BackupId, origin.TimeMs, origin.TopicId) == (plan.Archive.Id, plan.Point.TimeMs, topic.Id)
            ? (image.IsRestoring(name) ? RestoreState.Pending : RestoreState.Restored)
        : image.IsRestoring(name)
            ? throw new PermanentFailureException(
                $"another restore of {name} is unfinished; rerun it, or cancel it with logctl restore cancel"
            )
        : RestoreState.Exists;

    private BackupResponse.RestoreItem AddItem(string kind, string name, RestoreState state)
    {
        var problem = state == RestoreState.Failed ? "its initial backup was not finished at this restore point" : "";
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

    /// <summary>Plans the restore of one topic under the given name.</summary>
    /// <param name="dueTopic">The restored name of the target topic, if this is the exchange of a delay queue or of RocketMQ.</param>
    private PlannedTopic? PlanTopic(SavedTopic topic, string name, BackupResponse.RestoreItem item, Uuid? queueId, string? dueTopic = null)
    {
        item.Partitions += topic.Partitions.Count;
        item.Offsets += topic.Partitions.Sum(one => one.EndOffset - one.StartOffset);
        item.SizeBytes += topic.Partitions.Sum(one => one.SizeBytes);
        item.ReplicationFactor =
            Request.ReplicationFactor > 0
                ? Request.ReplicationFactor
                : ReplicationFactorOf(topic, isOfQueue: queueId is not null, image, node.Config);
        if (item.State != RestoreState.Pending || StateOf(topic, name) != RestoreState.Pending)
            return null;
        var hasTiering = BucketSettings.IsServed(node.Config);
        var settings = plan.Contents.SettingsOf(topic, hasTiering).Select(setting => RestoreContents.CopyOf(setting, name)).ToList();
        if (
            !hasTiering
            && TopicConfigs.TurnsTieringOn(plan.Contents.SettingsOf(topic, hasTiering: true).Select(one => (one.Name, one.Value)))
        )
            plan.Report.Notes.Add($"This cluster has no tiered storage, so all of {name} must fit on its disks.");
        if (settings.Exists(one => one.Name == RocketMqTopics.ManagedKey) && image.FindObstacle(ReleaseLevel.V012) is { } obstacle)
            throw new PermanentFailureException($"the RocketMQ messages in {topic.Name} cannot be restored, because {obstacle}");
        if (dueTopic is not null)
            settings.FindAll(one => one.Name == ExchangeSettings.BindingsKey).ForEach(bindings => Rebind(bindings, dueTopic));
        else if (name != topic.Name && settings.RemoveAll(one => ExchangeSettings.TargetsOf(one.Name, one.Value).Any()) > 0)
            plan.Report.Notes.Add(
                $"{name} is restored without bindings, because it would duplicate the deliveries of {topic.Name}. Its messages "
                    + "wait until you add a binding."
            );
        settings.Find(setting => setting.Name == AmqpTopics.QueueIdKey)?.Value = $"{queueId}";
        plan.Topics.Add(new(topic, name, RestorePointSelector.SourceOf(plan.Archive, plan.Point, topic), settings, item));
        return plan.Topics[^1];
    }

    /// <summary>Plans a selected queue, and returns it with its new id and names.</summary>
    private QueueRecord PlanQueue(QueueRecord saved)
    {
        var target = VersionPrefix.Decode<QueueRecord>(VersionPrefix.Encode(saved))!;
        target.CopiedExchanges = [];
        if (plan.Contents.IsRenamed)
        {
            target.Name = Request.NewName;
            target.Resource = ResourceNames.OfQueue(target.VirtualHost, target.Name, node.Config.AmqpVirtualHosts, mustHash: false);
            target.Topic = target.OwnsTopic ? target.Resource : target.Topic;
        }

        if (PlanQueue(saved, target) == RestoreState.Pending && Selection.Scope == RestoreScope.Queue && saved.DelayTopic.Length == 0)
            plan.Report.Notes.Add($"At that time {saved.Name} had up to {Plural.Of(CountOpen(saved), "outstanding message")}.");
        return target;
    }

    /// <summary>Plans the restore of a delay queue for each missing delayed exchange that the selected queues' routes use.</summary>
    private void PlanDelayedExchanges()
    {
        foreach (var exchange in plan.Contents.Exchanges)
        {
            if (
                plan.Contents.Topology.Named<AmqpQueue>(exchange.VirtualHost, exchange.DelayQueue).FirstOrDefault()?.Record is { } saved
                && !plan.Items.ContainsKey(saved.Id)
                && (topology?.FindExchange(exchange.VirtualHost, exchange.Name) is null || Selection.TopicsOf(saved).Any(image.IsRestoring))
                && FindObstacle(saved) is null
            )
                PlanQueue(saved);
        }
    }

    private RestoreState PlanQueue(QueueRecord saved, QueueRecord target)
    {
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
        var name =
            target.Copy is { } copy ? $"{(copy.Exchange.Length > 0 ? copy.Exchange : DeliveryDelays.Exchange)} for {copy.Queue}"
            : saved.DelayTopic.Length > 0 ? saved.DelayedExchange
            : target.Name;
        var shown = target.VirtualHost == ResourceNames.DefaultVirtualHost ? name : $"{name} in {target.VirtualHost}";
        var item = AddItem(saved.DelayTopic.Length > 0 ? "exchange" : "queue", shown, StateOf(saved, target));
        if (target.Copy is null)
            plan.Items[saved.Id] = item;
        if (saved.DelayTopic.Length > 0)
            PlanTopic(_saved[saved.DelayTopic], target.DelayTopic, item, target.Id, target.Topic);
        var topic = saved.OwnsTopic
            ? PlanTopic(_saved[saved.Topic], target.Topic, item, target.Id)
            : plan.Topics.Find(one => one.Saved.Id == saved.TopicId);
        if (item.State == RestoreState.Pending)
            plan.Queues.Add(new(saved, target, topic, item));
        else if (item.State != RestoreState.Failed && RestoreOrigin.FindQueue(saved, target.Name, topology, image) is null)
            ReportConflict(item);
        return item.State;
    }

    /// <summary>
    /// Plans the restore of a queue's delayed messages, using a hidden copy of each relevant delay queue that is not itself being restored.
    /// Each copy delivers only this queue's messages, then deletes itself. The queue receives a new serial number, so that no other delay
    /// queue delivers the same messages.
    /// </summary>
    private void PlanDelayedMessages(QueueRecord saved, QueueRecord target)
    {
        var sources = node.UnlessOmitted(RestorePart.DelayedMessages, plan.Contents.DelayQueuesOf(saved)).ToList();
        if (plan.Items[saved.Id].State > RestoreState.Restored || sources.TrueForAll(IsPlanned))
            return;
        var queue = plan.Queues.Find(one => one.Target == target);
        // A resumed restore finds the same queue id, and so the same copies.
        var serial = (int)(Crc32C.Compute(Encoding.UTF8.GetBytes($"{target.Id}")) | 1);
        foreach (var delayQueue in sources.Where(source => DeliveryDelays.HasEnvelopes(source) || !IsPlanned(source)))
        {
            var copy = CopyOf(delayQueue, DeliveryDelays.CopyOf(delayQueue, saved, target.Name, serial));
            // A queue becomes visible together with its copies, so the missing copy of a restored queue has delivered its messages.
            if (queue is null && !Selection.TopicsOf(copy).Any(image.IsRestoring))
                continue;
            if ((FindObstacle(delayQueue) ?? FindRoutingObstacle(saved, copy.Copy!)) is { } obstacle)
            {
                plan.AddDifferences($"Any delayed messages are not restored with {target.Name}, because {obstacle}.");
                queue?.HasDelayGaps = true;
                continue;
            }

            target.RestoreSerial = serial;
            if (delayQueue.Copy is null && copy.Copy is { Exchange: { Length: > 0 } exchange })
                PlanHandover(exchange, saved, target);
            if (PlanQueue(delayQueue, copy) == RestoreState.Pending)
                queue?.Copies.Add(plan.Queues[^1]);
        }

        bool IsPlanned(QueueRecord delayQueue) => plan.Items.GetValueOrDefault(delayQueue.Id)?.State == RestoreState.Pending;
    }

    private void PlanHandover(string exchange, QueueRecord saved, QueueRecord target)
    {
        if (plan.Contents.IsRenamed)
            plan.Report.Notes.Add($"The exchange {exchange} also delivers to {saved.Name}, so both queues may get a delayed message.");
        else
            target.CopiedExchanges.Add(exchange);
    }

    private QueueRecord CopyOf(QueueRecord delayQueue, QueueRecord.DelayCopy filter)
    {
        var copy = VersionPrefix.Decode<QueueRecord>(VersionPrefix.Encode(delayQueue))!;
        var suffix = Crc32C.Compute(Encoding.UTF8.GetBytes($"{delayQueue.Id}"));
        // The restore may add the virtual host, and a resumed restore must choose the same names.
        List<string> hosts = [.. node.Config.AmqpVirtualHosts.Union(plan.Contents.VirtualHosts, StringComparer.Ordinal)];
        (copy.Copy, copy.DelayedExchange) = (filter, $"{DeliveryDelays.Exchange}.{filter.Serial:x8}{suffix:x8}");
        copy.Name = DelayedExchanges.QueueNameOf(copy.DelayedExchange);
        copy.DelayTopic = ResourceNames.Of(copy.VirtualHost, AmqpTopics.DelayedOf(copy.DelayedExchange), hosts);
        copy.Topic = copy.Resource = ResourceNames.Of(copy.VirtualHost, AmqpTopics.DueOf(copy.DelayedExchange), hosts);
        return copy;
    }

    /// <summary>Returns why a copy of a delayed exchange cannot select the messages of a queue; null if it can.</summary>
    private string? FindRoutingObstacle(QueueRecord saved, QueueRecord.DelayCopy filter) =>
        filter.Exchange.Length == 0 ? null
        : image.FindObstacle(ReleaseLevel.V012) is { } obstacle
            ? throw new PermanentFailureException(
                $"a rollback would discard the restored messages of the delayed exchange {filter.Exchange}, because {obstacle}"
            )
        : plan.Contents.IsRenamed && !new TopologyComparison(plan, image, topology).HasRoutesTo(saved)
            ? $"the bindings of {saved.Name} select them from {filter.Exchange}, and are missing. Restore the queue without --as"
        : null;

    private string? FindObstacle(QueueRecord delayQueue) =>
        Selection.TopicsOf(delayQueue).FirstOrDefault(topic => !_saved.ContainsKey(topic)) is { } missing
            ? $"{(BackupKeys.Matches(Request.ExcludedTopics, missing) ? "--except" : "the backup")} excludes the topic {missing}"
        : Selection.TopicsOf(delayQueue).FirstOrDefault(topic => _saved[topic].TimeMs != plan.Point.TimeMs) is { } behind
            ? $"this restore point lacks part of the topic {behind}. Choose an earlier one with --at"
        : null;

    /// <summary>Rewrites the binding of a copied exchange, so that due messages go to the copy's own target topic.</summary>
    private static void Rebind(ConfigRecord bindings, string dueTopic)
    {
        bindings.Value = dueTopic;
        bindings.Owners.ForEach(owner => owner.Topics = [dueTopic]);
    }

    private long CountOpen(QueueRecord queue)
    {
        var finished = plan
            .Contents.SharesOf(queue)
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
    /// Plans the committed offsets to restore. If a group still has an offset, the lower offset wins, because the output produced in
    /// between may be lost.
    /// </summary>
    private void PlanPositions(IEnumerable<SavedPosition> present)
    {
        var surviving = present.ToLookup(position => position.Topic, StringComparer.Ordinal);
        foreach (var topic in plan.Topics)
        {
            var partitions = topic.Saved.Partitions;
            var survivors = surviving[topic.Name]
                .Where(position => RestoreContents.Fits(position, topic.Saved))
                .ToDictionary(position => (position.Group, position.Partition));
            foreach (
                var same in plan
                    .Contents.PositionsOf(topic.Saved)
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
                topic.Positions.Add(
                    new()
                    {
                        Group = lowest.Group,
                        Topic = topic.Name,
                        Partition = lowest.Partition,
                        Offset = offset,
                        Metadata = lowest.Metadata,
                        IsRocketMq = lowest.IsRocketMq,
                    }
                );
            }

            topic.Item.Groups += topic
                .Positions.Select(one => one.Group)
                .Union(plan.Contents.SharesOf(topic.Saved).Select(one => one.Group), StringComparer.Ordinal)
                .Count();
        }
    }
}
